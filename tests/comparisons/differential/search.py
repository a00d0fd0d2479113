"""Queries are fuzzed in rounds, each with one schema, one plain database and a few sharded ones.

The sharded databases take turns, and each statement is compared on every plan tier that it qualifies for. A mismatch is
minimized. A second plain database, with its rows inserted in reverse, shows whether the result is deterministic at all.
If the two plain databases disagree, the generator is at fault.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import astuple, dataclass, replace
from random import Random

import duckdb

from .generator.interleaved_writes import InterleavedWriteMaker
from .generator.schema import BEFORE, Schema, make_schema
from .generator.statements import statements as random_statements
from .harness import (
    DEFAULT_MODE,
    Answer,
    Mismatch,
    Outcome,
    Sharded,
    Statement,
    connect_plain,
    difference,
    is_ambiguous_merge,
    run_plain,
)
from .layouts import LAYOUTS, create_plain, create_statements
from .shrinker import shrink

STATEMENTS_PER_SCHEMA = 1000
DATABASES_PER_SCHEMA = 3
THREADS = 1
"""Each database has this many threads. The tables are so small that more would only contend."""
_SHARD_COUNTS = (1, 2, 3, 3, 3, 8)
STREAMED_SHARE = 0.25
"""This fraction of the sharded databases also streams its fragments."""
SHAPES_BETWEEN_CHANGES = 25
INITIAL_WRITES = 10
"""A transaction begins with this many writes, so that it has written on several shards."""
MAX_ROWS = 4000
"""A larger result is not compared, because it would take as long as many other statements."""

_FINAL_ORDER_BY = re.compile(
    r" ORDER BY (ALL[A-Z ]*?|[0-9][0-9A-Z, ]*?)( (?:LIMIT|OFFSET) [^)]*(?:\(SELECT 2\))?)?$"
)


@dataclass(frozen=True, slots=True)
class Trial:
    """This is the outcome of comparing one generated statement.

    `failed` means that plain DuckDB rejects it. `compared` counts the duckraft results that were compared, and
    `mismatch` is the minimized difference, if any. `undefined` means that DuckDB's result is nondeterministic, so the
    mismatch proves nothing.
    """

    statement: Statement
    failed: bool = False
    compared: int = 0
    mismatch: Mismatch | None = None
    undefined: bool = False


@dataclass(frozen=True, slots=True)
class Tally:
    """A `Tally` counts the outcomes of a fuzzing run.

    `statements` were generated and run on the reference, which rejected `failed` of them. `too_large` were skipped for
    their row count. `answers` counts the duckraft results that were compared, including errors.
    """

    statements: int = 0
    failed: int = 0
    too_large: int = 0
    answers: int = 0
    wrong: int = 0
    undefined: int = 0

    def with_one(self, trial: Trial) -> Tally:
        """Return these counts with one more statement's outcome added."""
        return self + Tally(
            1,
            int(trial.failed),
            int(trial.compared == 0),
            trial.compared,
            int(trial.mismatch is not None and not trial.undefined),
            int(trial.undefined),
        )

    def __add__(self, other: Tally) -> Tally:
        return Tally(*(one + more for one, more in zip(astuple(self), astuple(other), strict=True)))

    def __str__(self) -> str:
        return (
            f"{self.statements} statements ({self.failed} fail on the reference, {self.too_large} have too many rows),"
            f" {self.answers} answers compared, {self.wrong} mismatches, {self.undefined} not fixed"
        )


class Round:
    """A `Round` holds the databases of one seed. `places` are the sharded ones."""

    def __init__(
        self,
        seed: int,
        places: Sequence[tuple[str, int]] | None = None,
        *,
        in_transaction: bool = False,
    ) -> None:
        """Generate the seed's schema, and load it into a plain database and the sharded ones.

        `places` has (layout, shard count) pairs, and is random by default. With `in_transaction`, the tables are
        written and then read in one transaction that never ends.
        """
        self.seed = seed
        self.random = Random(seed)
        self.schema = make_schema(self.random)
        self._closing = ExitStack()
        chosen = places or [
            (self.random.choice(LAYOUTS), self.random.choice(_SHARD_COUNTS))
            for _ in range(DATABASES_PER_SCHEMA)
        ]
        self._plain = self._closing.enter_context(closing(load_plain(self.schema)))
        self._reversed: duckdb.DuckDBPyConnection | None = None
        self._changes = InterleavedWriteMaker(self.schema, self.random)
        self._done: list[str] = []
        self.places: list[Sharded] = []
        for layout, shards in chosen:
            streams = self.random.random() < STREAMED_SHARE
            label = f"{layout}, {shards} shards, seed {seed}"
            sharded = Sharded(label, shards, threads=THREADS, streams=streams)
            self._closing.callback(sharded.close)
            sharded.run(
                [BEFORE, *create_statements(self.schema.tables, layout, shards), *self.schema.inserts]
            )
            sharded.run(self.schema.definitions)
            if in_transaction:
                sharded.begin()
            self.places.append(sharded)
        self._first_changes = INITIAL_WRITES if in_transaction else 0

    def close(self) -> None:
        """Close all databases."""
        self._closing.close()

    def statements(self, count: int) -> Iterator[Trial]:
        """Compare about `count` random queries and occasional writes, and yield their outcomes.

        A mismatch in a write ends the round early.
        """
        generated = turn = 0
        while generated < count:
            if generated < self._first_changes or turn % SHAPES_BETWEEN_CHANGES == SHAPES_BETWEEN_CHANGES - 1:
                generated += 1
                trial = self._change()
                yield trial
                if trial.mismatch is not None:
                    return
                if generated < self._first_changes:
                    continue
            sharded = self.places[turn % len(self.places)]
            for number, statement in enumerate(random_statements(self.schema, self.random)):
                generated += 1
                yield self.attempt(statement, sharded, again=number > 0)
            turn += 1

    def _change(self) -> Trial:
        """Run a random write on all databases, and compare only whether it succeeds. Later queries check its effect."""
        statement = Statement(self._changes.change())
        self._plain.execute("BEGIN")
        expected = run_plain(self._plain, statement)
        outcomes = [(sharded, sharded.change(statement)) for sharded in self.places]
        if any(is_ambiguous_merge(got) for _, got in outcomes):
            self._plain.execute("ROLLBACK")
            return Trial(statement, True, 0)
        failed = not isinstance(expected, Answer)
        self._plain.execute("ROLLBACK" if failed else "COMMIT")
        if not failed:
            self._done.append(statement.sql)
            if self._reversed is not None:
                self._reversed.execute(statement.sql)
        for sharded, got in outcomes:
            sharded.answers += 1
            if isinstance(got, Answer) is failed:
                found = Mismatch(
                    statement,
                    sharded.place,
                    DEFAULT_MODE,
                    "a change",
                    expected,
                    got,
                    "an error on one side only",
                )
                return Trial(statement, failed, len(self.places), found)
        return Trial(statement, failed, len(self.places))

    def attempt(self, statement: Statement, sharded: Sharded, *, again: bool = False) -> Trial:
        """Compare a statement on one sharded database, minimize any mismatch, and return the outcome.

        `again` means that its shape has run before, so only the default plan is tested.
        """
        expected = run_plain(self._plain, statement)
        if isinstance(expected, Answer) and len(expected.rows) > MAX_ROWS:
            return Trial(statement)
        before = sharded.answers
        found = _first_mismatch(sharded, statement, expected, again=again)
        compared = sharded.answers - before
        failed = not isinstance(expected, Answer)
        if found is None:
            return Trial(statement, failed, compared)
        if not self._is_deterministic(statement, expected):
            return Trial(statement, failed, compared, found, undefined=True)
        shrunk = shrink(
            statement, lambda smaller: self._similar_mismatch(smaller, sharded, found) is not None
        )
        return Trial(statement, failed, compared, self._similar_mismatch(shrunk, sharded, found) or found)

    def _similar_mismatch(self, statement: Statement, sharded: Sharded, like: Mismatch) -> Mismatch | None:
        """Return a statement's mismatch if it is deterministic and of the same kind as `like`, and otherwise None."""
        expected = run_plain(self._plain, statement)
        found = _first_mismatch(sharded, statement, expected)
        if (
            found is None
            or _mismatch_kind(found) != _mismatch_kind(like)
            or not self._is_deterministic(statement, expected)
        ):
            return None
        return found

    def _is_deterministic(self, statement: Statement, expected: Outcome) -> bool:
        """Return whether plain DuckDB gives the same result when the tables' rows are in reverse order."""
        if self._reversed is None:
            self._reversed = self._closing.enter_context(closing(load_plain(self.schema, backwards=True)))
            for sql in self._done:
                self._reversed.execute(sql)
        again = run_plain(self._reversed, statement)
        return difference(expected, again, ordered=is_ordered(statement, expected)) is None


def load_plain(schema: Schema, *, backwards: bool = False) -> duckdb.DuckDBPyConnection:
    """Open a plain DuckDB with a schema and its rows. `backwards` reverses the row order of each table."""
    plain = connect_plain(threads=THREADS)
    for sql in (BEFORE, *map(create_plain, schema.tables), *schema.inserts):
        plain.execute(sql)
    if backwards:
        for table in schema.tables:
            plain.execute(f"CREATE TEMP TABLE turned AS FROM {table.name} ORDER BY rowid DESC")
            plain.execute(f"DELETE FROM {table.name}")
            plain.execute(f"INSERT INTO {table.name} FROM turned")
            plain.execute("DROP TABLE turned")
    for sql in schema.definitions:
        plain.execute(sql)
    return plain


def is_ordered(statement: Statement, expected: Outcome) -> bool:
    """Return whether a statement ends with an ORDER BY of all its result columns."""
    found = _FINAL_ORDER_BY.search(statement.sql)
    if found is None or not isinstance(expected, Answer):
        return False
    listed = found.group(1)
    return listed.startswith("ALL") or len(re.findall(r"[0-9]+", listed)) == len(expected.columns)


def _mismatch_kind(mismatch: Mismatch) -> tuple[str, bool]:
    """Return the category of a mismatch without its values, and whether DuckDB ran the statement successfully."""
    difference = mismatch.difference
    rows = " instead of " in difference and not difference.startswith("error ")
    return "other rows" if rows else difference, isinstance(mismatch.expected, Answer)


def _first_mismatch(
    sharded: Sharded, statement: Statement, expected: Outcome, *, again: bool = False
) -> Mismatch | None:
    statement = replace(statement, ordered=is_ordered(statement, expected))
    if again:
        return sharded.compare(statement, expected, DEFAULT_MODE)
    return next(sharded.mismatches(statement, expected), None)


def hunt(
    seed: int,
    *,
    statements: int = STATEMENTS_PER_SCHEMA,
    places: Sequence[tuple[str, int]] | None = None,
    in_transaction: bool = False,
) -> tuple[Tally, list[str]]:
    """Generate and compare the statements of one seed, and return the counts and a report for each mismatch.

    A schema that fails to load is reported too. `Round` describes `places` and `in_transaction`.
    """
    tally, texts = Tally(), []
    try:
        databases = Round(seed, places, in_transaction=in_transaction)
    except Exception as error:  # The other seeds should still run.
        return Tally(wrong=1), [f"seed {seed}: loading fails with {type(error).__name__}: {error}"]
    with closing(databases):
        for trial in databases.statements(statements):
            tally = tally.with_one(trial)
            if trial.mismatch is not None:
                texts.append(f"{'NOT FIXED: ' if trial.undefined else ''}{trial.mismatch}")
    return tally, texts
