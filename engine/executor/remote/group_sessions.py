"""Holds a session's remote sessions in replication groups, and tracks its transaction's state in them.

A remote session is opened on first use, for the same client and with the same settings. It is on the group's primary,
or else rejects all requests. Only the sessions of `GroupSessions.at` are on other nodes. Callers decide what is sent,
and `cluster/distributed/transactions/commit_driver.py` commits writes to several groups.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, cast

from ... import interruption
from ...errors import Error, OperationalError
from ...gateway.results.result import Result
from ...gateway.services.sessions import Client
from ...node_requests import (
    MISSING_REFERENCE,
    Begin,
    End,
    EndPrepared,
    Execute,
    Hint,
    Prepare,
    Request,
    Snapshot,
    StageBatch,
    Ticket,
)
from ...parser.isolation import Isolation
from ...retry import Retry
from ...tasks import BLOCKING, Task, complete, complete_all
from ...transactions.distributed.steps import HOME
from ...types import Parameters, quote_identifier
from ...wal.rows import INPUT_ROWS
from .. import fencing
from .failover_wait import ATTEMPT_WAIT_S, is_no_primary_error, retry_during_failover
from .forwarded_settings import Setting, settings, statement
from .fragment_schemas import FragmentSchemaCache
from .session import RemoteSession, labelled, primary_changed, unknown_outcome
from .stale_plans import PlannedTables, confirm_catalog_version

if TYPE_CHECKING:
    from ...gateway.results.query_start import WantsArrow
    from ...gateway.services.cluster import PrimarySession
    from ...gateway.services.groups import Groups, GroupSession
    from ..session_state import SessionState


_READ_ONLY = "default_transaction_read_only"
"""Only the coordinator enforces this setting, since it knows whether BEGIN READ WRITE has overridden it."""
_TIMEOUT_S = 10.0
"""A statement waits this long for an unreachable group, for example during a failover."""


class GroupSessions:
    """These are the group sessions of one session. Its own thread uses them, as does one reader thread per group.

    - `changed` has the groups in which the open transaction has written.
    - `snapshot_groups` has the groups in which it holds a snapshot for a query.
    - `read_by` maps a group to the sessions that read it instead of these, until `roll_back`.
    - `used_last` maps a group to the node that was used last, or to None for the primary.
    - `own_settings` are sent in addition to the session's settings.
    - `planned` has the tables of the running statement.
    - `snapshot_of` is the transaction in which HOLD SNAPSHOT is in effect.
    """

    def __init__(
        self,
        state: SessionState,
        groups: Groups,
        lender: GroupSessions | None = None,
        node: str | None = None,
    ) -> None:
        self._state = state
        self._groups = groups
        self._node = node
        self._fence = fencing.SETTING if node is None else fencing.SWITCHES
        """This setting makes a group reject statements that this node has planned against an outdated schema."""
        self._snapshot_hints = Hint.NONE
        self._by_node: dict[str, GroupSessions] = {}
        self.read_by: dict[str, GroupSessions] = {}
        self.used_last: dict[str, str | None] = {} if lender is None else lender.used_last
        self.planned: PlannedTables = PlannedTables(state) if lender is None else lender.planned
        self.snapshot_of: object = None
        self.reads_to_write = False
        """This is true if the running query is part of a write, and so must read inside its transaction."""
        self.adopted: object = None
        """This session coordinates this transaction although its client is connected to another node."""
        self.fragment_schemas = FragmentSchemaCache()
        self.own_settings: dict[str, Setting] = {}
        self._sessions: dict[str, RemoteSession] = {}
        self._fenced_in_transaction: set[str] = set()
        """These groups received their fence inside the open transaction, whose end may revert it."""
        self._adopted: set[str] = set()
        """The sessions in these groups were adopted from another node, so their settings are unknown."""
        self._begun: set[str] = set()
        self.changed: set[str] = set()
        self.snapshot_groups: set[str] = set()
        self._is_closed = False
        self._gateway_lock = threading.Lock()
        """Several groups may be opened at once, and a variable is read from the session's one connection."""
        self._spare: list[GroupSessions] = []
        """This pool serves results that are still being read while the next statement runs."""

    @property
    def begun(self) -> frozenset[str]:
        """Return the groups in which a transaction is open."""
        return frozenset(self._begun)

    @property
    def holds_snapshot(self) -> bool:
        """Return whether several queries share a snapshot at READ COMMITTED, as after HOLD SNAPSHOT."""
        return (
            self.snapshot_of is not None and self.snapshot_of is self._state.connections.transactions.current
        )

    @property
    def ticket(self) -> Ticket | None:
        """Return the ticket with which the running query queues in groups, or None if others may wait for its locks."""
        transaction = self._state.connections.transactions.current
        may_lock = transaction and (transaction.implicit or transaction.isolation is Isolation.SERIALIZABLE)
        return None if may_lock or self.changed or self.reads_to_write else self._state.activity.ticket

    @property
    def has_legacy_nodes(self) -> bool:
        """Return whether any group session is on a node of an earlier release."""
        return any(
            group != HOME and cast("GroupSession", session.connection).is_legacy
            for group, session in self._sessions.items()
        )

    def is_current(self, group: str) -> bool:
        """Return whether the session in a group is known to be on a node that takes all requests of this version."""
        return group in self._sessions and self._sessions[group].connection.has_batch_requests

    def open(self, group: str, *, is_planned: bool = True) -> PrimarySession:
        """Return the remote session in a group, with this session's settings applied. Raises errors.Error.

        Unless the next request `is_planned`, an outdated plan is no obstacle, and is left for a later one to notice.
        """
        retry = Retry(_TIMEOUT_S)
        while True:
            remote = self._connected(group)
            try:
                if group != HOME:  # The session in the metadata group reads no tables, and needs no settings.
                    self._configure(group, remote, is_planned=is_planned)
            except OperationalError as error:
                if (
                    not (is_no_primary_error(error) or remote.connection.closed)
                    or self._node
                    or retry.is_over
                ):
                    raise
                remote.connection.close()  # If it was in a transaction, the next attempt reports that as lost.
                retry.pause()
            else:
                return remote.connection

    def _connected(self, group: str) -> RemoteSession:
        """Return the remote session in a group, connecting if necessary. Raise if its transaction was lost."""
        if (remote := self._sessions.get(group)) is not None:
            if group in self._adopted and group not in self._begun:
                self._adopted.remove(group)
                remote.connection.close()
            if not remote.connection.closed:
                return remote
            if group in self._begun:
                raise primary_changed(
                    group
                )  # Raise until the transaction ends, since the first error may have been ignored.
        client = labelled(self._state, self._state.client)
        if group == HOME:
            connection = open_metadata_session(self._state, _TIMEOUT_S)
        elif self._node is None:
            connection = self._groups.open_session(group, client, _TIMEOUT_S)
        else:
            connection = self._groups.open_reader(group, self._node, client)
        remote = self._sessions[group] = RemoteSession(connection)
        return remote

    def _open_task(self, group: str, *, is_planned: bool) -> Task[PrimarySession]:
        """Return a group's configured remote session, as a task that blocks only if something has to be sent."""
        remote = self._sessions.get(group)
        if (
            remote is None
            or group == HOME
            or group in self._adopted
            or not self._settings().items() <= remote.settings.items()
            or (is_planned and self._new_fence(group, remote))
            or remote.connection.closed
        ):
            yield BLOCKING
            return self.open(group, is_planned=is_planned)
        self._record_use(group, is_planned=is_planned)
        return remote.connection

    def _configure(self, group: str, remote: RemoteSession, *, is_planned: bool) -> None:
        """Send a group's remote session any settings that it lacks, and the schema version that this node expects."""
        wanted = self._settings()
        self._record_use(group, is_planned=is_planned)
        if setting := self._new_fence(group, remote) if is_planned else None:
            self.planned.check()  # The node may have caught up since the statement was planned.
            wanted[self._fence] = setting
        remote.configure(wanted, self._setting_sql)
        if setting and group in self._begun:
            self._fenced_in_transaction.add(group)

    def _record_use(self, group: str, *, is_planned: bool) -> None:
        """Record the use of a group's primary, check that no planned table has moved, and forward cancellations."""
        if self._node is None:
            self.used_last[group] = None
        if is_planned:
            self.planned.check_if_moved()
        self._state.connections.on_interrupt.add(self.stop)

    def _settings(self) -> dict[str, Setting]:
        """Return the settings that the remote sessions must have: this session's, plus `own_settings`."""
        wanted = settings(self._state) | self.own_settings
        wanted.pop(_READ_ONLY, None)
        wanted.pop(self._fence, None)
        return wanted

    def _new_fence(self, group: str, remote: RemoteSession) -> Setting | None:
        """Return the SET that tells a group which schema version this node planned for, or None if none is needed."""
        if not self.planned.tables and (self._node is not None or self._fence not in remote.settings):
            return None
        setting = (f"SET {self._fence} = {self._fence_value(group)}", None)
        return None if remote.settings.get(self._fence) == setting else setting

    def _setting_sql(self, name: str, setting: Setting) -> str:
        """Return the SQL that reproduces a setting in a group. Several threads may call this at once."""
        with self._gateway_lock:
            return statement(self._state, name, setting)

    def _fence_value(self, group: str) -> str:
        """Return as SQL the catalog version expected of a group's primary, or the range of layouts for a replica."""
        gateway = self._state.gateway
        if self._node is None:
            return str(gateway.coordinator.confirmed_versions.get(group, 0))
        catalog = gateway.catalog
        first = max(
            (grouped.table.layout for grouped in catalog.grouped.values() if group in grouped.groups),
            default=0,
        )
        return f"'{first}-{catalog.resharding.layout}'"

    def open_group(self, group: str) -> GroupSession:
        """Return the connected and configured remote session in a replication group that is not the metadata group."""
        return cast("GroupSession", self.open(group))

    def exchange_session(self, group: str) -> GroupSession:
        """Return the session that reads a group, for exchanging rows with other groups. Raises errors.Error."""
        return self.reader(group).open_group(group)

    def reader(self, group: str) -> GroupSessions:
        """Return the session set through which a group is read: that of a chosen replica, or else this one."""
        return self.read_by.get(group, self)

    def replicas(self, group: str) -> Sequence[str]:
        """Return the nodes on which a group can be read now, with its primary first."""
        return self._groups.replicas(group)

    def at(self, node: str) -> GroupSessions:
        """Return the sessions for reads on a given node. They do not wait for failovers, and close with these."""
        if node not in self._by_node:
            self._by_node[node] = GroupSessions(self._state, self._groups, self, node)
        return self._by_node[node]

    def begin(self, group: str, isolation: Isolation) -> None:
        """Begin a transaction in a group, unless one is open. Raises errors.Error."""
        if group not in self._begun:
            complete(self._send_begin(group, Begin(isolation.value)))

    def _send_begin(self, group: str, request: Request) -> Task[Sequence[Sequence[object]]]:
        """Send a request that begins a transaction in a group, and return its rows. Raises errors.Error."""
        try:
            rows = (yield from self.submit(group, request, is_harmless=True)).fetchall()
        except BaseException:
            # A failed or canceled request may have begun a transaction, which later statements would run in.
            remote = self._sessions.get(group)
            if remote is not None and remote.connection.in_transaction:
                remote.connection.close()
            raise
        self._begun.add(group)
        return rows

    def note_write(self, group: str) -> None:
        """Record that the running statement has written rows in a group."""
        self.planned.note_write()
        if group in self._begun:
            self.changed.add(group)
        else:
            interruption.note_commit()

    @contextmanager
    def releasing(self) -> Iterator[dict[str, str]]:
        """Hand over the open transaction: yield a secret per group with which another node can take it over.

        Whatever is not taken over in the block is rolled back.
        """
        try:
            yield {group: self.exchange_session(group).release() for group in self.begun}
        finally:
            self.give_up()
            self.roll_back()

    def adopt(self, group: str, secret: str) -> None:
        """Continue another node's transaction in a group. Raises errors.Error."""
        self.exchange_session(group).adopt(secret)
        self._begun.add(group)
        self._sessions[group].settings.clear()
        self._sessions[group].forget(self._fence)
        self._adopted.add(group)

    def lend(self, *, is_over_views: bool = False) -> GroupSessions:
        """Return a spare set of group sessions, so that a result can keep streaming while later statements run.

        The caller returns it with `give_back`. `is_over_views` sets `Hint.OVER_VIEWS`.
        """
        lent = self._spare.pop() if self._spare else GroupSessions(self._state, self._groups, self)
        lent._snapshot_hints = Hint.PLANNED | Hint.OVER_VIEWS if is_over_views else Hint.PLANNED
        return lent

    def give_back(self, lent: GroupSessions) -> None:
        """Roll back the spare sessions that a finished result has used, and keep them for reuse or close them."""
        lent.roll_back()
        if self._spare or self._is_closed:
            lent.close()
        else:
            self._spare.append(lent)

    def execute(
        self,
        group: str,
        sql: str,
        parameters: Parameters = None,
        *,
        arrow: WantsArrow | None = None,
        is_harmless: bool = False,
        hints: Hint = Hint.NONE,
        ticket: Ticket | None = None,
    ) -> Result:
        """Run SQL on a group's primary, retrying after a failover, and block until its result is available."""
        return complete(
            self.submit(
                group, Execute(sql, parameters, hints, ticket=ticket), arrow=arrow, is_harmless=is_harmless
            )
        )

    def submit(
        self,
        group: str,
        request: Request,
        *,
        begin: Begin | None = None,
        arrow: WantsArrow | None = None,
        is_harmless: bool = False,
    ) -> Task[Result]:
        """Run a request on the group's primary, and retry it on a new primary if necessary. Raises errors.Error.

        `begin` is sent first unless a transaction is open in the group. `is_harmless` allows a retry even if the
        outcome is unknown.
        """
        retry: Retry | None = None
        while True:
            # The outcome of a prepared part is decided. Leaving it prepared would hide an acknowledged commit.
            session = yield from self._open_task(group, is_planned=not isinstance(request, EndPrepared))
            if isinstance(request, Execute) and request.references and not session.has_batch_requests:
                return Result((), MISSING_REFERENCE)  # An older node would ignore them.
            batch = [request] if begin is None or group in self._begun else [begin, request]
            try:
                try:
                    result = yield from session.submit(batch, arrow)
                    if batch[1:] and result.streaming:  # The state of the transaction follows the last row.
                        result.complete(self._state.gateway.scratch.path)
                    return result
                except BaseException as error:
                    if batch[1:] and not isinstance(error, Error):
                        session.close()  # It will remain unknown whether the transaction has begun.
                    raise
                finally:
                    if batch[1:] and session.in_transaction:
                        self._begun.add(group)
            except OperationalError as error:
                yield BLOCKING
                retry = retry or Retry(_TIMEOUT_S)
                if self._node is not None:
                    raise
                self._before_retry(
                    group,
                    error,
                    retry,
                    is_harmless=is_harmless or len(batch) > 1,
                    reads_rows=INPUT_ROWS in request.sql,
                )
                if isinstance(request, StageBatch) and group in self._begun:
                    raise  # It has several steps, and its write must not run twice.

    def begin_load(self, group: str, request: Execute) -> None:
        """Start a streaming bulk INSERT on a group's primary, retrying if this node's schema was out of date."""
        retry = Retry(_TIMEOUT_S)
        while True:
            session = self.open_group(group)
            try:
                return session.begin_load(request)
            except OperationalError as error:
                self._before_retry(group, error, retry, is_harmless=False, reads_rows=True)

    def end_load(self, group: str) -> int:
        """Finish a group's streaming bulk INSERT, and return its row count.

        This bypasses `open`, whose statements would abort the load.
        """
        session = cast("GroupSession", self._sessions[group].connection)
        try:
            return session.end_load()
        except OperationalError as error:
            self._check_loss(group, session, error, is_harmless=False)
            raise

    def _before_retry(
        self, group: str, error: Error, retry: Retry, *, is_harmless: bool, reads_rows: bool
    ) -> None:
        """Wait until a failed request can be retried, or raise the appropriate error.

        `reads_rows` means that the request needs uploaded rows, which a new session would not have.
        """
        remote = self._sessions[group]
        if error.catalog_version is not None:
            confirm_catalog_version(self._state, group, error.catalog_version)
            remote.forget(self._fence)
            if not retry.is_over:
                return
        was_lost = self._check_loss(group, remote.connection, error, is_harmless=is_harmless)
        if not (is_no_primary_error(error) or was_lost) or reads_rows or retry.is_over:
            raise error
        remote.connection.close()
        retry.pause()

    def _check_loss(self, group: str, session: PrimarySession, error: Error, *, is_harmless: bool) -> bool:
        """Return whether the connection was lost. Raise if that aborted a transaction or left a write in doubt."""
        was_lost = session.closed and not error.outcome_known
        if was_lost and group in self._begun:
            raise primary_changed(group) from None
        if was_lost and not is_harmless:
            raise unknown_outcome(error, "40003") from None
        return was_lost

    def end(self, group: str, request: End | Prepare) -> Task[None]:
        """Send a group the COMMIT, ROLLBACK or PREPARE of its transaction. Raises errors.Error, which ends it too."""
        self._begun.discard(group)
        self.changed.discard(group)
        self.snapshot_groups.discard(group)
        if group in self._fenced_in_transaction:
            self._fenced_in_transaction.discard(group)
            self._sessions[group].forget(self._fence)
        session = self._sessions[group].connection
        if session.closed:
            raise primary_changed(group)
        try:
            result = yield from session.submit([request])
            result.close()
        except BaseException as error:
            if session.in_transaction:  # The request was interrupted before it took effect.
                session.close()
            if is_no_primary_error(error):
                raise primary_changed(group) from None
            if isinstance(error, Error) and error.sqlstate == "08006":
                raise unknown_outcome(error, "08007") from None
            raise
        if self._sessions[group].temporary_tables:
            yield BLOCKING
            self._sessions[group].drop_temporary_tables()
        # COMMIT and PREPARE TRANSACTION also end a failed transaction with this tag.
        if result.tag == "ROLLBACK" != request.sql:
            raise OperationalError(
                f"transaction failed in replication group {quote_identifier(group)} and was rolled back",
                sqlstate="40000",
                hint="Retry the transaction.",
            )

    def abort(self, group: str) -> Task[None]:
        """Roll back the transaction in a group, if one is open there. This never raises."""
        if group in self._begun:
            with suppress(Error):
                yield from self.end(group, End(commits=False))

    def roll_back(self, groups: Iterable[str] | None = None) -> None:
        """Roll back the transaction in these groups, or in all for None. An unreachable group does so itself."""
        complete_all([self.abort(group) for group in (self.begun if groups is None else groups)])
        if groups is None:
            self.read_by.clear()
            for there in self._by_node.values():
                there.roll_back()

    def drop(self, group: str, table: str) -> None:
        """Drop a temporary table in a group, and again after any open transaction, whose rollback would restore it.

        This never raises.
        """
        if (remote := self._sessions.get(group)) is None:
            return
        remote.temporary_tables.add(table)
        if group in self._begun:
            with suppress(Error):  # A failed transaction accepts only a statement that ends it.
                self.execute(group, f"DROP TABLE IF EXISTS {table}").close()
        else:
            remote.drop_temporary_tables()

    def snapshot(self, group: str, pause_ms: int) -> Task[Sequence[str]]:
        """Begin a transaction on a new snapshot in a group, and return the names of its prepared transactions.

        An open transaction is rolled back first. Commits there pause for at most `pause_ms`. Raises errors.Error.
        """
        yield from self.abort(group)
        rows = yield from self._send_begin(group, Snapshot(pause_ms, self._snapshot_hints))
        return [str(row[0]) for row in rows]

    def value(self, group: str, request: Request, *, is_harmless: bool = False) -> Task[Any]:
        """Run a request in a group, and return the only value of its result. Raises errors.Error."""
        return (yield from self.submit(group, request, is_harmless=is_harmless)).fetchall()[0][0]

    def stop(self) -> None:
        """Cancel whatever runs in the remote sessions. Any thread may call this."""
        for remote in list(self._sessions.values()):
            remote.cancel()

    def give_up(self) -> None:
        """Roll back the transaction in the groups by closing their connections, after it was ended while idle."""
        for group in self.begun:
            self._sessions[group].connection.close()

    def close(self) -> None:
        """Close all remote sessions, which rolls back their open transactions."""
        self._is_closed = True
        self._state.connections.on_interrupt.discard(self.stop)
        for other in (*self._spare, *self._by_node.values()):
            other.close()
        self._spare.clear()
        for remote in self._sessions.values():
            remote.connection.close()
        self._sessions.clear()
        self._begun.clear()
        self.changed.clear()
        self.snapshot_groups.clear()


def is_node_unavailable(error: Error) -> bool:
    """Return whether an error means that a node is lost, stopped or unable to serve, so another might succeed."""
    return error.sqlstate in ("57P03", "57P01", "40001", "08001", "08006")


def groups_of(state: SessionState) -> list[str]:
    """Return the groups that store part of any table, sorted by name."""
    return sorted({group for grouped in state.gateway.catalog.grouped.values() for group in grouped.groups})


def open_metadata_session(state: SessionState, timeout_s: float) -> PrimarySession:
    """Open a session on the metadata group's primary. It rejects requests after a failover. Raises errors.Error."""
    cluster, open_here = state.gateway.cluster, state.gateway.services.open_session
    if cluster is None:
        return open_here(labelled(state, Client()))
    client = labelled(state, Client(node=cluster.node))
    return retry_during_failover(
        lambda: open_here(client) if cluster.is_primary else cluster.open_session(client, ATTEMPT_WAIT_S),
        timeout_s,
        cluster,
    )
