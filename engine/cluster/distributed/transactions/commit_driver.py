"""The commit driver commits transactions that are open in several groups, and resolves abandoned ones.

All groups commit or none does, including the metadata group (`connections/metadata_group.py`). The protocol is in
`transactions/distributed/two_phase_commit.py`, and `connections/step_requests.py` sends its requests.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from .... import interruption
from ....errors import Notice, OperationalError, ProgrammingError
from ....gateway.connections.locked_rows import MAX_KEYS
from ....parser.isolation import Isolation
from ....tasks import BLOCKING, Task, complete
from ....transactions.distributed.names import PREFIX, decider_of, others_of, public_name
from ....transactions.distributed.steps import HOME, Commit, Prepare, StepRequest
from ....transactions.distributed.two_phase_commit import commit, end_prepared, prepare, resolve_in_doubt
from ....types import quote_string
from ..connections.metadata_group import is_participant, is_primary, transact_in_metadata_group
from ..connections.step_requests import drive, perform_step, with_lock_timeout

if TYPE_CHECKING:
    from ....executor.context import Context
    from ....executor.remote.group_sessions import GroupSessions
    from ....transactions.transaction import Transaction


def commit_groups(context: Context, sessions: GroupSessions, transaction: Transaction) -> Task[None]:
    """Commit the transaction in the groups, and in the metadata group if that participates.

    The transaction ends in the groups even on failure. Raises errors.Error.
    """
    yield from _before_end(context, sessions, transaction)
    changed = sessions.changed | ({HOME} if is_participant(context) else set())
    steps = commit(transaction.id, sorted(changed), sorted(sessions.begun - changed))
    warn_of_unreachable(context, (yield from drive(steps, partial(_perform_commit_step, context, sessions))))


def prepare_groups(
    context: Context, sessions: GroupSessions, transaction: Transaction, name: str
) -> Task[None]:
    """Run PREPARE TRANSACTION in the groups. The metadata group always participates: it stores the name and owner."""
    yield from _before_end(context, sessions, transaction)
    if sessions.begun:
        yield from drive(
            prepare(transaction.id, [HOME, *sessions.begun], name),
            partial(_perform_commit_step, context, sessions),
        )
    else:
        yield from _perform_commit_step(context, sessions, Prepare(HOME, name))


def end_prepared_groups(context: Context, sessions: GroupSessions, name: str, *, commits: bool) -> None:
    """Run COMMIT PREPARED or ROLLBACK PREPARED, given the transaction's internal name. Raises errors.Error."""
    interruption.forbid_cancel()
    is_committed, left = complete(drive(end_prepared(name, commits=commits), partial(perform_step, sessions)))
    if is_committed != commits:
        raise ProgrammingError(
            f'prepared transaction with identifier "{public_name(name)}" does not exist',
            sqlstate="42704",
            hint=f"It has already been {'committed' if is_committed else 'rolled back'}.",
        )
    if commits:
        warn_of_unreachable(context, left)


def _before_end(context: Context, sessions: GroupSessions, transaction: Transaction) -> Task[None]:
    """Get ready to commit or prepare: persist sequences, release read-only groups, and disable cancellation."""
    if sessions.changed and context.gateway.catalog.sequences and is_primary(context):
        yield BLOCKING
        context.gateway.sequences.settle()  # Make the values durable before they are visible.
    if transaction.isolation is not Isolation.SERIALIZABLE:
        for group in sessions.begun - sessions.changed:  # The outcome does not depend on these groups.
            yield from sessions.abort(group)
    if sessions.changed or is_participant(context):
        interruption.forbid_cancel()  # A cancel from here on would report a committed transaction as failed.


def warn_of_unreachable(context: Context, left: Sequence[str]) -> None:
    """Warn the client that its commit is not yet visible in these unreachable groups, if there are any."""
    if left:
        names = ", ".join(group or "the metadata group" for group in left)
        context.notices.append(
            Notice(
                f"the transaction is committed, but is not yet visible in {names}",
                detail="These groups are unreachable. They apply the commit when they are reachable again.",
                severity="WARNING",
            )
        )


def _perform_commit_step(context: Context, sessions: GroupSessions, step: StepRequest) -> Task[object]:
    """Perform one step of two-phase commit, and return the group's answer.

    The metadata group prepares or commits in the session's own transaction.
    """
    if step.group != HOME or not isinstance(step, Prepare | Commit):
        return (yield from perform_step(sessions, step))
    yield BLOCKING
    sql = f"PREPARE TRANSACTION {quote_string(step.name)}" if isinstance(step, Prepare) else "COMMIT"
    if transact_in_metadata_group(context, sql).tag == "ROLLBACK":
        raise OperationalError(
            "transaction failed and was rolled back",
            sqlstate="40000",
            hint="Retry the transaction.",
        )
    return None


def resolve_abandoned(
    sessions: GroupSessions, group: str, older_than_s: float = 10.0, orphans: Collection[str] = ()
) -> int:
    """Commit or roll back a group's abandoned prepared transactions, as decided, and return their number.

    A transaction counts as abandoned after `older_than_s`. If that aborts it while its coordinator is alive, the
    coordinator gets an error. `orphans` are resolved regardless of age, since the sessions that prepared them are gone.
    `group` may be the metadata group. Raises errors.Error.
    """
    count, parts = 0, {name for name in orphans if name.startswith(PREFIX)}
    for name in sorted(parts.union(_prepared(sessions, group, older_than_s))):
        awaits_user = bool(others_of(name)) and name in _prepared(sessions, decider_of(name))
        if not awaits_user:
            complete(drive(resolve_in_doubt(group, name), partial(perform_step, sessions)))
            count += 1
    return count


def forget_decisions(
    sessions: GroupSessions, groups: Sequence[str], known: Mapping[str, Collection[str]]
) -> Mapping[str, Collection[str]]:
    """Delete the commit decisions that are no longer needed, and return the remaining ones by group.

    `known` is the result of the previous call, which must be longer ago than a query takes to get its snapshot
    (`transactions/distributed/consistent_snapshot.py`). The decisions' timestamps cannot be used, because clocks differ
    between nodes and can jump. Raises errors.Error.
    """
    query = "SELECT id FROM group_decisions"
    left = {group: {str(row[0]) for row in sessions.execute(group, query).fetchall()} for group in groups}
    old = {group: left[group].intersection(known.get(group, ())) for group in groups}
    if not any(old.values()):
        return left
    prepared = {
        name for group in (HOME, *groups) for name in _prepared(sessions, group)
    }  # These must be read after the decisions.
    with with_lock_timeout(sessions) as free:
        for group, names in old.items():
            obsolete = sorted(names - prepared)
            for start in range(0, len(obsolete), MAX_KEYS):  # More would lock the table.
                listed = ", ".join(map(quote_string, obsolete[start : start + MAX_KEYS]))
                free.execute(group, f"DELETE FROM group_decisions WHERE id IN ({listed})").close()
            left[group].difference_update(obsolete)
    return left


def _prepared(sessions: GroupSessions, group: str, older_than_s: float = 0.0) -> list[str]:
    """Return the names of the distributed transactions that are prepared in a group."""
    # Without a minimum age, ignore the clock: if it had jumped back, it would hide some transactions.
    age = (
        f" AND begun_at <= now() - INTERVAL {round(older_than_s * 1000)} MILLISECOND" if older_than_s else ""
    )
    query = (
        f"SELECT session FROM duckraft.transactions WHERE state = 'prepared' AND session LIKE 'prepared {PREFIX}%'"
        f"{age} ORDER BY session ASC"
    )
    # The session is listed as `prepared <name>`.
    return [str(session).partition(" ")[2] for (session,) in sessions.execute(group, query).fetchall()]
