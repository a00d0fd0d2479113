"""A write with a long list of values runs as a short statement that reads them from Arrow."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from ..executor.context import Context
from ..gateway.connections.uploaded_rows import NO_BATCH
from ..gateway.results.result import Result
from ..parser.dml import parse_dml
from ..parser.fingerprint import number_parameters
from ..parser.insert import parse_insert
from ..parser.parameters import parameter_names
from ..parser.reader import Reader
from ..parser.statement import Statement
from ..parser.value_lists import LONG_INSERT_LENGTH, ValueList, find_value_list
from ..types import Column, Parameters, fold, quote_identifier
from ..wal.rows import INPUT_ROWS
from .insert_batches import target_of
from .listed_columns import DoubtfulError, ListedColumn, as_array, listed_columns
from .uploaded_rows import with_uploaded_rows

if TYPE_CHECKING:
    import pyarrow as pa

Run = Callable[[Statement, Parameters], Result]


def run_listed(context: Context, sql: str, parameters: Parameters, run: Run) -> Result | None:
    """Run a write with a long list by calling `run` with its short form, or return None. Raises errors.Error."""
    listed = find_value_list(sql)
    return None if listed is None else run_without_list(context, sql, listed, parameters, run)


def run_without_list(
    context: Context, sql: str, listed: ValueList, parameters: Parameters, run: Run
) -> Result | None:
    """Do what `run_listed` does, for a given list of any length."""
    if (given := listed_parameters(sql, listed, parameters)) is None:
        return None
    context.execution.value_list = listed
    head, tail = sql[: listed.start], sql[listed.end :]
    try:
        targets = list_targets(context, listed, head, tail)
        columns = listed_columns(listed, targets, given)
        arrays = [None if column.texts is None else as_array(column.texts) for column in columns]
    except DoubtfulError:
        return None
    rest = None if given else parameters or None
    return run_short_form(
        context, listed, (head, tail), columns, arrays, lambda short: run(Statement(short), rest)
    )


def listed_parameters(sql: str, listed: ValueList, parameters: Parameters) -> Sequence[Any] | None:
    """Return the parameters if they all belong to a statement's list, () if none does, and otherwise None."""
    if isinstance(parameters, Mapping):
        return None
    if not (parameters and listed.has_parameters):
        return ()
    return (
        None
        if parameter_names(number_parameters(f"{sql[: listed.start]}\n{sql[listed.end :]}"))
        else parameters
    )


def run_short_form(
    context: Context,
    listed: ValueList,
    around: tuple[str, str],
    columns: Sequence[ListedColumn],
    arrays: Sequence[pa.Array | None],
    run: Callable[[str], Result],
    cast: Callable[[str, str], str] = "CAST({} AS {})".format,
) -> Result | None:
    """Call `run` with a statement that reads `arrays` between the texts `around` its list. Raises errors.Error.

    DuckDB's path locks fewer rows for the original, so the result is None unless the short form is a change batch. An
    INSERT that is too long for DuckDB's parser always runs in its short form. `cast` converts a column to a type.
    """
    import pyarrow as pa

    is_short = listed.end - listed.start < LONG_INSERT_LENGTH
    is_optional = is_short or listed.keyword != "VALUES" or columns[0].target is None
    present = {f"c{at}": array for at, array in enumerate(arrays) if array is not None}
    if not present or context.connections.uploaded_rows is not None or context.temporaries.has_macros:
        return None
    selected = ", ".join(
        f"{cast(f'c{at}', column.type) if f'c{at}' in present else 'now()'} AS col{at}"
        for at, column in enumerate(columns)
    )
    head = around[0].rstrip()[: -len("VALUES") if listed.keyword == "VALUES" else None]
    short = f"{head}SELECT {selected} FROM {quote_identifier(INPUT_ROWS)} {around[1]}"
    rows = pa.record_batch(present)
    result = with_uploaded_rows(context, rows, partial(run, short), is_optional=is_optional)
    return None if result.tag == NO_BATCH else result


def unless_optional(context: Context) -> Result | None:
    """Return the result with the tag `NO_BATCH` if the running statement was meant only to be a change batch."""
    uploaded = context.connections.uploaded_rows
    return Result((), NO_BATCH) if uploaded is not None and uploaded.is_optional else None


def list_targets(context: Context, listed: ValueList, head: str, tail: str) -> Sequence[Column | None]:
    """Return the column that each column of a list is written to or compared with, or None if it is a relation's.

    `head` and `tail` surround the list. Raises DoubtfulError.
    """
    width = len(listed.cells)
    if listed.is_relation:
        return [None] * width
    if listed.keyword == "VALUES":
        parts = parse_insert(f"{head}(NULL) {tail}")
        target = (
            target_of(context, parts) if parts is not None and parts.is_values and not parts.by_name else None
        )
        if target is None or len(target.columns) != width:
            raise DoubtfulError
        return target.columns
    return _compared_key_columns(context, head, tail, width)


def _compared_key_columns(context: Context, head: str, tail: str, width: int) -> list[Column]:
    """Return the columns that IN compares with a list, if they belong to a key of the target. Raises DoubtfulError."""
    from .keys.row_keys import row_keys  # Imported lazily: a database opens faster without it.

    change, reader = parse_dml(f"{head}NULL{tail}"), Reader(head)
    table = (
        None if change is None or change.source is not None else context.gateway.find_placed(change.target)
    )
    # Inside a subquery, a name may mean a column of another type.
    has_query = any(
        reader.word(at) == "SELECT" or (reader.word(at) == "FROM" and reader.symbol(at - 1) == "(")
        for at in range(1, reader.end)
    )
    if table is None or not table.shard_key or has_query:
        raise DoubtfulError
    # The planner of batches rejects the statement unless these are the columns that IN compares.
    end = reader.end - 2 - (width > 1)
    listed = [reader.lexemes[at] for at in range(end) if reader.symbol(at + 1) == "," or at == end - 1]
    names = [fold(lexeme.identifier) for lexeme in listed[-width:]]
    keyed = {fold(name) for key in row_keys(context.gateway, table).local for name in key.columns}
    known = {fold(column.name): column for column in table.columns if fold(column.name) in keyed}
    if len(names) != width or not known.keys() >= {*names}:
        raise DoubtfulError
    return [known[name] for name in names]
