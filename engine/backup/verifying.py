"""VERIFY BACKUP: a base backup and the log behind it are restored, opened, and compared with the running database.

Promises: every piece and segment that the restore needs is read and checked. The rows of both databases are compared
as of one position of the log, while commits go on. Of a difference only numbers of rows are told.
Leaves to others: what a checksum covers (`storage/checksum.py`); tables over groups, which have archives of their own.
"""

from __future__ import annotations

from collections.abc import Sequence

from .. import interruption
from ..admin.measurements.checksums import Moment
from ..catalog.model import Catalog
from ..catalog.store import CatalogStore
from ..catalog.uncommitted import locked_names
from ..errors import LogDamagedError, OperationalError, ProgrammingError
from ..gateway.gateway import Gateway
from ..gateway.names import REPLACEMENT
from ..gateway.services.backups import Verification
from ..parser.mentions import identifiers
from ..parser.timestamps import datetime_of
from ..storage.archive.timeline import BaseBackup, Timeline
from ..storage.checksum import Checksums, TablePart
from .archiver import Archiver
from .restoring import Target
from .scratch_database import scratch_place

_SHOWN = 20


def verify(gateway: Gateway, archiver: Archiver, own: Sequence[Timeline], backup: str | None) -> Verification:
    """As `Backups.verify`. own: the timelines of the database, the current one last. Raises errors.Error."""
    timeline, base = _named(own, backup)
    position, expected = None, None
    if timeline == own[-1]:
        position, expected = _running(gateway, archiver)
        archiver.flush()
    with scratch_place(gateway) as place:
        restored = place.restore(timeline, base, Target(position=position))
        unsettled = _unsettled(CatalogStore(place.path).load())
        with place.opened() as past, Moment(past) as moment:
            found = _checksums(moment)
    if expected is not None:
        _compare(base, found, expected, unsettled)
    return Verification(
        backup=base.id,
        result="restored" if expected is None else "same",
        restored_until=datetime_of(restored.time_us),
        commits=restored.commits,
        tables=len({(part.schema, part.table) for part in found}),
        rows=sum(one.rows for one in found.values()),
    )


def _named(own: Sequence[Timeline], backup: str | None) -> tuple[Timeline, BaseBackup]:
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


def _running(gateway: Gateway, archiver: Archiver) -> tuple[int, Checksums]:
    """The checksums of the running database, and the position of the log that they are of."""
    cluster = gateway.cluster
    if cluster is not None:
        own = cluster.own_checksums()
        return own.position, own.checksums
    with gateway.write_lock, archiver.at_rest() as position:
        moment = Moment(gateway)
    with moment:
        return position, _checksums(moment)


def _checksums(moment: Moment) -> Checksums:
    with interruption.woken_by_stop(moment.cancel):
        return moment.checksums()


def _unsettled(catalog: Catalog) -> set[str]:
    """The folded names of tables whose definitions were being changed: opening a database finishes or undoes that."""
    names = set() if catalog.uncommitted is None else set(locked_names(catalog))
    for _, name in catalog.tables:
        if name.endswith(REPLACEMENT):
            names |= {name, name.removesuffix(REPLACEMENT)}
    for _, statements in () if catalog.pending is None else catalog.pending.statements:
        names |= {name for sql in statements for name in identifiers(sql)}
    return names


def _compare(base: BaseBackup, found: Checksums, expected: Checksums, unsettled: set[str]) -> None:
    parts = (part for part in sorted({*found, *expected}) if part.table.lower() not in unsettled)
    differing = [part for part in parts if found.get(part) != expected.get(part)]
    if differing:
        lines = [_difference(part, found, expected) for part in differing[:_SHOWN]]
        raise LogDamagedError(
            f'rows restored from backup "{base.id}" differ from the database',
            detail="\n".join(lines + ["…"] * bool(differing[_SHOWN:])),
            hint="Run BACKUP FULL to back up the current state. In a cluster, run CHECK REPLICAS first.",
        )


def _difference(part: TablePart, found: Checksums, expected: Checksums) -> str:
    restored, running = (f"{one[part].rows} rows" if part in one else "no table" for one in (found, expected))
    told = f"{restored} with different values" if restored == running else f"{restored}, expected {running}"
    return f"{part.schema}.{part.table} on shard {part.shard}: {told}"
