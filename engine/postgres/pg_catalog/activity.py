"""Sessions and locks appear in PostgreSQL's catalog.

A session's PID is its number, so `s12` has PID 12. Embedded clients are included.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime

from ...gateway.gateway import Gateway
from ...gateway.services.sessions import SessionHandle, session_state
from ...transactions.distributed.names import public_name
from ...types import Row
from .contents import DATABASE, Contents
from .layout import SCHEMA as S
from .roles import SYSTEM_ROLE, role_oid
from .static import Columns, columns

_STATES = {"queued": "active", "waiting": "active", "failed in transaction": "idle in transaction (aborted)"}
_OID = f"(SELECT oid FROM {S}.pg_database WHERE datname = {DATABASE})"


def backend_pid(session: str) -> int:
    """Return the PID for a session name, such as 12 for `s12`, or 0 if it has no number."""
    return int(session[1:]) if session[1:].isdigit() else 0


def tables(gateway: Gateway, session: str, sql: str) -> dict[str, Columns]:
    """Return the current sessions, locks and prepared transactions as source tables for the catalog.

    The calling `session` is shown as running `sql`.
    """
    return {
        "source_sessions": columns(
            "pid:INTEGER user_oid:UINTEGER user_name:VARCHAR application:VARCHAR address:VARCHAR port:INTEGER"
            " opened_at:TIMESTAMPTZ begun_at:TIMESTAMPTZ statement_at:TIMESTAMPTZ waits:BOOLEAN state:VARCHAR"
            " statement:VARCHAR",
            _session_rows(gateway, session, sql),
        ),
        "source_locks": columns(
            "kind:VARCHAR pid:INTEGER mode:VARCHAR granted:BOOLEAN since:TIMESTAMPTZ", _lock_rows(gateway)
        ),
        "source_prepared": columns(
            "number:BIGINT name:VARCHAR prepared_at:TIMESTAMPTZ user_name:VARCHAR", _prepared_rows(gateway)
        ),
    }


def _session_rows(gateway: Gateway, session: str, sql: str) -> Iterator[Row]:
    """Yield a row per session for `pg_stat_activity`, showing the calling `session` as running `sql`."""
    waiting = {line.session for line in gateway.transactions.locks.snapshot() if not line.granted}
    for member in gateway.sessions.members():
        is_caller = member.name == session
        state = "active" if is_caller else session_state(member, waits=member.name in waiting)
        client = member.client
        user = client.user or SYSTEM_ROLE
        host, _, port = client.address.rpartition(":")
        yield (
            backend_pid(member.name),
            role_oid(user),
            user,
            client.application,
            host or None,
            int(port) if port.isdigit() else None,
            _utc_datetime(member.opened_at),
            _begun_at(member),
            datetime.now(UTC) if is_caller else _utc_datetime(member.since),
            member.name in waiting,
            _STATES.get(state, state),
            sql if is_caller else member.statement,
        )


def _begun_at(member: SessionHandle) -> datetime | None:
    """Return when a session's open transaction began, or None if it has none."""
    transaction = member.transaction
    return None if transaction is None else _utc_datetime(transaction.started_at)


def _lock_rows(gateway: Gateway) -> Iterator[Row]:
    """Yield a row for `pg_locks` for each lock that is held or awaited."""
    for line in gateway.transactions.locks.snapshot():
        kind = line.resource[0] if isinstance(line.resource[0], str) else "tuple"
        known = {"rows": "relation", "catalog": "object"}.get(kind, kind)
        yield known, backend_pid(line.session), str(line.mode), line.granted, _utc_datetime(line.since)


def _prepared_rows(gateway: Gateway) -> Iterator[Row]:
    """Yield the prepared transactions stored in the shards, so that a replica without their locks lists them too."""
    if gateway.catalog.prepares:
        for head in gateway.transactions.prepared.stored(gateway.instance):
            yield (
                int(head.transaction[:16], 16),
                public_name(head.name),
                _utc_datetime(head.at),
                head.owner.user or SYSTEM_ROLE,
            )


def _utc_datetime(seconds: float) -> datetime | None:
    """Convert Unix time to a UTC datetime, or 0 to None."""
    return datetime.fromtimestamp(seconds, UTC) if seconds else None


CONTENTS: Contents = {
    "pg_stat_activity": f"""
        SELECT {_OID} AS datid, {DATABASE} AS datname, pid, NULL AS leader_pid, user_oid AS usesysid,
            user_name AS usename, application AS application_name, address AS client_addr, port AS client_port,
            opened_at AS backend_start, begun_at AS xact_start, statement_at AS query_start,
            coalesce(statement_at, opened_at) AS state_change, CASE WHEN waits THEN 'Lock' WHEN state <> 'active'
            THEN 'Client' END AS wait_event_type, CASE WHEN waits THEN 'tuple' WHEN state <> 'active'
            THEN 'ClientRead' END AS wait_event, state, NULL AS backend_xid, NULL AS backend_xmin, NULL AS query_id,
            statement AS query, 'client backend' AS backend_type
        FROM {S}.source_sessions
    """,
    "pg_locks": f"""
        SELECT kind AS locktype, {_OID} AS database, NULL AS relation, NULL AS page, NULL AS tuple,
            NULL AS transactionid, NULL AS classid, NULL AS objid, NULL AS objsubid, pid, mode, granted,
            CASE WHEN NOT granted THEN since END AS waitstart
        FROM {S}.source_locks
    """,
    "pg_prepared_xacts": f"""
        SELECT number AS transaction, name AS gid, prepared_at AS prepared, user_name AS owner, {DATABASE} AS database
        FROM {S}.source_prepared
    """,
    "pg_stat_database": f"""
        SELECT {_OID} AS datid, {DATABASE} AS datname, count(*) AS numbackends FROM {S}.source_sessions
    """,
}
"""These relations are refilled whenever a statement mentions one of them."""
