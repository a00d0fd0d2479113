"""A database, its cluster settings and all its groups are restored to one point in time.

No commit is timestamped before its causes (`duckraft.proxy.node.clock_propagation`), so the result is a state that a
crash of all nodes could have left. A time is rejected if a group that has tables does not cover it. The cluster outline
is written last.

`point_in_time.py` restores each database, and `consensus/coordination/outline.py` defines the directory layout.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from .. import interruption
from ..adapter import duck
from ..archive.objects import Objects
from ..archive.timeline import BaseBackup, Timeline, format_time
from ..catalog.store import CatalogStore
from ..consensus.coordination.outline import (
    GROUPS_NAME,
    HOME_NAME,
    OUTLINE_NAME,
    GroupOutline,
    Outline,
    group_in,
)
from ..disk.directory import replace_file
from ..errors import DataError, Error
from ..gateway.services.groups import groups_used
from ..lazy import dataclass
from ..tasks import complete
from ..transactions.distributed.names import PREFIX, decider_of
from ..transactions.distributed.steps import HOME
from .outlines import archived_groups, group_location, outlines_from
from .point_in_time import LATEST, Restored, Target, choose_base_backup, new_directory, restore
from .replay import ReplayPolicy, replay_everything
from .salvage.report import SalvageReport
from .scratch_database import ScratchDatabase

_NOT_COVERED_SQLSTATES = ("22023", "58P01")
"""`choose_base_backup` raises these SQLSTATEs if an archive does not cover the target, or has no base backup."""


@dataclass(frozen=True, slots=True)
class Restoration:
    """This describes a completed restore to the time `time_us`.

    `commits` counts the replayed commits, and `groups` names the restored groups. If the latest time was requested and
    a group's archive ends before the cluster's, `held_back_by` names the group that ends first. `salvage` is the
    report of a restore that was allowed to omit commits.
    """

    path: Path
    timeline: str
    time_us: int
    commits: int
    groups: tuple[str, ...] = ()
    held_back_by: str = ""
    salvage: SalvageReport | None = None


class ClusterArchive:
    """This is one timeline together with the archives of its groups. All methods raise errors.Error."""

    def __init__(
        self, timeline: Timeline, key_file: str | None, policy: ReplayPolicy = replay_everything
    ) -> None:
        self._policy = policy
        self._timeline = timeline
        self._key_file = key_file
        self._ids = archived_groups(timeline)

    def groups(self) -> Iterator[tuple[str, Objects]]:
        """Yield the name and archive of every group that has archived under this timeline."""
        names = {
            group.id: group.name for outline in outlines_from(self._timeline, 0) for group in outline.groups
        }
        return ((names.get(id_, id_), self._objects(id_)) for id_ in self._ids)

    def restore(
        self,
        path: Path,
        target: Target,
        *,
        threads: int | None = None,
        memory_limit: str | None = None,
    ) -> Restoration:
        """Restore the database, its replication groups and cluster settings to one point in time.

        The directory must be missing or empty. The result has the time reached and the number of commits replayed.
        """
        held_back_by = ""
        if target == LATEST:
            target, held_back_by = self._latest()
        _, base = choose_base_backup(self._timeline.objects, target, self._timeline.name)
        with new_directory(path):
            home = path / HOME_NAME if self._ids else path
            done = restore(
                self._timeline,
                base,
                home,
                target,
                threads=threads,
                memory_limit=memory_limit,
                replay_of=partial(self._policy, ""),
            )
            time_us = target.time_us or done.time_us
            outlines = outlines_from(self._timeline, None if target == LATEST else time_us)
            found = self.restore_groups(home, time_us, outlines, threads, memory_limit)
            names = {group.name.lower() for group in found}
            empty = (group for group in outlines[0].groups if group.name.lower() not in names)
            outline = replace(outlines[0], groups=(*found, *empty))
            if self._ids or outline != Outline():
                replace_file(path / OUTLINE_NAME, outline.encoded())
        commits = sum(part.commits for part in (done, *found.values()))
        return Restoration(
            path, self._timeline.name, time_us, commits, tuple(group.name for group in found), held_back_by
        )

    def restore_groups(
        self,
        home: Path,
        time_us: int,
        outlines: Sequence[Outline],
        threads: int | None,
        memory_limit: str | None,
    ) -> dict[GroupOutline, Restored]:
        """Restore the groups next to a restored metadata group, and resolve their distributed transactions."""
        found = self._groups_at(time_us, outlines, groups_used(CatalogStore(home).load()))
        directories, restored = {HOME: home}, {}
        for group, (timeline, base) in found.items():
            (home.parent / GROUPS_NAME).mkdir(0o700, exist_ok=True)
            directory = directories[group.name.lower()] = group_in(home.parent, group)
            restored[group] = restore(
                timeline,
                base,
                directory,
                Target(time_us),
                threads=threads,
                memory_limit=memory_limit,
                replay_of=partial(self._policy, group.name),
            )
        if self._ids:
            _resolve_prepared(directories, ScratchDatabase(home.parent, threads, memory_limit))
        return restored

    def _latest(self) -> tuple[Target, str]:
        """Return the latest target that all archives cover, and the name of the group that limits it, if any."""
        ends = {}
        for group in outlines_from(self._timeline, None)[0].groups:
            if group.id in self._ids:
                try:
                    ends[group.name] = _end_us(*choose_base_backup(self._objects(group.id), LATEST))
                except Error as error:
                    if (
                        error.sqlstate not in _NOT_COVERED_SQLSTATES
                    ):  # A new group is skipped here. If it has tables, that is reported later.
                        raise
        if not ends:
            return LATEST, ""
        own_us = _end_us(*choose_base_backup(self._timeline.objects, LATEST, self._timeline.name))
        first = min(ends, key=ends.__getitem__)
        return (Target(own_us), "") if own_us <= ends[first] else (Target(ends[first]), first)

    def _groups_at(
        self, time_us: int, outlines: Sequence[Outline], used: set[str]
    ) -> dict[GroupOutline, tuple[Timeline, BaseBackup]]:
        """Return the timeline and base backup from which each replication group can be restored to a time.

        Raises DataError if a group in `used` (lowercase names) has none. A group is recorded shortly after it is
        created, so later cluster configurations are consulted too.
        """
        found: dict[GroupOutline, tuple[Timeline, BaseBackup]] = {}
        for name in sorted(used.union(group.name.lower() for group in outlines[0].groups)):
            named = (group for outline in outlines for group in outline.groups if group.name.lower() == name)
            failures: list[Error] = []
            for group in dict.fromkeys(group for group in named if group.id in self._ids):
                try:
                    found[group] = choose_base_backup(self._objects(group.id), Target(time_us))
                    break
                except Error as error:
                    if error.sqlstate not in _NOT_COVERED_SQLSTATES:
                        raise
                    failures.append(error)
            else:
                if name in used:
                    raise DataError(
                        f'the archive does not have the group "{name}" as of {format_time(time_us)}',
                        sqlstate="22023",
                        detail=next((failure.detail or failure.message for failure in failures), None),
                        hint="Choose a time that all groups cover. See `duckraft restore --list`.",
                    )
        return found

    def _objects(self, id_: str) -> Objects:
        """Open the archive of the replication group with this id."""
        location = group_location(self._timeline.objects.location, self._timeline.name, id_)
        return Objects.open(location, self._key_file).with_retries(interruption.check)


def _resolve_prepared(directories: Mapping[str, Path], scratch: ScratchDatabase) -> None:
    """Commit or roll back the prepared two-phase transactions in restored groups, by the recorded decisions."""
    prepared: dict[str, list[str]] = {}
    decided: set[str] = set()
    for group, directory in directories.items():
        with scratch.opened(directory) as gateway, gateway.flushed_connection() as connection:
            prepared[group] = [
                name for name in gateway.transactions.prepared.names if name.startswith(PREFIX)
            ]
            if group != HOME and gateway.catalog.table("main", "group_decisions") is not None:
                rows = duck.rows(connection, "SELECT id FROM group_decisions WHERE is_committed")
                decided.update(name for (name,) in rows)
    for group in filter(prepared.get, directories):
        with scratch.opened(directories[group]) as gateway, gateway.writing() as transactions:
            for name in prepared[group]:
                # If the deciding group still has it prepared, the user has yet to decide.
                if name not in prepared.get(decider_of(name).lower(), ()):
                    complete(transactions.preparer.end(name, lambda _: True, commits=name in decided))


def _end_us(timeline: Timeline, base: BaseBackup) -> int:
    """Return the latest time to which a base backup can be recovered, in Unix microseconds."""
    reach = timeline.reach(base)
    return base.end_us if reach is None else reach.until_us
