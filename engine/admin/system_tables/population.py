"""Filling the system tables that a statement reads.

They are ordinary tables in the gateway's memory, filled anew just before a statement reads them, so that they can be
filtered, ordered and joined with anything. Functions in their place could not be described before they run.
Leaves to others: what is in them (`shards.py`, `registry.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

from ...catalog import capture
from ...parser.text_cache import by_text
from ...storage import duck
from . import shards

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from .table import Content, SystemTable

SCHEMA = "duckraft"
"""Where they are; nothing else may be there."""

_ROW_COUNTS = re.compile("duckdb_tables|estimated_size|reltuples", re.IGNORECASE)
_MENTIONED = re.compile(r'\bduckraft"?\s*\.\s*(?:"?(\w+)|/\*|--)', re.IGNORECASE)


def system_tables_in(text: str) -> set[str]:
    """The names, folded, of the system tables that a statement may read; an empty one where a comment hides it."""
    return {name for name in _mentioned(text) if not name or name in shards.OF_SHARDS or name in _lists()}


@by_text
def _mentioned(text: str) -> frozenset[str]:
    return frozenset(name.lower() for name in _MENTIONED.findall(text))


def fill_system_tables(gateway: Gateway, text: str) -> None:
    """Fill those that the statement `text` may read, if it may read any.

    Where it names nothing but `LISTS`, no shard is asked.
    """
    if gateway.catalog.grouped and _ROW_COUNTS.search(text):
        from .grouped import refresh_row_counts  # Late: few databases have groups.

        refresh_row_counts(gateway)
    names = sorted(system_tables_in(text))
    if not names:
        return
    asks_shards = any(name not in _lists() for name in names)
    _fill_named(gateway, names, asks_shards=asks_shards, with_states=capture.SCHEMA in text.lower())


def fill_list(gateway: Gateway, name: str) -> None:
    """Fill one of `LISTS`, whatever else the statement names: no shard can be in the way."""
    _fill_named(gateway, [name], asks_shards=False)


def _fill_named(gateway: Gateway, names: list[str], *, asks_shards: bool, with_states: bool = False) -> None:
    remote = [name for name in names if name in _lists() and _lists()[name].is_remote]
    fetched = _listed(gateway, remote)
    with (
        gateway.system_lock,
        gateway.estimating() if asks_shards else gateway.asking(about_rows=False) as connection,
    ):
        of_shards = (
            shards.contents(
                gateway, connection, shards.OF_SHARDS if "" in names else names, with_states=with_states
            )
            if asks_shards
            else ()
        )
        listed = _listed(gateway, (name for name in names if name not in remote))
        _fill(connection, (*of_shards, *listed, *fetched))


def _listed(gateway: Gateway, names: Iterable[str]) -> list[Content]:
    """The lists of these names, each behind those that it reads."""
    found: list[Content] = []
    for name in dict.fromkeys(names):
        table = _lists().get(name)
        if table is not None:
            found += _listed(gateway, table.reads)
            rows = table.contents(gateway)
            if table.in_groups and gateway.catalog.grouped:
                from .grouped import rows_in_groups  # Late: few databases have groups.

                rows = [*rows, *rows_in_groups(gateway, table)]
            found.append((table.definition, name, rows))
    return found


def _lists() -> dict[str, SystemTable]:
    from .registry import LISTS  # Late: no other statement needs it.

    return LISTS


def _fill(connection: duck.Connection, filled: Iterable[Content]) -> None:
    duck.begin(connection)
    for definition, name, rows in filled:
        duck.execute(connection, definition)
        if rows:
            # Column by column: a thousand rows take 7 ms, and one by one a second.
            columns = [list(values) for values in zip(*rows, strict=True)]
            given = ", ".join(["unnest(?)"] * len(columns))
            duck.execute(connection, f"INSERT INTO memory.duckraft.{name} SELECT {given}", columns)
    duck.execute(connection, "COMMIT")
