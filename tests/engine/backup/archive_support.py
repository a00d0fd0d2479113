"""These helpers create databases with an archive, and restore and compare them."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from duckraft.engine.archive.objects import Objects
from duckraft.engine.backup import service
from duckraft.engine.backup.archiver import Archiver
from duckraft.engine.backup.point_in_time import LATEST, Target, choose_base_backup, restore
from duckraft.engine.database import Database
from duckraft.engine.session import Session


def archiver_of(database: Database) -> Archiver:
    return service.archiver_of(database.gateway)


def open_archived(path: Path, *statements: str, shards: int = 2) -> Database:
    """Create a database in `path / "database"`, run the statements, and then start archiving to `path / "archive"`."""
    database = Database.open(path / "database", shards=shards, threads=1)
    with database.session() as session:
        for sql in statements:
            session.execute(sql)
    archiver_of(database).configure(location=str(path / "archive"))
    return database


@contextmanager
def restored(path: Path, target: Target = LATEST, timeline: str | None = None) -> Iterator[Session]:
    """Restore `path / "archive"` to a recovery target, and yield a session on that temporary database."""
    copy = path / "restored"
    restore(
        *choose_base_backup(Objects.open(str(path / "archive")), target, timeline), copy, target, threads=1
    )
    try:
        with Database.open(copy, threads=1) as database:
            yield database.session()
    finally:
        shutil.rmtree(copy)


def rows(session: Session, sql: str) -> list[tuple]:
    return [tuple(row) for row in session.execute(sql).fetchall()]


def contents(session: Session) -> dict[str, object]:
    """Return a database's definitions and roles, and each table's columns, placements and row digest."""
    catalog = session.database.catalog
    found: dict[str, object] = {"definitions": catalog.definitions, "roles": catalog.access.roles}
    for table in catalog.ready_tables():
        digest = (
            f'SELECT count(*), sum(hash(CAST(one AS VARCHAR))) FROM "{table.schema}"."{table.name}" AS one'
        )
        found[f"{table.schema}.{table.name}"] = table.columns, table.placements, rows(session, digest)
    return found


@contextmanager
def archive_unavailable(path: Path) -> Iterator[None]:
    """Make `path / "archive"` unavailable during the block, as if its disk were unmounted."""
    (path / "archive").rename(path / "away")
    try:
        yield
    finally:
        (path / "away").rename(path / "archive")


def files_in(path: Path) -> dict[Path, bytes]:
    return {file: file.read_bytes() for file in path.rglob("*") if file.is_file()}


def restore_files(path: Path, files: dict[Path, bytes]) -> None:
    """Restore a directory's files to saved contents, like a file system snapshot. Directories are left as they are."""
    for file in files_in(path):
        file.unlink()
    for file, content in files.items():
        file.write_bytes(content)
