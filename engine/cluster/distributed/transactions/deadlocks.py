"""This module detects deadlocks that span groups, including the metadata group, so that no group sees the cycle.

Each group reports its wait-for graph. A session there is attributed to its coordinating session by its application name
(`label`). Only the node that has the youngest transaction of a cycle aborts it.

Each group resolves its internal deadlocks itself. `proxy/node/groups` runs this detector periodically.
"""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import field
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from ....errors import Error, QueryCanceledError
from ....executor.remote.group_sessions import groups_of, sessions_of
from ....executor.remote.session import label
from ....lazy import dataclass
from ....node_requests import HasWaiters
from ....tasks import complete
from ....transactions.distributed.steps import HOME

if TYPE_CHECKING:
    from ....executor.context import Context
    from ....gateway.gateway import Gateway

_DETECTION_DELAY_S = 1.0
"""Deadlock detection starts only after a statement has run for this long."""
_NEVER = datetime.min.replace(tzinfo=UTC)
"""A session without a transaction is never the victim."""
RECOVERY = "duckraft recovery"
"""The session that finishes interrupted DDL has this application name. It is never the victim either."""
_LABEL = re.compile(r"\S+/s\d+(?!\S)")
_WAITS = (
    "SELECT one.transaction, session, application, begun_at, blocked_by"
    " FROM duckraft.sessions LEFT JOIN duckraft.transactions AS one USING (session)"
    " WHERE NOT contains(session, ': ')"  # Skip the groups' sessions, which HOME also lists.
)


@dataclass(slots=True)
class SessionWaits:
    """This is one session's node in the wait-for graph.

    `since` is the start of its oldest transaction, if any. `transactions` holds its (waiter, blocker) pairs.
    """

    since: datetime | None = None
    transactions: set[tuple[str, str]] = field(default_factory=set)
    blockers: set[str] = field(default_factory=set)


def break_deadlocks(context: Context) -> int:
    """Break deadlocks across groups by aborting each cycle's youngest session, if it is on this node.

    Return the number of aborted sessions. Raises errors.Error.
    """
    gateway, now = context.gateway, time.time()
    here = None if gateway.cluster is None else gateway.cluster.node
    # DDL has a transaction, too.
    in_transaction = {one.session for one in list(gateway.transactions.active.values())}
    running = {
        _session_label(gateway, here, member.name, member.client.application): member
        for member in gateway.sessions.members()
        if member.is_running and member.name in in_transaction and now - member.since > _DETECTION_DELAY_S
    }
    if not running or not any(_has_waiters(context, group) for group in groups_of(context)):
        return 0
    waits = _wait_for_graph(context)
    found = {victim for who in running if who in waits and (victim := _victim(waits, who)) in running}
    if not found:
        return 0
    again = _wait_for_graph(
        context
    )  # The groups answered at different times, so only an unchanged cycle is a deadlock.
    count = 0
    for who in found:
        if who in again and again[who] == waits[who] and _victim(again, who) == who:
            running[who].give_up(
                QueryCanceledError(
                    "deadlock detected across replication groups",
                    sqlstate="40P01",
                    hint="Retry the transaction.",
                    retryable=True,
                )
            )
            count += 1
    return count


def _has_waiters(context: Context, group: str) -> bool:
    """Return whether any session waits in a group.

    This is far cheaper than `_wait_for_graph`, which would otherwise query each group once a second during every long
    statement.
    """
    with suppress(Error):
        return bool(complete(sessions_of(context).value(group, HasWaiters())))
    return False


def _wait_for_graph(context: Context) -> dict[str, SessionWaits]:
    """Return the wait-for graph of all nodes' sessions, by label. Unreachable groups are left out."""
    found: dict[str, SessionWaits] = {}
    for group in (HOME, *groups_of(context)):
        with suppress(Error):
            rows = sessions_of(context).execute(group, _WAITS).fetchall()
            primary = _primary(context.gateway)
            who = {  # An advisory lock is owned by a session, all others by a transaction.
                str(owner): _session_label(context.gateway, primary, session, application or "")
                if group == HOME
                else str(application).split(" ", 1)[0]
                for transaction, session, application, *_ in rows
                for owner in (session, transaction or session)
            }
            for transaction, session, application, begun_at, blockers in rows:
                one = found.setdefault(who[session], SessionWaits())
                if transaction is not None and not str(application).endswith(RECOVERY):
                    one.since = min(one.since or begun_at, begun_at)
                for blocker in blockers or ():
                    if blocker in who:
                        one.transactions.add((transaction or session, blocker))
                        one.blockers.add(who[blocker])
    return found


def _primary(gateway: Gateway) -> str | None:
    """Return the name of the metadata group's primary node, or None if there is none or no cluster."""
    nodes = () if gateway.cluster is None else gateway.cluster.nodes()
    return next((one.name for one in nodes if one.is_primary), None)


def _session_label(gateway: Gateway, node: str | None, session: str, application: str) -> str:
    """Return a session's `node/session` name in the wait-for graph; for a forwarded one, that of its origin."""
    given = None if gateway.cluster is None else _LABEL.match(application)
    return label(node, session) if given is None else given[0]


def _victim(waits: Mapping[str, SessionWaits], start: str) -> str | None:
    """Return the youngest session in a shortest cycle through `start`, or None if there is no cycle."""
    came_from: dict[str, str] = {}
    reached = [start]
    for who in reached:
        for blocker in sorted(waits[who].blockers):
            if blocker == start:
                cycle = [who]
                while cycle[-1] != start:
                    cycle.append(came_from[cycle[-1]])
                return max(cycle, key=lambda one: (waits[one].since or _NEVER, one))
            if blocker not in came_from:
                came_from[blocker] = who
                reached.append(blocker)
    return None
