"""Views, macros, types and schemas are created at the gateway, and their SQL is saved for the next startup.

The catalog and the gateway change together or not at all.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace

from ..adapter import duck
from ..admin.system_tables.protection import check_may_create_in
from ..catalog.model import Catalog
from ..catalog.objects import Definition
from ..errors import NotSupportedError, OperationalError, ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.default_database import HOME
from ..gateway.gateway import Gateway
from ..gateway.participants.markers import TABLE_FENCE
from ..gateway.results.result import Result
from ..gateway.schema.fixed_names import KnownNames, parse_definitions, qualified_ddl
from ..parser.statement import Statement
from ..types import Parameters, fold, quote_identifier
from .index_rebuild import rebuilding_indexes

_TAGS = {"MACRO TABLE": "MACRO"}


def create_definition(
    gateway: Gateway,
    connections: SessionConnections,
    statement: Statement,
    parameters: Parameters,
) -> Result:
    """Run a CREATE VIEW, MACRO, FUNCTION, TYPE or SCHEMA. The caller holds the write lock. Raises errors.Error."""
    sql = statement.text
    kind = statement.definition_kind
    tag = f"CREATE {_TAGS.get(kind, kind)}"
    name = statement.name
    if kind == "VIEW" and not statement.is_temporary and gateway.find_listed(name) is not None:
        raise ProgrammingError(
            f'Existing object "{name[-1]}" is a table, not a view',
            sqlstate="42809",
            hint="Use DROP TABLE to remove it first.",
        )
    if kind == "SCHEMA" and gateway.directory is not None and _is_nested(gateway, name):
        raise NotSupportedError(
            "nested schemas are not supported",
            hint=f"Use the name {quote_identifier('_'.join(name[-2:]))} instead.",
        )
    if statement.is_temporary or is_elsewhere(gateway, kind, name):
        duck.execute(connections.gateway, sql, parameters)
        return Result((), tag)
    schema, last = _catalog_name(gateway, kind, name)
    check_may_create_in(last if kind == "SCHEMA" else schema)
    definition = Definition(kind, schema, last, sql)
    same = [known.name for known in gateway.catalog.definitions if known.key == definition.key]
    if same and statement.if_exists:
        return Result((), tag)

    def catalog_after() -> Catalog:
        _qualify_names(gateway, connections.gateway, definition)
        text = _type_text(connections.gateway, schema, last) if kind == "TYPE" else sql
        catalog = gateway.catalog.without_comments(kind, schema, last)
        return catalog.with_definition(replace(definition, sql=text))

    with rebuilding_indexes(gateway, connections, definition):
        if same and statement.or_replace:
            gateway.views.discard_deferred(definition.key)
            checkpoint_before_drop(gateway, [definition])
        run_and_publish(gateway, connections, sql, parameters, catalog_after)
    gateway.views.retry_deferred()
    return Result((), tag)


def drop_definition(gateway: Gateway, connections: SessionConnections, statement: Statement) -> Result:
    """Drop a view, macro, function or type, or an object that only DuckDB knows. The caller holds the write lock."""
    sql = statement.text
    kind, name = statement.object_kind, statement.name
    stored = {"FUNCTION": "MACRO", "FUNCTION TABLE": "MACRO TABLE"}.get(kind, kind)
    tag = f"DROP {_TAGS.get(stored, stored)}"
    if is_elsewhere(gateway, kind, name):
        duck.execute(connections.gateway, sql)
        return Result((), tag)
    schema, last = _catalog_name(gateway, stored, name)
    if stored == "VIEW" and gateway.catalog.listed_table(schema, last) is not None:
        raise ProgrammingError(
            f'"{last}" is not a view', sqlstate="42809", hint=f"Use DROP TABLE {quote_identifier(last)}."
        )
    changed = gateway.catalog.without_definition(stored, schema, last)
    if gateway.views.discard_deferred((stored, fold(schema), fold(last))):
        gateway.catalogs.publish(changed)
        return Result((), tag)
    gone = [each for each in gateway.catalog.definitions if each not in changed.definitions]
    checkpoint_before_drop(gateway, gone)
    run_and_publish(gateway, connections, sql, None, (lambda: changed) if gone else None)
    return Result((), tag)


def checkpoint_before_drop(gateway: Gateway, gone: Iterable[Definition]) -> None:
    """Checkpoint before dropping objects that WAL replay might need after a crash.

    Raises errors.Error, with 55006 if a reader blocks the checkpoint.
    """
    needed = [known for known in gone if may_appear_in_wal(known)]
    if not needed:
        return
    try:
        gateway.transactions.checkpoint()
    except OperationalError as error:
        if error.sqlstate != "55006":
            raise
        raise OperationalError(
            f'{needed[0].kind.lower()} "{needed[0].name}" may be needed for crash recovery while other '
            "sessions read older row versions",
            sqlstate="55006",
            hint="Retry after the open results have been fully read or closed. SHOW TRANSACTIONS lists them.",
            retryable=True,
        ) from error


def may_appear_in_wal(definition: Definition) -> bool:
    """Return whether the WAL may refer to an object, such as a type in CREATE TABLE or a macro in ALTER."""
    return definition.kind in ("TYPE", "MACRO") and definition.name != TABLE_FENCE


def run_and_publish(
    gateway: Gateway,
    connections: SessionConnections,
    sql: str,
    parameters: Parameters,
    catalog_after: Callable[[], Catalog] | None,
) -> None:
    """Run the user's SQL at the gateway, and commit it only after the resulting catalog has been saved.

    `catalog_after` is called between execution and commit. It is None if the catalog does not change.
    """
    connection = connections.gateway
    duck.begin(connection)
    try:
        duck.execute(connection, sql, parameters)
        if catalog_after is not None:
            gateway.catalogs.publish(catalog_after())
    except BaseException:
        duck.clean_up(connection, "ROLLBACK")
        raise
    duck.execute(connection, "COMMIT")


def _qualify_names(gateway: Gateway, connection: duck.Connection, definition: Definition) -> None:
    """Recreate a new object with qualified names if they could resolve differently in another session."""
    (known,) = parse_definitions(connection, [definition])
    statements = qualified_ddl(connection, KnownNames.of(gateway.catalog), known)
    if statements != [definition.sql]:
        name = f"{HOME}.{quote_identifier(definition.schema)}.{quote_identifier(definition.name)}"
        duck.execute(connection, f"DROP {definition.kind} {name}")
        for statement in statements:
            duck.execute(connection, statement)


def _type_text(connection: duck.Connection, schema: str, name: str) -> str:
    """Return a CREATE TYPE that does not depend on the query or the types that the type was created from."""
    qualified = f"{HOME}.{quote_identifier(schema)}.{quote_identifier(name)}"
    described = duck.rows(connection, f"DESCRIBE SELECT CAST(NULL AS {qualified})")[0][1]
    return f"CREATE TYPE {qualified} AS {described}"


def _catalog_name(gateway: Gateway, kind: str, name: tuple[str, ...]) -> tuple[str, str]:
    """Return an object's (schema, name) in the catalog. Schemas are stored as if they were in main."""
    return ("main", name[-1]) if kind == "SCHEMA" else gateway.schema_and_name(name)


def _is_nested(gateway: Gateway, name: tuple[str, ...]) -> bool:
    """Return whether a schema's name is qualified with another schema of this database."""
    parts = name[1:] if fold(name[0]) == HOME and len(name) > 1 else name
    return len(parts) > 1 and gateway.has_schema(parts[0])


def is_elsewhere(gateway: Gateway, kind: str, name: tuple[str, ...]) -> bool:
    """Return whether an object is in another database."""
    return gateway.is_elsewhere((*name, "") if kind == "SCHEMA" and len(name) > 1 else name)
