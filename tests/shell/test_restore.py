"""`duckraft restore`, and `duckraft.restore()` behind it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.backup.service import archiver_of
from duckraft.engine.database import Database
from duckraft.engine.storage.archive.changes import Changes, Commit
from duckraft.shell import cli, exit_codes

Capture = pytest.CaptureFixture[str]


@dataclass(frozen=True)
class Story:
    """Rows 1 and 2 were there `then`; the transaction `mistake` has deleted the first, and another has added 3."""

    archive: str
    then: datetime
    mistake: str


@pytest.fixture(scope="module")
def story(tmp_path_factory: pytest.TempPathFactory) -> Story:
    folder = tmp_path_factory.mktemp("story")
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
    return Story(str(folder / "archive"), then, mistake)


def ids_in(path: Path) -> list[int]:
    with duckraft.connect(path) as db:
        return [id_ for (id_,) in db.execute("FROM t ORDER BY id").fetchall()]


@pytest.mark.slow
def test_it_restores_to_a_time_or_a_transaction(story: Story, tmp_path: Path, capsys: Capture) -> None:
    for name, options, wanted in (
        ("all", (), [2, 3]),
        ("time", ("--to", story.then.isoformat()), [1, 2]),
        ("with", ("--to", story.mistake), [2]),
        ("with out", ("--before", story.mistake), [1, 2]),
    ):
        assert cli.run(["restore", story.archive, str(tmp_path / name), *options]) == exit_codes.SUCCESS
        assert ids_in(tmp_path / name) == wanted
    said = capsys.readouterr().out
    assert f"as of {story.then.isoformat(' ', 'microseconds')}" in said
    assert "Archiving is off in the copy" in said
    assert f"duckraft serve '{tmp_path}/with out'" in said


def test_the_moments_that_it_lists_can_be_restored(story: Story, tmp_path: Path, capsys: Capture) -> None:
    assert cli.run(["restore", story.archive, "--list"]) == exit_codes.SUCCESS
    _, line = capsys.readouterr().out.splitlines()
    *_, first, last = line.split("  ")
    for to, wanted in ((first, []), (last, [2, 3])):
        assert ids_in(duckraft.restore(story.archive, tmp_path / to, to=to).path) == wanted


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
def test_what_cannot_be_restored_is_told_and_leaves_nothing(
    story: Story, tmp_path: Path, capsys: Capture, options: tuple[str, ...], told: str
) -> None:
    assert cli.run(["restore", story.archive, str(tmp_path / "new"), *options]) != exit_codes.SUCCESS
    assert (told in capsys.readouterr().err, list(tmp_path.iterdir())) == (True, [])


def test_nothing_is_restored_over_anything(story: Story, tmp_path: Path, capsys: Capture) -> None:
    (tmp_path / "letter").write_text("dear Ada")
    assert cli.run(["restore", story.archive, str(tmp_path)]) == exit_codes.NO_DATABASE
    assert ("not an empty directory" in capsys.readouterr().err, (tmp_path / "letter").exists()) == (
        True,
        True,
    )
