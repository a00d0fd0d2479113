"""The isolation levels of transactions, and their names."""

from __future__ import annotations

from enum import StrEnum


class Isolation(StrEnum):
    """What a transaction may see of others that run beside it, from the weakest to the strongest level.

    READ_UNCOMMITTED is served as READ_COMMITTED.
    """

    READ_UNCOMMITTED = "read uncommitted"
    READ_COMMITTED = "read committed"
    REPEATABLE_READ = "repeatable read"
    SERIALIZABLE = "serializable"

    @property
    def sees_anew(self) -> bool:
        """Whether each statement sees what is there when it begins, and keeps nothing of what it has read."""
        return self in (Isolation.READ_UNCOMMITTED, Isolation.READ_COMMITTED)


LEVELS = {
    ("READ", "UNCOMMITTED"): Isolation.READ_UNCOMMITTED,
    ("READ", "COMMITTED"): Isolation.READ_COMMITTED,
    ("REPEATABLE", "READ"): Isolation.REPEATABLE_READ,
    ("SNAPSHOT",): Isolation.REPEATABLE_READ,
    ("SERIALIZABLE",): Isolation.SERIALIZABLE,
}
"""The words that name them."""


def isolation_level(value: str) -> Isolation | None:
    """The level that a text such as `repeatable read` names; None if it names none."""
    return LEVELS.get(tuple(value.upper().split()))
