"""The certificates that a process presents or trusts are described as `proxy/tls.py` loaded them."""

from __future__ import annotations

from datetime import datetime

from ..lazy import dataclass


@dataclass(frozen=True, slots=True)
class Certificate:
    """This is a row of `duckraft.certificates`.

    `purpose` is `server`, `client authority`, `node` or `node authority`.
    """

    purpose: str
    subject: str
    valid_from: datetime
    valid_until: datetime
