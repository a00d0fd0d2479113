"""The certificates that a process shows or trusts, as they were when it read their files.

Leaves to others: reading them (`proxy/tls.py`).
"""

from __future__ import annotations

from datetime import datetime

from ..lazy import dataclass


@dataclass(frozen=True, slots=True)
class Certificate:
    """A row of `duckraft.certificates`. purpose: `server`, `client authority`, `node` or `node authority`."""

    purpose: str
    subject: str
    valid_from: datetime
    valid_until: datetime
