"""Finds auto-increment columns, whose default is exactly the next value of a sequence."""

from __future__ import annotations

import re
from collections.abc import Sequence as Several
from dataclasses import replace

from ...cache import BoundedCache
from ...catalog.model import Catalog
from ...catalog.objects import Sequence, Table
from ...parser.sequences import sequence_names, unmask_nextval
from ...types import fold
from ..catalog_cache import while_unchanged
from ..gateway import Gateway
from ..shards.definitions import defaults_and_generated
from ..shards.stub_tables import defining_table

_NEXTVAL_CALL = re.compile(r"nextval\('(?:[^']|'')*'\)")
_CACHE_CAPACITY = 4096


@while_unchanged(lambda gateway: gateway.instance_in_any_state)
def _known_names(
    _gateway: Gateway,
) -> BoundedCache[tuple[str, str], tuple[Table, dict[str, tuple[str, ...]]]]:
    """Return the cached sequence names of each table's columns, with the definition that they were read for."""
    return BoundedCache(_CACHE_CAPACITY)


def _sequence_names(gateway: Gateway, table: Table) -> dict[str, tuple[str, ...]]:
    """Return the sequence name of each auto-increment column by folded column name, cached until the table changes."""
    cache = _known_names(gateway)
    if (known := cache.get(table.key)) is None or known[0] is not table:
        known = cache[table.key] = (table, _read(gateway, table))
    return known[1]


def _read(gateway: Gateway, table: Table) -> dict[str, tuple[str, ...]]:
    """Ask DuckDB which columns have `nextval(…)` as their whole default, and map them to the sequence names."""
    with gateway.internal_connection() as connection:
        defaults, _ = defaults_and_generated(connection, defining_table(table))
    texts = {fold(column): unmask_nextval(default or "") for column, default in defaults.items()}
    return {
        column: name
        for column, text in texts.items()
        if _NEXTVAL_CALL.fullmatch(text)
        for name in sequence_names(text)
    }


def column_sequences(gateway: Gateway, table: Table) -> dict[str, Sequence]:
    """Return the sequence of each auto-increment column, by folded column name. Raises errors.Error."""
    names = _sequence_names(gateway, table)
    found = {
        column: gateway.catalog.sequence(*gateway.schema_and_name(name)) for column, name in names.items()
    }
    return {column: sequence for column, sequence in found.items() if sequence is not None}


def disown_shared_sequences(gateway: Gateway, catalog: Catalog, dropped: Several[Table]) -> Catalog:
    """Return the catalog in which the `dropped` tables no longer own any sequence that another table uses."""
    keys = {table.key for table in dropped}
    if not any(sequence.owner in keys for sequence in catalog.sequences):
        return catalog
    remaining = (table for table in catalog.listed_tables() if table.key not in keys)
    used = {sequence.key for table in remaining for sequence in column_sequences(gateway, table).values()}
    for sequence in catalog.sequences:
        if sequence.owner in keys and sequence.key in used:
            catalog = catalog.with_sequence(replace(sequence, owner=None, identity=""))
    return catalog
