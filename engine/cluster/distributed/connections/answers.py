"""How a group is to give rows that are the answer of the session's own statement."""

from __future__ import annotations

from ....executor.context import Context
from ....gateway.results.query_start import Always


def arrow_wanted(context: Context) -> Always | None:
    """What the client wants of the statement that runs, if that can be asked of another node; else None, for values."""
    wants = context.wants_arrow
    return wants if isinstance(wants, Always) and not wants.types else None
