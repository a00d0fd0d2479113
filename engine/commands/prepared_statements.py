"""PREPARE, EXECUTE and DEALLOCATE manage a session's prepared statements.

A prepared statement is stored as SQL. EXECUTE runs it with its arguments like any other statement, so it is routed by
their values and replanned after DDL. DuckDB validates the SQL at PREPARE, and parses and evaluates the arguments of
EXECUTE.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import date
from typing import Any

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, at_position, execute
from ..admin.system_tables.population import fill_system_tables
from ..catalog.model import Catalog
from ..dml.keys.bindable_sql import bindable
from ..errors import ProgrammingError
from ..executor.context import Context
from ..executor.queries.row_numbers import with_rowids
from ..executor.session_state import Prepared
from ..executor.translations import has_same_definitions
from ..gateway.results.result import Result
from ..parser.classify import StatementKind
from ..parser.edits import with_null_parameters
from ..parser.fingerprint import number_parameters
from ..parser.lexer import Kind, Lexeme, first_word, scan, significant
from ..parser.locks import without_row_locks
from ..parser.prepared import PreparedCommand, parse_prepared
from ..parser.returning import has_queried_returning, returning_query, split_returning
from ..parser.statement import Statement
from ..parser.target import name_of_target
from ..parser.writable_ctes import as_queries
from ..types import Parameters, fold, quote_string

VARIABLE = "duckraft_prepared"
"""`duckdb_prepared_statements()` reads this variable of the session's gateway connection."""

_VALIDATION_NAME, _ARGUMENTS = "duckraft_judged", "duckraft_arguments"
_QUERIES = frozenset(
    {StatementKind.QUERY, StatementKind.ROW_LOCKS, StatementKind.SHOW_CATALOG, StatementKind.COPY_TO}
)
_WRITES = frozenset(
    {
        StatementKind.INSERT,
        StatementKind.UPDATE,
        StatementKind.DELETE,
        StatementKind.TRUNCATE,
        StatementKind.COPY_FROM,
    }
)
_ROUND_TRIP_TYPES = frozenset(
    {
        "BOOLEAN",
        "INTEGER",
        "BIGINT",
        "HUGEINT",
        "DOUBLE",
        "VARCHAR",
        "BLOB",
        "UUID",
        '"NULL"',
    }
)
"""Values of these types keep their type when they are passed back from Python as parameters."""


_INTEGER_DIGITS = 10
"""A number with fewer digits is an INTEGER, both as a literal and as a Python parameter."""


def prepare(context: Context, command: PreparedCommand) -> Result:
    """Run `PREPARE name AS statement`. Raises errors.Error if the statement is invalid."""
    body, start = command.body, command.body_start
    kind = Statement(body).kind
    if kind not in _QUERIES | _WRITES or first_word(body) == "CALL":
        word = f"{kind.value.upper().replace(' ', '_')}_STATEMENT"
        raise ProgrammingError(f"{word} is not a preparable statement", sqlstate="42601", position=start + 1)
    fill_system_tables(context.gateway, body)
    numbered = number_parameters(body)
    types = (
        None
        if kind is StatementKind.SHOW_CATALOG
        else _validate(context, without_row_locks(body), start, kind)
    )
    found = (lexeme.text[1:] for lexeme in scan(numbered) if lexeme.kind is Kind.PARAMETER)
    made = Prepared(command.name, numbered, tuple(dict.fromkeys(found)), types)
    context.session.prepared[command.key] = made
    _publish(context)
    return Result((), "PREPARE")


def record_source(context: Context, source: str, catalog: Catalog) -> None:
    """Record the client's text of the PREPARE that has just run, and the catalog from before its translation."""
    name = fold(significant(source)[1].identifier)
    if name in context.session.prepared:
        context.session.prepared[name] = replace(
            context.session.prepared[name],
            source=source,
            dialect=context.settings.dialect,
            catalog=catalog,
            time_zone_settings=context.session.time_zone_settings,
        )


def executed_by(context: Context, sql: str) -> Prepared | None:
    """Return the prepared statement that an EXECUTE or EXPLAIN EXECUTE names, or None for other SQL."""
    statement = Statement(sql)
    return context.session.prepared.get(
        (statement.explained if statement.verb == "EXPLAIN" else statement).executed_name
    )


def translate_again(context: Context, sql: str) -> None:
    """Translate an EXECUTE's prepared statement again after DDL or a change of time zone. Raises errors.Error."""
    known, catalog = executed_by(context, sql), context.gateway.catalog
    if known is None or known.catalog is None:
        return
    zone_settings = context.session.time_zone_settings
    if has_same_definitions(known.catalog, catalog) and known.time_zone_settings == zone_settings:
        return
    with context.settings.in_dialect(known.dialect):
        body = number_parameters(Statement(context.frontend.in_duckdb(known.source)).prepared.body)
    context.session.prepared[fold(known.name)] = replace(
        known, sql=body, written="", catalog=catalog, time_zone_settings=zone_settings
    )


def run_prepared(context: Context, command: PreparedCommand, parameters: Parameters) -> Result:
    """Run `EXECUTE name [(arguments)]`. Raises errors.Error."""
    statement, values, arguments = _bind(context, command, parameters)
    prepared = context.session.prepared[command.key]
    # Get the names first, because the result will occupy the same connection.
    names = _names(context, prepared, arguments) if statement != prepared.sql else None
    with at_position(None):
        result = context.run(statement, values)
    if names is not None and len(names) == len(result.columns):
        result.columns = tuple(
            replace(column, name=name) for column, name in zip(result.columns, names, strict=True)
        )
    return result


def _names(context: Context, prepared: Prepared, arguments: Parameters) -> list[str] | None:
    """Return a prepared statement's result column names before arguments are inlined, or None if unknown."""
    with context.binder.given(arguments) as binder:
        described = binder.describe(without_row_locks(prepared.sql))
    return None if described is None else [column.name for column in described]


def _bind(
    context: Context, command: PreparedCommand, parameters: Parameters
) -> tuple[str, Parameters, Parameters]:
    """Evaluate an EXECUTE's arguments, and return the prepared SQL, its parameters, and all argument values.

    Values that Python would alter are inlined as literals instead of being parameters. Raises errors.Error.
    """
    name, prepared = command.name, context.session.prepared.get(command.key)
    if prepared is None:
        raise ProgrammingError(
            f'Prepared statement "{name}" does not exist',
            sqlstate="26000",
            hint=f"Run PREPARE {name or 'name'} AS … in this session first.",
        )
    plain = _plain_values(command.arguments) if parameters is None else None
    if plain is not None and prepared.parameters == tuple(str(number) for number in range(1, len(plain) + 1)):
        return prepared.sql, plain or None, plain or None
    connection = context.connections.gateway
    select_items = [
        f"${known}, system.main.typeof(${known}), CAST(${known} AS VARCHAR)" for known in prepared.parameters
    ]
    duck.execute(connection, f"PREPARE {_ARGUMENTS} AS SELECT {', '.join(select_items) or '1'}")
    try:
        given = ComposedSql(((f"EXECUTE {_ARGUMENTS}", None), (command.body, command.body_start)))
        row = duck.guarded(execute(connection, given, parameters).fetchall)[0]
    finally:
        duck.clean_up(connection, f"DEALLOCATE {_ARGUMENTS}")
    statement = prepared.sql
    arguments: dict[str, Any] = {}
    values: dict[str, Any] = {}
    for index, known in enumerate(prepared.parameters):
        value, kind, text = row[3 * index : 3 * index + 3]
        arguments[known] = value
        if _round_trips(value, kind, text):
            values[known] = value
        else:
            constant = "NULL" if text is None else quote_string(text)
            statement = _with_literal(statement, known, f"CAST({constant} AS {kind})")
    if not values:
        return statement, None, arguments
    numbers = [str(number) for number in range(1, len(values) + 1)]
    if all(number in values for number in numbers):
        return statement, [values[number] for number in numbers], arguments
    return statement, values, arguments


def _round_trips(value: Any, kind: str, text: str | None) -> bool:
    """Return whether a DuckDB value survives a round trip through Python."""
    if text is None:
        return kind == '"NULL"'  # Python's None has no type.
    if kind in ("DATE", "TIMESTAMP"):
        # Infinity arrives as Python's first or last date, and a year outside Python's range as a string.
        return isinstance(value, date) and "infinity" not in text
    return kind in _ROUND_TRIP_TYPES or kind.startswith("DECIMAL")


def _plain_values(lexemes: Sequence[Lexeme]) -> list[Any] | None:
    """Return the arguments of an EXECUTE if all are plain strings, small integers or NULL, and otherwise None.

    `lexemes` follow the statement's name. This avoids a DuckDB call that takes three times as long as a routed query.
    """
    if not lexemes:
        return []
    if lexemes[0].text != "(" or lexemes[-1].text != ")" or len(lexemes) % 2 == 0:
        return [] if len(lexemes) == 2 and lexemes[0].text == "(" and lexemes[1].text == ")" else None
    if any(lexeme.text != "," for lexeme in lexemes[2:-1:2]):
        return None
    values: list[Any] = []
    for lexeme in lexemes[1:-1:2]:
        if lexeme.kind is Kind.NUMBER and lexeme.text.isdigit() and len(lexeme.text) < _INTEGER_DIGITS:
            values.append(int(lexeme.text))
        elif lexeme.kind is Kind.STRING and lexeme.text[0] == "'":
            values.append(lexeme.value)
        elif lexeme.upper == "NULL":
            values.append(None)
        else:
            return None
    return values


def expand_explained_execute(
    context: Context, sql: str, start: int, parameters: Parameters
) -> tuple[str, Parameters] | None:
    """Expand the EXECUTE at offset `start` of an EXPLAIN into its SQL and parameters. Return None for other SQL."""
    if first_word(sql[start:]) != "EXECUTE":
        return None
    body = " " * start + sql[start:]
    with at_position(None):
        statement, values, _ = _bind(context, parse_prepared(body), parameters)
    return sql[:start] + statement, values


def deallocate(context: Context, command: PreparedCommand) -> Result:
    """Run `DEALLOCATE [PREPARE] name` or `DEALLOCATE ALL`. As in DuckDB, an unknown name is not an error."""
    if not command.name:
        context.session.prepared.clear()
    else:
        context.session.prepared.pop(command.key, None)
    _publish(context)
    return Result((), "DEALLOCATE")


def _validate(context: Context, body: str, start: int, kind: StatementKind) -> tuple[str, ...] | None:
    """Validate a statement with DuckDB's PREPARE, on a shard if it writes a table, and return its result types."""
    connections = context.connections
    if kind in _WRITES and has_queried_returning(body):
        body = with_null_parameters(body)  # Either part alone may skip the numbers of the other's parameters.
        with at_position(None):
            _validate(context, split_returning(body)[0], 0, kind)
            return _validate(context, returning_query(body) or "", 0, StatementKind.QUERY)
    body = bindable(context, with_rowids(context, as_queries(body)), kind)
    shard = shard_of_target(context, body) if kind in _WRITES else None
    connection = connections.gateway if shard is None else connections.shard(shard)
    execute(connection, ComposedSql(((f"PREPARE {_VALIDATION_NAME} AS ", None), (body, start))))
    types = duck.rows(
        connection,
        "SELECT result_types FROM system.main.duckdb_prepared_statements() WHERE name = $1",
        [_VALIDATION_NAME],
    )[0][0]
    duck.execute(connection, f"DEALLOCATE {_VALIDATION_NAME}")
    return None if types is None else tuple(types)


def shard_of_target(context: Context, body: str) -> int | None:
    """Return the first shard of the table that SQL writes, or None if it is distributed or not in the catalog."""
    name = name_of_target(body)
    table = None if name is None else context.gateway.find_table(name)
    return None if table is None else table.placements[0]


def _with_literal(statement: str, parameter: str, literal: str) -> str:
    """Return the statement with one parameter replaced by a literal."""
    pieces: list[str] = []
    position = 0
    for lexeme in scan(statement):
        if lexeme.kind is Kind.PARAMETER and lexeme.text == f"${parameter}":
            pieces += [statement[position : lexeme.start], literal]
            position = lexeme.end
    return "".join(pieces) + statement[position:]


def _publish(context: Context) -> None:
    """Publish the session's prepared statements to `duckdb_prepared_statements()`."""
    listed = [
        {
            "name": stored.name,
            "statement": stored.sql,
            "result_types": None if stored.result_types is None else list(stored.result_types),
        }
        for stored in context.session.prepared.values()
    ]
    shape = "STRUCT(name VARCHAR, statement VARCHAR, result_types VARCHAR[])[]"
    sql = f"SET VARIABLE {VARIABLE} = CAST($1 AS {shape})"
    duck.execute(context.connections.gateway, sql, [listed])
    context.connections.apply_to_shards(VARIABLE, sql, [listed])
