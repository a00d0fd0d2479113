"""This workload process runs generated statements in several sessions until it is killed.

It prints one JSON list per event. Before each commit a session reports the amounts that it may add to the sum
(`doubt`), and afterwards the amount that it has added (`done`). Between epochs no session runs, and the actual sum is
printed (`sum`).
"""

from __future__ import annotations

import faulthandler
import json
import os
import random
import sys
import threading
import traceback
from collections import Counter
from dataclasses import replace
from pathlib import Path

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.transactions import key_map, transactions
from duckraft.engine.transactions.compaction import policy, service

from .statements import MAX_ROWS, PERMANENT, TABLES, Generator, identity, maintenance

SESSIONS, EPOCH_TRANSACTIONS = 4, 40
_LEVELS = ("READ COMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")
_POINT_TABLES = [table for table in TABLES if not table.unique]
_RETRYABLE = ("40001", "40P01")
_DUPLICATE, _CHECKPOINT_BLOCKED, _UNDEFINED = "23505", "55006", "42704"
_MAINTENANCE_PAUSE_S, _HUNG_S = 0.8, 180


def report(*event):
    os.write(1, json.dumps(event).encode() + b"\n")


class AbortedError(Exception):
    """A statement failed with an expected error. The argument is its SQLSTATE."""


class Client:
    """A client runs generated transactions in one session, in the thread that calls `work`."""

    def __init__(self, database, number, seed, folder):
        self._session, self._number = database.session(), number
        self._rng = random.Random(f"{seed} {number}")
        # Amounts differ by powers of 100, so an in-doubt commit cannot mask another session's lost update.
        self._generator = Generator(self._rng, 100**number, folder / f"{number}.csv")
        self._counts = Counter()
        self._level = _LEVELS[0]

    def work(self, burst):
        for _ in range(EPOCH_TRANSACTIONS):
            table = self._rng.choice(TABLES)
            first = self._generator.next(table)
            if first.deletes or self._rng.random() < 0.15:
                self._attempt(self._transaction, table, first)
            else:
                self._attempt(self._autocommit, first)
            for statement in self._generator.burst(self._rng.choice(_POINT_TABLES), burst):
                self._counts["statements in bursts"] += 1
                self._attempt(self._autocommit, statement)

    def _attempt(self, transaction, *arguments):
        try:
            added = transaction(*arguments)
        except AbortedError:
            added = 0
            if self._session.transaction is not None:
                self._execute("ROLLBACK")
        report("done", self._number, added, self._counts)
        self._counts.clear()

    def _autocommit(self, statement):
        self._level = _LEVELS[0]
        report("doubt", self._number, [statement.adds * rows for rows in range(MAX_ROWS + 1)])
        return self._run(statement)

    def _transaction(self, table, first):
        rng = self._rng
        self._level = rng.choice(_LEVELS)
        self._execute(f"BEGIN ISOLATION LEVEL {self._level}")
        added = self._run(first)
        for _ in range(rng.randrange(3)):
            statement = self._generator.next(table if rng.random() < 0.8 else rng.choice(TABLES))
            added += self._in_savepoint(statement) if rng.random() < 0.15 else self._run(statement)
        end = "COMMIT" if rng.random() < 0.9 else "ROLLBACK"
        report("doubt", self._number, [0, added])
        if rng.random() < 0.15:
            self._execute(f"PREPARE TRANSACTION '{self._number}'")
            self._session.execute(f"{end} PREPARED '{self._number}'")
            self._counts["prepared"] += 1
        else:
            self._execute(end)
        self._counts[self._level] += 1
        return added if end == "COMMIT" else 0

    def _in_savepoint(self, statement):
        self._execute("SAVEPOINT s")
        self._counts["savepoints"] += 1
        try:
            added = self._run(statement)
            if self._rng.random() < 0.5:
                return added
        except AbortedError as error:
            if error.args != (_DUPLICATE,):
                raise
        self._execute("ROLLBACK TO s")
        return 0

    def _run(self, statement):
        """Execute a generated statement, validate its result, and return how much it added to the sum of `v`."""
        self._counts["statements"] += 1
        # A snapshot may not show the row with which an upsert collides.
        may_collide = statement.may_collide or self._level == "REPEATABLE READ"
        rows, count = self._execute(statement.sql, may_collide=may_collide)
        assert statement.is_right(rows, count), f"{self._level}: {statement.sql} gave {rows}, count {count}"
        return -sum(value for (value,) in rows) if statement.deletes else statement.adds * count

    def _execute(self, sql, *, may_collide=False):
        try:
            result = self._session.execute(sql)
            return result.fetchall(), result.rowcount
        except Error as error:
            # DuckDB reports a conflict only if locks or pins have failed to prevent it.
            is_retryable = error.sqlstate in _RETRYABLE and "Conflict on" not in error.message
            if not is_retryable and not (may_collide and error.sqlstate == _DUPLICATE):
                error.add_note(f"{self._level}: {sql}")
                raise
            self._counts[f"errors {error.sqlstate}"] += 1
            raise AbortedError(error.sqlstate) from None


def _maintain(database, rng, is_over):
    session, compactor = database.session(), database.gateway.compactor
    while not is_over.wait(rng.uniform(0, 2 * _MAINTENANCE_PAUSE_S)):
        before = compactor.moved_rows
        try:
            for sql in (statements := maintenance(rng)):
                session.execute(sql)
            report("count", {"DDL" if len(statements) > 1 else statements[0].split()[0]: 1})
        except Error as error:
            if error.sqlstate not in (*_RETRYABLE, _CHECKPOINT_BLOCKED):
                raise
            if session.transaction is not None:
                session.execute("ROLLBACK")
        report("count", {"compacted rows": compactor.moved_rows - before})
    session.close()


def _create(session):
    rows = ", ".join(repr((*identity(one), one, 0, 0)) for one in PERMANENT)
    for table in TABLES:
        session.execute(table.definition())
        session.execute(f"CREATE INDEX {table.name}_tag ON {table.name} (tag)")
        session.execute(f"INSERT INTO {table.name} VALUES {rows}")


def _commit_prepared(session):
    for number in range(SESSIONS):
        try:
            session.execute(f"COMMIT PREPARED '{number}'")
        except Error as error:
            if error.sqlstate != _UNDEFINED:
                raise


def _audit(database, session):
    total = 0
    for table in TABLES:
        duplicates = session.execute(table.duplicates_query()).fetchall()
        assert not duplicates, f"{table.name} has duplicates: {duplicates}"
        total += session.execute(f"SELECT sum(v) FROM {table.name}").fetchall()[0][0]
    assert database.gateway.transactions.supervisor.last_cause is None, "DuckDB has failed"
    report("sum", total)


def _fail(error):
    traceback.print_exception(error)
    report("fault", " ".join([repr(error), *getattr(error, "__notes__", ())])[:2000])
    os._exit(1)


def run_until_killed(folder, seed, burst):
    key_map.SMALL_ROWS, key_map.VERIFY = 1, True
    policy.AUTOMATIC = replace(policy.AUTOMATIC, dead_weight=0, small_groups=4)
    service.PERIOD_S = service.MAX_WAIT_S = transactions.CHECKPOINT_WAIT_S = 1.0
    database = Database.open(folder / "data", shards=2, threads=1)
    session, rng = database.session(), random.Random(seed)
    if not database.catalog.tables:
        _create(session)
    _commit_prepared(session)
    clients = [Client(database, number, seed, folder) for number in range(SESSIONS)]
    while True:  # If the parent is gone, `report` fails and ends the loop.
        faulthandler.dump_traceback_later(_HUNG_S, exit=True)
        _audit(database, session)
        is_over = threading.Event()
        workers = [threading.Thread(target=client.work, args=(burst,)) for client in clients]
        maintainer = threading.Thread(target=_maintain, args=(database, rng, is_over))
        for thread in (*workers, maintainer):
            thread.start()
        for thread in workers:
            thread.join()
        is_over.set()
        maintainer.join()


if __name__ == "__main__":
    threading.excepthook = lambda failed: _fail(failed.exc_value)
    sys.excepthook = lambda _kind, error, _traceback: _fail(error)
    run_until_killed(Path(sys.argv[1]), sys.argv[2], int(sys.argv[3]))
