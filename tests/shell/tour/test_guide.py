"""The guide runs and displays each step of a chapter."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from duckraft.engine.errors import Error, OperationalError
from duckraft.shell.tour import guide
from duckraft.shell.tour.chapters import Chapter, ClusterCommand, FinalCheck, StartProducer, Step, TourStep
from duckraft.shell.tour.page import PlainPage

from .stages import TABLE, TOTALS, FakeStage, write_flights


@pytest.fixture
def stage() -> Iterator[Any]:
    with FakeStage() as stage:
        yield stage


def show(stage: Any, *steps: Step) -> None:
    with closing(guide.Guide(stage, PlainPage())) as showing:
        showing.show(1, Chapter("First", "The beginning.", steps))


def test_plans_first_rows_and_times_are_shown(stage: Any, capsys: pytest.CaptureFixture[str]) -> None:
    show(
        stage,
        TourStep("A table.", "CREATE TABLE t (a INTEGER) SHARD BY HASH (a) SHARDS 2"),
        TourStep("Its rows.", "SELECT a FROM t", plan="t: all"),
        TourStep("Twenty rows.", "SELECT * FROM range(20)"),
    )
    out = capsys.readouterr().out
    assert "\n1. First\n========\nThe beginning.\n" in out
    assert [line[:19] for line in out.splitlines() if line.startswith("  | ")] == ["  | t: all 2 shards"]
    assert "(0 rows, " in out
    assert "   ...\n  (20 rows, " in out


def test_commands_are_shown_with_their_output(stage: Any, capsys: pytest.CaptureFixture[str]) -> None:
    show(stage, ClusterCommand("It begins.", ("up", "--allow-files")))
    assert "  $ duckraft cluster up --allow-files\n  3 nodes ready\n" in capsys.readouterr().out
    assert stage.commands == [("up", "--allow-files")]


def test_the_check_passes_if_the_table_has_what_was_acknowledged(
    stage: Any, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    start = StartProducer("", write_flights(tmp_path))
    show(stage, TourStep("", TABLE), start, TourStep("", TOTALS, after_batch=True), FinalCheck("", TOTALS))
    out = capsys.readouterr().out
    assert out.count("new flights acknowledged so far") == 2
    assert "The totals agree" in out


@pytest.mark.parametrize(
    "damage",
    [
        "DELETE FROM flights WHERE carrier = 'AA' AND scheduled < '2014-02-01'",
        "INSERT INTO flights VALUES ('XX', 1, '2014-01-01', 'EWR', NULL)",
    ],
    ids=["lost", "extra"],
)
def test_the_check_fails_if_a_row_differs(stage: Any, tmp_path: Path, damage: str) -> None:
    start = StartProducer("", write_flights(tmp_path))
    steps = (TourStep("", TABLE), start, TourStep("", damage, after_batch=True), FinalCheck("", TOTALS))
    with pytest.raises(Error, match="the table differs from what was acknowledged"):
        show(stage, *steps)


def test_a_statement_that_finds_no_primary_is_retried(stage: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    session = stage.session()

    def refuse_once(sql: str) -> None:
        monkeypatch.undo()
        raise OperationalError("no primary", sqlstate="57P03")

    monkeypatch.setattr(type(session), "execute", staticmethod(refuse_once))
    show(stage, TourStep("", "CREATE TABLE t AS SELECT 42"))
    assert session.execute("FROM t").fetchall() == [(42,)]


def test_a_statement_is_polled_until_it_returns_the_expected_result(
    stage: Any, capsys: pytest.CaptureFixture[str]
) -> None:
    stage.session().execute("CREATE SEQUENCE s")
    show(stage, TourStep("", "SELECT 'try ' || nextval('s') AS n", until="try 3"))
    assert "try 3" in capsys.readouterr().out


def test_an_expected_result_that_never_comes_is_an_error(stage: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(guide, "TIMEOUT_S", 0)
    with pytest.raises(Error, match="no row showed down"):
        show(stage, TourStep("", "SELECT 'up'", until="down"))


def test_an_unexpected_error_ends_the_chapter(stage: Any) -> None:
    with pytest.raises(Error, match="missing"):
        show(stage, TourStep("Wrong.", "SELECT * FROM missing"))
