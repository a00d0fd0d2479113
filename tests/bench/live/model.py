"""This model in plain DuckDB bounds duckraft's speed: reads overlay an immutable version, and one thread flushes.

It has no WAL, locks, constraints, compaction or protocol, and an array stands in for the key map. DuckDB finds the
Arrow tables that its statements name among the local variables, which is cheaper than registering them.
"""

from __future__ import annotations

import functools
import threading
from contextlib import contextmanager
from dataclasses import dataclass

import numpy as np
import pyarrow as pa

from duckraft.engine.types import quote_string
from tests.bench.harness.bench import THREADS
from tests.bench.harness.meters import Loop, running

from .orders import INSERT, ON_CONFLICT, plain_duckdb
from .panels import ONE_TENANT
from .profiles import FLUSHER

_SHARDS, _FLUSH_PAUSE_S, _ABSENT = 4, 2, -1
_ALL_SHARDS = " UNION ALL ".join(f"FROM s{shard}.orders" for shard in range(_SHARDS))


@dataclass(frozen=True)
class _Version:
    """The pending rows, with the tenant, the id and the commit number of each."""

    rows: pa.Table
    tenants: np.ndarray
    ids: np.ndarray
    commits: np.ndarray


class Model:
    """This `Database` runs until `stack` closes."""

    is_embedded = True

    def __init__(self, stack, folder):
        self._stack, self._connection = stack, stack.enter_context(plain_duckdb())
        self._connection.execute("SET max_vacuum_tasks = 0; SET checkpoint_threshold = '100GB'")
        for shard in range(_SHARDS):
            file = quote_string(str(folder / f"s{shard}.db"))
            self._connection.execute(f"ATTACH {file} AS s{shard} (RECOVERY_MODE no_wal_writes)")
        self._publishing, self._flushing = threading.Lock(), threading.Lock()
        self._slots, self._commit = threading.Semaphore(THREADS), 0

    def load(self, orders, folder):
        self.reset(orders)
        flush = functools.partial(self._flush, self._connection.cursor())
        self._stack.enter_context(running([Loop(flush, pause_s=_FLUSH_PAUSE_S)], FLUSHER))

    def reset(self, orders):
        with self._flushing:
            self._rowids, self._ends = np.full(2 * orders.rows, _ABSENT), []
            for shard in range(_SHARDS):
                self._connection.execute(
                    f"CREATE OR REPLACE TABLE s{shard}.orders AS FROM ({orders.select()})"
                    f" WHERE tenant % {_SHARDS} = {shard} ORDER BY tenant, created; CHECKPOINT s{shard}"
                )
                found = self._connection.execute(f"SELECT id, rowid FROM s{shard}.orders").fetchnumpy()
                self._rowids[found["id"]] = found["rowid"]
                self._ends.append(len(found["id"]))
            self._publish(
                self._connection.sql("FROM s0.orders LIMIT 0").to_arrow_table(), np.empty(0, np.int64)
            )

    @contextmanager
    def client(self):
        def run(sql, parameters=()):
            if sql.startswith(INSERT):
                self._write(sql)
                return []
            with self._slots:
                return self._read(cursor, parse, sql, parameters)

        with self._connection.cursor() as cursor:
            parse = functools.cache(cursor.extract_statements)
            yield run

    def gauges(self):
        return {}

    def _read(self, cursor, parse, sql, parameters):
        version = self._version
        source, pending = _ALL_SHARDS, version.rows
        if ONE_TENANT in sql:
            (tenant,) = parameters
            own = np.flatnonzero(version.tenants == tenant)
            source, pending = f"FROM s{tenant % _SHARDS}.orders", pending.take(own) if len(own) else ()
        # An overlay by key is idempotent, so it does not matter whether the snapshot has a flush of these rows.
        if len(pending):
            source = (
                f"SELECT o.* FROM ({source}) o ANTI JOIN pending USING (tenant, id) UNION ALL FROM pending"
            )
        (statement,) = parse(sql.replace("FROM orders", f"FROM ({source}) orders").replace("%s", "$1"))
        return cursor.execute(statement, parameters).fetchall()

    def _write(self, sql):
        rows = sql.removeprefix(f"{INSERT}(").removesuffix(f"){ON_CONFLICT}").replace("'", "").split("), (")
        columns, schema = zip(*(row.split(", ") for row in rows), strict=True), self._version.rows.schema
        new = pa.table([*map(pa.array, columns)], names=schema.names).cast(schema)
        with self._publishing:
            version = self._version
            is_kept = ~np.isin(version.ids, new["id"].to_numpy())
            self._commit += 1
            commits = np.append(version.commits[is_kept], [self._commit] * len(new))
            self._publish(pa.concat_tables([version.rows.filter(is_kept), new]), commits)

    def _publish(self, rows, commits):
        rows = rows.combine_chunks()
        self._version = _Version(rows, rows["tenant"].to_numpy(), rows["id"].to_numpy(), commits)

    def _flush(self, cursor):
        with self._flushing:
            flushed = self._version
            if not len(flushed.rows):
                return
            if (highest := flushed.ids.max()) >= len(self._rowids):
                self._rowids = np.append(self._rowids, np.full(highest, _ABSENT))
            for shard in range(_SHARDS):
                self._store(
                    cursor, shard, flushed.rows.filter(flushed.tenants % _SHARDS == shard).sort_by("tenant")
                )
            with self._publishing:
                is_later = self._version.commits > flushed.commits.max()
                self._publish(self._version.rows.filter(is_later), self._version.commits[is_later])

    def _store(self, cursor, shard, batch):
        ids = batch["id"].to_numpy()
        old = self._rowids[ids]
        replaced = pa.table({"r": old[old != _ABSENT]})  # noqa: F841
        cursor.execute("BEGIN")
        cursor.execute(f"DELETE FROM s{shard}.orders WHERE rowid IN (FROM replaced)")
        cursor.execute(f"INSERT INTO s{shard}.orders FROM batch")
        cursor.execute("COMMIT")
        self._rowids[ids] = self._ends[shard] + np.arange(len(ids))
        self._ends[shard] += len(ids)
