"""A node's replica of the database runs as a member of the database's Raft group.

A node's files are replaced only once a complete copy has arrived, unless they must be deleted to make space for it.
`duckraft.engine.cluster.replication` implements replay and promotion to primary.
"""

from __future__ import annotations

import itertools
import logging
import shutil
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

from duckraft.engine.api import Database
from duckraft.engine.consensus.api import Change, ChangeKind, DiskLog, RaftMembership, Settings
from duckraft.engine.data_api import JOURNAL_NAME
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.node_api import (
    SETTINGS,
    BaseBackupNeededError,
    Journal,
    Replica,
    base_backup,
    not_primary,
)

from .clock_propagation import CLOCK
from .high_water import HighWaterMarks
from .links.links import Links
from .links.services import Peer
from .raft_channel import RaftChannel

CHANNEL = 2
_GROUP = "database"
_SERVICE = "backup"
_CHUNK_TIMEOUT_S = 30.0
_CHANGE_S = 10.0
_PAUSE_S = 0.1
_DISK_FULL_RETRY_S = 10.0
"""A copy that failed on a full disk is retried after this long."""
_POLL_S = 0.05
_LEARNER_GRACE_S = 30.0
"""The log is retained for a node that has copied the files if that node was heard from within this time."""

_DISK_DIVISOR = 32
"""The log retained for other nodes is limited to the disk size divided by this, to leave space for data."""

log = logging.getLogger("duckraft.node")


def settings_on(path: Path) -> Settings:
    """Return the Raft settings for a log in this directory, scaled to the size of its disk."""
    part = shutil.disk_usage(path).total // _DISK_DIVISOR
    return replace(SETTINGS, trailing_bytes_max=min(SETTINGS.trailing_bytes_max, part))


class DataReplica:
    """This replica runs from its creation until `close`, and is a context manager.

    The files at `path` must exist. `is_copy` means that they came from another node, and may lack entries that this
    node once had. `failed` is called on another thread with the error that stopped the replica.
    """

    def __init__(
        self,
        path: Path,
        links: Links,
        high_water: HighWaterMarks,
        *,
        is_copy: bool = False,
        threads: int | None = None,
        memory_limit: str | None = None,
        failed: Callable[[Error], None],
    ) -> None:
        """Open the files and start replicating. Raises errors.Error."""
        me = links.me
        self._links = links
        self._on_failure = failed
        self._closing = threading.Event()
        self.on_role: Callable[[], None] = lambda: None
        """This is called when the node becomes the primary or stops being it."""
        files = DiskLog.open(
            path / JOURNAL_NAME, cluster=me.cluster, server=me.number, first=RaftMembership()
        )
        channel = RaftChannel(links, CHANNEL)
        self.journal = Journal(me.number, files, channel, settings=settings_on(path), clock=CLOCK)
        try:
            if not is_copy:
                high_water.check(_GROUP, self.journal.driver.status())
            self.replica = Replica.open(
                path,
                self.journal,
                threads=threads,
                memory_limit=memory_limit,
                on_role=lambda _: self.on_role(),
                on_failure=self._fail,
            )
        except BaseException:
            self.journal.close()
            raise
        high_water.follow(_GROUP, self.journal.driver.status)
        self.replica.must_retain_log = self._has_live_learner
        self.database = Database(self.replica.gateway)
        channel.deliver_to(self.journal.driver.receive)
        links.serve(_SERVICE, self._send_base_backup)
        self.replica.start()

    def wait_until_ready(self, has_failed: Callable[[], bool]) -> None:
        """Wait until sessions can use the database, or until `has_failed` returns true."""
        while not self.replica.ready.wait(_POLL_S) and not has_failed():
            pass

    def close(self) -> None:
        """Stop replicating and close the database. This is idempotent."""
        self._closing.set()
        self.replica.close()
        self.database.close()

    def __enter__(self) -> DataReplica:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def catch_up(self, check: Callable[[], None]) -> None:
        """Wait until this node has applied everything committed so far. `check` raises to abort the wait."""
        while True:
            check()
            with suppress(OperationalError):
                if self.journal.wait_applied(self.journal.barriers.index(_CHANGE_S), _CHANGE_S):
                    return

    def _has_live_learner(self) -> bool:
        """Return whether a recently heard Raft learner is catching up, so that the log must be retained for it."""
        learners = self.journal.driver.status().membership.learners - {self._links.me.number}
        heard = [self._links.last_heard_s(number) for number in learners]
        return any(at is not None and time.monotonic() - at < _LEARNER_GRACE_S for at in heard)

    def _fail(self, why: Error) -> None:
        """Report a fatal error of the replica, first becoming a learner if it needs a new copy of the files.

        The Raft log keeps running until `close`.
        """
        if isinstance(why, BaseBackupNeededError):
            others = self.journal.driver.status().membership.members - {self._links.me.number}
            if others:
                self._demote_to_learner(sorted(others))
            else:
                hint = "The files were kept because no other node has a copy. Restart the node."
                why = OperationalError(
                    why.message, sqlstate="58030", hint=" ".join(filter(None, (hint, why.hint)))
                )
        if not self._closing.is_set():
            self._on_failure(why)

    def _demote_to_learner(self, others: Sequence[int]) -> None:
        """Have the primary demote this node to a non-voting learner before it discards its Raft log.

        If most nodes discarded their logs first, no quorum would be left that could let them in again.
        """
        driver, logged = self.journal.driver, set[str]()
        driver.set_low_priority(True)
        for number in itertools.cycle(others):
            status = driver.status()
            if status.failure is not None or self._closing.is_set():
                return
            if status.leads:
                driver.transfer_leadership(number)
            try:
                with closing(self._links.ask(number, _SERVICE, b"", _CHUNK_TIMEOUT_S)) as pieces:
                    # This node is a learner once the first piece arrives. It requests the files again later.
                    next(pieces)
                return
            except Error as error:
                if error.message not in logged:
                    logged.add(error.message)
                    log.info(
                        "keeping the local files until %s sends a new copy: %s",
                        self._links.describe(number),
                        error.message,
                    )
                self._closing.wait(_PAUSE_S)

    def _send_base_backup(self, peer: Peer, _request: bytes) -> Iterable[bytes]:
        """Stream a base backup to another node, which rejoins as a learner.

        If that node had files before, it has lost the entries that it acknowledged and the votes that it cast.
        """
        if not self.replica.is_primary:
            raise not_primary("another node has the latest files")
        number, driver = peer.node.number, self.journal.driver
        if number in driver.status().membership.members:
            driver.change_membership(Change(ChangeKind.REMOVE, number), _CHANGE_S)
        driver.change_membership(Change(ChangeKind.ADD_LEARNER, number), _CHANGE_S)
        yield from base_backup.send(self.replica)


def copy_files(path: Path, links: Links, others: Sequence[int], check: Callable[[], None]) -> None:
    """Replace the local files with a copy of the primary's, waiting for disk space if needed.

    This node is a learner afterwards. The members in `others` are tried in turn until one is the primary. `check`
    raises to give up.
    """
    me, logged = links.me, set[str]()
    for number in itertools.cycle(others):
        check()
        try:
            with closing(links.ask(number, _SERVICE, b"", _CHUNK_TIMEOUT_S)) as pieces:
                base_backup.fetch(path, me.cluster, me.number, pieces)
        except Error as error:
            is_full = error.sqlstate == _DISK_FULL
            if is_full and base_backup.remove_old_files(path):
                log.warning(
                    "removing the old files to free space for the copy from %s", links.describe(number)
                )
                continue  # This is safe because the primary is reachable and has all the data.
            if not error.retryable and error.sqlstate[:2] in _OWN_FAILURES and not is_full:
                raise
            if error.message not in logged:
                logged.add(error.message)
                level = logging.WARNING if is_full else logging.INFO
                log.log(
                    level,
                    "could not copy the database from %s yet: %s",
                    links.describe(number),
                    error.message,
                )
            time.sleep(_DISK_FULL_RETRY_S if is_full else _PAUSE_S)
        else:
            log.info("copied the database from %s", links.describe(number))
            return


_DISK_FULL = "53100"
_OWN_FAILURES = frozenset({"53", "58"})
"""These SQLSTATE classes mean that this node lacks resources or has a disk failure."""
