"""`duckraft.restore()`: a whole database or cluster as of some moment, out of its archive and into a new directory.

Promises: the archive is only read. Each transaction over groups is in all of them or in none.
Leaves to others: the files (`backup/clusters.py`), making a cluster of them (`replication/founding.py`).
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from functools import partial
from pathlib import Path

from .archive.changes import Changes
from .archive.objects import Objects
from .archive.timeline import BaseBackup, Timeline, timelines
from .backup.clusters import ClusterArchive, Restoration
from .backup.restoring import LATEST, Target, choose, position_of
from .backup.standby.making import make_standby
from .coordination.outline import HOME_NAME, Outline, group_in
from .database import Database
from .errors import DataError
from .gateway.instance import open_instance
from .groups.names import PREFIX, decider_of
from .groups.steps import HOME
from .lazy import dataclass
from .running.opening import open_gateway
from .running.resharding.runner import Runners
from .session import Session
from .sql.moments import moment_us
from .storage import interruption
from .types import quote_string

_TRANSACTION = re.compile(r"[0-9a-f]{16}-[0-9a-f]{4}-[0-9a-f]{8}")
_Place = str | os.PathLike[str]


@dataclass(frozen=True, slots=True)
class Listed:
    """A base backup, which can be brought to any time from its `end_us` up to `until_us`. group: empty for none."""

    timeline: str
    group: str
    base: BaseBackup
    until_us: int


def restore(
    archive: _Place,
    path: _Place,
    *,
    to: str | datetime | None = None,
    before: str | None = None,
    follow: bool = False,
    timeline: str | None = None,
    key_file: _Place | None = None,
    threads: int | None = None,
    memory_limit: str | None = None,
) -> Restoration:
    """Restore into a directory that is missing or empty; the copy has no archive. Raises duckraft.Error.

    to: a time, such as '2026-03-01 12:00' or '10 minutes ago', or the id of the last transaction that is wanted.
    before: that of the first that is not. With neither, all that the archive has. timeline: needed where several have
    the moment. follow: the copy is a standby, which goes on with all that comes into the archive.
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
        return make_standby(
            os.fspath(archive),
            Path(path),
            key_file=key,
            timeline=timeline,
            threads=threads,
            memory_limit=memory_limit,
        )
    objects = Objects.open(os.fspath(archive), key).patient(interruption.check)
    transaction = before if to is None else to if _TRANSACTION.fullmatch(str(to)) else None
    if transaction is not None:
        found, position = position_of(objects, str(transaction), timeline)
        target = Target(position=position) if before is None else _just_before(found, position)
    else:
        target = LATEST if to is None else Target(moment_us(str(to)))
        found, _ = choose(objects, target, timeline)
    settle = partial(_settle, threads=threads, memory_limit=memory_limit)
    return ClusterArchive(found, key).restore(
        Path(path), target, settle, threads=threads, memory_limit=memory_limit
    )


def list_backups(
    archive: _Place, *, timeline: str | None = None, key_file: _Place | None = None
) -> list[Listed]:
    """The base backups of an archive, oldest first, those of groups behind their cluster's. Raises duckraft.Error."""
    key = None if key_file is None else os.fspath(key_file)
    listed = []
    for one in timelines(Objects.open(os.fspath(archive), key)):
        if timeline not in (None, one.name):
            continue
        groups = [
            (name, own) for name, objects in ClusterArchive(one, key).groups() for own in timelines(objects)
        ]
        for name, part in (("", one), *groups):
            reaches = [(base, part.reach(base)) for base in part.bases()]
            listed += [Listed(one.name, name, base, reach.until_us) for base, reach in reaches if reach]
    return listed


def _just_before(timeline: Timeline, position: int) -> Target:
    """By its time, too: groups go on committing, however long ago the commit before it was."""
    _, base = choose(timeline.objects, Target(position=position - 1), timeline.name)
    with Changes(timeline, base.start) as changes:
        time_us = next(one.time_us for one in changes.read() if one.position >= position)
    return Target(time_us - 1, position - 1)


def _settle(path: Path, outline: Outline, threads: int | None, memory_limit: str | None) -> None:
    """End what is prepared over groups as the group that decides has it, as `groups.commits.settle` would."""
    places = {HOME: path / HOME_NAME}
    places |= {
        one.name.lower(): group_in(path, one) for one in outline.groups if group_in(path, one).exists()
    }
    opened = partial(_opened, threads=threads, memory_limit=memory_limit)
    prepared: dict[str, list[str]] = {}
    decided: set[tuple[str, str]] = set()
    for group, place in places.items():
        with opened(place) as session:
            gateway = session.context.gateway
            prepared[group] = [
                name for name in gateway.transactions.prepared.names if name.startswith(PREFIX)
            ]
            if group != HOME and gateway.catalog.table("main", "group_decisions") is not None:
                rows = session.execute("SELECT id FROM group_decisions WHERE is_committed").fetchall()
                decided.update((group, name) for (name,) in rows)
    for group in filter(prepared.get, places):
        with opened(places[group]) as session:
            for name in prepared[group]:
                if name in prepared.get(decider_of(name).lower(), ()):
                    continue  # A user has prepared it, and has yet to decide.
                verb = "COMMIT" if (decider_of(name).lower(), name) in decided else "ROLLBACK"
                session.execute(f"{verb} PREPARED {quote_string(name)}").close()


@contextmanager
def _opened(path: Path, threads: int | None, memory_limit: str | None) -> Iterator[Session]:
    """A session on one part of a cluster. Tasks that move rows need all parts, so they wait."""
    gateway = open_gateway(path, None, partial(open_instance, threads, memory_limit))
    gateway.shared(Runners).close()
    with Database(gateway) as database, database.session() as session:
        yield session
