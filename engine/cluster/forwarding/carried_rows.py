"""Rows that only this node has, for a statement that runs at the primary: of temporary tables, and handed in.

What is handed in is handed in there. Temporary tables are copied into such of the same names, so that the statement's
text means the same, and dropped behind it. Rows travel as Arrow; as texts where a type would change on that way, or
the primary is of an earlier version.
Promises: every value of every type that DuckDB writes as text and reads again is what it was. Memory is bounded.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, TypeAlias

from ...errors import Error, NotSupportedError
from ...gateway.results.result import Result
from ...lazy import dataclass
from ...parser.lexer import significant
from ...parser.names import folded
from ...storage import duck
from ...storage.rows import HANDED_IN, arrow_carries, compact
from ...types import Parameters, quote_identifier
from .carried_collations import collations_of

if TYPE_CHECKING:
    import pyarrow as pa

    from ...executor.context import Context
    from ...gateway.services.cluster import Cluster

Execute: TypeAlias = Callable[..., Result]
"""Runs a statement with its parameters at the primary, again if nobody knows what became of it."""

_NULL = '"NULL"'
"""DuckDB's name for the type of NULL; a column that is made of it is an INTEGER."""

_BATCH_ROWS = 8192
_BATCH_BYTES = 2 << 20
"""About how many bytes go at a time: a text grows on its way, and the primary takes no line of any length."""


@dataclass(frozen=True, slots=True)
class Source:
    """Rows of this node. name: of the table that they are at the primary. query: what gives them here."""

    name: str
    query: str
    parameters: Parameters = None


def sources_of(context: Context, sql: str) -> list[Source]:
    """What a text may read that only this session has. Raises NotSupportedError for a temporary view."""
    if not context.temporaries and HANDED_IN not in sql:
        return []
    own = context.temporaries | {HANDED_IN}
    found = own.intersection(folded(lexeme.identifier) for lexeme in significant(sql))
    # What is handed in goes last: the rows of a temporary table take its place on their way.
    names = sorted(found, key=lambda name: (name == HANDED_IN, name))
    return [_source(context, name) for name in names]


@contextmanager
def carried(context: Context, cluster: Cluster, sources: list[Source]) -> Iterator[None]:
    """While the block runs, the primary has these rows. Raises errors.Error."""
    execute = partial(context.at_primary.execute, context, cluster, is_harmless=True)
    if left := context.at_primary.left:
        _drop(execute, left)
    try:
        for source in sources:
            _carry(context, cluster, execute, source)
        yield
    finally:
        if left := context.at_primary.left:
            with suppress(Error):  # A transaction that has failed takes nothing but its end.
                _drop(execute, left)


def _source(context: Context, name: str) -> Source:
    table = quote_identifier(name)
    if name == HANDED_IN:
        return Source(name, f"FROM {table}")
    found = duck.rows(
        context.connections.gateway,
        "SELECT 1 FROM system.main.duckdb_views()"
        " WHERE temporary AND NOT internal AND system.main.lower(view_name) = $1",
        [name],
    )
    if found:
        raise NotSupportedError(
            f'cannot use temporary view "{name}" in a statement that is forwarded to the primary',
            hint=f"Copy its rows into a temporary table: CREATE TEMP TABLE rows AS FROM {table}.",
        )
    return Source(name, f"FROM temp.{table}")


def _carry(context: Context, cluster: Cluster, execute: Execute, source: Source) -> None:
    at_primary, connection = context.at_primary, context.connections.gateway
    table = quote_identifier(source.name)
    described = duck.rows(connection, f"DESCRIBE {source.query}", source.parameters)
    columns = [
        (quote_identifier(str(column)), "INTEGER" if kind == _NULL else str(kind))
        for column, kind, *_ in described
    ]
    count = None
    goes_as_arrow = _go_as_arrow([str(kind) for _, kind, *_ in described])
    if goes_as_arrow and at_primary.open(context, cluster).takes_rows:
        batches = duck.arrow_stream(connection, source.query, source.parameters, _BATCH_ROWS)
        pieces = (piece for batch in batches for piece in _pieces(compact(batch)))
        count = at_primary.hand_in(context, cluster, pieces)
        if count and source.name == HANDED_IN:
            return
    collations = {} if source.name == HANDED_IN else collations_of(context, source.query, None)
    collated = {quote_identifier(name): f" COLLATE {collation}" for name, collation in collations.items()}
    listed = ", ".join(f"{column} {kind}{collated.get(column, '')}" for column, kind in columns)
    at_primary.open(context, cluster)
    at_primary.left.add(source.name)
    execute(f"CREATE OR REPLACE TEMP TABLE {table} ({listed})").close()
    if count:
        execute(f"INSERT INTO temp.{table} FROM {quote_identifier(HANDED_IN)}").close()
    elif count is None:
        _insert_texts(connection, execute, source, columns)


def _go_as_arrow(kinds: Sequence[str]) -> bool:
    """Whether a table that is made of such columns as Arrow brings them has the types that these have."""
    return arrow_carries(kinds) and not any(kind == _NULL or kind.startswith("ENUM(") for kind in kinds)


def _insert_texts(
    connection: duck.Connection, execute: Execute, source: Source, columns: list[tuple[str, str]]
) -> None:
    """Send rows as DuckDB's own texts of their values, many of one column in one parameter."""
    texts = ", ".join(
        f"CAST({column} AS VARCHAR) AS c{number}" for number, (column, _) in enumerate(columns, 1)
    )
    values = ", ".join(
        f"CAST(unnest(from_json(${number}, '[\"VARCHAR\"]')) AS {kind})"
        for number, (_, kind) in enumerate(columns, 1)
    )
    insert = f"INSERT INTO temp.{quote_identifier(source.name)} SELECT {values}"
    # Without the OFFSET DuckDB has a CSV file give the texts as they stand there, such as 03/04/2026 for a date.
    query = f"SELECT {texts} FROM (SELECT * FROM ({source.query}\n) OFFSET 0)"
    for batch in duck.arrow_stream(connection, query, source.parameters, _BATCH_ROWS):
        for piece in _pieces(compact(batch)):  # Else each piece would count the texts of all.
            execute(insert, [json.dumps(column.to_pylist()) for column in piece.columns]).close()


def _pieces(batch: pa.RecordBatch) -> Iterator[pa.RecordBatch]:
    """The rows of a batch in pieces of about `_BATCH_BYTES`, as far as single rows allow that."""
    if batch.num_rows > 1 and batch.nbytes > _BATCH_BYTES:
        half = batch.num_rows // 2
        yield from _pieces(batch.slice(0, half))
        yield from _pieces(batch.slice(half))
    elif batch.num_rows:
        yield batch


def _drop(execute: Execute, left: set[str]) -> None:
    for name in sorted(left):
        execute(f"DROP TABLE IF EXISTS temp.{quote_identifier(name)}").close()
        left.discard(name)
