"""`python -m tests.released.archives NEW.tar.xz` creates the small archives that later versions must restore.

Add one whenever an archive format changes, and never regenerate an old one.

    embedded/, embedded.moment    of a database that was opened again on the way; a moment before `LATER`
    cluster/, cluster.moment      of a cluster of one node, encrypted with the file `key`
"""

from __future__ import annotations

import sys
import tarfile
import tempfile
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path
from typing import Protocol

from duckraft.engine.database import Database
from duckraft.proxy.client import connect_remote
from tests.faults.cluster.moments import with_files
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Cluster

IN_BASE = (
    "CREATE TYPE mood AS ENUM ('sad', 'glad')",
    "CREATE TABLE person (id INTEGER PRIMARY KEY, name VARCHAR, mood mood, paid DECIMAL(9, 2))"
    " SHARD BY HASH (id) SHARDS 2",
    "INSERT INTO person SELECT i, 'p' || i, 'glad', i / 4 FROM range(20) r(i)",
)
IN_LOG = (
    "CREATE SEQUENCE numbers",
    "CREATE MACRO twice(x) AS 2 * x",
    "CREATE TABLE place (code VARCHAR PRIMARY KEY, n INTEGER DEFAULT nextval('numbers')) REFERENCE",
    "INSERT INTO place (code) VALUES ('at'), ('de')",
    "CREATE TABLE event (id BIGINT, day DATE, tags VARCHAR[]) SHARD BY HASH (id) SHARDS 3",
    "INSERT INTO event SELECT i % 50, DATE '2026-01-01' + (i % 2)::INTEGER, ['a', NULL] FROM range(5000) r(i)",
    "INSERT INTO person VALUES (100, 'new', NULL, 1)",
    "BEGIN",
    "UPDATE person SET paid = paid + 1 WHERE id < 10",
    "DELETE FROM event WHERE id < 10",
    "COMMIT",
    "BEGIN",
    "UPDATE person SET name = 'never'",
    "PREPARE TRANSACTION 'undone'",
    "ROLLBACK PREPARED 'undone'",
    "ALTER TABLE person ADD COLUMN since INTEGER DEFAULT 2026",
    "INSERT INTO person (id, name) VALUES (3, 'changed') ON CONFLICT DO UPDATE SET name = excluded.name, mood = 'sad'",
    "CREATE INDEX by_day ON event (day)",
    "CREATE VIEW glad AS FROM person WHERE mood = 'glad'",
    "CREATE ALERT debts WHEN (SELECT count(*) FROM person WHERE paid < 0) > 0",
    "CREATE ROLE readers",
    "GRANT SELECT ON person TO readers",
)
LATER = (
    "DELETE FROM person WHERE id >= 5",
    "DROP TABLE event",
    "CREATE USER ada PASSWORD 'sesame' IN ROLE readers",
)


class _Session(Protocol):
    def execute(self, sql: str, /) -> object: ...


def _run(session: _Session, statements: Iterable[str]) -> None:
    for sql in statements:
        session.execute(sql)


def _record_restore_point(archive: Path) -> None:
    archive.with_suffix(".moment").write_text(str(datetime.now(UTC)))


def _embedded(scratch: Path, archive: Path) -> None:
    with Database.open(scratch / "data") as database, database.session() as session:
        _run(session, [*IN_BASE, f"SET GLOBAL archive = '{archive}'", *IN_LOG])
    _record_restore_point(archive)
    with Database.open(scratch / "data") as database, database.session() as session:
        _run(session, LATER)


def _cluster(scratch: Path, archive: Path) -> None:
    key = archive.with_name("key")
    key.write_text("made up for the tests, and no secret to anybody\n")
    settings = [f"SET GLOBAL archive_key_file = '{key}'", f"SET GLOBAL archive = '{archive}'"]
    with Cluster(scratch, 1, with_files, failure_timeout="7s") as cluster:
        with (
            connect_remote(cluster["n1"].place.url_for(WAIT_TIMEOUT_S)) as remote,
            remote.session() as session,
        ):
            _run(session, [*IN_BASE, *settings, *IN_LOG])
            _record_restore_point(archive)
            _run(session, LATER)
        cluster["n1"].stop()


def _anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo:
    return member.replace(uid=0, gid=0, uname="", gname="", deep=False)


def main(file: Path) -> None:
    """Write the archives to a file that does not exist yet."""
    with tempfile.TemporaryDirectory() as name:
        scratch, made = Path(name), Path(name) / "made"
        made.mkdir()
        _embedded(scratch, made / "embedded")
        _cluster(scratch, made / "cluster")
        with tarfile.open(file, "x:xz") as packed:
            for path in sorted(made.iterdir()):
                packed.add(path, path.name, filter=_anonymous)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
