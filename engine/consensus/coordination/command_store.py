"""`Store` writes are translated into commands (`commands.py`), for the stores that are built on them.

`local_store.py` and `raft_store.py` apply the commands and implement reads.
"""

from __future__ import annotations

import math
from abc import abstractmethod

from .commands import Action, Commit, Grant, KeepAlive, Number, Revoke
from .store import TIMEOUT_S, Lease, Outcome, Store, Transaction, check_transaction, check_ttl


class CommandStore(Store):
    """This base class implements all writes in terms of one method that applies a command."""

    @abstractmethod
    def _apply_action[ResultT: Outcome | Number](
        self, action: Action, kind: type[ResultT], timeout_s: float
    ) -> ResultT:
        """Apply a command and return its result, which has the type `kind`. Raises errors.Error."""

    def commit(self, transaction: Transaction, *, timeout_s: float = TIMEOUT_S) -> Outcome:
        """Validate a compare-and-set transaction, apply it as one command, and return its outcome."""
        check_transaction(transaction)
        return self._apply_action(Commit(transaction), Outcome, timeout_s)

    def grant(self, ttl_s: float, *, timeout_s: float = TIMEOUT_S) -> Lease:
        """Create and return a lease, with its TTL rounded up to whole milliseconds."""
        check_ttl(ttl_s)
        ttl_ms = math.ceil(ttl_s * 1000)
        return Lease(self._apply_action(Grant(ttl_ms), Number, timeout_s).value, ttl_ms / 1000)

    def keep_alive(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        """Renew a lease for its full TTL. Raises LeaseExpiredError if it has ended."""
        self._apply_action(KeepAlive(lease), Number, timeout_s)

    def revoke(self, lease: int, *, timeout_s: float = TIMEOUT_S) -> None:
        """End a lease and delete its keys. A lease that has already ended is ignored."""
        self._apply_action(Revoke(lease), Number, timeout_s)
