"""The monitoring page shows the running statements and the lock waits."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from ..history import is_alert_session
from ..html import Html, element, join
from ..snapshot import Snapshot
from .formats import duration, since

if TYPE_CHECKING:
    from duckraft.engine.api import SessionInfo, TransactionInfo

_MAX_ENTRIES = 50
"""At most this many statements are listed, the oldest first."""
_MAX_DEPTH = 10


def running(snapshot: Snapshot, *, may_operate: bool = True) -> Html:
    """Render the sessions that are active or in a transaction, longest-running first.

    Queued sessions come last, so that they do not hide the statements that they wait for. `may_operate` adds buttons
    that stop them.
    """
    busy = [
        (node, session)
        for node, session in _distinct_clients(snapshot.sessions)
        if session.state != "idle"
        and session.statement_at is not None
        and not is_alert_session(session.application, session.address)
    ]
    busy.sort(key=lambda pair: (pair[1].state == "queued", pair[1].statement_at or pair[1].opened_at))
    if not busy:
        return element("p", "No running statements.", class_="none")
    waits = {
        (node, transaction.session): transaction
        for node, all_ in snapshot.transactions.items()
        for transaction in all_
        if transaction.waits_for
    }
    entries = [
        _session(snapshot, node, session, waits.get((node, session.session)), may_operate=may_operate)
        for node, session in busy[:_MAX_ENTRIES]
    ]
    queue = _queue([session for _, session in busy], snapshot.taken_at)
    return join((queue, element("ul", *entries, class_="entries"), _more(len(busy))))


def _queue(sessions: Sequence[SessionInfo], now: float) -> Html | None:
    """Render how many statements admission control has queued and the longest wait, or return None for none."""
    waits_s = [
        since(session.statement_at, now)
        for session in sessions
        if session.state == "queued" and session.statement_at
    ]
    if not waits_s:
        return None
    return element(
        "p",
        f"{len(waits_s):,} queued by admission control, for up to {duration(max(waits_s))}.",
        class_="none",
    )


def _distinct_clients(sessions: Mapping[str, Sequence[SessionInfo]]) -> Iterator[tuple[str, SessionInfo]]:
    """Yield one session per client. A forwarded client also has a session on the primary, which is preferred."""
    seen: set[tuple[str, str]] = set()
    for node, found in sessions.items():
        for session in found:
            client = (session.protocol, session.address or f"{session.session} on {node}")
            if client not in seen:
                yield node, session
            seen.add(client)


def _more(count: int) -> Html | None:
    """Render "and N more" for a list that was cut at `_MAX_ENTRIES` entries, or return None if it was not."""
    return element("p", f"and {count - _MAX_ENTRIES:,} more", class_="none") if count > _MAX_ENTRIES else None


def _session(
    snapshot: Snapshot, node: str, session: SessionInfo, wait: TransactionInfo | None, *, may_operate: bool
) -> Html:
    """Render a session's duration, state, user and SQL, with its plan and buttons if it is on this node."""
    who = " from ".join(part for part in (session.user_name or session.application, session.address) if part)
    state = session.state if wait is None else f"waiting for {wait.waits_for}"
    is_warning = wait is not None or session.state == "queued" or session.state.endswith("in transaction")
    is_here = node == snapshot.node
    ran_s = 0.0 if session.statement_at is None else since(session.statement_at, snapshot.taken_at)
    return element(
        "li",
        element(
            "p",
            element("b", duration(ran_s)),
            element("span", state, class_="warning" if is_warning else "fine"),
            element("small", f"{session_label(session.session, node)} · {who or session.protocol}"),
            _buttons(session.session) if is_here and may_operate else None,
            class_="about",
        ),
        element("pre", session.statement or ""),
        element("details", element("summary", "Plan"), data_plan=session.session) if is_here else None,
        data_key=f"{node} {session.session} {session.statement_at}",
    )


def session_label(session: str, node: str) -> str:
    """Return a session's display name, which includes its node in a cluster."""
    return f"{session} on {node}" if node else session


def _buttons(session: str) -> Html:
    """Render the buttons with which operators cancel or end a session."""
    return element(
        "span",
        _button("Cancel", f"/sessions/{session}/cancel", f"Cancel the statement of {session}"),
        _button("End session", f"/sessions/{session}/end", f"End session {session}"),
        class_="operator",
    )


def _button(text: str, path: str, meaning: str) -> Html:
    """Render a button. `meaning` names the action and its target, because screen readers omit the context."""
    return element("button", text, data_post=path, title=meaning, aria_label=meaning)


def locks(snapshot: Snapshot) -> Html:
    """Render the lock waits as trees, with each transaction's waiters below it."""
    trees = [
        tree
        for node, found in snapshot.transactions.items()
        for tree in _trees(node, found, snapshot.taken_at)
    ]
    if not trees:
        return element("p", "No lock waits.", class_="none")
    return element("ul", *trees, class_="tree")


def _trees(node: str, found: Sequence[TransactionInfo], now: float) -> list[Html]:
    """Render the wait trees of one node. Deadlock cycles are omitted, since they are resolved at once."""
    transactions = {transaction.transaction or transaction.session: transaction for transaction in found}
    waiting: dict[str, list[str]] = defaultdict(list)
    for name, entry in transactions.items():
        if entry.blocked_by:
            waiting[entry.blocked_by[0]].append(name)  # A waiter is listed only under its first blocker.

    def branch(name: str, depth: int) -> Html:
        below = waiting.get(name, []) if depth < _MAX_DEPTH else []
        branches = [branch(waiter, depth + 1) for waiter in below[:_MAX_ENTRIES]]
        about = _owner(name, node, transactions.get(name), now)
        return element("li", about, element("ul", *branches) if branches else None, _more(len(below)))

    roots = [name for name in waiting if name not in transactions or not transactions[name].blocked_by]
    return [branch(name, 0) for name in roots[:_MAX_ENTRIES]]


def _owner(name: str, node: str, known: TransactionInfo | None, now: float) -> Html:
    """Render one transaction of a lock wait tree: whether it waits or blocks, its age and its SQL."""
    if known is None:
        return element("p", element("b", session_label(name, node)), " is blocking others")
    for_ = duration(since(known.begun_at, now))
    what = f" is waiting for {known.waits_for}" if known.waits_for else f" is {known.state}, blocking others"
    about = element(
        "p", element("b", session_label(known.session, node)), what, element("small", f" started {for_} ago")
    )
    return join((about, element("pre", known.statement)))
