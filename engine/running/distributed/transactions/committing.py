"""The end of a transaction that is open in several groups, and of those that nobody has ended.

Promises: all groups commit or none, and with them the session's own database (`connections/home.py`).
Leaves to others: the rules (`groups/commits.py`), what they ask (`connections/asking.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from ....errors import Notice, OperationalError
from ....groups.commits import PREFIX, commit, settle
from ....groups.steps import HOME, Ask, Commit, Prepare
from ....sql.isolation import Isolation
from ....types import quote_string
from ..connections.asking import ask, carry_out
from ..connections.home import is_primary, takes_part, transact_at_home

if TYPE_CHECKING:
    from ....transactions.transaction import Transaction
    from ...context import Context
    from ..connections.sessions import GroupSessions


def commit_groups(context: Context, sessions: GroupSessions, transaction: Transaction) -> None:
    """Commit what is open in the groups, and the session's own transaction if that takes part.

    Raises errors.Error; it is over in the groups in any case.
    """
    if sessions.changed and is_primary(context):
        context.gateway.sequences.settle()  # Before the values are out.
    if transaction.isolation is not Isolation.SERIALIZABLE:
        sessions.roll_back(sessions.begun - sessions.changed)  # Nothing depends on what it has there.
    changed = sessions.changed | ({HOME} if takes_part(context) else set())
    steps = commit(transaction.id, sorted(changed), sorted(sessions.begun - changed))
    if left := carry_out(steps, partial(_ask, context, sessions)):
        names = ", ".join(group or "the metadata group" for group in left)
        context.notices.append(
            Notice(
                f"the transaction is committed, but is not yet visible in {names}",
                detail="These groups are unreachable. They apply the commit when they are reachable again.",
                severity="WARNING",
            )
        )


def _ask(context: Context, sessions: GroupSessions, wanted: Ask) -> object:
    """As `ask`, but what is open at home is the session's own transaction."""
    if wanted.group != HOME or not isinstance(wanted, Prepare | Commit):
        return ask(sessions, wanted)
    sql = f"PREPARE TRANSACTION {quote_string(wanted.name)}" if isinstance(wanted, Prepare) else "COMMIT"
    if transact_at_home(context, sql).tag == "ROLLBACK":
        raise OperationalError(
            "transaction failed and was rolled back",
            sqlstate="40000",
            hint="Retry the transaction.",
        )
    return None


def settle_group(sessions: GroupSessions, group: str, older_than_s: float = 10.0) -> int:
    """End what stayed prepared in a group, or at HOME; how many there were. Raises errors.Error.

    older_than_s: since it was prepared. Whoever still coordinates such a one is told by an error, and nothing of it is
    committed.
    """
    left = _prepared(sessions, group, older_than_s)
    for name in left:
        carry_out(settle(group, name), partial(ask, sessions))
    return len(left)


def forget_decisions(
    sessions: GroupSessions, groups: Sequence[str], known: Mapping[str, Collection[str]]
) -> Mapping[str, Collection[str]]:
    """Have groups forget decisions that nobody can ask for any more; those that are left, by group.

    known: what the last call gave, longer ago than a query takes to find its moment (`groups/cuts.py`). The times at
    which they were decided would not do: clocks of nodes differ, and jump. Raises errors.Error.
    """
    query = "SELECT id FROM group_decisions"
    left = {group: {str(row[0]) for row in sessions.execute(group, query).fetchall()} for group in groups}
    old = {group: left[group].intersection(known.get(group, ())) for group in groups}
    if not any(old.values()):
        return left
    prepared = {
        name for group in (HOME, *groups) for name in _prepared(sessions, group)
    }  # Behind the decisions.
    for group, names in old.items():
        if over := names - prepared:
            listed = ", ".join(map(quote_string, sorted(over)))
            sessions.execute(group, f"DELETE FROM group_decisions WHERE id IN ({listed})").close()
            left[group] -= over
    return left


def _prepared(sessions: GroupSessions, group: str, older_than_s: float = 0.0) -> list[str]:
    """The names by which transactions over groups are prepared in this one."""
    # Without an age no clock has a say: one that has gone back would hide some.
    age = (
        f" AND begun_at <= now() - INTERVAL {round(older_than_s * 1000)} MILLISECOND" if older_than_s else ""
    )
    query = (
        f"SELECT session FROM duckraft.transactions WHERE state = 'prepared' AND session LIKE 'prepared {PREFIX}%'"
        f"{age} ORDER BY session ASC"
    )
    # `prepared <name>`
    return [str(session).partition(" ")[2] for (session,) in sessions.execute(group, query).fetchall()]
