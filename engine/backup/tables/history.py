"""A table's privileges and sequences are traced past the point in time to which it is restored.

A privilege is restored only if the role had it then, and still has it or had it when the table was dropped. A restore
therefore never undoes a REVOKE. Roles are tracked by identity, so renames do not matter.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import field
from pathlib import Path

from ...access.policies import RowSecurity
from ...access.privileges import TablePrivilege
from ...access.roles import PUBLIC, RELATION, Access, Object
from ...archive.changes import CatalogChange
from ...archive.timeline import Timeline
from ...catalog.model import Catalog
from ...catalog.store import decode
from ...gateway.sequences.blocks import BLOCK_SIZE
from ...lazy import dataclass
from ..log_scan import changes_in
from ..point_in_time import Restored
from .former_table import FormerSequence, FormerTable, Name


@dataclass(frozen=True, slots=True)
class ObjectPrivileges:
    """These are the privileges on an object, by role identity. An empty `owner` stands for the superusers."""

    owner: str = ""
    grants: Mapping[str, frozenset[TablePrivilege]] = field(default_factory=dict)
    has_row_security: bool = False
    """Row security is restored without its policies, which may name dropped objects, and so hides all rows."""

    @classmethod
    def on(cls, target: Object, access: Access) -> ObjectPrivileges:
        """Return an object's owner and grants, by role identity, and whether it has row-level security."""

        def identity(name: str) -> str:
            return name if name in ("", PUBLIC) else access.role(name).identity

        grants = {identity(name): privileges for name, privileges in access.grants.get(target, {}).items()}
        return cls(
            identity(access.owners.get(target, "")),
            grants,
            access.row_security.get(target, RowSecurity()).is_enabled,
        )

    def __and__(self, other: ObjectPrivileges) -> ObjectPrivileges:
        grants = {
            role: privileges & other.grants.get(role, frozenset()) for role, privileges in self.grants.items()
        }
        owner = self.owner if self.owner == other.owner else ""
        return ObjectPrivileges(
            owner,
            {role: privileges for role, privileges in grants.items() if privileges},
            self.has_row_security or other.has_row_security,
        )

    def given(self, target: Object, access: Access) -> Access:
        """Return a copy of the access rules in which an object has exactly this owner and these grants.

        Dropped roles are left out. Row-level security is restored without its policies.
        """
        names = {role.identity: role.name for role in access.roles.values()} | {PUBLIC: PUBLIC}
        changed = access.without_objects([target]).with_owner(target, names.get(self.owner, ""))
        for identity, privileges in self.grants.items():
            changed = (
                changed.with_grant(target, names[identity], privileges) if identity in names else changed
            )
        return changed.with_row_security(target, RowSecurity(is_enabled=self.has_row_security))


class TableHistory:
    """This tracks a table and its sequences through later catalogs."""

    def __init__(self, former: FormerTable) -> None:
        self.has_successor = False
        """This is true if another object has had the table's name since."""
        self._key = former.table.key
        self._target_catalog = self._before = former.catalog
        self._sequences = {sequence.kept.key: sequence for sequence in former.sequences}
        self._last = {key: sequence.kept.reserved for key, sequence in self._sequences.items()}
        self._rewound: set[Name] = set()
        self._names = {key: key for key in (former.table.key, *self._sequences)}
        """This maps the original name of each surviving object to its current name."""
        self._privileges = {
            key: ObjectPrivileges.on((RELATION, *key), former.catalog.access) for key in self._names
        }

    def follow(self, catalogs: Iterable[Catalog]) -> None:
        """Update the tracked names, privileges and sequence values from each later catalog, in order."""
        for catalog in catalogs:
            self._track_sequences(catalog)
            if catalog.uncommitted is None:
                self._track_privileges(catalog)
            if self._names.get(self._key) != self._key and (RELATION, *self._key) in catalog.objects():
                self.has_successor = self.has_successor or catalog.uncommitted is None

    def privileges(self, key: Name) -> ObjectPrivileges:
        """Return the owner and grants that a table or sequence had at the restore target and has not lost since."""
        return ObjectPrivileges.on((RELATION, *key), self._target_catalog.access) & self._privileges[key]

    def last_issued(self, sequence: FormerSequence) -> int | None:
        """Return the furthest value that a sequence may have issued, even after the restore target, or None."""
        return self._last[sequence.kept.key]

    def is_continuous(self, sequence: FormerSequence) -> bool:
        """Return whether a sequence still exists under its name and has never been set back."""
        key = sequence.kept.key
        return self._names.get(key) == key and key not in self._rewound

    def _track_sequences(self, catalog: Catalog) -> None:
        """Record how far each sequence has advanced in a later catalog, and which ones were set back."""
        for key, former in self._sequences.items():
            now = catalog.sequence(*self._names[key]) if key in self._names else None
            last = self._last[key]
            if now is None:
                continue
            if last is None or former.cycles:
                self._last[key] = now.reserved
            elif now.reserved is None or (last - now.reserved) // former.step > BLOCK_SIZE:
                self._rewound.add(key)  # A smaller step back is just the unused block returned at shutdown.
            elif (now.reserved - last) * former.step > 0:
                self._last[key] = now.reserved

    def _track_privileges(self, catalog: Catalog) -> None:
        """Record each tracked object's privileges in a later catalog, following renames and drops."""
        old, new = self._before.objects(), catalog.objects()
        removed, added = old - new, new - old
        for key, name in list(self._names.items()):
            target: Object = (RELATION, *name)
            if removed == {target} and len(added) == 1:  # This is a rename, as in `with_dependents`.
                (target,) = added
            if target in new and target[0] == RELATION:
                self._names[key], self._privileges[key] = (
                    target[1:],
                    ObjectPrivileges.on(target, catalog.access),
                )
            else:
                del self._names[key]
        self._before = catalog


def catalogs_after(restored: Restored, timelines: Sequence[Timeline], scratch: Path) -> Iterator[Catalog]:
    """Yield every archived catalog version after a restore point, across timelines. Raises errors.Error."""
    first, *later = timelines
    yield from _catalogs(first, restored.position, scratch)
    for timeline in later:
        for base in timeline.bases()[:1]:
            yield decode(base.catalog)
            yield from _catalogs(timeline, base.catalog_position, scratch)


def _catalogs(timeline: Timeline, after: int, scratch: Path) -> Iterator[Catalog]:
    """Yield the catalogs in a timeline's archived WAL after a position."""
    for change in changes_in(timeline, timeline.segments(after), scratch):
        if isinstance(change, CatalogChange) and change.position > after:
            yield decode(change.data)
