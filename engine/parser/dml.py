"""UPDATE, DELETE and MERGE are parsed into pieces of the user's text with their offsets.

UPDATE and DELETE are represented as a MERGE with one WHEN MATCHED clause. Unrecognized forms give None. Validation and
name resolution happen elsewhere.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from enum import StrEnum

from ..lazy import dataclass
from ..types import fold
from .lexer import Kind, significant
from .names import name_at
from .reader import Piece, Reader, assignments
from .text_cache import cached_by_text

_AFTER_RELATION = frozenset(
    ") , CROSS FULL GROUP INNER JOIN LEFT LIMIT NATURAL ON ORDER RIGHT USING WHERE".split()  # noqa: SIM905
)


class Match(StrEnum):
    """A clause applies to matched pairs, to source-only rows, or to target-only rows."""

    MATCHED = "WHEN MATCHED"
    BY_TARGET = "WHEN NOT MATCHED"
    BY_SOURCE = "WHEN NOT MATCHED BY SOURCE"


class Action(StrEnum):
    """These are the actions that a clause can apply to its rows."""

    UPDATE = "UPDATE"
    DELETE = "DELETE"
    INSERT = "INSERT"
    NOTHING = "DO NOTHING"
    ERROR = "ERROR"


class Star(StrEnum):
    """This determines how UPDATE and INSERT without a column list match the source's columns."""

    POSITION = "BY POSITION"
    NAME = "BY NAME"


@dataclass(frozen=True, slots=True)
class Clause:
    """A `Clause` is one WHEN clause of a MERGE.

    UPDATE and INSERT assign `values` (None for DEFAULT) to `columns` (None for all, by position). With `star`, they
    take the source's columns instead. `message` is the expression after ERROR.
    """

    match: Match
    action: Action
    condition: Piece | None = None
    columns: tuple[str, ...] | None = None
    values: tuple[Piece | None, ...] = ()
    star: Star | None = None
    message: Piece | None = None

    @property
    def is_valid(self) -> bool:
        """Return whether the action fits the rows: only one without a target row is inserted, and never changed."""
        if self.action in (Action.NOTHING, Action.ERROR):
            return True
        return (self.action is Action.INSERT) == (self.match is Match.BY_TARGET)


@dataclass(frozen=True, slots=True)
class DmlParts:
    """`DmlParts` holds a parsed UPDATE, DELETE or MERGE.

    `prefix` is a leading WITH. `target_start` and `target_end` span the target's name. `source` follows FROM or USING.
    `condition` follows WHERE or ON; alternatively, `using` is the parenthesized list of `USING (…)`. `returning`
    follows RETURNING.
    """

    verb: str
    prefix: Piece
    target: tuple[str, ...]
    target_start: int
    target_end: int
    alias: str | None
    clauses: tuple[Clause, ...]
    source: Piece | None = None
    condition: Piece | None = None
    using: Piece | None = None
    returning: Piece | None = None


@cached_by_text
def parse_dml(text: str) -> DmlParts | None:
    """Parse an UPDATE, DELETE or MERGE, or return None for an unrecognized form."""
    reader = Reader(text)
    start = reader.find(0, "UPDATE", "DELETE", "MERGE")
    if start is None:
        return None
    verb = reader.word(start)
    index = start + 1
    if verb != "UPDATE":
        if reader.word(index) not in ("FROM", "INTO"):
            return None
        index += 1
    found = name_at(reader.lexemes, index)
    if found is None:
        return None
    name, after = found
    alias, rest = _alias(reader, after)
    lexemes = reader.lexemes
    head = DmlParts(
        verb,
        Piece(text[: lexemes[start].start], 0),
        name,
        lexemes[index].start,
        lexemes[after - 1].end,
        alias,
        (),
    )
    parse = {"UPDATE": _update, "DELETE": _delete, "MERGE": _merge}[verb]
    return parse(reader, head, rest)


def _alias(reader: Reader, index: int) -> tuple[str | None, int]:
    """Parse an optional `[AS] alias` after a relation, and return the alias or None, and the next index."""
    if reader.word(index) == "AS":
        index += 1
    elif reader.word(index) in ("SET", "USING", "WHERE", "RETURNING"):
        return None, index
    if index < reader.end and reader.lexemes[index].kind in (Kind.WORD, Kind.QUOTED):
        return reader.lexemes[index].identifier, index + 1
    return None, index


def _with_tail(reader: Reader, head: DmlParts, clause: Clause, source: int | None, index: int) -> DmlParts:
    """Complete a parsed UPDATE or DELETE with its FROM or USING list, its WHERE and its RETURNING.

    `source` is the lexeme index after FROM or USING, if any.
    """
    end = reader.end
    returning = reader.find(index, "RETURNING")
    where = reader.find(index, "WHERE", end=returning)
    before_returning = end if returning is None else returning
    source_end = before_returning if where is None else where
    return replace(
        head,
        clauses=(clause,),
        source=None if source is None else reader.piece(source, source_end),
        condition=None if where is None else reader.piece(where + 1, before_returning),
        returning=None if returning is None else reader.piece(returning + 1, end),
    )


def _update(reader: Reader, head: DmlParts, index: int) -> DmlParts | None:
    """Parse an UPDATE from SET onward, or return None for an unrecognized form."""
    if reader.word(index) != "SET":
        return None
    after = reader.find(index, "FROM", "WHERE", "RETURNING")
    set_end = reader.end if after is None else after
    assigned = assignments(reader, index + 1, set_end)
    if assigned is None:
        return None
    clause = Clause(Match.MATCHED, Action.UPDATE, None, *assigned)
    source = after + 1 if after is not None and reader.word(after) == "FROM" else None
    return _with_tail(reader, head, clause, source, set_end)


def _delete(reader: Reader, head: DmlParts, index: int) -> DmlParts | None:
    """Parse the USING, WHERE and RETURNING after a DELETE's target, or return None if anything else follows it."""
    if index < reader.end and reader.word(index) not in ("USING", "WHERE", "RETURNING"):
        return None
    source = index + 1 if reader.word(index) == "USING" else None
    return _with_tail(reader, head, Clause(Match.MATCHED, Action.DELETE), source, index)


def _merge(reader: Reader, head: DmlParts, index: int) -> DmlParts | None:
    """Parse a MERGE's source, join condition, WHEN clauses and RETURNING, or return None if unrecognized."""
    first_when = reader.find(index, "WHEN")
    if reader.word(index) != "USING" or first_when is None:
        return None
    returning = reader.find(first_when, "RETURNING")
    end = reader.end if returning is None else returning
    # The last ON or USING is the statement's own; those before it belong to joins of the source.
    join = None
    for at in range(index + 1, first_when):
        is_list = reader.word(at) == "USING" and reader.symbol(at + 1) == "("
        if reader.depths[at] == 0 and (reader.word(at) == "ON" or is_list):
            join = at
    if join is None:
        return None
    clauses = []
    start: int | None = first_when
    while start is not None:
        following = reader.find(start + 1, "WHEN", end=end)
        clause = _clause(reader, start + 1, end if following is None else following)
        if clause is None:
            return None
        clauses.append(clause)
        start = following
    after = reader.piece(join + 1, first_when)
    is_on = reader.word(join) == "ON"
    return replace(
        head,
        clauses=tuple(clauses),
        source=reader.piece(index + 1, join),
        condition=after if is_on else None,
        using=None if is_on else after,
        returning=None if returning is None else reader.piece(returning + 1, reader.end),
    )


def _clause(reader: Reader, index: int, end: int) -> Clause | None:
    """Parse one MERGE clause, from after its WHEN up to `end`."""
    match = Match.MATCHED
    if reader.word(index) == "NOT":
        match, index = Match.BY_TARGET, index + 1
    if reader.word(index) != "MATCHED":
        return None
    index += 1
    if reader.word(index) == "BY":
        match = Match.BY_SOURCE if reader.word(index + 1) == "SOURCE" else Match.BY_TARGET
        index += 2
    then = reader.find(index, "THEN", end=end)
    if then is None:
        return None
    condition = reader.piece(index + 1, then) if reader.word(index) == "AND" else None
    word, index = reader.word(then + 1), then + 2
    match word:
        case "DELETE" if index == end:
            return Clause(match, Action.DELETE, condition)
        case "DO" if index + 1 == end:
            return Clause(match, Action.NOTHING, condition)
        case "ERROR":
            return Clause(match, Action.ERROR, condition, message=reader.piece(index, end))
        case "UPDATE":
            return _update_clause(reader, match, condition, index, end)
        case "INSERT":
            return _insert_clause(reader, match, condition, index, end)
        case _:
            return None


def relation_name(source: str) -> str | None:
    """Return the alias or name of a FROM item such as `s`, `main.s AS x` or `(SELECT …) x (a, b)`; None for a join."""
    reader = Reader(source)
    name, index = None, 0
    if reader.symbol(0) != "(":
        found = name_at(reader.lexemes, 0)
        if found is None:
            return None
        name, index = found[0][-1], found[1]
    if reader.symbol(index) == "(":
        closing = reader.closing(index)
        if closing is None:
            return None
        index = closing + 1
    alias, after = _alias(reader, index)
    if reader.symbol(after) == "(" and alias is not None:
        closing = reader.closing(after)
        after = reader.end if closing is None else closing + 1
    if after < reader.end:
        return None
    return alias or name or (_UNNAMED if reader.word(1) in _QUERIES else None)


def relation_names(source: str) -> list[str]:
    """Return the alias or name of each relation in a FROM list, in order. Subqueries without one are omitted."""
    reader, found, last = Reader(source), list[str](), list[str]()
    is_item = True
    for at in (index for index in range(reader.end) if reader.depths[index] == 0):
        lexeme = reader.lexemes[at]
        if lexeme.text == "," or lexeme.upper == "JOIN":
            found, last, is_item = found + last, [], True
        elif lexeme.upper in _AFTER_RELATION or lexeme.upper in _JOIN_KINDS:
            is_item = False
        elif is_item and lexeme.kind in (Kind.WORD, Kind.QUOTED) and lexeme.upper not in _ITEM_KEYWORDS:
            last = [lexeme.identifier]
        elif is_item and lexeme.text == "(" and not last and reader.word(at + 1) not in _QUERIES:
            inner = reader.piece(at + 1, reader.closing(at) or reader.end)
            last = relation_names(inner.text) if inner else []
    return found + last


_JOIN_KINDS = frozenset({"ANTI", "ASOF", "POSITIONAL", "SEMI", "TABLESAMPLE"})
_ITEM_KEYWORDS = frozenset({"AS", "LATERAL", "ONLY", "ORDINALITY", "WITH"})
_UNNAMED = "unnamed_subquery"
"""DuckDB gives this name to the first subquery without an alias."""

_QUERIES = frozenset({"SELECT", "FROM", "WITH", "VALUES"})


def unqualified(piece: Piece, schema: str, name: str) -> list[Piece]:
    """Rewrite `schema.name.` as `name.` in SQL, and return the remaining slices with their original offsets.

    The name then refers to an alias. The schema stays in a subquery that reads a table of that name from another
    schema, which would hide the alias.
    """
    lexemes = significant(piece.text)
    hidden = _shadowed_indexes(Reader(piece.text), schema, name)
    kept: list[Piece] = []
    position = 0
    for index, lexeme in enumerate(lexemes):
        parts = [fold(lexeme.identifier) for lexeme in lexemes[index : index + 4]]
        starts = index == 0 or lexemes[index - 1].text != "."
        if not starts or index in hidden or parts != [fold(schema), ".", fold(name), "."]:
            continue
        kept.append(_part(piece, position, lexeme.start))
        position = lexemes[index + 2].start
    return [*kept, _part(piece, position, len(piece.text))]


def without_schema(text: str, schema: str, name: str) -> str:
    """Rewrite the qualifier `schema.name.` as `name.` in SQL, so that it refers to an alias of that name."""
    return "".join(piece.text for piece in unqualified(Piece(text, None), schema, name))


def _shadowed_indexes(reader: Reader, schema: str, name: str) -> set[int]:
    """Return the indexes of the lexemes in subqueries that read `other_schema.name` without an alias."""
    hidden: set[int] = set()
    for at in range(3, reader.end):
        other, dot, last = (fold(lexeme.identifier) for lexeme in reader.lexemes[at - 2 : at + 1])
        is_read = (reader.word(at - 3) or reader.symbol(at - 3)) in ("FROM", "JOIN", ",")
        has_no_alias = (reader.word(at + 1) or reader.symbol(at + 1)) in _AFTER_RELATION
        if (dot, last) == (".", fold(name)) and other != fold(schema) and is_read and has_no_alias:
            opening = max(
                (index for index in range(at) if reader.depths[index] < reader.depths[at]), default=None
            )
            if opening is not None and reader.word(opening + 1) == "SELECT":
                hidden.update(range(opening, reader.closing(opening) or reader.end))
    return hidden


def _part(piece: Piece, start: int, end: int) -> Piece:
    """Return a slice of a piece of SQL, with its own offset in the original statement."""
    return Piece(piece.text[start:end], None if piece.offset is None else piece.offset + start)


def may_use_all_columns(text: str, name: str, columns: Sequence[str]) -> bool:
    """Return whether an expression may use all columns of the relation `name` without naming them.

    This covers `name.*`, `COLUMNS(…)`, and a bare `name`, which means the row unless a column has that name.
    """
    reader = Reader(text)
    is_column = fold(name) in (fold(column) for column in columns)
    for index, lexeme in enumerate(reader.lexemes):
        after = reader.symbol(index + 1)
        if lexeme.upper == "COLUMNS" and after == "(":
            return True
        if lexeme.kind not in (Kind.WORD, Kind.QUOTED) or fold(lexeme.identifier) != fold(name):
            continue
        if after == "." and reader.symbol(index + 2).startswith("*"):
            return True
        qualified = index > 0 and reader.symbol(index - 1) == "."
        if after not in (".", "(") and not (qualified or is_column or _names_relation(reader, index)):
            return True
    return False


def _names_relation(reader: Reader, index: int) -> bool:
    """Return whether the name at `index` is in a FROM clause or is an alias."""
    if reader.word(index - 1) == "AS":
        return True
    depth = reader.depths[index]
    for before in range(index - 1, -1, -1):
        if reader.depths[before] < depth:
            return False
        if reader.depths[before] == depth and reader.word(before) in _IN_FROM | _OUTSIDE_FROM:
            return reader.word(before) in _IN_FROM
    return False


_IN_FROM = frozenset({"FROM", "JOIN", "USING"})
_OUTSIDE_FROM = frozenset({"SELECT", "ON", "WHERE", "BY", "HAVING", "QUALIFY", "LIMIT", "OFFSET", "VALUES"})


def _star(reader: Reader, index: int) -> Star:
    """Return how a MERGE action without a column list matches columns: BY NAME or, by default, BY POSITION."""
    by_name = reader.word(index) == "BY" and reader.word(index + 1) == "NAME"
    return Star.NAME if by_name else Star.POSITION


def _update_clause(
    reader: Reader, match: Match, condition: Piece | None, index: int, end: int
) -> Clause | None:
    """Parse the UPDATE action of a MERGE clause, or return None if its assignments are unrecognized."""
    if reader.word(index) != "SET" or reader.symbol(index + 1) == "*":
        return Clause(match, Action.UPDATE, condition, star=_star(reader, index))
    assigned = assignments(reader, index + 1, end)
    return None if assigned is None else Clause(match, Action.UPDATE, condition, *assigned)


def _insert_clause(
    reader: Reader, match: Match, condition: Piece | None, index: int, end: int
) -> Clause | None:
    """Parse the INSERT action of a MERGE clause into columns and values, or return None if it is unrecognized."""
    if index >= end or reader.word(index) == "BY" or reader.symbol(index) == "*":
        return Clause(match, Action.INSERT, condition, star=_star(reader, index))
    if reader.word(index) == "DEFAULT":
        return Clause(match, Action.INSERT, condition, columns=())
    columns = None
    if reader.symbol(index) == "(":
        closing = reader.closing(index)
        columns = None if closing is None else reader.names(index + 1, closing)
        if closing is None or columns is None:
            return None
        index = closing + 1
    if reader.word(index) != "VALUES" or reader.symbol(index + 1) != "(":
        return None
    values = tuple(reader.value(*span) for span in reader.listed(index + 2, end - 1))
    return Clause(match, Action.INSERT, condition, columns, values)
