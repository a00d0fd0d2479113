"""Bulk-loads types that do not survive Arrow unchanged, through a staging table at the gateway.

Unions lose a NULL member, lists of enums cannot be empty, nested structs cannot be sliced, and BIT and BIGNUM have no
gather kernel. Such rows are staged once with their shard numbers, and each shard reads its own. Loads with
RETURNING also take this path, because it knows the order of the rows.

The guarantees are those of `load.py`, except that all rows are held in memory, or spilled by DuckDB.
"""

from __future__ import annotations

import re
import uuid
from collections.abc import Hashable, Iterable, Iterator
from typing import TYPE_CHECKING

from ..adapter import duck
from ..catalog.objects import Table
from ..gateway.connections import SessionConnections
from ..gateway.participants.interface import Participant
from ..monitoring.recorder import CHANGE, work
from ..parser.parameters import parameters_in
from ..sharding import SpreadStrategy
from ..types import Column, Row, fold, quote_identifier
from .duplicate_keys import count_duplicates
from .job import SHARD, Load, LoadResult, no_shard_error
from .returning_order import hash_of, in_order, without_mark

if TYPE_CHECKING:
    from ..gateway.participants.batches import LocalBatch

_SAFE = re.compile(
    r"U?(?:TINY|SMALL|BIG|HUGE)INT|U?INTEGER|FLOAT|DOUBLE|DECIMAL\(\d+,\d+\)|BOOLEAN|VARCHAR|BLOB|UUID|DATE|TIME"
    r"|TIMESTAMP(?:_S|_MS|_NS)?|TIMESTAMP WITH TIME ZONE|INTERVAL|ENUM\(.*\)",
    re.DOTALL,
)


def must_be_staged(table: Table) -> bool:
    """Return whether a bulk load needs a staging table, since Arrow might alter or cannot split a column's type."""
    # A load reads its texts without views, and Arrow can split JSON in that form.
    return not are_arrow_safe(column for column in table.columns if column.type != "JSON")


def are_arrow_safe(columns: Iterable[Column]) -> bool:
    """Return whether all columns have scalar types that Arrow preserves exactly and can split among shards."""
    return all(_SAFE.fullmatch(column.type) for column in columns)


def load_staged(
    connections: SessionConnections, participant: Participant, job: Load, batch: LocalBatch | None
) -> LoadResult:
    """Bulk insert through a staging table, from which each shard takes its rows. Raises errors.Error.

    Return the row count, and any RETURNING rows in input order.
    """
    reader = connections.gateway
    stage = f"memory.duckraft.{quote_identifier(f'load {uuid.uuid4().hex}')}"
    strategy = job.table.strategy
    sql = _round_robin_query(job, strategy) if isinstance(strategy, SpreadStrategy) else job.numbered_query()
    try:
        made = f"CREATE OR REPLACE TABLE {stage} AS {sql}"
        # Run the query only once, since it may read a stream that would be empty the second time.
        with connections.snapshots.consistent_snapshot():
            count_given: int = duck.rows(reader, made, parameters_in(sql, job.parameters))[0][0]
        _check_placed(reader, stage, job)
        if batch is not None:
            batch.record_staged_keys(reader, stage, SHARD)
            batch.lock(refreshes=True)
        count = 0
        returned: list[tuple[Hashable, Row]] = []
        write = job.write
        shards = job.in_lock_order(
            shard for (shard,) in duck.rows(reader, f"SELECT DISTINCT {SHARD} FROM {stage}")
        )
        columns = participant.write(write, 0, None).columns if job.returning and not shards else ()
        # A shard takes its rows in chunks, which would otherwise be a run each.
        order = f" {job.order_by}" if job.order_by else _input_order(job)
        for shard in shards:
            rows = f"SELECT * EXCLUDE ({SHARD}) FROM {stage} WHERE {SHARD} = {shard}{order}"
            with work(CHANGE, job.table.placements[shard]) as done:
                result = participant.write(write, shard, rows)
                done.rows = result.rowcount
            count += result.rowcount
            columns, found = result.columns, result.fetchall()
            returned += without_mark(found) if job.identified_by else [(shard, row) for row in found]
        ordered = in_order(_marks(reader, stage, job), returned) if returned else []
        lost = count_given - count if job.unique else 0
        if lost and job.has_condition:
            lost = count_duplicates(reader, stage, job.unique)
        return LoadResult(count, ordered, columns[:-1] if job.identified_by else columns, lost)
    finally:
        duck.drop_table(reader, stage)


def _marks(reader: duck.Connection, stage: str, job: Load) -> Iterator[Hashable]:
    """Return each input row's shard number or key hash, by which RETURNING rows are put in input order."""
    mark = hash_of(job.identified_by) if job.identified_by else SHARD
    return (found for (found,) in duck.rows(reader, f"SELECT {mark} FROM {stage}{_input_order(job)}"))


def _input_order(job: Load) -> str:
    """Return ` ORDER BY rowid ASC` to read staged rows in input order for RETURNING, or else "".

    Another session may have turned off order preservation.
    """
    is_ordered = job.returning and "rowid" not in (fold(name) for name in job.columns)
    return " ORDER BY rowid ASC" if is_ordered else ""


def _round_robin_query(job: Load, strategy: SpreadStrategy) -> str:
    """Return the SQL of a bulk insert's rows, with an added column of round-robin shard numbers."""
    number = f"(system.main.row_number() OVER () - 1 + {job.row_offset}) % {strategy.shard_count}"
    return f"SELECT *, CAST({number} AS USMALLINT) AS {SHARD} FROM ({job.query}\n)"


def _check_placed(reader: duck.Connection, stage: str, job: Load) -> None:
    """Raise NoShardError if a row has no shard."""
    if not job.table.shard_key:
        return
    keys = ", ".join(quote_identifier(name) for name in job.table.shard_key)
    lost = duck.rows(reader, f"SELECT {keys} FROM {stage} WHERE {SHARD} IS NULL LIMIT 1")
    if lost:
        raise no_shard_error(job.table, lost[0])
