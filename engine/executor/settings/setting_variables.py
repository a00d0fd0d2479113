"""Copies a session's settings into DuckDB's variables, where SQL reads them.

That takes a statement on each of the session's connections, while a pool may change settings for every request, and a
coordinator sends them to every group. They are therefore copied only before SQL that may read them, also through a view
or macro. This covers custom settings such as `app.tenant`, and duckraft's own (`gateway/settings/setting_macros.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...access.visibility import VISIBLE_ROLES
from ...adapter import duck
from ...gateway.connections.referenced_names import has_dynamic_sql
from ...gateway.connections.session_connections import variable_key
from ...gateway.settings.setting_macros import VARIABLE, may_read_settings
from ...lazy import regex
from ...parser.session_functions import CURRENT_USER, SESSION_USER
from ...parser.text_cache import cached_by_text
from ...types import Parameters, quote_identifier, quote_string
from .security_settings import DEFAULTS

if TYPE_CHECKING:
    from ...catalog.model import Catalog
    from ...gateway.connections import SessionConnections
    from ...gateway.gateway import Gateway
    from ..temporary_objects import TemporaryObjects
    from .security_settings import SecuritySettings
    from .session_settings import SessionSettings

_SYSTEM_RELATION = regex(r"(?i)\b(?:duckraft(?:_pg|_information)?|show)\b")
_PLAIN_SET = regex(r"(?i)\s*(?:re)?set\s[^($]*\Z")
"""Such a statement reads nothing. It must be quick, so that a too short `statement_timeout` can be lengthened."""
_SET_OWN = f"SET VARIABLE {VARIABLE} = CAST($1 AS MAP(VARCHAR, VARCHAR))"


def variable_sql(name: str, value: str | None) -> str:
    """Return the statement that sets a variable to a string, or resets it for None."""
    variable = f"VARIABLE {quote_identifier(name)}"
    return f"RESET {variable}" if value is None else f"SET {variable} = {quote_string(value)}"


class SettingVariables:
    """`SettingVariables` belong to one session. Its methods raise errors.Error."""

    def __init__(
        self,
        gateway: Gateway,
        connections: SessionConnections,
        settings: SessionSettings,
        security: SecuritySettings,
        temporaries: TemporaryObjects,
    ) -> None:
        self._gateway = gateway
        self._connections = connections
        self._settings = settings
        self._security = security
        self._temporaries = temporaries
        self.custom: dict[str, str | None] = {}
        """The variables of custom settings have these values."""
        self._own: dict[str, str] | None = settings.own
        """The variable of duckraft's settings has these values, or unknown ones for None."""
        self._catalog: Catalog | None = None
        self._definitions_read_custom = self._definitions_read_own = False
        self._unread = {CURRENT_USER, SESSION_USER, VISIBLE_ROLES}
        """Every user has these settings, so they become variables only once some SQL has named them."""

    def prepare_for(self, sql: str) -> None:
        """Bring those variables up to date that some SQL may read."""
        has_custom = self._security.values or self._security.client.user
        lacks_own = self._own is not self._settings.own
        if not (has_custom or lacks_own):
            return
        if self._catalog is not (catalog := self._gateway.catalog):
            self._read_definitions(catalog)
        may_read_own = self._definitions_read_own or self._temporaries.has_state
        if lacks_own and (may_read_own or _reads_own(sql)) and not _PLAIN_SET.match(sql):
            self._update_own()
        if not has_custom:
            return
        if _reads_variables(sql):
            self._unread = {name for name in self._unread if not _may_read(sql, name)}
        elif not (self._definitions_read_custom or self._temporaries.has_state):
            return
        self._update_custom()

    def read_back(self, name: str) -> None:
        """Copy a variable into the custom setting of that name, after SET VARIABLE."""
        sql = f"SELECT CAST(system.main.getvariable({quote_string(name)}) AS VARCHAR)"
        ((self.custom[name],),) = duck.rows(self._connections.gateway, sql)
        self._security.assign(name, self.custom[name])

    def _read_definitions(self, catalog: Catalog) -> None:
        """Find out which variables the views and macros of a catalog may read."""
        texts = [definition.sql for definition in catalog.definitions]
        reading = list(filter(_reads_variables, texts))
        self._catalog, self._definitions_read_custom = catalog, bool(reading)
        self._definitions_read_own = any(map(_reads_own, texts))
        self._unread = {name for name in self._unread if not any(_may_read(text, name) for text in reading)}

    def _update_own(self) -> None:
        """Copy duckraft's own settings into their variable."""
        own, self._own = self._settings.own, None
        self._run(VARIABLE, _SET_OWN, [own])
        self._own = own

    def _update_custom(self) -> None:
        """Copy the changed custom settings into their variables."""
        security = self._security
        for name in (
            {*security.values, *self.custom, *security.locked()}
            - DEFAULTS.keys()
            - (self._unread - security.values.keys())
        ):
            if (value := security.get(name)) != self.custom.get(name):
                self.custom[name] = "\0"  # The value stays unknown if a connection fails.
                self._run(variable_key(name), variable_sql(name, value))
                self.custom[name] = value
                self._connections.note_changed_setting()

    def _run(self, key: str, sql: str, parameters: Parameters = None) -> None:
        """Set a variable on all of the session's connections."""
        duck.execute(self._connections.gateway, sql, parameters)
        self._connections.apply_to_shards(key, sql, parameters)


@cached_by_text
def _reads_own(sql: str) -> bool:
    """Return whether the SQL may read duckraft's own settings."""
    return may_read_settings(sql) or has_dynamic_sql(sql)


@cached_by_text
def _reads_variables(sql: str) -> bool:
    """Return whether the SQL mentions `getvariable` or `duckdb_variables`, computes SQL, or may list roles."""
    folded = sql.lower()
    if "getvariable" in folded or "duckdb_variables" in folded or has_dynamic_sql(folded):
        return True
    return ("duckraft" in folded or "show" in folded) and _may_read(sql, VISIBLE_ROLES)


def _may_read(sql: str, name: str) -> bool:
    """Return whether the SQL names a built-in setting, or a system relation that reads it."""
    return _SYSTEM_RELATION.search(sql) is not None if name == VISIBLE_ROLES else name in sql
