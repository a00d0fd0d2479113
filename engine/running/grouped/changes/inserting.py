"""INSERT and COPY … FROM for tables over groups.

A VALUES list whose rows belong to one group goes there as it stands. All other rows are computed here, with those
defaults that decide on the group or could differ between groups, and are dealt out (`loading.py`).
Promises: what DuckDB would say of the statement is said before a row moves; all rows are inserted, or none.
Leaves to others: values from sequences (`numbering.py`).
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from sqlglot import exp

from ....catalog.grouped import groups_for, planned_over
from ....catalog.model import GroupedTable
from ....errors import NotSupportedError
from ....gateway.composed import at_position, check, execute, numbered_from
from ....planner.analysis import analyse
from ....results.result import Result
from ....sharding import SpreadStrategy
from ....sql.fingerprint import number_parameters
from ....sql.insert import InsertParts, parse_copy, parse_insert
from ....sql.lexer import significant
from ....sql.parameters import check_parameters, parameters_in
from ....sql.sequences import draws
from ....sql.statement import Statement
from ....storage.rows import HANDED_IN
from ....types import Parameters, quote_identifier
from ...changing.columns import Described, described_columns
from ...changing.conflict import moving_conflict
from ...changing.copying import copied_rows
from ...changing.dealt import MOST_ROWS
from ...changing.drawn_values import left_to_sequences
from ...changing.given_rows import STAGING, cast_query, given_columns, staging, with_names
from ...changing.insert import keys_of_values
from ...changing.rejected_lines import telling_rejects
from ...changing.replaying import own_names, unsteady_defaults
from ...context import Context
from ...files.reading_files import reading_files
from ..connections.sessions import GroupSessions
from .answering import brought, localized
from .changing import Done, begin, change_in, with_one_instant
from .copies import check_insert, check_steady
from .feeding import columns_of_query
from .known_inserts import KnownInserts
from .loading import GroupLoad, Turns, load
from .numbering import check_may_draw, numbered, with_values, without_defaults


def insert(
    context: Context,
    sessions: GroupSessions,
    table: GroupedTable,
    statement: Statement,
    parameters: Parameters,
) -> Result:
    """INSERT. Raises errors.Error."""
    sql, known = statement.text, context.gateway.shared(KnownInserts)
    if (found := known.find(context, sql, parameters)) is not None:
        return _insert_whole(context, sessions, found[1], sql, parameters)
    text = number_parameters(sql)
    parts = parse_insert(text)
    if parts is None:
        raise NotSupportedError("this form of INSERT is not supported for a distributed table")
    if moving_conflict(table.table, parts) is not None:
        raise NotSupportedError(
            "ON CONFLICT cannot update the shard key of a distributed table",
            hint="Delete the row, and insert it with the new key.",
        )
    described = described_columns(context.gateway, table.table)
    if parts.is_values and (drawn := with_values(context, described, parts, text)) != text:
        return insert(context, sessions, table, statement.in_words(drawn), parameters)
    if parts.is_values or HANDED_IN in text:  # Other rows come from a query, which runs where it can draw.
        check_may_draw(context, text)
    group = only_group(context, table, described, parts, text, parameters)
    if group is not None:
        known.learn(sql, table, described)
        return _insert_whole(context, sessions, group, sql, parameters)
    with numbered_from(sql):
        check_parameters(text, parameters)
        parts = parse_insert(with_one_instant(context, text)) or parts
        tail, asked = localized(context, table, parts.prefix, parts.tail, parameters)
        if table.table.is_reference:
            check_steady(tail)
        with brought(context, sessions, asked, parameters, sorted(set(table.groups))):
            return _deal_out(context, sessions, table, described, statement, parts, tail, parameters)


def _insert_whole(
    context: Context, sessions: GroupSessions, group: str, sql: str, parameters: Parameters
) -> Result:
    """Have a group run an INSERT as it stands."""
    done = Done()
    change_in([group], context, sessions, sql, parameters, done)
    return done.result("INSERT 0")


def copy(
    context: Context,
    sessions: GroupSessions,
    table: GroupedTable,
    statement: Statement,
    parameters: Parameters,
) -> Result:
    """COPY … FROM. Raises errors.Error."""
    described, connections = (
        described_columns(context.gateway, table.table),
        context.connections,
    )
    with reading_files(context, statement, parameters) as (readable, given):
        text = number_parameters(readable.text)
        parts = parse_copy(text)
        if parts is None:
            raise NotSupportedError("this form of COPY is not supported for a distributed table")
        check_parameters(text, given)
        omitted = left_to_sequences(described, parts.columns)
        described = without_defaults(described, omitted)
        with numbered_from(readable.text):
            rows = copied_rows(connections, table.table, described, text, parts, given)
        with at_position(None), telling_rejects(connections, table.table, rows.options):
            job = GroupLoad(table, rows.columns, rows.query, given, is_here=True)
            with numbered(context, job, omitted) as whole:
                return _load(context, sessions, whole, "COPY")


def _deal_out(
    context: Context,
    sessions: GroupSessions,
    table: GroupedTable,
    described: Described,
    statement: Statement,
    parts: InsertParts,
    tail: str,
    parameters: Parameters,
) -> Result:
    """Compute the rows of an INSERT, and deal them out. parts: with numbered parameters. tail: for the groups."""
    connection, columns = context.connections.gateway, described.insertable
    alias = f" AS {quote_identifier(parts.alias)}" if parts.alias else ""
    # Where rows are in conflict with others, INSERT OR REPLACE replaces the columns that come with them.
    replaces = parts.verb == "INSERT OR REPLACE INTO"
    unsteady = frozenset[str]() if replaces else unsteady_defaults(context.gateway, columns)
    job = partial(GroupLoad, table, parameters=parameters, verb=parts.verb, alias=alias, tail=tail)
    with staging(connection, table.table, columns, parts) as target:
        if parts.is_values:
            execute(connection, target, parameters)
            given = given_columns(table.table, columns, parts, unsteady)
            names = ", ".join(quote_identifier(column.name) for column in given)
            rows = f"SELECT {names} FROM temp.{STAGING}"
            return _load(context, sessions, job(given, rows, is_here=True), "INSERT 0", parts)
        if not statement.names_files:  # They may need a copy first, which whoever reads them makes.
            check(connection, target, parameters)
        parts = _named(context, parts, parameters)
    omitted = left_to_sequences(described, parts.columns)
    columns = without_defaults(described, omitted).insertable
    with at_position(None):
        given = given_columns(table.table, columns, parts, unsteady)
        rows = cast_query(given, columns, parts)
        with numbered(context, job(given, rows, is_here=HANDED_IN in rows), omitted) as whole:
            return _load(context, sessions, whole, "INSERT 0", parts)


def _named(context: Context, parts: InsertParts, parameters: Parameters) -> InsertParts:
    """BY NAME as a list of columns: those of the query."""
    if not parts.by_name or HANDED_IN in parts.query:
        return with_names(context.connections.gateway, parts, parameters)
    columns = columns_of_query(context, parts.query, parameters)
    return replace(parts, columns=tuple(column.name for column in columns), by_name=False)


def _load(
    context: Context, sessions: GroupSessions, job: GroupLoad, tag: str, parts: InsertParts | None = None
) -> Result:
    done = Done(job.table.table.is_reference)
    if done.is_copied and parts is not None:
        check_insert(context.gateway, job.table.table, parts)
    for result in load(context, sessions, job, partial(begin, context, sessions)):
        done.add(result)
    if done.last is None and parts is not None and parts.returning:
        # No row was there to return: the columns of RETURNING are told all the same.
        names = ", ".join(quote_identifier(column.name) for column in job.columns)
        group, nothing = job.table.groups[0], f"(SELECT {names} FROM {job.target} LIMIT 0)"
        text = job.insert_of(nothing)
        done.add(sessions.execute(group, text, parameters_in(text, job.parameters)))
    return done.result(tag)


def only_group(
    context: Context,
    table: GroupedTable,
    described: Described,
    parts: InsertParts,
    text: str,
    parameters: Parameters,
) -> str | None:
    """The group that can run an INSERT of a VALUES list by itself; None if there is no one certain."""
    gateway = context.gateway
    if not parts.is_values or table.table.is_reference or context.has_own_macros or draws(text):
        return None
    own = own_names(gateway)
    if own and any(lexeme.identifier.lower() in own for lexeme in significant(text)):
        return None
    groups = groups_for([table])
    analysis = analyse(text, planned_over(gateway.catalog, groups))
    values = None if analysis is None else analysis.root.args.get("expression")
    if analysis is None or len(analysis.refs) != 1 or analysis.others or not isinstance(values, exp.Values):
        return None
    if isinstance(table.table.strategy, SpreadStrategy):
        if len(values.expressions) > MOST_ROWS:
            return None
        return table.groups[gateway.shared(Turns).next(len(table.groups))]
    names = parts.columns or tuple(one.column.name for one in described.insertable)
    pinned = keys_of_values(analysis.refs[0].table, names, values)
    places = None if pinned is None else pinned.shards(parameters)
    return groups[next(iter(places))] if places is not None and len(places) == 1 else None
