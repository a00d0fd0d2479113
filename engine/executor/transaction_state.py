"""Transaction state is what a session keeps for its open transaction, besides locks, writes and snapshots."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ..adapter.row_buffer import RowBuffer
    from ..transactions.commit_pauses import CommitPause
    from ..transactions.transaction import Transaction


class TransactionState:
    """Only the session's thread uses its `TransactionState`."""

    def __init__(self) -> None:
        self.commit_pause: CommitPause | None = None
        """The transaction pauses or watches commits with this, for a snapshot across replication groups."""
        self.has_changed_names = False
        """This is true if the transaction may have created or dropped an object outside the catalog."""
        self.has_changed_shared_names = False
        """This is true if other sessions may see such an object."""
        self._moved_rows: tuple[Transaction | None, RowBuffer] | None = None

    def replace_pause(self, pause: CommitPause | None) -> CommitPause | None:
        """Record a new pause of commits, or None at its end, and return the previous one."""
        previous, self.commit_pause = self.commit_pause, pause
        return previous

    def note_changed_names(self, *, is_open: bool, is_shared: bool) -> None:
        """Record that names may have changed. If the transaction is still open, its end changes them again."""
        self.has_changed_names = is_open
        self.has_changed_shared_names = is_open and (is_shared or self.has_changed_shared_names)

    def moved_rows(self, transaction: Transaction | None, create: Callable[[], RowBuffer]) -> RowBuffer:
        """Return the buffer in which a group keeps the rows that exchanges have sent to a transaction."""
        if self._moved_rows is None or self._moved_rows[0] is not transaction:
            self._moved_rows = transaction, create()
        return self._moved_rows[1]

    def drop_moved_rows(self) -> None:
        """Discard the rows of exchanges, because the connection that read them is gone."""
        self._moved_rows = None
