"""Queries within an UPDATE or DELETE that no group can answer alone: they run first, and the groups get their rows.

    UPDATE t SET v = (SELECT max(a) FROM other)    becomes    UPDATE t SET v = (SELECT * FROM temp."duckraft answer …")

Where such a query names a column of the changed row, or a table is joined, the tables are brought whole instead. A
change of a table that is not over groups gets what it reads of groups in the same two ways.
Promises: memory is bounded; nothing is left in the groups when `drop` was called.
Leaves to others: the change itself (`changing.py`).
"""

from __future__ import annotations

import uuid
from collections.abc import Sequence
from contextlib import closing, suppress

from ....catalog.grouped import planned_over
from ....errors import Error, NotSupportedError
from ....gateway.connections.transport import arrived
from ....lazy import dataclass
from ....planner.analysis import analyse
from ....results.result import Result
from ....results.row_source import BATCH_ROWS
from ....sql.fingerprint import number_parameters
from ....sql.parameters import parameters_in
from ....sql.reader import Reader
from ....storage import duck
from ....storage.rows import HANDED_IN, parts, without_views
from ....types import Parameters, quote_identifier
from ...changing.temporary import note_temporaries
from ...context import Context
from ..connections.sessions import GroupSessions, groups_of
from ..names.naming import read_in
from .feeding import carried_answer

MARK = "duckraft answer "
"""How the names of the temporary tables begin."""
_QUERIES = frozenset({"SELECT", "FROM", "WITH", "VALUES"})


@dataclass(frozen=True, slots=True)
class Asked:
    """A query of a change. table: the full name of the temporary table that gets its rows."""

    query: str
    table: str


def taken_out(text: str) -> tuple[str, list[Asked]]:
    """A change that reads temporary tables in the place of its outermost queries, and these."""
    reader, pieces, asked = Reader(text), [], []
    position = index = 0
    while index < reader.end:
        behind = reader.closing(index) if reader.symbol(index) == "(" else None
        if behind is None or reader.word(index + 1) not in _QUERIES:
            index += 1
            continue
        start, end = reader.lexemes[index].end, reader.lexemes[behind].start
        one = Asked(text[start:end], _new_name())
        pieces += [text[position:start], f"SELECT * FROM {one.table}"]
        asked.append(one)
        position, index = end, behind + 1
    return "".join([*pieces, text[position:]]), asked


def _new_name() -> str:
    return f"temp.{quote_identifier(f'{MARK}{uuid.uuid4().hex}')}"


def stand_alone(context: Context, asked: Sequence[Asked], parameters: Parameters) -> bool:
    """Whether these queries can run without their change. Running them to find out would fail the transaction."""
    with context.binder.given(parameters) as binder:
        return all(binder.describe(one.query) is not None for one in asked)


def tables_taken_out(context: Context, text: str, *, with_others: bool) -> tuple[str, list[Asked]]:
    """A change that reads temporary tables in the place of those over groups, but for its target, and their queries.

    with_others: and in the place of the tables of this database.
    """
    catalog = planned_over(
        context.gateway.catalog, groups_of(context), context.temporaries, with_others=with_others
    )
    analysis = analyse(text, catalog)
    refs = [] if analysis is None else [ref for ref in analysis.refs if ref.node is not analysis.root.this]
    asked: dict[tuple[str, str], Asked] = {}
    for ref in sorted(refs, key=lambda ref: -ref.start):
        name = quote_identifier(ref.table.name)
        whole = f"SELECT * FROM {quote_identifier(ref.table.schema)}.{name}"
        one = asked.setdefault(ref.table.key, Asked(whole, _new_name()))
        text = f"{text[: ref.start]}{one.table}{'' if ref.has_alias else f' AS {name}'}{text[ref.end :]}"
    return text, list(asked.values())


def change_here(context: Context, sql: str, parameters: Parameters) -> Result:
    """Run a change that reads tables over groups, and whose target is none. Raises errors.Error."""
    numbered = number_parameters(sql)
    text, asked = taken_out(numbered)
    if not stand_alone(context, asked, parameters) or read_in(context, text, is_change=True):
        text, asked = tables_taken_out(context, numbered, with_others=False)
    if read_in(context, text, is_change=True):
        raise NotSupportedError(
            "this change cannot read tables over groups", hint="Put their rows into a temporary table first."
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


def bring(
    context: Context, sessions: GroupSessions, asked: Asked, parameters: Parameters, groups: Sequence[str]
) -> None:
    """Run a query, and bring its rows to these groups. Raises errors.Error."""
    columns, result = carried_answer(context, asked.query, parameters_in(asked.query, parameters))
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
    for group in groups:
        sessions.execute(group, f"CREATE TEMP TABLE {asked.table} AS {rows}").close()


def drop(sessions: GroupSessions, asked: Sequence[Asked], groups: Sequence[str]) -> None:
    """Take the rows away. Never raises."""
    for one in asked:
        for group in groups:
            sessions.drop(group, one.table)
