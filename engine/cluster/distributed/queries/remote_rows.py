"""Rows of distributed tables are fetched for statements that run on the coordinator's own DuckDB connection.

The query of an INSERT, and each subquery that can run by itself, runs first as a distributed query:

    UPDATE local SET v = (SELECT max(a) FROM d)    becomes    UPDATE local SET v = (SELECT * FROM temp."duckraft …")

For a relation that is joined to the target, or correlated with it, the matching rows are fetched. None of this applies
to UPDATE, DELETE and MERGE of a distributed table, which are one distributed query.

Memory is bounded, rows keep their collations, and all temporary tables are dropped.
"""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, nullcontext
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from sqlglot import exp

from ....adapter import duck
from ....adapter.composed_sql import ComposedSql, at_position, check, numbered_from
from ....adapter.input_stream import registered_stream
from ....dml.input_rows import typed_rows
from ....dml.volatility import volatile_call
from ....errors import Error, ProgrammingError
from ....executor.queries.row_numbers import with_rowids
from ....gateway.connections.row_transfer import create_table_like
from ....gateway.introspection.table_inspection import inspection_sql
from ....gateway.results.query_start import WantsArrow, exact_arrow
from ....gateway.results.row_source import BATCH_ROWS
from ....gateway.schema.user_types import inline_user_types
from ....gateway.shards.names import user_table
from ....gateway.shards.stub_tables import stub_name
from ....parser.classify import StatementKind
from ....parser.dml import Match, parse_dml
from ....parser.insert import parse_insert
from ....parser.lexer import significant
from ....parser.mentions import references_in
from ....parser.names import name_at
from ....parser.parameters import check_parameters, parameters_in
from ....parser.reader import Reader
from ....parser.references import BEGINS_QUERY, ReferenceKind
from ....parser.statement import Statement
from ....planner.analysis import analyse
from ....planner.gather import mentioned_names, needed_columns
from ....planner.rowids import with_table_rowids
from ....planner.target_keys import member_condition, semi_join_filters
from ....types import Parameters, quote_identifier, quote_string
from ....wal.rows import ROWS_NAME
from ...forwarding.collations import collations_of, with_collations
from ..connections.metadata_group import is_primary
from ..names.named_tables import called_macro, read_by_query
from ..transactions.consistent_snapshots import one_snapshot
from ..transactions.local_tables import local_tables_in
from .query_execution import run_query
from .query_sinks import buffer_query

if TYPE_CHECKING:
    from ....catalog.objects import Table
    from ....executor.context import Context
    from ....gateway.results.result import Result


def is_remote(context: Context, text: str, target: Table | None = None) -> bool:
    """Return whether SQL reads rows that must be fetched before a write can use them on this node.

    These are rows of distributed tables. If `target` is distributed, other tables count too, on a replica or after the
    transaction has written here.
    """
    if read_by_query(context, text):
        return True
    if target is None or not target.is_distributed:
        return False
    is_current = is_primary(context) and not context.connections.transactions.writers()
    return not is_current and bool(local_tables_in(context, text))


def needs_remote_rows(context: Context, statement: Statement, target: Table | None) -> bool:
    """Return whether DML reads rows of other nodes that must be fetched to the coordinator before it runs."""
    if not context.gateway.catalog.grouped or statement.kind in (
        StatementKind.TRUNCATE,
        StatementKind.COPY_FROM,
    ):
        return False
    if target is None or not target.is_distributed:
        return is_remote(context, statement.text)
    parts = statement.insert if statement.kind is StatementKind.INSERT else None
    if parts is None or (
        parts.is_values and not _subqueries(parts.body) and not called_macro(context, parts.body)
    ):
        return False
    return is_remote(context, parts.query, target)


def run_nested_query(
    context: Context, sql: str, parameters: Parameters, wants: WantsArrow | None = None
) -> Result:
    """Run a query for the running statement, whose privileges cover it, on the primaries. Raises errors.Error."""
    sessions, execution = context.nodes.in_groups(), context.execution
    text = inline_user_types(context.gateway, sql)
    tables = read_by_query(context, text) or sessions.planned.tables[:1]
    sessions.planned.add(tables)
    before = sessions.reads_to_write, execution.plan, execution.tier
    sessions.reads_to_write = True
    try:
        return run_query(context.with_format(wants), sessions, tables, text, parameters)
    finally:
        sessions.reads_to_write, execution.plan, execution.tier = before


@contextmanager
def fetched(context: Context, query: str, parameters: Parameters) -> Iterator[str]:
    """Run a distributed query, buffer its rows, and yield a SELECT that reads them once in this node's DuckDB.

    `parameters` are those of the whole statement. Raises errors.Error.
    """
    run, name = partial(run_nested_query, context, wants=exact_arrow), _new_name()
    listed, result = buffer_query(context, query, parameters_in(query, parameters), run)
    with (
        closing(result),
        result.fetch_record_batch() as rows,
        registered_stream(context.connections.gateway, name, rows.schema, rows),
    ):
        yield f"SELECT {listed} FROM {quote_identifier(name)}"


def run_listing(context: Context, sql: str, parameters: Parameters) -> Result | None:
    """Run a query about the schema or storage of tables, or return None for other SQL. Raises errors.Error."""
    connection = context.connections.gateway

    def fetch(table: Table, call: str) -> str:
        name = f"temp.{quote_identifier(_new_name())}"
        stack.callback(duck.drop_table, connection, name)
        create_table_like(
            connection, name, f"FROM {call.partition('(')[0]}({quote_string(stub_name(table))})"
        )
        for group in table.groups[: len(table.placements)]:
            with closing(context.nodes.in_groups().execute(group, f"FROM {call}", arrow=exact_arrow)) as part:
                rows = part.fetch_record_batch()
                with registered_stream(connection, ROWS_NAME, rows.schema, rows):
                    duck.execute(connection, f"INSERT INTO {name} FROM {ROWS_NAME}")
        return name

    with ExitStack() as stack:
        if (text := inspection_sql(context.gateway, sql, fetch)) is None:
            return None
        result = run_nested_query(context, text, parameters, context.call.wants_arrow)
        if not result.keep(BATCH_ROWS):
            result.move(context.gateway.scratch.path)
        return result


@contextmanager
def localized(
    context: Context, statement: Statement, parameters: Parameters, target: Table | None
) -> Iterator[str]:
    """Fetch a statement's remote rows, and yield its SQL over them, with numbered parameters. Raises errors.Error."""
    text = statement.numbered.text
    check_parameters(text, parameters)
    with _error_position(context, statement, parameters), ExitStack() as stack, at_position(None):
        rewrite = _Rewrite(context, stack, parameters, target)
        tables = () if _is_one_query(statement.kind, text) else read_by_query(context, text)
        with (
            one_snapshot(context, sorted({group for distributed in tables for group in distributed.groups}))
            if tables
            else nullcontext()
        ):
            if statement.kind is StatementKind.INSERT:
                text = rewrite.source(text)
            if target is None or not target.is_distributed:
                text = rewrite.tables(rewrite.subqueries(rewrite.joined(rewrite.numbered(text))))
        yield text


def _is_one_query(kind: StatementKind, text: str) -> bool:
    """Return whether a statement is an INSERT that has no subquery after its source query."""
    parts = parse_insert(text) if kind is StatementKind.INSERT else None
    return parts is not None and not _subqueries(parts.tail)


@contextmanager
def _error_position(context: Context, statement: Statement, parameters: Parameters) -> Iterator[None]:
    """Restore the position of an error in an INSERT's query, if binding the user's text raises the same error.

    Binding may also fail for a valid query: DuckDB reads the table to find the columns of a PIVOT.
    """
    try:
        yield
    except ProgrammingError as error:
        parts = statement.numbered.insert
        if parts is None or parts.is_values or parts.prefix:
            raise
        query = ComposedSql(((parts.query, parts.body_start + parts.body.rindex(parts.query)),))
        try:
            with numbered_from(statement.text):
                check(context.connections.gateway, query, parameters)
        except Error as located:
            if located.message == error.message:
                raise located from None
        raise


class _Rewrite:
    """This class replaces the parts of a statement that read remote rows. Closing `stack` releases the fetched rows."""

    def __init__(
        self, context: Context, stack: ExitStack, parameters: Parameters, target: Table | None
    ) -> None:
        self._context = context
        self._stack = stack
        self._parameters = parameters
        self._target = target

    def numbered(self, text: str) -> str:
        """Return SQL in which each distributed table whose `rowid` is used is a subquery that selects it.

        A fetched copy of the table would have row ids of its own.
        """
        if "rowid" not in text.lower():
            return text
        context, placed = self._context, self._context.gateway.placed
        remote = replace(placed, tables={key: placed.tables[key] for key in placed.grouped})
        return with_table_rowids(
            text, remote, context.connections.transactions.numbered, context.temporaries.names
        )

    def source(self, text: str) -> str:
        """Fetch the rows of an INSERT's query if it is remote, and return the INSERT rewritten to read them."""
        context, parts = self._context, parse_insert(text)
        if parts is None or not is_remote(context, parts.query, self._target):
            return text
        query, end = parts.query, parts.body_start + len(parts.body)
        if parts.is_values and (rows := typed_rows(context.gateway, parts)) is not None:
            query = parts.prefix + " UNION ALL ".join(
                f"SELECT {at} AS n, {row}" for at, row in enumerate(rows)
            )
            query = f"SELECT * EXCLUDE (n) FROM ({query}) ORDER BY n ASC"
        source = self._stack.enter_context(fetched(context, with_rowids(context, query), self._parameters))
        listed = "" if parts.columns is None else f"({', '.join(map(quote_identifier, parts.columns))})"
        start = 0 if _subqueries(parts.tail) else len(parts.prefix)
        return f"{text[start : parts.body_start]} {'BY NAME' * parts.by_name} {listed} {source} {text[end:]}"

    def subqueries(self, text: str) -> str:
        """Return the SQL with its outermost self-contained remote subqueries replaced by fetched copies."""
        tables = _relation_starts(text)
        placed = self._context.gateway.placed
        analysis = None if self._target is None or self._context.call.is_secured else analyse(text, placed)
        for start, end in reversed(_subqueries(text)):
            query = text[start:end]
            is_closed = all(start + at in tables for at in _relation_starts(query))
            if is_closed and is_remote(self._context, query) and self._binds(query):
                with self._context.binder.given(self._parameters) as binder:
                    is_member = analysis and member_condition(analysis, placed, binder, start, end, "v")
                if is_member:
                    query = f"SELECT DISTINCT * FROM ({query}\n) AS members(v) WHERE {is_member}"
                text = f"{text[:start]}SELECT * FROM {self._stored(query)}{text[end:]}"
        return text

    def tables(self, text: str) -> str:
        """Return the SQL with its remaining distributed tables, and views of them, replaced by fetched copies."""
        context, stored = self._context, dict[str, str]()
        analysis = analyse(text, context.gateway.placed, must=True) if is_remote(context, text) else None
        if analysis is None:
            return text
        nodes = {
            node.parts[0].meta.get("start"): node for node in analysis.root.find_all(exp.Table) if node.parts
        }
        with context.binder.given(self._parameters) as binder:
            # Finding the needed rows would evaluate the user's conditions for hidden ones.
            rows = (
                {}
                if context.call.is_secured
                else semi_join_filters(analysis, context.gateway.placed, binder, context.temporaries.names)
            )
        names = mentioned_names(analysis)
        needed = {
            ref.start: f"SELECT {needed_columns(ref.table, names)} FROM {user_table(ref.table)} WHERE {condition}"
            for ref, condition in rows.items()
        }
        for reference in reversed(references_in(text).names):
            query = f"SELECT * FROM {text[reference.start : reference.end]}"
            if (
                reference.sort is ReferenceKind.RELATION
                and reference.start in nodes
                and is_remote(context, query)
            ):
                query = needed.get(reference.start, query)
                if query not in stored:
                    stored[query] = self._stored(query)
                alias = "" if nodes[reference.start].alias else f" AS {quote_identifier(reference.name[-1])}"
                text = f"{text[: reference.start]}{stored[query]}{alias}{text[reference.end :]}"
        return text

    def joined(self, text: str) -> str:
        """Return DML with the one remote relation that it joins replaced by a copy of its matching rows.

        The text is unchanged if the write needs the other rows too, or its condition cannot be evaluated twice.
        """
        context, parts = self._context, parse_dml(text)
        if parts is None or parts.source is None or parts.source.offset is None or parts.condition is None:
            return text
        source, condition, alias = parts.source.text, parts.condition.text, _alias_of(parts.source.text)
        if alias is None or any(clause.match is Match.BY_TARGET for clause in parts.clauses):
            return text
        if (
            "rowid" in text.lower()
            or context.call.is_secured
            or volatile_call(significant(parts.prefix.text + condition))
            or called_macro(context, condition)
        ):
            return text  # The condition is evaluated twice.
        schema = "" if parts.target[1:] else "main."  # A CTE may have the target's name.
        name = schema + text[parts.target_start : parts.target_end]
        target = f"{name} AS {quote_identifier(parts.alias or parts.target[-1])}"
        query = f"{parts.prefix.text}SELECT * FROM {source} WHERE EXISTS (FROM {target} WHERE {condition}\n)"
        if not is_remote(context, f"FROM {source}") or not self._binds(query):
            return text
        start = parts.source.offset
        return f"{text[:start]}{self._stored(query)} AS {alias}{text[start + len(source) :]}"

    def _binds(self, query: str) -> bool:
        """Return whether DuckDB can bind a query on its own, without the statement around it."""
        with self._context.binder.given(self._parameters) as binder:
            return binder.describe(query) is not None

    def _stored(self, query: str) -> str:
        """Store a query's rows in a temporary table, and return its name."""
        context, name = self._context, f"temp.{quote_identifier(_new_name())}"
        connection = context.connections.gateway
        collations = collations_of(context, query, parameters_in(query, self._parameters))
        self._stack.callback(duck.drop_table, connection, name)
        with fetched(context, with_rowids(context, query), self._parameters) as rows:
            duck.execute(connection, f"CREATE TEMP TABLE {name} AS {with_collations(rows, collations)}")
        return name


def _alias_of(source: str) -> str | None:
    """Return the name of the only relation in a FROM clause, or None if it has no name or there are several."""
    reader = Reader(source)
    _, at = name_at(reader.lexemes, 0) or ((), 0)
    if reader.symbol(at) == "(":
        at = (reader.closing(at) or 0) + 1
    at += reader.word(at) == "AS"
    return reader.lexemes[-1].text if reader.end - at <= 1 and not reader.symbol(reader.end - 1) else None


def _subqueries(text: str) -> list[tuple[int, int]]:
    """Return the spans of the outermost parenthesized queries."""
    reader, spans, index = Reader(text), [], 0
    while index < reader.end:
        closing_at = reader.closing(index) if reader.symbol(index) == "(" else None
        if closing_at is not None and reader.word(index + 1) in BEGINS_QUERY:
            spans.append((reader.lexemes[index].end, reader.lexemes[closing_at].start))
            index = closing_at
        index += 1
    return spans


def _relation_starts(text: str) -> set[int]:
    """Return the offsets at which `text` names tables and views, other than its own CTEs."""
    return {
        reference.start for reference in references_in(text).names if reference.sort is ReferenceKind.RELATION
    }


def _new_name() -> str:
    """Return a unique name for a temporary relation of fetched rows."""
    return f"duckraft fetched {uuid.uuid4().hex}"
