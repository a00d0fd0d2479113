"""Narrows a query that selects few rows of a large table by key or index to the key maps' candidates."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ...adapter.composed_sql import in_statement, numbered_from
from ...cache import BoundedCache
from ...catalog.objects import Table
from ...gateway.catalog_cache import per_catalog_version
from ...gateway.gateway import Gateway
from ...gateway.results.result import Result
from ...lazy import regex
from ...parser.filtered_tables import FilteredTable, filtered_tables
from ...parser.fingerprint import number_parameters
from ...storage.key_lookups import find_candidates
from ...storage.mapped_keys import mapped_keys
from ...types import Parameters, fold
from ..context import Context
from .table_bindings import Reference, with_references

_WHERE = regex(r"(?i)\bwhere\b")
_SCANNED = regex(r'(?i)\bfrom\s+(?:(?:"[^"]*"|\w+)\.)??(?:(?:"([^"]*)"|(\w+))\.)?(?:"([^"]*)"|(\w++))(?!\.)')
"""This finds the schemas and tables that are worth lexing a query for."""
_REMEMBERED_QUERIES, _MAX_REMEMBERED_CHARS = 512, 8192


def run_index_scan(
    context: Context,
    sql: str,
    parameters: Parameters,
    shard: int | None,
    run: Callable[[Sequence[Reference]], Result],
) -> Result | None:
    """Run a query as an index scan, reading only the rows that the in-memory key indexes find for its filters.

    Return its result, or None if no index helps or one changed meanwhile. `shard` is the only shard that the query
    reads, or None. `run` starts it with these references narrowed, on a new or already held snapshot.
    Raises errors.Error.
    """
    gateway = context.gateway
    if sql in (keyless := _keyless_queries(gateway)) or not _may_use_index(context, sql, shard):
        return None
    if not (keyed := [read for read in filtered_tables(number_parameters(sql)) if _has_key(gateway, read)]):
        if len(sql) <= _MAX_REMEMBERED_CHARS:
            keyless[sql] = None
        return None
    stores = list(gateway.transactions.stores.values())
    epochs = [store.key_maps.epoch for store in stores]
    found = (_narrowed(context, read, parameters, shard) for read in keyed)
    if not (narrowed := list(filter(None, found))):
        return None
    with numbered_from(sql), in_statement(with_references(sql, narrowed, None)):
        result = run(narrowed)
    if all(store.key_maps.is_unchanged(epoch) for store, epoch in zip(stores, epochs, strict=True)):
        return result
    result.close()
    return None


@per_catalog_version
def _keyless_queries(_gateway: Gateway) -> BoundedCache[str, None]:
    """Return the texts of recent queries whose filters cover no key, such as those of a tenant's dashboard."""
    return BoundedCache(_REMEMBERED_QUERIES)


def _has_key(gateway: Gateway, read: FilteredTable) -> bool:
    """Return whether the equalities on a table cover all columns of one of its keys or indexes."""
    table = gateway.find_table(read.name)
    return table is not None and any(read.equal.keys() >= set(key.columns) for key in mapped_keys(table))


def _may_use_index(context: Context, sql: str, shard: int | None) -> bool:
    """Return whether a query appears to filter a table with a large in-memory key index, and can safely run twice."""
    gateway = context.gateway
    for found in _SCANNED.finditer(sql) if _WHERE.search(sql) else ():
        table = gateway.catalog.table(found[1] or found[2] or "main", found[3] or found[4] or "")
        if table is not None and (table.unique_keys or table.indexes):
            maps = (
                gateway.transactions.stores[number].key_maps.of(table.key) for number in _shards(table, shard)
            )
            if any(key_maps is not None and key_maps.is_large() for key_maps in maps):
                # The query may have to run again, so it must not consume anything.
                return not context.temporaries.frames and not gateway.sequences.may_advance(sql)
    return False


def _shards(table: Table, shard: int | None) -> tuple[int, ...]:
    """Return the table's shards that a query reads: only `shard`, unless it is None or this is a reference table."""
    return (
        table.shard_numbers
        if shard is None or table.is_reference
        else tuple({shard} & {*table.shard_numbers})
    )


def _narrowed(
    context: Context, read: FilteredTable, parameters: Parameters, shard: int | None
) -> Reference | None:
    """Return a reference to the rows that the key maps find for its equality filters, or None for a full scan."""
    transactions, table = context.connections.transactions, context.gateway.find_table(read.name)
    if table is None or fold(read.name[-1]) in context.temporaries.names:
        return None
    numbers = _shards(table, shard)
    maps = [transactions.shared.stores[number].key_maps for number in numbers]
    found = find_candidates(
        maps, table.key, read.equal, parameters, transactions.nondefault_settings, transactions.snapshot_tick
    )
    stored = {number: f"({candidates.query})" for number, candidates in zip(numbers, found, strict=False)}
    return Reference(read, table, stored) if stored else None
