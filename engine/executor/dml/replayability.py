"""Whether the WAL may store a write as the user's SQL, judged with the catalog and the column defaults.

Leaves to others: reading the text (`parser/determinism.py`), the values of `now()` and its like
(`gateway/participants/instants.py`).
"""

from __future__ import annotations

from collections.abc import Iterable

from ...catalog.model import Table
from ...gateway.columns import Insertable, insertable_columns
from ...gateway.gateway import Gateway
from ...parser.determinism import is_replayable, is_replayable_expression, without_instants
from ...parser.insert import parse_insert
from ...parser.mentions import keywords


def own_names(gateway: Gateway) -> frozenset[str]:
    """The names, folded, of the user's macros and types: they may mean something else when a log is read."""
    kinds = ("MACRO", "TYPE")
    return frozenset(known.name.lower() for known in gateway.catalog.definitions if known.kind in kinds)


def may_run_again(gateway: Gateway, table: Table, text: str) -> bool:
    """Whether a change of a table, with values in place of `now()`, gives the same on the same rows, ever."""
    steady, own = without_instants(text), own_names(gateway)
    if not is_replayable(steady, own=own):
        return False
    words = keywords(text)
    uses_defaults = "INSERT" in words or "DEFAULT" in words
    unsteady = (
        unsteady_defaults(gateway, insertable_columns(gateway, table)) if uses_defaults else frozenset()
    )
    parts = parse_insert(text) if unsteady and "DEFAULT" not in words else None
    if parts is None or not parts.is_values or parts.by_name or parts.resolves:
        return not unsteady
    return parts.columns is None or {*map(str.lower, unsteady)} <= {*map(str.lower, parts.columns)}


def may_run_on_one_shard(gateway: Gateway, table: Table, text: str) -> bool:
    """As `may_run_again`, for a text that a single shard gets. A replication group decides for itself what it logs."""
    return (table.is_distributed and not table.is_reference) or may_run_again(gateway, table, text)


def unsteady_defaults(gateway: Gateway, columns: Iterable[Insertable]) -> frozenset[str]:
    """The names of the columns whose defaults may have another value another time."""
    own = own_names(gateway)
    return frozenset(
        one.column.name
        for one in columns
        if one.default is not None and not is_replayable_expression(one.default, own)
    )
