"""This module defines the workloads that run on a cluster while its nodes fail, and their invariants.

Several can run concurrently under the same faults. Each has its own tables, which are distributed over all replication
groups if there are any.
"""

from __future__ import annotations

import random
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from typing import TypeAlias

from duckraft.engine.types import Row
from tests.isolation import bank, keys, runner
from tests.isolation.checker import check
from tests.isolation.clients import Execute, transaction
from tests.isolation.history import Level

from . import hermitage, inserts
from .clients import LOST, Remote, Roaming
from .groups import Groups
from .inserts import Inserts, Told
from .processes import PATIENCE_S, Cluster
from .trouble import Tell, Trouble

_ACCOUNTS = 32
_KEY_SESSIONS = 4
_LOADED_ROWS, _LOAD_PAUSE_S = 150_000, 0.5
_TRANSACTIONS_PER_S = 400
"""A cluster cannot reach this rate with contending transactions, so the time limit ends the workload."""


@dataclass(frozen=True, slots=True)
class Stage:
    """This is the environment of the workloads, with their time limit in `seconds` and their random `seed`.

    `has_foreign_keys` adds foreign keys to the tables of the bank and list workloads.
    """

    cluster: Cluster
    groups: Groups
    seconds: float
    seed: int
    has_foreign_keys: bool = False

    @property
    def urls(self) -> dict[str, str]:
        """Return the nodes' URLs by name."""
        return {name: node.place.url for name, node in self.cluster.nodes.items()}

    def make(self, sql: str) -> list[Row]:
        """Run a setup statement on n1 and return its rows. A new table is distributed over the groups, if any."""
        return self.cluster["n1"].ask(self.groups.spread(sql) if sql.startswith("CREATE TABLE") else sql)


Audit: TypeAlias = Callable[[], tuple[str, list[str]]]
"""An `Audit` runs once the cluster is healthy again, and returns a summary line and a list of violations."""
Work: TypeAlias = Callable[[threading.Event], Audit]
"""This function runs a workload until the event is set, and returns its `Audit`."""


def run(stage: Stage, names: Iterable[str], trouble: Trouble, tell: Tell) -> list[str]:
    """Run the named workloads until time is up, the faults are over or one fails, and return the violations."""
    works = {name: WORKLOADS[name](stage) for name in names}
    with ThreadPoolExecutor(len(works)) as pool, trouble:
        running = {name: pool.submit(work, trouble.over) for name, work in works.items()}
        for one in running.values():
            one.add_done_callback(lambda _: trouble.over.set())
        trouble.over.wait(stage.seconds)
    tell(str(trouble))
    wrong = []
    for name, one in running.items():
        done, found = one.result()()
        tell(f"{name}: {done}")
        wrong += [f"{name}: {line}" for line in found]
    return wrong


def _inserts(stage: Stage) -> Work:
    """Set up the single-row insert workload: every node must have all acknowledged rows, and no refused ones."""
    stage.make(inserts.TABLE)

    def work(over: threading.Event) -> Audit:
        with Inserts(stage.urls) as running:
            over.wait()
        return lambda: (
            str(running),
            [f"{name}: {line}" for name, one in audits(stage.cluster, running).items() for line in one.wrong],
        )

    return work


def audits(cluster: Cluster, stopped: Inserts) -> dict[str, inserts.Audit]:
    """Check each node of a healthy cluster against the recorded insert outcomes, and return the audits by node."""
    return {name: stopped.audit(node.ask(stopped.written)) for name, node in cluster.nodes.items()}


def _loads(stage: Stage) -> Work:
    """Set up the workload of bulk loads, large enough to be streamed and prepared by reference. Each must be atomic."""
    stage.make("CREATE TABLE loaded (n BIGINT, id BIGINT, pad VARCHAR) SHARD BY HASH (id)")
    sql = f"INSERT INTO loaded SELECT ?, range, md5(range::VARCHAR) FROM range({_LOADED_ROWS})"
    told: list[Told] = []

    def work(over: threading.Event) -> Audit:
        with closing(Roaming(list(stage.urls.values()), 0.0)) as session:
            while not over.wait(_LOAD_PAUSE_S):
                told.append(inserts.attempt(partial(session.execute, sql, [len(told)])))
        return audit

    def audit() -> tuple[str, list[str]]:
        allowed = {Told.ACKNOWLEDGED: {_LOADED_ROWS}, Told.REFUSED: {0}, Told.UNKNOWN: {0, _LOADED_ROWS}}
        wrong = []
        for name, node in stage.cluster.nodes.items():
            counts = dict(node.ask("SELECT n, count(*) FROM loaded GROUP BY n"))
            wrong += [
                f"{name}: load {n}, {one.name.lower()}, has {counts.get(n, 0)} rows"
                for n, one in enumerate(told)
                if counts.get(n, 0) not in allowed[one]
            ]
        return ", ".join(f"{told.count(one)} {one.name.lower()}" for one in Told), wrong

    return work


def _bank(stage: Stage) -> Work:
    """Set up the money transfer workload: every sum read must be right, and so must each node's final balances."""
    bank.make_accounts(stage.make, _ACCOUNTS)
    if stage.has_foreign_keys:
        for column in ("source", "target"):
            stage.make(f"ALTER TABLE ledger ADD FOREIGN KEY ({column}) REFERENCES account")
    books, lock = bank.Books(), threading.Lock()

    def report(line: str) -> None:
        with lock:
            books.take(" ".join(line.split()))

    def work(over: threading.Event) -> Audit:
        store = Remote(list(stage.urls.values()), PATIENCE_S)
        bank.work_until(over, store, bank.Settings(stage.seconds, 0, _ACCOUNTS, seed=stage.seed), 1, report)
        store.close()
        return audit

    def audit() -> tuple[str, list[str]]:
        for name, node in stage.cluster.nodes.items():
            books.wrong += [f"{name}: {line}" for line in bank.audit(node.ask, _ACCOUNTS, books.acknowledged)]
        done = f"{len(books.acknowledged)} transfers acknowledged, {books.retries} retried, {books.reads} sums read"
        return done, books.wrong

    return work


def _lists(stage: Stage) -> Work:
    """Set up the list-append workload, whose history of SERIALIZABLE transactions must be strictly serializable."""
    count = int(stage.seconds * _TRANSACTIONS_PER_S)
    settings = runner.Settings(Level.SERIALIZABLE, transactions=count, sessions=6, seed=stage.seed)
    runner.make_lists(stage.make, settings)
    if stage.has_foreign_keys:
        ((last,),) = stage.make("SELECT max(k) FROM lists")
        stage.make("CREATE TABLE list_keys (id BIGINT PRIMARY KEY, k BIGINT UNIQUE)")
        stage.make(f"INSERT INTO list_keys SELECT -range, range FROM range({last} + 3)")
        stage.make("ALTER TABLE lists ADD FOREIGN KEY (k) REFERENCES list_keys (k)")

    def work(over: threading.Event) -> Audit:
        store = Remote(list(stage.urls.values()), PATIENCE_S)
        try:
            found = runner.run_transactions(store, settings, lambda _: None, over)
        finally:
            store.close()
        return lambda: audit(found)

    def audit(found: runner.Run) -> tuple[str, list[str]]:
        report = check(found.history, real_time=True)
        single = check(runner.atomic_reads(found.history), real_time=True)
        return f"{report}, retried {found.retried}", [
            str(one) for one in (*report.anomalies, *single.anomalies)
        ]

    return work


def _keys(stage: Stage) -> Work:
    """Set up the workload that races for unique values and parent rows. No query may see a duplicate or an orphan."""
    for table, clause in keys.TABLES.items():
        stage.make(f"CREATE TABLE {table} {clause if clause == 'REFERENCE' else ''}")
    for sql in keys.ROWS:
        stage.make(sql)
    wrong: list[str] = []

    def write(execute: Execute, changes: list[str]) -> None:
        for sql in changes:
            execute(sql)

    def look(execute: Execute) -> None:
        wrong.extend(map(str, execute(keys.BROKEN)))

    def race(store: Remote, over: threading.Event, number: int) -> Counter[str]:
        execute, chance, outcomes = store.connect(), random.Random(f"{stage.seed} {number}"), Counter[str]()
        while not (over.is_set() or wrong):
            changes = [keys.random_change(chance) for _ in range(chance.randint(1, 3))]
            begin = store.begin(chance.choice(list(Level))) if changes[1:] else None
            error = transaction(execute, begin, partial(write, execute, changes))
            outcomes["committed" if error is None else error.sqlstate] += 1
            error = error or transaction(execute, None, partial(look, execute))
            if error is not None and error.sqlstate not in keys.EXPECTED | LOST:
                wrong.append(f"{error.sqlstate} {error.message} in {begin}: {changes}")
        return outcomes

    def work(over: threading.Event) -> Audit:
        store = Remote(list(stage.urls.values()), PATIENCE_S)
        with closing(store), ThreadPoolExecutor(_KEY_SESSIONS) as pool:
            return partial(audit, sum(pool.map(partial(race, store, over), range(_KEY_SESSIONS)), Counter()))

    def audit(outcomes: Counter[str]) -> tuple[str, list[str]]:
        for node in stage.cluster.nodes.values():
            look(node.ask)
        return str(dict(outcomes.most_common())), wrong

    return work


def _hermitage(stage: Stage) -> Work:
    """Set up the workload of Hermitage scripts, none of which may show an anomaly that its isolation level forbids."""
    stage.make(hermitage.TABLE)
    plays = hermitage.Plays(list(stage.urls.values()), stage.seed)

    def work(over: threading.Event) -> Audit:
        plays.play_until(over)
        return lambda: (str(plays), plays.wrong)

    return work


WORKLOADS: Mapping[str, Callable[[Stage], Work]] = {
    "inserts": _inserts,
    "loads": _loads,
    "bank": _bank,
    "lists": _lists,
    "keys": _keys,
    "hermitage": _hermitage,
}
"""This maps each workload's name to a function that creates its tables and returns its `Work`."""
