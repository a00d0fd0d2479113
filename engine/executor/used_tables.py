"""Finds the tables that a statement may use, so that they can be locked before it is planned.

A statement uses the tables that it names, those that its views and macros name, and those that its writes reach through
foreign keys and triggers. If a name is computed at run time, as in `query_table(getvariable('t'))`, it uses all tables.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING

from ..adapter import duck
from ..catalog.capture import is_delta_of
from ..catalog.model import Catalog, Key
from ..catalog.objects import SCHEMA, Definition
from ..catalog.triggers import triggers_of
from ..gateway.catalog_cache import per_catalog_version
from ..gateway.connections.referenced_names import name_matcher, reachable_tables
from ..gateway.connections.table_locks import Uses
from ..gateway.default_database import HOME
from ..gateway.participants.markers import NUMBERED
from ..lazy import dataclass, regex
from ..node_requests import Hint
from ..parser.classify import DML, StatementKind
from ..parser.locks import LockTable
from ..parser.mentions import references_in
from ..parser.references import ReferenceKind
from ..parser.statement import Statement
from ..types import fold

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from .context import Context

Name = tuple[str, ...]

_MAY_HAVE_DML = DML | {
    StatementKind.QUERY,
    StatementKind.ROW_LOCKS,
    StatementKind.CREATE_TABLE,
    StatementKind.COPY_TO,
}
_IS_FOREIGN = f"NOT internal AND database_name NOT IN ('{HOME}', 'system')"
_LONG_TEXT = 1000
_PASSIVE = frozenset({"NO ACTION", "RESTRICT"})
_MAY_READ = regex(r"\b(?:from|using|table|(?:un)?pivot\w*|summarize|desc|describe|show)\b", re.IGNORECASE)
_QUALIFIED = regex(r"""((?:"[^"]*")+)\.((?:"[^"]*")+)|'[^']*'|(?:"[^"]*")+""")
"""This matches a table name in a bound fragment, or a string or identifier that could contain the text of one."""


@dataclass(frozen=True, slots=True)
class Reach:
    """A `Reach` describes the indirect effects of a write to one table.

    `uses` includes the objects reached through foreign keys and triggers. `has_steps` says whether the write may fire
    triggers or SET DEFAULT actions, which only the primary can run.
    """

    uses: Uses
    has_steps: bool


class _Objects:
    """`_Objects` indexes the objects of one catalog. It is thread-safe."""

    def __init__(self, catalog: Catalog) -> None:
        self.catalog = catalog
        self.tables = {table.key: table for table in catalog.listed_tables()}
        self.sequences = {sequence.key for sequence in catalog.sequences}
        self.definitions: dict[str, list[Definition]] = {}
        for definition in catalog.definitions:
            self.definitions.setdefault(fold(definition.name), []).append(definition)
        self.macros = {
            fold(definition.name) for definition in catalog.definitions if definition.kind.startswith("MACRO")
        }
        self.reaches: dict[Key, Reach] = {}

    def is_valid_for(self, catalog: Catalog) -> bool:
        """Return whether another catalog has the same objects, as it does after a sequence has reserved values."""
        own = self.catalog
        return catalog is own or (
            catalog.tables is own.tables
            and catalog.grouped is own.grouped
            and catalog.definitions is own.definitions
            and (catalog.version, len(catalog.sequences)) == (own.version, len(own.sequences))
        )


@per_catalog_version
def _latest_objects(gateway: Gateway) -> list[_Objects]:
    """Return a list whose only element is the most recent index of the catalog's objects."""
    return [_Objects(gateway.catalog)]


def _current_objects(gateway: Gateway) -> _Objects:
    """Return the index of the current catalog's objects, rebuilding it if they have changed."""
    latest, catalog = _latest_objects(gateway), gateway.catalog
    if not (objects := latest[0]).is_valid_for(catalog):
        objects = latest[0] = _Objects(catalog)
    return objects


def lock_used(context: Context, statement: Statement, *, reads: bool = False) -> None:
    """Lock the tables that a statement may use against concurrent DDL. Raises errors.Error."""
    context.connections.transactions.lock_tables(partial(uses_of, context, statement), reads=reads)


def lock_queried(context: Context, sql: str) -> None:
    """Lock a query's tables against concurrent DDL, if the isolation level requires it. Raises errors.Error."""
    context.connections.transactions.lock_tables(partial(read_by, context, sql), reads=True)


def uses_of(context: Context, statement: Statement) -> Uses:
    """Return the objects that a statement may read, write or call, also through views, triggers and foreign keys.

    Raises errors.Error.
    """
    text = statement.text
    if statement.kind is StatementKind.QUERY and Hint.PLANNED in context.call.request.hints:
        return read_by(context, text)
    # A target that does not exist is locked too: DDL might create it before the statement is planned.
    targets = [name for name in targets_of(statement) if not _is_temporary(context, name)]
    keys = [key_of(context.gateway, name) for name in targets if not context.gateway.is_elsewhere(name)]
    if statement.kind is StatementKind.LOCK:
        return Uses(written=frozenset(keys))
    return _union([read_by(context, text), *(reach_of(context.gateway, key).uses for key in keys)])


def read_by(context: Context, sql: str) -> Uses:
    """Return the tables, views and other objects that SQL reads or calls, also through views and macros."""
    objects = _current_objects(context.gateway)
    own = context.connections.transactions.definitions.temporary_texts
    if NUMBERED in sql or context.gateway.has_foreign_functions:
        # Neither the argument of that function nor the views of attached databases are known here by name.
        return _union([_uses_in_sql(objects, sql, own), _in_text(context, objects, sql)])
    # The text of a bound plan is too long to be lexed.
    if context.call.request.hints and context.call.hints_for(sql) & (Hint.BOUND | Hint.MOVED_ROWS):
        names = (pair for pair in _QUALIFIED.findall(sql) if pair[0])
        keys = {(_unquoted(schema), _unquoted(name)) for schema, name in names}
        return Uses(keys & objects.tables.keys())
    if len(sql) > _LONG_TEXT and not _MAY_READ.search(sql):  # Most such texts are lists of values.
        text = fold(sql)
        if not any(name in text for name in (*own, *objects.macros)):
            return Uses()
    return _uses_in_sql(objects, sql, own, context.temporaries.names)


def shards_of(gateway: Gateway, uses: Uses) -> set[int]:
    """Return the database shards of the local tables among some objects."""
    return gateway.catalog.shards_of({*uses.read, *uses.written, *uses.called})


def shards_named_in(context: Context, sql: str) -> set[int]:
    """Return the database shards that any SQL may read, even that of a plan. Raises errors.Error."""
    return shards_of(context.gateway, _in_text(context, _current_objects(context.gateway), sql))


def targets_of(statement: Statement) -> list[Name]:
    """Return the names of the tables that a statement writes, also in a WITH clause, or that LOCK TABLE locks."""
    if statement.kind is StatementKind.LOCK:
        return list(asked.tables) if isinstance(asked := statement.lock, LockTable) else []
    if statement.kind is StatementKind.TRUNCATE:
        return list(statement.listed_names or ())
    writes = [*([statement] if statement.kind in DML else []), *nested_writes(statement)]
    return [write.target for write in writes if write.target]


def nested_writes(statement: Statement) -> list[Statement]:
    """Return the DML statements in a statement's WITH clause."""
    return statement.nested_writes if statement.kind in _MAY_HAVE_DML else []


def key_of(gateway: Gateway, name: Name) -> Key:
    """Return the lowercase (schema, name) for a table name that is not in an attached database."""
    schema, last = gateway.schema_and_name(name)
    return fold(schema), fold(last)


def reach_of(gateway: Gateway, key: Key) -> Reach:
    """Return the objects that a write to a table may use through foreign keys and triggers, from a cache."""
    objects = _current_objects(gateway)
    if key not in objects.tables:
        return Reach(Uses(written={key}), has_steps=False)
    if key not in objects.reaches:
        objects.reaches[key] = _reach(objects, key)
    return objects.reaches[key]


def _reach(objects: _Objects, first: Key) -> Reach:
    """Follow foreign keys and triggers from a table, to find all that a write to it may read or write."""
    tables, triggers = objects.tables, triggers_of(objects.catalog)
    written, checked, fired, has_steps = [first], set[Key](), [], False
    for key in written:  # The list grows.
        children = [
            (table.key, link)
            for table in tables.values()
            for link in table.foreign_keys
            if link.parent_key == key
        ]
        checked.update(
            (link.parent_key for link in tables[key].foreign_keys), (child for child, _ in children)
        )
        bodies = [trigger.definition.sql for trigger in triggers if trigger.table[1:] == key]
        fired += [_uses_in_sql(objects, body, {}) for body in bodies]
        more = [child for child, link in children if {link.on_delete, link.on_update} - _PASSIVE]
        more += [
            used.key for body in bodies for used in reachable_tables(body, objects.catalog, tables.values())
        ]
        written += [other for other in dict.fromkeys(more) if other not in written]
        # A default may draw from a sequence.
        has_steps |= bool(bodies) or any(
            "SET DEFAULT" in (link.on_delete, link.on_update) for _, link in children
        )
    # A snapshot from before one of these was created could not append to it.
    deltas = {
        name for name in tables if name[0] == SCHEMA and any(is_delta_of(name[1], key) for key in written)
    }
    return Reach(_union([Uses(checked, set(written), deltas), *fired]), has_steps)


def _uses_in_sql(
    objects: _Objects, sql: str, own: Mapping[str, str], temporaries: Iterable[str] = ()
) -> Uses:
    """Return the objects that SQL uses, transitively. `own` maps temporary views and macros to their SQL."""
    read, called = set[Key](), set[Key]()
    texts = [(sql, "main")]
    for text, home in texts:  # The list grows.
        found = references_in(text)
        read.update(objects.tables if found.computes_names else ())
        more = [(lexeme.string or "", home) for lexeme in found.queries]
        for reference in found.names:
            *qualifiers, name = (fold(part) for part in reference.name)
            more += [(own[name], "main")] if name in own else []
            if (
                text is sql
                and reference.sort is ReferenceKind.RELATION
                and not qualifiers
                and name in temporaries
            ):
                continue
            # Inside a view or macro, a bare name may mean an object of its own schema.
            schemas = {home, "main"} if qualifiers in ([], [HOME]) else {qualifiers[-1]}
            keys = {(schema, name) for schema in schemas}
            if reference.sort is ReferenceKind.RELATION:
                read |= keys & objects.tables.keys()
            elif reference.sort is ReferenceKind.SEQUENCE:
                called |= keys & objects.sequences
            for definition in objects.definitions.get(name, ()):
                if _matches_definition(definition, reference.sort, schemas):
                    (read if definition.kind == "VIEW" else called).add(definition.key[1:])
                    more.append((definition.sql, definition.key[1]))
        texts += [body for body in dict.fromkeys(more) if body not in texts]
    return Uses(read, called=called)


def _matches_definition(definition: Definition, sort: ReferenceKind, schemas: set[str]) -> bool:
    """Return whether a name's kind and schemas fit the definition of a view, type or macro of that name.

    A function's qualifier is ignored, since it may be a column, as in `x.f()`.
    """
    if sort is ReferenceKind.FUNCTION:
        return definition.kind.startswith("MACRO")
    return (
        definition.kind == {ReferenceKind.RELATION: "VIEW", ReferenceKind.TYPE: "TYPE"}.get(sort)
        and definition.key[1] in schemas
    )


def _in_text(context: Context, objects: _Objects, sql: str) -> Uses:
    """Return the tables whose names occur anywhere in a text, or in the attached views and macros that it may use."""
    text = with_external_definitions(context, sql)
    return Uses({table.key for table in reachable_tables(text, objects.catalog, objects.tables.values())})


def with_external_definitions(context: Context, text: str) -> str:
    """Return SQL with the definitions of the temporary and attached views and macros that it may use appended."""
    waiting = list(context.connections.transactions.definitions.temporary_texts.items())
    if context.gateway.has_foreign_functions:
        # Avoid the session's connection, which the statement's result may occupy.
        with context.gateway.internal_connection() as connection:
            waiting += duck.rows(
                connection,
                f"SELECT view_name, sql FROM system.main.duckdb_views() WHERE {_IS_FOREIGN} UNION ALL SELECT"
                f" function_name, macro_definition FROM system.main.duckdb_functions() WHERE {_IS_FOREIGN}",
            )
    while used := [
        definition for definition in waiting if name_matcher(text, context.gateway.catalog)(definition[0])
    ]:
        text = "\n".join([text, *(sql for _, sql in used)])
        waiting = [definition for definition in waiting if definition not in used]
    return text


def _union(several: Iterable[Uses]) -> Uses:
    """Merge several `Uses` into one with all the objects that they read, write and call."""
    read, written, called = set[Key](), set[Key](), set[Key]()
    for used in several:
        read |= used.read
        written |= used.written
        called |= used.called
    return Uses(read, written, called)


def _is_temporary(context: Context, name: Name) -> bool:
    """Return whether a name is unqualified and refers to a temporary table or view of the session."""
    return len(name) == 1 and fold(name[0]) in context.temporaries.names


def _unquoted(identifier: str) -> str:
    """Return a double-quoted identifier without its quotes and escapes, in lower case."""
    return fold(identifier[1:-1].replace('""', '"'))
