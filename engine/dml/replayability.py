"""Decides whether the WAL may store a write as the user's SQL, given the catalog and the column defaults.

`parser/determinism.py` analyzes the SQL, and `gateway/participants/time_literals.py` fixes the values of `now()` and
similar functions.
"""

from __future__ import annotations

from collections.abc import Iterable

from ..catalog.objects import Table
from ..gateway.gateway import Gateway
from ..gateway.schema.columns import Insertable, insertable_columns, user_defined_names
from ..parser.determinism import is_replayable, is_replayable_expression, without_clock_calls
from ..parser.insert import parse_insert
from ..parser.mentions import keywords
from ..types import fold


def is_replayable_write(gateway: Gateway, table: Table, text: str) -> bool:
    """Return whether a write always has the same effect on the same rows, once `now()` is replaced by its value."""
    time_free_sql, own = without_clock_calls(text), user_defined_names(gateway)
    if not is_replayable(time_free_sql, own=own):
        return False
    words = keywords(text)
    uses_defaults = "INSERT" in words or "DEFAULT" in words
    volatile = (
        volatile_defaults(gateway, insertable_columns(gateway, table)) if uses_defaults else frozenset()
    )
    parts = parse_insert(text) if volatile and "DEFAULT" not in words else None
    if parts is None or not parts.is_values or parts.by_name or parts.handles_conflicts:
        return not volatile
    return parts.columns is None or {*map(fold, volatile)} <= {*map(fold, parts.columns)}


def may_run_on_one_shard(gateway: Gateway, table: Table, text: str) -> bool:
    """Return whether a single shard may run a write as the user's SQL, which the WAL must be able to replay.

    That is always so for a distributed table, except a reference table: its group decides for itself what it logs.
    """
    return (table.is_distributed and not table.is_reference) or is_replayable_write(gateway, table, text)


def volatile_defaults(gateway: Gateway, columns: Iterable[Insertable]) -> frozenset[str]:
    """Return the names of the columns whose defaults are not deterministic."""
    own = user_defined_names(gateway)
    return frozenset(
        entry.column.name
        for entry in columns
        if entry.default is not None and not is_replayable_expression(entry.default, own)
    )
