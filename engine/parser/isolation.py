"""Transaction isolation levels are identified by their names."""

from __future__ import annotations

from enum import StrEnum


class Isolation(StrEnum):
    """These are the isolation levels, from weakest to strongest. READ_UNCOMMITTED behaves as READ_COMMITTED."""

    READ_UNCOMMITTED = "read uncommitted"
    READ_COMMITTED = "read committed"
    REPEATABLE_READ = "repeatable read"
    SERIALIZABLE = "serializable"

    @property
    def has_statement_snapshots(self) -> bool:
        """Return whether each statement takes a new snapshot and retains nothing from its reads."""
        return self in (Isolation.READ_UNCOMMITTED, Isolation.READ_COMMITTED)


LEVELS = {
    ("READ", "UNCOMMITTED"): Isolation.READ_UNCOMMITTED,
    ("READ", "COMMITTED"): Isolation.READ_COMMITTED,
    ("REPEATABLE", "READ"): Isolation.REPEATABLE_READ,
    ("SNAPSHOT",): Isolation.REPEATABLE_READ,
    ("SERIALIZABLE",): Isolation.SERIALIZABLE,
}
"""This maps SQL keywords to isolation levels."""


def isolation_level(value: str) -> Isolation | None:
    """Return the level named by a text such as `repeatable read`, or None."""
    return LEVELS.get(tuple(value.upper().split()))
