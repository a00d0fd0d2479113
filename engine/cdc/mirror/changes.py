"""A table's row changes are reduced to their net effect, so that a frequently changed row is written once.

Applying a `NetChanges` in the order of its fields has the same result as applying the individual changes.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import field
from operator import itemgetter

from ...errors import DataError
from ...lazy import dataclass
from .pgoutput import UNCHANGED, Change, Values


@dataclass(slots=True)
class NetChanges:
    """These are the net changes to one table.

    - `deleted_keys` lists the keys to delete. Without a key, `deleted_rows` counts the copies of each row to delete.
    - `patched` has (stored key, row) pairs for rows with UNCHANGED values, grouped by the positions of their known
      values and by whether the key changes.
    - `updated` has complete rows whose keys are unchanged.
    """

    deleted_keys: list[Values] = field(default_factory=list)
    deleted_rows: dict[Values, int] = field(default_factory=dict)
    patched: dict[tuple[tuple[int, ...], bool], list[tuple[Values, Values]]] = field(
        default_factory=lambda: defaultdict(list)
    )
    updated: list[Values] = field(default_factory=list)
    inserted: list[Values] = field(default_factory=list)


class KeyedChanges:
    """This accumulates the changes of a table with a key. `key` has the positions of the key columns."""

    def __init__(self, key: Sequence[int]) -> None:
        first = key[0]
        self._key_of = itemgetter(*key) if key[1:] else itemgetter(slice(first, first + 1))
        self._rows: dict[Values, tuple[Values | None, Values]] = {}
        """This maps each current key to the key of the stored row that it descends from, if any, and to its values."""
        self._deleted: list[Values] = []
        self._vacated: set[Values] = set()
        """Patched rows have left these stored keys. DuckDB cannot give them to other rows in the same UPDATE."""

    def add(self, change: Change) -> bool:
        """Merge a replicated insert, update or delete into the buffered net change of its key.

        Return False, without adding it, if the buffered changes must be applied first. Raises DataError.
        """
        old, new = change.old, change.new
        if new is not None and old is not None and UNCHANGED in new:
            new = _fill_unchanged(new, old)
        old_key = self._key_of(old or new or ())
        if None in old_key or UNCHANGED in old_key:
            raise _no_identity_error()
        if new is None:
            stored_key, _ = self._rows.pop(old_key, (old_key, ()))
            if stored_key is not None:
                self._deleted.append(stored_key)
            return True
        if change.is_insert:
            self._rows[old_key] = None, _require_complete(new)
            return True
        new_key = old_key if old is None else self._key_of(new)
        stored_key, before = self._rows.get(old_key, (old_key, ()))
        if UNCHANGED in new:
            new = _fill_unchanged(new, before) if before else new
            if new_key != old_key and stored_key is not None and UNCHANGED in new:
                if new_key in self._vacated:
                    return False
                self._vacated.add(stored_key)
        if new_key != old_key:
            self._rows.pop(old_key, None)
        self._rows[new_key] = stored_key, new
        return True

    def net(self) -> NetChanges:
        """Return the buffered row changes reduced to keys to delete, partial and full updates, and inserts."""
        net = NetChanges(list(self._deleted))
        for key, (stored_key, row) in self._rows.items():
            if stored_key is None:
                net.inserted.append(row)
            elif UNCHANGED in row:
                known = tuple(at for at, value in enumerate(row) if value is not UNCHANGED)
                net.patched[known, key != stored_key].append((stored_key, row))
            elif key == stored_key:
                net.updated.append(row)
            else:
                net.deleted_keys.append(stored_key)
                net.inserted.append(row)
        return net


class OverwritingChanges(KeyedChanges):
    """This variant is for a table that may already have the inserted keys."""

    def __init__(self, key: Sequence[int]) -> None:
        super().__init__(key)
        self._written: set[Values] = set()

    def add(self, change: Change) -> bool:
        """Add a change and record the key that it writes, or return False if a flush must come first."""
        if (is_added := super().add(change)) and change.new is not None:
            self._written.add(
                self._key_of(_fill_unchanged(change.new, change.old) if change.old else change.new)
            )
        return is_added

    def net(self) -> NetChanges:
        """Return the buffered changes as upserts and deletes, for a table that may already have the inserted keys.

        A key that was inserted and then deleted is therefore deleted too.
        """
        net = super().net()
        sources = {key for rows in net.patched.values() for key, _ in rows}
        replaced = self._written - sources - set(map(self._key_of, net.updated + net.inserted))
        return NetChanges(list({*net.deleted_keys, *replaced}), {}, net.patched, net.updated + net.inserted)


class KeylessChanges:
    """This accumulates the changes of a table without a key, which may have duplicate rows."""

    def __init__(self) -> None:
        self._counts: Counter[Values] = Counter()

    def add(self, change: Change) -> bool:
        """Count a keyless table's old row as removed and its new row as added, and return True. Raises DataError."""
        old, new = change.old, change.new
        if not change.is_insert:
            if old is None or not change.is_full or UNCHANGED in old:
                raise _no_identity_error()
            self._counts[old] -= 1
            new = new and _fill_unchanged(new, old)
        if new is not None:
            self._counts[_require_complete(new)] += 1
        return True

    def net(self) -> NetChanges:
        """Return the rows to insert and how many copies of each to delete, after opposite changes cancel out."""
        deleted = {row: -count for row, count in self._counts.items() if count < 0}
        return NetChanges(deleted_rows=deleted, inserted=list(self._counts.elements()))


def _fill_unchanged(new: Values, old: Values) -> Values:
    """Return an updated row with the TOAST values that PostgreSQL omitted taken from an older version.

    A NULL there is not taken, since an omitted value is never NULL.
    """
    return tuple(
        before if value is UNCHANGED and before is not None else value
        for value, before in zip(new, old, strict=True)
    )


def _require_complete(row: Values) -> Values:
    """Return a row if it is complete. Raises DataError if the publisher has left out TOAST values."""
    if UNCHANGED in row:
        raise DataError(
            "an update has moved a row into the row filter, and the publisher has left out its large values",
            sqlstate="22000",
            hint="Give the published table REPLICA IDENTITY FULL.",
        )
    return row


def _no_identity_error() -> DataError:
    """Return the error for an update or delete that arrives without the identity of its row."""
    return DataError(
        "an update or delete does not identify its row",
        sqlstate="22000",
        hint="Give the published table and its partitions the same primary key, or REPLICA IDENTITY FULL.",
    )
