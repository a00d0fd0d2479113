"""The tour runs as a program."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.shell import cli, exit_codes
from duckraft.shell.tour import run, tour_cluster
from duckraft.shell.tour.chapters import Chapter, ClusterCommand, TourStep
from duckraft.shell.tour.flights import FlightsMissingError
from tests.shell.support import run_process

from .stages import FakeStage

SMALL = (
    Chapter("First", "It starts.", (ClusterCommand("Nodes.", ("up",)),)),
    Chapter("Second", "It loads.", (TourStep("A table.", "CREATE TABLE t AS SELECT 42 AS a"),)),
    Chapter("Third", "It asks.", (TourStep("Its rows.", "SELECT a FROM t"),)),
)


@pytest.fixture
def small_tour(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tour_cluster, "TourCluster", FakeStage)
    monkeypatch.setattr(run, "find_flights", lambda scratch: None)
    monkeypatch.setattr(run, "chapters", lambda files, shards: SMALL)


@pytest.mark.slow
def test_the_tour_on_a_real_cluster_survives_a_crash_prints_plain_text_and_cleans_up(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    done = run_process(
        ["tour", "--shards", "2", "--chapter", "1", "--chapter", "7", "--chapter", "9"], cwd=tmp_path
    )
    assert (done.returncode, done.stderr) == (0, "")
    assert "\x1b" not in done.stdout
    assert "3 nodes ready" in done.stdout
    assert "| down" in done.stdout
    assert "The totals agree" in done.stdout
    assert list(tmp_path.iterdir()) == []


@pytest.mark.usefixtures("small_tour")
@pytest.mark.parametrize(
    ("chosen", "shown", "silent"),
    [
        ((), (1, 2, 3), ()),
        ((3,), (3,), (1, 2)),
        ((3, 1), (1, 3), (2,)),
        ((2,), (2,), (1,)),
    ],
)
def test_a_chapter_gets_its_prerequisites_from_skipped_chapters(
    capsys: pytest.CaptureFixture[str],
    chosen: tuple[int, ...],
    shown: tuple[int, ...],
    silent: tuple[int, ...],
) -> None:
    assert cli.run(["tour", *(f"--chapter={number}" for number in chosen)]) == exit_codes.SUCCESS
    out = capsys.readouterr().out
    assert [number for number in (1, 2, 3) if f"\n{number}. " in out] == list(shown)
    assert [number for number in (1, 2, 3) if f"(running chapter {number} " in out] == list(silent)


@pytest.mark.usefixtures("small_tour")
def test_a_directory_with_something_in_it_is_left_alone(
    capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    (tmp_path / "mine").touch()
    assert cli.run(["tour", "--path", str(tmp_path)]) == exit_codes.USAGE
    assert "is not empty" in capsys.readouterr().err
    assert [path.name for path in tmp_path.iterdir()] == ["mine"]


def test_missing_flight_data_gives_install_instructions(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def missing(scratch: Path) -> None:
        raise FlightsMissingError("install it")

    monkeypatch.setattr(run, "find_flights", missing)
    assert cli.run(["tour"]) == exit_codes.USAGE
    assert capsys.readouterr() == ("", "ERROR: install it\n")


@pytest.mark.usefixtures("small_tour")
def test_a_failed_statement_is_reported_normally(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    bad = (Chapter("Bad", "It fails.", (TourStep("Wrong.", "SELECT * FROM missing"),)),)
    monkeypatch.setattr(run, "chapters", lambda files, shards: bad)
    assert cli.run(["tour"]) == exit_codes.SQL_ERROR
    assert capsys.readouterr().err.startswith("ERROR 42P01: ")
