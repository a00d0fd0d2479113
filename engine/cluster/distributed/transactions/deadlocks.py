"""Deadlocks are detected across groups, including the metadata group, where no single group sees the cycle.

Each group reports its wait-for graph. A session there is attributed to its coordinating session by its application name
(`label`). A node aborts only its own sessions, and only it knows which of them can be retried. So the nodes choose
no victim, but take turns by the age of the cycle: autocommit statements and jobs yield at once, autocommit DDL next,
then the youngest transaction, and finally any member. The last turn covers a victim that cannot be aborted.

Each group resolves its internal deadlocks itself. `proxy/node/groups` runs this detector periodically.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import field
from itertools import pairwise
from typing import TYPE_CHECKING

from ....errors import Error, QueryCanceledError
from ....executor.remote.group_sessions import groups_of
from ....gateway.lock_waits import SessionReport, origin_of, report_waits
from ....interruption import RetryCost, Running
from ....lazy import dataclass
from ....node_requests import HasWaiters
from ....tasks import complete
from ....transactions.deadlock import Deadlock, Wait
from ....transactions.distributed.steps import HOME
from ....transactions.lock_manager import deadlock_error
from ....transactions.lock_resources import DDL_RESOURCE
from ....transactions.locks import Mode

if TYPE_CHECKING:
    from ....executor.context import Context
    from ....gateway.gateway import Gateway
    from ....gateway.services.sessions import SessionHandle

    _Waiter = tuple[str, SessionHandle, Running]
    """A waiter is a session's label, the session and its statement."""

_DETECTION_DELAY_S = 0.25
"""Deadlock detection starts only after a statement has run for this long."""
_TURNS_S = {RetryCost.STATEMENT: 0.0, RetryCost.DDL: 0.35, RetryCost.CLIENT: 0.7}
_LAST_TURN_S = 2.0
"""A session is aborted once it has been in a cycle for this long. Every node must look once between two turns."""
RECOVERY = "duckraft recovery"
"""The session that finishes interrupted DDL has this application name. It is never the victim."""
_WAITS = (
    "SELECT session, coalesce(application, ''), one.transaction, epoch(begun_at), one.statement, waits_for, blocked_by"
    " FROM duckraft.sessions LEFT JOIN duckraft.transactions AS one USING (session)"
    " WHERE NOT contains(session, ': ')"  # Skip the groups' sessions, which HOME also lists.
)
"""This query returns the `SessionReport`s of a node of an earlier release."""


@dataclass(slots=True)
class SessionWaits:
    """This is one session's node in the wait-for graph.

    `since` is the start of its oldest transaction, if any. `transactions` has those in all groups.
    """

    since: float | None = None
    transactions: set[str] = field(default_factory=set)
    blockers: dict[str, Wait] = field(default_factory=dict)
    """This has an edge for each session that it waits for, by label."""


def break_deadlocks(context: Context) -> int:
    """Abort this node's sessions that are in a deadlock and whose turn has come, and return their number.

    Raises errors.Error.
    """
    gateway, now_s = context.gateway, time.monotonic()
    first_seen_s = gateway.coordinator.in_cycle_since_s
    waiters, waits = _long_statements(gateway), {}
    is_spread = bool(gateway.catalog.grouped) or any(running.awaited_ddl for _, _, running in waiters)
    if waiters and is_spread:
        waits = _wait_for_graph(context, waiters)
    cycles = {running: cycle for who, _, running in waiters if (cycle := _cycle(waits, who))}
    for running in first_seen_s.keys() - cycles.keys():
        del first_seen_s[running]
    due = [
        (turn_s, member, running)
        for _, member, running in waiters
        if running in cycles
        and (turn_s := _turn_s(gateway, member, waits, cycles[running]))
        <= now_s - first_seen_s.setdefault(running, now_s)
    ]
    # The groups answered at different times, so only an unchanged cycle is a deadlock.
    again = _wait_for_graph(context, waiters) if due else {}
    aborted: set[str] = set()
    for _, member, running in sorted(due, key=lambda victim: victim[0]):
        cycle = cycles[running]
        if aborted.isdisjoint(cycle) and _is_unchanged(cycle, waits, again) and member.running is running:
            edges = tuple(waits[who].blockers[blocker] for who, blocker in _edges(cycle))
            _abort(gateway, member, running, Deadlock(time.time(), cycle[0], edges))
            aborted.add(cycle[0])
            del first_seen_s[running]
    return len(aborted)


def _long_statements(gateway: Gateway) -> list[_Waiter]:
    """Return this node's statements that have run long enough to be suspected, and that may be aborted."""
    here = None if gateway.cluster is None else gateway.cluster.node
    return [
        (_session_label(gateway, here, member.name, member.client.application), member, running)
        for member in gateway.sessions.members()
        if (running := member.running) is not None
        and time.time() - member.since > _DETECTION_DELAY_S
        and running.error is None
        and not member.client.application.endswith(RECOVERY)
    ]


def _turn_s(
    gateway: Gateway, member: SessionHandle, waits: Mapping[str, SessionWaits], cycle: list[str]
) -> float:
    """Return the age of a cycle at which its first session is aborted."""
    cost = gateway.sessions.retry_cost(member.name)
    is_youngest = cycle[0] == max(cycle, key=lambda who: (waits[who].since or 0.0, who))
    return _TURNS_S[cost] if cost is not RetryCost.CLIENT or is_youngest else _LAST_TURN_S


def _abort(gateway: Gateway, member: SessionHandle, running: Running, found: Deadlock) -> None:
    """Cancel a victim's statement, and end its transaction unless it does so itself in order to retry."""
    local = deadlock_error(found)
    error = QueryCanceledError(
        "deadlock detected across replication groups",
        sqlstate=local.sqlstate,
        detail=local.detail,
        hint=local.hint,
        retryable=True,
    )
    gateway.transactions.locks.record_deadlock(found)
    if gateway.sessions.retry_cost(member.name) is RetryCost.CLIENT:
        member.give_up(error)
    else:
        running.stop(error)


def _reports(context: Context, group: str) -> list[SessionReport]:
    """Return a group's part of the wait-for graph, or nothing if it is unreachable."""
    if group == HOME and context.gateway.accepts_writes:
        return report_waits(context.gateway)
    sessions = context.nodes.in_groups()
    with suppress(Error):
        ((has_waiters, *reports),) = complete(sessions.submit(group, HasWaiters())).fetchall()
        if reports or has_waiters:
            rows = json.loads(reports[0]) if reports else sessions.execute(group, _WAITS).fetchall()
            return [SessionReport(*row) for row in rows]
    return []


def _wait_for_graph(context: Context, waiters: Sequence[_Waiter]) -> dict[str, SessionWaits]:
    """Return the wait-for graph of all nodes' sessions, by label."""
    found: dict[str, SessionWaits] = {}
    primary = _primary(context.gateway)
    for group in (HOME, *groups_of(context.session)):
        reports = _reports(context, group)
        labels = {  # An advisory lock is owned by a session, all others by a transaction.
            owner: _session_label(context.gateway, primary, report.session, report.application)
            if group == HOME
            else report.application.split(" ", 1)[0]
            for report in reports
            for owner in (report.session, report.transaction or report.session)
        }
        for report in reports:
            waits = found.setdefault(who := labels[report.session], SessionWaits())
            if report.transaction and report.began_at and not report.application.endswith(RECOVERY):
                waits.transactions.add(report.transaction)
                waits.since = min(waits.since or report.began_at, report.began_at)
            for blocker in (labels[owner] for owner in report.blockers or () if owner in labels):
                resource = (report.resource if group == HOME else f"{report.resource} in group {group}",)
                waits.blockers[blocker] = Wait(who, report.statement, resource, Mode(report.mode), blocker)
        for who, member, running in waiters if group == HOME else ():
            if author := labels.get(running.awaited_ddl):
                wait = Wait(who, member.statement, DDL_RESOURCE, Mode.SHARED, author)
                found.setdefault(who, SessionWaits()).blockers[author] = wait
    return found


def _primary(gateway: Gateway) -> str | None:
    """Return the name of the metadata group's primary node, or None if there is none or no cluster."""
    nodes = () if gateway.cluster is None else gateway.cluster.nodes()
    return next((node.name for node in nodes if node.is_primary), None)


def _session_label(gateway: Gateway, node: str | None, session: str, application: str) -> str:
    """Return a session's `node/session` name in the wait-for graph; for a forwarded one, that of its origin."""
    return session if gateway.cluster is None else origin_of(node, session, application)


def _cycle(waits: Mapping[str, SessionWaits], start: str) -> list[str]:
    """Return a shortest cycle that begins with `start` and in which each session waits for the next, or []."""
    paths, seen = [[start]] if start in waits else [], {start}
    for path in paths:  # The list grows.
        blockers = waits[path[-1]].blockers
        if start in blockers:
            return path
        paths += [[*path, blocker] for blocker in sorted(blockers.keys() - seen)]
        seen.update(blockers)
    return []


def _edges(cycle: list[str]) -> Iterator[tuple[str, str]]:
    """Yield the (waiter, blocker) pairs of a cycle."""
    return pairwise([*cycle, cycle[0]])


def _is_unchanged(
    cycle: list[str], before: Mapping[str, SessionWaits], after: Mapping[str, SessionWaits]
) -> bool:
    """Return whether the sessions of a cycle have the same transactions and the same waits in two graphs."""
    return all(
        who in after
        and after[who].transactions == before[who].transactions
        and after[who].blockers.get(blocker) == before[who].blockers[blocker]
        for who, blocker in _edges(cycle)
    )
