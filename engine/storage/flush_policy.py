"""The flush policy decides whether a selective query flushes a memtable, or overlays it on the stored rows.

An overlay makes one query slower. A flush takes far longer, but spares later queries their overlays until writes have
reached their rows again. Both costs are CPU time of the same node, so the policy keeps their sum low. It has no clock.
"""

from __future__ import annotations

_RECENT_WEIGHT = 1 / 32
_PROBE_SHARE = 0.05


class FlushPolicy:
    """A `FlushPolicy` belongs to one memtable, whose lock protects it."""

    __slots__ = ("_flush_s", "_queries", "_recent_s", "_since_write_s", "_total_s")

    def __init__(self) -> None:
        self._flush_s = 0.0
        self._queries = 0
        self._total_s = self._recent_s = self._since_write_s = 0.0

    def note_flush(self, duration_s: float) -> None:
        """Record a flush, and expect the next one to take as long."""
        self._flush_s = duration_s
        self._queries = 0
        self._total_s = self._recent_s = self._since_write_s = 0.0

    def note_write(self) -> None:
        """Record that a commit has added to the memtable."""
        self._since_write_s = 0.0

    def note_query(self, overlay_s: float) -> None:
        """Record what a query pays for its overlay, which is 0 if it needs none."""
        self._queries += 1
        self._total_s += overlay_s
        self._since_write_s += overlay_s
        self._recent_s += (overlay_s - self._recent_s) * max(_RECENT_WEIGHT, 1 / self._queries)

    def prefers_overlay(self, overlay_s: float) -> bool:
        """Return whether the next query should pay this much for an overlay, rather than flush.

        A flush is due when overlays have cost as much as a flush since the last write, since it then lasts. It is also
        due when the last flush has saved as much as it cost, judging by what queries pay now. If writes soon reach the
        rows of all queries again, it never has. Flushes then get only a small share of the time, to notice a change.
        """
        saved_s = self._recent_s * self._queries - self._total_s
        return max(self._since_write_s, saved_s, _PROBE_SHARE * self._total_s) + overlay_s < self._flush_s
