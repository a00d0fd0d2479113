"""What the journal and a session that waits for its record know of each other."""

from __future__ import annotations

from dataclasses import field

from ..lazy import dataclass
from ..tasks import Signal
from .records import Change


@dataclass(eq=False, slots=True)
class Ticket:
    """A session that waits for its record. term: in which it was appended. may_be_early: whether it need not wait for
    the others; is_early: it did not.

    told: set when it is known what became of the record, or the session has given it up. change: what the replay needs
    if it is committed. is_overtaken: the replay has one before it, and so has to apply this one, too.
    """

    term: int
    committed: bool | None = None
    change: Change | None = None
    is_overtaken: bool = False
    may_be_early: bool = False
    is_early: bool = False
    told: Signal = field(default_factory=Signal)

    def tell(self, *, committed: bool) -> None:
        """It is known what became of the record."""
        self.committed = committed
        self.told.set()
