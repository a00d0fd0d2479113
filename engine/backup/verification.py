"""VERIFY BACKUP restores a base backup and the WAL after it, and compares the result with the running database.

Every piece and segment that the restore needs is read and checked. The databases are compared at one log position while
commits continue. A mismatch reveals only row counts.

`adapter/checksum.py` defines the checksums. Distributed tables have their own archives and are not verified.
"""

from __future__ import annotations

from collections.abc import Sequence

from .. import interruption
from ..adapter.checksum import Checksums, TablePart
from ..admin.measurements.checksums import ChecksumSnapshot
from ..archive.timeline import BaseBackup, Timeline
from ..catalog.model import Catalog
from ..catalog.store import CatalogStore
from ..catalog.uncommitted import locked_names
from ..errors import LogDamagedError, OperationalError, ProgrammingError
from ..gateway.gateway import Gateway
from ..gateway.schema.names import REPLACEMENT
from ..gateway.services.backups import Verification
from ..parser.mentions import identifiers
from ..parser.timestamps import datetime_of
from ..types import fold
from .archiver import Archiver
from .point_in_time import Target
from .scratch_database import scratch_database

_MAX_DIFFERENCES = 20


def verify(gateway: Gateway, archiver: Archiver, own: Sequence[Timeline], backup: str | None) -> Verification:
    """Restore a base backup to a scratch folder, and compare its checksums with the running database's.

    `own` lists the database's timelines, the current one last. A backup of an earlier one is only restored. Raises
    errors.Error.
    """
    timeline, base = _find_backup(own, backup)
    position, expected = None, None
    if timeline == own[-1]:
        position, expected = _live_checksums(gateway, archiver)
        archiver.flush()
    with scratch_database(gateway) as scratch:
        restored = scratch.restore(timeline, base, Target(position=position))
        under_ddl = _tables_under_ddl(CatalogStore(scratch.path).load())
        with scratch.opened() as past, ChecksumSnapshot(past) as snapshot:
            found = _checksums(snapshot)
    if expected is not None:
        _compare(base, found, expected, under_ddl)
    return Verification(
        backup=base.id,
        result="restored" if expected is None else "same",
        restored_until=datetime_of(restored.time_us),
        commits=restored.commits,
        tables=len({(part.schema, part.table) for part in found}),
        rows=sum(checksum.rows for checksum in found.values()),
    )


def _find_backup(own: Sequence[Timeline], backup: str | None) -> tuple[Timeline, BaseBackup]:
    """Return the timeline and base backup of an id, or the newest for None. Raises errors.Error."""
    for timeline in own[-1:] if backup is None else own:
        for id_ in reversed(timeline.base_ids()):
            if backup in (None, id_):
                return timeline, timeline.base(id_)
    if backup is None:
        raise OperationalError(
            "the archive has no base backup yet", sqlstate="55000", hint="Run BACKUP to create one."
        )
    raise ProgrammingError(
        f'backup "{backup}" does not exist', sqlstate="42704", hint="SHOW BACKUPS lists the backups."
    )


def _live_checksums(gateway: Gateway, archiver: Archiver) -> tuple[int, Checksums]:
    """Return a log position and the running database's checksums at that position."""
    cluster = gateway.cluster
    if cluster is not None:
        own = cluster.own_checksums()
        return own.position, own.checksums
    with gateway.write_lock, archiver.commits_paused() as position:
        snapshot = ChecksumSnapshot(gateway)
    with snapshot:
        return position, _checksums(snapshot)


def _checksums(snapshot: ChecksumSnapshot) -> Checksums:
    """Compute a snapshot's table checksums, stopping if the current statement is canceled."""
    with interruption.wake_on_cancel(snapshot.cancel):
        return snapshot.checksums()


def _tables_under_ddl(catalog: Catalog) -> set[str]:
    """Return the lowercase names of tables with DDL in progress, which recovery will finish or roll back."""
    names = set() if catalog.uncommitted is None else set(locked_names(catalog))
    for _, name in catalog.tables:
        if name.endswith(REPLACEMENT):
            names |= {name, name.removesuffix(REPLACEMENT)}
    for _, statements in () if catalog.pending is None else catalog.pending.statements:
        names |= {name for sql in statements for name in identifiers(sql)}
    return names


def _compare(base: BaseBackup, found: Checksums, expected: Checksums, under_ddl: set[str]) -> None:
    """Raise LogDamagedError if restored checksums differ from the live ones, except for `under_ddl` tables."""
    parts = (part for part in sorted({*found, *expected}) if fold(part.table) not in under_ddl)
    differing = [part for part in parts if found.get(part) != expected.get(part)]
    if differing:
        lines = [_difference(part, found, expected) for part in differing[:_MAX_DIFFERENCES]]
        raise LogDamagedError(
            f'rows restored from backup "{base.id}" differ from the database',
            detail="\n".join(lines + ["…"] * bool(differing[_MAX_DIFFERENCES:])),
            hint="Run BACKUP FULL to back up the current state. In a cluster, run CHECK REPLICAS first.",
        )


def _difference(part: TablePart, found: Checksums, expected: Checksums) -> str:
    """Describe a table's checksum mismatch on one shard in one line, revealing only row counts."""
    restored, running = (
        f"{checksums[part].rows} rows" if part in checksums else "no table" for checksums in (found, expected)
    )
    summary = (
        f"{restored} with different values" if restored == running else f"{restored}, expected {running}"
    )
    return f"{part.schema}.{part.table} on shard {part.shard}: {summary}"
