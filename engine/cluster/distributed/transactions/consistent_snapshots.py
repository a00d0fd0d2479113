"""A statement takes a snapshot with which it reads the groups and the metadata group.

- READ COMMITTED: each query gets a consistent snapshot when it begins. Once the transaction has written to a group, its
  queries read in its own sessions, which take their snapshots while separate sessions pause commits.
- REPEATABLE READ: all groups are seen as of the first statement.
- SERIALIZABLE: each group locks the data that is read until the transaction ends.

The protocol is in `transactions/distributed/consistent_snapshot.py`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from functools import partial

from .... import interruption
from ....errors import Error, Notice, Reason, SerializationError
from ....executor.context import Context
from ....executor.remote.group_sessions import GroupSessions, groups_of, is_node_unavailable
from ....executor.remote.stale_plans import OutdatedPlanError
from ....parser.consistency import Consistency
from ....parser.isolation import Isolation
from ....parser.transaction import MAX_HOLD_MS
from ....settings import REVOCABLE_READS
from ....tasks import Task, complete
from ....transactions.distributed.consistent_snapshot import take_consistent_snapshot
from ....transactions.distributed.steps import HOME, PauseCommits, StepRequest
from ....transactions.transaction import Transaction
from ....types import quote_identifier
from ..connections import replicas
from ..connections.metadata_group import may_lag, transact_in_metadata_group
from ..connections.step_requests import drive, perform_step

_CHECKPOINT_STEP_S = 0.1
_TIMEOUT_S = 10.0
PAUSE_S = 0.1
"""A group's commits go on after this time if the reader does not confirm. It doubles with each attempt."""


def read_sessions(
    context: Context,
    sessions: GroupSessions,
    groups: Collection[str],
    snapshot_metadata_group: Callable[[], object] | None = None,
    *,
    is_large: bool = False,
    is_over_views: bool = False,
) -> GroupSessions:
    """Take a query's snapshot of `groups`, and return the sessions that read it: `sessions` or borrowed ones.

    `snapshot_metadata_group` takes a snapshot of the metadata group, which is made consistent with the others.
    `is_large` allows replicas to read (`connections/replicas.py`). `is_over_views` is passed to `lend`. Raises
    errors.Error.
    """
    snapshotters = {} if snapshot_metadata_group is None else {HOME: snapshot_metadata_group}
    if enlist_if_needed(context, sessions, groups):
        if (
            context.connections.transactions.open().isolation.has_statement_snapshots
            and not sessions.holds_snapshot
        ):
            _take_snapshots(
                sessions, snapshotters | {group: partial(_hold_snapshot, sessions, group) for group in groups}
            )
        return sessions
    lent = sessions.lend(is_over_views=is_over_views)
    try:
        if snapshotters or len(groups) > 1:
            _snapshot_together(context, lent, groups, snapshotters, is_large=is_large)
        else:
            _snapshot_separately(context, lent, groups)
    except BaseException:
        sessions.give_back(lent)
        raise
    return lent


def _snapshot_together(
    context: Context,
    lent: GroupSessions,
    groups: Collection[str],
    snapshotters: dict[str, Callable[[], object]],
    *,
    is_large: bool,
) -> None:
    """Take one consistent snapshot across groups for a query, using replicas if the query is large.

    At `weak` consistency, an unreachable node leads to separate snapshots and a warning. Raises errors.Error.
    """
    wanted = [*snapshotters, *groups]
    for group, node in replicas.choose_round_robin(context, lent, groups).items() if is_large else ():
        # The replica catches up before commits are paused, and once more during the pause.
        if replicas.catch_up(context, lent, group, node):
            snapshotters = snapshotters | {
                group: partial(replicas.redirect_reads, context, lent, group, node)
            }
    try:
        _SnapshotDriver(lent, snapshotters).run(lambda: wanted)
    except Error as error:
        if (
            context.nodes.reads.consistency is not Consistency.WEAK
            or HOME in snapshotters
            or not is_node_unavailable(error)
        ):
            raise
        lent.roll_back()
        _snapshot_separately(context, lent, groups)
        context.notices.append(
            Notice(
                "could not take a consistent snapshot across replication groups: the result may include part "
                "of a transaction",
                detail=error.message,
                severity="WARNING",
            )
        )


def _snapshot_separately(context: Context, lent: GroupSessions, groups: Collection[str]) -> None:
    """Take an independent snapshot in each group. Raises errors.Error."""
    for group in groups:
        if (
            replicas.read_from_replica(context, lent, group, partial(replicas.begin_snapshot_on, lent, group))
            is None
        ):
            lent.begin(group, Isolation.REPEATABLE_READ)


def hold_snapshot(context: Context, sessions: GroupSessions, transaction: Transaction) -> None:
    """Run HOLD SNAPSHOT, so that later queries see all groups as of now. Raises errors.Error."""
    if transaction.isolation is Isolation.REPEATABLE_READ:
        sessions.roll_back()
        take_transaction_snapshot(context, transaction)
    elif transaction.isolation.has_statement_snapshots:
        snapshotters: dict[str, Callable[[], object]] = {
            HOME: partial(transact_in_metadata_group, context, "HOLD SNAPSHOT")
        }
        for group in groups_of(context.session):
            enlist(context, sessions, transaction, group)
            snapshotters[group] = partial(_hold_snapshot, sessions, group)
        _take_snapshots(sessions, snapshotters)
        sessions.snapshot_of = transaction


@contextmanager
def one_snapshot(context: Context, groups: Collection[str]) -> Iterator[None]:
    """Make all queries that a write runs inside the block see `groups` as of now. Raises errors.Error."""
    sessions, transaction = context.nodes.in_groups(), context.connections.transactions.current
    if transaction is None or not transaction.isolation.has_statement_snapshots or sessions.holds_snapshot:
        yield
        return
    for group in groups:
        enlist(context, sessions, transaction, group)
    _take_snapshots(sessions, {group: partial(_hold_snapshot, sessions, group) for group in groups})
    sessions.snapshot_of = transaction
    try:
        yield
    finally:
        sessions.snapshot_of = None


def _take_snapshots(sessions: GroupSessions, snapshotters: dict[str, Callable[[], object]]) -> None:
    """Take mutually consistent snapshots for a READ COMMITTED transaction."""
    if len(snapshotters) < 2:
        for take_snapshot in snapshotters.values():
            take_snapshot()
        return
    snapshot_consistently(sessions, snapshotters)


def snapshot_consistently(sessions: GroupSessions, snapshotters: dict[str, Callable[[], object]]) -> None:
    """Call each group's snapshot function at one consistent point, possibly more than once. Raises errors.Error."""
    holders = sessions.lend()
    try:
        _SnapshotDriver(holders, snapshotters).run(lambda: snapshotters)
    finally:
        sessions.give_back(holders)


def _hold_snapshot(sessions: GroupSessions, group: str) -> None:
    """Run HOLD SNAPSHOT in the transaction's session in a group, and record that the group holds one."""
    sessions.snapshot_groups.add(group)
    sessions.execute(group, "HOLD SNAPSHOT").close()


class _SnapshotDriver:
    """This class drives the consistent snapshot protocol.

    The `holders` sessions pause commits and get the snapshot. `snapshotters` maps a group to a function that takes the
    same snapshot in another session.
    """

    def __init__(self, holders: GroupSessions, snapshotters: dict[str, Callable[[], object]]) -> None:
        self._holders = holders
        self._snapshotters = snapshotters
        self._is_lost = False
        self._slow_s: dict[str, float] = {}
        """This has the latency of each group that has answered slowly."""
        self._began_s = time.monotonic()

    def run(self, groups: Callable[[], Collection[str]]) -> Collection[str]:
        """Take one consistent snapshot across groups, and return their names. Raises errors.Error.

        It retries during failovers and checkpoints, calling `groups` again for each attempt.
        """
        while True:
            found = groups()
            try:
                for group in found:
                    self._holders.open(group)  # Connect before any group has paused its commits.
                by_name = self._holders.has_legacy_nodes
                complete(
                    drive(
                        take_consistent_snapshot(sorted(found), self._slow_s, by_name=by_name),
                        self._perform_step,
                    )
                )
            except Error as error:
                if error.reason_code is Reason.CHECKPOINTING:
                    time.sleep(_CHECKPOINT_STEP_S)
                    self._began_s = time.monotonic()
                is_final = self._is_lost or isinstance(error, OutdatedPlanError) or not error.retryable
                if is_final or time.monotonic() > self._began_s + _TIMEOUT_S:
                    raise
                interruption.check()
            else:
                self._holders.roll_back([HOME])
                return found

    def _perform_step(self, wanted: StepRequest) -> Task[object]:
        """Perform one step of the snapshot protocol, and return the group's answer.

        `PauseCommits` takes the group's snapshot, records a slow answer, and returns its prepared transactions.
        """
        if not isinstance(wanted, PauseCommits):
            return (yield from perform_step(self._holders, wanted))
        group, began_s = wanted.group, time.monotonic()
        try:
            prepared = yield from self._holders.snapshot(group, self._pause_ms(wanted))
            if group in self._snapshotters:
                self._take_snapshot(group)
        finally:
            if (latency_s := time.monotonic() - began_s) > PAUSE_S / 2:
                self._slow_s[group] = latency_s
        return prepared

    def _pause_ms(self, hold: PauseCommits) -> int:
        """Return for how many milliseconds a group may pause commits for a snapshot: 0 at first, more per retry.

        Only a slow group's pause must outlast the slow groups' answers.
        """
        if not hold.attempt:
            return 0
        slow_s = sum(self._slow_s.values()) if hold.group in self._slow_s else 0.0
        return min(round(1000 * (PAUSE_S * (1 << hold.attempt - 1) + 3 * slow_s)), MAX_HOLD_MS)

    def _take_snapshot(self, group: str) -> None:
        """Call a group's snapshot function. If it fails, prevent any retry of the protocol."""
        try:
            self._snapshotters[group]()
        except Error:
            self._is_lost = True  # The transaction may have lost its writes, so it must not continue.
            raise


def take_transaction_snapshot(context: Context, transaction: Transaction) -> None:
    """Take a REPEATABLE READ transaction's snapshot in all reachable groups. Raises errors.Error.

    Its future reads are unknown, and a group cannot read past versions.
    """
    sessions, wanted = context.nodes.in_groups(), groups_of(context.session)
    if not (transaction.read_only and may_lag(context)):
        wanted.append(HOME)
    snapshotters: dict[str, Callable[[], object]] = {
        HOME: partial(transact_in_metadata_group, context, "HOLD SNAPSHOT")
    }
    transaction.left_out = frozenset(wanted).difference(
        _begin_together(context, sessions, wanted, snapshotters)
    )


def _begin_together(
    context: Context,
    sessions: GroupSessions,
    wanted: Collection[str],
    snapshotters: dict[str, Callable[[], object]],
) -> Collection[str]:
    """Begin the transaction on one snapshot in the reachable groups among `wanted`, and return those."""
    seen = _SnapshotDriver(sessions, snapshotters).run(
        lambda: [group for group in wanted if _is_reachable(sessions, group)]
    )
    for group in sessions.begun:
        _repeat_savepoints(context, sessions, group)
    return seen


def _repeat_savepoints(context: Context, sessions: GroupSessions, group: str) -> None:
    """Recreate the transaction's savepoints in a group that has just joined it."""
    for name in context.connections.transactions.savepoints:
        sessions.execute(group, f"SAVEPOINT {quote_identifier(name)}").close()


def _is_reachable(sessions: GroupSessions, group: str) -> bool:
    """Connect to a group, and return False if it cannot accept the connection now (SQLSTATE 57P03)."""
    try:
        sessions.open(group)
    except Error as error:
        if error.sqlstate != "57P03":
            raise
        return False
    return True


def enlist_if_needed(context: Context, sessions: GroupSessions, groups: Collection[str]) -> bool:
    """Enlist `groups` if a query must read them inside the session's transaction, and return whether it must.

    Raises errors.Error.
    """
    transaction = context.connections.transactions.current
    if transaction is None or (
        transaction.isolation.has_statement_snapshots
        and not (sessions.changed or sessions.reads_to_write or sessions.holds_snapshot)
    ):
        return False
    for group in groups:
        enlist(context, sessions, transaction, group)
        # Connect now, because forwarding a variable needs the connection that will run the query.
        sessions.open(group)
    return True


def enlist(context: Context, sessions: GroupSessions, transaction: Transaction, group: str) -> None:
    """Open the session's transaction in a group, unless it is open already. Raises errors.Error."""
    _forward_privileges(context, sessions, transaction)
    if group in sessions.snapshot_groups and not sessions.holds_snapshot:
        sessions.snapshot_groups.discard(group)
        sessions.execute(group, "HOLD SNAPSHOT OFF").close()
    if group in sessions.begun:
        return
    is_on_snapshot = transaction.isolation is Isolation.REPEATABLE_READ and not transaction.implicit
    if not is_on_snapshot or group not in groups_of(context.session):  # DDL may give a group its first table.
        sessions.begin(group, transaction.isolation)
        _repeat_savepoints(context, sessions, group)
        return
    if not sessions.begun and not transaction.left_out:
        # The snapshot was taken without groups: by HOLD COMMITS, or before this node knew of any.
        _begin_together(context, sessions, groups_of(context.session), {})
    if group not in sessions.begun:
        sessions.open(group)  # This raises a better error if the group is still unreachable.
        raise no_snapshot_error(group)


def _forward_privileges(context: Context, sessions: GroupSessions, transaction: Transaction) -> None:
    """Inform the groups, which know no users, whether the statement read-locks data that its user may not write."""
    locked = sessions.planned.tables if transaction.isolation is Isolation.SERIALIZABLE else []
    may_write = partial(context.gateway.access.may_write, context.client)
    is_reader = not may_write() or not all(may_write(distributed.table.key) for distributed in locked)
    if is_reader or REVOCABLE_READS in sessions.own_settings:
        sessions.own_settings[REVOCABLE_READS] = (f"SET {REVOCABLE_READS} = {is_reader}", None)


def no_snapshot_error(group: str) -> SerializationError:
    """Return the serialization error for a group that was unreachable when the transaction took its snapshot."""
    name = "the primary" if group == HOME else f"group {quote_identifier(group)}"
    return SerializationError(
        f"{name} was unreachable when the transaction began",
        hint="Retry the transaction.",
    )
