"""Holds the settings of a session that are not DuckDB's. `commands/settings.py` validates them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from ...parser.dialect import Dialect
from ...parser.durations import milliseconds
from ...parser.isolation import Isolation
from ...settings import SESSION_SETTINGS

if TYPE_CHECKING:
    from ...gateway.results.query_start import WantsArrow
    from ...gateway.settings.global_settings import Value
    from ...parser.search_path import SearchPath
    from ...planner.tier import Tier


class SessionSettings:
    """Only the session's thread changes its `SessionSettings`."""

    def __init__(self) -> None:
        self.own: dict[str, str] = {}
        """These duckraft settings were set, as text."""
        self.initial: dict[str, str] = {}
        """RESET restores these values."""
        self.emulated: dict[str, Value] = {}
        """These DuckDB settings were set, and duckraft emulates them."""
        self.dialect = Dialect.DUCKDB
        self.search_path: SearchPath | None = None
        """The dialect and this path apply to the client's SQL. Handlers get DuckDB SQL that depends on neither."""
        self.date_order = "MDY"
        """This is the order of a date's fields. PostgreSQL's protocol takes it from `DateStyle`."""
        self.revision = 0
        """This counts the changes that may outdate what a text was resolved or translated to."""
        self.statement_timeout_s: float | None = None
        self.failover_timeout_s = milliseconds(SESSION_SETTINGS["failover_timeout"].default, "") / 1000
        """A statement waits this long for a new primary."""
        self.default_isolation = Isolation.READ_COMMITTED
        self.binding = "auto"
        """This says how fragments reach the merge SQL (`gateway/settings/setting_macros.py`)."""
        self.allowed_tiers: frozenset[Tier] | None = None
        """Tests allow only these planner tiers besides gather. None allows all."""
        self.catalog_version: int | None = None
        """The client relies on this catalog version. None accepts any."""
        self.switches: range | None = None
        """The client requires this node's latest layout switch to be in this range. None accepts any."""
        self.wants_exact: WantsArrow | None = None
        """For a client that needs exact values, this selects the RETURNING results that always come as Arrow."""

    def assign(self, name: str, value: str) -> None:
        """Store the validated value of a duckraft setting, and parse it if it is one of those above."""
        self.own = {**self.own, name: value}
        match name:
            case "duckraft_binding":
                self.binding = value
                self.note_change()
            case "duckraft_catalog_version":
                self.catalog_version = int(value) if value.isdigit() else None
            case "duckraft_switches":
                first, _, last = value.partition("-")
                self.switches = range(int(first), int(last) + 1) if last else None
            case "statement_timeout":
                self.statement_timeout_s = milliseconds(value, name) / 1000 or None
            case "default_transaction_isolation":
                self.default_isolation = Isolation(value)
            case "failover_timeout":
                self.failover_timeout_s = milliseconds(value, name) / 1000
            case "dialect":
                self.dialect = Dialect(value)

    def store_initial(self, name: str, value: str) -> None:
        """Make RESET return a setting to this value."""
        self.initial[name] = value

    def store_emulated(self, name: str, value: Value | None) -> None:
        """Record the value of a DuckDB setting that duckraft emulates, or forget it for None."""
        if value is None:
            self.emulated.pop(name, None)
        else:
            self.emulated[name] = value

    def use_path(self, path: SearchPath | None) -> None:
        """Set the search path. None is the default."""
        self.search_path = path
        self.note_change()

    def use_date_order(self, order: str) -> None:
        """Set the order in which the fields of a date are read, such as `DMY`."""
        self.date_order = order
        self.note_change()

    def require_exact(self, wants_exact: WantsArrow) -> None:
        """Have the RETURNING results that this function selects come as Arrow."""
        self.wants_exact = wants_exact

    def note_change(self) -> None:
        """Outdate the session's prepared statements, because a setting that they may depend on has changed."""
        self.revision += 1

    @contextmanager
    def in_dialect(self, dialect: Dialect) -> Iterator[None]:
        """Set the dialect for a block. A prepared statement keeps the dialect that it was written in."""
        current, self.dialect = self.dialect, dialect
        try:
            yield
        finally:
            self.dialect = current
