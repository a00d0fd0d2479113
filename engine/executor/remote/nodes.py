"""Holds a session's remote sessions on other nodes, and makes its reads wait for what those have written."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from ...errors import NotSupportedError
from ...gateway.sequences.ranges import SequenceRanges
from .failover_wait import retry_during_failover
from .primary_session import PrimaryConnection
from .read_consistency import ReadConsistency

if TYPE_CHECKING:
    from ..session_state import SessionState
    from .group_sessions import GroupSessions


class Nodes:
    """`Nodes` belongs to one session. Only its thread uses it, except for `give_up`."""

    def __init__(self, session: SessionState) -> None:
        self._session = session
        self.at_primary = PrimaryConnection(session.settings)
        """On a replica, this is the session on the primary."""
        self.sequence_ranges = SequenceRanges()
        self.reads = ReadConsistency()
        self.groups: GroupSessions | None = None
        """These are the sessions in replication groups, once a distributed table has been used."""

    def in_groups(self) -> GroupSessions:
        """Return the sessions in replication groups, which open on demand. Raises NotSupportedError without any."""
        if self.groups is None:
            from .group_sessions import GroupSessions  # Imported lazily: few databases have groups.

            if (groups := self._session.gateway.groups) is None:
                raise NotSupportedError(
                    "this database has no replication groups",
                    hint="Use CREATE REPLICATION GROUP to create one.",
                )
            self.groups = GroupSessions(self._session, groups)
        return self.groups

    def catch_up(self) -> None:
        """Wait until this node has the schema that the session must see. Raises OperationalError (57P03).

        This is for code that inspects the database outside a statement, for example to describe types to a client.
        """
        cluster, at_primary = self._session.gateway.cluster, self.at_primary
        if cluster is not None:
            wait = self.reads.wait_for_schema if at_primary.transaction is None else at_primary.sync_schema
            retry_during_failover(partial(wait, cluster), self._session.settings.failover_timeout_s, cluster)

    def wait_for_rows(self) -> None:
        """Wait until this node has the rows that the session must see. Raises OperationalError (57P03)."""
        if (cluster := self._session.gateway.cluster) is not None:
            retry_during_failover(
                partial(self.reads.wait, cluster), self._session.settings.failover_timeout_s, cluster
            )

    def give_up(self) -> None:
        """Abandon the remote parts of a transaction that was aborted from outside."""
        self.at_primary.give_up()
        if self.groups is not None:
            self.groups.give_up()

    def close(self) -> None:
        """Close all sessions on other nodes."""
        self.at_primary.close()
        if self.groups is not None:
            self.groups.close()
