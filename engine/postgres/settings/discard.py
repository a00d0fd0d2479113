"""DISCARD removes what a client has left in its session, before a pool hands it to the next client.

The protocol discards its own cursors and prepared statements. All functions raise errors.Error.
"""

from __future__ import annotations

from collections.abc import Iterator

from ...errors import NotSupportedError
from ...executor.context import Context
from ...executor.settings import emulated_settings
from ...executor.settings.setting_variables import variable_sql
from ...gateway.shards.binding import ROWS_PREFIX
from ...parser.configuration import parse_configuration
from ...types import Row, quote_identifier
from .session_values import ConfiguredClient

_TEMPORARY_OBJECTS = f"""
    SELECT DISTINCT kind, name, oid FROM (
        SELECT 'VIEW', view_name, view_oid, database_name FROM system.main.duckdb_views()
        WHERE NOT internal AND NOT system.main.starts_with(view_name, '{ROWS_PREFIX}')
        UNION ALL SELECT 'TABLE', table_name, table_oid, database_name FROM system.main.duckdb_tables()
        UNION ALL SELECT 'SEQUENCE', sequence_name, sequence_oid, database_name FROM system.main.duckdb_sequences()
        UNION ALL SELECT 'TYPE', type_name, type_oid, database_name FROM system.main.duckdb_types() WHERE NOT internal
        UNION ALL SELECT CASE function_type WHEN 'macro' THEN 'MACRO' ELSE 'MACRO TABLE' END, function_name,
            function_oid, database_name FROM system.main.duckdb_functions() WHERE NOT internal
    ) AS objects(kind, name, oid, place) WHERE place = 'temp' ORDER BY kind <> 'VIEW', kind <> 'TABLE', oid DESC
"""
"""This query lists each temporary object before those that it may depend on.

It leaves out the temporary views by which it is itself shown pending rows.
"""


def discard_temporaries(state: ConfiguredClient) -> None:
    """Drop the session's temporary tables, views, sequences, types and macros."""
    state.check_usable()
    context = state.session.context
    if context.temporaries.has_state:
        for kind, name, _ in _run(state, _TEMPORARY_OBJECTS):
            _run(state, f"DROP {kind} IF EXISTS temp.main.{quote_identifier(name)}")
        if context.connections.transactions.current is None:  # A rollback may bring some back.
            context.temporaries.note_all_dropped()


def discard_sequences(state: ConfiguredClient) -> None:
    """Make `lastval()` undefined. On a replica, that takes a new session on the primary, which has the value."""
    state.check_usable()
    context = state.session.context
    if not context.nodes.at_primary.is_idle:
        raise NotSupportedError(
            "DISCARD SEQUENCES is not supported while the session has a transaction or locks on another node",
            hint="End the transaction and release the locks first.",
        )
    _forget_last_value(context)


def discard_all(state: ConfiguredClient) -> None:
    """Reset the role, settings and variables, and drop temporary objects, advisory locks and `lastval()`."""
    context = state.session.context
    state.settings.reset("role")
    state.settings.reset_all()
    discard_temporaries(state)
    for name in list(context.settings.emulated):
        emulated_settings.store(context, name, None)
    for reset in _resets(state):
        _run(state, reset)
    _run(state, "SELECT pg_advisory_unlock_all()")
    _forget_last_value(context)


def _resets(state: ConfiguredClient) -> Iterator[str]:
    """Yield the statements that reset the variables and the session settings that only DuckDB knows."""
    for (name,) in _run(state, "SELECT name FROM system.main.duckdb_variables()"):
        if "." not in name and not name.startswith("duckraft_"):  # The others hold settings.
            yield variable_sql(name, None)
    for sql, _ in list(state.session.context.connections.settings.values()):
        parsed = parse_configuration(sql)
        is_set = parsed.assigns and not parsed.resets and parsed.scope not in ("VARIABLE", "GLOBAL")
        if is_set and not state.settings.knows(parsed.name):
            yield f"RESET SESSION {quote_identifier(parsed.name)}"


def _forget_last_value(context: Context) -> None:
    """Forget the last sequence value, here and on the primary."""
    context.session.note_drawn(None)
    context.nodes.at_primary.close()


def _run(state: ConfiguredClient, sql: str) -> list[Row]:
    """Run a statement in DuckDB's dialect, and return its rows."""
    return state.session.execute(sql, written=sql).fetchall()
