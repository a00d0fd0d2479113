"""Expresses a session's settings as statements that reproduce them in another session."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.settings import BASELINE
from ...gateway.connections.session_connections import setting_key, variable_key
from ...parser.configuration import parse_configuration
from ...parser.lexer import first_word
from ...types import Parameters, quote_identifier, quote_string
from ..settings.security_settings import NO_ROLE, ROLE, ROW_SECURITY
from ..settings.setting_variables import variable_sql

if TYPE_CHECKING:
    from ..session_state import SessionState

Setting = tuple[str, Parameters]
"""This is the statement that this node ran for a setting. It is only compared, or passed to `statement`."""

_VARIABLE_PREFIX = variable_key("")
_AFFECT_RESULTS = frozenset(map(str.lower, BASELINE))
_NOT_FORWARDED = frozenset({"consistency", "max_staleness", "failover_timeout", "duckraft_catalog_version"})
"""These settings control how this session uses the cluster, and are not forwarded."""


def settings(state: SessionState) -> dict[str, Setting]:
    """Return by name the SET statements that reproduce a session's settings remotely, except node-wide ones."""
    own: dict[str, Setting] = {
        name: (f"SET {name} = {quote_string(value)}", None)
        for name, value in state.settings.own.items()
        if name not in _NOT_FORWARDED
    }
    of_duckdb = {
        name: setting
        for name, setting in state.connections.settings.items()
        if not name.startswith("duckraft_") and not _is_node_wide_pragma(setting[0])
    }
    return own | of_duckdb | _inherited(state)


def _inherited(state: SessionState) -> dict[str, Setting]:
    """Return as session settings those global ones of this node that decide what the session's statements mean."""
    shared, found = state.gateway.settings, dict[str, Setting]()
    for name in sorted(shared.changed_names & _AFFECT_RESULTS):
        own = state.connections.settings.get(key := setting_key(name))
        if own is None or parse_configuration(own[0]).resets:
            value = shared.duckdb.get(name)
            sql = f"RESET SESSION {name}" if value is None else f"SET SESSION {name} = {quote_string(value)}"
            found[key] = sql, None
    return found


def settings_with_role(state: SessionState) -> dict[str, Setting]:
    """Return the session's settings with its role and policy variables, for a node that checks privileges itself."""
    security, found = state.security, settings(state)
    for name in state.variables.custom.keys() - security.values.keys():
        found.pop(variable_key(name), None)  # The remote node has the locked settings in its catalog.
    for name, value in security.values.items():
        key = variable_key(name)
        is_typed = key in found and found[key][1] is not None and state.variables.custom.get(name) == value
        if "." in name and not is_typed:
            found[key] = variable_sql(name, value), None
    if ROW_SECURITY in security.values and state.gateway.catalog.access.row_security:
        found[ROW_SECURITY] = f"SET {ROW_SECURITY} = '{security.get(ROW_SECURITY)}'", None
    if ROLE not in security.values:
        return found
    role: dict[str, Setting] = {ROLE: (f"SET {ROLE} = {quote_string(state.client.role or NO_ROLE)}", None)}
    # The other settings may need the user's privileges.
    return found | role if state.client.role else role | found


def _is_node_wide_pragma(sql: str) -> bool:
    """Return whether a statement is a PRAGMA without a value, which toggles a node-wide feature."""
    return first_word(sql) == "PRAGMA" and not parse_configuration(sql).assigns


def statement(state: SessionState, name: str, setting: Setting) -> str:
    """Return the SQL that reproduces a setting in another session. Raises errors.Error."""
    if not name.startswith(_VARIABLE_PREFIX) or setting[1] is None:
        return setting[0]
    variable = name.removeprefix(_VARIABLE_PREFIX)
    called = f"system.main.getvariable({quote_string(variable)})"
    value, kind = duck.rows(
        state.connections.gateway, f"SELECT CAST({called} AS VARCHAR), system.main.typeof({called})"
    )[0]
    literal = "NULL" if value is None else f"CAST({quote_string(value)} AS {kind})"
    return f"SET VARIABLE {quote_identifier(variable)} = {literal}"
