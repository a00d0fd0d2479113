"""This module chooses the format in which a group returns rows that go straight to the client."""

from __future__ import annotations

from ....executor.context import Context
from ....gateway.results.query_start import AlwaysArrow


def arrow_wanted(context: Context) -> AlwaysArrow | None:
    """Return the client's Arrow format if another node can produce it, or None to request Python values."""
    wants = context.call.wants_arrow
    return wants if isinstance(wants, AlwaysArrow) and not wants.types else None
