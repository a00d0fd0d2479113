"""Holds the global settings that all sessions of a database share, and counts their changes."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Any, cast

from ...cache import BoundedCache
from ...lazy import dataclass
from ...types import quote_string
from ..shards.write_counters import ChangeCounter

_DERIVED_MAX = 256


@dataclass(frozen=True, slots=True)
class Value:
    """This is the value of a setting as DuckDB formats it, with its type."""

    text: str
    type: str = "VARCHAR"

    @property
    def sql(self) -> str:
        """Return the value as an SQL expression."""
        return f"CAST({quote_string(self.text)} AS {self.type})"


class GlobalSettings:
    """`GlobalSettings` is read by any thread. Its mappings are replaced, and never changed in place."""

    def __init__(self) -> None:
        self.own: dict[str, str] = {}
        """These are duckraft's global settings that differ from their defaults."""
        self.duckdb: dict[str, str] = {}
        """These DuckDB settings were set globally, in this order. A restart applies them again."""
        self.changed_names: frozenset[str] = frozenset()
        """These DuckDB settings were set or reset globally."""
        self.emulated: dict[str, Value] = {}
        """These global DuckDB settings were set, and duckraft emulates them."""
        self.version = 0
        """This counts the changes of DuckDB's settings that may concern all sessions."""
        self.changes = ChangeCounter()
        """This also counts them, and detects one that is in progress."""
        self._derived: BoundedCache[Hashable, Any] = BoundedCache(_DERIVED_MAX)

    def cached[T](self, key: Hashable, compute: Callable[[], T]) -> T:
        """Return a value that depends only on `key` and on DuckDB's global settings, and is never None."""
        versioned = self.version, key
        if (value := self._derived.get(versioned)) is None:
            value = self._derived[versioned] = compute()
        return cast("T", value)

    def note_change(self) -> None:
        """Outdate everything that depends on a DuckDB setting, in all sessions."""
        self.version += 1

    def store_own(self, values: dict[str, str]) -> None:
        """Record new values of duckraft's global settings."""
        self.own = {**self.own, **values}

    def store_duckdb(self, name: str, value: str | None) -> None:
        """Record the value of a global DuckDB setting as the latest, or forget it for None."""
        self.note_change()  # Whoever sees the new value must find nothing cached for the old one.
        self.changed_names |= {name}
        others = {known: kept for known, kept in self.duckdb.items() if known != name}
        self.duckdb = others if value is None else {**others, name: value}

    def store_emulated(self, name: str, value: Value | None) -> None:
        """Record the value of a global setting that duckraft emulates, or forget it for None."""
        others = {known: kept for known, kept in self.emulated.items() if known != name}
        self.emulated = others if value is None else {**others, name: value}
