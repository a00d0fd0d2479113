"""A database as it was at some moment, with the settings of its cluster and all its groups, in a new directory.

All are taken to one time. No commit has an earlier one than what has caused it (`duckraft.proxy.node.carried_time`), so
that is a state which a crash of all nodes could have left.
Promises: a moment that a group with tables does not have is refused. The outline is written last.
Leaves to others: each database (`restoring.py`), how they lie (`consensus/coordination/outline.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from .. import interruption
from ..catalog.store import CatalogStore
from ..consensus.coordination.outline import (
    GROUPS_NAME,
    HOME_NAME,
    OUTLINE_NAME,
    GroupOutline,
    Outline,
    group_in,
)
from ..errors import DataError, Error
from ..gateway.services.groups import groups_used
from ..lazy import dataclass
from ..storage import duck
from ..storage.archive.objects import Objects
from ..storage.archive.timeline import BaseBackup, Timeline, shown
from ..storage.directory import replace_file
from ..tasks import complete
from ..transactions.distributed.names import PREFIX, decider_of
from ..transactions.distributed.steps import HOME
from .outlines import archived_groups, group_location, outlines_from
from .restoring import LATEST, Restored, Target, choose, new_directory, restore
from .scratch_database import ScratchPlace

_NOT_THERE = ("22023", "58P01")
"""What `choose` says of a moment that an archive does not have, and of one without a base backup."""


@dataclass(frozen=True, slots=True)
class Restoration:
    """What was restored. time_us: the moment. commits: how many the logs have brought.

    groups: those whose databases are there, by name. held_back_by: the group whose archive ends first, if the latest
    moment was asked for and the cluster's own goes on.
    """

    path: Path
    timeline: str
    time_us: int
    commits: int
    groups: tuple[str, ...] = ()
    held_back_by: str = ""


class ClusterArchive:
    """One timeline, with the archives of its groups. All methods raise errors.Error."""

    def __init__(self, timeline: Timeline, key_file: str | None) -> None:
        self._timeline = timeline
        self._key_file = key_file
        self._ids = archived_groups(timeline)

    def groups(self) -> Iterator[tuple[str, Objects]]:
        """All that it has ever had, by name."""
        names = {one.id: one.name for outline in outlines_from(self._timeline, 0) for one in outline.groups}
        return ((names.get(id_, id_), self._objects(id_)) for id_ in self._ids)

    def restore(
        self,
        path: Path,
        target: Target,
        *,
        threads: int | None = None,
        memory_limit: str | None = None,
    ) -> Restoration:
        """Make a directory, which is missing or empty."""
        held_back_by = ""
        if target == LATEST:
            target, held_back_by = self._latest()
        _, base = choose(self._timeline.objects, target, self._timeline.name)
        with new_directory(path):
            home = path / HOME_NAME if self._ids else path
            done = restore(self._timeline, base, home, target, threads=threads, memory_limit=memory_limit)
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
        """Restore the groups beside a restored metadata group, and resolve the distributed commits in all of them."""
        found = self._groups_at(time_us, outlines, groups_used(CatalogStore(home).load()))
        places, restored = {HOME: home}, {}
        for group, (timeline, base) in found.items():
            (home.parent / GROUPS_NAME).mkdir(0o700, exist_ok=True)
            place = places[group.name.lower()] = group_in(home.parent, group)
            restored[group] = restore(
                timeline, base, place, Target(time_us), threads=threads, memory_limit=memory_limit
            )
        if self._ids:
            _settle(places, ScratchPlace(home.parent, threads, memory_limit))
        return restored

    def _latest(self) -> tuple[Target, str]:
        """The last moment that all have reached, and the group that has no later one."""
        ends = {}
        for group in outlines_from(self._timeline, None)[0].groups:
            if group.id in self._ids:
                try:
                    ends[group.name] = _end_us(*choose(self._objects(group.id), LATEST))
                except Error as error:
                    if (
                        error.sqlstate not in _NOT_THERE
                    ):  # Else it is new. If it has tables, that is told later.
                        raise
        if not ends:
            return LATEST, ""
        own_us = _end_us(*choose(self._timeline.objects, LATEST, self._timeline.name))
        first = min(ends, key=ends.__getitem__)
        return (Target(own_us), "") if own_us <= ends[first] else (Target(ends[first]), first)

    def _groups_at(
        self, time_us: int, outlines: Sequence[Outline], used: set[str]
    ) -> dict[GroupOutline, tuple[Timeline, BaseBackup]]:
        """From what the groups of a time are restored. used: the folded names of those that cannot be done without.

        A group is noted a moment after it is made, so later outlines are asked, too.
        """
        found: dict[GroupOutline, tuple[Timeline, BaseBackup]] = {}
        for name in sorted(used.union(group.name.lower() for group in outlines[0].groups)):
            named = (one for outline in outlines for one in outline.groups if one.name.lower() == name)
            failures: list[Error] = []
            for group in dict.fromkeys(one for one in named if one.id in self._ids):
                try:
                    found[group] = choose(self._objects(group.id), Target(time_us))
                    break
                except Error as error:
                    if error.sqlstate not in _NOT_THERE:
                        raise
                    failures.append(error)
            else:
                if name in used:
                    raise DataError(
                        f'the archive does not have the group "{name}" as of {shown(time_us)}',
                        sqlstate="22023",
                        detail=next((one.detail or one.message for one in failures), None),
                        hint="Choose a time that all groups cover. See `duckraft restore --list`.",
                    )
        return found

    def _objects(self, id_: str) -> Objects:
        location = group_location(self._timeline.objects.location, self._timeline.name, id_)
        return Objects.open(location, self._key_file).patient(interruption.check)


def _settle(places: Mapping[str, Path], scratch: ScratchPlace) -> None:
    """End what is prepared over groups as the group that decides has it, as `groups.commits.settle` would."""
    prepared: dict[str, list[str]] = {}
    decided: set[str] = set()
    for group, place in places.items():
        with scratch.opened(place) as gateway, gateway.asking() as connection:
            prepared[group] = [one for one in gateway.transactions.prepared.names if one.startswith(PREFIX)]
            if group != HOME and gateway.catalog.table("main", "group_decisions") is not None:
                rows = duck.rows(connection, "SELECT id FROM group_decisions WHERE is_committed")
                decided.update(name for (name,) in rows)
    for group in filter(prepared.get, places):
        with scratch.opened(places[group]) as gateway, gateway.writing() as transactions:
            for name in prepared[group]:
                if name not in prepared.get(decider_of(name).lower(), ()):  # Else its user has yet to decide.
                    complete(transactions.preparing.end(name, lambda _: True, commits=name in decided))


def _end_us(timeline: Timeline, base: BaseBackup) -> int:
    reach = timeline.reach(base)
    return base.end_us if reach is None else reach.until_us
