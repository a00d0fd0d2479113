"""Long `INSERT … VALUES` of literals: their rows go the way of those of a query, without DuckDB's parser.

Leaves to others: which lists can be read (`parser/literal_rows.py`), and all other inserts.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING

from ...gateway.columns import insertable_columns
from ...gateway.results.result import Result
from ...parser.insert import parse_insert
from ...parser.literal_rows import LONG, Listed, first_row
from ...storage.rows import HANDED_IN
from ...types import quote_identifier
from ..context import Context
from . import temporary
from .uploaded_rows import handed_in

if TYPE_CHECKING:
    import pyarrow as pa

SHORTEST_TEXT = LONG
_BATCH_ROWS = 16_384


def run_listed(
    context: Context, sql: str, check: Callable[[str], object], run: Callable[[str], Result]
) -> Result | None:
    """Run an INSERT of many literals; None if it is none.

    check: raises errors.Error if the client may not run an INSERT of this kind, of which it is given a short one. run:
    runs one of a query's rows.
    """
    begin = first_row(sql)
    if begin is None:
        return None
    head = sql[:begin]
    short = f"{head}(NULL)"
    parts = parse_insert(short)
    if parts is None or not parts.is_values or parts.body[-6:] != "(NULL)" or parts.verb != "INSERT INTO":
        return None
    if parts.prefix or parts.alias or parts.by_name or parts.tail:
        return None
    table = context.gateway.find_placed(parts.name)
    if table is None or (context.temporaries and temporary.hides(context, short)):
        return None
    columns = {one.column.name.lower(): one.column for one in insertable_columns(context.gateway, table)}
    names = [name.lower() for name in parts.columns or columns]
    if len({*names}) != len(names) or not columns.keys() >= {*names}:
        return None
    given = [columns[name] for name in names]
    listed = Listed(sql, begin, tuple(column.type for column in given))
    if not listed.is_certain():
        return None
    check(f"{head}({', '.join(['NULL'] * len(given))})")
    from .point.execution import run_point  # Late: it needs sqlglot.

    if (result := run_point(context, sql, None)) is not None:
        return result
    values = ", ".join(
        f"CAST({_text(f'c{at}', listed, column.type)} AS {column.type})" for at, column in enumerate(given)
    )
    target = ".".join(map(quote_identifier, parts.name))
    into = f"{target} ({', '.join(quote_identifier(column.name) for column in given)})"
    text = f"INSERT INTO {into} SELECT {values} FROM {quote_identifier(HANDED_IN)}"
    return handed_in(context, _reader(listed), partial(run, text))


def _text(name: str, listed: Listed, type_: str) -> str:
    """The SQL of a literal's text."""
    return f"replace({name}, '''''', '''')" if listed.has_quotes and type_ == "VARCHAR" else name


def _reader(listed: Listed) -> pa.RecordBatchReader:
    import pyarrow as pa

    schema = pa.schema([(f"c{at}", pa.string()) for at in range(len(listed.types))])

    def batches() -> Iterator[pa.RecordBatch]:
        for rows in listed.rows(_BATCH_ROWS):
            columns = [pa.array(column, pa.string()) for column in zip(*rows, strict=True)]
            yield pa.RecordBatch.from_arrays(columns, schema=schema)

    return pa.RecordBatchReader.from_batches(schema, batches())
