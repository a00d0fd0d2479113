"""A client's settings are tracked along with the values they will have when the open transaction ends.

As in PostgreSQL, ROLLBACK undoes a transaction's SET, and SET LOCAL lasts until the transaction ends. Some settings are
stored by the engine, and the time zone by DuckDB. A custom setting such as `app.tenant` is also a session variable,
which statements, views and defaults read.

The client is notified once of each change to a reported setting (`take_reported`).
`engine/postgres/settings/parameters.py` defines the valid values, and `statements.py` parses the statements.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Protocol

from ...access.builtin import LOCAL_SETTINGS
from ...adapter import duck
from ...adapter.settings import current_value
from ...errors import ProgrammingError
from ...executor.settings.security_settings import ROLE, is_security_setting
from ...lazy import dataclass
from ...settings import SESSION_SETTINGS, invalid_value_error
from ...types import quote_string
from ..client import ClientSession, PostgresClient
from . import search_path
from .parameters import KNOWN, ROUND_NUMERIC

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from ...parser.search_path import SearchPath

TIME_ZONE = "TimeZone"
SEARCH_PATH = "search_path"
TRANSACTION_SETTINGS = {
    "transaction_isolation": "SET TRANSACTION ISOLATION LEVEL {}",
    "transaction_read_only": "SET TRANSACTION {}",
}
"""This maps the settings of the open transaction to the engine statements that change them."""
_PATHS = frozenset({SEARCH_PATH, "schema", "current_schema"})
DUCKDB_SETTINGS = (LOCAL_SETTINGS - _PATHS) | {
    "binary_as_string",
    "disable_timestamptz_casts",
    "preserve_insertion_order",
    "show_behavior",
}
"""These DuckDB settings affect results. Without SESSION, DuckDB sets some of them for the whole instance."""
_IN_STANDBY = "in_hot_standby"
_DEFAULT_PATH = '"$user", public'
_OFFSET = re.compile(
    r"(?:(?P<posix>[A-Za-z]{3,}|<[^>]+>)\s*)?(?P<sign>[+-]?)(?P<hours>\d{1,2})(?::?(?P<minutes>\d\d))?"
)


_zones: dict[str, str] = {}
"""This caches DuckDB's time zone names by their lowercase form."""


def time_zone(gateway: Gateway, value: str) -> str:
    """Return DuckDB's name for a time zone that is given by name or UTC offset. Raises ProgrammingError.

    PostgreSQL counts plain offsets eastward (`2`, `+02:00`), but those after a name westward (`GMT-02:00`), as POSIX
    does.
    """
    if not _zones:
        with gateway.internal_connection() as connection:
            found = duck.rows(connection, "SELECT name FROM pg_timezone_names()")
        _zones.update((name.lower(), name) for (name,) in found)
    known = _zones.get(value.strip().lower())
    if known is not None:
        return known
    hours = _OFFSET.fullmatch(value.strip())
    if hours is not None and not int(hours["minutes"] or 0):
        is_west = (hours["sign"] == "-") != bool(hours["posix"])
        name = f"Etc/GMT{'+' if is_west else '-'}{int(hours['hours'])}"
        if name.lower() in _zones:
            return name
    raise invalid_value_error(
        TIME_ZONE, value, "Use a time zone name such as 'Europe/Berlin', or a UTC offset in whole hours."
    )


def _global_value(gateway: Gateway, name: str) -> str:
    """Return the value that a DuckDB setting has in a session that has not set it. Raises errors.Error."""
    with gateway.internal_connection() as connection:
        return str(current_value(connection, name))


@dataclass(frozen=True, slots=True)
class SettingsSnapshot:
    """This holds a transaction's settings at a savepoint: their values `now`, and their values `after` commit."""

    now: dict[str, str]
    after: dict[str, str]


class ClientSettings:
    """This class holds a client's settings by case-insensitive name. Only one thread may use it at a time.

    `session` returns the client's session, which is created on demand. `start` holds the startup parameters, and
    `facts` the read-only settings that vary by client. Raises errors.Error for an invalid startup parameter.
    """

    def __init__(
        self,
        gateway: Gateway,
        session: Callable[[], ClientSession],
        start: Mapping[str, str],
        facts: Mapping[str, str],
    ) -> None:
        self._gateway = gateway
        self._session = session
        self._values = dict(facts)
        self._pending: dict[str, str] = {}
        """These settings are applied to the session once it exists."""
        self._before: dict[str, str] = {}
        """This holds each setting's value from before the transaction changed it."""
        self._after: dict[str, str] = {}
        """This holds the value that each changed setting will have after commit."""
        self._reported: dict[str, None] = {}
        self._was_standby = self._is_standby
        self._path: SearchPath | None = None
        """This is the path derived from `search_path`. DuckDB's USE can give the session a different one."""
        self._start = {name.lower(): self._checked(name, value) for name, value in start.items()}
        self._values.update(self._start)
        self._pending.update(
            (name, value) for name, value in self._start.items() if self._is_engine_setting(name)
        )

    @property
    def _is_standby(self) -> bool:
        """Return whether the database is a read-only standby of another one."""
        return self._gateway.catalog.standby is not None

    def knows(self, name: str) -> bool:
        """Return whether this class handles a setting. All others are left to DuckDB."""
        folded = name.lower()
        if folded in KNOWN or folded in TRANSACTION_SETTINGS or folded in DUCKDB_SETTINGS:
            return True
        return folded in ("timezone", SEARCH_PATH) or "." in name

    def get(self, name: str) -> str | None:
        """Return the current value, or None for a custom setting that is not set."""
        folded = name.lower()
        if folded in (_IN_STANDBY, "transaction_read_only") and self._is_standby:
            return "on"  # Drivers read these settings to find the primary among several hosts.
        if folded in TRANSACTION_SETTINGS:
            return self._transaction_setting(folded)
        if is_security_setting(folded) and folded not in self._pending:
            return self._session().context.security.get(folded)
        if folded in SESSION_SETTINGS and folded not in self._pending:
            return self._session().context.settings.own.get(folded, SESSION_SETTINGS[folded].default)
        if folded == SEARCH_PATH and (path := self._session().context.settings.search_path) is not self._path:
            return _DEFAULT_PATH if path is None else ", ".join(map(str, dict.fromkeys(path.searched)))
        if folded in self._values:
            return self._values[folded]
        return None if "." in folded else self._default(folded)

    def plain(self, folded: str) -> str | None:
        """Return a setting's stored value or its default. This is faster than the method `get`, which asks the session.

        Use it only for a setting that the session itself does not store.
        """
        return self._values[folded] if folded in self._values else self._default(folded)

    def set(self, name: str, value: str, *, local: bool = False) -> None:
        """Run SET or SET LOCAL. The latter has no effect outside a transaction. Raises errors.Error."""
        if is_security_setting(name.lower()):
            context = self._session().context
            value = context.security.checked(name.lower(), value, context.nodes.catch_up)
        if name.lower() == "datestyle":  # The order of the fields stays unless the value names one.
            value = f"{self.plain('datestyle')}, {value}"
        self._put_in_transaction(name.lower(), self._checked(name, value), local=local)

    def reset(self, name: str, *, local: bool = False) -> None:
        """Reset a setting to its value at connection time. Raises errors.Error."""
        folded = name.lower()
        if folded in KNOWN and KNOWN[folded].is_fixed:
            KNOWN[folded].checked("")
        self._put_in_transaction(folded, self._start.get(folded, self._default(folded)), local=local)

    def reset_all(self) -> None:
        """Run RESET ALL. Raises errors.Error."""
        for name in {
            SEARCH_PATH,
            *self._values,
            *self._session().context.security.values,
            *(name for name in SESSION_SETTINGS if self.get(name) != SESSION_SETTINGS[name].default),
        }:
            if name != ROLE and (name not in KNOWN or not KNOWN[name].is_fixed):
                self.reset(name)

    @property
    def is_unchanged_in_transaction(self) -> bool:
        """Return whether the open transaction has left all settings alone."""
        return not self._before

    def end_transaction(self, *, committed: bool) -> None:
        """Keep a transaction's SETs if it committed, and otherwise undo them. SET LOCAL is always undone.

        Raises errors.Error.
        """
        before, after = self._before, self._after
        self._before, self._after = {}, {}
        for name, old in before.items():
            value = after.get(name, old) if committed else old
            if self._session_value(name) != value:
                self._put(name, value)

    def saved(self) -> SettingsSnapshot:
        """Return a snapshot of the settings that the open transaction has changed, for ROLLBACK TO SAVEPOINT."""
        return SettingsSnapshot({name: self._session_value(name) for name in self._before}, dict(self._after))

    def restore(self, saved: SettingsSnapshot) -> None:
        """Undo the settings changed since `saved` was taken. Raises errors.Error."""
        for name, old in self._before.items():
            value = saved.now.get(name, old)
            if self._session_value(name) != value:
                self._put(name, value)
        self._after = dict(saved.after)

    def reported(self) -> list[tuple[str, str]]:
        """Return the settings and values that are reported to a client when it connects."""
        names = [TIME_ZONE, *(setting.name for setting in KNOWN.values() if setting.is_reported)]
        return [(name, self.get(name) or "") for name in names]

    def take_reported(self) -> list[tuple[str, str]]:
        """Return (name, value) for the changed settings of which the client must be notified, and clear that queue."""
        if self._was_standby and not self._is_standby:
            self._was_standby, self._reported[_IN_STANDBY] = False, None
        if not self._reported:
            return []
        changed, self._reported = self._reported, {}
        return [(name, self.get(name) or "") for name in changed]

    def all(self) -> list[tuple[str, str]]:
        """Return all settings with their values, sorted by name."""
        names = {
            *(setting.name for setting in KNOWN.values()), TIME_ZONE, SEARCH_PATH,
            *(name for name in self._values if "." in name),
        }  # fmt: skip
        return [(name, self.get(name) or "") for name in sorted(names, key=str.lower)]

    def apply_to_session(self, session: ClientSession) -> None:
        """Apply the pending settings to a newly created session. Raises errors.Error."""
        waiting, self._pending = self._pending, {}
        for name, value in waiting.items():
            self._apply(session, name, value)
        self._apply_input_settings(session)

    def _apply_input_settings(self, session: ClientSession) -> None:
        """Tell the session how dates are read, which also outdates what was translated under other settings."""
        session.context.settings.use_date_order((self.plain("datestyle") or "")[-3:])

    def _apply(self, session: ClientSession, folded: str, value: str) -> None:
        """Apply a setting to the engine's session, as its search path, as a security setting or by running SET."""
        if folded == SEARCH_PATH:
            self._path = search_path.apply_search_path(session, value)
        elif is_security_setting(folded):
            session.context.security.assign(folded, value)
        else:
            session.execute(
                f"SET {'SESSION ' if folded in DUCKDB_SETTINGS else ''}{folded} = {quote_string(value)}"
            )

    def _session_value(self, folded: str) -> str:
        """Return the value that the session itself gave a setting, or "", ignoring any value locked for its role."""
        values = self._session().context.security.values
        return (values.get(folded) if "." in folded else self.get(folded)) or ""

    def _default(self, folded: str) -> str:
        """Return a setting's default, or "" if it has none. For a DuckDB setting, that is the instance's value."""
        if folded in KNOWN:
            return KNOWN[folded].default
        if folded in DUCKDB_SETTINGS:
            return self._gateway.settings.cached(folded, partial(_global_value, self._gateway, folded))
        return _DEFAULT_PATH if folded == SEARCH_PATH else ""

    def _transaction_setting(self, folded: str) -> str:
        """Return the isolation level or read-only mode of the open transaction, or else of the next one."""
        context = self._session().context
        transactions = context.connections.transactions
        transaction = transactions.explicit
        if folded == "transaction_isolation":
            return str(context.settings.default_isolation if transaction is None else transaction.isolation)
        return (
            "on"
            if (transactions.default_read_only if transaction is None else transaction.read_only)
            else "off"
        )

    def _checked(self, name: str, value: str) -> str:
        """Validate a setting's value and return it normalized. Raises errors.Error for a bad name or value."""
        folded = name.lower()
        if folded == "timezone":
            return time_zone(self._gateway, value)
        if folded in KNOWN:
            return KNOWN[folded].checked(value)
        if folded == SEARCH_PATH:
            search_path.names_of(value)
        elif "." not in folded and folded not in DUCKDB_SETTINGS:
            raise ProgrammingError(f'unrecognized configuration parameter "{name}"', sqlstate="42704")
        return value

    def _put_in_transaction(self, folded: str, value: str, *, local: bool) -> None:
        """Change a setting, and record what commit and rollback must restore.

        SET LOCAL needs a transaction to apply.
        """
        transactions = self._session().context.connections.transactions
        transactions.check_usable()
        if transactions.explicit is not None:
            old = self._session_value(folded)
            self._before.setdefault(folded, old)
            if not local:
                self._after[folded] = value
            else:
                self._after.setdefault(folded, old)
        elif local:
            return
        self._put(folded, value)

    def _put(self, folded: str, value: str) -> None:
        """Store a setting's value, pass it to the engine if needed, and queue a change for reporting to the client."""
        if self._is_engine_setting(folded):
            self._apply(self._session(), folded, value)
        changed = self._values.get(folded) != value
        self._values[folded] = value
        if changed and folded in ("datestyle", ROUND_NUMERIC):
            self._apply_input_settings(self._session())
        name = TIME_ZONE if folded == "timezone" else folded
        if changed and (name == TIME_ZONE or (folded in KNOWN and KNOWN[folded].is_reported)):
            self._reported[KNOWN[folded].name if folded in KNOWN else name] = None

    def _is_engine_setting(self, folded: str) -> bool:
        """Return whether a setting must be applied to the engine's session, rather than only stored here."""
        return (
            folded in SESSION_SETTINGS
            or folded in DUCKDB_SETTINGS
            or folded == SEARCH_PATH
            or is_security_setting(folded)
        )


class ConfiguredClient(PostgresClient, Protocol):
    """This is a client with its settings."""

    settings: ClientSettings
