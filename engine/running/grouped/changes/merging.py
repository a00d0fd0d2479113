"""MERGE INTO a distributed table: the groups get the rows of the source, and each merges them into its part.

If the condition equates the shard key with columns of the source, each row goes to the one group that can have its
partners. Otherwise all rows are broadcast, and WHEN NOT MATCHED is refused: no group knows whether another has a match.
Leaves to others: sending the rows (`loading.py`), subqueries in the clauses (`answering.py`).
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import field
from itertools import permutations

from sqlglot import exp

from ....catalog.model import GroupedTable
from ....errors import NotSupportedError
from ....gateway.connections.transport import arrived, leaving
from ....lazy import dataclass
from ....planner.analysis import conjuncts
from ....planner.parsing import parse
from ....results.result import Result
from ....sql.change import Action, ChangeParts, Clause, Match, Star, parse_change, relation_name
from ....sql.fingerprint import number_parameters
from ....sql.lexer import significant
from ....sql.names import name_at
from ....sql.parameters import check_parameters, parameters_in
from ....storage.rows import HANDED_IN
from ....types import Column, Parameters, quote_identifier
from ...changing.columns import insertable_columns
from ...changing.job import SHARD
from ...context import Context
from ...forwarding.carried_collations import collations_of, with_collations
from ..connections.answers import arrow_wanted
from ..connections.sessions import GroupSessions
from .answering import brought, localized
from .changing import Done, begin, with_one_instant
from .copies import check_clauses, check_steady
from .feeding import columns_of_query
from .loading import GroupLoad, load

_EXACT = re.compile(r"U?(?:TINY|SMALL|BIG|HUGE)INT|U?INTEGER|DECIMAL\(\d+,\d+\)")
_TEXT = re.compile(r"VARCHAR|ENUM\(.*\)", re.DOTALL)
_COMPARED_EXACTLY = {
    ("SMALLINT", "DOUBLE"),
    ("INTEGER", "DOUBLE"),
    ("DATE", "TIMESTAMP"),
    ("TIMESTAMP", "DATE"),
    ("TIMESTAMP WITH TIME ZONE", "DATE"),
    ("TIMESTAMP WITH TIME ZONE", "TIMESTAMP"),
}
"""Further pairs of a key's type and a source's, whose comparison never takes two keys for the same value."""


@dataclass(frozen=True, slots=True)
class _Merge(GroupLoad):
    """head, tail: the statement before and after its source, which is called `source`.

    keys: the source's columns that equal the shard key; none if rows are broadcast. collations: of its columns.
    inserts: whether a row without a match may be inserted.
    """

    head: str = ""
    source: str = ""
    keys: tuple[str, ...] = ()
    collations: Mapping[str, str] = field(default_factory=dict)
    inserts: bool = False

    @property
    def key_columns(self) -> tuple[str, ...]:
        return self.keys

    @property
    def is_broadcast(self) -> bool:
        return not self.keys

    @property
    def numbered_query(self) -> str:
        if self.is_broadcast:
            return f"SELECT {leaving(self.columns)} FROM ({self.query}\n)"
        strategy = self.table.table.strategy
        # A value that no key can have matches nothing, in whichever group.
        casts = [
            f"TRY_CAST({quote_identifier(name)} AS {key.type})"
            for name, key in zip(self.keys, strategy.key, strict=True)
        ]
        number = strategy.shard_sql(casts) if self.inserts else f"coalesce({strategy.shard_sql(casts)}, 0)"
        return f"SELECT {leaving(self.columns)}, CAST({number} AS USMALLINT) AS {SHARD} FROM ({self.query}\n)"

    def insert_of(self, source: str) -> str:
        rows = with_collations(f"SELECT {arrived(self.columns, {})} FROM {source}", self.collations)
        return f"{self.head} ({rows}) AS {quote_identifier(self.source)} {self.tail}"

    @property
    def without_rows(self) -> str:
        """The same for a source that is empty."""
        nothing = ", ".join(
            f"CAST(NULL AS {column.type}) AS {quote_identifier(column.name)}" for column in self.columns
        )
        return self.insert_of(f"(SELECT {nothing} WHERE false)")


def merge(
    context: Context, sessions: GroupSessions, table: GroupedTable, sql: str, parameters: Parameters
) -> Result:
    """MERGE. Raises errors.Error."""
    text = with_one_instant(context, number_parameters(sql))
    check_parameters(text, parameters)
    parts = parse_change(text)
    source = None if parts is None or parts.source is None else relation_name(parts.source.text)
    if parts is None or parts.source is None or parts.source.offset is None or source is None:
        raise NotSupportedError(
            "this form of MERGE is not supported for a distributed table",
            hint="Put the source in parentheses, and give it an alias.",
        )
    query = f"{parts.prefix.text}SELECT * FROM {parts.source.text}"
    columns = columns_of_query(context, query, parameters)
    collations = collations_of(context, query, parameters_in(query, parameters))
    keys = _partners(table, parts, source, columns, collations)
    _check(context, table, parts, source, columns, keys)
    start, end = parts.source.offset, parts.source.offset + len(parts.source.text)
    tail, asked = localized(context, table, parts.prefix.text, text[end:], parameters)
    if table.table.is_reference:
        check_steady(tail)
        check_clauses(context.gateway, table.table, parts.clauses, [column.name for column in columns])
    job = _Merge(
        table,
        columns,
        query,
        parameters,
        is_here=HANDED_IN in query,
        tail=tail,
        head=text[len(parts.prefix.text) : start],
        source=source,
        keys=tuple(keys.values()),
        collations=collations,
        inserts=any(clause.action is Action.INSERT for clause in parts.clauses),
    )
    with brought(context, sessions, asked, parameters, sorted(set(table.groups))):
        return _run(context, sessions, job, parts)


def _run(context: Context, sessions: GroupSessions, job: _Merge, parts: ChangeParts) -> Result:
    table = job.table
    done = Done(table.table.is_reference)
    reached: set[str] = set()

    def begun(group: str) -> None:
        reached.add(group)
        begin(context, sessions, group)

    for result in load(context, sessions, job, begun):
        done.add(result)
    if done.last is None or any(clause.match is Match.BY_SOURCE for clause in parts.clauses):
        for group in sorted(set(table.groups) - reached):
            begun(group)
            given = parameters_in(job.tail, job.parameters)
            done.add(sessions.execute(group, job.without_rows, given, arrow=arrow_wanted(context)))
    return done.result("MERGE")


def _partners(
    table: GroupedTable, parts: ChangeParts, source: str, columns: list[Column], collated: Collection[str]
) -> Mapping[str, str]:
    """For each column of the shard key, in order, the source's column that decides it; nothing if one has none."""
    ours = {column.name.lower(): column for column in table.table.columns}
    theirs = {column.name.lower(): column for column in columns}
    alias = (parts.alias or parts.target[-1]).lower()

    def name_in(node: exp.Expr, relation: str, own: Collection[str], other: Collection[str]) -> str:
        if not isinstance(node, exp.Column) or (name := node.name.lower()) not in own:
            return ""
        if node.db and (node.db.lower() in (alias, source.lower()) or node.db.lower() in (*own, *other)):
            return ""  # The field of a struct.
        return name if (node.table.lower() == relation if node.table else name not in other) else ""

    pairs = []
    if parts.using is not None:
        pairs = [(one.identifier.lower(),) * 2 for one in significant(parts.using.text)]
    for term in [] if parts.condition is None else conjuncts(parse(parts.condition.text)):
        sides = [side.unnest() for side in (term.left, term.right)] if isinstance(term, exp.EQ) else []
        for one, other in permutations(sides, 2):
            pairs.append((name_in(one, alias, ours, theirs), name_in(other, source.lower(), theirs, ours)))
    found = {
        ours[key].name: theirs[name].name
        for key, name in pairs
        if key in ours
        and name in theirs
        and theirs[name].name not in collated
        and _decides_key(theirs[name].type, ours[key].type)
    }
    key = table.table.shard_key
    return {name: found[name] for name in key} if found.keys() >= set(key) else {}


def _decides_key(source: str, key: str) -> bool:
    """Whether a value of the source's type can equal only the key to which it is cast: 1 equals both '1' and '01'."""
    return (
        source in (key, '"NULL"')
        or _TEXT.fullmatch(source) is not None
        or all(map(_EXACT.fullmatch, (source, key)))
        or (key, source) in _COMPARED_EXACTLY
    )


def _check(
    context: Context,
    table: GroupedTable,
    parts: ChangeParts,
    source: str,
    columns: list[Column],
    keys: Mapping[str, str],
) -> None:
    """Refuse clauses that a group cannot decide alone, or that would put a row into the wrong group."""
    if table.table.is_reference:
        return
    if not keys and any(
        clause.match is Match.BY_TARGET and clause.action is not Action.NOTHING for clause in parts.clauses
    ):
        names = ", ".join(table.table.shard_key) or "this table has none"
        raise NotSupportedError(
            f"MERGE with WHEN NOT MATCHED must equate the shard key of a distributed table ({names}) with columns"
            " of the source",
            hint="Cast them to the key's types in the source, without a collation, or use UPDATE and INSERT.",
        )
    insertable = [one.column.name for one in insertable_columns(context.gateway, table.table)]
    for clause in parts.clauses:
        for name in table.table.shard_key:
            if clause.action is not Action.INSERT and not (
                clause.action is Action.UPDATE and _sets(clause, name)
            ):
                continue
            key = keys.get(name, "").lower()
            if not key or _given(insertable, clause, name, columns) not in ((key,), (source.lower(), key)):
                raise NotSupportedError(
                    f'MERGE must set shard key "{name}" of a distributed table to the source column that it '
                    "is joined on",
                    hint="A different key could move the row to another replication group. Use UPDATE or INSERT "
                    "instead.",
                )


def _sets(clause: Clause, name: str) -> bool:
    return clause.star is not None or name.lower() in (column.lower() for column in clause.columns or ())


def _given(insertable: Sequence[str], clause: Clause, name: str, columns: list[Column]) -> tuple[str, ...]:
    """The name, folded, of what an INSERT puts into a column of the shard key; nothing if it is no name."""
    if clause.star is Star.NAME:
        return (name.lower(),)
    listed = clause.columns or insertable
    at = next((at for at, column in enumerate(listed) if column.lower() == name.lower()), -1)
    if clause.star is not None:
        return (columns[at].name.lower(),) if 0 <= at < len(columns) else ()
    value = clause.values[at] if 0 <= at < len(clause.values) else None
    lexemes = [] if value is None else significant(value.text)
    found = name_at(lexemes, 0)
    return tuple(map(str.lower, found[0])) if found is not None and found[1] == len(lexemes) else ()
