"""Turns a statement's equality conditions into key map lookups.

A map finds only identical values. SQL's `=` may also match different ones, under a collation or when it casts the
column, and then no map is used.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import product
from math import prod

from ..adapter import duck
from ..adapter.settings import Settings, overridden
from ..errors import DataError, ProgrammingError
from ..parser.equalities import Equalities
from ..parser.parameters import parameters_in
from ..types import INTEGER_TYPES, Parameters, quote_string
from .key_map import MAX_LISTED_ROWIDS, Candidates, KeyMaps, TableMaps
from .mapped_keys import MappedKey
from .write_set import TableKey

_MAX_JOINED_ROWS = 1 << 14


def find_candidates(
    shards: Sequence[KeyMaps],
    table: TableKey,
    equal: Equalities,
    parameters: Parameters,
    deviating: Callable[[], Settings],
    tick: int | None,
) -> list[Candidates]:
    """Look up `column = value` conditions in each shard's hash index, and return the rowids that may match.

    Return [] if a scan is needed. `deviating` returns the reader's non-default settings. `tick` is as in
    `TableMaps.as_of`, or None if the reader takes its snapshot afterwards. Raises errors.Error.
    """
    maps = [found for shard in shards if (found := shard.of(table)) is not None]
    try:
        if len(maps) < len(shards) or not any(table_maps.is_large() for table_maps in maps):
            return []
        key = key_for(maps[0], equal)
        if key is None or not all(key in table_maps.keys for table_maps in maps):
            return []
        own = deviating() if any("TIME" in kind or kind == "DATE" for kind in key.types) else ()
        with shards[0].connect() as connection, overridden(connection, own):
            hashes = lookup_hashes(connection, key, equal, parameters)
        if hashes is None:
            return []
        states = (
            table_maps.current(key) if tick is None else table_maps.as_of(key, tick) for table_maps in maps
        )
        rows = [known for state in states if (known := state.candidates(hashes))]
    except ProgrammingError, DataError:  # The statement is wrong, or DDL has just changed its table.
        return []
    return rows if len(rows) == len(maps) else []


def key_for(maps: TableMaps, equal: Equalities) -> MappedKey | None:
    """Return an indexed key that `column = value` conditions limit to a few values, or None.

    Raises errors.Error.
    """
    for key in maps.keys:
        if key.is_plain and 0 < prod(len(equal.get(name, ())) for name in key.columns) <= MAX_LISTED_ROWIDS:
            is_collated = "VARCHAR" in key.types and maps.is_collated
            return None if is_collated or maps.unstable_columns.intersection(key.columns) else key
    return None


def lookup_hashes(
    connection: duck.Connection, key: MappedKey, equal: Equalities, parameters: Parameters, source: str = ""
) -> list[int] | None:
    """Return the hashes of the key values that the equalities allow. Raises errors.Error.

    Return None if there are too many, or if other values may match too. `connection` must have the statement's
    settings. The values may refer to columns of the relation `source`.
    """
    hashes = (
        f"CASE WHEN {' AND '.join(map(_exact_match_sql, values, key.types, strict=True))}"
        f" THEN {key.hash_of(values)} END"
        for values in product(*(equal[name] for name in key.columns))
    )
    query = f"SELECT {', '.join(hashes)}" + (f" FROM {source} LIMIT {_MAX_JOINED_ROWS}" if source else "")
    found = [value for row in duck.rows(connection, query, parameters_in(query, parameters)) for value in row]
    return None if None in found or len(found) >= _MAX_JOINED_ROWS else found


def _exact_match_sql(value: str, kind: str) -> str:
    """Return SQL that tests whether a value's type allows a hash lookup in a column of type `kind`.

    It does if `=` can match only that very value, cast to the column's type.
    """
    kinds = {kind} if kind == "JSON" else {kind, "VARCHAR"}
    if kind in INTEGER_TYPES and kind != "UHUGEINT":
        kinds |= {"SMALLINT", "INTEGER", "BIGINT", "HUGEINT"}
    is_typed = f"system.main.typeof({value}) IN ({', '.join(map(quote_string, sorted(kinds)))})"
    return (
        f"{is_typed} AND system.main.current_setting('default_collation') = ''"
        if kind == "VARCHAR"
        else is_typed
    )
