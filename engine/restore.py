"""`duckraft.restore()` performs point-in-time recovery of a database or cluster into a new directory.

The archive is only read. A distributed transaction is restored in all of its groups or in none. `backup/clusters.py`
restores the files, and `cluster/replication/bootstrap.py` bootstraps a cluster from them.
"""

from __future__ import annotations

import os
import re
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from . import interruption
from .archive.objects import Objects
from .archive.timeline import BaseBackup, Timeline, timelines
from .backup.clusters import ClusterArchive, Restoration
from .backup.point_in_time import LATEST, Target, choose_base_backup, just_before, position_of
from .backup.replay import ReplayPolicy, replay_everything
from .backup.salvage.salvage import salvage_into
from .backup.standby.bootstrap import make_standby
from .errors import DataError
from .lazy import dataclass
from .parser.timestamps import parse_timestamp_us

_TRANSACTION = re.compile(r"[0-9a-f]{16}-[0-9a-f]{4}-[0-9a-f]{8}")
_Location = str | os.PathLike[str]


@dataclass(frozen=True, slots=True)
class Listed:
    """This describes a base backup that can be recovered to any time from its `end_us` to `until_us`.

    `group` is empty unless the backup belongs to a replication group.
    """

    timeline: str
    group: str
    base: BaseBackup
    until_us: int


def restore(
    archive: _Location,
    path: _Location,
    *,
    to: str | datetime | None = None,
    before: str | None = None,
    follow: bool = False,
    salvage: bool = False,
    timeline: str | None = None,
    key_file: _Location | None = None,
    threads: int | None = None,
    memory_limit: str | None = None,
) -> Restoration:
    """Restore an archive into a missing or empty directory. The copy has no archive. Raises duckraft.Error.

    `to` is a time, such as '2026-03-01 12:00' or '10 minutes ago', or the id of the last transaction to include.
    `before` is the id of the first transaction to exclude. With neither, the whole archive is replayed. `timeline` is
    required if several timelines contain the target. With `follow`, the copy is a standby that keeps replaying the
    archive. With `salvage`, commits that cannot be replayed are omitted with their dependents, and the result lists
    them.
    """
    if to is not None and before is not None:
        raise DataError(
            "cannot specify more than one recovery target",
            sqlstate="22023",
            hint='Specify either "to" or "before".',
        )
    key = None if key_file is None else os.fspath(key_file)
    if follow:
        if to is not None or before is not None:
            raise DataError(
                "cannot specify a recovery target for a standby",
                sqlstate="22023",
                hint='Omit "to" and "before".',
            )
        if salvage:
            raise DataError(
                "a standby cannot omit commits",
                sqlstate="22023",
                hint="Run BACKUP on the source, so that a new standby starts after the commit that fails.",
            )
        return make_standby(
            os.fspath(archive),
            Path(path),
            key_file=key,
            timeline=timeline,
            threads=threads,
            memory_limit=memory_limit,
        )
    objects = Objects.open(os.fspath(archive), key).with_retries(interruption.check)
    found, target = _target(objects, to, before, timeline)

    def copy(policy: ReplayPolicy) -> Restoration:
        return ClusterArchive(found, key, policy).restore(
            Path(path), target, threads=threads, memory_limit=memory_limit
        )

    if not salvage:
        return copy(replay_everything)
    done, report = salvage_into(Path(path), copy, threads, memory_limit)
    return replace(done, salvage=report)


def _target(
    objects: Objects, to: str | datetime | None, before: str | None, timeline: str | None
) -> tuple[Timeline, Target]:
    """Return the timeline and recovery target that the arguments of `restore` select."""
    transaction = before if to is None else to if _TRANSACTION.fullmatch(str(to)) else None
    if transaction is not None:
        found, position = position_of(objects, str(transaction), timeline)
        return found, Target(position=position) if before is None else just_before(found, position)
    target = LATEST if to is None else Target(parse_timestamp_us(str(to)))
    return choose_base_backup(objects, target, timeline)[0], target


def list_backups(
    archive: _Location, *, timeline: str | None = None, key_file: _Location | None = None
) -> list[Listed]:
    """List an archive's base backups, oldest first, the groups' after their cluster's. Raises duckraft.Error."""
    key = None if key_file is None else os.fspath(key_file)
    listed = []
    for history in timelines(Objects.open(os.fspath(archive), key)):
        if timeline not in (None, history.name):
            continue
        groups = [
            (name, own)
            for name, objects in ClusterArchive(history, key).groups()
            for own in timelines(objects)
        ]
        for name, part in (("", history), *groups):
            reaches = [(base, part.reach(base)) for base in part.bases()]
            listed += [Listed(history.name, name, base, reach.until_us) for base, reach in reaches if reach]
    return listed
