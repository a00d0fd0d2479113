"""`duckraft.stats`, `duckraft.pools`, `duckraft.certificates`, `duckraft.state`: what the server tells of itself."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from ..types import Row
from .table import Shown, SystemTable, time_of

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway


def _stats(gateway: Gateway) -> Sequence[Row]:
    if gateway.server is None:
        return []
    return [
        (
            one.protocol,
            one.address,
            one.tls,
            one.connections,
            one.accepted,
            one.refused,
            one.statements,
            one.errors,
            one.received_bytes,
            one.sent_bytes,
        )
        for one in gateway.server.listeners()
    ]


def _pools(gateway: Gateway) -> Sequence[Row]:
    if gateway.server is None:
        return []
    return [
        (one.name, one.threads, one.busy, one.waiting, one.most_threads) for one in gateway.server.pools()
    ]


def _certificates(gateway: Gateway) -> Sequence[Row]:
    return [
        (one.purpose, one.subject, one.valid_from, one.valid_until)
        for in_use in list(gateway.certificates.values())
        for one in in_use
    ]


def _state(gateway: Gateway) -> Sequence[Row]:
    server = gateway.server
    members = gateway.sessions.members()
    return [
        (
            "running" if server is None else server.state,
            "embedded" if server is None else "served",
            None if server is None else time_of(server.started_at),
            None if server is None else time.time() - server.started_at,
            len(members),
            sum(member.client.protocol != "embedded" for member in members),
            sum(member.is_running for member in members),
            len(gateway.transactions.active),
            gateway.catalog.version,
        )
    ]


TABLES = (
    SystemTable(
        "stats",
        "What each listener of the server has done since the server began; empty where none runs.",
        (
            Shown("protocol", "VARCHAR", "`postgres`, `lines`, `quack` or `http`"),
            Shown("address", "VARCHAR", "where clients connect: `host:port` or `unix:path`"),
            Shown("tls", "VARCHAR", "`off`, `offered` or `required`"),
            Shown("connections", "BIGINT", "that are open now"),
            Shown("accepted", "BIGINT", "since the server began"),
            Shown("refused", "BIGINT", "of those, how many were turned away"),
            Shown("statements", "BIGINT", "that were run"),
            Shown("errors", "BIGINT", "statements that have failed"),
            Shown("received_bytes", "BIGINT", "from clients"),
            Shown("sent_bytes", "BIGINT", "to clients"),
        ),
        _stats,
    ),
    SystemTable(
        "pools",
        "The threads of the server that run statements; empty where none runs.",
        (
            Shown("pool", "VARCHAR", "its name"),
            Shown("threads", "BIGINT", "that it has now"),
            Shown("busy", "BIGINT", "that run a statement"),
            Shown("waiting", "BIGINT", "clients whose statement waits for a thread"),
            Shown("most_threads", "BIGINT", "that it may have; `NULL`: as many as are needed"),
        ),
        _pools,
    ),
    SystemTable(
        "certificates",
        "The certificates that this process shows or trusts, as it has read them.",
        (
            Shown("purpose", "VARCHAR", "`server`, `client authority`, `node` or `node authority`"),
            Shown("subject", "VARCHAR", "whose it is"),
            Shown("valid_from", "TIMESTAMPTZ", "its beginning"),
            Shown("valid_until", "TIMESTAMPTZ", "its end"),
        ),
        _certificates,
    ),
    SystemTable(
        "state",
        "The state of the database, one row.",
        (
            Shown("state", "VARCHAR", "`running`, `paused` or `stopping`"),
            Shown("mode", "VARCHAR", "`embedded` in a program, or `served`"),
            Shown("started_at", "TIMESTAMPTZ", "when the server began; `NULL` without one"),
            Shown("uptime_s", "DOUBLE", "for how many seconds it has run; `NULL` without one"),
            Shown("sessions", "BIGINT", "that are open"),
            Shown("clients", "BIGINT", "of them, those that came over a socket"),
            Shown("running", "BIGINT", "sessions that run a statement"),
            Shown("transactions", "BIGINT", "that are open"),
            Shown(
                "catalog_version", "BIGINT", "grows with each change of tables, views and other definitions"
            ),
        ),
        _state,
    ),
)
