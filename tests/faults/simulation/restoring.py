"""This simulation tests point-in-time recovery of the metadata group and replication groups under clock skew.

Each request and response carries its sender's latest timestamp, and no commit gets an earlier one. So the logs up to
any time are causally complete, as after a crash of all nodes, and `two_phase_commit.resolve_in_doubt` resolves the
prepared transactions. The clocks and the commit protocol are the real ones, and the logs are lists.

At every recovery target, each transaction must be in all its groups or none, must be present if it was acknowledged by
then, and must have no sequence value that the metadata group would issue again.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Generator
from dataclasses import dataclass
from enum import Enum, auto

from duckraft.engine.cluster.distributed.connections.step_requests import drive_blocking
from duckraft.engine.errors import OperationalError
from duckraft.engine.transactions.distributed import two_phase_commit
from duckraft.engine.transactions.distributed.steps import (
    HOME,
    AbortIfUndecided,
    Commit,
    End,
    Prepare,
    RecordDecision,
    StepRequest,
)
from duckraft.engine.wal.log_clock import LogClock

from .events import Violation
from .group_model import in_any_order

GROUPS = ("a", "b", "c")
_NODES, _TRANSACTIONS, _CONCURRENCY = 3, 12, 3
_SKEW_US = 5_000
_LOST, _GONE, _JUMPS = 0.05, 0.02, 0.02
"""These are the probabilities of a lost response, a coordinator crash and a clock jump."""


class Bug(Enum):
    """These bugs can be injected, and the simulation must detect each."""

    REQUESTS_TELL_NO_TIME = auto()
    ANSWERS_TELL_NO_TIME = auto()
    PREPARED_IS_ROLLED_BACK = auto()
    PREPARED_IS_COMMITTED = auto()


@dataclass(frozen=True, slots=True)
class Reserve:
    """This request makes the metadata group log that a sequence value was issued."""

    group: str = HOME


@dataclass(frozen=True, slots=True)
class LogRecord:
    """This is a timestamped record that a group has logged for a transaction."""

    time_us: int
    transaction: str
    ask: StepRequest | Reserve


class Simulation:
    """A `Simulation` is one run, which its seed determines."""

    def __init__(
        self, seed: int, bug: Bug | None = None, trace: Callable[[str], None] = lambda _: None
    ) -> None:
        self.counts = Counter[str]()
        self._random, self._bug, self._trace = random.Random(seed), bug, trace
        self._now_us = 10 * _SKEW_US
        processes = [HOME, *GROUPS, *(f"n{number}" for number in range(_NODES))]
        self._skews_us = {name: self._skew_us() for name in processes}
        self._clocks = {
            name: LogClock(lambda name=name: self._now_us + self._skews_us[name]) for name in processes
        }
        self._logs: dict[str, list[LogRecord]] = {name: [] for name in (HOME, *GROUPS)}
        self._changed: dict[str, list[str]] = {}
        self._acknowledged_us: dict[str, int] = {}

    def run(self) -> None:
        """Run interleaved commits, and then check a restore to every logged timestamp. Raises Violation."""
        waiting = [self._transact(f"t{number}") for number in range(_TRANSACTIONS)]
        while waiting:
            self._now_us += self._random.randrange(200)
            if self._random.random() < _JUMPS:
                self._skews_us[self._random.choice(list(self._skews_us))] = self._skew_us()
                self.counts["clock jumped"] += 1
            one = self._random.choice(waiting[:_CONCURRENCY])
            if next(one, True) or self._random.random() < _GONE:
                waiting.remove(one)
        for time_us in sorted({one.time_us for log in self._logs.values() for one in log}):
            self._restore(time_us)

    def _skew_us(self) -> int:
        return self._random.randint(-_SKEW_US, _SKEW_US)

    def _transact(self, transaction: str) -> Generator[None]:
        """Commit a transaction in random groups, yielding between steps so that others can interleave."""
        node = f"n{self._random.randrange(_NODES)}"
        changed = self._changed[transaction] = self._random.sample(
            (HOME, *GROUPS), self._random.randint(1, 3)
        )
        self._ask(node, transaction, Reserve())
        steps = in_any_order(two_phase_commit.commit(transaction, changed), self._random)
        try:
            request = next(steps)
            while True:
                yield
                if self._random.random() < _LOST:
                    self._do(node, transaction, request)
                    self.counts["answer lost"] += 1
                    request = steps.throw(OperationalError("the answer is lost", outcome_known=False))
                else:
                    request = steps.send(self._ask(node, transaction, request))
        except StopIteration:
            self._acknowledged_us[transaction] = self._clocks[node].next_us()
        except OperationalError:
            self.counts["failed"] += 1

    def _ask(self, node: str, transaction: str, request: StepRequest | Reserve) -> bool:
        answer = self._do(node, transaction, request)
        if self._bug is not Bug.ANSWERS_TELL_NO_TIME:
            self._clocks[node].advance_to(self._clocks[request.group].last_us)
        return answer

    def _do(self, node: str, transaction: str, request: StepRequest | Reserve) -> bool:
        clock, log = self._clocks[request.group], self._logs[request.group]
        if self._bug is not Bug.REQUESTS_TELL_NO_TIME:
            clock.advance_to(self._clocks[node].last_us)
        if not isinstance(request, RecordDecision):  # The decision is logged as part of the commit.
            log.append(LogRecord(clock.next_us(), transaction, request))
            self._trace(f"{self._now_us} {log[-1]}")
        return _has(log, transaction, Commit)

    def _restore(self, time_us: int) -> None:
        logs = {name: [one for one in log if one.time_us <= time_us] for name, log in self._logs.items()}
        for transaction, changed in self._changed.items():
            there = [group for group in changed if self._is_committed(logs, group, transaction)]
            if there and there != changed:
                raise Violation(f"at {time_us}, {transaction} is in {there} of {changed}")
            if not there and self._acknowledged_us.get(transaction, time_us + 1) <= time_us:
                raise Violation(f"at {time_us}, {transaction} is lost")
            if there and not _has(logs[HOME], transaction, Reserve):
                raise Violation(f"at {time_us}, {transaction} has a value that is not reserved")
        self.counts["restored"] += 1

    def _is_committed(self, logs: dict[str, list[LogRecord]], group: str, transaction: str) -> bool:
        """Return whether a transaction is committed in a restored group, after resolving it if it is prepared."""
        asked = [one.ask for one in logs[group] if one.transaction == transaction]

        def answer(request: StepRequest) -> bool:
            if isinstance(request, End):
                asked.append(request)
            if self._bug in (Bug.PREPARED_IS_COMMITTED, Bug.PREPARED_IS_ROLLED_BACK):
                return self._bug is Bug.PREPARED_IS_COMMITTED
            return isinstance(request, AbortIfUndecided) and _has(logs[request.group], transaction, Commit)

        prepared = next((one for one in asked if isinstance(one, Prepare)), None)
        if prepared is not None and not any(isinstance(one, End) for one in asked):
            drive_blocking(two_phase_commit.resolve_in_doubt(group, prepared.name), answer)
            self.counts["settled"] += 1
        return any(isinstance(one, Commit) or (isinstance(one, End) and one.commits) for one in asked)


def _has(log: list[LogRecord], transaction: str, kind: type) -> bool:
    return any(one.transaction == transaction and isinstance(one.ask, kind) for one in log)
