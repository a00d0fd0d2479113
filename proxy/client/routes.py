"""Routes record, for each shape of statement that a session repeats, which node owns its shard key."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import Any

from duckraft.engine.api import UNDECIDED, Strategy, coerce, strategy_from_json
from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import literal_value
from duckraft.engine.types import Parameters

REPEATS = 8
"""A shape gets a route once it has run this often, so that short sessions open no further connections."""
TTL_S = 10.0
"""A route is requested again after this time, because primaries move."""


@dataclass(slots=True)
class Route:
    """A `Route` has the position of each shard key column in `key`, and an address or None for each shard."""

    runs: int = 0
    expires_at: float = 0.0
    strategy: Strategy | None = None
    key: Sequence[Mapping[str, Any]] = ()
    owners: Sequence[str | None] = ()

    @property
    def is_due(self) -> bool:
        """Return whether the server should be asked for this route."""
        return self.runs >= REPEATS and time.monotonic() >= self.expires_at

    def learn(self, fields: Mapping[str, Any], owners: Sequence[str | None]) -> None:
        """Store the server's answer. One that is empty, or from a later release and unknown, leaves no route."""
        self.expires_at, self.owners = time.monotonic() + TTL_S, owners
        try:
            self.key, self.strategy = fields["key"], strategy_from_json(fields["strategy"])
        except Error, KeyError:
            self.strategy = None

    def owner(self, literals: Sequence[str], parameters: Parameters) -> str | None:
        """Return the address for a statement with these values, or None for the session's own connection."""
        if self.strategy is None:
            return None
        try:
            values = [
                coerce(_value(place, literals, parameters), column.type)
                for place, column in zip(self.key, self.strategy.key, strict=True)
            ]
            return (
                None
                if any(value is UNDECIDED for value in values)
                else self.owners[self.strategy.shard_of(values)]
            )
        except (
            Error,
            LookupError,
            TypeError,
            ValueError,
        ):  # The server reports what is wrong with the values.
            return None


def _value(place: Mapping[str, Any], literals: Sequence[str], parameters: Parameters) -> Any:
    """Return the literal or parameter at a position. Raises LookupError or TypeError if there is none."""
    if "literal" in place:
        return literal_value(literals[place["literal"]])
    if isinstance(parameters, Mapping):
        return parameters[str(place["parameter"])]
    return (parameters or ())[place["parameter"] - 1]
