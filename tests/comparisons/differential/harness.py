"""The harness runs a statement on plain DuckDB and on a sharded database, and reports any difference.

Column names, types and all values are compared, and row order if the caller says that it is deterministic. Floats have
a relative tolerance of 1e-9, since they depend on the order of summation, and NaN equals NaN. A statement must fail on
both sides or on neither, with SQLSTATEs of the same class. The messages may differ. Each possible plan of a statement
is run, and a routed one twice, to test the cached route too.

`corpus.py` and `generator` supply the statements and data, and `layouts.py` the sharding.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Iterator, Mapping
from contextlib import nullcontext
from dataclasses import dataclass
from typing import Any

import duckdb

from duckraft.engine.adapter.duck import translate
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, InternalError
from duckraft.engine.planner.plan import ExchangeKind, Plan
from duckraft.engine.planner.tier import Tier
from duckraft.engine.session import Session
from duckraft.engine.types import Parameters
from tests.engine.planner.distributed.estimates import JOINS, favoring

RELATIVE_TOLERANCE = 1e-9
ROWS_SHOWN = 12
MESSAGE_LENGTH = 400


@dataclass(frozen=True, slots=True)
class PlanMode:
    """This restricts how a session plans and runs a query.

    `tiers` are the allowed plan tiers, or None for all. `joins` is the join strategy that its statistics favor.
    """

    tiers: frozenset[Tier] | None = None
    joins: ExchangeKind | None = None
    binding: str = "attached"


DEFAULT_MODE = "all tiers"
PLAN_MODES: dict[str, PlanMode] = {
    DEFAULT_MODE: PlanMode(),
    "split": PlanMode(frozenset({Tier.GATHER, Tier.SPLIT})),
    "gather": PlanMode(frozenset({Tier.GATHER})),
    "streamed": PlanMode(binding="streamed"),
    "streamed, gather": PlanMode(frozenset({Tier.GATHER}), binding="streamed"),
    **{f"streamed, {strategy}": PlanMode(joins=strategy, binding="streamed") for strategy in JOINS},
    "nodes": PlanMode(binding="nodes"),
}

Row = tuple[Any, ...]


@dataclass(frozen=True, slots=True)
class Statement:
    """A `Statement` is SQL to run on both databases, after the statements in `before`.

    `ordered` means that its row order is deterministic, apart from identical rows.
    """

    sql: str
    parameters: Parameters = None
    ordered: bool = False
    before: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Answer:
    """This is the result of a successful statement: the (name, type) of each column, and the rows in order."""

    columns: tuple[tuple[str, str], ...]
    rows: tuple[Row, ...]

    def __str__(self) -> str:
        head = ", ".join(f"{name} {kind}" for name, kind in self.columns)
        rows = "".join(f"\n    {row!r}" for row in self.rows[:ROWS_SHOWN])
        more = len(self.rows) - ROWS_SHOWN
        return f"{head}{rows}" + (f"\n    … and {more} more" if more > 0 else "")


@dataclass(frozen=True, slots=True)
class Failure:
    """A `Failure` describes a statement's error.

    `sqlstate` is "" if unknown. `crashed` marks an exception that no statement should raise.
    """

    message: str
    sqlstate: str = ""
    crashed: bool = False

    def __str__(self) -> str:
        return f"{'crash' if self.crashed else f'error {self.sqlstate}'}: {self.message}"


Outcome = Answer | Failure


@dataclass(frozen=True, slots=True)
class Mismatch:
    """A `Mismatch` records a statement whose outcome on a sharded database differs from DuckDB's.

    `place` names the layout and shard count, and `way` is a key of `PLAN_MODES`.
    """

    statement: Statement
    place: str
    way: str
    plan: str
    expected: Outcome
    got: Outcome
    difference: str

    def __str__(self) -> str:
        parameters = "" if self.statement.parameters is None else f"\n  with {self.statement.parameters!r}"
        before = "".join(f"\n  {sql};" for sql in self.statement.before)
        return (
            f"{self.difference}{before}\n  {self.statement.sql}{parameters}\n"
            f"  on {self.place}, {self.way} ({self.plan})\n"
            f"  plain DuckDB: {self.expected}\n  duckraft:     {self.got}"
        )


def connect_plain(*, threads: int = 2) -> duckdb.DuckDBPyConnection:
    """Open the oracle: a plain in-memory DuckDB with as many threads as the sharded database under test."""
    return duckdb.connect(":memory:", config={"threads": threads})


def run_plain(connection: duckdb.DuckDBPyConnection, statement: Statement) -> Outcome:
    """Run a statement on plain DuckDB, and return its rows or its error."""
    try:
        for sql in statement.before:
            connection.execute(sql)
        connection.execute(statement.sql, statement.parameters)
        rows = connection.fetchall()
    except duckdb.Error as error:
        return Failure(
            _first_line(error),
            translate(error).sqlstate,
            isinstance(error, (duckdb.InternalException, duckdb.FatalException)),
        )
    columns = tuple((str(item[0]), str(item[1])) for item in connection.description or ())
    return Answer(columns, tuple(rows))


def is_ambiguous_merge(outcome: Outcome) -> bool:
    """Return whether duckraft has rejected a MERGE in which several source rows match one target row.

    DuckDB 2.0.1 picks any of them, so there is no single result to compare with.
    """
    return (
        isinstance(outcome, Failure) and "cannot affect the same target row more than once" in outcome.message
    )


def run_sharded(session: Session, statement: Statement) -> Outcome:
    """Run a statement in a duckraft session, and return its rows or its error."""
    try:
        for sql in statement.before:
            session.execute(sql).close()
        result = session.execute(statement.sql, statement.parameters)
        rows = result.fetchall()
    except InternalError as error:
        return Failure(_first_line(error), error.sqlstate, crashed=True)
    except Error as error:
        return Failure(str(error), error.sqlstate)
    except Exception as error:  # Any other exception is a bug, but the remaining statements should still run.
        return Failure(f"{type(error).__name__}: {_first_line(error)}", crashed=True)
    return Answer(tuple((column.name, column.type) for column in result.columns), tuple(rows))


def _first_line(error: Exception) -> str:
    """Return the start of an error's first line, without the stack trace of DuckDB's internal errors."""
    return str(error).split("\n", maxsplit=1)[0][:MESSAGE_LENGTH]


def difference(expected: Outcome, got: Outcome, *, ordered: bool = False) -> str | None:
    """Describe the first difference between two outcomes in one line, or return None if they match."""
    if isinstance(expected, Failure) or isinstance(got, Failure):
        if isinstance(expected, Failure) and expected.crashed:
            return None  # This is a DuckDB bug, which another plan may or may not hit.
        if isinstance(got, Failure) and got.crashed:
            return "a crash"
        if isinstance(expected, Failure) and isinstance(got, Failure):
            same = not expected.sqlstate or not got.sqlstate or expected.sqlstate[:2] == got.sqlstate[:2]
            return None if same else f"error {got.sqlstate} instead of {expected.sqlstate}"
        return "an error on one side only"
    if expected.columns != got.columns:
        return "other columns"
    if len(expected.rows) != len(got.rows):
        return f"{len(got.rows)} rows instead of {len(expected.rows)}"
    if expected.rows == got.rows and repr(expected.rows) == repr(got.rows):
        return None
    left, right = list(expected.rows), list(got.rows)
    if not ordered:
        if sorted(map(repr, left)) == sorted(map(repr, right)):
            return None
        left.sort(key=_sort_key)
        right.sort(key=_sort_key)
    for number, (one, other) in enumerate(zip(left, right, strict=True), start=1):
        if not _same(one, other):
            place = f"row {number}: " if ordered else ""
            return f"{place}{other!r} instead of {one!r}"
    return None


def _same(left: object, right: object) -> bool:
    """Return whether two values have the same type and are equal, within the tolerance for floats."""
    if type(left) is not type(right):
        return False
    if isinstance(left, float) and isinstance(right, float):
        if math.isnan(left) or math.isnan(right):
            return math.isnan(left) and math.isnan(right)
        return math.isclose(left, right, rel_tol=RELATIVE_TOLERANCE)
    if isinstance(left, (list, tuple)) and isinstance(right, (list, tuple)):
        return len(left) == len(right) and all(map(_same, left, right, strict=True))
    if isinstance(left, dict) and isinstance(right, dict):
        return _same(list(left.items()), list(right.items()))
    return left == right


def _sort_key(row: Row) -> tuple[list[str], list[float]]:
    """Return a sort key for a row that compares floats last, so that rounding errors do not reorder rows."""
    exact: list[str] = []
    floats: list[float] = []
    for value in _flat(row):
        if isinstance(value, float):
            exact.append("float" if math.isfinite(value) else repr(value))
            floats.append(value if math.isfinite(value) else 0.0)
        else:
            exact.append(repr(value))
    return exact, floats


def _flat(value: object) -> Iterator[object]:
    if isinstance(value, Mapping):
        value = list(value.items())
    if isinstance(value, (list, tuple)):
        yield type(value).__name__
        for item in value:
            yield from _flat(item)
    else:
        yield value


class Sharded:
    """This class wraps a sharded database under test.

    `place` describes its layout for messages, and `answers` counts the compared results. `changes` has the writes of
    the open transaction, which are replayed in a new one after an error. It is None outside a transaction.
    """

    def __init__(
        self,
        place: str,
        shards: int,
        *,
        threads: int = 2,
        streams: bool = False,
        database: Database | None = None,
    ) -> None:
        """Open a session on `database`, or on a new in-memory database if that is None.

        With `streams`, fragments are also streamed as if from other nodes, with each join strategy in turn.
        """
        self.place = place
        self.answers = 0
        self.database = database or Database.open(None, shards=shards, threads=threads)
        self.session = self.database.session()
        self.changes: list[Statement] | None = None
        self._streamed = itertools.cycle([name for name in PLAN_MODES if name.startswith("streamed")])
        self._streams = streams

    def close(self) -> None:
        """Close the database."""
        self.database.close()

    def run(self, statements: Iterable[str]) -> None:
        """Run statements that must succeed."""
        for sql in statements:
            self.session.execute(sql).close()

    def begin(self) -> None:
        """Begin a transaction in which all following statements run."""
        self.changes = []
        self.run(["BEGIN"])

    def change(self, statement: Statement) -> Outcome:
        """Run a write and return its outcome. In a transaction, a successful write is recorded for replay."""
        got = self._execute(statement)
        if self.changes is not None and isinstance(got, Answer):
            self.changes.append(statement)
        return got

    def mismatches(self, statement: Statement, expected: Outcome) -> Iterator[Mismatch]:
        """Run a query with each of its possible plans, and yield a `Mismatch` for each unexpected outcome."""
        for way in self._plan_modes(statement):
            found = self.compare(statement, expected, way)
            if found is not None:
                yield found
        self._set_mode(DEFAULT_MODE)

    def compare(self, statement: Statement, expected: Outcome, way: str) -> Mismatch | None:
        """Run a query in one planning mode, and return a `Mismatch`, or None if the outcome is as expected."""
        self._set_mode(way)
        self.answers += 1
        with favoring(PLAN_MODES[way].joins) if PLAN_MODES[way].joins else nullcontext():
            got = self._execute(statement)
            found = difference(expected, got, ordered=statement.ordered)
            if found is None:
                return None
            plan = self._plan(statement)
        plan_text = "no plan" if plan is None else f"{plan.tier} plan: {plan.reason}"
        return Mismatch(statement, self.place, way, plan_text, expected, got, found)

    def _execute(self, statement: Statement) -> Outcome:
        """Run a statement and return its outcome. After an error, restart any transaction and replay its writes."""
        got = run_sharded(self.session, statement)
        if self.changes is not None and isinstance(got, Failure):
            self.run(["ROLLBACK", "BEGIN", *(change.sql for change in self.changes)])
        return got

    def _plan_modes(self, statement: Statement) -> Iterator[str]:
        """Yield the modes that give a query different plans. A routed query is repeated, to use its cached route."""
        self._set_mode(DEFAULT_MODE)
        plan = self._plan(statement)
        yield DEFAULT_MODE
        if plan is None or plan.tier is Tier.LOCAL:
            return
        if plan.tier is Tier.ROUTE:
            yield DEFAULT_MODE
        if self._streams:
            yield next(self._streamed)
            return
        if plan.tier is Tier.GATHER and "; " not in plan.reason:
            # With "; ", the SQL was rewritten before the planner found that nothing can be pushed down.
            return
        if plan.tier is Tier.ROUTE:
            self._set_mode("split")
            without_route = self._plan(statement)
            if without_route is not None and without_route.tier is Tier.SPLIT:
                yield "split"
        yield "gather"

    def _set_mode(self, way: str) -> None:
        """Set the session's allowed plan tiers and binding to those of a named mode."""
        context, allowed = self.session.context, PLAN_MODES[way]
        context.settings.allowed_tiers = allowed.tiers
        context.settings.binding = allowed.binding

    def _plan(self, statement: Statement) -> Plan | None:
        """Return the plan of a statement, or None if planning fails."""
        try:
            return self.session.plan(statement.sql, statement.parameters)
        except Exception:  # Running the statement raises the same error, which is compared then.
            return None
