"""This simulation runs the memtable and row cache on a real shard, interleaving lookups, commits and flushes.

A commit has point writes or a change batch.

These release their locks only around calls to DuckDB. So other actions, chosen by the seed, run before and after each
such call, and the call may fail.

Breaking one of these invariants raises Violation:
- A lookup returns a row that was the latest at some time while it ran.
- After a flush, DuckDB has each row as it was at some time since the flush began.
- A filtered scan returns the rows of its snapshot, whether it flushes, skips the flush or overlays the memtable.
- Replaying the WAL records, merged or one by one, gives the same rows.
- The cache stays within its limit.
"""

from __future__ import annotations

import itertools
import random
from collections import Counter
from contextlib import ExitStack, nullcontext
from dataclasses import replace
from enum import Enum, auto
from unittest.mock import patch

import pyarrow as pa

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.dml.batches.tables import describe as describe_for_batches
from duckraft.engine.dml.point.tables import describe
from duckraft.engine.errors import OperationalError
from duckraft.engine.gateway.connections import memtable_overlay
from duckraft.engine.gateway.connections.memtable_overlay import MemtableOverlay
from duckraft.engine.gateway.shards.snapshot_start import start_snapshot
from duckraft.engine.storage import operations, shard
from duckraft.engine.storage.change_batches import ChangeBatch, Chunk
from duckraft.engine.storage.key_values import batch_of
from duckraft.engine.storage.row_cache import RowCache
from duckraft.engine.storage.row_writes import RowFilter
from duckraft.engine.storage.write_set import UNKNOWN, WriteSet

from .events import Violation

KEYS = (1, 2, 3, 2000)
STEPS = 120
MAX_DEPTH = 3


class Bug(Enum):
    """These bugs can be injected, and the simulation must detect each."""

    FILL_IGNORES_CHANGES = auto()
    FLUSH_LEAVES_CACHE = auto()
    BULK_WRITE_LEAVES_CACHE = auto()
    RETRY_WRITES_TWICE = auto()
    FILTER_IGNORES_OLD_ROWS = auto()
    OVERLAY_KEEPS_CHANGED_ROWS = auto()
    OVERLAY_MISSES_FLUSH = auto()
    """A flush runs between the copy of the buffered writes and the snapshot that they are laid over."""


class Simulation:
    def __init__(self, seed, bug=None, *, trace=None):
        self.counts = Counter()
        self._rng, self._bug, self._trace = random.Random(seed), bug, trace
        self._states = [{}]
        """This lists the table's rows after each commit."""
        self._wal = []
        self._depth = 0
        self._is_flushing = False

    def run(self):
        with (
            Database.open(shards=1, threads=1) as database,
            database.gateway.internal_connection() as self._shard,
        ):
            database.session().execute("CREATE TABLE t (k INT PRIMARY KEY, a INT, b INT)")
            self._layout = describe(database.gateway, database.catalog.table("main", "t")).layout
            self._target = describe_for_batches(database.gateway, database.catalog.table("main", "t"))
            self._gateway = database.gateway
            self._memtable = database.gateway.transactions.stores[0].memtable
            self._first = database.gateway.transactions.stores[0].applied
            self._cache = self._memtable.cache
            self._cache._clock = itertools.count().__next__
            self._cache.limit_bytes = self._rng.choice([1500, 1 << 20])
            shard.use(self._shard, 0)
            with ExitStack() as stack:
                stack.enter_context(patch.object(duck, "execute", self._interleaved(duck.execute)))
                stack.enter_context(patch.object(self._memtable, "prefers_overlay", self._prefers_overlay))
                stack.enter_context(self._inject_bug())
                for _ in range(STEPS):
                    self._act()
            self._memtable.flush()
            self._expect(self._stored() == self._states[-1], "the last flush gave other rows")
            for replayed in (self._wal, operations.merge_operations(self._wal)):
                self._shard.execute("DELETE FROM t")
                for operation in replayed:
                    operations.apply(self._shard, operation)
                self._expect(self._stored() == self._states[-1], "replay gave other rows")

    def _inject_bug(self):
        put, frozen = WriteSet.put, self._memtable.frozen

        def unguarded(filters=None):
            with frozen(filters) as unflushed:
                if unflushed is None:
                    self._memtable.write_frozen()
            return nullcontext(unflushed)

        return {
            Bug.OVERLAY_MISSES_FLUSH: patch.object(
                self._memtable, "frozen", lambda filters=None: unguarded(filters) if filters else frozen()
            ),
            Bug.FILTER_IGNORES_OLD_ROWS: patch.object(
                WriteSet, "put", lambda writes, layout, key, _, *rest: put(writes, layout, key, None, *rest)
            ),
            Bug.OVERLAY_KEEPS_CHANGED_ROWS: patch.object(
                memtable_overlay, "_after_changes", lambda _, stored, *__: stored
            ),
            Bug.FILL_IGNORES_CHANGES: patch.object(
                RowCache, "_generation", property(lambda _: 0, lambda *_: None), create=True
            ),
            Bug.FLUSH_LEAVES_CACHE: patch.object(RowCache, "_follow"),
            Bug.BULK_WRITE_LEAVES_CACHE: patch.object(RowCache, "_drop"),
            Bug.RETRY_WRITES_TWICE: patch.object(shard, "last_applied", return_value=0),
        }.get(self._bug, nullcontext())

    def _prefers_overlay(self, filters):
        """The real decision depends on a clock, and either one must be safe."""
        return filters is not None and self._rng.random() < 0.5

    def _interleaved(self, execute):
        def interleaved(connection, sql, *arguments):
            if sql.startswith(("SET", "USE")):
                return execute(connection, sql, *arguments)
            self._interleave_actions()
            execute(connection, sql, *arguments)
            self._interleave_actions()
            if self._rng.random() < 0.04:
                self.counts["failed call"] += 1
                raise OperationalError("simulated failure", sqlstate="53200")
            return connection

        return interleaved

    def _interleave_actions(self):
        while self._depth < MAX_DEPTH and self._rng.random() < (0.2 if self._is_flushing else 0.6):
            self._act()

    def _act(self):
        actions = [self._lookup] * 8 + [self._commit] * 5 + [self._commit_batch]
        if not self._is_flushing:  # These actions would block during a flush.
            actions += [self._flush] * 2 + [
                self._snapshot,
                self._scan,
                self._pinned_scan,
                self._bulk_write,
                self._new_catalog_version,
            ]
        action = self._rng.choice(actions)
        self.counts[name := action.__name__[1:].replace("_", " ")] += 1
        if self._trace is not None:
            self._trace(f"{'  ' * self._depth}{name} on {self._states[-1]}")
        self._depth += 1
        try:
            action()
        except OperationalError as error:
            self._expect(error.sqlstate == "53200", error.message)
        self._depth -= 1
        self._expect(self._cache.size_bytes <= self._cache.limit_bytes, "the cache is too large")

    def _lookup(self):
        key, began = self._rng.choice(KEYS), len(self._states) - 1
        if (row := self._memtable.get(self._layout, (key,))) is UNKNOWN:
            row = self._cache.load(self._layout, (key,), expects_neighbors=self._rng.random() < 0.5)
        self._expect(any(row == rows.get(key) for rows in self._states[began:]), f"key {key} gave {row}")

    def _commit(self):
        rows, writes, value = dict(self._states[-1]), WriteSet(), len(self._states)
        for key in self._rng.choices(KEYS, k=self._rng.randint(1, 3)):
            old, at = rows.pop(key, None), self._rng.randrange(3)
            if old is None or at:
                rows[key] = (key, value, value) if old is None else (*old[:at], value, *old[at + 1 :])
            writes.put(self._layout, (key,), old, rows.get(key), None if old is None else [at])
        self._log(writes, rows)

    def _commit_batch(self):
        """Delete some keys whether or not they have a row, as a blind upsert does, and insert some of them again."""
        rows, writes, value = dict(self._states[-1]), WriteSet(), len(self._states)
        target, batch, keys = self._target, ChangeBatch(), [(key,) for key in self._rng.sample(KEYS, 3)]
        batch.delete(
            Chunk(target.delete_sql, batch_of(keys, pa.schema([target.schema.field(0)])), (0,)), keys
        )
        new = [(*key, value, value) for key in keys[: self._rng.randint(1, 3)]]
        batch.insert(Chunk(target.insert_sql, batch_of(new, target.schema), (0,)), keys[: len(new)])
        writes.add_batch(self._layout.table, self._layout.name, target.key_fields, batch)
        self._log(
            writes,
            {key: row for key, row in rows.items() if (key,) not in keys} | {row[0]: row for row in new},
        )

    def _log(self, writes, rows):
        self._wal += writes.operations()
        self._memtable.add(writes, self._first + len(self._states))
        self._states.append(rows)

    def _flush(self):
        began, self._is_flushing = len(self._states) - 1, True
        try:
            self._memtable.flush()
        finally:
            self._is_flushing = False
        self._expect(self._stored() in self._states[began:], "a flush gave other rows")

    def _snapshot(self):
        """Freeze and flush the memtable as `Transactions.frozen` does, and check that later commits are left out."""
        self._is_flushing = True
        try:
            with self._memtable.frozen():
                snapshot_rows = self._states[-1]
                self._interleave_actions()
                self._memtable.write_frozen()
                self._expect(
                    self._stored() == snapshot_rows, "a snapshot has other rows than those of its moment"
                )
        finally:
            self._is_flushing = False

    def _scan(self, pin=None):
        """Scan for a recent value in a random column, and check the rows.

        `pin` is released once the snapshot begins.
        """
        at, recent = self._rng.randrange(3), [row for rows in self._states[-4:] for row in rows.values()]
        field, value = self._layout.fields[at], self._rng.choice(recent or [(0, 0, 0)])[at]
        self._is_flushing = True
        try:
            with self._gateway.internal_connection(about_rows=False) as reader:
                with self._memtable.frozen([RowFilter(self._layout.table, {field: {value}})]) as unflushed:
                    expected = sorted(row for row in self._states[-1].values() if row[at] == value)
                    self._interleave_actions()
                    if pin is None and not self._memtable._flushing.locked():
                        self._flush()
                        self._is_flushing = True
                    self._memtable.write_frozen()
                    start_snapshot(reader.execute("BEGIN"), [0])
                if pin is not None:
                    pin.close()
                self._is_flushing = False
                if unflushed is not None:
                    self.counts["overlay"] += 1
                    MemtableOverlay(reader, self._gateway.catalog, [0], {0: unflushed}).show()
                found = sorted(reader.execute(f"FROM t WHERE {field[0]} = {value}").fetchall())
        finally:
            self._is_flushing = False
        self._expect(found == expected, f"a scan gave {found}, not {expected}")

    def _pinned_scan(self):
        self._flush()
        if self._memtable.is_empty:  # A checkpoint's mutex blocks commits until the pin.
            with ExitStack() as pin:
                pin.enter_context(self._memtable.pinned())
                for _ in range(3):
                    self._commit()
                self._scan(pin)

    def _bulk_write(self):
        """Flush, and update all rows directly in DuckDB, as `ShardStore.apply` does.

        A real bulk write locks out commits, so the update is skipped if one occurred during the flush.
        """
        before = len(self._states)
        self._flush()
        if len(self._states) == before:
            self._wal.append(operations.Operation("UPDATE t SET b = b + 1000"))
            with self._cache.changing(None):
                self._shard.execute(self._wal[-1].sql)
            self._states.append({key: (key, a, b + 1000) for key, a, b in self._states[-1].values()})

    def _new_catalog_version(self):
        self._layout = replace(self._layout)

    def _stored(self):
        rows = self._shard.execute("FROM t").fetchall()
        by_key = {row[0]: row for row in rows}
        self._expect(len(by_key) == len(rows), "a key has several rows")
        return by_key

    def _expect(self, holds, what):
        if not holds:
            raise Violation(what)
