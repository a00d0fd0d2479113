"""The faults that can be planted in the simulation of resharding: each breaks one rule of its design.

Leaves to others: where they take effect (`resharding_sites.py`, `resharding_mover.py`, `resharding_clients.py`).
"""

from __future__ import annotations

from enum import Enum, auto


class Bug(Enum):
    """What is done wrong."""

    FENCE_NOT_DURABLE = auto()
    """A group's fence goes with its primary."""
    SHADOW_NOT_DURABLE = auto()
    """A write to a shadow is answered before other nodes have it."""
    NO_EPOCH_CHECK = auto()
    """A site that is claimed does what any attempt asks for."""
    CLAIM_INHERITED = auto()
    """A new primary goes on with the claim of the one before, without its keys."""
    CLAIM_OUTLIVES_DOUBT = auto()
    """A commit of unknown outcome, whose keys are not noted, does not end the claim."""
    NOTED_EARLY = auto()
    """Keys are noted before the commit shows."""
    NOTED_LATE = auto()
    """Keys are noted when the locks have gone."""
    WHOLE_LOCK_UNNOTED = auto()
    """A change that names no keys is not noted."""
    PREPARED_IGNORED = auto()
    """A fence does not wait for what is prepared."""
    NOT_TRIMMED = auto()
    """A group that is kept keeps the rows that have left, too."""
    SWAPPED_TWICE = auto()
    """A site swaps as often as it is asked to."""
    OLD_SWAP_UNFENCES = auto()
    """A swap that is done already lifts the fence of a later switch."""
    DROP_UNNOTED = auto()
    """A site does not keep the epoch by which its shadows were dropped."""
    NO_COMPARISON = auto()
    """Only the first attempt compares; the next ones follow."""
    NO_LAST_REPAIR = auto()
    """What is taken behind the fences is not made good."""
    TAKEN_AGAIN = auto()
    """A Take whose answer is lost is sent again."""
    DECIDED_WITHOUT_LOCK = auto()
    """A node that is the home's primary a second time decides by what it had fenced the first time."""
    UNFENCED_IN_DOUBT = auto()
    """The fences are lifted when a decision has failed, which may be made all the same."""
    CONCLUDED_EARLY = auto()
    """The tables are opened before all sites have swapped."""
    PAUSED_BEHIND_FENCES = auto()
    """A task that is paused does not claim once more."""
    NO_CHECK_BEHIND_FENCE = auto()
    """Who has waited at a fence goes on without another look at the version."""
    NO_CHECK_OF_PLAN = auto()
    """A node that has caught up sends what it had planned before."""
    NO_CHECK_BEHIND_SNAPSHOT = auto()
    """A query that was let in takes its snapshot whatever has happened since."""
    REPLICA_WITHOUT_NUMBER = auto()
    """A replica answers whichever switch it has seen last."""
    REPLICA_IGNORES_FENCE = auto()
    """A replica answers behind a fence, where it may have the rows of a swap and not yet its number."""
