"""This simulation runs the real key maps and compaction on one shard, interleaving three sessions by a seed.

Sessions also run whenever compaction waits, and before and after it has moved rows in its open transaction. Compaction
also runs between a key map's answer and the query that fetches the rows, and sessions while an extent is copied or a
map is pruned. There is one thread, so a statement that would have to wait is canceled. Each session writes the rows of
its own tenant.

Breaking one of these invariants raises Violation:
- An insert fails if and only if its key exists, and a change batch finds exactly the rows that exist.
- Reads by key, by index and by a scan return the rows that the session has written.
"""

from __future__ import annotations

import math
import random
import tempfile
from collections import Counter
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from types import SimpleNamespace
from unittest.mock import patch

from duckraft.engine.database import Database
from duckraft.engine.errors import Error, QueryCanceledError
from duckraft.engine.executor.queries import overlay_costs
from duckraft.engine.session import Session
from duckraft.engine.storage import extent_cache, extents, key_map
from duckraft.engine.storage import store as store_module
from duckraft.engine.storage.compaction import steps
from duckraft.engine.storage.compaction.policy import EAGER
from duckraft.engine.storage.compaction.rounds import Round, ShardHistory

from .events import Violation

STEPS, TENANTS, IDS = 60, 3, 8
_LEVELS = ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")
_WOULD_WAIT = ("57014", "55P03")


class Bug(Enum):
    """These bugs can be injected, and the simulation must detect each."""

    STALE_MAP = auto()
    """A map still covers the rowids that a checkpoint has freed."""
    DUCKDB_VACUUMS = auto()
    COMPACTS_UNDER_WRITER = auto()
    KEEPS_STAGED_WRITES = auto()
    FLUSHES_DURING_MOVE = auto()
    LOOKUP_MISSES_MOVED_ROW = auto()
    """A change batch trusts the rowids that it got before compaction moved their rows."""
    EXTENT_MISSES_UPDATE = auto()
    EXTENT_MISSES_DELETE = auto()
    COPY_MISSES_COMMIT = auto()
    """An extent is installed without the commits that came while it was copied."""
    PRUNING_MISSES_COMMIT = auto()
    """A segment of a map is replaced without the rows that were added while it was scanned."""


@dataclass
class Client:
    """A `Client` is a session with its tenant's expected values by ID: `committed`, and `rows` in its transaction."""

    session: Session
    tenant: int
    state: str = "idle"
    committed: dict[int, int] = field(default_factory=dict)
    rows: dict[int, int] = field(default_factory=dict)


def _cancel(*_):
    raise QueryCanceledError("the statement would wait")


class Simulation:
    """A `Simulation` is one run, which its seed determines."""

    def __init__(self, seed, bug=None, trace=lambda _: None):
        self.counts = Counter()
        self._random, self._bug, self._trace = random.Random(seed), bug, trace
        self._round = iter(())
        self._running = []
        """These clients are inside a statement."""
        self._is_moving = False

    def run(self):
        with tempfile.TemporaryDirectory() as folder, Database.open(folder, shards=1, threads=1) as database:
            database.gateway.compactor.close()
            database.gateway.transactions.flusher.close()  # The seed decides when `_flush` does its work.
            self._set_up(database)
            with self._patched():
                actions = (
                    self._statement,
                    self._move,
                    self._step_of_round,
                    self._checkpoint,
                    self._free_tail,
                    self._move_under_writer,
                    self._write_after_copy,
                    self._flush,
                    self._store.extents.fill,
                    self._prune,
                )
                for action in self._random.choices(actions, (24, 4, 2, 2, 1, 2, 2, 3, 1, 2), k=STEPS):
                    with suppress(steps.ShardBusyError):
                        action()
            self._commit_all()
            for client in self._clients:
                self._expect(client, "true", client.rows)

    def _set_up(self, database):
        self._clients = [Client(database.session(), tenant) for tenant in range(TENANTS)]
        execute = self._clients[0].session.execute
        execute("CREATE TABLE t (tenant INT, id INT, v INT, PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)")
        execute("CREATE INDEX by_id ON t (id)")
        self._shared = database.gateway.transactions
        self._store = self._shared.stores[0]
        self._steps = steps.ShardSteps(self._shared, self._store)
        for client in self._clients:
            client.session.execute("SET lock_timeout = '1ms'")
        if self._bug is Bug.DUCKDB_VACUUMS:
            database.gateway.instance.execute("RESET max_vacuum_tasks")

    @contextmanager
    def _patched(self):
        shared, store, begin_move, read = (
            self._shared,
            self._store,
            steps._begin_move,
            extent_cache.ExtentCache.read,
        )
        read_extent, with_rows = extents.read_extent, key_map.TableMaps._with_rows

        def interleaved(*arguments):
            self._interleave_statements()
            moved = begin_move(*arguments)
            self._interleave_statements()
            return moved

        def read_after_move(reads, *arguments):
            if not (self._is_moving or self._is_flushing) and self._random.random() < 0.3:
                self.counts["moves during a lookup"] += 1
                with suppress(steps.ShardBusyError):
                    self._move(is_whole=True)
            return read(reads, *arguments)

        def copy_before_commits(*arguments):
            extent = read_extent(*arguments)
            self.counts["copied extents"] += 1
            if not self._is_flushing:
                self._interleave_statements()
                self._flush()
            return extent

        def scan_before_commits(maps, key, runs, rowids):
            if maps._locks[key].locked():
                return runs if self._bug is Bug.PRUNING_MISSES_COMMIT else with_rows(maps, key, runs, rowids)
            scanned = with_rows(maps, key, runs, rowids)
            self.counts["pruned segments"] += 1
            self._interleave_statements()
            with suppress(steps.ShardBusyError):
                self._random.choice((self._move, self._checkpoint, self._free_tail, self._flush))()
            maps.current(key)
            return scanned

        def fill_sometimes():
            if self._random.random() < 0.8:
                store.extents.fill()

        waits = (shared.pins._changed, store.memtable._unpinned, store.mutex._admission)
        with ExitStack() as stack:
            for replaced in (
                (key_map, "SMALL_ROWS", 1),
                (key_map, "_MAX_ENTRIES_PER_ROW", 0),
                (key_map.TableMaps, "_with_rows", scan_before_commits),
                (overlay_costs, "MIN_SLOW_S", math.inf),
                (steps, "_begin_move", interleaved),
                (extent_cache.ExtentCache, "read", read_after_move),
                (extent_cache, "QUERY_COST", self._random.choice((10**6, 10**9, 10**9))),
                (store.extents, "on_due", fill_sometimes),
                (extents, "read_extent", copy_before_commits),
                *((one, "wait", _cancel) for one in waits),
                *self._planted(),
            ):
                stack.enter_context(patch.object(*replaced))
            yield

    def _planted(self):
        """Return the (object, attribute, value) of each replacement that injects the run's bug."""
        shared, store, after = self._shared, self._store, extent_cache._after

        def ignoring(**ignored):
            return [(extent_cache, "_after", lambda commit, *rest: after(replace(commit, **ignored), *rest))]

        def note_commit_too_early(commit):
            with patch.object(store.extents, "_concurrent", None):
                store.extents.note_commit(commit)

        unchanging = SimpleNamespace(
            epoch=0, changed_at=0, is_unchanged=lambda _: True, connect=store.key_maps.connect
        )
        planted = {
            Bug.LOOKUP_MISSES_MOVED_ROW: [(store.rows, "_maps", unchanging)],
            Bug.EXTENT_MISSES_UPDATE: ignoring(updated_in=set()),
            Bug.EXTENT_MISSES_DELETE: ignoring(deleted_from=set(), deleted={}),
            Bug.COPY_MISSES_COMMIT: [(store.key_maps, "on_commit", note_commit_too_early)],
            Bug.DUCKDB_VACUUMS: [(store_module, "has_vacuum", lambda _: False)],
            Bug.STALE_MAP: [(store.key_maps, "after_checkpoint", lambda *_, **__: None)],
            Bug.COMPACTS_UNDER_WRITER: [(shared.pins, "is_pinned", lambda _: False)],
            Bug.KEEPS_STAGED_WRITES: [(shared.staged, "discard", lambda *_: None)],
            Bug.FLUSHES_DURING_MOVE: [(store.memtable, "pinned", nullcontext)],
        }
        return planted.get(self._bug, ())

    @property
    def _is_flushing(self):
        """Return whether a flush is looking up rowids. Whatever needs another flush would wait for it."""
        return self._store.memtable._writing.locked()

    def _flush(self):
        """Flush as the background flusher does, which skips a pinned shard."""
        self._trace("flush")
        self._store.memtable.flush(waits=False)

    # Compaction

    def _move(self, *, is_whole=False):
        with self._store.key_maps.connect() as connection:
            rowids = [rowid for (rowid,) in connection.execute("SELECT rowid FROM t").fetchall()]
        first, last = sorted(self._random.choices(rowids or [0], k=2))
        if is_whole:
            first, last = 0, max(rowids, default=0)
        order = steps.TopN(3, "ORDER BY c2 DESC, rowid") if last % 3 == 0 else None
        self._trace(f"compaction begins to move rowids {first} to {last}")
        self._is_moving = True
        try:
            self.counts["moved rows"] += self._steps.move(
                "duckraft_s0.t", [range(first, last + 1)], self._wait, order
            )
        except Error as error:
            if self._bug is None:  # A planted bug has to be found by the damage that it does.
                raise Violation(f"compaction failed: {error.message}") from None
        finally:
            self._is_moving = False
        self._trace("compaction has ended")

    def _step_of_round(self):
        if self._bug is not None:  # With an injected bug, the round might fail rather than corrupt data.
            return
        self._trace("a round goes on")
        self._is_moving = True
        try:
            has_ended = next(self._round, None) is None
        finally:
            self._is_moving = False
        if has_ended:
            round_ = Round(self._store, self._steps, EAGER, ShardHistory())
            self._round = round_.compact(round_.tables_to_compact(lambda _: True), self._wait)
        else:
            self.counts["steps of rounds"] += 1

    def _checkpoint(self):
        self._trace("checkpoint")
        self.counts["checkpoints"] += self._store.checkpoint()

    def _prune(self):
        self._trace("the key maps are pruned")
        self._store.key_maps.prune()

    def _wait(self, is_ready):
        for _ in range(6):
            if is_ready():
                return True
            self._interleave_statements()
        self._trace("compaction yields")
        self.counts["yields"] += 1
        return False

    def _interleave_statements(self):
        for _ in range(self._random.randrange(4) if len(self._running) < TENANTS else 0):
            self.counts["statements during compaction"] += self._statement()
            if self._random.random() < 0.3:
                self._flush()

    # Sequences that rarely occur at random

    def _free_tail(self):
        """Make a checkpoint free the last row group, which the key maps cover."""
        client = self._commit_all()
        self._checkpoint()
        self._execute(client, f"INSERT INTO t SELECT {TENANTS}, range, 0 FROM range({IDS})")
        self._store.memtable.flush()
        self._execute(client, f"DELETE FROM t WHERE tenant = {TENANTS} AND id IN {tuple(range(IDS))}")
        self._checkpoint()

    def _move_under_writer(self):
        client = self._commit_all()
        self._begin(client)
        self._execute(client, f"UPDATE t SET v = v + 1 WHERE tenant = {client.tenant}")
        client.rows = {one: value + 1 for one, value in client.rows.items()}
        if self._random.random() < 0.5:
            self._prepare(client)
        self._move()
        self._commit_all()

    def _write_after_copy(self):
        """Have stored rows copied into an extent, change some, and look them up again."""
        self._commit_all()
        for action in (
            self._upsert,
            self._upsert,
            self._random.choice((self._update, self._delete)),
            self._upsert,
        ):
            self._flush()
            for client in self._clients:
                self._attempt(client, action)

    # Sessions

    def _commit_all(self):
        """Commit all transactions, and return a random client."""
        for client in self._clients:
            while client.state != "idle":
                self._end(client)
            client.committed = dict(client.rows)
        return self._random.choice(self._clients)

    def _prepare(self, client):
        self._execute(client, f"PREPARE TRANSACTION '{client.tenant}'")
        client.state = "prepared"

    def _statement(self):
        """Run a random statement in a random session. Return False if it would block or conflicts, and roll back."""
        client = self._random.choice([one for one in self._clients if one not in self._running])
        actions = (
            self._insert,
            self._upsert,
            self._delete_listed,
            self._update,
            self._delete,
            self._read,
            self._begin,
            self._end,
        )
        (action,) = self._random.choices(
            actions, (4, 4, 1, 5, 2, 3, *((2, 0) if client.state == "idle" else (0, 7)))
        )
        return self._attempt(client, action)

    def _attempt(self, client, action):
        try:
            (self._end if client.state == "prepared" else action)(client)
        except Error as error:
            self._trace(f"  {error.sqlstate}")
            is_stale = error.sqlstate == "40001" and (client.state == "REPEATABLE READ" or self._bug)
            if error.sqlstate not in _WOULD_WAIT and not is_stale:
                raise Violation(f"a statement failed: {error.message}") from None
            self._roll_back(client)
            return False
        if client.state == "idle":
            client.committed = dict(client.rows)
        self.counts["statements"] += 1
        return True

    def _execute(self, client, sql):
        self._trace(f"session {client.tenant}: {sql}")
        self._running.append(client)
        try:
            return client.session.execute(sql).fetchall()
        finally:
            self._running.pop()

    def _begin(self, client):
        client.state = self._random.choice(_LEVELS)
        self._execute(client, f"BEGIN ISOLATION LEVEL {client.state}")

    def _end(self, client):
        if client.state == "prepared":
            if self._shared.pins.refused is None:  # COMMIT PREPARED cannot be canceled everywhere.
                self._execute(client, f"COMMIT PREPARED '{client.tenant}'")
                client.state = "idle"
        elif self._random.random() < 0.4:
            self._prepare(client)
        else:
            self._execute(client, "COMMIT")
            client.state = "idle"

    def _roll_back(self, client):
        if client.session.transaction is not None:
            self._execute(client, "ROLLBACK")
        client.state, client.rows = "idle", dict(client.committed)

    def _insert(self, client):
        ids = self._random.sample(range(IDS), self._random.choice((1, 2)))
        source = self._random.choice(("VALUES {}", "VALUES {} RETURNING v + 1", "FROM (VALUES {})"))
        listed = ", ".join(f"({client.tenant}, {one}, 0)" for one in ids)
        exists = not client.rows.keys().isdisjoint(ids)
        try:
            self._execute(client, f"INSERT INTO t {source.format(listed)}")
        except Error as error:
            if error.sqlstate != "23505" or not exists:
                raise
            self.counts["refused duplicates"] += 1
            self._roll_back(client)
            return
        if exists:
            raise Violation(f"a duplicate was inserted: {listed}")
        client.rows |= dict.fromkeys(ids, 0)

    def _upsert(self, client):
        ids = self._random.sample(range(IDS), 3)
        rows = f"SELECT {client.tenant}, unnest({ids}), 0"
        self._execute(client, f"INSERT INTO t {rows} ON CONFLICT DO UPDATE SET v = t.v + 1")
        client.rows |= {one: client.rows.get(one, -1) + 1 for one in ids}

    def _delete_listed(self, client):
        ids = self._random.sample(range(IDS), 2)
        keys = f"SELECT {client.tenant}, unnest({ids})"
        deleted = self._execute(client, f"DELETE FROM t WHERE (tenant, id) IN ({keys}) RETURNING id")
        if {one for (one,) in deleted} != client.rows.keys() & ids:
            raise Violation(f"tenant {client.tenant} has deleted {deleted} of {ids}")
        client.rows = {one: value for one, value in client.rows.items() if one not in ids}

    def _random_condition(self, client):
        """Return a random WHERE condition, for a point statement or a DuckDB scan, and the IDs that it selects."""
        bound = self._random.randrange(IDS)
        if self._random.random() < 0.5:
            return f"id = {bound}", client.rows.keys() & {bound}
        return f"id + 0 >= {bound}", {one for one in client.rows if one >= bound}

    def _update(self, client):
        condition, ids = self._random_condition(client)
        self._execute(client, f"UPDATE t SET v = v + 1 WHERE tenant = {client.tenant} AND {condition}")
        client.rows |= {one: client.rows[one] + 1 for one in ids}

    def _delete(self, client):
        condition, ids = self._random_condition(client)
        self._execute(client, f"DELETE FROM t WHERE tenant = {client.tenant} AND {condition}")
        client.rows = {one: value for one, value in client.rows.items() if one not in ids}

    def _read(self, client):
        self._expect(client, *self._random_condition(client))

    def _expect(self, client, condition, ids):
        tenant = self._random.choice(("tenant", "tenant + 0"))
        found = self._execute(client, f"SELECT id, v FROM t WHERE {tenant} = {client.tenant} AND {condition}")
        if sorted(found) != (wanted := sorted((one, client.rows[one]) for one in ids)):
            raise Violation(f"tenant {client.tenant} has {sorted(found)} where {condition}, not {wanted}")
