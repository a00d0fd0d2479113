"""`duckraft.stats`, `duckraft.pools`, `duckraft.certificates` and `duckraft.state` describe the server."""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...types import Row
from .table import SystemColumn, SystemTable, time_of

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def _stats(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.stats`: each listener's traffic counters, or none without a server."""
    if gateway.server is None:
        return []
    return [
        (
            listener.protocol,
            listener.address,
            listener.tls,
            listener.connections,
            listener.accepted,
            listener.refused,
            listener.statements,
            listener.errors,
            listener.received_bytes,
            listener.sent_bytes,
        )
        for listener in gateway.server.listeners()
    ]


def _pools(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.pools`: each thread pool's usage, or none without a server."""
    if gateway.server is None:
        return []
    return [
        (pool.name, pool.threads, pool.busy, pool.waiting, pool.most_threads)
        for pool in gateway.server.pools()
    ]


def _certificates(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.certificates`, one per TLS certificate that is loaded."""
    return [
        (certificate.purpose, certificate.subject, certificate.valid_from, certificate.valid_until)
        for in_use in list(gateway.certificates.values())
        for certificate in in_use
    ]


def _state(gateway: Gateway) -> Sequence[Row]:
    """Return the row of `duckraft.state`: the server's state, uptime, and session and transaction counts."""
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
        "Statistics per listener since server start; empty without a server.",
        (
            SystemColumn("protocol", "VARCHAR", "`postgres`, `lines`, `quack`, `api` or `http`"),
            SystemColumn("address", "VARCHAR", "`host:port` or `unix:path`"),
            SystemColumn("tls", "VARCHAR", "`off`, `offered` or `required`"),
            SystemColumn("connections", "BIGINT", "open connections"),
            SystemColumn("accepted", "BIGINT", "total connections"),
            SystemColumn("refused", "BIGINT", "of those, connections rejected"),
            SystemColumn("statements", "BIGINT", "statements run"),
            SystemColumn("errors", "BIGINT", "failed statements"),
            SystemColumn("received_bytes", "BIGINT", "from clients"),
            SystemColumn("sent_bytes", "BIGINT", "to clients"),
        ),
        _stats,
    ),
    SystemTable(
        "pools",
        "Thread pools that run statements; empty without a server.",
        (
            SystemColumn("pool", "VARCHAR", "pool name"),
            SystemColumn("threads", "BIGINT", "current threads"),
            SystemColumn("busy", "BIGINT", "threads running a statement"),
            SystemColumn("waiting", "BIGINT", "clients waiting for a thread"),
            SystemColumn("most_threads", "BIGINT", "maximum threads; `NULL`: no limit"),
        ),
        _pools,
    ),
    SystemTable(
        "certificates",
        "TLS certificates that this process has loaded to present or trust.",
        (
            SystemColumn("purpose", "VARCHAR", "`server`, `client authority`, `node` or `node authority`"),
            SystemColumn("subject", "VARCHAR", "certificate subject"),
            SystemColumn("valid_from", "TIMESTAMPTZ", "validity period"),
            SystemColumn("valid_until", "TIMESTAMPTZ", "validity period"),
        ),
        _certificates,
    ),
    SystemTable(
        "state",
        "Database state, one row.",
        (
            SystemColumn("state", "VARCHAR", "`running`, `paused` or `stopping`"),
            SystemColumn("mode", "VARCHAR", "`embedded` or `served`"),
            SystemColumn("started_at", "TIMESTAMPTZ", "server start time; `NULL` if embedded"),
            SystemColumn("uptime_s", "DOUBLE", "uptime; `NULL` if embedded"),
            SystemColumn("sessions", "BIGINT", "open sessions"),
            SystemColumn("clients", "BIGINT", "sessions connected over a socket"),
            SystemColumn("running", "BIGINT", "sessions running a statement"),
            SystemColumn("transactions", "BIGINT", "open transactions"),
            SystemColumn("catalog_version", "BIGINT", "incremented by each DDL change"),
        ),
        _state,
    ),
)
