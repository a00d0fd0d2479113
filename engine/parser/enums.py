"""An ALTER TYPE that changes an enum is parsed to compute the enum's new labels.

    ALTER TYPE name ADD VALUE [IF NOT EXISTS] 'label' [BEFORE | AFTER 'label']
    ALTER TYPE name RENAME VALUE 'label' TO 'label'
    ALTER TYPE name RENAME TO name

`ddl/enums/` executes them.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..errors import Error, ProgrammingError
from ..lazy import dataclass
from ..types import quote_string
from .lexer import significant
from .names import name_at
from .reader import Reader
from .words import Words

_USAGE = (
    "ALTER TYPE name ADD VALUE [IF NOT EXISTS] 'label' [BEFORE | AFTER 'label']"
    " | RENAME VALUE 'label' TO 'label' | RENAME TO name"
)


@dataclass(frozen=True, slots=True)
class AddValue:
    """ADD VALUE inserts a label before or after `neighbor`, or at the end if that is None."""

    label: str
    if_not_exists: bool
    neighbor: str | None
    is_after: bool


@dataclass(frozen=True, slots=True)
class RenameValue:
    """RENAME VALUE renames a label and keeps its position."""

    old: str
    new: str


@dataclass(frozen=True, slots=True)
class RenameType:
    """RENAME TO renames the type within its schema."""

    new: str


Action = AddValue | RenameValue | RenameType


def parse_alter_type(sql: str) -> tuple[tuple[str, ...], Action] | None:
    """Return the type's name and the action, or None for any other statement. Raises ProgrammingError."""
    reader = Reader(sql)
    found = name_at(reader.lexemes, 2) if (reader.word(0), reader.word(1)) == ("ALTER", "TYPE") else None
    if found is None or reader.word(found[1]) not in ("ADD", "RENAME"):
        return None
    words = Words(sql, _USAGE)
    name, words.index = found
    action = _action(words)
    words.finish()
    return name, action


def _action(words: Words) -> Action:
    """Parse the RENAME TO, RENAME VALUE or ADD VALUE of an ALTER TYPE. Raises ProgrammingError."""
    if words.take("RENAME", "TO"):
        return RenameType(words.name())
    if words.take("RENAME", "VALUE"):
        old = words.string()
        words.expect("TO")
        return RenameValue(old, words.string())
    words.expect("ADD", "VALUE")
    if_not_exists = words.take("IF", "NOT", "EXISTS")
    label, is_after = words.string(), words.take("AFTER")
    neighbor = words.string() if is_after or words.take("BEFORE") else None
    return AddValue(label, if_not_exists, neighbor, is_after)


def labels_after(labels: Sequence[str], action: Action) -> list[str]:
    """Return an enum's labels after ADD or RENAME VALUE. Raises ProgrammingError for a missing or duplicate label."""
    changed = list(labels)
    match action:
        case AddValue(label, _, neighbor, is_after):
            _check_is_new(labels, label)
            changed.insert(len(labels) if neighbor is None else _index(labels, neighbor) + is_after, label)
        case RenameValue(old, new):
            changed[_index(labels, old)] = new
            _check_is_new(labels, new)
    return changed


def enum_sql(labels: Sequence[str]) -> str:
    """Return the type text `ENUM('a', 'b', …)` for these labels, spelled as DuckDB prints it."""
    return f"ENUM({', '.join(map(quote_string, labels))})"


def type_body(definition: str) -> str:
    """Return what follows AS in the catalog's CREATE TYPE, which contains no names of other types."""
    return definition[
        next(lexeme.end for lexeme in significant(definition) if lexeme.upper == "AS") :
    ].strip()


def labels_in(definition: str) -> list[str] | None:
    """Return the labels in the catalog's CREATE TYPE, or None if the type is not an enum."""
    body = significant(type_body(definition))
    if body[0].upper != "ENUM" or body[-1].text != ")":
        return None
    return [lexeme.string for lexeme in body if lexeme.string is not None]


def _index(labels: Sequence[str], label: str) -> int:
    """Return a label's position in an enum. Raises ProgrammingError (22023) if the enum lacks it."""
    if label not in labels:
        raise _error(f'"{label}" is not an existing enum label', "22023", labels)
    return labels.index(label)


def _check_is_new(labels: Sequence[str], label: str) -> None:
    """Raise ProgrammingError (42710) if an enum already has a label."""
    if label in labels:
        raise _error(f'enum label "{label}" already exists', "42710", labels)


def _error(message: str, sqlstate: str, labels: Sequence[str]) -> Error:
    """Return a ProgrammingError whose hint lists the enum's labels."""
    return ProgrammingError(message, sqlstate=sqlstate, hint=f"Its labels are: {', '.join(labels)}.")
