"""Describes for the extent cache which stored rows a DuckDB commit makes out of date."""

from __future__ import annotations

from array import array
from collections.abc import Collection
from dataclasses import field

from ..lazy import dataclass


@dataclass(slots=True)
class OutdatedRows:
    """`OutdatedRows` covers every row of a shard that one transaction has deleted, or updated in place.

    Any row may be affected if `is_unknown`, and any row of the tables whose folded, bare names are in `deleted_from` or
    `updated_in`. `deleted` has the exact rowids that are gone, and `changed` some that may be gone or updated, both by
    the qualified name of their table.
    """

    is_unknown: bool = False
    deleted_from: set[str] = field(default_factory=set)
    updated_in: set[str] = field(default_factory=set)
    deleted: dict[str, array[int]] = field(default_factory=dict)
    changed: dict[str, Collection[int]] = field(default_factory=dict)
