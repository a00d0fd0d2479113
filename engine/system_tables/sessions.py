"""`duckraft.sessions` and `duckraft.clients`: who is connected, and what they do."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ..catalog.model import LOCAL_NODE
from ..gateway.sessions import session_state
from ..types import Row
from .table import Shown, SystemTable, time_of

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway

_COLUMNS = (
    Shown("session", "VARCHAR", "what `CANCEL SESSION` and `KILL SESSION` take"),
    Shown("user_name", "VARCHAR", "who has logged in; `NULL` without users"),
    Shown("protocol", "VARCHAR", "`embedded`, `postgres`, `lines` or `quack`"),
    Shown("address", "VARCHAR", "of the client; `NULL` for the program that embeds the database"),
    Shown("application", "VARCHAR", "as the client calls itself"),
    Shown(
        "state",
        "VARCHAR",
        "`active`, `waiting` for a lock, `idle in transaction`, `failed in transaction`, `idle`",
    ),
    Shown("transaction", "VARCHAR", "the open one, if there is one"),
    Shown("opened_at", "TIMESTAMPTZ", "when it was opened"),
    Shown("statement_at", "TIMESTAMPTZ", "when its statement began"),
    Shown("statement", "VARCHAR", "that runs, or ran last"),
)


def _rows(gateway: Gateway) -> Sequence[Row]:
    waiting = {line.session for line in gateway.transactions.locks.snapshot() if not line.granted}
    rows: list[Row] = []
    for member in gateway.sessions.members():
        transaction = member.transaction
        begun = transaction if transaction is not None and not transaction.implicit else None
        client = member.client
        rows.append(
            (
                member.name,
                client.user or None,
                client.protocol,
                client.address or None,
                client.application or None,
                session_state(member, waits=member.name in waiting),
                None if begun is None else begun.id,
                time_of(member.opened_at),
                time_of(member.since) if member.since else None,
                member.statement or None,
            )
        )
    return rows


def _progress(gateway: Gateway) -> Sequence[Row]:
    here = LOCAL_NODE if gateway.cluster is None else gateway.cluster.node
    return [
        (
            member.name,
            step.part or None,
            step.node or here,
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
    SystemTable("sessions", "The sessions, in the order in which they were opened.", _COLUMNS, _rows),
    SystemTable(
        "clients",
        "The sessions of clients, without those of the program that embeds the database.",
        _COLUMNS,
        query="FROM memory.duckraft.sessions WHERE protocol <> 'embedded'",
        reads=("sessions",),
    ),
    SystemTable(
        "progress",
        "How far the statements on this node are, or the last ones of their sessions; a row"
        " for each part that runs by itself.",
        (
            Shown("session", "VARCHAR", "the session"),
            Shown(
                "part",
                "VARCHAR",
                "a fragment of `EXPLAIN`, or `change`; `NULL` for the whole statement",
            ),
            Shown("node", "VARCHAR", "who does it"),
            Shown("shards", "INTEGER[]", "of the table for a fragment, else of the database"),
            Shown("state", "VARCHAR", "`waiting`, `active` or `done`"),
            Shown("rows", "BIGINT", "read or changed so far; `NULL` if they are not counted"),
            Shown("bytes", "BIGINT", "read so far"),
            Shown("percent", "DOUBLE", "how much is done, as DuckDB estimates; `NULL` if it cannot"),
        ),
        _progress,
    ),
)
