"""Base backups upload only changed data, and run concurrently with other work."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest

from duckraft.engine.archive.objects import Objects
from duckraft.engine.backup import base_backups
from duckraft.engine.errors import Error
from tests.engine.backup.archive_support import archiver_of, open_archived, restored, rows


@pytest.mark.slow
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


def test_an_intact_chunk_with_the_wrong_content_is_rejected(tmp_path: Path) -> None:
    with open_archived(tmp_path, "CREATE TABLE t (k INTEGER)") as database:
        timeline = archiver_of(database).timeline()
    piece = timeline.bases()[0].files[0].pieces[1]
    timeline.objects.put(piece.key, bytes(piece.size_bytes))
    with pytest.raises(Error, match="does not match what the backup wrote"), restored(tmp_path):
        pass


@pytest.mark.slow
def test_a_shard_that_always_has_an_open_transaction_is_backed_up(tmp_path: Path) -> None:
    table = "CREATE TABLE t (k INTEGER PRIMARY KEY, v INTEGER) SHARD BY HASH (k)"
    with open_archived(tmp_path, table, "INSERT INTO t VALUES (0, 0), (1, 0)", shards=1) as database:
        turns, done = [threading.Event(), threading.Event()], threading.Event()

        def write(key: int) -> None:
            """Commit once the other session has written, unless that session is blocked from beginning."""
            session = database.session()
            while not done.is_set():
                session.execute("BEGIN")
                session.execute(f"UPDATE t SET v = v + 1 WHERE k = {key}")
                turns[key].clear()
                turns[1 - key].set()
                while not (turns[key].wait(0.01) or done.is_set() or database.gateway.transactions.quiescer):
                    pass
                session.execute("COMMIT")

        writers = [threading.Thread(target=write, args=(key,)) for key in (0, 1)]
        for writer in writers:
            writer.start()
        try:
            turns[0].wait()
            archiver_of(database).back_up()
        finally:
            done.set()
            for writer in writers:
                writer.join()
        expected = rows(database.session(), "FROM t ORDER BY k")
    with restored(tmp_path) as session:
        assert rows(session, "FROM t ORDER BY k") == expected


@pytest.mark.slow
def test_a_slow_store_does_not_block_ddl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with open_archived(tmp_path, "CREATE TABLE t (k INTEGER)", "CREATE MACRO m() AS 1", shards=1) as database:
        session, put, once = database.session(), Objects.put, threading.Lock()

        def slowly(objects: Objects, key: str, data: bytes) -> None:
            if once.acquire(blocking=False):
                session.execute("INSERT INTO t SELECT m()")
                session.execute("DROP MACRO m")
            put(objects, key, data)

        monkeypatch.setattr(Objects, "put", slowly)
        archiver_of(database).back_up(is_whole=True)
    with restored(tmp_path) as session:
        assert rows(session, "FROM t") == [(1,)]
