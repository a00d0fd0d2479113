"""The predicates on a key column are reduced to a restriction: a set or range of canonical forms.

A restriction contains every value that satisfies the predicates, and may contain more: an uncertain literal restricts
nothing, and a bound that several values share is inclusive. The strategies map restrictions to shards.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import product
from typing import Any

from ..lazy import dataclass
from .key_types import UNDECIDED, KeyType
from .strategy import Interval, KeyColumn, OneOf, Predicate, Predicates

MAX_ENUMERATED = 64
"""A range of at most this many values is enumerated."""

MAX_KEYS = 1024
"""At most this many combinations are enumerated for a multi-column key."""


@dataclass(frozen=True, slots=True)
class Restriction:
    """A `Restriction` describes the canonical forms that one column may have.

    `values` lists them exactly, with None for NULL. If `values` is None, the column may have any value between `lower`
    and `upper`, where None is unbounded, and also NULL if `nullable` is set.
    """

    values: frozenset[Any] | None = None
    lower: Any = None
    upper: Any = None
    lower_inclusive: bool = True
    upper_inclusive: bool = True
    nullable: bool = True

    def admits(self, canonical: Any) -> bool:
        """Return whether a normalized key value is within the bounds.

        The value None stands for NULL, and needs `nullable`.
        """
        if canonical is None:
            return self.nullable
        above = (
            self.lower is None or canonical > self.lower or (canonical == self.lower and self.lower_inclusive)
        )
        below = (
            self.upper is None or canonical < self.upper or (canonical == self.upper and self.upper_inclusive)
        )
        return bool(above and below)


_UNRESTRICTED = Restriction()


def restrict(key_type: KeyType, predicates: Sequence[Predicate]) -> Restriction:
    """Intersect the predicates on one shard key column into the set or range of values that they allow."""
    found = _UNRESTRICTED
    for predicate in predicates:
        if isinstance(predicate, OneOf):
            found = _with_values(found, key_type, predicate)
        else:
            found = _with_bounds(found, key_type, predicate)
    return _simplified(found, key_type)


def restrict_key(
    key: Sequence[KeyColumn], types: Sequence[KeyType], predicates: Predicates
) -> list[Restriction] | None:
    """Return the allowed set or range of values for each shard key column, or None if no row can match."""
    found = [
        restrict(key_type, predicates.get(column.name, ()))
        for column, key_type in zip(key, types, strict=True)
    ]
    return None if any(restriction.values == frozenset() for restriction in found) else found


def possible_keys(restrictions: Sequence[Restriction]) -> list[tuple[Any, ...]] | None:
    """Enumerate the allowed keys in canonical form, or return None if they are unbounded or too many."""
    count = 1
    sets: list[frozenset[Any]] = []
    for restriction in restrictions:
        if restriction.values is None:
            return None
        sets.append(restriction.values)
        count *= len(restriction.values)
    return None if len(sets) > 1 and count > MAX_KEYS else list(product(*sets))


def _with_values(found: Restriction, key_type: KeyType, predicate: OneOf) -> Restriction:
    """Narrow a restriction to the values of an `=` or IN predicate. An uncertain literal leaves it unchanged."""
    values: set[Any] = set()
    for value in predicate.values:
        coerced = None if value is None else key_type.coerce(value)
        if coerced is UNDECIDED:
            return found
        values.add(None if coerced is None else key_type.canonical(coerced))
    both = frozenset(values if found.values is None else found.values & values)
    # Avoid `replace`, which is slower than all the rest. This runs for every routed statement.
    return Restriction(
        both, found.lower, found.upper, found.lower_inclusive, found.upper_inclusive, found.nullable
    )


def _with_bounds(found: Restriction, key_type: KeyType, predicate: Interval) -> Restriction:
    """Narrow `found` by a range predicate. For unordered types, this excludes only NULL."""
    found = replace(found, nullable=False)
    if not key_type.ordered:
        return found
    lower, lower_inclusive = _bound(key_type, predicate.lower, predicate.lower_inclusive)
    if lower is not None and (
        found.lower is None or lower > found.lower or (lower == found.lower and not lower_inclusive)
    ):
        found = replace(found, lower=lower, lower_inclusive=lower_inclusive)
    upper, upper_inclusive = _bound(key_type, predicate.upper, predicate.upper_inclusive)
    if upper is not None and (
        found.upper is None or upper < found.upper or (upper == found.upper and not upper_inclusive)
    ):
        found = replace(found, upper=upper, upper_inclusive=upper_inclusive)
    return found


def _bound(key_type: KeyType, value: Any, inclusive: bool) -> tuple[Any, bool]:
    """Return a range bound as (normalized value, is inclusive), or (None, True) if it is absent or uncertain."""
    coerced = None if value is None else key_type.coerce(value)
    if coerced is None or coerced is UNDECIDED:
        return None, True
    canonical = key_type.canonical(coerced)
    return canonical, inclusive or key_type.is_shared(canonical)


def _simplified(found: Restriction, key_type: KeyType) -> Restriction:
    """Simplify a restriction: filter its values by its bounds, and enumerate a small or empty range."""
    if found.values is not None:
        if found.lower is None and found.upper is None and found.nullable:
            return found
        return Restriction(frozenset(value for value in found.values if found.admits(value)))
    if found.lower is None or found.upper is None:
        return found
    if key_type.discrete:
        first = found.lower + (not found.lower_inclusive)
        last = found.upper - (not found.upper_inclusive)
        if last - first < MAX_ENUMERATED:
            return Restriction(frozenset(range(first, last + 1)))
    elif not (found.lower < found.upper or found.admits(found.lower)):
        return Restriction(frozenset())
    return found
