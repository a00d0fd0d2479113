"""These bugs can be injected into the resharding simulation. Each breaks one rule of the design.

They take effect in `resharding_sites.py`, `resharding_mover.py` and `resharding_clients.py`.
"""

from __future__ import annotations

from enum import Enum, auto


class Bug(Enum):
    """These bugs can be injected, and the simulation must detect each."""

    FENCE_NOT_DURABLE = auto()
    """A group's fence is lost in a failover."""
    SHADOW_NOT_DURABLE = auto()
    """A write to a shadow table is acknowledged before it is replicated."""
    NO_EPOCH_CHECK = auto()
    """A claimed site accepts requests from any attempt."""
    CLAIM_INHERITED = auto()
    """A new primary keeps its predecessor's claim, without the recorded keys."""
    CLAIM_OUTLIVES_DOUBT = auto()
    """A commit of unknown outcome, whose keys are not recorded, does not end the claim."""
    NOTED_EARLY = auto()
    """Written keys are recorded before the commit is visible."""
    NOTED_LATE = auto()
    """Written keys are recorded after the locks are released."""
    WHOLE_LOCK_UNNOTED = auto()
    """A write that names no keys is not recorded."""
    PREPARED_IGNORED = auto()
    """A fence does not wait for prepared transactions."""
    NOT_TRIMMED = auto()
    """A group that keeps its table does not delete the rows that have moved away."""
    SWAPPED_TWICE = auto()
    """A site swaps its table and shadow table again for a repeated request."""
    OLD_SWAP_UNFENCES = auto()
    """A repeated swap request lifts the fence of a later cutover."""
    DROP_UNNOTED = auto()
    """A site does not store the epoch in which its shadow tables were dropped."""
    NO_COMPARISON = auto()
    """Only the first attempt compares the tables; later ones only copy new writes."""
    NO_LAST_REPAIR = auto()
    """The written keys that are collected after fencing are not copied."""
    TAKEN_AGAIN = auto()
    """A `Take` request whose response is lost is retried."""
    DECIDED_WITHOUT_LOCK = auto()
    """A re-elected metadata primary decides the cutover on the basis of its fence from an earlier term."""
    UNFENCED_IN_DOUBT = auto()
    """The fences are lifted after a failed decision, which may have taken effect anyway."""
    CONCLUDED_EARLY = auto()
    """The tables are opened before all sites have swapped."""
    PAUSED_BEHIND_FENCES = auto()
    """A paused task does not claim the sites again, which would lift their fences."""
    NO_CHECK_BEHIND_FENCE = auto()
    """A statement that has waited at a fence continues without rechecking the version."""
    NO_CHECK_OF_PLAN = auto()
    """A node that has refreshed its catalog still sends its stale plan."""
    NO_CHECK_BEHIND_SNAPSHOT = auto()
    """An admitted query takes its snapshot without checking for a fence or cutover since."""
    REPLICA_WITHOUT_NUMBER = auto()
    """A replica serves a read regardless of the last cutover that it has applied."""
    REPLICA_IGNORES_FENCE = auto()
    """A fenced replica serves a read, although it may have a swap's rows without its cutover number."""
