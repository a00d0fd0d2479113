"""Lets DuckDB find a tenant's first few rows, such as its latest orders, in one scan instead of two.

For a small limit, DuckDB sorts rowids and fetches the other columns by a join (*late materialization*). That costs a
fixed millisecond or two, which is half of such a query. It pays only for wide rows, or for half a million narrow ones.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...gateway.connections.pending_overlay import LATE_LIMIT, first_rows
from ...gateway.gateway import Gateway
from ...gateway.shards.names import table_on
from ...lazy import regex
from ...parser.fingerprint import number_parameters
from ...parser.top_n import top_n
from ...storage.row_writes import RowFilter
from ...types import Parameters
from .table_bindings import Reference, references_on_shard

_LIMIT = regex(r"(?i)\blimit\b")
_NARROW_ROW_BYTES = 128


def short_top_n(
    gateway: Gateway, sql: str, parameters: Parameters, shard: int, filters: Sequence[RowFilter]
) -> list[Reference]:
    """Return the table reference of a query for one shard, narrowed to its first rows, or [] if that gains nothing."""
    if len(filters) != 1 or not filters[0].values or not _LIMIT.search(sql):
        return []
    top = top_n(number_parameters(sql))
    if top is None or (limit := top.limit(parameters)) is None or limit > LATE_LIMIT:
        return []
    return [
        Reference(found.span, table, {shard: first_rows(table_on(shard, table.schema, table.name), top, 0)})
        for found in references_on_shard(gateway, sql, shard, filters) or ()
        if not (table := found.table).is_reference
        and gateway.statistics.bytes_of(table, 1) <= _NARROW_ROW_BYTES
    ]
