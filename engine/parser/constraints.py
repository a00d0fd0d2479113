"""Foreign keys and unique keys are parsed from CREATE TABLE and ALTER TABLE … ADD.

Each clause carries its span, so that it can be removed from the text. An *item* is one column definition or table
constraint. DuckDB parses all other constraints, and `ddl` resolves the names.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping

from ..errors import InternalError, NotSupportedError, ProgrammingError
from ..lazy import dataclass
from ..types import fold
from .brackets import NESTING, outermost
from .edits import blanked
from .lexer import Kind, Lexeme, matching_parenthesis, significant
from .names import name_at

_TABLE_CONSTRAINT_WORDS = frozenset({"CONSTRAINT", "FOREIGN", "UNIQUE", "PRIMARY", "CHECK"})
"""These words start a table constraint, whereas a column definition starts with its name."""

_ORDER_WORDS = frozenset({"ASC", "DESC", "NULLS", "FIRST", "LAST"})
_EXPRESSION_WORDS = frozenset(
    {
        *("AND", "OR", "NOT", "IN", "IS", "NULL", "TRUE", "FALSE", "AS", "DISTINCT", "FROM", "COLLATE"),
        *("CASE", "WHEN", "THEN", "ELSE", "END", "ARRAY", "ASC", "DESC"),
    }
)
"""These reserved words of expressions and index keys name a column only when quoted."""

ACTIONS = ("NO ACTION", "RESTRICT", "CASCADE", "SET NULL", "SET DEFAULT")
"""These are the actions of `ON DELETE` and `ON UPDATE`."""


@dataclass(frozen=True, slots=True)
class ForeignKeyClause:
    """A `ForeignKeyClause` is a foreign key as written, from offset `start` to `end`.

    `name` is None if it is unnamed. `parent` is the referenced table, whose name is at the 1-based `position`. Empty
    `parent_columns` mean its primary key.
    """

    name: str | None
    columns: tuple[str, ...]
    parent: tuple[str, ...]
    parent_columns: tuple[str, ...]
    on_delete: str
    on_update: str
    deferrable: bool
    deferred: bool
    start: int
    end: int
    position: int


@dataclass(frozen=True, slots=True)
class UniqueClause:
    """A `UniqueClause` is a unique or primary key as written, from offset `start` to `end`.

    `options` has the possibly empty spans of what DuckDB cannot parse: NULLS [NOT] DISTINCT, and the trailing
    DEFERRABLE and INITIALLY. `nulls_equal` stands for NULLS NOT DISTINCT.
    """

    name: str | None
    columns: tuple[str, ...]
    start: int
    end: int
    is_primary: bool = False
    deferrable: bool = False
    deferred: bool = False
    options: tuple[tuple[int, int], ...] = ()
    nulls_equal: bool = False

    def needs_index(self, generated: Iterable[str]) -> bool:
        """Return whether a unique index takes its place, since DuckDB has no constraints on these generated columns."""
        is_generated = not {*map(fold, generated)}.isdisjoint(map(fold, self.columns))
        return is_generated and not (self.is_primary or self.deferrable)


@dataclass(frozen=True, slots=True)
class IndexClause:
    """An `IndexClause` is the part of a CREATE INDEX after the table name.

    `parts` has each key part as SQL without its sort order, and `columns` its column name (empty for an expression).
    `condition` is the predicate, if any, of the WHERE at offset `end`. `nulls` is the possibly empty span of
    NULLS [NOT] DISTINCT, and `nulls_equal` says that it has NOT.
    """

    columns: tuple[str, ...]
    parts: tuple[str, ...]
    condition: str
    end: int
    nulls: tuple[int, int] = (0, 0)
    nulls_equal: bool = False


def items_of(lexemes: list[Lexeme]) -> list[list[Lexeme]]:
    """Split a parenthesized list at its top-level commas."""
    items: list[list[Lexeme]] = [[]]
    depth = 0
    for lexeme in lexemes:
        symbol = lexeme.text if lexeme.kind is Kind.SYMBOL else ""
        depth += NESTING.get(symbol, 0)
        if symbol == "," and depth == 1:
            items.append([])
        elif not (symbol == "(" and depth == 1):
            items[-1].append(lexeme)
    return items


def column_list_offset(sql: str) -> int:
    """Return the offset of a CREATE TABLE's column list, ignoring parentheses in quoted names."""
    return next(lexeme.start for lexeme in significant(sql) if lexeme.text == "(")


def without_foreign_keys(sql: str) -> str:
    """Remove the foreign keys from a CREATE TABLE. Raises errors.Error."""
    start = column_list_offset(sql)
    return sql[:start] + extract_foreign_keys(sql[start:])[0]


def extract_foreign_keys(text: str, *, blanks: bool = False) -> tuple[str, list[ForeignKeyClause]]:
    """Remove the foreign keys from a column list, and return the remaining text and the keys.

    `text` starts at the opening parenthesis. `blanks` replaces the keys with spaces to preserve offsets. Raises
    errors.Error.
    """
    found: list[ForeignKeyClause] = []
    pieces: list[str] = []
    position = leading = 0
    items = items_of(significant(text))
    for number, item in enumerate(items):
        for clause in foreign_keys_in(item):
            start, end = clause.start, clause.end
            if is_table_constraint(item) and number > leading:  # Also remove the preceding comma.
                start = items[number - 1][-1].end
            elif is_table_constraint(item) and number + 1 < len(items):
                end, leading = items[number + 1][0].start, leading + 1
            pieces += [
                text[position:start].rstrip() if not blanks else text[position:start],
                " " * (end - start) * blanks,
            ]
            position = end
            found.append(clause)
    return "".join([*pieces, text[position:]]), found


def constraint_names(text: str) -> tuple[str, ...]:
    """Return a table's constraint names in order, except for NOT NULL. Unnamed constraints give empty names.

    `text` starts at the opening parenthesis.
    """
    return tuple(name for item in items_of(significant(text)) for name in constraint_names_in(item))


def constraint_names_in(item: list[Lexeme]) -> list[str]:
    """Return the names of the keys and checks in one column or table constraint, with "" for unnamed ones."""
    names: list[str] = []
    for index in _outermost(item):
        if item[index].upper not in ("PRIMARY", "UNIQUE", "CHECK", "REFERENCES"):
            continue
        start = index
        if item[index].upper == "REFERENCES" and is_table_constraint(item):
            start = next((at for at in range(index) if item[at].upper == "FOREIGN"), index)
        names.append(_name_before(item, start)[0] or "")
    return names


def keyword_spans(item: list[Lexeme], *words: str) -> list[tuple[int, int]]:
    """Return the text span of each top-level use of keywords such as NOT NULL in a column or table constraint."""
    return [
        (item[at].start, item[at + len(words) - 1].end)
        for at in _outermost(item)
        if tuple(lexeme.upper for lexeme in item[at : at + len(words)]) == words
        and item[at - 1].upper != "IS"
    ]


def text_after_name(sql: str, word: str) -> str:
    """Return the SQL after a keyword and the qualified name that follows it, such as `(a INT)` for `TABLE t(a INT)`.

    DuckDB must have written the statement.
    """
    lexemes = significant(sql)
    found = name_at(lexemes, [lexeme.upper for lexeme in lexemes].index(word) + 1)
    if found is None:
        raise InternalError(f"no name follows {word} in {sql}")
    return sql[lexemes[found[1]].start :].rstrip("; \n")


def indexed_columns(sql: str) -> tuple[str, ...]:
    """Return the columns in DuckDB's CREATE INDEX text, with empty names for expressions."""
    lexemes = significant(sql.rstrip("; "))
    opening = next(at for at, lexeme in enumerate(lexemes) if lexeme.text == "(")
    parts = [
        [lexeme for lexeme in item if lexeme.text not in ("(", ")")] for item in items_of(lexemes[opening:])
    ]
    return tuple(part[0].identifier if len(part) == 1 else "" for part in parts)


def is_table_constraint(item: list[Lexeme]) -> bool:
    """Return whether an element of a CREATE TABLE's column list is a table constraint and not a column definition."""
    return bool(item) and item[0].upper in _TABLE_CONSTRAINT_WORDS


def foreign_keys_in(item: list[Lexeme]) -> Iterator[ForeignKeyClause]:
    """Yield the foreign keys in a column definition or table constraint. Raises errors.Error."""
    for index in _outermost(item):
        if item[index].upper != "REFERENCES":
            continue
        start = index
        columns: tuple[str, ...] = (item[0].identifier,)
        if is_table_constraint(item):
            start = next((at for at in range(index) if item[at].upper == "FOREIGN"), index)
            columns, next_index = _columns(item, start + 2)
            if next_index != index:
                raise _syntax_error(item[index])
        name, start = _name_before(item, start)
        yield _parse_references(item, index, name, columns, start)


def unique_in(item: list[Lexeme]) -> UniqueClause | None:
    """Return the first UNIQUE constraint in a column definition or table constraint, or None."""
    return next((clause for clause in unique_keys_in(item) if not clause.is_primary), None)


def unique_keys_in(item: list[Lexeme]) -> Iterator[UniqueClause]:
    """Yield the unique and primary keys in a column definition or table constraint. Raises ProgrammingError."""
    for index in _outermost(item):
        is_primary = [lexeme.upper for lexeme in item[index : index + 2]] == ["PRIMARY", "KEY"]
        if item[index].upper != "UNIQUE" and not is_primary:
            continue
        name, start = _name_before(item, index)
        columns: tuple[str, ...] = (item[0].identifier,)
        nulls_equal, next_index = (False, index + 2) if is_primary else _parse_nulls(item, index + 1)
        nulls = item[index + is_primary].end, item[next_index - 1].end
        if is_table_constraint(item):
            columns, next_index = _columns(item, next_index)
        deferrable, deferred, at = _parse_deferrability(item, next_index)
        end = item[at - 1].end
        options = nulls, (item[next_index - 1].end, end)
        yield UniqueClause(
            name, columns, item[start].start, end, is_primary, deferrable, deferred, options, nulls_equal
        )


def without_unique_keys(
    text: str, should_remove: Callable[[UniqueClause], bool]
) -> tuple[str, list[UniqueClause]]:
    """Remove the unique keys selected by `should_remove`, and return the remaining column list and those keys.

    `text` starts at the opening parenthesis. The columns of a removed primary key stay NOT NULL. Raises errors.Error.
    """
    items = items_of(significant(text)[:-1])
    by_item = [[clause for clause in unique_keys_in(item) if should_remove(clause)] for item in items]
    found = [clause for clauses in by_item for clause in clauses]
    required = {fold(name) for clause in found if clause.is_primary for name in clause.columns}
    written: list[str] = []
    for item, clauses in zip(items, by_item, strict=True):
        if item and not (clauses and is_table_constraint(item)):
            own = blanked(text, [(clause.start, clause.end) for clause in clauses])[
                item[0].start : item[-1].end
            ]
            is_required = not is_table_constraint(item) and fold(item[0].identifier) in required
            written.append(own + " NOT NULL" * (is_required and not keyword_spans(item, "NOT", "NULL")))
    return f"({', '.join(written)})" if found else text, found


def without_key_options(text: str) -> str:
    """Blank out the options of the unique keys in a column list that DuckDB cannot parse."""
    return blanked(text, [span for item in items_of(significant(text)) for span in key_options(item)])


def key_options(item: list[Lexeme]) -> list[tuple[int, int]]:
    """Return the `options` of all unique keys in a column definition or table constraint."""
    return [span for key in unique_keys_in(item) for span in key.options]


def index_clause(sql: str, lexemes: list[Lexeme]) -> IndexClause | None:
    """Parse the key of a CREATE INDEX or an ON CONFLICT target. Return None if there is no key list.

    `lexemes` run from after the table name, or CONFLICT, to the end of the clause.
    """
    opening = next((at for at, lexeme in enumerate(lexemes) if lexeme.text == "("), None)
    closing = None if opening is None else matching_parenthesis(lexemes, opening)
    if closing is None:
        return None
    columns: list[str] = []
    parts: list[str] = []
    for item in items_of(lexemes[opening:closing]):
        while len(item) > 1 and item[-1].upper in _ORDER_WORDS:
            item.pop()
        if not item:
            return None
        bare = [lexeme for lexeme in item if lexeme.text not in ("(", ")")]
        is_column = (
            len(bare) == 1
            and bare[0].kind in (Kind.WORD, Kind.QUOTED)
            and item[0].text in ("(", bare[0].text)
        )
        columns.append(bare[0].identifier if is_column else "")
        parts.append(bare[0].text if is_column else f"({sql[item[0].start : item[-1].end]})")
    rest = [lexeme for lexeme in lexemes[closing:] if lexeme.text != ";"]
    where = next((at for at, lexeme in enumerate(rest[:-1]) if lexeme.upper == "WHERE"), None)
    start = next((at for at, lexeme in enumerate(rest[:where]) if lexeme.upper == "NULLS"), 1)
    nulls_equal, after = _parse_nulls(rest, start)
    return IndexClause(
        tuple(columns),
        tuple(parts),
        "" if where is None else f"({sql[rest[where + 1].start : rest[-1].end]})",
        len(sql) if where is None else rest[where].start,
        (rest[start].start, rest[after - 1].end) if after > start else (0, 0),
        nulls_equal,
    )


def substitute_columns(expression: str, written: Mapping[str, str]) -> str:
    """Substitute columns in an expression. `written` maps lowercase column names to replacement SQL."""
    lexemes = significant(expression)
    for at in reversed(range(len(lexemes))):
        lexeme, before = lexemes[at], lexemes[at - 1].text.upper() if at else ""
        # A field of a struct, a type, a collation or a function may have a column's name.
        after = [next_.text for next_ in lexemes[at + 1 : at + 3]]
        is_call = after[:1] == ["("] or [lexeme.text, *after] == ["system", ".", "main"]
        is_other = before in (".", "::", "AS", "COLLATE") or is_call
        is_name = lexeme.kind is Kind.QUOTED or (
            lexeme.kind is Kind.WORD and lexeme.upper not in _EXPRESSION_WORDS
        )
        if is_name and not is_other and fold(lexeme.identifier) in written:
            expression = (
                expression[: lexeme.start] + written[fold(lexeme.identifier)] + expression[lexeme.end :]
            )
    return expression


def without_check_qualifiers(columns_sql: str, table: str) -> str:
    """Blank out the table's name before the columns in the CHECKs of a column list, as in `CHECK (t.i < 5)`.

    The constraints then also bind in copies of the table that have another name.
    """
    lexemes = significant(columns_sql)
    names = [fold(lexeme.identifier) for lexeme in lexemes]
    columns = {
        fold(item[0].identifier) for item in items_of(lexemes) if item and not is_table_constraint(item)
    }
    spans = [
        (lexemes[at].start, lexemes[at + 1].end)
        for index, lexeme in enumerate(lexemes)
        if lexeme.upper == "CHECK"
        for at in range(index + 2, (matching_parenthesis(lexemes, index + 1) or 0) - 2)
        if names[at - 1] != "." and names[at : at + 2] == [fold(table), "."] and names[at + 2] in columns
    ]
    return blanked(columns_sql, spans)


def uses_column(sql: str, column: str) -> bool:
    """Return whether an expression, or a list of them, uses the column of this folded name."""
    return substitute_columns(sql, {column: ""}) != sql


def _parse_nulls(item: list[Lexeme], at: int) -> tuple[bool, int]:
    """Parse an optional NULLS [NOT] DISTINCT, and return (whether NULLs are equal, next index)."""
    words = [lexeme.upper for lexeme in item[at : at + 3]]
    if words == ["NULLS", "NOT", "DISTINCT"]:
        return True, at + 3
    return False, at + 2 * (words[:2] == ["NULLS", "DISTINCT"])


def _parse_deferrability(item: list[Lexeme], at: int) -> tuple[bool, bool, int]:
    """Parse DEFERRABLE and INITIALLY options, and return (deferrable, deferred, next index)."""
    deferrable = deferred = False
    while True:
        words = [lexeme.upper for lexeme in item[at : at + 2]]
        if words == ["NOT", "DEFERRABLE"]:
            at += 2
        elif words[:1] == ["DEFERRABLE"]:
            deferrable, at = True, at + 1
        elif words in (["INITIALLY", "DEFERRED"], ["INITIALLY", "IMMEDIATE"]):
            deferred = words[1] == "DEFERRED"
            deferrable, at = deferrable or deferred, at + 2
        else:
            return deferrable, deferred, at


def _outermost(item: list[Lexeme]) -> Iterator[int]:
    """Yield the indexes of the top-level lexemes of a table constraint, or of a column definition after its name."""
    return (at for at in outermost(item) if at > 0 or is_table_constraint(item))


def _name_before(item: list[Lexeme], index: int) -> tuple[str | None, int]:
    """Return the `CONSTRAINT name` before `index`, if any, and the index where the constraint starts."""
    if index >= 2 and item[index - 2].upper == "CONSTRAINT":
        return item[index - 1].identifier, index - 2
    return None, index


def _columns(item: list[Lexeme], opening: int) -> tuple[tuple[str, ...], int]:
    """Return the names in parentheses and the index after them. Raises ProgrammingError."""
    closing = matching_parenthesis(item, opening) if opening < len(item) else None
    if closing is None:
        raise _syntax_error(item[min(opening, len(item) - 1)])
    names = item[opening + 1 : closing : 2]
    if not names or any(comma.text != "," for comma in item[opening + 2 : closing : 2]):
        raise _syntax_error(item[opening])
    return tuple(name.identifier for name in names), closing + 1


def _parse_references(
    item: list[Lexeme], index: int, name: str | None, columns: tuple[str, ...], start: int
) -> ForeignKeyClause:
    """Parse a foreign key from the REFERENCES at `index` onward."""
    found = name_at(item, index + 1)
    if found is None:
        raise _syntax_error(item[index])
    parent, at = found
    parent_columns: tuple[str, ...] = ()
    if at < len(item) and item[at].text == "(":
        parent_columns, at = _columns(item, at)
    actions = {"DELETE": "NO ACTION", "UPDATE": "NO ACTION"}
    deferrable = deferred = False
    while at < len(item):
        words = [lexeme.upper for lexeme in item[at : at + 4]]
        if words[:1] == ["ON"] and words[1:2] and words[1] in actions:
            action = next(
                (action for action in ACTIONS if action.split() == words[2 : 2 + len(action.split())]), None
            )
            if action is None:
                raise _syntax_error(item[min(at + 2, len(item) - 1)])
            actions[words[1]] = action
            at += 2 + len(action.split())
        elif words[:2] == ["MATCH", "SIMPLE"]:
            at += 2
        elif words[:1] == ["MATCH"]:
            raise NotSupportedError(
                "only MATCH SIMPLE is supported for foreign keys",
                hint="Omit MATCH. Use a CHECK constraint to require that all or none of the columns are NULL.",
                position=item[at].start + 1,
            )
        elif (timing := _parse_deferrability(item, at))[2] > at:
            deferrable, deferred, at = timing
        else:
            break
    return ForeignKeyClause(
        name,
        columns,
        parent,
        parent_columns,
        actions["DELETE"],
        actions["UPDATE"],
        deferrable,
        deferred,
        item[start].start,
        item[at - 1].end,
        item[index + 1].start + 1,
    )


def _syntax_error(lexeme: Lexeme) -> ProgrammingError:
    """Return the syntax error (42601) at a lexeme, with the FOREIGN KEY syntax as its hint."""
    return ProgrammingError(
        f'syntax error at or near "{lexeme.text}"',
        sqlstate="42601",
        position=lexeme.start + 1,
        hint="FOREIGN KEY (column, …) REFERENCES table (column, …)",
    )
