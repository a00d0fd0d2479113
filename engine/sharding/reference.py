"""A reference table has a single copy that every shard can join."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ..lazy import dataclass
from .strategy import KeyColumn, Predicates, Value


@dataclass(frozen=True, slots=True)
class ReferenceStrategy:
    """The `REFERENCE` strategy puts all rows on the table's only shard."""

    @property
    def kind(self) -> str:
        """Return the strategy's name in the catalog."""
        return "reference"

    @property
    def key(self) -> tuple[KeyColumn, ...]:
        """Return no columns, since a reference table has no shard key."""
        return ()

    @property
    def shard_count(self) -> int:
        """Return 1, since a reference table is stored as a single copy."""
        return 1

    def shard_of(self, values: Sequence[Value]) -> int:  # noqa: ARG002
        """Return shard 0 for every key."""
        return 0

    def shard_sql(self, columns: Sequence[str]) -> str:  # noqa: ARG002
        """Return SQL for the constant 0."""
        return "0::INTEGER"

    def shards_for(self, predicates: Predicates) -> frozenset[int]:  # noqa: ARG002
        """Return shard 0, whatever the predicates."""
        return frozenset({0})

    def clause(self) -> str:
        """Return the DDL clause for this strategy."""
        return "REFERENCE"

    def describe_shard(self, shard: int) -> str:  # noqa: ARG002
        """Return "all rows", which describes what a reference table's only shard holds."""
        return "all rows"

    def to_json(self) -> dict[str, Any]:
        """Serialize the strategy for the catalog, as `{"kind": "reference"}`."""
        return {"kind": self.kind}
