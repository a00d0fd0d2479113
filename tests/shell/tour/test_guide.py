"""The guide runs and displays each stop of a chapter."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from duckraft.engine.errors import Error
from duckraft.shell.tour.chapters import Chapter, ClusterCommand, TourStep
from duckraft.shell.tour.guide import Guide
from duckraft.shell.tour.page import PlainPage

from .stages import FakeStage


@pytest.fixture
def stage() -> Iterator[Any]:
    with FakeStage() as stage:
        yield stage


def show(stage: Any, *stops: TourStep | ClusterCommand) -> None:
    Guide(stage, PlainPage()).show(1, Chapter("First", "The beginning.", stops))


def test_plans_first_rows_and_times_are_shown(stage: Any, capsys: pytest.CaptureFixture[str]) -> None:
    show(
        stage,
        TourStep("A table.", "CREATE TABLE t (a INTEGER) SHARD BY HASH (a) SHARDS 2"),
        TourStep("Its rows.", "SELECT a FROM t", plan=True),
        TourStep("Twenty rows.", "SELECT * FROM range(20)"),
    )
    out = capsys.readouterr().out
    assert "\n1. First\n========\nThe beginning.\n" in out
    assert "  | Gather" in out or "  | Split" in out
    assert "(0 rows, " in out
    assert "   ...\n  (20 rows, " in out


def test_commands_are_shown_with_their_output(stage: Any, capsys: pytest.CaptureFixture[str]) -> None:
    show(stage, ClusterCommand("It begins.", ("up", "--allow-files")))
    assert "  $ duckraft cluster up --allow-files\n  3 nodes ready\n" in capsys.readouterr().out
    assert stage.commands == [("up", "--allow-files")]


def test_a_blocked_statement_is_reported_when_its_session_resumes(
    stage: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    show(
        stage,
        TourStep("", "CREATE TABLE t (a INTEGER PRIMARY KEY) SHARD BY HASH (a) SHARDS 2"),
        TourStep("", "INSERT INTO t VALUES (1), (2)"),
        TourStep("", "BEGIN", who="Ada"),
        TourStep("", "DELETE FROM t WHERE a = 1", who="Ada"),
        TourStep("", "BEGIN", who="Alan"),
        TourStep("", "DELETE FROM t WHERE a = 2", who="Alan"),
        TourStep("", "DELETE FROM t WHERE a = 2", who="Ada", waits=True),
        TourStep("", "DELETE FROM t WHERE a = 1", who="Alan", fails="40P01"),
        TourStep("", "ROLLBACK", who="Alan"),
        TourStep("", "COMMIT", who="Ada"),
        TourStep("", "SELECT count(*) AS left_over FROM t"),
    )
    lines = [line.strip() for line in capsys.readouterr().out.splitlines()]
    assert "(ERROR 40P01: deadlock detected)" in lines
    told = next(at for at, line in enumerate(lines) if line.startswith("(Ada: DELETE 1"))
    assert lines.index("(waiting)") < lines.index("Alan: ROLLBACK;") < told < lines.index("Ada: COMMIT;")
    assert lines[lines.index("left_over") + 2] == "0"


def test_a_statement_is_polled_until_it_returns_the_expected_result(
    stage: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    stage.session().execute("CREATE SEQUENCE s")
    show(stage, TourStep("", "SELECT 'try ' || nextval('s') AS n", until="try 3"))
    assert "try 3" in capsys.readouterr().out


def test_an_unexpected_error_ends_the_chapter(stage: Any) -> None:
    with pytest.raises(Error, match="missing"):
        show(stage, TourStep("Wrong.", "SELECT * FROM missing", fails="40P01"))
