"""This workload process runs generated statements in several sessions until it is killed.

It prints one JSON list per event. Before each commit a session reports the amounts that it may add to the sum
(`doubt`), and afterwards the amount that it has added (`done`). Between epochs no session runs, and the actual sum is
printed (`sum`). A session that loses its node or the primary reports an `outage` and stops, and the process then exits
at the end of the epoch.
"""

from __future__ import annotations

import faulthandler
import json
import os
import pickle
import random
import sys
import threading
import time
import traceback
from collections import Counter
from dataclasses import replace
from functools import partial
from pathlib import Path

from duckraft.engine.database import Database
from duckraft.engine.disk.directory import replace_file
from duckraft.engine.errors import Error
from duckraft.engine.storage import extent_cache, key_map
from duckraft.engine.storage.compaction import policy, service
from duckraft.engine.transactions import transactions
from duckraft.proxy.client import connect_remote
from tests.faults.replay.observers import Subscriber, catalog_scans, check_replicas, check_restore
from tests.faults.replay.workload import CREATE_ENUM

from .batches import BatchGenerator, Row
from .drivers import NativeDriver, PostgresDriver, StatementError, is_outage
from .statements import (
    COLUMNS,
    DUPLICATE,
    MISSING_PARENT,
    PERMANENT,
    TABLES,
    TYPED,
    Generator,
    identity,
    maintenance,
)

SESSIONS, EPOCH_TRANSACTIONS = 4, 40
_LEVELS = ("READ COMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")
_POINT_TABLES = [table for table in TABLES if not (table.unique or table.has_all_types)]
RETRYABLE = ("40001", "40P01")
_CHECKPOINT_BLOCKED, _UNDEFINED = "55006", "42704"
_MAINTENANCE_PAUSE_S, _POLL_S, _HUNG_S = 0.8, 0.1, 180
_TABLE_WEIGHTS = [4 if table.is_related else 2 if table.name == "composite" else 1 for table in TABLES]
_BATCH_SHARE = 0.5
_FILLER_ROWS = 40_000
"""Small shards use no key maps. A server's threshold cannot be lowered, so its tables get this many idle rows."""


def report(*event):
    os.write(1, json.dumps(event).encode() + b"\n")


def reset_watchdog():
    """End the process with all threads' tracebacks, unless this is called again in time."""
    faulthandler.dump_traceback_later(_HUNG_S, exit=True)


class AbortedError(Exception):
    """A statement failed with an expected error. The argument is its SQLSTATE."""


class Client:
    """A client runs generated transactions in one session, in the thread that calls `work`."""

    def __init__(self, driver, number, seed):
        self._driver, self._number = driver, number
        self._rng = random.Random(f"{seed} {number}")
        # Amounts differ by powers of 1,000, so an in-doubt commit cannot mask another session's lost update.
        self._generator = Generator(self._rng, 1000**number)
        self._batches = BatchGenerator(self._rng, number, 1000**number, driver.sources)
        self._counts = Counter()
        self._level = _LEVELS[0]

    def check_own_rows(self, table):
        """Compare the session's own rows with its model. After a restart, this reads the model instead."""
        rows, _ = self._driver.execute(self._batches.own_rows_query(table))
        found = {row[0]: Row(*row) for row in rows}
        expected = self._batches.model.setdefault(table.name, found)
        extra, missing = (
            set(found.values()) - set(expected.values()),
            set(expected.values()) - set(found.values()),
        )
        assert found == expected, f"{table.name} has {sorted(extra)[:5]} in place of {sorted(missing)[:5]}"

    def _table(self):
        return self._rng.choices(TABLES, _TABLE_WEIGHTS)[0]

    def _next(self, table):
        return (self._batches if self._rng.random() < _BATCH_SHARE else self._generator).next(table)

    def work(self, burst):
        for _ in range(EPOCH_TRANSACTIONS):
            reset_watchdog()
            table = self._table()
            first = self._next(table)
            if first.deletes or self._rng.random() < 0.25:
                self._attempt(self._transaction, table, first)
            else:
                self._attempt(self._autocommit, first)
            for statement in self._generator.burst(self._rng.choice(_POINT_TABLES), burst):
                self._counts["statements in bursts"] += 1
                self._attempt(self._autocommit, statement)

    def _attempt(self, transaction, *arguments):
        model = self._batches.model
        try:
            added = transaction(*arguments)
        except AbortedError:
            added, self._batches.model = 0, model
            if self._driver.in_transaction:
                self._execute("ROLLBACK")
        report("done", self._number, added, self._counts)
        self._counts.clear()

    def _autocommit(self, statement):
        self._level = _LEVELS[0]
        report("doubt", self._number, statement.possible_changes)
        return self._run(statement)

    def _transaction(self, table, first):
        rng, model = self._rng, self._batches.model
        self._level = rng.choice(_LEVELS)
        self._execute(f"BEGIN ISOLATION LEVEL {self._level}")
        added = self._run(first)
        for _ in range(rng.randrange(5)):
            statement = self._next(table if rng.random() < 0.8 else self._table())
            added += self._in_savepoint(statement) if rng.random() < 0.15 else self._run(statement)
        end = "COMMIT" if rng.random() < 0.9 else "ROLLBACK"
        report("doubt", self._number, [0, added])
        if rng.random() < 0.15:
            self._execute(f"PREPARE TRANSACTION '{self._number}'")
            self._driver.execute(f"{end} PREPARED '{self._number}'")
            self._counts["prepared"] += 1
        else:
            self._execute(end)
        self._counts[self._level] += 1
        if end == "ROLLBACK":
            added, self._batches.model = 0, model
        return added

    def _in_savepoint(self, statement):
        self._execute("SAVEPOINT s")
        self._counts["savepoints"] += 1
        model = self._batches.model
        try:
            added = self._run(statement)
            if self._rng.random() < 0.5:
                return added
        except AbortedError as error:
            if error.args[0] not in (DUPLICATE, MISSING_PARENT):
                raise
        self._execute("ROLLBACK TO s")
        self._batches.model = model
        return 0

    def _run(self, statement):
        """Execute a generated statement, validate its result, and return how much it added to the sum of `v`."""
        self._counts["statements"] += 1
        violations = {statement.fails_with}
        # A snapshot may not show the shared row with which an upsert collides.
        if statement.may_collide or (self._level == "REPEATABLE READ" and statement.adds):
            violations.add(DUPLICATE)
        if statement.may_lack_parent:
            violations.add(MISSING_PARENT)
        rows, count = self._execute(statement.sql, statement.source, statement.data, violations)
        described = self._describe(statement.sql, statement.source)
        assert not statement.fails_with, f"no error {statement.fails_with} from {described}"
        assert statement.is_right(rows, count), f"count {count} and rows {rows[:10]} from {described}"
        if statement.form:
            self._counts.update([f"batches: {statement.form}", f"batches from {statement.source}"])
        if statement.model:
            self._batches.model = statement.model
        return (
            -sum(value for (value,) in rows)
            if statement.deletes
            else statement.change + statement.adds * count
        )

    def _describe(self, sql, source):
        shortened = sql if len(sql) < 800 else f"{sql[:400]} … {sql[-400:]}"
        return f"session {self._number}, {self._level}, {source}: {shortened}"

    def _execute(self, sql, source="values", data=None, violations=()):
        try:
            return self._driver.execute(sql, source, data)
        except StatementError as error:
            # DuckDB reports a conflict only if locks or pins have failed to prevent it.
            is_retryable = error.sqlstate in RETRYABLE and "Conflict on" not in str(error)
            if not is_retryable and error.sqlstate not in violations:
                error.add_note(self._describe(sql, source))
                raise
            self._counts[f"errors {error.sqlstate}"] += 1
            raise AbortedError(error.sqlstate) from None


class Embedded:
    """This opens the database in this process, with thresholds that make small tables behave like large ones."""

    on, filler_rows = "", 0

    def __init__(self, folder):
        key_map.SMALL_ROWS, key_map.VERIFY = 1, True
        extent_cache.EXTENT_ROWS, extent_cache.QUERY_COST = 1024, 10**7
        policy.AUTOMATIC = replace(policy.AUTOMATIC, dead_weight=0, small_groups=4)
        service.PERIOD_S = service.MAX_WAIT_S = transactions.CHECKPOINT_WAIT_S = 1.0
        self._folder, self._database = folder, Database.open(folder / "data", shards=2, threads=1)
        self.databases = [self._database]
        self._moved_rows = 0

    def connect(self, number):
        return NativeDriver(self._database, self._folder / f"{number}.csv")

    def has_transactions(self):
        """Return whether a killed workload has left transactions running, which is impossible in its own process."""
        return False

    def audit(self, _driver):
        gateway = self._database.gateway
        assert gateway.transactions.supervisor.last_cause is None, "DuckDB has failed"
        before, self._moved_rows = self._moved_rows, gateway.compactor.moved_rows
        if self._moved_rows > before:
            report("count", {"compacted rows": self._moved_rows - before})


class Remote:
    """This connects to running nodes. Two sessions use psycopg, one in each dialect, and the others the DB-API."""

    filler_rows = _FILLER_ROWS

    def __init__(self, folder, rng, urls, postgres, on):
        self._folder, self._rng, self._postgres, self.on = folder, rng, postgres, on
        self.databases = [connect_remote(url) for url in urls]

    def connect(self, number):
        node = self._rng.randrange(len(self.databases))
        if dialect := {1: "duckdb", 3: "postgresql"}.get(number):
            return PostgresDriver(self._postgres[node], dialect)
        return NativeDriver(self.databases[node], self._folder / f"{number}.csv")

    def has_transactions(self):
        """Return whether any node has a transaction, which may be a killed workload's and may still commit."""
        for database in self.databases:
            with database.session() as session:
                if session.execute("FROM duckraft.transactions WHERE transaction IS NOT NULL").fetchall():
                    return True
        return False

    def audit(self, driver):
        for table in TABLES:
            rows, _ = driver.execute(f"CHECK TABLE {table.name}")
            assert {row[4] for row in rows} == {"ok"}, f"CHECK TABLE {table.name} gave {rows}"


def maintain(driver, rng, is_over, maintenance=maintenance):
    """Run the statements that `maintenance` chooses, with random pauses, until `is_over` is set."""
    while not is_over.wait(rng.uniform(0, 2 * _MAINTENANCE_PAUSE_S)):
        try:
            for sql in (statements := maintenance(rng)):
                driver.execute(sql)
            report("count", {"DDL" if len(statements) > 1 else statements[0].split()[0]: 1})
        except StatementError as error:
            if error.sqlstate not in (*RETRYABLE, _CHECKPOINT_BLOCKED):
                error.add_note(sql)
                raise
            if driver.in_transaction:
                driver.execute("ROLLBACK")


def _create(driver, deployment, rng):
    driver.execute(CREATE_ENUM)
    placement = rng.choice(("REFERENCE", "SHARD BY HASH (id)"))
    driver.execute(f"CREATE TABLE parents (id INT PRIMARY KEY) {placement}{deployment.on}")
    driver.execute("INSERT INTO parents VALUES (0), (1)")
    rows = ", ".join(repr((*identity(one), one, 0, 0)) for one in PERMANENT)
    filler = f"SELECT -i, i % 100, 'filler ' || i, -i, -1, 0 FROM range(1, {deployment.filler_rows + 1}) t(i)"
    for table in TABLES:
        for sql in table.definitions(deployment.on):
            driver.execute(sql)
        if deployment.filler_rows and not table.has_all_types:
            driver.execute(f"INSERT INTO {table.name} ({COLUMNS}) {filler}")
        driver.execute(f"INSERT INTO {table.name} ({COLUMNS}) VALUES {rows}")


def settle(driver, deployment):
    """Commit the prepared transactions of the killed workload, and wait until its other transactions have ended."""
    while True:
        for number in range(SESSIONS):
            try:
                driver.execute(f"COMMIT PREPARED '{number}'")
            except StatementError as error:
                if error.sqlstate != _UNDEFINED:
                    raise
        if not deployment.has_transactions():
            return
        time.sleep(_POLL_S)


def _audit(driver, deployment, clients):
    total = 0
    for table in TABLES:
        for sql in table.fault_queries():
            rows, _ = driver.execute(sql)
            assert not rows, f"rows {rows[:10]} from {sql}"
        for client in clients:
            client.check_own_rows(table)
        total += driver.execute(f"SELECT sum(v) FROM {table.name}")[0][0][0]
    deployment.audit(driver)
    report("sum", total)


def _audit_copies(folder, databases, rng, *, restores):
    """Compare a subscriber that outlasts this process, the replicas and, if `restores`, the archive with the tables."""
    counts, database, file = Counter(), rng.choice(databases), folder / "subscriber"
    subscriber = pickle.loads(file.read_bytes()) if file.exists() else Subscriber(TYPED.name)
    subscriber.check(database, counts)
    replace_file(file, pickle.dumps(subscriber))
    if len(databases) > 1:
        check_replicas(database, counts)
    if restores:
        check_restore(database, TYPED.name, counts)
        with database.session() as session:
            session.execute("BACKUP").close()  # The next restore need not replay the same WAL.
    report("count", counts)


has_outage = threading.Event()


def _fail(error):
    text = " ".join([repr(error), *getattr(error, "__notes__", ())])[:1500]
    if isinstance(error, StatementError | Error) and is_outage(error.sqlstate):
        has_outage.set()
        report("outage", text)
        return
    traceback.print_exception(error)
    report("fault", text)
    os._exit(1)


def run_until_killed(folder, seed, burst, servers):
    """Run epochs on the nodes that `servers` describes, or on an embedded database if it is None."""
    reset_watchdog()
    rng = random.Random(seed)
    deployment = Remote(folder, rng, **servers) if servers else Embedded(folder)
    driver = deployment.connect(SESSIONS)
    settle(driver, deployment)
    if not (was_killed := bool(driver.execute("SHOW TABLES")[0])):
        _create(driver, deployment, rng)
        driver.execute(f"SET GLOBAL archive = '{folder}/archive'")
    clients = [Client(deployment.connect(number), number, seed) for number in range(SESSIONS)]
    while not has_outage.is_set():  # If the parent is gone, `report` fails and ends the loop.
        reset_watchdog()
        _audit_copies(folder, deployment.databases, rng, restores=was_killed)
        _audit(driver, deployment, clients)
        was_killed, is_over = False, threading.Event()
        workers = [threading.Thread(target=client.work, args=(burst,)) for client in clients]
        maintainer = threading.Thread(target=maintain, args=(driver, rng, is_over))
        with catalog_scans(deployment.databases, partial(report, "count")):
            for thread in (*workers, maintainer):
                thread.start()
            for thread in workers:
                thread.join()
            is_over.set()
            maintainer.join()


def main(workload):
    """Call a workload with the runner's arguments, and report the errors of all its threads."""
    threading.excepthook = lambda failed: _fail(failed.exc_value)
    sys.excepthook = lambda _kind, error, _traceback: _fail(error)
    workload(Path(sys.argv[1]), sys.argv[2], int(sys.argv[3]), json.loads(sys.argv[4]))


if __name__ == "__main__":
    main(run_until_killed)
