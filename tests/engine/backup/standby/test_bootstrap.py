"""A standby is bootstrapped from an archive."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.backup.standby.bootstrap import make_standby
from duckraft.engine.catalog.catalogs import Catalogs
from duckraft.engine.catalog.model import Catalog
from duckraft.engine.catalog.objects import DistributedTable
from duckraft.engine.errors import DataError, NotSupportedError
from duckraft.shell.restore import restore_command
from tests.engine.backup.standby.pair import Pair, contents, run

TABLE = "CREATE TABLE t SHARD BY HASH (id) AS SELECT range AS id FROM range(9)"


def test_a_new_standby_finds_its_archive_and_key_from_any_directory(
    pair: Pair, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    key = tmp_path / "key"
    key.touch(0o600)
    key.write_text("0123456789abcdef" * 4)
    pair.archiver.configure(location=str(pair.archive), key_file=str(key))
    with monkeypatch.context() as there:
        there.chdir(tmp_path)
        arguments = ["archive", "standby", "--follow", "--key-file", "key"]
        assert restore_command.main(arguments, standalone_mode=False) == 0
    assert "This is a standby" in capsys.readouterr().out
    pair.change(TABLE)
    assert contents(pair.standby) == contents(pair.source)


def test_a_recovery_target_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(DataError, match="recovery target for a standby"):
        duckraft.restore(tmp_path / "archive", tmp_path / "standby", to="1 minute ago", follow=True)


def test_bootstrap_stops_before_a_partially_logged_change(
    pair: Pair, monkeypatch: pytest.MonkeyPatch
) -> None:
    run(pair.source, TABLE)
    pair.archiver.configure(location=str(pair.archive))
    note = Catalogs.note

    def note_and_make(catalogs: Catalogs, catalog: Catalog) -> None:
        note(catalogs, catalog)
        pair.archiver.flush()
        make_standby(str(pair.archive), pair.path, threads=1)

    monkeypatch.setattr(Catalogs, "note", note_and_make)
    run(pair.source, "INSERT INTO t VALUES (9)", "ALTER TABLE t ADD r DOUBLE DEFAULT random()")
    pair.change()
    assert contents(pair.standby) == contents(pair.source)


def test_distributed_tables_are_refused_and_nothing_is_left(pair: Pair) -> None:
    run(pair.source, TABLE)
    pair.archiver.configure(location=str(pair.archive))
    catalog = pair.source.catalog
    far = DistributedTable(replace(catalog.tables["main", "t"], name="far", placements=()), ("g1", "g2"))
    with pair.source.gateway.write_lock:
        pair.source.gateway.catalogs.publish(catalog.with_distributed(far))
    pair.archiver.flush()
    with pytest.raises(NotSupportedError, match="distributed tables"):
        make_standby(str(pair.archive), pair.path, threads=1)
    assert not pair.path.exists()
