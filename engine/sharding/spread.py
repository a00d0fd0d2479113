"""Round-robin sharding distributes the rows of tables without a shard key.

No expression gives a row's shard: `row_number() OVER ()` would make DuckDB scan with one thread, and `random()` is not
repeatable and is uneven for few rows. The loader instead distributes slices of its batches (`dml/scatter.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ..errors import NotSupportedError
from ..lazy import dataclass
from .hash import MAX_SHARDS, check_shard_count
from .strategy import KeyColumn, Predicates, Value


@dataclass(frozen=True, slots=True)
class SpreadStrategy:
    """This is `SHARD BY EVENLY SHARDS n`. Raises ProgrammingError (22023) unless n is 1 to 4096."""

    shard_count: int

    def __post_init__(self) -> None:
        check_shard_count(self.shard_count, MAX_SHARDS)

    @property
    def kind(self) -> str:
        """Return the strategy's name in the catalog."""
        return "spread"

    @property
    def key(self) -> tuple[KeyColumn, ...]:
        """Return no columns, since a round-robin table has no shard key."""
        return ()

    def shard_of(self, values: Sequence[Value]) -> int:  # noqa: ARG002
        """Raise NotSupportedError, because no value determines the shard."""
        raise _no_key()

    def shard_sql(self, columns: Sequence[str]) -> str:  # noqa: ARG002
        """Raise NotSupportedError, because no expression determines the shard."""
        raise _no_key()

    def shards_for(self, predicates: Predicates) -> frozenset[int]:  # noqa: ARG002
        """Return all shards, whatever the predicates."""
        return frozenset(range(self.shard_count))

    def clause(self) -> str:
        """Return the DDL clause for this strategy."""
        return f"SHARD BY EVENLY SHARDS {self.shard_count}"

    def describe_shard(self, shard: int) -> str:  # noqa: ARG002
        """Describe a round-robin shard's rows, such as "an even share of 4"."""
        return f"an even share of {self.shard_count}"

    def to_json(self) -> dict[str, Any]:
        """Serialize the round-robin strategy's kind and shard count as a dict for the catalog."""
        return {"kind": self.kind, "shards": self.shard_count}


def _no_key() -> NotSupportedError:
    """Return the error for asking which shard holds a row of a table without a shard key."""
    return NotSupportedError(
        "cannot determine the shard of a row in a table without a shard key",
        hint="Shard the table by a key to locate rows by that key.",
    )
