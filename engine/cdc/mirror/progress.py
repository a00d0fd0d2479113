"""A subscription's lag behind its source is updated by one thread, and may be read by any.

The lag is the age, by the source's clock, of the latest time up to which everything is applied. That is the time of the
last applied commit, or of the last sampled WAL position that has been reached, whichever is later.
"""

from __future__ import annotations

import time
from collections import deque
from datetime import UTC, datetime

from ...catalog.subscriptions import MirroredTable, Subscription
from ...errors import Error
from ...gateway.services.subscriptions import SubscriptionStatus
from .pgoutput import lsn_text
from .source import SlotState

_SAMPLES = 600


class Progress:
    """This is a worker's progress. `lsn` is committed, and `error` remains until an attempt gets further."""

    def __init__(self) -> None:
        self.unmirrored: list[str] = []
        """These messages say why published tables have no mirror."""
        self.copy_error: Error | None = None
        self.copied_rows: int | None = None
        self.estimated_rows: int | None = None
        self.retained_bytes: int | None = None
        self.lsn = 0
        self.as_of_us = 0
        self.error: Error | None = None
        self._unreached: deque[SlotState] = deque(maxlen=_SAMPLES)
        self._clock_offset_s = time.time() - time.monotonic()
        """This is the offset from the local monotonic clock to the source's clock."""

    @property
    def lag_s(self) -> float | None:
        """Return the replication lag, or None before the first copy."""
        return (
            max(0.0, time.monotonic() + self._clock_offset_s - self.as_of_us / 1e6) if self.as_of_us else None
        )

    def observe(self, state: SlotState, asked_at_s: float) -> None:
        """Record a sample of the publisher's clock, WAL position and retained WAL, for computing the lag.

        It was requested at the monotonic time `asked_at_s`.
        """
        self._clock_offset_s = state.time_us / 1e6 - asked_at_s
        self.retained_bytes = state.retained_bytes
        self._unreached.append(state)

    def time_at(self, lsn: int) -> int:
        """Return the source's time up to which everything is applied once an LSN is reached."""
        return max([self.as_of_us, *(sample.time_us for sample in self._unreached if sample.wal_lsn <= lsn)])

    def reach(self, lsn: int, time_us: int = 0) -> None:
        """Advance the time up to which the mirror is current, now that all commits before an LSN are visible."""
        while self._unreached and self._unreached[0].wal_lsn <= lsn:
            time_us = max(time_us, self._unreached.popleft().time_us)
        self.as_of_us = max(self.as_of_us, time_us)


def status_of(
    subscription: Subscription, progress: Progress | None, lag_s: float | None
) -> SubscriptionStatus:
    """Return the row of `duckraft.subscriptions`. `progress` is None except on the primary."""
    known, tables = progress or Progress(), subscription.tables
    error, hint = next(
        ((table.error, table.stale.hint) for table in tables if table.stale and table.error), ("", "")
    )
    state: str | None = None
    if not subscription.is_active:
        state, error, hint = (
            "stopped" if subscription.is_enabled else "disabled",
            subscription.error,
            subscription.hint,
        )
    elif (failure := known.error or known.copy_error) is not None:
        state, error, hint = "retrying", failure.message, failure.hint or ""
    elif progress is not None:
        is_copying = any(table.stale and not (table.error or table.is_gone) for table in tables)
        state = "starting" if not known.lsn else "copying" if is_copying else "streaming"
    notices = [
        *known.unmirrored,
        *(f'table "{table.name}": {text}' for table in tables for text in _notices(table)),
    ]
    return SubscriptionStatus(
        subscription.name,
        state,
        None if lag_s is None else round(lag_s, 3),
        known.retained_bytes,
        len(tables),
        known.copied_rows,
        known.estimated_rows,
        error or None,
        hint or None,
        lsn_text(known.lsn) if known.lsn else None,
        datetime.fromtimestamp(known.as_of_us / 1e6, UTC) if known.as_of_us else None,
        subscription.address,
        ", ".join(subscription.publications),
        subscription.slot or None,
        "\n".join(f'"{table.name}" is {table.stale}' for table in tables if table.stale) or None,
        "\n".join(notices) or None,
    )


def _notices(table: MirroredTable) -> tuple[str, ...]:
    """Return a table's notices, with one more if it keeps rows that only a resync would remove."""
    notice = "it keeps rows that the publisher lacks, until REFRESH PUBLICATION WITH (resync = true)"
    return (
        (*table.notices, notice)
        if table.keeps_rows and not (table.stale or table.source.omits_deletes)
        else table.notices
    )
