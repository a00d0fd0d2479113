"""A process reports its part of the cluster's wait-for graph, without a query, which DDL could block."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from ..lazy import regex
from ..transactions.lock_manager import resource_text
from ..transactions.locks import LockInfo, Mode

if TYPE_CHECKING:
    from .gateway import Gateway

_STATEMENT_CHARS = 1000
_LABEL = regex(r"(?P<node>\S+/)?s\d+(?!\S)")


class SessionReport(NamedTuple):
    """A `SessionReport` describes a session, and any wait for the lock owners `blockers`. Nodes exchange it as JSON."""

    session: str
    application: str
    transaction: str | None
    began_at: float | None
    statement: str = ""
    resource: str = ""
    blockers: tuple[str, ...] = ()
    mode: int = Mode.EXCLUSIVE


def label(node: str | None, session: str) -> str:
    """Return the cluster-wide name of a session. `node` is the session's node, or None without a cluster."""
    return session if node is None else f"{node}/{session}"


def origin_of(node: str | None, session: str, application: str) -> str:
    """Return a session's label, or that of the session for which it acts, with which its application name begins."""
    given = _LABEL.match(application)
    return given[0] if given and (given["node"] or node is None) else label(node, session)


def report_waits(gateway: Gateway) -> list[SessionReport]:
    """Return a report for each open transaction, and one for each session that waits or is waited for."""
    locks, write_lock, members = gateway.transactions.locks, gateway.write_lock, gateway.sessions.members()
    waits = {
        lock.session: lock for lock in (locks.snapshot() if locks.has_waiters else ()) if not lock.granted
    }
    # DDL holds the write lock while it waits in replication groups.
    owners = tuple(
        member.name for member in members if write_lock.owner and member.running is write_lock.owner
    )
    for name in {
        member.name for member in members if member.running in write_lock.waiters - {None}
    }.difference(owners):
        waits[name] = LockInfo(name, name, ("a schema change",), Mode.EXCLUSIVE, False, 0.0, owners)
    blockers = {owner for wait in waits.values() for owner in wait.blockers}
    by_name = {member.name: member for member in members}
    owned = [
        (entry.session, entry.id, entry.started_at) for entry in list(gateway.transactions.active.values())
    ]
    reports = []
    for name, transaction, began_at in [*owned, *((name, None, None) for name in {*waits, *blockers})]:
        if (member := by_name.get(name)) is None:
            continue
        report = SessionReport(name, member.client.application, transaction, began_at)
        if transaction is None and (wait := waits.get(name)) is not None:
            report = report._replace(
                statement=member.statement[:_STATEMENT_CHARS],
                resource=resource_text(wait.resource),
                blockers=wait.blockers,
                mode=wait.mode,
            )
        reports.append(report)
    return reports
