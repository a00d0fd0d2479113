"""Subqueries of a write that no group can answer alone: they run first, and the groups get their rows.

    UPDATE t SET v = (SELECT max(a) FROM other)    becomes    UPDATE t SET v = (SELECT * FROM temp."duckraft answer …")

Where such a query names a column of the changed row, or a table is joined, the tables are brought whole instead. A
change of a table that is not over groups gets what it reads of groups in the same two ways.
Promises: memory is bounded; the rows keep their collations; nothing is left in the groups afterwards.
Leaves to others: the change itself (`changing.py`).
"""

from __future__ import annotations

import uuid
from collections.abc import Collection, Iterator, Sequence
from contextlib import closing, contextmanager, suppress

from ....catalog.grouped import planned_over
from ....catalog.model import GroupedTable
from ....errors import Error, NotSupportedError
from ....gateway.connections.transport import arrived
from ....lazy import dataclass
from ....planner.analysis import analyse
from ....results.result import Result
from ....results.row_source import BATCH_ROWS
from ....sql.determinism import GENERATORS
from ....sql.fingerprint import number_parameters
from ....sql.lexer import significant
from ....sql.parameters import parameters_in
from ....sql.reader import Reader
from ....sql.references import Reference, Sort, references
from ....sql.sequences import draws
from ....storage import duck
from ....storage.rows import HANDED_IN, parts, without_views
from ....types import Parameters, quote_identifier
from ...changing.temporary import note_temporaries
from ...changing.unsteady import unsteady_call
from ...context import Context
from ...forwarding.carried_collations import collations_of, with_collations
from ..connections.sessions import GroupSessions, groups_of
from ..names.naming import called_macro, find, read_by_change
from .feeding import carried_answer

MARK = "duckraft answer "
"""How the names of the temporary tables begin."""
_QUERIES = frozenset({"SELECT", "FROM", "WITH", "VALUES", "TABLE", "PIVOT", "UNPIVOT"})


@dataclass(frozen=True, slots=True)
class Asked:
    """A query of a change. table: the full name of the temporary table that gets its rows."""

    query: str
    table: str


def taken_out(text: str) -> tuple[str, list[Asked]]:
    """A change that reads temporary tables in the place of its outermost queries, and these.

    None is taken out if one reads a CTE of the change: on its own, it would read a table of that name.
    """
    spans, known = _subqueries(text), {one.start for one in _relations(text)}
    if any(start + one.start not in known for start, end in spans for one in _relations(text[start:end])):
        return text, []
    asked = [Asked(text[start:end], _new_name()) for start, end in spans]
    return _replaced(text, spans, [f"SELECT * FROM {one.table}" for one in asked]), asked


def localized(
    context: Context, table: GroupedTable, prefix: str, clauses: str, parameters: Parameters
) -> tuple[str, list[Asked]]:
    """The clauses of an upsert or a MERGE as each group of its table can evaluate them, and what to bring there.

    prefix: the WITH of the statement, which the groups do not get. Raises NotSupportedError.
    """
    spans, texts, asked = _subqueries(clauses), [], []
    for start, end in spans:
        query = clauses[start:end]
        if _relations(query) or _is_volatile(query):
            query, needed = _localized(context, table, prefix, query, parameters)
            asked += needed
        texts.append(query)
    clauses = _replaced(clauses, spans, texts)
    check_evaluable(context, clauses)
    return clauses, asked


def _localized(
    context: Context, table: GroupedTable, prefix: str, query: str, parameters: Parameters
) -> tuple[str, list[Asked]]:
    whole = Asked(f"{prefix}SELECT * FROM ({query}\n)" if prefix.strip() else query, _new_name())
    if stand_alone(context, [whole], parameters):
        return f"SELECT * FROM {whole.table}", [whole]
    copied = {
        key
        for key, one in context.gateway.catalog.grouped.items()
        if one.table.is_reference and set(one.groups) >= set(table.groups) and one is not table
    }
    names = _relations(query)
    reads_cte = len(_relations(whole.query)) - len(_relations(prefix)) < len(names)
    text, asked = tables_taken_out(context, query, with_others=True, kept=copied)
    left = [one.name for one in _relations(text) if MARK not in one.name[-1]]
    if reads_cte or any(
        (found := find(context, name)) is None or found.table.key not in copied for name in left
    ):
        raise NotSupportedError(
            "a correlated subquery in an upsert or MERGE of a distributed table can read only tables of the database",
            hint="Join the view, CTE, temporary table or file in the source of the statement.",
        )
    return text, asked


def is_volatile_within(text: str) -> bool:
    """Whether a subquery of a change could give each group another answer, even from the same rows."""
    return any(_is_volatile(text[start:end]) for start, end in _subqueries(text))


def _is_volatile(query: str) -> bool:
    return unsteady_call(significant(query)) is not None


def check_evaluable(context: Context, text: str) -> None:
    """Refuse a text for the groups that needs what only the metadata group has. Raises NotSupportedError."""
    if (name := called_macro(context, text)) is not None:
        raise NotSupportedError(
            f'the macro "{name}" cannot be evaluated for each row that is changed in a distributed table',
            hint="Write out its body, or call it in the source of a MERGE or in an uncorrelated subquery.",
        )
    if draws(text) and any(one.sort is Sort.SEQUENCE for one in references(significant(text)).names):
        raise NotSupportedError(
            "a sequence cannot be advanced for each row that is changed in a distributed table",
            hint="Call nextval() in the source of a MERGE, or fetch the value first and pass it as a parameter.",
        )


def _subqueries(text: str) -> list[tuple[int, int]]:
    """The spans of the outermost queries in parentheses."""
    reader, spans, index = Reader(text), [], 0
    while index < reader.end:
        behind = reader.closing(index) if reader.symbol(index) == "(" else None
        if behind is not None and reader.word(index + 1) in _QUERIES:
            spans.append((reader.lexemes[index].end, reader.lexemes[behind].start))
            index = behind
        index += 1
    return spans


def _relations(text: str) -> list[Reference]:
    """The tables, views and table functions that a text reads, other than its CTEs and generators like `range`."""
    return [
        one
        for one in references(significant(text)).names
        if one.sort is Sort.RELATION or (one.is_source and one.name[-1].lower() not in GENERATORS)
    ]


def _replaced(text: str, spans: Sequence[tuple[int, int]], texts: Sequence[str]) -> str:
    for (start, end), new in reversed(list(zip(spans, texts, strict=True))):
        text = text[:start] + new + text[end:]
    return text


def _new_name() -> str:
    return f"temp.{quote_identifier(f'{MARK}{uuid.uuid4().hex}')}"


def stand_alone(context: Context, asked: Sequence[Asked], parameters: Parameters) -> bool:
    """Whether these queries can run without their change. Running them to find out would fail the transaction."""
    with context.binder.given(parameters) as binder:
        return all(binder.describe(one.query) is not None for one in asked)


def tables_taken_out(
    context: Context, text: str, *, with_others: bool, kept: Collection[tuple[str, str]] = ()
) -> tuple[str, list[Asked]]:
    """A change that reads temporary tables in the place of those over groups, but for its target, and their queries.

    with_others: and in the place of the tables of this database. kept: the keys of tables that stay.
    """
    catalog = planned_over(
        context.gateway.catalog, groups_of(context), context.temporaries, with_others=with_others
    )
    analysis = analyse(text, catalog)
    refs = [] if analysis is None else [ref for ref in analysis.refs if ref.node is not analysis.root.this]
    asked: dict[tuple[str, str], Asked] = {}
    for ref in sorted((ref for ref in refs if ref.table.key not in kept), key=lambda ref: -ref.start):
        name = quote_identifier(ref.table.name)
        whole = f"SELECT * FROM {quote_identifier(ref.table.schema)}.{name}"
        one = asked.setdefault(ref.table.key, Asked(whole, _new_name()))
        text = f"{text[: ref.start]}{one.table}{'' if ref.has_alias else f' AS {name}'}{text[ref.end :]}"
    return text, list(asked.values())


def change_here(context: Context, sql: str, parameters: Parameters) -> Result:
    """Run a change that reads tables over groups, and whose target is none. Raises errors.Error."""
    numbered = number_parameters(sql)
    text, asked = taken_out(numbered)
    if not stand_alone(context, asked, parameters) or read_by_change(context, text):
        text, asked = tables_taken_out(context, numbered, with_others=False)
    if read_by_change(context, text):
        raise NotSupportedError(
            "this write cannot read distributed tables", hint="Copy their rows into a temporary table first."
        )
    try:
        for one in asked:
            made = f"CREATE TEMP TABLE {one.table.removeprefix('temp.')} AS {one.query}"
            context.run(made, parameters_in(one.query, parameters)).close()
        result = context.run(text, parameters_in(text, parameters))
        if not result.keep(BATCH_ROWS):
            result.move(context.gateway.scratch.path)
        return result
    finally:
        for one in asked:
            duck.drop_table(context.connections.gateway, one.table)
        with suppress(Error):  # The end of a transaction that has failed tells them anew.
            note_temporaries(context)


@contextmanager
def brought(
    context: Context,
    sessions: GroupSessions,
    asked: Sequence[Asked],
    parameters: Parameters,
    groups: Sequence[str],
) -> Iterator[None]:
    """While the block runs, these groups have the rows of the queries. Raises errors.Error."""
    try:
        for one in asked:
            _bring(context, sessions, one, parameters, groups)
        yield
    finally:
        for one in asked:
            for group in groups:
                sessions.drop(group, one.table)


def _bring(
    context: Context, sessions: GroupSessions, asked: Asked, parameters: Parameters, groups: Sequence[str]
) -> None:
    given = parameters_in(asked.query, parameters)
    columns, result = carried_answer(context, asked.query, given)
    with closing(result):
        for group in groups:
            sessions.open(group).hand_in(None)
        rows = f"SELECT {arrived(columns, {})} FROM {quote_identifier(HANDED_IN)}"
        is_empty = True
        for batch in result.batches():
            for part in parts(without_views(batch)) if batch.num_rows else ():
                is_empty = False
                for group in groups:
                    sessions.open(group).hand_in(part)
    if is_empty:
        nulls = (f"CAST(NULL AS {one.type}) AS {quote_identifier(one.name)}" for one in columns)
        rows = f"SELECT {', '.join(nulls)} WHERE false"
    rows = with_collations(rows, collations_of(context, asked.query, given))
    for group in groups:
        sessions.execute(group, f"CREATE TEMP TABLE {asked.table} AS {rows}").close()
