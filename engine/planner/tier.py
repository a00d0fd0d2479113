"""The planner's tiers are named separately, so that code can report them without the slow import of plans."""

from __future__ import annotations

from enum import StrEnum


class Tier(StrEnum):
    """A query is routed, split or gathered. LOCAL is for statements that touch no shard."""

    LOCAL = "local"
    ROUTE = "route"
    SPLIT = "split"
    GATHER = "gather"
