"""This simulation runs the memtable and row cache on a real shard, interleaving lookups, commits and flushes.

A commit has point writes or a change batch for the table `t`. It also appends a row to `delta`, which has no key, like
the deltas of a view. Scans take their snapshots and overlays through the real `SessionSnapshots`. Some wait as in
admission control, and then read the flush of another query.

These release their locks only around calls to DuckDB. So other actions, chosen by the seed, run before and after each
such call, and the call may fail.

Breaking one of these invariants raises Violation:
- A lookup returns a row that was the latest at some time while it ran.
- After a flush, DuckDB has each row as it was at some time since the flush began.
- A scan returns the rows of one commit, in both tables, and that commit was the latest at some time while it ran.
- Replaying the WAL records, merged or one by one, gives the same rows.
- The cache stays within its limit.
"""

from __future__ import annotations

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
from duckraft.engine.storage import operations, shard
from duckraft.engine.storage.change_batches import ChangeBatch, Chunk
from duckraft.engine.storage.flush_cut import FlushCut
from duckraft.engine.storage.row_cache import RowCache
from duckraft.engine.storage.row_writes import RowFilter
from duckraft.engine.storage.tuple_batches import tuples_as_arrow
from duckraft.engine.storage.versions import TableVersion
from duckraft.engine.storage.write_set import UNKNOWN, WriteSet

from .events import Violation

KEYS = (1, 2, 3, 2000)
STEPS = 120
MAX_DEPTH = 3
TABLE, DELTA = ("main", "t"), ("main", "delta")


class Bug(Enum):
    """These bugs can be injected, and the simulation must detect each."""

    FILL_IGNORES_CHANGES = auto()
    FLUSH_LEAVES_CACHE = auto()
    BULK_WRITE_LEAVES_CACHE = auto()
    RETRY_WRITES_TWICE = auto()
    FILTER_IGNORES_OLD_ROWS = auto()
    OVERLAY_KEEPS_CHANGED_ROWS = auto()
    SNAPSHOT_NEWER_THAN_VERSION = auto()
    """A version of the table with a key is laid over a snapshot that has a later commit."""
    DELTA_COUNTS_TWICE = auto()
    """A version of the table without a key is laid over a snapshot that has its rows, and no later ones."""
    CUT_OLDER_THAN_ARRIVAL = auto()
    """A scan reads the flush of another query although that lacks a commit from before its arrival."""


class Simulation:
    def __init__(self, seed, bug=None, *, trace=None):
        self.counts = Counter()
        self._rng, self._bug, self._trace = random.Random(seed), bug, trace
        self._states = [{}]
        """This lists the table's rows after each commit."""
        self._deltas = [0]
        """After each commit, `delta` has the numbers below this one."""
        self._wal = []
        self._depth = 0
        self._is_pinned = False

    def run(self):
        with (
            Database.open(shards=1, threads=1) as database,
            database.gateway.flushed_connection() as self._shard,
        ):
            database.gateway.transactions.flusher.close()
            database.close_tasks()
            sessions = [database.session() for _ in range(MAX_DEPTH)]
            sessions[0].execute("CREATE TABLE t (k INT PRIMARY KEY, a INT, b INT)")
            sessions[0].execute("CREATE TABLE delta (n INT)")
            self._readers = [session.context.connections for session in sessions]
            for reader in self._readers:
                reader.shard(0)
            self._layout, self._delta_layout = (
                describe(database.gateway, database.catalog.tables[key]).layout for key in (TABLE, DELTA)
            )
            self._target = describe_for_batches(database.gateway, database.catalog.table("main", "t"))
            self._gateway = database.gateway
            self._memtable = database.gateway.transactions.stores[0].memtable
            self._first = database.gateway.transactions.stores[0].applied
            self._cache = self._memtable.cache
            self._cache.limit_bytes = self._rng.choice([700, 1 << 20])
            shard.use(self._shard, 0)
            with ExitStack() as stack:
                stack.enter_context(patch.object(duck, "execute", self._interleaved(duck.execute)))
                stack.enter_context(self._without_waits())
                stack.enter_context(self._inject_bug())
                for _ in range(STEPS):
                    self._act()
            self._memtable.flush()
            self._expect(self._stored() == self._state(-1), "the last flush gave other rows")
            for replayed in (self._wal, operations.merge_operations(self._wal)):
                self._shard.execute("DELETE FROM t; DELETE FROM delta")
                for operation in replayed:
                    operations.apply(self._shard, operation)
                self._expect(self._stored() == self._state(-1), "replay gave other rows")

    def _inject_bug(self):
        select, serves = TableVersion.select, FlushCut.serves

        def selecting(change):
            return patch.object(
                TableVersion, "select", lambda *given: (found := select(*given)) and change(found)
            )

        return {
            Bug.SNAPSHOT_NEWER_THAN_VERSION: self._accepting(TABLE, is_newer=True),
            Bug.DELTA_COUNTS_TWICE: self._accepting(DELTA, is_newer=False),
            Bug.CUT_OLDER_THAN_ARRIVAL: patch.object(
                FlushCut, "serves", lambda cut, _, at: serves(cut, 0, at)
            ),
            Bug.FILTER_IGNORES_OLD_ROWS: selecting(lambda changes: None if changes.rows is None else changes),
            Bug.OVERLAY_KEEPS_CHANGED_ROWS: selecting(lambda changes: replace(changes, replaced=None)),
            Bug.FILL_IGNORES_CHANGES: patch.object(
                RowCache, "_generation", property(lambda _: 0, lambda *_: None), create=True
            ),
            Bug.FLUSH_LEAVES_CACHE: patch.object(RowCache, "_follow"),
            Bug.BULK_WRITE_LEAVES_CACHE: patch.object(RowCache, "_drop"),
            Bug.RETRY_WRITES_TWICE: patch.object(shard, "last_applied", return_value=0),
        }.get(self._bug, nullcontext())

    def _accepting(self, table, *, is_newer):
        """Return a patch by which a version of only this table fits after a flush, with later commits or without."""
        version, fits, made = self._memtable.version, self._memtable.fits, []

        def recorded(*given):
            made.append((version(*given), len(self._states)))
            return made[-1][0]

        def fits_anyway(found):
            commits = next(count for one, count in made if one is found)
            return fits(found) or ({*found.tables} == {table} and (len(self._states) > commits) == is_newer)

        return patch.multiple(self._memtable, version=recorded, fits=fits_anyway)

    def _without_waits(self):
        """Return a patch that fails a scan which would wait for a flush, since there is only one thread."""
        write_frozen = self._memtable.write_frozen

        def unless_writing():
            if self._memtable._writing.locked():
                self.counts["scan during a flush's commit"] += 1
                raise OperationalError("the scan would wait", sqlstate="53200")
            write_frozen()

        return patch.object(self._memtable, "write_frozen", unless_writing)

    @property
    def _is_flushing(self):
        return self._memtable._flushing.locked() or self._memtable._writing.locked()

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
        actions = [self._lookup] * 8 + [self._commit] * 5 + [self._commit_batch] + [self._scan] * 4
        if not (self._is_flushing or self._is_pinned):  # These actions would block.
            actions += [self._flush] * 3 + [
                self._snapshot,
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
            row = self._cache.load(self._layout, (key,))
        self._expect(any(row == rows.get(key) for rows in self._states[began:]), f"key {key} gave {row}")

    def _commit(self):
        rows, writes, value = dict(self._states[-1]), WriteSet(), len(self._states)
        for key in self._rng.choices(KEYS, k=self._rng.randint(1, 3)):
            old, at = rows.pop(key, None), self._rng.randrange(3)
            if old is None or at:
                rows[key] = (key, value, value) if old is None else (*old[:at], value, *old[at + 1 :])
            writes.put(self._layout, (key,), rows.get(key), None if old is None else [at])
        self._log(writes, rows)

    def _commit_batch(self):
        """Delete some keys whether or not they have a row, as a blind upsert does, and insert some of them again."""
        rows, writes, value = dict(self._states[-1]), WriteSet(), len(self._states)
        target, batch, keys = self._target, ChangeBatch(), [(key,) for key in self._rng.sample(KEYS, 3)]
        fields, key_schema = self._layout.fields, pa.schema([target.schema.field(0)])
        batch.delete(Chunk(target.delete_sql, tuples_as_arrow(fields[:1], keys, key_schema), (0,)), keys)
        new = [(*key, value, value) for key in keys[: self._rng.randint(1, 3)]]
        batch.insert(
            Chunk(target.insert_sql, tuples_as_arrow(fields, new, target.schema), (0,)), keys[: len(new)]
        )
        writes.add_batch(self._layout.table, self._layout.name, target.key_fields, batch)
        self._log(
            writes,
            {key: row for key, row in rows.items() if (key,) not in keys} | {row[0]: row for row in new},
        )

    def _log(self, writes, rows):
        """Commit some writes together with a delta, unless a snapshot has paused commits."""

        def apply(_):
            self._wal += writes.operations()
            self._memtable.add(writes, self._first + len(self._states))
            self._states.append(rows)
            self._deltas.append(self._deltas[-1] + 1)

        writes.put(self._delta_layout, (), (self._deltas[-1],), None)
        self._gateway.transactions.gate.try_commit(apply)

    def _flush(self):
        began = len(self._states) - 1
        self._memtable.flush()
        self._expect(self._stored() in self._states_since(began), "a flush gave other rows")

    def _snapshot(self):
        """Flush for a query, and check that the commits during the flush are left out."""
        snapshot_rows, has_rows = self._state(-1), not self._memtable.is_empty
        with self._gateway.transactions.frozen([0]):
            if has_rows:
                self._interleave_actions()
            self._expect(
                self._stored() == snapshot_rows, "a snapshot has other rows than those of its moment"
            )

    def _scan(self, pin=None):
        """Scan `t` for a recent value in a random column, or all of `delta`, or both, and check the rows.

        `pin` is released once the query is about to run.
        """
        rng, began = self._rng, len(self._states) - 1
        at, recent = rng.randrange(3), [row for rows in self._states[-4:] for row in rows.values()]
        field, value = self._layout.fields[at], rng.choice(recent or [(0, 0, 0)])[at]
        scans = {
            TABLE: (
                RowFilter(TABLE, {field: {value}}),
                f"SELECT k, a, b FROM {{}} WHERE {field[0]} = {value}",
            ),
            DELTA: (RowFilter(DELTA, {}), "SELECT -1, n, n FROM {}"),
        }
        scans = {key: scans[key] for key in rng.choice(([TABLE], [TABLE], [DELTA], [TABLE, DELTA]))}

        def expected(rows, deltas):
            found = [row for row in rows.values() if TABLE in scans and row[at] == value]
            return sorted(found + [(-1, n, n) for n in deltas if DELTA in scans])

        found = sorted(self._query(scans, pin))
        self._expect(
            any(found == expected(*state) for state in self._states_since(began)),
            f"a scan of {' and '.join(name for _, name in scans)} gave {found}, not {expected(*self._state(-1))}",
        )

    def _query(self, scans, pin):
        """Run scans, each a filter and a query by table, on the shard's connection or over views. Return the rows."""
        reader, is_routed, overlays = self._readers[self._depth - 1], self._rng.random() < 0.7, []
        connection = reader.snapshots.on_shard(0, flushes=False) if is_routed else reader.gateway

        def run(overlay):
            overlays.append(overlay)
            if pin is not None:
                pin.close()
            relations = {key: key[1] for key in scans}
            if overlay is not None and is_routed:
                relations = {key: overlay.relation(self._gateway.catalog.tables[key], 0) for key in scans}
            elif overlay is not None:
                overlay.shadow()
            duck.execute(
                connection, " UNION ALL ".join(sql.format(relations[key]) for key, (_, sql) in scans.items())
            )

        give_up = (lambda: self.counts.update(["repeated scan"])) if self._rng.random() < 0.7 else None
        reads, arrival = reader.snapshots.overlaid_reads, self._gateway.transactions.gate.commits
        try:
            if self._rng.random() < 0.3:
                self._interleave_actions()
            if reads.read_on_cut(arrival, [0], run, connection):
                self.counts["shared flush"] += 1
            else:
                reads.read([0], [read for read, _ in scans.values()], run, connection, give_up)
            self.counts["overlay"] += overlays[-1] is not None and overlays[-1].is_used
            return connection.fetchall()
        finally:
            reader.snapshots.end_reading()
            for overlay in filter(None, overlays):
                overlay.close()

    def _pinned_scan(self):
        self._flush()
        if self._memtable.is_empty:  # A checkpoint's mutex blocks commits until the pin.
            with ExitStack() as pin:
                pin.enter_context(self._memtable.pinned())
                pin.callback(setattr, self, "_is_pinned", False)
                self._is_pinned = True
                for _ in range(3):
                    self._commit()
                self._scan(pin)

    def _bulk_write(self):
        """Flush, and update all rows directly in DuckDB, as `ShardStore.apply` does.

        A real bulk write locks out commits, so the update is skipped if one occurred during the flush.
        """

        def apply(_):
            self._wal.append(operations.Operation("UPDATE t SET b = b + 1000"))
            with self._cache.changing(None):
                self._shard.execute(self._wal[-1].sql)
            self._states.append({key: (key, a, b + 1000) for key, a, b in self._states[-1].values()})
            self._deltas.append(self._deltas[-1])

        before = len(self._states)
        self._flush()
        if len(self._states) == before:
            self._gateway.transactions.gate.try_commit(apply)

    def _new_catalog_version(self):
        self._layout = replace(self._layout)

    def _state(self, commit):
        """Return the rows of `t` by key, and the numbers in `delta`, after a commit."""
        return self._states[commit], list(range(self._deltas[commit]))

    def _states_since(self, commit):
        return map(self._state, range(commit, len(self._states)))

    def _stored(self):
        rows = self._shard.execute("FROM t").fetchall()
        by_key = {row[0]: row for row in rows}
        self._expect(len(by_key) == len(rows), "a key has several rows")
        return by_key, [n for (n,) in self._shard.execute("FROM delta ORDER BY n").fetchall()]

    def _expect(self, holds, what):
        if not holds:
            raise Violation(what)
