"""An ALTER TABLE or ALTER VIEW is parsed to find its action.

A keyword counts only where the grammar has it, so a column may be called `type`, `if` or `cascade`. An unknown or
malformed action is `OTHER`, and DuckDB reports what is wrong with it. Only DROP and RENAME CONSTRAINT, which DuckDB
does not implement, raise their own syntax errors (42601).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field, replace
from enum import Enum, auto

from ..errors import ProgrammingError
from ..lazy import dataclass
from ..types import fold, quote_identifier
from .brackets import comma_spans, find_word
from .constraints import is_table_constraint
from .lexer import Kind, Lexeme, significant
from .names import name_at
from .target import start_of_target
from .text_cache import cached_by_text
from .words import Words

_USAGE = "ALTER TABLE name DROP CONSTRAINT [IF EXISTS] name | RENAME CONSTRAINT name TO name"


class Action(Enum):
    """An ALTER does one of these. The actions on a column also apply to a field of a struct."""

    ADD_COLUMN = auto()
    DROP_COLUMN = auto()
    RENAME_COLUMN = auto()
    SET_TYPE = auto()
    SET_DEFAULT = auto()
    DROP_DEFAULT = auto()
    SET_NOT_NULL = auto()
    DROP_NOT_NULL = auto()
    ADD_CONSTRAINT = auto()
    DROP_CONSTRAINT = auto()
    RENAME_CONSTRAINT = auto()
    VALIDATE_CONSTRAINT = auto()
    RENAME = auto()
    SET_OPTIONS = auto()
    RESET_OPTIONS = auto()
    SET_REPLICATION = auto()
    SET_SORT_KEY = auto()
    RESET_SORT_KEY = auto()
    OTHER = auto()


CONSTRAINT_ACTIONS = frozenset(
    {Action.ADD_CONSTRAINT, Action.DROP_CONSTRAINT, Action.RENAME_CONSTRAINT, Action.VALIDATE_CONSTRAINT}
)
OPTION_ACTIONS = frozenset({Action.SET_OPTIONS, Action.RESET_OPTIONS})
SORT_ACTIONS = frozenset({Action.SET_SORT_KEY, Action.RESET_SORT_KEY})

_WITH_ARGUMENTS = {
    ("SET", "("): Action.SET_OPTIONS,
    ("RESET", "("): Action.RESET_OPTIONS,
    ("SET", "REPLICATION"): Action.SET_REPLICATION,
    ("SET", "SORTED", "BY"): Action.SET_SORT_KEY,
    ("RESET", "SORTED", "BY"): Action.RESET_SORT_KEY,
    ("VALIDATE", "CONSTRAINT"): Action.VALIDATE_CONSTRAINT,
}
_COLUMN_ACTIONS = {
    ("SET", "DEFAULT"): Action.SET_DEFAULT,
    ("DROP", "DEFAULT"): Action.DROP_DEFAULT,
    ("SET", "NOT", "NULL"): Action.SET_NOT_NULL,
    ("DROP", "NOT", "NULL"): Action.DROP_NOT_NULL,
}


@dataclass(frozen=True, slots=True)
class Alteration:
    """An `Alteration` holds the parts of an ALTER. Parts that its action does not have are empty."""

    text: str
    object_kind: str = ""
    table: tuple[str, ...] = ()
    action: Action = Action.OTHER
    path: tuple[str, ...] = ()
    """This is a constraint name, or a column name followed by nested field names."""
    new_name: str = ""
    new_name_sql: str = ""
    """This is `new_name` as an SQL identifier, quoted if the user quoted it."""
    is_conditional: bool = False
    """This is true if the action has IF [NOT] EXISTS."""
    cascades: bool = False
    item: list[Lexeme] = field(default_factory=list)
    """This is the added column or constraint, in CREATE TABLE syntax."""
    type: Sequence[Lexeme] = ()
    """This is the new type with its collation. It may be omitted before USING."""
    using: Lexeme | None = None
    expression: Sequence[Lexeme] = ()
    """This is the expression after USING or SET DEFAULT."""
    arguments_at: int = 0
    """Options, a replication mode or a sort key begin at this lexeme index."""

    @property
    def is_field(self) -> bool:
        """Return whether the action applies to a field of a struct."""
        return len(self.path) > 1

    @property
    def renamed_column(self) -> tuple[str, str] | None:
        """Return the old and new name if a whole column is renamed, otherwise None."""
        return (self.path[0], self.new_name) if self.column_of(Action.RENAME_COLUMN) else None

    @property
    def renamed_table(self) -> str | None:
        """Return the new name of RENAME TO, or None for other actions."""
        return self.new_name if self.action is Action.RENAME else None

    def column_of(self, action: Action) -> str | None:
        """Return the lowercase column name if the statement applies `action` to a whole column, otherwise None."""
        return fold(self.path[0]) if self.action is action and not self.is_field else None

    def position(self, index: int) -> int:
        """Return the 1-based character position in the ALTER of the lexeme at `index`, for an error message."""
        return significant(self.text)[index].start + 1

    def sql(self, part: Sequence[Lexeme]) -> str:
        """Return the original SQL text that a run of the ALTER's lexemes covers, or "" for an empty run."""
        return self.text[part[0].start : part[-1].end] if part else ""

    @property
    def uncollated_type(self) -> str:
        """Return the new type without its collation, as CAST accepts it."""
        return self.sql(self.type[: find_word(self.type, "COLLATE")])


@cached_by_text
def parse_alter(text: str) -> Alteration:
    """Parse an ALTER into its target and action. Any other statement gets the action `OTHER`.

    For objects other than tables and views, only RENAME TO is recognized.
    """
    words = Words(text, _USAGE)
    if not words.take("ALTER") or words.next is None:
        return Alteration(text)
    kind = words.next.upper
    table, words.index = name_at(words.lexemes, start_of_target(words.lexemes)) or ((), 0)
    other = Alteration(text, kind, table)
    parsed = _action(words, other)
    return parsed if kind in ("TABLE", "VIEW") or parsed.action is Action.RENAME else other


def _action(words: Words, other: Alteration) -> Alteration:
    """Parse the action after the name in an ALTER, or return `other` if it is unknown or one of several."""
    for keywords, action in _WITH_ARGUMENTS.items():
        if words.take(*keywords):
            return replace(other, action=action, arguments_at=words.index)
    if not other.table or len(comma_spans(words.lexemes, words.index, len(words.lexemes))) != 1:
        return other
    if words.take("DROP", "CONSTRAINT"):
        return _drop(words, replace(other, action=Action.DROP_CONSTRAINT))
    if words.take("RENAME", "CONSTRAINT"):
        return _rename(words, replace(other, action=Action.RENAME_CONSTRAINT, path=(words.name(),)))
    try:
        return _duckdb_action(words, other)
    except ProgrammingError:
        return other


def _duckdb_action(words: Words, other: Alteration) -> Alteration:
    """Parse an ADD, DROP, RENAME or ALTER COLUMN action, or return `other` for any other verb."""
    verb = words.take_one("ADD", "DROP", "RENAME", "ALTER")
    if verb == "RENAME" and words.next is not None and words.next.upper == "TO":
        return _rename(words, replace(other, action=Action.RENAME))
    words.take("COLUMN")
    match verb:
        case "ADD":
            return _add(words, other)
        case "DROP":
            return _drop(words, replace(other, action=Action.DROP_COLUMN))
        case "RENAME":
            return _rename(words, replace(other, action=Action.RENAME_COLUMN, path=words.qualified_name()))
        case "ALTER":
            return _alter_column(words, replace(other, path=words.qualified_name()))
    return other


def _add(words: Words, parsed: Alteration) -> Alteration:
    """Parse the column or table constraint after ALTER TABLE … ADD, including IF NOT EXISTS."""
    is_conditional = words.take("IF", "NOT", "EXISTS")
    parsed = replace(parsed, is_conditional=is_conditional, item=words.lexemes[words.index :])
    if is_table_constraint(parsed.item):
        return replace(parsed, action=Action.ADD_CONSTRAINT)
    return replace(parsed, action=Action.ADD_COLUMN, path=words.qualified_name())


def _drop(words: Words, parsed: Alteration) -> Alteration:
    """Parse `[IF EXISTS] name [RESTRICT | CASCADE]` after DROP COLUMN or DROP CONSTRAINT."""
    is_conditional = words.take("IF", "EXISTS")
    path = words.qualified_name() if parsed.action is Action.DROP_COLUMN else (words.name(),)
    cascades = words.take_one("RESTRICT", "CASCADE") == "CASCADE"
    words.finish()
    return replace(parsed, path=path, is_conditional=is_conditional, cascades=cascades)


def _rename(words: Words, parsed: Alteration) -> Alteration:
    """Parse the `TO name` that ends a RENAME, and return the alteration with that new name."""
    words.expect("TO")
    if new_name := words.next.string if words.next else None:  # DuckDB accepts a string here.
        words.index += 1
    else:
        new_name = words.name()
    words.finish()
    is_bare = words.lexemes[-1].kind is Kind.WORD
    return replace(
        parsed, new_name=new_name, new_name_sql=new_name if is_bare else quote_identifier(new_name)
    )


def _alter_column(words: Words, parsed: Alteration) -> Alteration:
    """Parse the change in an ALTER COLUMN: its default, its NOT NULL, or its type with an optional USING."""
    for keywords, action in _COLUMN_ACTIONS.items():
        if words.take(*keywords):
            return replace(parsed, action=action, expression=words.lexemes[words.index :])
    if words.take("SET"):
        words.take("DATA")
    words.expect("TYPE")
    rest = words.lexemes[words.index :]
    if (at := find_word(rest, "USING")) is None:
        return replace(parsed, action=Action.SET_TYPE, type=rest)
    if not rest[at + 1 :]:
        raise words.error()
    return replace(parsed, action=Action.SET_TYPE, type=rest[:at], using=rest[at], expression=rest[at + 1 :])
