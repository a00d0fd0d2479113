"""`duckraft.sessions`, `duckraft.clients` and `duckraft.progress` show the sessions and their statements."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...catalog.objects import LOCAL_NODE
from ...gateway.services.sessions import session_state
from ...types import Row
from .table import SystemColumn, SystemTable, time_of

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_COLUMNS = (
    SystemColumn("session", "VARCHAR", "ID for `CANCEL SESSION` and `KILL SESSION`"),
    SystemColumn("user_name", "VARCHAR", "user; `NULL` without users"),
    SystemColumn("protocol", "VARCHAR", "`embedded`, `postgres`, `lines`, `quack` or `api`"),
    SystemColumn("address", "VARCHAR", "client address; `NULL` if embedded"),
    SystemColumn("application", "VARCHAR", "application name"),
    SystemColumn(
        "state",
        "VARCHAR",
        "`active`, `queued` for a slot, `waiting` for a lock, `idle in transaction`, `failed in transaction`, `idle`",
    ),
    SystemColumn("transaction", "VARCHAR", "open transaction, if any"),
    SystemColumn("opened_at", "TIMESTAMPTZ", "session start time"),
    SystemColumn("statement_at", "TIMESTAMPTZ", "statement start time"),
    SystemColumn("statement", "VARCHAR", "current or last statement"),
)


def _rows(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.sessions`: each session's client, state, transaction and statement."""
    waiting = {line.session for line in gateway.transactions.locks.snapshot() if not line.granted}
    rows: list[Row] = []
    for member in gateway.sessions.members():
        transaction = member.transaction
        explicit = transaction if transaction is not None and not transaction.implicit else None
        client = member.client
        rows.append(
            (
                member.name,
                client.user or None,
                client.protocol,
                client.address or None,
                client.application or None,
                session_state(member, waits=member.name in waiting),
                None if explicit is None else explicit.id,
                time_of(member.opened_at),
                time_of(member.since) if member.since else None,
                member.statement or None,
            )
        )
    return rows


def _progress(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.progress`, one per step of each session's current or last statement."""
    local_node = LOCAL_NODE if gateway.cluster is None else gateway.cluster.node
    return [
        (
            member.name,
            step.part or None,
            step.node or local_node,
            list(step.shards),
            str(step.state),
            step.rows,
            step.bytes,
            step.percent,
        )
        for member in gateway.sessions.members()
        if member.statement
        for step in member.steps()
    ]


TABLES = (
    SystemTable("sessions", "Sessions, oldest first.", _COLUMNS, _rows),
    SystemTable(
        "clients",
        "Client sessions, excluding embedded ones.",
        _COLUMNS,
        query="FROM memory.duckraft.sessions WHERE protocol <> 'embedded'",
        reads=("sessions",),
    ),
    SystemTable(
        "progress",
        "Progress of each session's current or last statement on this node, one row per independent part.",
        (
            SystemColumn("session", "VARCHAR", "session ID"),
            SystemColumn(
                "part",
                "VARCHAR",
                "`EXPLAIN` fragment, or `change`; `NULL` for the whole statement",
            ),
            SystemColumn("node", "VARCHAR", "executing node"),
            SystemColumn("shards", "INTEGER[]", "table shards for a fragment, otherwise database shards"),
            SystemColumn("state", "VARCHAR", "`waiting`, `active` or `done`"),
            SystemColumn("rows", "BIGINT", "rows read or written so far; `NULL` if not counted"),
            SystemColumn("bytes", "BIGINT", "bytes read so far"),
            SystemColumn("percent", "DOUBLE", "DuckDB's progress estimate, if any"),
        ),
        _progress,
    ),
)
