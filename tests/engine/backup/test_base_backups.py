"""What a base backup sends."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.backup import base_backups
from duckraft.engine.errors import Error
from tests.engine.backup.archived import archiver_of, open_archived, restored, rows


def test_a_later_backup_sends_only_what_has_changed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(base_backups, "PIECE_BYTES", 1 << 18)
    large = "CREATE TABLE large AS SELECT hash(range) AS k, hash(-range) AS v FROM range(600000)"
    with open_archived(tmp_path, large, "CREATE TABLE small (k INTEGER)", shards=1) as database:
        it = archiver_of(database)
        assert it.back_up().new_bytes == 0
        database.session().execute("INSERT INTO small VALUES (1)")
        later, whole = it.back_up(), it.back_up(is_whole=True)
        assert 0 < later.new_bytes < later.size_bytes / 5
        assert whole.new_bytes == whole.size_bytes
    with restored(tmp_path) as session:
        assert rows(session, "SELECT count(*) FROM large, small") == [(600_000,)]


def test_a_piece_that_is_whole_and_another_one_is_refused(tmp_path: Path) -> None:
    with open_archived(tmp_path, "CREATE TABLE t (k INTEGER)") as database:
        timeline = archiver_of(database).timeline()
    piece = timeline.bases()[0].files[0].pieces[1]
    timeline.objects.put(piece.key, bytes(piece.size_bytes))
    with pytest.raises(Error, match="is not what the backup has put there"), restored(tmp_path):
        pass
