"""A cluster has several read consistency levels. Every session has one, even outside a cluster."""

from __future__ import annotations

from enum import StrEnum


class Consistency(StrEnum):
    """A consistency level determines what a read on a replica must see.

    - STRONG sees everything committed anywhere before the read began.
    - BOUNDED sees everything older than `max_staleness`.
    - EVENTUAL sees the local state, with monotonic reads and the session's own writes.
    - WEAK sees the local state, without guarantees.
    """

    STRONG = "strong"
    BOUNDED = "bounded"
    EVENTUAL = "eventual"
    WEAK = "weak"
