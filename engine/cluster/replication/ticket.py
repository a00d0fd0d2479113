"""A ticket is the state that the journal shares with a session that waits for its record."""

from __future__ import annotations

from dataclasses import field

from ...lazy import dataclass
from ...tasks import Signal
from .records import Change


@dataclass(eq=False, slots=True)
class Ticket:
    """A `Ticket` tracks the outcome of a record that a session appended in `term`.

    `may_be_early` means that the session need not wait for a quorum, and `is_early` that it did not. `resolved` is set
    when the outcome is known or the record is abandoned. `change` is the committed record, in case the replay needs it.
    `is_overtaken` means that an earlier record went to the replay, which must therefore apply this one too.
    """

    term: int
    committed: bool | None = None
    change: Change | None = None
    is_overtaken: bool = False
    may_be_early: bool = False
    is_early: bool = False
    resolved: Signal = field(default_factory=Signal)

    def resolve(self, *, committed: bool) -> None:
        """Record whether Raft committed the record, and wake the session that waits for it."""
        self.committed = committed
        self.resolved.set()
