"""The end of a transaction that is open in several groups, and of those that nobody has ended.

Promises: all groups commit or none.
Leaves to others: the rules (`groups/commits.py`), what they ask (`asking.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...errors import Notice
from ...groups.commits import PREFIX, commit, settle
from ...sql.isolation import Isolation
from ...types import quote_string
from .asking import carry_out

if TYPE_CHECKING:
    from collections.abc import Sequence

    from ...transactions.transaction import Transaction
    from ..context import Context
    from .sessions import GroupSessions

_KEPT_S = 60
"""For so long a decision can be asked for. Who reads as of one moment (`groups/cuts.py`) is done much sooner."""


def commit_groups(context: Context, sessions: GroupSessions, transaction: Transaction) -> None:
    """Commit what is open in the groups. Raises errors.Error; it is over in any case."""
    if transaction.isolation is not Isolation.SERIALIZABLE:
        sessions.roll_back(sessions.begun - sessions.changed)  # Nothing depends on what it has there.
    steps = commit(transaction.id, sorted(sessions.changed), sorted(sessions.begun - sessions.changed))
    if left := carry_out(sessions, steps):
        context.notices.append(
            Notice(
                f"the transaction is committed, and cannot be seen yet in {', '.join(left)}",
                detail="These groups cannot be reached. They commit when they can.",
                severity="WARNING",
            )
        )


def settle_group(sessions: GroupSessions, group: str, older_than_s: float = 10.0) -> int:
    """End what stayed prepared in a group; how many there were. Raises errors.Error.

    older_than_s: since it was prepared. Whoever still coordinates such a one is told by an error, and nothing of it is
    committed.
    """
    left = _prepared(sessions, group, older_than_s)
    for name in left:
        carry_out(sessions, settle(group, name))
    return len(left)


def forget_decisions(sessions: GroupSessions, groups: Sequence[str]) -> None:
    """Have groups forget decisions that nobody can ask for any more. Raises errors.Error."""
    query = f"SELECT id FROM group_decisions WHERE decided_at < now() - INTERVAL {_KEPT_S} SECOND"
    old = {group: [str(row[0]) for row in sessions.execute(group, query).fetchall()] for group in groups}
    if not any(old.values()):
        return
    prepared = {name for group in groups for name in _prepared(sessions, group)}  # Behind the decisions.
    for group, names in old.items():
        if over := [quote_string(name) for name in names if name not in prepared]:
            sessions.execute(group, f"DELETE FROM group_decisions WHERE id IN ({', '.join(over)})").close()


def _prepared(sessions: GroupSessions, group: str, older_than_s: float = 0.0) -> list[str]:
    """The names by which transactions over groups are prepared in this one."""
    query = (
        f"SELECT session FROM duckraft.transactions WHERE state = 'prepared' AND session LIKE '% {PREFIX}%'"
        f" AND begun_at <= now() - INTERVAL {round(older_than_s * 1000)} MILLISECOND ORDER BY session"
    )
    # `prepared <name>`
    return [str(session).partition(" ")[2] for (session,) in sessions.execute(group, query).fetchall()]
