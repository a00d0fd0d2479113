"""`duckraft restore` and `duckraft.restore()` perform point-in-time recovery."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.archive.changes import Changes, Commit
from duckraft.engine.backup.service import archiver_of
from duckraft.engine.database import Database
from duckraft.shell import cli, exit_codes

Capture = pytest.CaptureFixture[str]


@dataclass(frozen=True)
class Scenario:
    """Rows 1 and 2 existed at `then`. Transaction `mistake` deleted row 1, and another inserted row 3."""

    archive: str
    then: datetime
    mistake: str


@pytest.fixture(scope="module")
def scenario(tmp_path_factory: pytest.TempPathFactory) -> Scenario:
    folder = tmp_path_factory.mktemp("scenario")
    with Database.open(folder / "shop", shards=1) as database, database.session() as session:
        session.execute("CREATE TABLE t (id INTEGER)")
        archiver = archiver_of(database.gateway)
        archiver.configure(location=str(folder / "archive"))
        session.execute("INSERT INTO t VALUES (1), (2)")
        then = datetime.now(UTC)
        for sql in ("BEGIN", "DELETE FROM t WHERE id = 1", "COMMIT", "INSERT INTO t VALUES (3)"):
            session.execute(sql)
        archiver.flush()
        with Changes(archiver.timeline(), archiver.timeline().bases()[0].start) as changes:
            mistake = [one.transaction for one in changes.read() if isinstance(one, Commit)][-2]
    return Scenario(str(folder / "archive"), then, mistake)


def ids_in(path: Path) -> list[int]:
    with duckraft.connect(path) as db:
        return [id_ for (id_,) in db.execute("FROM t ORDER BY id").fetchall()]


@pytest.mark.slow
def test_restore_to_a_time_or_a_transaction(scenario: Scenario, tmp_path: Path, capsys: Capture) -> None:
    for name, options, wanted in (
        ("all", (), [2, 3]),
        ("time", ("--to", scenario.then.isoformat()), [1, 2]),
        ("with", ("--to", scenario.mistake), [2]),
        ("with out", ("--before", scenario.mistake), [1, 2]),
    ):
        assert cli.run(["restore", scenario.archive, str(tmp_path / name), *options]) == exit_codes.SUCCESS
        assert ids_in(tmp_path / name) == wanted
    said = capsys.readouterr().out
    assert f"as of {scenario.then.isoformat(' ', 'microseconds')}" in said
    assert "Archiving is off in the copy" in said
    assert f"duckraft serve '{tmp_path}/with out'" in said


def test_listed_restore_points_can_be_restored(scenario: Scenario, tmp_path: Path, capsys: Capture) -> None:
    assert cli.run(["restore", scenario.archive, "--list"]) == exit_codes.SUCCESS
    _, line = capsys.readouterr().out.splitlines()
    *_, first, last = line.split("  ")
    for to, wanted in ((first, []), (last, [2, 3])):
        assert ids_in(duckraft.restore(scenario.archive, tmp_path / to, to=to).path) == wanted


@pytest.mark.parametrize(
    ("options", "told"),
    [
        (("--to", "2001-01-01"), "does not cover 200"),
        (("--to", "noon"), "invalid point in time"),
        (("--before", "noon"), "no commit for"),
        (("--to", "now", "--before", "x"), "not both"),
        (("--timeline", "x"), 'in timeline "x"'),
        (("--list",), "--list cannot be combined"),
    ],
)
def test_a_failed_restore_is_reported_and_leaves_no_files(
    scenario: Scenario, tmp_path: Path, capsys: Capture, options: tuple[str, ...], told: str
) -> None:
    assert cli.run(["restore", scenario.archive, str(tmp_path / "new"), *options]) != exit_codes.SUCCESS
    assert (told in capsys.readouterr().err, list(tmp_path.iterdir())) == (True, [])


def test_a_restore_never_overwrites_existing_data(
    scenario: Scenario, tmp_path: Path, capsys: Capture
) -> None:
    (tmp_path / "letter").write_text("dear Ada")
    assert cli.run(["restore", scenario.archive, str(tmp_path)]) == exit_codes.NO_DATABASE
    assert ("not an empty directory" in capsys.readouterr().err, (tmp_path / "letter").exists()) == (
        True,
        True,
    )
