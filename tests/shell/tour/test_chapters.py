"""The tour's statements are compared with plain DuckDB on the same data."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from duckraft.shell.cli import tour_command
from duckraft.shell.tour.chapters import DASHBOARD, TourStep, chapters
from duckraft.shell.tour.flights import FlightFiles, find_flights

SHARDS = 3
NO_FILES = FlightFiles({"flights": Path("flights.csv")})


def statements(files: FlightFiles, *beginnings: str) -> list[str]:
    """Return the tour's distinct statements that begin with one of these texts and need no cluster."""
    steps = [step for chapter in chapters(files, SHARDS) for step in chapter.steps]
    found = dict.fromkeys(step.sql for step in steps if isinstance(step, TourStep))
    return [sql for sql in found if sql.startswith(beginnings) and "FROM duckraft." not in sql]


@pytest.fixture(scope="module")
def sharded_and_plain(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Session, Any]]:
    files = find_flights(tmp_path_factory.mktemp("flights"))
    with Database.open(None, shards=SHARDS) as database, duckdb.connect() as plain:
        session = database.session()
        for sql in statements(files, "CREATE", "INSERT", "SET view_rewrite = always"):
            session.execute(sql).close()
        for sql in statements(files, "CREATE TABLE", "INSERT"):
            plain.execute(re.sub(r" SHARD BY.*", "", sql))
        yield session, plain


def test_every_number_that_the_command_line_accepts_is_a_chapter() -> None:
    (option,) = [option for option in tour_command.params if option.name == "chapters"]
    assert (option.type.min, option.type.max) == (1, len(chapters(NO_FILES, SHARDS)))


def test_the_queries_give_the_rows_of_plain_duckdb(sharded_and_plain: tuple[Session, Any]) -> None:
    session, plain = sharded_and_plain
    queries = statements(NO_FILES, "SELECT")
    assert DASHBOARD in queries
    for sql in queries:
        assert session.execute(sql).fetchall() == plain.execute(sql).fetchall()


def test_the_plans_have_the_lines_that_the_tour_shows(sharded_and_plain: tuple[Session, Any]) -> None:
    session, _ = sharded_and_plain
    for step in (step for chapter in chapters(NO_FILES, SHARDS) for step in chapter.steps):
        if isinstance(step, TourStep) and step.plan:
            assert step.plan in str(session.execute(f"EXPLAIN {step.sql}").fetchall())


def test_the_dashboard_reads_all_flights_from_the_rollup(sharded_and_plain: tuple[Session, Any]) -> None:
    session, _ = sharded_and_plain
    assert "incremental views: daily" in str(session.execute(f"EXPLAIN {DASHBOARD}").fetchall())
    assert session.execute(DASHBOARD).fetchall() == [(2013, 336_776, 6.9)]
