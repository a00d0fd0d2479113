"""The rows of a result for pandas, NumPy and polars.

Promises: dtypes and values are those of DuckDB's own client, since DuckDB makes them: where the rows wait on one of its
connections, right there; else out of Arrow, in a DuckDB of this process.
"""

from __future__ import annotations

import importlib
import re
from collections.abc import Callable, Iterable, Sequence
from types import ModuleType
from typing import TYPE_CHECKING, Any

from ...errors import NotSupportedError
from ...storage import duck
from ...storage.converting import converter
from ...types import Column, quote_string
from .result import Result

if TYPE_CHECKING:
    import pyarrow as pa

    _Holder = duck.Connection | duck.Relation

_NESTED_BIT = re.compile(r"""("(?:[^"]|"")*"|'(?:[^']|'')*')|(?<=[ (])BIT(?=[\[,)])|^BIT(?=\[)""")


def to_pandas(result: Result, *, date_as_object: bool = False, count: int | None = None) -> Any:
    """The rows that are left as a DataFrame; at most `count`, if that is given. Raises errors.Error."""
    needed("pandas")
    frame = _converted(result, lambda holder: holder.df(date_as_object=date_as_object), count)
    names = distinct(column.name for column in result.columns)
    if list(frame.columns) != names:
        frame.columns = names
    return frame


def to_numpy(result: Result) -> dict[str, Any]:
    """The rows that are left as an array for each column, masked where it has NULL. Raises errors.Error."""
    needed("numpy")
    arrays = _converted(result, lambda holder: holder.fetchnumpy(), None)
    return dict(zip(distinct(column.name for column in result.columns), arrays.values(), strict=True))


def to_polars(result: Result, batch_rows: int) -> Any:
    """The rows that are left as a DataFrame of polars. Raises errors.Error."""
    polars, table = needed("polars"), result.fetch_arrow_table(batch_rows)
    return polars.DataFrame(table.rename_columns(distinct(table.schema.names)))


def needed(package: str) -> ModuleType:
    """A package that duckraft does not bring along. Raises NotSupportedError if it is not installed."""
    try:
        return importlib.import_module(package)
    except ModuleNotFoundError as error:
        if error.name != package:
            raise
        raise NotSupportedError(
            f"{package} is not installed", hint=f"python -m pip install {package}"
        ) from None


def distinct(names: Iterable[str]) -> list[str]:
    """Names of columns with `_1`, `_2`, … behind those that were there before, in any case."""
    found: dict[str, str] = {}
    counts: dict[str, int] = {}
    for name in names:
        other = name
        while other.lower() in found:
            counts[name.lower()] = counts.get(name.lower(), 0) + 1
            other = f"{name}_{counts[name.lower()]}"
        found[other.lower()] = other
    return list(found.values())


def _converted(result: Result, convert: Callable[[_Holder], Any], count: int | None) -> Any:
    if count is None and result.waits_in_duckdb:
        return result.take_all(convert)
    table = result.fetch_arrow_table() if count is None else _some(result, count)
    table = _for_duckdb(table, result.columns)
    with converter() as connection:
        if (zone := zone_of(table.schema)) is not None:
            duck.execute(connection, f"SET SESSION TimeZone = {quote_string(zone)}")
        relation = duck.from_arrow(connection, table)
        typed = duck.cast_columns(relation, _casts(result.columns, relation.types), "")
        return duck.guarded(lambda: convert(typed))


def _some(result: Result, count: int) -> pa.Table:
    import pyarrow as pa

    schema, batches = result.fetch_record_batch().schema, []
    while count > 0 and (batch := next(result.batches(count), None)) is not None:
        batches.append(batch)
        count -= batch.num_rows
    return pa.Table.from_batches(batches, schema)


def _for_duckdb(table: pa.Table, columns: Sequence[Column]) -> pa.Table:
    """The same rows under names that differ, and with bits told from other bytes."""
    import pyarrow as pa

    bits = pa.opaque(pa.binary(), "bit", "DuckDB")
    arrays = [
        bits.wrap_array(array) if column.type == "BIT" and array.type == pa.binary() else array
        for column, array in zip(columns, table.columns, strict=True)
    ]
    return pa.table(arrays, names=[f"c{at}" for at in range(len(arrays))])


def _casts(columns: Sequence[Column], arrived: Sequence[Any]) -> list[str]:
    """The types that columns had before Arrow changed them; `""` where it has not.

    A BIT inside of another value stays the bytes in which it is kept, of which a cast would make other bits.
    """
    wanted = (_NESTED_BIT.sub(lambda part: part[1] or "BLOB", column.type) for column in columns)
    return ["" if kind == str(other) else kind for kind, other in zip(wanted, arrived, strict=True)]


def zone_of(fields: Iterable[pa.Field]) -> str | None:
    """The time zone of the session, as the first moment that has one tells it."""
    for field in fields:
        kind = field.type
        zone: str | None = getattr(kind, "tz", None) or zone_of(map(kind.field, range(kind.num_fields)))
        if zone:
            return zone
    return None
