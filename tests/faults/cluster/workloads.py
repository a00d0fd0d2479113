"""Workloads run on a cluster while its nodes fail, and check their invariants.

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

from duckraft.engine.types import Row
from tests.faults.isolation import bank, keys, runner
from tests.faults.isolation.checker import check
from tests.faults.isolation.clients import Execute, transaction
from tests.faults.isolation.history import Level

from . import hermitage, inserts
from .batches import Batches
from .clients import NODE_FAILURE_SQLSTATES, ReconnectingSession, RemoteStore
from .groups import Groups
from .inserts import InsertOutcome, Inserts
from .nemesis import Nemesis, Report
from .processes import WAIT_TIMEOUT_S, Cluster

_ACCOUNTS = 32
_KEY_SESSIONS = 4
_LOADED_ROWS, _LOAD_PAUSE_S = 150_000, 0.5
_TRANSACTIONS_PER_S = 400
"""A cluster cannot reach this rate with contending transactions, so the time limit ends the workload."""


@dataclass(frozen=True, slots=True)
class WorkloadContext:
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


type Audit = Callable[[], tuple[str, list[str]]]
"""An `Audit` runs once the cluster is healthy again, and returns a summary line and a list of violations."""
type Work = Callable[[threading.Event], Audit]
"""This function runs a workload until the event is set, and returns its `Audit`."""


def run(stage: WorkloadContext, names: Iterable[str], trouble: Nemesis, tell: Report) -> list[str]:
    """Run the named workloads until time is up, the faults are over or one fails, and return the violations."""
    works = {name: WORKLOADS[name](stage) for name in names}
    with ThreadPoolExecutor(len(works)) as pool, trouble:
        running = {name: pool.submit(work, trouble.over) for name, work in works.items()}
        for one in running.values():
            one.add_done_callback(lambda _: trouble.over.set())
        trouble.over.wait(stage.seconds)
    tell(str(trouble))
    violations = []
    for name, one in running.items():
        done, found = one.result()()
        tell(f"{name}: {done}")
        violations += [f"{name}: {line}" for line in found]
    return violations


def _inserts(context: WorkloadContext) -> Work:
    """Set up the single-row insert workload: every node must have all acknowledged rows, and no refused ones."""
    context.make(inserts.TABLE)

    def work(stop: threading.Event) -> Audit:
        with Inserts(context.urls) as running:
            stop.wait()
        return lambda: (
            str(running),
            [
                f"{name}: {line}"
                for name, one in audits(context.cluster, running).items()
                for line in one.wrong
            ],
        )

    return work


def audits(cluster: Cluster, stopped: Inserts) -> dict[str, inserts.Audit]:
    """Check each node of a healthy cluster against the recorded insert outcomes, and return the audits by node."""
    return {name: stopped.audit(node.ask(stopped.written)) for name, node in cluster.nodes.items()}


def _loads(context: WorkloadContext) -> Work:
    """Set up the workload of bulk loads, large enough to be streamed and prepared by reference. Each must be atomic."""
    context.make("CREATE TABLE loaded (n BIGINT, id BIGINT, pad VARCHAR) SHARD BY HASH (id)")
    sql = f"INSERT INTO loaded SELECT ?, range, md5(range::VARCHAR) FROM range({_LOADED_ROWS})"
    results: list[InsertOutcome] = []

    def work(stop: threading.Event) -> Audit:
        with closing(ReconnectingSession(list(context.urls.values()), 0.0)) as session:
            while not stop.wait(_LOAD_PAUSE_S):
                results.append(inserts.attempt(partial(session.execute, sql, [len(results)])))
        return audit

    def audit() -> tuple[str, list[str]]:
        allowed = {
            InsertOutcome.ACKNOWLEDGED: {_LOADED_ROWS},
            InsertOutcome.REFUSED: {0},
            InsertOutcome.UNKNOWN: {0, _LOADED_ROWS},
        }
        violations = []
        for name, node in context.cluster.nodes.items():
            counts = dict(node.ask("SELECT n, count(*) FROM loaded GROUP BY n"))
            violations += [
                f"{name}: load {n}, {one.name.lower()}, has {counts.get(n, 0)} rows"
                for n, one in enumerate(results)
                if counts.get(n, 0) not in allowed[one]
            ]
        return ", ".join(f"{results.count(one)} {one.name.lower()}" for one in InsertOutcome), violations

    return work


def _bank(context: WorkloadContext) -> Work:
    """Set up the money transfer workload: every sum read must be right, and so must each node's final balances."""
    bank.make_accounts(context.make, _ACCOUNTS)
    if context.has_foreign_keys:
        for column in ("source", "target"):
            context.make(f"ALTER TABLE ledger ADD FOREIGN KEY ({column}) REFERENCES account")
    books, lock = bank.BankReport(), threading.Lock()

    def report(line: str) -> None:
        with lock:
            books.take(" ".join(line.split()))

    def work(stop: threading.Event) -> Audit:
        store = RemoteStore(list(context.urls.values()), WAIT_TIMEOUT_S)
        bank.work_until(
            stop, store, bank.Settings(context.seconds, 0, _ACCOUNTS, seed=context.seed), 1, report
        )
        store.close()
        return audit

    def audit() -> tuple[str, list[str]]:
        for name, node in context.cluster.nodes.items():
            books.wrong += [f"{name}: {line}" for line in bank.audit(node.ask, _ACCOUNTS, books.acknowledged)]
        done = f"{len(books.acknowledged)} transfers acknowledged, {books.retries} retried, {books.reads} sums read"
        return done, books.wrong

    return work


def _lists(context: WorkloadContext) -> Work:
    """Set up the list-append workload, whose history of SERIALIZABLE transactions must be strictly serializable."""
    count = int(context.seconds * _TRANSACTIONS_PER_S)
    settings = runner.Settings(Level.SERIALIZABLE, transactions=count, sessions=6, seed=context.seed)
    runner.make_lists(context.make, settings)
    if context.has_foreign_keys:
        ((last,),) = context.make("SELECT max(k) FROM lists")
        context.make("CREATE TABLE list_keys (id BIGINT PRIMARY KEY, k BIGINT UNIQUE)")
        context.make(f"INSERT INTO list_keys SELECT -range, range FROM range({last} + 3)")
        context.make("ALTER TABLE lists ADD FOREIGN KEY (k) REFERENCES list_keys (k)")

    def work(stop: threading.Event) -> Audit:
        store = RemoteStore(list(context.urls.values()), WAIT_TIMEOUT_S)
        try:
            found = runner.run_transactions(store, settings, lambda _: None, stop)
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


def _keys(context: WorkloadContext) -> Work:
    """Set up the workload that races for unique values and parent rows. No query may see a duplicate or an orphan."""
    for table, clause in keys.TABLES.items():
        context.make(f"CREATE TABLE {table} {clause if clause == 'REFERENCE' else ''}")
    for sql in keys.ROWS:
        context.make(sql)
    violations: list[str] = []

    def write(execute: Execute, changes: list[str]) -> None:
        for sql in changes:
            execute(sql)

    def look(execute: Execute) -> None:
        violations.extend(map(str, execute(keys.VIOLATIONS_QUERY)))

    def race(store: RemoteStore, stop: threading.Event, number: int) -> Counter[str]:
        execute, rng, outcomes = store.connect(), random.Random(f"{context.seed} {number}"), Counter[str]()
        while not (stop.is_set() or violations):
            changes = [keys.random_write(rng) for _ in range(rng.randint(1, 3))]
            begin = store.begin(rng.choice(list(Level))) if changes[1:] else None
            error = transaction(execute, begin, partial(write, execute, changes))
            outcomes["committed" if error is None else error.sqlstate] += 1
            error = error or transaction(execute, None, partial(look, execute))
            if error is not None and error.sqlstate not in keys.EXPECTED | NODE_FAILURE_SQLSTATES:
                violations.append(f"{error.sqlstate} {error.message} in {begin}: {changes}")
        return outcomes

    def work(stop: threading.Event) -> Audit:
        store = RemoteStore(list(context.urls.values()), WAIT_TIMEOUT_S)
        with closing(store), ThreadPoolExecutor(_KEY_SESSIONS) as pool:
            return partial(audit, sum(pool.map(partial(race, store, stop), range(_KEY_SESSIONS)), Counter()))

    def audit(outcomes: Counter[str]) -> tuple[str, list[str]]:
        for node in context.cluster.nodes.values():
            look(node.ask)
        return str(dict(outcomes.most_common())), violations

    return work


def _hermitage(context: WorkloadContext) -> Work:
    """Set up the workload of Hermitage scripts, none of which may show an anomaly that its isolation level forbids."""
    context.make(hermitage.TABLE)
    plays = hermitage.HermitageRunner(list(context.urls.values()), context.seed)

    def work(stop: threading.Event) -> Audit:
        plays.run_until(stop)
        return lambda: (str(plays), plays.wrong)

    return work


WORKLOADS: Mapping[str, Callable[[WorkloadContext], Work]] = {
    "inserts": _inserts,
    "loads": _loads,
    "batches": Batches,
    "bank": _bank,
    "lists": _lists,
    "keys": _keys,
    "hermitage": _hermitage,
}
"""This maps each workload's name to a function that creates its tables and returns its `Work`."""
