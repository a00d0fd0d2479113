"""The runner executes series of statements, searches the responses for secrets, and minimizes each failing series."""

from __future__ import annotations

import os
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import count, islice, repeat
from multiprocessing import get_context
from pathlib import Path

from duckraft.engine.errors import Error
from tests.comparisons.differential.shrinker import candidates

from .guards import disabled_guards
from .protocols import TRANSPORTS, Answer, transport_of
from .statements import Series, Step, make_series
from .world import World, open_world, secrets_in

SERIES_PER_WORLD = 400
MAX_FINDINGS = 12
_REFUSED = frozenset({"42501", "28000"})
_TRIES = 150


@dataclass(frozen=True, slots=True)
class Finding:
    """A finding is a violation, with its series, its transport and the steps that reproduce it."""

    what: str
    series: Series
    road: str
    steps: tuple[Step, ...]
    answer: str

    def __str__(self) -> str:
        head = f"{self.what}: seed {self.series.seed}, series {self.series.number}, {self.series.user} by {self.road}"
        return "\n".join([head, *(f"    {step}" for step in self.steps), f"    -> {self.answer}"])


@dataclass
class Report:
    """`outcomes` counts statements as `succeeded`, `refused` or `failed otherwise`, and `states` by SQLSTATE."""

    statements: int = 0
    granted: int = 0
    outcomes: Counter[str] = field(default_factory=Counter)
    states: Counter[str] = field(default_factory=Counter)
    findings: list[Finding] = field(default_factory=list)
    elapsed_s: float = 0.0

    def count(self, answer: Answer) -> None:
        """Count one statement by its outcome and SQLSTATE."""
        self.statements += 1
        kind = "refused" if answer.state in _REFUSED else "failed otherwise" if answer.state else "succeeded"
        self.outcomes[kind] += 1
        self.states[answer.state] += 1

    def add(self, other: Report) -> None:
        """Merge the counts and findings of another process's report into this one."""
        self.statements += other.statements
        self.granted += other.granted
        self.outcomes += other.outcomes
        self.states += other.states
        self.findings += other.findings

    def __str__(self) -> str:
        shares = ", ".join(
            f"{count:,} {kind} ({100 * count / self.statements:.0f} %)"
            for kind, count in self.outcomes.most_common()
        )
        states = " ".join(f"{state}: {count}" for state, count in self.states.most_common(12) if state)
        return "\n".join(
            [
                f"{self.statements:,} statements in {self.elapsed_s:.0f} s: {shares}",
                f"{self.granted:,} of them with granted names alone; {states}",
                *map(str, self.findings),
                f"{len(self.findings)} findings",
            ]
        )


@dataclass(frozen=True, slots=True)
class Violation:
    """This is a violation that a series exposed at the step with index `at`."""

    what: str
    at: int
    answer: str


def run_steps(
    world: World,
    series: Series,
    steps: Sequence[Step],
    transport: str,
    report: Report | None = None,
    known: Container[str] = (),
) -> Violation | None:
    """Run steps in a new session, restore the database, and return the first violation not in `known`, or None.

    A violation is a leaked secret, an internal error, a denial of granted access, or a forbidden change.
    """
    found: Violation | None = None
    with TRANSPORTS[transport](world, series.user) as client, world.session("boss") as owner:
        owner.begin_with({"lock_timeout": "50ms"})
        for at, step in enumerate(steps):
            if step.by_owner:
                with suppress(Error):
                    owner.execute(step.sql).fetchmany(10)
                continue
            answer = client.send(step.sql)
            if report is not None:
                report.count(answer)
                report.granted += series.is_granted
            what = _violation_in(series, answer)
            if what and what not in known:
                found = Violation(what, at, answer.text[:600])
                break
    changed = world.restore()
    changed = [what for what in changed if what not in known]
    return found or (Violation(changed[0], len(steps) - 1, "") if changed else None)


def _violation_in(series: Series, answer: Answer) -> str:
    secrets = secrets_in(answer.text)
    if secrets:
        return f"shows {', '.join(sorted(secrets))}"
    if answer.state == "XX000":
        return "a bug"
    if series.is_granted and answer.state in _REFUSED:
        return "refuses what is granted"
    return ""


def minimize(world: World, series: Series, transport: str, shown: Violation) -> Finding:
    """Reduce a failing series to fewer and shorter steps that cause the same violation, and return the finding."""
    steps = list(series.steps[: shown.at + 1])
    tries = 0

    def shows(fewer: Sequence[Step]) -> bool:
        nonlocal tries, shown
        tries += 1
        again = run_steps(world, series, fewer, transport)
        if again is None or again.what != shown.what:
            return False
        shown = again
        return True

    if transport != "process" and shows(steps) and run_steps(world, series, steps, "process"):
        transport = "process"
    size = max(1, len(steps) // 2)
    while size and tries < _TRIES:
        for start in range(len(steps) - size, -1, -size):
            fewer = steps[:start] + steps[start + size :]
            if fewer and shows(fewer):
                steps = fewer
        size //= 2
    for place in range(len(steps)):
        steps = _minimize_step(steps, place, shows, _TRIES)
    return Finding(shown.what, series, transport, tuple(steps), shown.answer)


def _minimize_step(
    steps: list[Step], place: int, shows: Callable[[Sequence[Step]], bool], attempts_left: int
) -> list[Step]:
    """Return the steps with the SQL of one shortened as far as still reproduces the violation, in `attempts_left`
    attempts."""
    is_smaller = True
    while is_smaller and attempts_left > 0:
        is_smaller = False
        for text in candidates(steps[place].sql):
            attempts_left -= 1
            if attempts_left <= 0:
                break
            fewer = [*steps[:place], Step(text, steps[place].by_owner), *steps[place + 1 :]]
            if shows(fewer):
                steps, is_smaller = fewer, True
                break
    return steps


def run(seed: int, numbers: Iterable[int], statements: int, taken_out: Sequence[str] = ()) -> Report:
    """Run the numbered series until `statements` statements have run, and return the report.

    The process's working directory is a temporary one meanwhile. `taken_out` names the checks to disable (see
    `guards.py`).
    """
    report = Report()
    begin = time.perf_counter()
    waiting = iter(numbers)
    known: set[str] = set()
    with disabled_guards(taken_out):
        while report.statements < statements and len(report.findings) < MAX_FINDINGS:
            with _world() as world:
                for number in islice(waiting, SERIES_PER_WORLD):
                    _run_one(world, make_series(seed, number), report, known)
                    if report.statements >= statements or len(report.findings) >= MAX_FINDINGS:
                        break
    report.elapsed_s = time.perf_counter() - begin
    return report


def run_alone(series: Series, taken_out: Sequence[str] = ()) -> Violation | None:
    """Run one series against a fresh database, and return its first violation or None."""
    with disabled_guards(taken_out), _world() as world:
        return run_steps(world, series, series.steps, "process")


def _run_one(world: World, series: Series, report: Report, known: set[str]) -> None:
    transport = transport_of(series.number)
    shown = run_steps(world, series, series.steps, transport, report, known)
    if shown is not None:
        known.add(shown.what)
        report.findings.append(minimize(world, series, transport, shown))


def run_parallel(
    seed: int, first: int, statements: int, workers: int, taken_out: Sequence[str] = ()
) -> Report:
    """Distribute the series round robin over `workers` processes, and return their merged report."""
    begin = time.perf_counter()
    if workers == 1:
        return run(seed, count(first), statements, taken_out)
    report = Report()
    with ProcessPoolExecutor(workers, mp_context=get_context("spawn")) as pool:
        for part in pool.map(
            run,
            repeat(seed),
            (range(first + worker, 1 << 60, workers) for worker in range(workers)),
            repeat(statements // workers),
            repeat(taken_out),
        ):
            report.add(part)
    report.elapsed_s = time.perf_counter() - begin
    return report


@contextmanager
def _world() -> Iterator[World]:
    before = Path.cwd()
    with tempfile.TemporaryDirectory() as folder:
        try:
            with open_world(Path(folder)) as world:
                yield world
        finally:
            os.chdir(before)
