"""Values from sequences for new rows of tables over groups.

Sequences are of the database that has the catalog, and only its primary draws from them. So the values are asked for
by queries, which find their way there, before any row leaves for a group: they may decide on which.
Promises: no other node than the primary draws; what would is refused.
Leaves to others: the rows (`inserting.py`), that no value is given twice (`gateway/sequence_blocks.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ....errors import NotSupportedError
from ....gateway.connections.transport import arrived, leaving
from ....sql.parameters import parameters_in
from ....sql.sequences import draws
from ....storage import duck
from ....storage.arriving import arriving
from ....types import Column, Parameters, quote_identifier
from ...changing.drawn_values import left_to_sequences, listed
from ..connections.home import is_primary
from .feeding import answer

if TYPE_CHECKING:
    from ....sql.insert import InsertParts
    from ...changing.columns import Described, Insertable
    from ...context import Context
    from .loading import GroupLoad

_ROWS, _NUMBERS, _ARRIVING = "temp.__duckraft_rows", "temp.__duckraft_numbers", "duckraft arriving"


def check_may_draw(context: Context, sql: str) -> None:
    """Refuse a text that is about to run on this node, if it would draw from a sequence and this is no primary."""
    if not is_primary(context) and context.at_primary.destinations.draws(context, sql):
        raise NotSupportedError(
            "cannot allocate sequence values in this statement on distributed tables because this node is "
            "not the primary",
            hint="Use a column default, or fetch the value first with SELECT nextval('name'). Both work on every "
            "node.",
        )


def with_values(context: Context, described: Described, parts: InsertParts, text: str) -> str:
    """An INSERT of VALUES with literals in the place of what draws, and for the columns that it leaves to sequences.

    text: with numbered parameters. Raises errors.Error.
    """
    if not draws(parts.body) and not left_to_sequences(described, ()):
        return text
    found = listed(described, parts)
    if found is None:
        check_may_draw(context, " ".join(one.default or "" for one in described.insertable))
        return text  # Most likely it is wrong, and DuckDB tells how.
    return found.written(parts, text, partial(_column, context))


def _column(context: Context, query: str) -> list[str | None]:
    with closing(answer(context, query, None)) as result:
        return list(result.fetch_arrow_table().column(0).to_pylist())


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
