"""Rows that are committed in a shard's log, and that DuckDB gets later: sessions and crashes, interleaved by a seed.

A model of the rules, not the engine's own code, whose threads no seed can order. A plain insert is acknowledged when
the log has it durably and it is in the shard's memtable. Who reads, or commits by the general road, has the memtable
flushed first. Wherever a step ends others may take their turn, a flush may fail, and the process may die.

What must hold (anything else raises Violation):
- a reader sees every commit that was acknowledged before it began, also after a crash, and sees it once;
- who sees a commit sees it on all its shards, with all that were acknowledged before that one began;
- DuckDB gets the entries of a log in their order; and nobody waits for ever.

Leaves to others: the WAL (`wal.py`).
"""

from __future__ import annotations

import math
import random
from collections import Counter
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from enum import Enum, auto

from .events import Violation

SHARDS = 3
SESSIONS = 5
STATEMENTS = 6
"""Of each session."""

CRASH_WITHIN = 300
STEPS_MAX = 20_000
"""Who is not through by then waits for ever."""

Steps = Generator[None, None, None]


class Bug(Enum):
    """What is done wrong."""

    SNAPSHOT_WITHOUT_FLUSH = auto()
    """A snapshot of several shards shows what DuckDB happens to have."""
    FLUSH_BEFORE_GATE = auto()
    """Such a snapshot has the memtables flushed before it has the gate, and not again inside."""
    ROWS_LEAVE_EARLY = auto()
    """Rows leave the memtable before DuckDB has committed them."""
    INSERT_PAST_GATE = auto()
    """Rows come into the memtable while a snapshot looks at the shards."""
    COMMIT_OVERTAKES_ROWS = auto()
    """A general commit is applied before the rows that precede it in the log."""
    FLUSH_REPEATED = auto()
    """Rows whose flush was interrupted behind DuckDB's commit are flushed again."""


class FlushError(Exception):
    """A flush has no memory, or is interrupted."""


@dataclass(slots=True, eq=False)
class Commit:
    """began, acknowledged: at which step."""

    shards: Sequence[int]
    began: int
    acknowledged: float = math.inf


class Lock:
    """A mutex for steps."""

    is_held = False

    def take(self) -> Steps:
        """Wait for it."""
        while self.is_held:
            yield
        self.is_held = True

    def give(self) -> None:
        """Let others have it."""
        self.is_held = False


class Gate:
    """As `engine/transactions/gate.py`, without its fairness: commits or snapshots are inside, never both."""

    commits = inside = 0
    is_for_commits = False

    def enter(self, *, commits: bool) -> Steps:
        """Wait until the other kind is out."""
        while self.inside and self.is_for_commits is not commits:
            yield
        self.is_for_commits = commits
        self.inside += 1
        self.commits += commits

    def leave(self) -> None:
        """Let others in."""
        self.inside -= 1


@dataclass(slots=True)
class Shard:
    """log: its first entry has the sequence 1. durable: so many survive a crash. memtable: sequences. rows: the commits
    that DuckDB shows, in the order of the log. file: how many of them the last checkpoint has."""

    log: list[Commit] = field(default_factory=list)
    durable: int = 0
    memtable: list[int] = field(default_factory=list)
    rows: list[Commit] = field(default_factory=list)
    file: int = 0
    mutex: Lock = field(default_factory=Lock)
    flushing: Lock = field(default_factory=Lock)

    def apply(self, sequences: Iterable[int]) -> None:
        """A DuckDB transaction with these entries commits."""
        for sequence in sequences:
            if sequence != len(self.rows) + 1:
                raise Violation(f"DuckDB gets entry {sequence} of a log behind entry {len(self.rows)}")
            self.rows.append(self.log[sequence - 1])

    def reopened(self, kept: int) -> Shard:
        """The shard after a crash, which has left so many entries of its log."""
        shard = Shard(self.log[:kept], kept, rows=self.rows[: self.file], file=self.file)
        shard.apply(range(self.file + 1, kept + 1))
        return shard


class Simulation:
    """A database that crashes, opens again, and then serves every session to its end. bug: a fault to plant."""

    def __init__(self, seed: int, bug: Bug | None = None, trace: Callable[[str], None] | None = None) -> None:
        self.counts: Counter[str] = Counter()
        self._bug = bug
        self._trace = trace
        self._rng = random.Random(seed)
        self._step = 0
        self._commits: list[Commit] = []
        self._shards = [Shard() for _ in range(SHARDS)]
        self._gate = Gate()
        self._may_fail = True

    def run(self) -> None:
        """Live through it all. Raises Violation."""
        self._live(self._rng.randrange(CRASH_WITHIN))
        self._may_fail = False
        if waiting := self._live(STEPS_MAX):
            raise Violation(f"{waiting} sessions wait for ever")

    def _live(self, steps: int) -> int:
        """Serve sessions for so many steps at most, then crash and open again. How many were not through."""
        sessions = [self._session() for _ in range(SESSIONS)]
        last = self._step + steps
        while sessions and self._step < last:
            self._step += 1
            session = self._rng.choice(sessions)
            if next(session, sessions) is sessions:
                sessions.remove(session)
        for session in sessions:
            session.close()
        self._note("crash")
        self._shards = [
            shard.reopened(self._rng.randint(shard.durable, len(shard.log))) for shard in self._shards
        ]
        self._gate = Gate()
        self._check(self._step, {number: shard.rows for number, shard in enumerate(self._shards)})
        return len(sessions)

    def _session(self) -> Steps:
        snapshot = -1
        """How many commits there were when it last took the gate to read."""
        for _ in range(STATEMENTS):
            numbers = sorted(self._rng.sample(range(SHARDS), self._rng.randint(1, 2)))
            what = self._rng.choice(("insert", "insert", "commit", "read", "read", "checkpoint"))
            with suppress(FlushError):
                if what == "insert":
                    yield from self._insert(numbers[0])
                elif what == "commit":
                    yield from self._commit(numbers)
                elif what == "checkpoint":
                    self._shards[numbers[0]].file = len(self._shards[numbers[0]].rows)
                elif len(numbers) > 1:
                    snapshot = yield from self._read_together(numbers, snapshot)
                else:
                    yield from self._read_one(numbers[0])
                self.counts[what] += 1

    def _insert(self, number: int) -> Steps:
        """A plain insert."""
        shard, commit = self._shards[number], self._begin([number])
        yield from shard.mutex.take()
        shard.log.append(commit)
        yield
        shard.durable = len(shard.log)
        yield
        if self._bug is not Bug.INSERT_PAST_GATE:
            yield from self._gate.enter(commits=True)
        shard.memtable.append(shard.durable)
        if self._bug is not Bug.INSERT_PAST_GATE:
            yield
            self._gate.leave()
        shard.mutex.give()
        self._acknowledge(commit)

    def _commit(self, numbers: Sequence[int]) -> Steps:
        """A commit by the general road. It flushes before its entry is logged, while it can still fail."""
        shards, commit = [self._shards[number] for number in numbers], self._begin(numbers)
        with ExitStack() as held:
            for shard in shards:
                yield from shard.mutex.take()
                held.callback(shard.mutex.give)
            if self._bug is not Bug.COMMIT_OVERTAKES_ROWS:
                yield from self._flush(shards)
            for shard in shards:
                shard.log.append(commit)
                shard.durable = len(shard.log)
            yield from self._gate.enter(commits=True)
            for shard in shards:
                yield
                shard.apply([shard.durable])
            self._gate.leave()
        self._acknowledge(commit)

    def _flush(self, shards: Iterable[Shard]) -> Steps:
        """Let DuckDB have what the memtables have by now. It waits for no mutex, and not for the gate."""
        for shard in shards:
            if not shard.memtable:
                continue
            yield from shard.flushing.take()
            try:
                count = len(shard.memtable)  # More may come meanwhile.
                # DuckDB may have some already, whose flush was interrupted.
                known = 0 if self._bug is Bug.FLUSH_REPEATED else len(shard.rows)
                sequences = [sequence for sequence in shard.memtable if sequence > known]
                if self._bug is Bug.ROWS_LEAVE_EARLY:
                    shard.memtable.clear()
                yield
                self._fail_at_times()
                shard.apply(sequences)
                yield
                self._fail_at_times()
                del shard.memtable[:count]
            finally:
                shard.flushing.give()

    def _fail_at_times(self) -> None:
        if self._may_fail and self._rng.random() < 0.05:
            self.counts["failed flush"] += 1
            raise FlushError

    def _read_one(self, number: int) -> Steps:
        began, shard = self._step, self._shards[number]
        yield from self._flush([shard])
        yield
        self._check(began, {number: shard.rows})

    def _read_together(self, numbers: Sequence[int], snapshot: int) -> Generator[None, None, int]:
        """Read shards as of one moment; how many commits there were then. snapshot: how many when it did so last."""
        began, gate = self._step, self._gate
        shards = {number: self._shards[number] for number in numbers}
        if self._bug is not Bug.SNAPSHOT_WITHOUT_FLUSH:
            yield from self._flush(shards.values())  # Most of it while others need not wait.
        if gate.commits == snapshot and not (gate.is_for_commits and gate.inside):
            found = yield from self._look(shards)
            if gate.commits == snapshot:  # Nobody has committed meanwhile: it is one moment without the gate.
                self.counts["read past the gate"] += 1
                self._check(began, found)
                return snapshot
        yield from gate.enter(commits=False)
        try:
            if self._bug not in (Bug.SNAPSHOT_WITHOUT_FLUSH, Bug.FLUSH_BEFORE_GATE):
                yield from self._flush(shards.values())
            found = yield from self._look(shards)
            snapshot = gate.commits
        finally:
            gate.leave()
        self._check(began, found)
        return snapshot

    def _look(self, shards: Mapping[int, Shard]) -> Generator[None, None, dict[int, list[Commit]]]:
        """What DuckDB shows of these shards, one after the other."""
        found: dict[int, list[Commit]] = {}
        for number, shard in shards.items():
            yield
            found[number] = list(shard.rows)
        return found

    def _begin(self, numbers: Sequence[int]) -> Commit:
        self._commits.append(Commit(numbers, self._step))
        return self._commits[-1]

    def _acknowledge(self, commit: Commit) -> None:
        commit.acknowledged = self._step
        self._note(f"the commit of step {commit.began} on shards {commit.shards} is acknowledged")

    def _check(self, began: int, found: Mapping[int, Sequence[Commit]]) -> None:
        """began: when the reader did. found: what it sees, by shard."""
        self._note(f"who began in step {began} reads shards {list(found)}")
        shown = {commit for rows in found.values() for commit in rows}
        latest = max([began, *(commit.began for commit in shown)])
        for number, rows in found.items():
            there = Counter(rows)
            for commit in self._commits:
                is_due = commit in shown or commit.acknowledged <= latest
                if number in commit.shards and is_due and there[commit] != 1:
                    raise Violation(
                        f"the commit of step {commit.began} is {there[commit]} times on shard {number}"
                    )

    def _note(self, what: str) -> None:
        if self._trace is not None:
            self._trace(f"{self._step:5} {what}")
