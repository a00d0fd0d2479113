"""`duckraft salvage` and `duckraft restore --salvage` get past a record that commit 49722d13 wrote and cannot replay.

Its table `tagged` got ten rows, and a column of random UUIDs whose backfill is empty. Later one row was updated, one
was inserted, and one transaction deleted a row by its UUID and inserted note 2.
"""

from __future__ import annotations

import json
import shutil

import pyarrow as pa
import pytest

import duckraft
from duckraft.engine.disk.directory import DataDirectory
from duckraft.shell import cli, exit_codes
from tests.released.test_released import unpack


@pytest.fixture(autouse=True)
def unpacked(tmp_path, monkeypatch):
    unpack("unreplayable", tmp_path)
    monkeypatch.chdir(tmp_path)


def check_rows(path):
    with duckraft.connect(path) as copy:
        assert copy.execute("SELECT count(DISTINCT u) FROM tagged").fetchall() == [(11,)]
        assert copy.execute("SELECT n FROM tagged WHERE tags[1] = 'b'").fetchall() == [(1,)]
        assert copy.execute("SELECT id FROM notes ORDER BY id").fetchall() == [(1,), (3,)]


@pytest.mark.parametrize(
    "command",
    ["salvage database copy", pytest.param("restore archive copy --salvage", marks=pytest.mark.slow)],
)
def test_the_copy_lacks_only_what_is_listed_and_the_source_is_unchanged(tmp_path, capsys, command):
    def source_files():
        return {
            path: path.is_file() and path.read_bytes() for path in (tmp_path / command.split()[1]).rglob("*")
        }

    before = source_files()
    assert cli.run(command.split()) == exit_codes.SUCCESS
    assert source_files() == before
    check_rows("copy")
    printed = capsys.readouterr().out
    assert "Table main.tagged: deleted or replaced rows may remain; values may differ in u." in printed
    records = json.loads((tmp_path / "copy/salvage.json").read_text())["records"]
    assert [record["outcome"] for record in records] == ["partial", "partial", "omitted"]
    assert all(f"{record['position']} " in printed for record in records)
    with pa.ipc.open_stream(records[-1]["statements"][-1]["rows_file"]) as omitted:
        assert [tuple(row.values()) for row in omitted.read_all().to_pylist()] == [(2, "omitted")]


@pytest.mark.slow
def test_nothing_is_skipped_by_default_and_the_errors_name_the_record_and_the_command():
    with pytest.raises(duckraft.Error, match=r"WAL record \d+") as opening:
        duckraft.connect("database")
    with pytest.raises(duckraft.Error, match=r"commit at position \d+") as restoring:
        duckraft.restore("archive", "copy")
    assert opening.value.sqlstate == restoring.value.sqlstate == "XX001"
    assert "duckraft salvage" in opening.value.hint
    assert "duckraft restore --salvage" in restoring.value.hint


@pytest.mark.slow
def test_the_other_databases_of_a_server_are_salvaged_too(capsys):
    duckraft.connect("server").close()
    shutil.copytree("database", "server/databases/shop")
    assert cli.run(["salvage", "server", "copy"]) == exit_codes.SUCCESS
    assert "Table main.notes in shop: rows may be missing." in capsys.readouterr().out
    check_rows("copy/databases/shop")


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("salvage database copy", "already open"),
        ("salvage database database/copy", "into itself"),
        ("salvage database archive", "not an empty directory"),
        ("salvage archive copy", "restore --salvage"),
        ("restore archive copy --salvage --follow", "a standby cannot omit commits"),
    ],
)
def test_an_unsuitable_source_or_target_is_refused(tmp_path, capsys, command, message):
    with DataDirectory.open("database", create=False):
        assert cli.run(command.split()) != exit_codes.SUCCESS
    assert message in capsys.readouterr().err
    assert not list(tmp_path.rglob("copy"))
