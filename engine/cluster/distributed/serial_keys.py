"""Serial keys are drawn ahead of a write to a distributed table, so that the client's node can coordinate it.

The values come from a query, which reaches the metadata group's primary and reserves them before a group commits them.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from ...access.privileges import TablePrivilege
from ...access.roles import RELATION
from ...adapter.composed_sql import at_position
from ...dml.generated_keys import (
    GeneratedValue,
    omitted_serial_columns,
    only_sequence,
    serial_key_rows,
    values_query,
    with_generated_keys,
)
from ...dml.listed_columns import as_array
from ...dml.uploaded_rows import with_uploaded_rows
from ...executor import last_value
from ...gateway.schema.columns import Insertable, described_columns
from ...gateway.sequences.ranges import Source
from ...lazy import dataclass, regex
from ...parser.statement import Statement
from ...planner.mergeable import AGGREGATES
from ...types import fold, quote_identifier
from ...wal.rows import INPUT_ROWS
from .connections.metadata_group import is_primary

if TYPE_CHECKING:
    from ...executor.context import Context
    from ...gateway.results.result import Result

_MAX_ROWS, _MAX_BYTES = 32_768, 16 << 20
_FROM_ROWS = f" FROM {quote_identifier(INPUT_ROWS)}"
_NOT_ROW_WISE = frozenset(
    {"DISTINCT", "UNNEST", "COLUMNS", "FROM", "UNION", "EXCEPT", "INTERSECT", *map(str.upper, AGGREGATES)}
)
_INCREMENT = regex(r"(?i)\bincrement\s+(?:by\s+)?([-+]?\d+)")
_SHORT = regex(r"(?i)\bmaxvalue\s+-?\d{1,9}\b|\bincrement\s+(?:by\s+)?-")
"""Values that are drawn in advance may be lost, which a short sequence cannot afford."""


def draw(context: Context, generated: GeneratedValue, count: int) -> Sequence[str | None]:
    """Return so many values of a call of `nextval`, as text. Raises errors.Error."""

    def query(wanted: int) -> list[str | None]:
        return [
            value for (value,) in context.with_format(None).run(values_query(generated, wanted)).fetchall()
        ]

    def current() -> int:
        return int(
            context.with_format(None).run(f"SELECT currval({generated[0].partition('(')[2]}").fetchall()[0][0]
        )

    ddl, is_long = _usable_sequence(context, generated[0]), generated[1] in ("INTEGER", "BIGINT")
    if not ddl or _SHORT.search(ddl) or not is_long or context.temporaries.has_state:
        return query(count)
    source = Source(int(found[1]) if (found := _INCREMENT.search(ddl)) else 1, query, current)
    name = generated[0], context.client.role, context.gateway.catalog.version
    values = context.nodes.sequence_ranges.take(name, count, time.monotonic(), source)
    last_value.record(context, values)
    return values


def _usable_sequence(context: Context, call: str) -> str:
    """Return the DDL of the sequence of a plain `nextval` if the client may use it, and otherwise ""."""
    gateway, client, name = context.gateway, context.client, only_sequence(call)
    key = name and tuple(map(fold, gateway.schema_and_name(name)))
    if (
        sequence := next((sequence for sequence in gateway.catalog.sequences if sequence.key == key), None)
    ) is None:
        return ""
    may_use = (
        gateway.access.is_unrestricted(client)
        or not client.current_user
        or gateway.catalog.access.has_table_privilege(
            client.current_user, (RELATION, *sequence.key), TablePrivilege.UPDATE
        )
    )
    return sequence.sql if may_use else ""


def uploaded_serial_column(context: Context, statement: Statement) -> Insertable | None:
    """Return the serial column that an INSERT of one row for each uploaded row omits, or None for other statements."""
    uploaded, parts = (
        context.connections.uploaded_rows,
        statement.insert if statement.verb == "INSERT" else None,
    )
    if uploaded is None or uploaded.row_counts is not None or parts is None or parts.prefix:
        return None
    table, query = context.gateway.find_placed(parts.name), parts.query.strip()
    select = query.removesuffix(_FROM_ROWS)
    if table is None or not table.is_distributed or select == query or not select.startswith("SELECT "):
        return None
    if select != "SELECT *" and (
        parts.by_name or "*" in select or Statement(select).keywords & _NOT_ROW_WISE
    ):
        return None
    named = uploaded.schema.names if parts.by_name else parts.columns
    omitted = omitted_serial_columns(described_columns(context.gateway, table), named)
    if (
        len(omitted) != 1
        or not _usable_sequence(context, omitted[0].default or "")
        or "DEFAULT" in statement.keywords
    ):
        return None
    is_free = fold(omitted[0].column.name) not in map(fold, uploaded.schema.names)
    return (
        omitted[0]
        if is_free and "REPLACE" not in parts.verb and uploaded.peek(_MAX_ROWS, _MAX_BYTES)
        else None
    )


def with_serial_keys(context: Context, statement: Statement, run: Callable[[Statement], Result]) -> Result:
    """Run an INSERT as one that names its serial keys, which can then have a cached route. Raises errors.Error."""
    if context.connections.uploaded_rows is not None:
        return run(statement) if is_primary(context) else _with_serial_column(context, statement, run)
    if context.connections.row_guards:
        return run(statement)
    with with_generated_keys(context, statement) as keyed:
        return run(statement if keyed is statement else Statement(keyed.text))


@dataclass(frozen=True, slots=True)
class KeyedInsert:
    """A `KeyedInsert` is an INSERT of one row, as the texts `around` the value that it takes from `call`."""

    sql: str
    around: tuple[str, ...]
    call: str

    @staticmethod
    def of(context: Context, statement: Statement) -> KeyedInsert | None:
        """Return a statement as a `KeyedInsert`, or None. Raises errors.Error."""
        parts = statement.insert if statement.verb == "INSERT" and context.gateway.catalog.sequences else None
        rows = None if parts is None else serial_key_rows(context, parts)
        if parts is None or rows is None or len(rows.rows) != 1 or "\0" in statement.text:
            return None
        (generated,) = rows.counts
        text = rows.with_literals(parts, statement.text, {generated: iter("\0")})
        return KeyedInsert(statement.text, tuple(text.split("\0")), generated[0])

    def with_next_key(self, context: Context) -> Statement | None:
        """Return the statement with a value that the session has drawn ahead, or None. This never blocks."""
        name = self.call, context.client.role, context.gateway.catalog.version
        if (value := context.nodes.sequence_ranges.take_drawn(name, time.monotonic())) is None:
            return None
        last_value.record(context, [value])
        return Statement(value.join(self.around))


def _with_serial_column(context: Context, statement: Statement, run: Callable[[Statement], Result]) -> Result:
    """Run a write, with the values of any `uploaded_serial_column` added to its rows. Raises errors.Error."""
    uploaded, serial = context.connections.uploaded_rows, uploaded_serial_column(context, statement)
    rows = uploaded.peek(_MAX_ROWS, _MAX_BYTES) if uploaded and serial else None
    if uploaded is None or serial is None or rows is None or (parts := statement.insert) is None:
        return run(statement)
    column = serial.column
    select = parts.query.strip().removesuffix(_FROM_ROWS)
    select += "" if select == "SELECT *" else f", {quote_identifier(column.name)}"
    names = (
        "BY NAME"
        if parts.by_name
        else f"({', '.join(map(quote_identifier, [*(parts.columns or ()), column.name]))})"
    )
    keyed = Statement(f"{statement.text[: parts.body_start]} {names} {select}{_FROM_ROWS} {parts.tail}")
    with uploaded.suspended(), at_position(None):
        with context.connections.uploading(None):
            values = draw(context, (serial.default or "", column.type), len(rows))
        return with_uploaded_rows(
            context, rows.append_column(column.name, as_array(values)), lambda: run(keyed)
        )
