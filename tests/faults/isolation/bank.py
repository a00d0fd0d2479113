"""This crash test transfers money between accounts on all shards, sums the balances, and sends SIGKILL at random.

Each round is a process of its own. It opens the database, which runs recovery, audits it, and runs the workload until
it is killed. It reports each transfer after its COMMIT has returned. The audit requires that the total is unchanged,
that each reported transfer is in the ledger, and that the balances match the ledger, so that no transfer is partly
applied.

Rounds are cheap, since they are forked from a process that has imported everything and never opens a database or starts
a thread.
"""

from __future__ import annotations

import os
import random
import select
import shutil
import signal
import tempfile
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from duckraft.engine.errors import Error

from .clients import Execute, Plain, Sharded, Store, transaction
from .history import Level

SHARDS = 8
OPENING_BALANCE = 1000
"""Each account starts with this balance."""

_TABLES = (
    "CREATE TABLE IF NOT EXISTS account (id BIGINT PRIMARY KEY, balance BIGINT NOT NULL) SHARD BY HASH (id)",
    "CREATE TABLE IF NOT EXISTS ledger (id BIGINT PRIMARY KEY, source BIGINT, target BIGINT, amount BIGINT)"
    " SHARD BY HASH (id)",
)
_AUDIT_QUERY = """
    SELECT id, balance, moved FROM account LEFT JOIN
        (SELECT id, sum(amount) AS moved FROM
            (SELECT source AS id, -amount AS amount FROM ledger UNION ALL SELECT target, amount FROM ledger)
         GROUP BY id) USING (id)
    ORDER BY id"""

_STARTUP_TIMEOUT_S = 120.0
_WORKLOAD_TIMEOUT_S = 60.0
_TRANSFERS_MAX = 25
_MAX_KILL_DELAY_S = 0.03

_STARTUP_KILL_SHARE = 0.2
"""This fraction of the rounds is killed while opening the database, or soon after."""

_PAUSE_S = 0.01
"""A reader pauses this long between sums, so that writers get most of the CPU."""


@dataclass(frozen=True, slots=True)
class Settings:
    """The test ends after `seconds` or after `kills` kills. If `kills` is 0, one round lasts the whole time."""

    seconds: float
    kills: int
    accounts: int = 64
    writers: int = 4
    seed: int = 0
    plain: bool = False


@dataclass(frozen=True, slots=True)
class KillPlan:
    """A process is killed `wait_s` after it has reported `transfers` transfers or, if `young`, after it starts."""

    wait_s: float
    transfers: int = 0
    young: bool = False


@dataclass(slots=True)
class BankReport:
    """This holds the results of all rounds. `acknowledged` has the transfers whose COMMIT returned.

    `opening_s` is the latest measured time to open and audit the database.
    """

    acknowledged: set[int] = field(default_factory=set)
    kills: int = 0
    opening_s: float = 1.0
    audits: int = 0
    reads: int = 0
    retries: int = 0
    wrong: list[str] = field(default_factory=list)
    rest: bytes = b""

    def take_all(self, data: bytes) -> None:
        """Record each complete line of the child process's output, and buffer the remainder."""
        *lines, self.rest = (self.rest + data).split(b"\n")
        for line in lines:
            self.take(line.decode())

    def take(self, line: str) -> None:
        """Count one event that the child process reported. An unrecognized line is recorded as a failure."""
        word, _, rest = line.partition(" ")
        match word:
            case "moved":
                self.acknowledged.add(int(rest))
            case "read":
                self.reads += 1
            case "retry":
                self.retries += 1
            case "audited":
                self.audits += 1
            case _:
                self.wrong.append(line)

    def __str__(self) -> str:
        return (
            f"{self.kills} kills, {len(self.acknowledged)} transfers acknowledged, {self.retries} retried, "
            f"{self.reads} sums read, {self.audits} audits, {len(self.wrong)} wrong"
        )


def run(settings: Settings, tell: Callable[[str], None]) -> BankReport:
    """Start and kill the workload until the time or kill limit, audit once more, and return the results.

    After a failure, the database's files are kept.
    """
    folder = Path(tempfile.mkdtemp(prefix="duckraft-bank-"))
    rng = random.Random(settings.seed)
    books = BankReport()
    end = time.monotonic() + settings.seconds
    round_number = 0
    while not books.wrong and time.monotonic() < end and (books.kills < settings.kills or not round_number):
        round_number += 1
        if not settings.kills:
            kill_plan = KillPlan(settings.seconds)
        elif round_number > 1 and rng.random() < _STARTUP_KILL_SHARE:
            kill_plan = KillPlan(rng.uniform(0, 1.2 * books.opening_s), young=True)
        else:
            kill_plan = KillPlan(rng.uniform(0, _MAX_KILL_DELAY_S), rng.randint(0, _TRANSFERS_MAX))
        _run_round(folder, settings, round_number, books, kill_plan)
        if books.kills % 20 == 0:
            tell(str(books))
    if not books.wrong:
        _run_round(folder, settings, round_number + 1, books, None)
    if books.wrong:
        tell(f"the database is in {folder}")
    else:
        shutil.rmtree(folder)
    return books


def _run_round(
    folder: Path, settings: Settings, round_number: int, books: BankReport, kill_plan: KillPlan | None
) -> None:
    """Fork a process that runs the workload, and kill it as `kill_plan` says. If `kill_plan` is None, it only
    audits."""
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        os.close(reading)
        _child_main(folder, settings, round_number, books, writing, kill_plan is not None)
    os.close(writing)
    try:
        why = _read_reports(reading, books, kill_plan)
        if why is not None:
            os.kill(child, signal.SIGKILL)
            books.kills += 1
            if why:
                books.wrong.append(f"life {round_number}: {why}")
            while data := os.read(reading, 1 << 16):  # Drain what it wrote before the kill.
                books.rest += data
            books.take_all(b"")
    finally:
        os.close(reading)
        _, status = os.waitpid(child, 0)
    if os.WIFEXITED(status) and os.WEXITSTATUS(status):
        books.wrong.append(f"life {round_number} ended with exit code {os.WEXITSTATUS(status)}")
    elif os.WIFSIGNALED(status) and os.WTERMSIG(status) != signal.SIGKILL:
        books.wrong.append(f"life {round_number} was ended by signal {os.WTERMSIG(status)}")


def _read_reports(reading: int, books: BankReport, kill_plan: KillPlan | None) -> str | None:
    """Record a child process's reports until it exits or must be killed.

    Return None if it exited, "" if its planned kill is due, or a failure message if it timed out.
    """
    started_s = time.monotonic()
    books.rest = b""
    audits, before = books.audits, len(books.acknowledged)
    deadline, late = started_s + _STARTUP_TIMEOUT_S, f"not open after {_STARTUP_TIMEOUT_S:g} s"
    if kill_plan is not None and kill_plan.young:
        deadline, late = started_s + kill_plan.wait_s, ""
    opened = dying = False
    while True:
        ready, _, _ = select.select([reading], [], [], max(0.0, deadline - time.monotonic()))
        if not ready:
            return late
        data = os.read(reading, 1 << 16)
        if not data:
            return None
        books.take_all(data)
        if kill_plan is None or kill_plan.young:
            continue
        if not opened and books.audits > audits:
            opened = True
            books.opening_s = time.monotonic() - started_s
            deadline, late = (
                time.monotonic() + _WORKLOAD_TIMEOUT_S,
                f"no {kill_plan.transfers} transfers in {_WORKLOAD_TIMEOUT_S:g} s",
            )
        if opened and not dying and len(books.acknowledged) - before >= kill_plan.transfers:
            dying = True
            deadline, late = time.monotonic() + kill_plan.wait_s, ""


def _child_main(
    folder: Path, settings: Settings, round_number: int, books: BankReport, writing: int, works: bool
) -> None:
    """In the child process, open and audit the database, run the workload if `works`, and exit without returning."""

    def report(line: str) -> None:
        # A single short write to a pipe is atomic.
        os.write(writing, f"{' '.join(line.split())[:400]}\n".encode())

    status = 1
    try:
        store: Store = Plain(folder / "plain.duckdb") if settings.plain else Sharded(folder / "bank", SHARDS)
        execute = store.connect()
        make_accounts(execute, settings.accounts)
        for line in audit(execute, settings.accounts, books.acknowledged):
            report(line)
        report("audited")
        if works:
            work_until(threading.Event(), store, settings, round_number, report)
        store.close()
        status = 0
    except BaseException as error:
        traceback.print_exc()
        report(f"died: {error}")
    finally:
        os._exit(status)


def make_accounts(execute: Execute, accounts: int) -> None:
    """Create the tables and accounts if they are missing. All accounts are inserted by one statement."""
    for definition in _TABLES:
        execute(definition)
    if execute("SELECT count(*) FROM account") == [(0,)]:
        execute(f"INSERT INTO account SELECT i, {OPENING_BALANCE} FROM range({accounts}) AS numbers (i)")


def audit(execute: Execute, accounts: int, acknowledged: set[int]) -> Iterator[str]:
    """Yield a message for each violation: a missing account, a wrong total, or a partial, lost or duplicate
    transfer."""
    books = execute(_AUDIT_QUERY)
    if len(books) != accounts:
        yield f"accounts: {len(books)} of {accounts} are there"
    total = sum(balance for _, balance, _ in books)
    if total != accounts * OPENING_BALANCE:
        yield f"total: {total} instead of {accounts * OPENING_BALANCE}"
    for number, balance, moved in books:
        if balance != OPENING_BALANCE + (moved or 0):
            yield f"half: account {number} has {balance}, by the ledger {OPENING_BALANCE + (moved or 0)}"
    entries = [number for (number,) in execute("SELECT id FROM ledger")]
    if lost := acknowledged.difference(entries):
        yield f"lost: {len(lost)} acknowledged transfers, such as {min(lost)}"
    if len(entries) != len(set(entries)):
        yield f"twice: {len(entries) - len(set(entries))} transfers are in the ledger more than once"


def work_until(
    stop: threading.Event, store: Store, settings: Settings, round_number: int, report: Callable[[str], None]
) -> None:
    """Run the writer, reader and checkpoint threads until `stop` is set. A thread that fails sets it."""

    def guarded(work: Callable[[random.Random], None], name: str) -> None:
        rng = random.Random(f"{settings.seed} {round_number} {name}")
        try:
            while not stop.is_set():
                try:
                    work(rng)
                except Error as error:
                    if error.sqlstate not in store.retryable(Level.READ_COMMITTED):
                        raise
                    report("retry")
        except BaseException as error:
            traceback.print_exc()
            report(f"{name} failed: {error}")
            stop.set()

    threads = []
    for writer in range(settings.writers):
        teller = _Teller(
            store, settings.accounts, (round_number * settings.writers + writer) * 1_000_000, report
        )
        threads.append(threading.Thread(target=guarded, args=(teller.move, f"writer {writer}")))
    execute, snapshot_reader, checkpointer = store.connect(), store.connect(), store.connect()
    expected = settings.accounts * OPENING_BALANCE

    def sum_once(_: random.Random) -> None:
        stop.wait(_PAUSE_S)
        _expect(execute("SELECT sum(balance) FROM account"), [(expected,)], "one sum", report)

    def sum_twice(_: random.Random) -> None:
        stop.wait(_PAUSE_S)
        found: list[object] = []

        def work() -> None:
            found.append(snapshot_reader("SELECT sum(balance) FROM account"))
            found.append(snapshot_reader("SELECT count(*), sum(amount) FROM ledger"))
            found.append(snapshot_reader("SELECT count(*), sum(amount) FROM ledger"))
            found.append(snapshot_reader("SELECT sum(balance) FROM account"))

        if (error := transaction(snapshot_reader, store.begin(Level.REPEATABLE_READ), work)) is not None:
            if error.sqlstate not in store.retryable(Level.REPEATABLE_READ):
                raise error
            report("retry")
            return
        _expect(found[0], [(expected,)], "sum in a snapshot", report)
        _expect(found[2:], found[1::-1], "second look in a snapshot", report)

    def check_point(rng: random.Random) -> None:
        stop.wait(rng.uniform(0.05, 1.0))
        try:
            checkpointer("CHECKPOINT")
        except Error as error:
            if error.sqlstate != "55006":  # Other transactions kept blocking the checkpoint.
                raise

    others: list[tuple[Callable[[random.Random], None], str]] = [
        (sum_once, "reader 1"),
        (sum_twice, "reader 2"),
    ]
    if not settings.plain:  # DuckDB rejects a CHECKPOINT during concurrent writes.
        others.append((check_point, "checkpoints"))
    for work, name in others:
        threads.append(threading.Thread(target=guarded, args=(work, name)))
    for thread in threads:
        thread.start()
    stop.wait()
    for thread in threads:
        thread.join()


def _expect(found: object, expected: object, what: str, report: Callable[[str], None]) -> None:
    report("read" if found == expected else f"sum: {what} is {found} instead of {expected}")


@dataclass(slots=True)
class _Teller:
    """A teller makes transfers in one session. `number` is the ID of its latest transfer."""

    store: Store
    accounts: int
    number: int
    report: Callable[[str], None]
    execute: Execute = field(init=False)

    def __post_init__(self) -> None:
        self.execute = self.store.connect()

    def move(self, rng: random.Random) -> None:
        """Attempt one random transfer, with a random isolation level and statement order, and report its outcome."""
        source, target = rng.sample(range(self.accounts), 2)
        amount = rng.randint(1, 50)
        self.number += 1
        steps = [("INSERT INTO ledger VALUES (?, ?, ?, ?)", [self.number, source, target, amount])]
        if rng.random() < 0.3:
            both = (
                "UPDATE account SET balance = balance + CASE id WHEN ? THEN -? ELSE ? END WHERE id IN (?, ?)"
            )
            steps.append((both, [source, amount, amount, source, target]))
        else:
            one = "UPDATE account SET balance = balance + ? WHERE id = ?"
            steps += [(one, [-amount, source]), (one, [amount, target])]
        rng.shuffle(steps)

        def work() -> None:
            for sql, parameters in steps:
                self.execute(sql, parameters)

        level = rng.choice(list(Level))
        error = transaction(self.execute, self.store.begin(level), work)
        if error is None:
            self.report(f"moved {self.number}")
        elif error.sqlstate in self.store.retryable(level):
            self.report("retry")
        else:
            raise error
