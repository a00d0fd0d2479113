"""`duckraft.lock_waits` shows which session waits for which, wherever the lock is.

A forwarded or distributed statement waits in a session on another node. Where that is labelled with the
session of its client, as in a database with replication groups, the client's session is listed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...gateway.lock_waits import origin_of, report_waits
from ...gateway.services.group_queries import query_available_groups
from ...types import Row
from .cluster_wide import rows_on_primary
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_COLUMNS = (
    SystemColumn("session", "VARCHAR", "waiting session; in a cluster, with its node (`n2/s7`)"),
    SystemColumn("address", "VARCHAR", "its client's address; `NULL` if embedded"),
    SystemColumn("waits_for", "VARCHAR", "lock being awaited"),
    SystemColumn("blocked_by", "VARCHAR", "blocking session, or the transaction if its session is unknown"),
)


def _local_rows(gateway: Gateway) -> list[Row]:
    """Return a row for each blocker of each session that waits in this process."""
    node = None if gateway.cluster is None else gateway.cluster.node
    clients, reports = {}, report_waits(gateway)
    waits = [(report.session, report.resource, owner) for report in reports for owner in report.blockers]
    for member in gateway.sessions.members():
        clients[member.name] = member.client
        if (running := member.running) is not None and running.awaited_ddl:
            waits.append((member.name, "uncommitted DDL", running.awaited_ddl))
    sessions = {report.transaction: report.session for report in reports}

    def name_of(owner: str) -> str:
        session = sessions.get(owner, owner)
        if (client := clients.get(session)) is None:
            return f"transaction {owner}"
        return origin_of(node, session, client.application if client.node else "")

    return [
        (name_of(session), clients[session].address or None, resource, name_of(owner))
        for session, resource, owner in waits
        if session in clients
    ]


def _remote_rows(gateway: Gateway) -> list[Row]:
    """Return the waits on the primary and in the replication groups, as far as these answer."""
    groups = {group for distributed in gateway.catalog.grouped.values() for group in distributed.groups}
    answers = [*rows_on_primary(gateway, "lock_waits").values()]
    if groups:
        answers += query_available_groups(gateway.groups, sorted(groups), "FROM duckraft.lock_waits").values()
    return [row[: len(_COLUMNS)] for rows in answers for row in rows]


TABLES = (
    SystemTable(
        "lock_waits",
        "Sessions that wait for a lock on this node, on the primary or in a replication group, one row per blocker.",
        _COLUMNS,
        _local_rows,
        remote_rows=_remote_rows,
        is_remote=True,
    ),
)
