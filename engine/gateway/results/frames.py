"""Converts results for pandas, NumPy and polars.

The dtypes and values match DuckDB's own client, because DuckDB does the conversion. Rows that are pending on a DuckDB
connection are converted there; other rows pass as Arrow through an in-process DuckDB instance.
"""

from __future__ import annotations

import importlib
import re
from collections.abc import Callable, Iterable, Sequence
from types import ModuleType
from typing import TYPE_CHECKING, Any

from ...adapter import duck
from ...adapter.conversion import converter
from ...errors import NotSupportedError
from ...types import Column, fold, quote_string
from .result import Result

if TYPE_CHECKING:
    import pyarrow as pa

    _Holder = duck.Connection | duck.Relation

_NESTED_BIT = re.compile(r"""("(?:[^"]|"")*"|'(?:[^']|'')*')|(?<=[ (])BIT(?=[\[,)])|^BIT(?=\[)""")


def to_pandas(result: Result, *, date_as_object: bool = False, count: int | None = None) -> Any:
    """Return the remaining rows, or at most `count` of them, as a DataFrame. Raises errors.Error."""
    import_optional("pandas")
    frame = _converted(result, lambda holder: holder.df(date_as_object=date_as_object), count)
    names = deduplicate_names(column.name for column in result.columns)
    if list(frame.columns) != names:
        frame.columns = names
    return frame


def to_numpy(result: Result) -> dict[str, Any]:
    """Return the remaining rows as one array per column, with NULLs masked. Raises errors.Error."""
    import_optional("numpy")
    arrays = _converted(result, lambda holder: holder.fetchnumpy(), None)
    return dict(
        zip(deduplicate_names(column.name for column in result.columns), arrays.values(), strict=True)
    )


def to_polars(result: Result, batch_rows: int) -> Any:
    """Return the remaining rows as a polars DataFrame. Raises errors.Error."""
    polars, table = import_optional("polars"), result.fetch_arrow_table(batch_rows)
    return polars.DataFrame(table.rename_columns(deduplicate_names(table.schema.names)))


def import_optional(package: str) -> ModuleType:
    """Import an optional dependency. Raises NotSupportedError if it is not installed."""
    try:
        return importlib.import_module(package)
    except ModuleNotFoundError as error:
        if error.name != package:
            raise
        raise NotSupportedError(
            f"{package} is not installed", hint=f"python -m pip install {package}"
        ) from None


def deduplicate_names(names: Iterable[str]) -> list[str]:
    """Make column names unique, ignoring case, by appending `_1`, `_2`, … to duplicates."""
    found: dict[str, str] = {}
    counts: dict[str, int] = {}
    for name in names:
        other = name
        while fold(other) in found:
            counts[fold(name)] = counts.get(fold(name), 0) + 1
            other = f"{name}_{counts[fold(name)]}"
        found[fold(other)] = other
    return list(found.values())


def _converted(result: Result, convert: Callable[[_Holder], Any], count: int | None) -> Any:
    """Have DuckDB convert up to `count` rows (None: all) to a frame or arrays, via Arrow if necessary."""
    if count is None and result.waits_in_duckdb:
        return result.take_all(convert)
    table = result.fetch_arrow_table() if count is None else _fetch_up_to(result, count)
    table = _for_duckdb(table, result.columns)
    with converter() as connection:
        if (zone := zone_of(table.schema)) is not None:
            duck.execute(connection, f"SET SESSION TimeZone = {quote_string(zone)}")
        relation = duck.from_arrow(connection, table)
        typed = duck.cast_columns(relation, _casts(result.columns, relation.types), "")
        return duck.guarded(lambda: convert(typed))


def _fetch_up_to(result: Result, count: int) -> pa.Table:
    """Fetch at most `count` more rows of a result as an Arrow table."""
    import pyarrow as pa

    schema, batches = result.fetch_record_batch().schema, []
    while count > 0 and (batch := next(result.batches(count), None)) is not None:
        batches.append(batch)
        count -= batch.num_rows
    return pa.Table.from_batches(batches, schema)


def _for_duckdb(table: pa.Table, columns: Sequence[Column]) -> pa.Table:
    """Return the table with unique column names, and with BIT columns marked to distinguish them from BLOBs."""
    import pyarrow as pa

    bits = pa.opaque(pa.binary(), "bit", "DuckDB")
    arrays = [
        bits.wrap_array(array) if column.type == "BIT" and array.type == pa.binary() else array
        for column, array in zip(columns, table.columns, strict=True)
    ]
    return pa.table(arrays, names=[f"c{at}" for at in range(len(arrays))])


def _casts(columns: Sequence[Column], arrived: Sequence[Any]) -> list[str]:
    """Return each column's original type if Arrow changed it, otherwise an empty string.

    A nested BIT stays in its raw storage bytes, because a cast would produce different bits.
    """
    wanted = (_NESTED_BIT.sub(lambda part: part[1] or "BLOB", column.type) for column in columns)
    return ["" if kind == str(other) else kind for kind, other in zip(wanted, arrived, strict=True)]


def zone_of(fields: Iterable[pa.Field]) -> str | None:
    """Return the session's time zone, taken from the first timestamp field that has one, or None."""
    for field in fields:
        kind = field.type
        zone: str | None = getattr(kind, "tz", None) or zone_of(map(kind.field, range(kind.num_fields)))
        if zone:
            return zone
    return None
