"""Maps a parent's old key values to its new ones, and finds its deleted keys, for the foreign keys of one statement.

Comparing before and after is not enough, since two rows may have swapped keys. Such a statement is therefore computed
at the gateway, where `computed_rows.py` stages each row with its old and new values. `actions.py` acts on the result.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...adapter import duck
from ...gateway.constraints.enforced_keys import BoundForeignKey, Value
from ...parser.dml import Action
from ..identity import old_name
from ..staged_change import STEP, Step, value_name


class KeyUpdates:
    """`KeyUpdates` holds one statement's updated and deleted keys, for the referencing foreign keys in `links`."""

    def __init__(self, links: Sequence[BoundForeignKey]) -> None:
        self.links = links
        self.deleted: dict[BoundForeignKey, set[Value]] = {link: set() for link in links}
        self.updated: dict[BoundForeignKey, dict[Value, tuple[str | None, ...] | None]] = {
            link: {} for link in links
        }

    def note(self, connection: duck.Connection, steps: Sequence[Step], stage: str) -> None:
        """Record for each foreign key the parent keys that a staged write deletes or updates. Raises errors.Error."""
        for link in self.links:
            key, count = link.parent, len(link.parent.columns)
            old_values = [key.text_of(at, old_name(name)) for at, name in enumerate(key.columns)]
            known = " AND ".join(f"{old_name(name)} IS NOT NULL" for name in key.columns)
            for step in steps:
                rows = f"FROM {stage} WHERE {STEP} = {step.number} AND {known}"
                if step.action is Action.DELETE:
                    self.deleted[link].update(duck.rows(connection, f"SELECT {', '.join(old_values)} {rows}"))
                elif step.action is Action.UPDATE:
                    new_values = [
                        key.text_of(at, value_name(step.number, name))
                        if name in step.columns
                        else old_values[at]
                        for at, name in enumerate(key.columns)
                    ]
                    changes = " OR ".join(
                        f"{old} IS DISTINCT FROM {new}"
                        for old, new in zip(old_values, new_values, strict=True)
                    )
                    found = duck.rows(
                        connection, f"SELECT {', '.join(old_values + new_values)} {rows} AND ({changes})"
                    )
                    self.updated[link].update((row[:count], row[count:]) for row in found)
