"""Values from sequences for new rows of tables over groups.

Sequences are of the database that has the catalog, and only its primary draws from them. So the values are asked for
by queries, which find their way there, before any row leaves for a group: they may decide on which.
Promises: no other node than the primary draws; what would is refused.
Leaves to others: the rows (`inserting.py`), that no value is given twice (`gateway/sequence_blocks.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from ....errors import NotSupportedError
from ....gateway.connections.transport import arrived, leaving
from ....sql.lexer import Kind
from ....sql.parameters import parameters_in
from ....sql.reader import Reader
from ....sql.sequences import draws
from ....storage import duck
from ....storage.arriving import arriving
from ....types import Column, Parameters, quote_identifier, quote_string
from ..connections.home import is_primary
from .feeding import answer

if TYPE_CHECKING:
    from ....sql.insert import InsertParts
    from ...changing.columns import Described, Insertable
    from ...context import Context
    from .loading import GroupLoad

_ROWS, _NUMBERS, _ARRIVING = "temp.__duckraft_rows", "temp.__duckraft_numbers", "duckraft arriving"
_Drawn = tuple[str, str]
"""An expression that draws, and the type of the column that gets its value."""


def check_may_draw(context: Context, sql: str) -> None:
    """Refuse a text that is about to run on this node, if it would draw from a sequence and this is no primary."""
    if not is_primary(context) and context.at_primary.destinations.draws(context, sql):
        raise NotSupportedError(
            "this statement about tables over groups cannot draw from a sequence on a node that is not the primary",
            hint="Ask for the value before: SELECT nextval('name') works on every node. So do defaults.",
        )


def left_to_sequences(described: Described, named: Sequence[str] | None) -> list[Insertable]:
    """The columns beside those named whose defaults draw. named: None for all."""
    if named is None:
        return []
    folded = {name.lower() for name in named}
    return [one for one in described.insertable if _draws(one) and one.column.name.lower() not in folded]


def _draws(column: Insertable) -> bool:
    return column.default is not None and draws(column.default)


def with_values(context: Context, described: Described, parts: InsertParts, text: str) -> str:
    """An INSERT of VALUES with literals in the place of what draws, and for the columns that it leaves to sequences.

    text: with numbered parameters. Raises errors.Error.
    """
    if not draws(parts.body) and not any(map(_draws, described.insertable)):
        return text
    reader = Reader(parts.body)
    at = reader.find(0, "VALUES") or 0
    is_default = reader.word(at - 1) == "DEFAULT"
    named = () if is_default else parts.columns
    omitted = left_to_sequences(described, named)
    known = {one.column.name.lower(): one for one in described.insertable}
    columns = described.insertable if named is None else [known.get(name.lower()) for name in named]
    listed = [[]] if is_default else _listed_rows(reader, at + 1)
    if listed is None or parts.by_name or any(len(row) != len(columns) for row in listed):
        check_may_draw(context, " ".join(one.default or "" for one in described.insertable))
        return text  # Most likely it is wrong, and DuckDB tells how.
    rows = [
        [
            *(_item(reader, span, column) for span, column in zip(row, columns, strict=True)),
            *map(_default, omitted),
        ]
        for row in listed
    ]
    counts = Counter(item for row in rows for item in row if not isinstance(item, str))
    if not counts:
        return text
    literals = {drawn: _literals(context, drawn, count) for drawn, count in counts.items()}
    values = (
        ", ".join(item if isinstance(item, str) else next(literals[item]) for item in row) for row in rows
    )
    body = f"VALUES ({'), ('.join(values)})"
    if named is not None:
        body = f"({', '.join(map(quote_identifier, [*named, *(one.column.name for one in omitted)]))}) {body}"
    return f"{text[: parts.body_start]} {body}{text[parts.body_start + len(parts.body) :]}"


def _listed_rows(reader: Reader, start: int) -> list[list[tuple[int, int]]] | None:
    """The spans of the values of each row; None if there is anything but rows."""
    spans = reader.listed(start, reader.end)
    if any(reader.symbol(first) != "(" or reader.closing(first) != last - 1 for first, last in spans):
        return None
    return [reader.listed(first + 1, last - 1) for first, last in spans]


def _item(reader: Reader, span: tuple[int, int], column: Insertable | None) -> str | _Drawn:
    """A value of a row as it is written, or what is to be drawn for it."""
    piece = reader.piece(*span)
    written = "" if piece is None else piece.text
    if column is None:
        return written
    if written.upper() == "DEFAULT":
        return _default(column) if _draws(column) else written
    has_parameters = any(lexeme.kind is Kind.PARAMETER for lexeme in reader.lexemes[slice(*span)])
    is_call = any(lexeme.kind is Kind.WORD and draws(lexeme.text) for lexeme in reader.lexemes[slice(*span)])
    return (written, column.column.type) if is_call and not has_parameters else written


def _default(column: Insertable) -> _Drawn:
    return column.default or "NULL", column.column.type


def _literals(context: Context, drawn: _Drawn, count: int) -> Iterator[str]:
    """So many values of an expression. Raises errors.Error."""
    expression, kind = drawn
    query = f"SELECT CAST(CAST(({expression}) AS {kind}) AS VARCHAR) FROM range({count})"
    with closing(answer(context, query, None)) as result:
        texts = result.fetch_arrow_table().column(0).to_pylist()
    # A bare number tells the group of its row at once.
    is_number = kind.endswith(("INT", "INTEGER"))
    return iter(
        "NULL" if text is None else text if is_number else f"CAST({quote_string(text)} AS {kind})"
        for text in texts
    )


def without_defaults(described: Described, omitted: Sequence[Insertable]) -> Described:
    """The same columns, of which these have no default: `numbered` brings their values."""
    columns = tuple(replace(one, default=None) if one in omitted else one for one in described.insertable)
    return replace(described, insertable=columns)


@contextmanager
def numbered(context: Context, job: GroupLoad, omitted: Sequence[Insertable]) -> Iterator[GroupLoad]:
    """The same rows with the defaults of these columns. They are kept here meanwhile, to be counted."""
    if not omitted:
        yield job
        return
    connection, drawn = context.connections.gateway, [one.column for one in omitted]
    given = [column for column in job.columns if column not in drawn]
    query = f"SELECT {', '.join(quote_identifier(column.name) for column in given)} FROM ({job.query}\n)"
    with ExitStack() as made:
        for table in (_ROWS, _NUMBERS):
            made.callback(duck.drop_table, connection, table)
        if job.is_here:
            duck.execute(
                connection, f"CREATE TEMP TABLE {_ROWS} AS {query}", parameters_in(query, job.parameters)
            )
        else:
            _keep(context, _ROWS, given, query, job.parameters)
        ((count,),) = duck.rows(connection, f"SELECT count(*) FROM {_ROWS}")
        defaults = (
            f"CAST(({one.default}) AS {one.column.type}) AS {quote_identifier(one.column.name)}"
            for one in omitted
        )
        _keep(context, _NUMBERS, drawn, f"SELECT {', '.join(defaults)} FROM range({count})", None)
        both = f"SELECT * FROM {_ROWS} POSITIONAL JOIN {_NUMBERS}"
        yield replace(job, columns=[*given, *drawn], query=both, is_here=True)


def _keep(
    context: Context, table: str, columns: Sequence[Column], query: str, parameters: Parameters
) -> None:
    """Make a temporary table of the rows of a query, wherever that runs. Raises errors.Error."""
    connection = context.connections.gateway
    result = answer(context, f"SELECT {leaving(columns)} FROM ({query})", parameters_in(query, parameters))
    with (
        closing(result),
        result.fetch_record_batch() as rows,
        arriving(connection, _ARRIVING, rows.schema, rows),
    ):
        source = f"SELECT {arrived(columns, {})} FROM {quote_identifier(_ARRIVING)}"
        duck.execute(connection, f"CREATE TEMP TABLE {table} AS {source}")
