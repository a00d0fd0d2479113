"""Rows that only this node has are shipped to the primary for a forwarded statement.

Client-supplied rows (`INPUT_ROWS`) are supplied to the primary in the same way. Temporary tables are copied under the
same names, so that the SQL keeps its meaning, and dropped afterwards. Rows are sent as Arrow, or as text if Arrow would
change a type or the primary runs an earlier version.

Every value that DuckDB can round-trip through text is preserved. Memory is bounded.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from ...adapter import duck
from ...errors import Error, NotSupportedError
from ...gateway.results.result import Result
from ...lazy import dataclass
from ...parser.lexer import significant
from ...types import Parameters, fold, fold_sql, quote_identifier
from ...wal.rows import INPUT_ROWS, compact, round_trips_in_arrow
from .collations import collations_of

if TYPE_CHECKING:
    import pyarrow as pa

    from ...executor.context import Context
    from ...gateway.services.cluster import Cluster

type Execute = Callable[..., Result]
"""This function runs a statement on the primary, and retries it if its outcome is unknown."""

_NULL = '"NULL"'
"""This is DuckDB's name for the type of NULL. A column created from it is an INTEGER."""

_BATCH_ROWS = 8192
_BATCH_BYTES = 2 << 20
"""About this many bytes are sent at a time. Text grows when encoded, and the primary limits the length of a line."""


@dataclass(frozen=True, slots=True)
class Source:
    """A `Source` is a local `query` whose rows become the table `name` on the primary."""

    name: str
    query: str
    parameters: Parameters = None


def sources_of(context: Context, sql: str) -> list[Source]:
    """Return the temporary tables and uploaded rows that `sql` may read, which the primary must be sent.

    Raises NotSupportedError for a temporary view.
    """
    if not context.temporaries.names and INPUT_ROWS not in sql:
        return []
    own = context.temporaries.names | {INPUT_ROWS}
    found = own.intersection(fold(lexeme.identifier) for lexeme in significant(sql))
    # `INPUT_ROWS` goes last, because the rows of temporary tables pass through that name.
    names = sorted(found, key=lambda name: (name == INPUT_ROWS, name))
    return [_source(context, name) for name in names]


@contextmanager
def shipped_to_primary(context: Context, cluster: Cluster, sources: list[Source]) -> Iterator[None]:
    """Send temporary tables or input rows to the primary for the block, and drop the copies afterwards.

    Raises errors.Error.
    """
    execute = partial(context.nodes.at_primary.execute, context.session, cluster, is_harmless=True)
    if left := context.nodes.at_primary.left:
        _drop(execute, left)
    try:
        for source in sources:
            _ship(context, cluster, execute, source)
        yield
    finally:
        if left := context.nodes.at_primary.left:
            with suppress(Error):  # A failed transaction rejects the DROP.
                _drop(execute, left)


def _source(context: Context, name: str) -> Source:
    """Return the `Source` that reads a temporary table or the input rows. A temporary view is rejected."""
    table = quote_identifier(name)
    if name == INPUT_ROWS:
        return Source(name, f"FROM {table}")
    found = duck.rows(
        context.connections.gateway,
        "SELECT 1 FROM system.main.duckdb_views()"
        f" WHERE temporary AND NOT internal AND {fold_sql('view_name')} = $1",
        [name],
    )
    if found:
        raise NotSupportedError(
            f'cannot use temporary view "{name}" in a statement that is forwarded to the primary',
            hint=f"Copy its rows into a temporary table: CREATE TEMP TABLE rows AS FROM {table}.",
        )
    return Source(name, f"FROM temp.{table}")


def _ship(context: Context, cluster: Cluster, execute: Execute, source: Source) -> None:
    """Send a source's rows to the primary, as input rows or into a temporary table of the same name."""
    at_primary, connection = context.nodes.at_primary, context.connections.gateway
    table = quote_identifier(source.name)
    described = duck.rows(connection, f"DESCRIBE {source.query}", source.parameters)
    columns = [
        (quote_identifier(str(column)), "INTEGER" if kind == _NULL else str(kind))
        for column, kind, *_ in described
    ]
    count = None
    goes_as_arrow = _arrow_preserves([str(kind) for _, kind, *_ in described])
    if goes_as_arrow and at_primary.open(context.session, cluster).takes_rows:
        batches = duck.arrow_stream(connection, source.query, source.parameters, _BATCH_ROWS)
        pieces = (piece for batch in batches for piece in _pieces(compact(batch)))
        count = at_primary.upload_rows(context.session, cluster, pieces)
        if count and source.name == INPUT_ROWS:
            return
    collations = {} if source.name == INPUT_ROWS else collations_of(context, source.query, None)
    collated = {quote_identifier(name): f" COLLATE {collation}" for name, collation in collations.items()}
    listed = ", ".join(f"{column} {kind}{collated.get(column, '')}" for column, kind in columns)
    at_primary.open(context.session, cluster)
    at_primary.left.add(source.name)
    execute(f"CREATE OR REPLACE TEMP TABLE {table} ({listed})").close()
    if count:
        execute(f"INSERT INTO temp.{table} FROM {quote_identifier(INPUT_ROWS)}").close()
    elif count is None:
        _insert_texts(connection, execute, source, columns)


def _arrow_preserves(kinds: Sequence[str]) -> bool:
    """Return whether a table created from Arrow data would keep these column types."""
    return round_trips_in_arrow(kinds) and not any(
        kind == _NULL or kind.startswith("ENUM(") for kind in kinds
    )


def _insert_texts(
    connection: duck.Connection, execute: Execute, source: Source, columns: list[tuple[str, str]]
) -> None:
    """Copy a local query's rows into a temporary table on the primary, by INSERTs of their values as text."""
    texts = ", ".join(
        f"CAST({column} AS VARCHAR) AS c{number}" for number, (column, _) in enumerate(columns, 1)
    )
    values = ", ".join(
        f"CAST(unnest(from_json(${number}, '[\"VARCHAR\"]')) AS {kind})"
        for number, (_, kind) in enumerate(columns, 1)
    )
    insert = f"INSERT INTO temp.{quote_identifier(source.name)} SELECT {values}"
    # Without the OFFSET, DuckDB would return the raw text of a CSV file, such as 03/04/2026 for a date.
    query = f"SELECT {texts} FROM (SELECT * FROM ({source.query}\n) OFFSET 0)"
    for batch in duck.arrow_stream(connection, query, source.parameters, _BATCH_ROWS):
        for piece in _pieces(compact(batch)):  # Otherwise each slice would count the whole batch's strings.
            execute(insert, [json.dumps(column.to_pylist()) for column in piece.columns]).close()


def _pieces(batch: pa.RecordBatch) -> Iterator[pa.RecordBatch]:
    """Split a batch into pieces of about `_BATCH_BYTES`, with at least one row each."""
    if batch.num_rows > 1 and batch.nbytes > _BATCH_BYTES:
        half = batch.num_rows // 2
        yield from _pieces(batch.slice(0, half))
        yield from _pieces(batch.slice(half))
    elif batch.num_rows:
        yield batch


def _drop(execute: Execute, left: set[str]) -> None:
    """Drop the shipped temporary tables on the primary, removing each name from `left`."""
    for name in sorted(left):
        execute(f"DROP TABLE IF EXISTS temp.{quote_identifier(name)}").close()
        left.discard(name)
