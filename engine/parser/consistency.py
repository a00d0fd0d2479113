"""How up to date reads are in a cluster: a setting of every session, also where there is none."""

from __future__ import annotations

from enum import StrEnum


class Consistency(StrEnum):
    """What a read that runs on a replica must include.

    STRONG: whatever was committed anywhere when it began. BOUNDED: all that is older than `max_staleness`. EVENTUAL:
    what this node has, which never goes back within a session, and has the session's own writes. WEAK: what this node
    has, whatever that is.
    """

    STRONG = "strong"
    BOUNDED = "bounded"
    EVENTUAL = "eventual"
    WEAK = "weak"
