"""The curated queries match plain DuckDB for every layout, shard count and plan tier.

Each statement runs in every configuration on one layout, and embedded on all layouts, with a shard count that goes
round from layout to layout; `python -m tests.comparisons.differential --corpus` runs every layout with every shard
count.
"""

from __future__ import annotations

from contextlib import closing

import pytest

from duckraft.engine.session import Session

from .corpus import load_plain, load_sharded, setup, statements, themes
from .harness import Answer, Outcome, Statement, connect_plain, difference, run_plain, run_sharded
from .layouts import LAYOUTS, SHARD_COUNTS

MISMATCHES_SHOWN = 8
CORPUS = [each for theme in themes() for each in statements(theme)]

Asked = list[tuple[Statement, Outcome]]


@pytest.fixture(scope="module")
def asked() -> Asked:
    """Return every statement of the corpus with plain DuckDB's result."""
    with closing(connect_plain()) as plain:
        load_plain(plain)
        return [(each, run_plain(plain, each)) for each in CORPUS]


def label(statement: Statement) -> str:
    return " ".join(statement.sql.split()) + (f" with {statement.parameters}" if statement.parameters else "")


def load(session: Session) -> None:
    for sql in setup("mixed", 3):
        session.execute(sql)


@pytest.mark.sql
@pytest.mark.parametrize("number", range(len(CORPUS)), ids=lambda number: label(CORPUS[number]))
def test_a_query_matches_duckdb(number: int, asked: Asked, database_with) -> None:
    statement, expected = asked[number]
    got = run_sharded(database_with(load).session(), statement)
    assert difference(expected, got, ordered=statement.ordered) is None, got


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("shards", SHARD_COUNTS)
@pytest.mark.parametrize("layout", LAYOUTS)
def test_the_corpus_matches_duckdb(layout: str, shards: int, asked: Asked) -> None:
    turn = LAYOUTS.index(layout) + SHARD_COUNTS.index(shards)
    with closing(load_sharded(layout, shards)) as sharded:
        found = [
            str(mismatch)
            for statement, expected in asked[turn % len(SHARD_COUNTS) :: len(SHARD_COUNTS)]
            for mismatch in sharded.mismatches(statement, expected)
        ]
    more = len(found) - MISMATCHES_SHOWN
    shown = "\n".join(found[:MISMATCHES_SHOWN]) + (f"\n… and {more} more" if more > 0 else "")
    assert not found, f"{len(found)} mismatches\n{shown}"


@pytest.mark.slow
def test_every_corpus_statement_is_deterministic_in_duckdb() -> None:
    """A statement with a nondeterministic result would fail at random."""
    with closing(connect_plain()) as plain, closing(connect_plain()) as other:
        load_plain(plain)
        # Rows that were inserted the other way round come the other way round, where no order is asked for.
        load_plain(other, backwards=True)
        open_answers = [
            statement.sql
            for statement in CORPUS
            if difference(run_plain(plain, statement), run_plain(other, statement), ordered=statement.ordered)
        ]
    assert open_answers == []


def test_most_of_the_corpus_runs(asked: Asked) -> None:
    answered = [outcome for _, outcome in asked if isinstance(outcome, Answer)]
    assert len(answered) > 0.9 * len(asked) > 500
