"""A statement that is fed by a query is split, so that each part can run on the node with its data.

`INSERT … SELECT`, `CREATE TABLE … AS` and `COPY … FROM` a file become a query and a remainder that reads the query's
rows as the table `storage.rows.INPUT_ROWS`. A file is therefore read on the client's node, whichever node is the
primary.

`forwarding.py` runs the parts, and `row_shipping.py` sends the rows to the primary.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from ...access.roles import RELATION
from ...ddl.declared_types import copied_columns, origin_comment
from ...errors import ProgrammingError
from ...executor.catalog_names import catalog_names
from ...executor.privileges.uses import Name, uses_of_query
from ...lazy import dataclass
from ...parser.classify import StatementKind
from ...parser.mentions import references_in
from ...parser.parameters import parameters_in
from ...parser.references import Reference, ReferenceKind
from ...parser.statement import Statement
from ...types import Parameters, fold, quote_identifier
from ...wal.rows import INPUT_ROWS
from .collations import collations_of, with_collations

if TYPE_CHECKING:
    from ...executor.context import Context

ALL_ROWS = f"SELECT * FROM {quote_identifier(INPUT_ROWS)}"
"""This query replaces the original one in the remainder of a statement."""
_NODE_LOCAL_FUNCTIONS = re.compile(r"read_|parquet_|glob$|sniff_|duckdb_|pragma_")
"""This matches the names of table functions that read files or describe this node."""
_GIVEN_FUNCTIONS = re.compile(r"read_|parquet_scan$|unnest$|range$|generate_series$")
"""This matches the names of table functions whose rows come from files or from their arguments."""


@dataclass(frozen=True, slots=True)
class SplitStatement:
    """This is a statement split into a `query` and a `rest` that reads the query's rows as `INPUT_ROWS`."""

    query: str
    query_parameters: Parameters
    rest: str
    rest_parameters: Parameters


def split_off_query(context: Context, statement: Statement, parameters: Parameters) -> SplitStatement | None:
    """Split INSERT … SELECT, CREATE TABLE AS or COPY FROM into a query and a statement that stores its rows.

    Return None for any other statement. Raises errors.Error.
    """
    match statement.kind:
        case StatementKind.INSERT:
            found = _split_insert(statement.numbered)
        case StatementKind.CREATE_TABLE:
            found = _split_create_table(statement.numbered)
        case StatementKind.COPY_FROM:
            from ...dml.copy_from import as_insert

            found = as_insert(context.gateway, context.connections, statement.numbered, parameters, ALL_ROWS)
        case _:
            return None
    if found is None:
        return None
    query, rest = found
    return SplitStatement(query, parameters_in(query, parameters), rest, parameters_in(rest, parameters))


def storing_sql(context: Context, statement: Statement, split: SplitStatement) -> str:
    """Return the SQL that stores the rows of a statement whose source query is run separately.

    For CREATE TABLE AS, it restores the query's collations and declared types. Raises errors.Error.
    """
    if statement.kind is not StatementKind.CREATE_TABLE:
        return split.rest
    collations = collations_of(context, split.query, split.query_parameters)
    rows = with_collations(ALL_ROWS, collations)
    if any(column.declared for column in copied_columns(context.gateway, split.query)):
        rows = f"SELECT {origin_comment(split.query)} * FROM ({rows})"
    return split.rest.replace(ALL_ROWS, rows)


def reads_only_here(context: Context, query: str) -> bool:
    """Return whether a query reads this node's files, temporary or attached tables, and nothing replicated."""
    if catalog_names(context.gateway).may_advance(query):
        return False
    try:
        uses = uses_of_query(context.connections.gateway, query)
    except ProgrammingError:
        return False  # Running the query reports the error.
    if any(fold(call.name[-1]) in catalog_names(context.gateway).relations for call in uses.calls):
        return False
    if any(_is_shared(context, name) for name in uses.reads):
        return False
    reads_files = any(
        call.is_table and _NODE_LOCAL_FUNCTIONS.match(fold(call.name[-1])) for call in uses.calls
    )
    return reads_files or bool(uses.reads)


def reads_only_client_data(context: Context, query: str) -> bool:
    """Return whether a query that `reads_only_here` has only uploaded rows, data frames and files as its sources.

    Any other may still depend on the rows of tables, such as through a computed name or a system table.
    """
    found, temporaries = references_in(query), context.temporaries
    if found.computes_names or found.queries or temporaries.has_macros:
        return False
    known = temporaries.names | catalog_names(context.gateway).relations

    def is_given(reference: Reference) -> bool:
        name = fold(reference.name[-1])
        if reference.sort is not ReferenceKind.RELATION:
            return not reference.is_source or _GIVEN_FUNCTIONS.match(name) is not None
        is_file = "." in name and name not in known
        return len(reference.name) == 1 and (name == INPUT_ROWS or name in temporaries.frames or is_file)

    return all(map(is_given, found.names))


def reads_only_shared(context: Context, query: str) -> bool:
    """Return whether the primary can answer a query, because it has or can be sent all the data."""
    if context.temporaries.has_macros or context.gateway.has_foreign_functions:
        return False
    try:
        uses = uses_of_query(context.connections.gateway, query)
    except ProgrammingError:
        return False
    if any(call.is_table and _NODE_LOCAL_FUNCTIONS.match(fold(call.name[-1])) for call in uses.calls):
        return False
    return all(
        _is_shared(context, name) or (len(name) == 1 and fold(name[0]) in context.temporaries.names)
        for name in uses.reads
    )


def _is_shared(context: Context, name: Name) -> bool:
    """Return whether a name is a table or view of the replicated catalog, not temporary or attached."""
    gateway = context.gateway
    if (len(name) == 1 and fold(name[0]) in context.temporaries.names) or gateway.is_elsewhere(name):
        return False
    schema, last = gateway.schema_and_name(name)
    return (RELATION, fold(schema), fold(last)) in gateway.catalog.objects()


def _split_insert(statement: Statement) -> tuple[str, str] | None:
    """Split an INSERT into its query and an INSERT of the input rows, or return None for a VALUES list."""
    parts = statement.insert
    if parts is None or parts.is_values:
        return None
    name = ".".join(map(quote_identifier, parts.name))
    alias = "" if parts.alias is None else f" AS {quote_identifier(parts.alias)}"
    columns = "" if parts.columns is None else f" ({', '.join(map(quote_identifier, parts.columns))})"
    by_name = " BY NAME" if parts.by_name else ""
    return parts.query, f"{parts.verb} {name}{alias}{by_name}{columns} {ALL_ROWS} {parts.tail}"


def _split_create_table(statement: Statement) -> tuple[str, str] | None:
    """Split CREATE TABLE AS into its query and DDL over the input rows, or return None if it loads no rows."""
    text = statement.text
    parts = statement.create_table
    if parts.query is None or not parts.with_data:
        return None
    end = parts.query_start + len(parts.query)
    return parts.query, f"{text[: parts.query_start]}{ALL_ROWS}{text[end:]}"
