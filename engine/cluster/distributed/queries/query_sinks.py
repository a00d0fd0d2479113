"""Query sinks store the rows of a distributed query for INSERT … SELECT, CREATE TABLE … AS and COPY … TO.

`forwarding/source_queries.py` splits the statement into its query and the rest. Both may need the session's connection,
so the query's rows are buffered until the rest reads them as the table `storage.rows.INPUT_ROWS`. Large results spill
to disk, which bounds memory.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from functools import partial

from ....dml.uploaded_rows import with_uploaded_rows
from ....errors import InternalError
from ....executor.context import Context
from ....gateway.connections.transport import decoding_list, select_lists
from ....gateway.connections.unions import has_union
from ....gateway.results.query_start import exact_arrow
from ....gateway.results.result import Result
from ....gateway.results.row_source import BATCH_ROWS
from ....gateway.shards.aggregate_states import has_states
from ....parser.classify import StatementKind
from ....parser.parameters import parameters_in
from ....parser.statement import Statement
from ....types import Parameters, fold, quote_identifier
from ....wal.rows import INPUT_ROWS
from ...forwarding.source_queries import ALL_ROWS, SplitStatement, split_off_query, storing_sql


def run_with_buffered_query(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run INSERT, CREATE TABLE AS or COPY TO by buffering its distributed query's rows and then writing them.

    Raises errors.Error.
    """
    is_copy = statement.kind is StatementKind.COPY_TO
    split = _split_copy(statement, parameters) if is_copy else split_off_query(context, statement, parameters)
    if split is None:
        raise InternalError(f"{statement.kind.value.upper()} reads distributed tables but has no query")
    arriving, result = buffer_query(
        context, split.query, split.query_parameters, context.with_format(exact_arrow).run
    )
    with closing(result), result.fetch_record_batch() as rows:
        source = f"SELECT {arriving} FROM {quote_identifier(INPUT_ROWS)}"
        rest = storing_sql(context, statement, split).replace(ALL_ROWS, source)
        return with_uploaded_rows(context, rows, partial(context.run, rest, split.rest_parameters))


def _split_copy(statement: Statement, parameters: Parameters) -> SplitStatement | None:
    """Split COPY … TO into its query and a COPY of that query's rows. Return None if it cannot be parsed."""
    parts = statement.numbered.copy_to
    if parts is None:
        return None
    rest = f"COPY ({ALL_ROWS}) {parts.rest}"
    return SplitStatement(
        parts.query, parameters_in(parts.query, parameters), rest, parameters_in(rest, parameters)
    )


def buffer_query(
    context: Context, query: str, parameters: Parameters, run: Callable[[str, Parameters], Result]
) -> tuple[str, Result]:
    """Run a query, and return a select list that restores its columns together with its rows in transfer format.

    Column names are made unique. `run` must produce exact Arrow. The rows are buffered, and no longer need a
    connection. Raises errors.Error.
    """
    with context.binder.given(parameters) as binder:
        columns = binder.describe(query) or ()  # Running the query reports any error.
        are_distinct = len({fold(column.name) for column in columns}) == len(columns)
        if not are_distinct:
            columns = binder.describe(f"SELECT * FROM ({query}\n)") or ()
    listed = ""
    if columns and (
        not are_distinct or has_states(columns) or any(has_union(column.type) for column in columns)
    ):
        with context.connections.probe_connection() as connection:
            out, listed = select_lists(connection, query, columns, parameters)
        query = f"SELECT {out} FROM ({query}\n)"
    result = run(query, parameters)
    if not result.keep(BATCH_ROWS):
        result.move(context.gateway.scratch.path)
    result.check()
    return listed or decoding_list(result.columns, {}), result
