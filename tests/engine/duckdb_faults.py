"""Each scenario injects a failure into every DuckDB call in turn. To run the scenarios:

    python -m tests.engine.duckdb_faults [WORD …]

The faults are real as far as DuckDB can simulate them. Running out of memory aborts the connection's transaction or,
during a checkpoint, invalidates the shard. An INTERNAL error invalidates the instance.

After each fault the database must be available again within `MAX_RECOVERY_S`. An acknowledged write must be present, a
failed one absent, and one of unknown outcome either complete or absent.
"""

from __future__ import annotations

import itertools
import logging
import re
import shutil
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from unittest.mock import patch

import _duckdb

from duckraft.engine.adapter import duck
from duckraft.engine.adapter.duck_errors import translated
from duckraft.engine.database import Database
from duckraft.engine.ddl import recovery
from duckraft.engine.errors import Error
from duckraft.engine.gateway.instance import open_instance

from .cluster.replication.in_process import Members, others

MAX_RECOVERY_S = 10.0
FAULTS = ("memory", "internal")
TABLE = "CREATE TABLE t (id BIGINT PRIMARY KEY, batch INTEGER CHECK (batch < 1000000)) SHARD BY HASH (id) SHARDS 2"
ROWS = 10


def invalidate(instance):
    """Have DuckDB invalidate an instance, as it does after an INTERNAL error."""
    with suppress(_duckdb.Error), instance.cursor() as connection:
        connection.execute("SET GLOBAL debug_force_commit_failure = true")
        connection.execute("SET GLOBAL debug_force_commit_revert_failure = true")
        connection.execute("CREATE TABLE memory.main.invalidated AS SELECT 1 AS one")


def internal_error(instance):
    invalidate(instance)
    return translated(_duckdb.InternalException, "INTERNAL Error: injected", "")


def out_of_memory(connection, sql):
    text = "failed to allocate data of size 32.0 KiB (injected)"
    if sql.startswith("CHECKPOINT"):
        connection.execute("SET GLOBAL debug_checkpoint_abort = 'before_header'")
        try:
            connection.execute(sql)
        except _duckdb.Error as error:
            return translated(
                type(error), f"Checkpoint failed. The database has been invalidated: {text}", ""
            )
        finally:
            connection.execute("SET GLOBAL debug_checkpoint_abort = 'none'")
    elif connection is not None:
        with suppress(_duckdb.Error):
            connection.execute("ROLLBACK" if sql == "COMMIT" else "SELECT error('injected')")
    return translated(_duckdb.OutOfMemoryException, f"Out of Memory Error: {text}", "")


class Injection:
    """This fails the first DuckDB call that is not in `tried`, adds it there, and stores its SQL in `call`.

    A call is identified by its SQL without numbers, and by how many equal calls preceded it. `is_target` takes the
    thread and the SQL, and selects the calls that may fail.
    """

    def __init__(self, fault, tried, instance, is_target):
        self.call = None
        self._fault, self._tried, self._instance, self._is_target = fault, tried, instance, is_target
        self._calls, self._lock = Counter(), threading.Lock()

    @contextmanager
    def active(self):
        execute, guarded = duck._execute, duck.guarded

        def failing_execute(connection, sql, *arguments):
            self._maybe_fail(connection, sql)
            return execute(connection, sql, *arguments)

        def failing_guarded(call, *arguments):
            self._maybe_fail(None, getattr(call, "__qualname__", "a fetch"))
            return guarded(call, *arguments)

        with patch.object(duck, "_execute", failing_execute), patch.object(duck, "guarded", failing_guarded):
            yield
            for thread in threading.enumerate():
                if thread.name == "duckraft-flush":  # The statement does not wait for a failed flush.
                    thread.join()

    def _maybe_fail(self, connection, sql):
        shape = re.sub(r"[0-9a-f]{8,}|\d+", "", sql)
        with self._lock:
            if self.call is not None or not self._is_target(threading.current_thread(), sql):
                return
            self._calls[shape] += 1
            if (shape, self._calls[shape]) in self._tried:
                return
            self._tried.add((shape, self._calls[shape]))
            self.call = sql
        raise (
            internal_error(self._instance()) if self._fault == "internal" else out_of_memory(connection, sql)
        )


def is_statement_thread(thread):
    return thread is threading.main_thread() or thread.name.startswith(("duckraft-load", "duckraft-flush"))


def call_filter(is_thread, only):
    """Return a predicate for the DuckDB calls to fail: those of matching threads whose SQL starts with `only`."""
    return lambda thread, sql: is_thread(thread) and sql.startswith(only)


def load(batch, rows=ROWS):
    return f"INSERT INTO t SELECT {batch} * 1000 + i, {batch} FROM range({rows}) r(i)"


def point_writes(batch):
    return ["BEGIN", *(f"INSERT INTO t VALUES ({batch * 1000 + i}, {batch})" for i in range(ROWS)), "COMMIT"]


_READS = ["SELECT sum(batch) FROM t", "SELECT max(rowid) FROM t"]
"""The first query overlays the pending rows, and the second has to flush them."""
SCENARIOS = {  # Each maps a batch number to the setup statements and those to inject faults into.
    "commit": lambda batch: ([], [load(batch)]),
    "transaction": lambda batch: ([], ["BEGIN", load(batch), "SELECT count(*) FROM t", "COMMIT"]),
    "sequence": lambda batch: ([], [f"INSERT INTO t SELECT -nextval('s'), {batch} FROM range({ROWS})"]),
    "returning": lambda batch: ([], [f"{load(batch)} RETURNING id"]),
    "prepared": lambda batch: (["BEGIN", load(batch), "PREPARE TRANSACTION 'p'"], ["COMMIT PREPARED 'p'"]),
    "flush": lambda batch: (point_writes(batch), _READS),
    "change batch": lambda batch: (
        [load(batch)],
        [f"{load(batch)} ON CONFLICT DO UPDATE SET batch = t.batch", *_READS],
    ),
    "checkpoint": lambda batch: (point_writes(batch), ["CHECKPOINT"]),
    "ddl": lambda batch: ([load(batch)], [f"ALTER TABLE t ADD c{batch} INT", f"ALTER TABLE t DROP c{batch}"]),
    "ddl in a transaction": lambda batch: (
        [],
        ["BEGIN", f"ALTER TABLE t ADD c{batch} INT", f"ALTER TABLE t DROP c{batch}", load(batch), "COMMIT"],
    ),
    "new table": lambda batch: (
        [load(batch)],
        ["CREATE TABLE u SHARD BY HASH (id) SHARDS 2 AS FROM t", "DROP TABLE u"],
    ),
}
_BUFFERED = ("flush", "change batch", "checkpoint")
"""In all other scenarios DuckDB commits each load, which would otherwise wait in the memtable."""
_MAY_BE_UNKNOWN = ("ddl", "ddl in a transaction", "new table")


class Trial:
    """A `Trial` runs a scenario with a fault at each DuckDB call in turn, and checks the rows in all `databases`."""

    def __init__(self, databases, catch_up=lambda: None):
        self.counts, self.longest_s = Counter(), 0.0
        self._databases, self._catch_up = databases, catch_up
        self._session = databases[0].session()
        self._expected = {}
        self._batches = itertools.count(1)
        self._session.execute(TABLE)
        self._session.execute("CREATE SEQUENCE s")
        catch_up()

    def run(self, scenario, fault, is_target, victim=0):
        gateway, tried = self._databases[victim].gateway, set()
        self._session.execute(f"SET fast_path = {scenario in _BUFFERED}")
        while True:
            batch, generation = next(self._batches), gateway.transactions.supervisor.generation
            before, during = SCENARIOS[scenario](batch)
            for sql in before:
                self._session.execute(sql)
            injection = Injection(fault, tried, lambda: gateway.instance_in_any_state, is_target)
            with injection.active():
                error = self._error_of(during)
                began_s = time.monotonic()
                self._catch_up()
            try:
                self._check(scenario, batch, error, is_written=bool(before))
            except (AssertionError, Error) as violation:
                violation.add_note(f"{scenario}: {fault} at {injection.call}; error: {error!r}")
                raise
            if injection.call is None:
                return self
            self.longest_s = max(self.longest_s, time.monotonic() - began_s)
            assert self.longest_s < MAX_RECOVERY_S
            self.counts["faults"] += 1
            self.counts["restarts"] += gateway.transactions.supervisor.generation - generation
            self.counts["succeeded" if error is None else error.sqlstate] += 1

    def _error_of(self, statements):
        try:
            for sql in statements:
                self._session.execute(sql).fetchall()
        except Error as error:
            return error
        return None

    def _check(self, scenario, batch, error, *, is_written):
        session = self._session
        assert error is None or error.sqlstate in ("53200", "40001", "40003", "XX000")
        assert error is None or error.is_undone or scenario in _MAY_BE_UNKNOWN
        if session.in_transaction:
            session.execute("ROLLBACK")
        if scenario == "prepared" and self._databases[0].gateway.transactions.prepared.names:
            assert error is not None
            session.execute("COMMIT PREPARED 'p'")
        if scenario.startswith("ddl"):
            listed = [column.name for column in self._databases[0].catalog.table("main", "t").columns]
            assert [column.name for column in session.execute("FROM t LIMIT 0").columns] == listed
            session.execute(f"ALTER TABLE t DROP COLUMN IF EXISTS c{batch}")
        if scenario == "new table":
            if self._databases[0].catalog.table("main", "u") in self._databases[0].catalog.ready_tables():
                assert (
                    session.execute("FROM u ORDER BY id").fetchall()
                    == session.execute("FROM t ORDER BY id").fetchall()
                )
            session.execute("DROP TABLE IF EXISTS u")
        found = rows_of(session)
        if error is None or is_written or (not error.is_undone and batch in found):
            self._expected[batch] = ROWS
        assert found == self._expected
        session.execute("UPDATE t SET batch = batch WHERE id % 1000 = 0")
        self._catch_up()
        for database in self._databases[1:]:
            with database.session() as other:
                assert rows_of(other) == self._expected
                assert len(other.execute("FROM t LIMIT 0").columns) == 2

    def __str__(self):
        counts = ", ".join(f"{count} {what}" for what, count in self.counts.items())
        return f"{counts}; serving again after {self.longest_s:.2f} s at most"


def rows_of(session):
    return dict(session.execute("SELECT batch, count(*) FROM t GROUP BY batch").fetchall())


def embedded(path, scenario, fault, only=""):
    with Database.open(path, threads=1) as database:
        trial = Trial([database]).run(scenario, fault, call_filter(is_statement_thread, only))
        expected = rows_of(database.session())
    with Database.open(path, threads=1) as database:
        assert rows_of(database.session()) == expected
    return trial


def in_cluster(path, scenario, fault, *, on_replica, only=""):
    with Members(path, count=2) as members:
        primary = members.primary()
        (replica,) = others(members, primary)
        replica.replica.ready.wait()
        trial = Trial([primary.database, replica.database], replica.caught_up)
        is_thread = replica.replica._threads.__contains__ if on_replica else is_statement_thread
        trial.run(scenario, fault, call_filter(is_thread, only), int(on_replica))
        assert (primary.failures, replica.failures, members.primary()) == ([], [], primary)
    return trial


def replay(path, fault, *, at_start, only=""):
    """Fail each DuckDB call of recovery in turn, at startup after a crash or in a DuckDB restart; return a summary."""
    tried, longest_s = set(), 0.0
    with Database.open(path / "live", threads=1) as live, live.session() as session:
        for sql in (TABLE, load(1), *point_writes(2), "ALTER TABLE t ADD COLUMN c INT"):
            session.execute(sql)
        while True:
            with ExitStack() as stack:
                began_s = time.monotonic()
                if at_start:
                    shutil.copytree(path / "live", path / "crashed")
                    stack.callback(shutil.rmtree, path / "crashed")
                    database, injection = _open_with_fault(path / "crashed", fault, tried, only)
                    stack.enter_context(database)
                else:
                    database, gateway = live, live.gateway
                    is_target = call_filter(lambda thread: thread.name == "duckraft-restart", only)
                    injection = Injection(
                        fault, tried, partial(getattr, gateway, "instance_in_any_state"), is_target
                    )
                    with injection.active():
                        internal_error(gateway.instance)
                        gateway.transactions.supervisor.wait()
                with database.session() as reader:
                    assert rows_of(reader) == {1: ROWS, 2: ROWS}, injection.call
                longest_s = max(longest_s, time.monotonic() - began_s)
            assert longest_s < MAX_RECOVERY_S
            if injection.call is None:
                return f"{len(tried)} faults; serving again after {longest_s:.2f} s at most"


def _open_with_fault(path, fault, tried, only):
    instance, recover, recovering = open_instance(1), recovery.recover, set()

    def watched(*arguments, **options):
        recovering.add(threading.current_thread())
        recover(*arguments, **options)

    injection = Injection(
        fault, tried, lambda: instance, call_filter(lambda one: is_statement_thread(one) and recovering, only)
    )
    with injection.active(), patch.object(recovery, "recover", watched):
        return Database.open(path, instance_of=lambda: instance), injection


def main():
    logging.disable(logging.WARNING)
    runs = {}
    for fault in FAULTS:
        for scenario in SCENARIOS:
            runs[f"embedded, {scenario}, {fault}"] = partial(embedded, scenario=scenario, fault=fault)
            for role in ("primary", "replica"):
                run = partial(in_cluster, scenario=scenario, fault=fault, on_replica=role == "replica")
                runs[f"{role}, {scenario}, {fault}"] = run
        runs[f"replay at start, {fault}"] = partial(replay, fault=fault, at_start=True)
        runs[f"replay in a restart, {fault}"] = partial(replay, fault=fault, at_start=False)
    for name, run in runs.items():
        if all(word in name for word in sys.argv[1:]):
            with tempfile.TemporaryDirectory() as folder:
                print(f"{name}: {run(Path(folder))}", flush=True)


if __name__ == "__main__":
    main()
