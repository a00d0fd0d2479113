"""MERGE INTO a table over groups: each row of the source goes to the group that can have its partner, which merges.

That group is told by the condition, which must equate the shard key with columns of the source. So each group has all
that its part of the statement needs, whatever the source is.
Leaves to others: dealing the rows out (`loading.py`), what a group does with them.
"""

from __future__ import annotations

from collections.abc import Mapping

from ....catalog.model import GroupedTable
from ....errors import NotSupportedError
from ....gateway.connections.transport import arrived, leaving
from ....lazy import dataclass
from ....results.result import Result
from ....sql.change import Action, ChangeParts, Clause, Match, Star, parse_change, relation_name
from ....sql.fingerprint import number_parameters
from ....sql.lexer import Kind, Lexeme, significant
from ....sql.names import name_at
from ....sql.parameters import parameters_in
from ....storage.rows import HANDED_IN
from ....types import Column, Parameters, quote_identifier
from ...changing.job import SHARD
from ...context import Context
from ..connections.answers import arrow_wanted
from ..connections.sessions import GroupSessions
from .changing import Done, begin
from .loading import GroupLoad, load


@dataclass(frozen=True, slots=True)
class _Merge(GroupLoad):
    """head, rest: the statement before and behind its source, which is called `source`. keys: see `_partners`."""

    head: str = ""
    rest: str = ""
    source: str = ""
    keys: tuple[str, ...] = ()

    @property
    def key_columns(self) -> tuple[str, ...]:
        return self.keys

    @property
    def numbered_query(self) -> str:
        strategy = self.table.table.strategy
        casts = [
            f"CAST({quote_identifier(name)} AS {key.type})"
            for name, key in zip(self.keys, strategy.key, strict=True)
        ]
        number = f", CAST({strategy.shard_sql(casts)} AS USMALLINT) AS {SHARD}" if casts else ""
        return f"SELECT {leaving(self.columns)}{number} FROM ({self.query}\n)"

    def insert_of(self, source: str) -> str:
        rows = f"(SELECT {arrived(self.columns, {})} FROM {source}) AS {quote_identifier(self.source)}"
        return f"{self.head} {rows} {self.rest}"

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
    text = number_parameters(sql)
    parts = parse_change(text)
    source = None if parts is None or parts.source is None else relation_name(parts.source.text)
    if parts is None or parts.source is None or parts.source.offset is None or source is None:
        raise NotSupportedError(
            "this form of MERGE is not understood for a table over groups",
            hint="Put the source into parentheses, and give it a name.",
        )
    query = f"{parts.prefix.text}SELECT * FROM {parts.source.text}"
    described = context.run(f"DESCRIBE {query}", parameters_in(query, parameters)).fetchall()
    columns = [Column(str(row[0]), str(row[1])) for row in described]
    keys = _partners(table, parts, source, columns)
    _check(table, parts, source, columns, keys)
    start, end = parts.source.offset, parts.source.offset + len(parts.source.text)
    job = _Merge(
        table,
        columns,
        query,
        parameters,
        is_here=HANDED_IN in query,
        tail=text[end:],
        head=text[len(parts.prefix.text) : start],
        rest=text[end:],
        source=source,
        keys=tuple(keys[name.lower()] for name in table.table.shard_key),
    )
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
            given = parameters_in(job.tail, parameters)
            done.add(sessions.execute(group, job.without_rows, given, arrow=arrow_wanted(context)))
    return done.result("MERGE")


def _partners(
    table: GroupedTable, parts: ChangeParts, source: str, columns: list[Column]
) -> Mapping[str, str]:
    """By column of the shard key, folded, the column of the source that the condition equates with it."""
    ours = {column.name.lower() for column in table.table.columns}
    theirs = {column.name.lower(): column.name for column in columns}
    alias = (parts.alias or parts.target[-1]).lower()
    found: dict[str, str] = {}
    if parts.using is not None:
        named = (
            one.identifier.lower() for one in significant(parts.using.text) if one.kind is not Kind.SYMBOL
        )
        found = {name: theirs[name] for name in named if name in theirs}
    for one, other in [] if parts.condition is None else _equated(parts.condition.text):
        for target, partner in ((one, other), (other, one)):
            is_ours = target[0] == alias if len(target) > 1 else target[-1] in ours - theirs.keys()
            is_theirs = (
                partner[0] == source.lower() if len(partner) > 1 else partner[-1] in theirs.keys() - ours
            )
            if is_ours and is_theirs and partner[-1] in theirs:
                found[target[-1]] = theirs[partner[-1]]
    missing = [name for name in table.table.shard_key if name.lower() not in found]
    if missing or (not table.table.shard_key and not table.table.is_reference):
        raise NotSupportedError(
            "the condition of a MERGE must equate the shard key of a table over groups with columns of the source"
            + (f": {', '.join(missing)}" if missing else ", and this table has none"),
            hint="Update and insert the rows by two statements.",
        )
    return found


def _equated(condition: str) -> list[tuple[tuple[str, ...], tuple[str, ...]]]:
    """The names, folded, on both sides of each `=` that must hold."""
    terms: list[list[Lexeme]] = [[]]
    depth = 0
    lexemes = significant(condition)
    while len(lexemes) > 2 and lexemes[0].text == "(" and lexemes[-1].text == ")":
        lexemes = lexemes[1:-1]
    for lexeme in lexemes:
        depth += {"(": 1, ")": -1}.get(lexeme.text, 0)
        if depth == 0 and lexeme.upper == "OR":
            return []
        if depth == 0 and lexeme.upper == "AND":
            terms.append([])
        else:
            terms[-1].append(lexeme)
    found = []
    for term in terms:
        one = name_at(term, 0)
        other = (
            None
            if one is None or len(term) <= one[1] or term[one[1]].text != "="
            else name_at(term, one[1] + 1)
        )
        if one is not None and other is not None and other[1] == len(term):
            found.append((_folded(one[0]), _folded(other[0])))
    return found


def _folded(name: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(part.lower() for part in name[-2:])


def _check(
    table: GroupedTable, parts: ChangeParts, source: str, columns: list[Column], keys: Mapping[str, str]
) -> None:
    """Refuse clauses that would give a row another shard key than that of its partner."""
    for clause in parts.clauses:
        for name in table.table.shard_key:
            key = keys[name.lower()]
            if clause.action is Action.UPDATE and not _sets(clause, name):
                continue
            if clause.action in (Action.UPDATE, Action.INSERT) and _given(
                table, clause, name, columns
            ) not in (
                (key.lower(),),
                (source.lower(), key.lower()),
            ):
                raise NotSupportedError(
                    f'a MERGE over groups must give "{name}" what its condition compares with it',
                    hint=f"That is {source}.{quote_identifier(key)}: a row with another key would have to move.",
                )


def _sets(clause: Clause, name: str) -> bool:
    return clause.star is not None or name.lower() in (column.lower() for column in clause.columns or ())


def _given(table: GroupedTable, clause: Clause, name: str, columns: list[Column]) -> tuple[str, ...]:
    """The name, folded, of what an INSERT puts into a column of the shard key; nothing if it is no name."""
    if clause.star is Star.NAME:
        return (name.lower(),)
    listed = clause.columns or tuple(column.name for column in table.table.columns)
    at = next((at for at, column in enumerate(listed) if column.lower() == name.lower()), -1)
    if clause.star is not None:
        return (columns[at].name.lower(),) if 0 <= at < len(columns) else ()
    value = clause.values[at] if 0 <= at < len(clause.values) else None
    lexemes = [] if value is None else significant(value.text)
    found = name_at(lexemes, 0)
    return _folded(found[0]) if found is not None and found[1] == len(lexemes) else ()
