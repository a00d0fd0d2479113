"""This module chooses the format in which a group returns rows that go straight to the client."""

from __future__ import annotations

from ....executor.context import Context
from ....gateway.results.query_start import Always


def arrow_wanted(context: Context) -> Always | None:
    """Return the client's Arrow format if another node can produce it, or None to request Python values."""
    wants = context.wants_arrow
    return wants if isinstance(wants, Always) and not wants.types else None
