"""A sink's writer splits its rows by replication group, and stages each part at the group's owner.

Rows that it cannot place, or whose owner fails, go to the sink's own node. A receipt names only complete files, so a
failed attempt adds no rows. `cluster/partitions/direct_sinks.py` describes the owners and inserts the rows.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from typing import TYPE_CHECKING

import pyarrow as pa

from .. import sharding
from ..adapter import duck
from ..catalog.distributed import ByGroup
from ..errors import Error, QueryCanceledError
from ..parser.partitions import Verb, partitions_sql
from ..types import fold
from ..wal.rows import without_views

if TYPE_CHECKING:
    from .partitions import SessionFactory

MIN_BYTES = 1 << 20
"""A smaller write is not worth a login at each owner."""
CHUNK_BYTES = 64 << 20
"""A writer keeps this many bytes of rows at a time, so that it can send them elsewhere if an owner fails."""

Stage = Callable[[pa.Schema, Iterable[pa.RecordBatch]], tuple[str, int]]


class OwnerWriter:
    """An `OwnerWriter` serves one write to the sink `name`. `stage` sends rows to the sink's own node."""

    def __init__(self, reach: SessionFactory, name: str, routing: str, stage: Stage) -> None:
        self._reach = reach
        self._name = name
        self._routing = json.loads(routing)
        self._stage = stage
        self._failed: set[int] = set()

    def write(self, rows: pa.RecordBatchReader) -> str:
        """Stage rows, and return the receipts of their files, separated by commas. Raises errors.Error."""
        if not set(map(fold, rows.schema.names)) >= set(self._routing["required"]):
            return self._stage(rows.schema, rows)[0]
        receipts: list[str] = []
        for chunk in _chunks(rows):
            parts = self._split(chunk) if receipts or chunk.nbytes >= MIN_BYTES else None
            if parts is None:
                receipts.append(self._stage(chunk.schema, chunk.to_batches())[0])
            else:
                receipts += [self._send(shard, part) for shard, part in enumerate(parts) if part.num_rows]
        return ",".join(receipts)

    def _split(self, rows: pa.Table) -> list[pa.Table] | None:
        """Return each group's rows in their order, or None if only the server can place them or report why not."""
        import pyarrow.compute as compute  # Imported lazily: it is slow to load.

        try:
            strategy = ByGroup(sharding.from_json(self._routing["strategy"]), tuple(self._routing["numbers"]))
            rows = pa.Table.from_batches(map(without_views, rows.to_batches()))
            shards = _shards_of(strategy, rows)
            if shards is None or shards.null_count:
                return None
            return [rows.filter(compute.equal(shards, shard)) for shard in range(strategy.shard_count)]
        except Error, pa.ArrowException:
            return None

    def _send(self, shard: int, rows: pa.Table) -> str:
        """Stage one group's rows at its owner, or else at the sink's node, and return the receipt."""
        group, node, address = self._routing["owners"][shard]
        if shard not in self._failed:
            sql = partitions_sql(Verb.WRITE, self._name, group, node)
            try:
                with closing(self._reach.session(address)) as session:
                    [(file, _)] = session.execute(sql, None, rows.to_reader()).fetchall()
                return f"{shard}:{file}"
            except QueryCanceledError:
                raise
            except Error:
                self._failed.add(shard)
        return self._stage(rows.schema, rows.to_batches())[0]


def _chunks(rows: pa.RecordBatchReader) -> Iterator[pa.Table]:
    """Yield the rows as tables of about `CHUNK_BYTES`."""
    kept, size_bytes = [], 0
    for batch in rows:
        step = max(1, len(batch) * CHUNK_BYTES // max(1, batch.nbytes))
        for start in range(0, len(batch), step):
            kept.append(batch.slice(start, min(step, len(batch))))
            size_bytes += kept[-1].nbytes
            if 2 * size_bytes >= CHUNK_BYTES:
                yield pa.Table.from_batches(kept, rows.schema)
                kept, size_bytes = [], 0
    if kept:
        yield pa.Table.from_batches(kept, rows.schema)


def _shards_of(strategy: ByGroup, rows: pa.Table) -> pa.ChunkedArray | None:
    """Return each row's group number, or None if a key's cast may depend on settings. Raises errors.Error."""
    names, aliases = list(map(fold, rows.schema.names)), [f"k{at}" for at in range(len(strategy.key))]
    keys = rows.select([names.index(fold(column.name)) for column in strategy.key]).rename_columns(aliases)
    with closing(duck.open_instance(threads=1)) as connection:
        # The names of the types come from the server, which must not gain access to this machine's files.
        duck.execute(connection, "SET enable_external_access = false")
        duck.register(connection, "keys", keys)
        given = [row[1] for row in duck.rows(connection, "DESCRIBE keys")]
        wanted = [column.type for column in strategy.key]
        if any(
            kind != other and "TIME ZONE" in kind + other for kind, other in zip(given, wanted, strict=True)
        ):
            return None
        shard = strategy.shard_sql(
            [f"CAST({name} AS {kind})" for name, kind in zip(aliases, wanted, strict=True)]
        )
        batches = duck.arrow_stream(connection, f"SELECT {shard} FROM keys", None, len(keys), is_plain=True)
        return pa.chunked_array([batch.column(0) for batch in batches])
