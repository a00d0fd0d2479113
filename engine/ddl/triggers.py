"""Triggers are managed by CREATE TRIGGER and DROP TRIGGER, and updated when other DDL affects them.

DuckDB validates a new trigger on a schema-only copy of the database with the existing triggers, and reports its
dependencies. No shard has the trigger, so WAL replay cannot fire it. A dependency cannot be dropped, replaced or
renamed, except by CASCADE, which drops the trigger too.

`dml/triggers.py` fires triggers. DuckDB itself handles those of temporary and attached tables.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace

from ..access.roles import RELATION, Object
from ..adapter import duck
from ..adapter.composed_sql import shown_as
from ..catalog.objects import Definition
from ..catalog.triggers import TRIGGER, Trigger, trigger_catalog_name, triggers_of, with_triggers
from ..errors import Error, NotSupportedError, ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.default_database import HOME
from ..gateway.gateway import Gateway
from ..gateway.introspection.outline import outline
from ..gateway.results.result import Result
from ..parser.alter import Action, Alteration
from ..parser.classify import CREATE_OBJECT, StatementKind
from ..parser.lexer import significant
from ..parser.names import name_at
from ..parser.statement import Statement
from ..parser.triggers import parse_trigger, with_column_renamed
from ..types import fold, quote_identifier

_TRIGGER_INFO_SQL = f"""
    WITH made AS (
        FROM system.main.duckdb_triggers()
        WHERE database_name = system.main.current_database()
          AND schema_name = $1 AND table_name = $2 AND trigger_name = $3),
    known(oid, kind, schema_name, name) AS (
        SELECT table_oid, '{RELATION}', schema_name, table_name FROM system.main.duckdb_tables()
        UNION ALL SELECT view_oid, '{RELATION}', schema_name, view_name FROM system.main.duckdb_views()
        UNION ALL SELECT sequence_oid, '{RELATION}', schema_name, sequence_name FROM system.main.duckdb_sequences()
        UNION ALL SELECT type_oid, 'TYPE', schema_name, type_name FROM system.main.duckdb_types()
        UNION ALL SELECT function_oid, if(function_type = 'macro', 'MACRO', 'MACRO TABLE'), schema_name, function_name
        FROM system.main.duckdb_functions() WHERE database_name = system.main.current_database())
    SELECT sql, (SELECT list([kind, schema_name, name]) FROM system.main.duckdb_dependencies() JOIN known ON oid = objid
                 WHERE refobjid = trigger_oid AND deptype = 'n')
    FROM made
"""
_KINDS = {"TABLE": RELATION, "VIEW": RELATION, "SEQUENCE": RELATION, "FUNCTION": "MACRO"}
"""This maps the object kinds in statements to those in the catalog, where they differ."""
_BEFORE_TABLES = frozenset({"ON", "INTO", "UPDATE", "FROM", "JOIN", "USING"})


def define_trigger(gateway: Gateway, connections: SessionConnections, statement: Statement) -> Result:
    """Run a CREATE TRIGGER or DROP TRIGGER. The caller holds the write lock. Raises errors.Error."""
    sql = statement.text
    done = Result((), "DROP TRIGGER" if statement.kind is StatementKind.DROP else "CREATE TRIGGER")
    duck.parse(connections.gateway, sql)
    name, table_name = statement.trigger_head or ("", ("",))
    table = gateway.find_listed(table_name)
    if table is None:
        duck.execute(connections.gateway, sql)
        return done
    key = (TRIGGER, fold(table.schema), fold(trigger_catalog_name(name, table.name)))
    same = [trigger for trigger in triggers_of(gateway.catalog) if trigger.definition.key == key]
    if statement.kind is StatementKind.DROP:
        if same:
            gateway.catalogs.publish(gateway.catalog.without_definition(*key))
        elif not statement.if_exists:
            raise ProgrammingError(
                f'Trigger with name "{name}" does not exist on table "{table.name}"',
                sqlstate="42704",
                hint="Use duckdb_triggers() to list the triggers.",
            )
    else:
        text = Definition(
            TRIGGER,
            table.schema,
            trigger_catalog_name(name, table.name),
            _without_database_name(gateway, sql),
        )
        made = _validated(gateway, text)
        if not same or statement.or_replace:
            gateway.catalogs.publish(gateway.catalog.with_definition(made))
        elif not statement.if_exists:
            raise ProgrammingError(
                f'Trigger with name "{name}" already exists!',
                sqlstate="42710",
                hint="Use CREATE OR REPLACE TRIGGER to replace it.",
            )
    gateway.views.refresh_triggers()
    return done


def _validated(gateway: Gateway, definition: Definition) -> Definition:
    """Validate a trigger in DuckDB, and return it with its dependencies and normalized SQL. Raises errors.Error."""
    parts = parse_trigger(definition.sql)
    with outline(gateway) as made, shown_as(made.database, HOME):
        connection = made.connection
        duck.execute(connection, f"USE {made.database}")
        for other in triggers_of(gateway.catalog):
            with suppress(Error):  # A column may have been added that its body does not fill.
                if other.definition.key != definition.key:
                    duck.execute(connection, other.definition.sql)
        duck.execute(connection, definition.sql)
        table = None if parts is None else gateway.find_listed(parts.table)
        if parts is None or table is None:
            raise NotSupportedError(
                "this form of CREATE TRIGGER is not supported",
                hint="Write names unquoted or in double quotes.",
            )
        ((shown, found),) = duck.rows(connection, _TRIGGER_INFO_SQL, [table.schema, table.name, parts.name])
    named = {(kind, fold(schema), fold(name)) for kind, schema, name in found or ()}
    needs = tuple(sorted(named & gateway.catalog.objects()))
    return replace(definition, needs=needs, shown=shown)


def _without_database_name(gateway: Gateway, sql: str) -> str:
    """Return a trigger's SQL with this database's name blanked out of qualified names.

    The trigger is validated in a schema-only copy of the database, whose name differs.
    """
    lexemes = significant(sql)
    for at, lexeme in enumerate(lexemes[1:], 1):
        is_first = fold(lexeme.identifier) == HOME and lexemes[at - 1].text != "."
        name = (name_at(lexemes, at) or ((), at))[0] if is_first else ()
        is_table = len(name) == 2 and lexemes[at - 1].upper in _BEFORE_TABLES
        if is_table or (len(name) > 2 and gateway.has_schema(name[1])):
            end = lexemes[at + 1].end
            sql = sql[: lexeme.start] + " " * (end - lexeme.start) + sql[end:]
    return sql


@contextmanager
def maintaining_triggers(gateway: Gateway, statement: Statement) -> Iterator[None]:
    """Keep triggers consistent around DDL on a permanent object other than a trigger.

    Raises ProgrammingError (2BP01) if a trigger prevents the DDL. Afterwards, the triggers of dropped objects are
    removed.
    """
    if not any(definition.kind == TRIGGER for definition in gateway.catalog.definitions):
        yield
        return
    triggers = triggers_of(gateway.catalog)
    _publish_triggers(gateway, triggers)  # A trigger orphaned by a crash must not attach to a new table.
    targets = _targets(gateway, statement)
    if statement.kind is StatementKind.ALTER:
        left = [_altered(trigger, statement.alteration, targets) for trigger in triggers]
    else:
        others = [trigger for trigger in triggers if trigger.table not in targets]
        left = others if statement.kind is StatementKind.CREATE_TABLE else triggers
        if not statement.cascades:
            owned = [
                sequence
                for sequence in gateway.catalog.sequences
                if sequence.owner and (RELATION, *sequence.owner) in targets
            ]
            _check_no_dependent_triggers(others, targets | {(RELATION, *sequence.key) for sequence in owned})
    yield
    _publish_triggers(gateway, triggers_of(with_triggers(gateway.catalog, left)))


def _publish_triggers(gateway: Gateway, triggers: list[Trigger]) -> None:
    """Make these the catalog's triggers, saving it if that changes it, and refresh the trigger listing."""
    changed = with_triggers(gateway.catalog, triggers)
    if changed is not gateway.catalog:
        gateway.catalogs.publish(changed)
    gateway.views.refresh_triggers()


def _targets(gateway: Gateway, statement: Statement) -> set[Object]:
    """Return the objects that a statement alters, drops or replaces."""
    kind = statement.target_kind
    if statement.kind not in (StatementKind.ALTER, StatementKind.DROP):
        if statement.kind not in CREATE_OBJECT or not statement.or_replace:
            return set()
        kind = statement.definition_kind
    several = statement.listed_names if statement.kind is StatementKind.DROP and kind == "TABLE" else None
    names = [name for name in several or [statement.target or ()] if name and not gateway.is_elsewhere(name)]
    places = [gateway.schema_and_name(name) for name in names]
    return {(_KINDS.get(kind, kind), fold(schema), fold(name)) for schema, name in places}


def _check_no_dependent_triggers(triggers: list[Trigger], targets: set[Object]) -> None:
    """Refuse to drop or replace objects on which any of these triggers depends (2BP01)."""
    for target in sorted(targets):
        needing = [trigger for trigger in triggers if target in trigger.definition.needs]
        if needing:
            raise _dependency_error("drop", target, needing, "Drop the trigger first, or use DROP … CASCADE.")


def _altered(trigger: Trigger, alteration: Alteration, targets: set[Object]) -> Trigger:
    """Return a trigger updated for an ALTER. Raises ProgrammingError if the ALTER would break it."""
    breaks_body = alteration.action in (
        Action.RENAME,
        Action.RENAME_COLUMN,
        Action.DROP_COLUMN,
        Action.SET_TYPE,
    )
    for target in targets:
        has_rows = target == trigger.table and (trigger.parts.old_table or trigger.parts.new_table)
        is_needed = (has_rows or target in trigger.definition.needs) and breaks_body
        if is_needed or (target == trigger.table and alteration.action is Action.RENAME):
            raise _dependency_error(
                "alter", target, [trigger], "Drop the trigger first, and recreate it afterward."
            )
    if alteration.renamed_column is None or trigger.table not in targets:
        return trigger
    old, new = alteration.path[0], alteration.new_name_sql
    before = trigger.definition
    texts = [with_column_renamed(text, old, new) for text in (before.sql, before.shown)]
    return replace(trigger, definition=replace(before, sql=texts[0], shown=texts[1]))


def _dependency_error(verb: str, target: Object, triggers: list[Trigger], hint: str) -> ProgrammingError:
    """Return the error for dropping or altering an object on which these triggers depend."""
    return ProgrammingError(
        f'Cannot {verb} entry "{target[2]}" because there are entries that depend on it.',
        sqlstate="2BP01",
        detail="\n".join(f"{trigger} depends on {quote_identifier(target[2])}." for trigger in triggers),
        hint=hint,
    )
