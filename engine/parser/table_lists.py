"""TRUNCATE and DROP TABLE take lists of tables. DuckDB validates unrecognized forms."""

from __future__ import annotations

from collections.abc import Sequence

from ..errors import NotSupportedError
from ..types import quote_identifier
from .lexer import Lexeme, first_word, significant
from .names import name_at
from .target import start_of_target

_SUFFIXES: tuple[list[str], ...] = (
    [],
    ["RESTRICT"],
    ["CONTINUE", "IDENTITY"],
    ["CONTINUE", "IDENTITY", "RESTRICT"],
)
_RESTARTS = (["RESTART", "IDENTITY"], ["RESTART", "IDENTITY", "RESTRICT"])
_DROP_SUFFIXES = (*_SUFFIXES[:2], ["CASCADE"])

Name = tuple[str, ...]


def truncated_names(sql: str) -> list[Name] | None:
    """Return the tables of a TRUNCATE, or None for an unrecognized form. Raises NotSupportedError for CASCADE."""
    lexemes = [lexeme for lexeme in significant(sql) if lexeme.upper != "TABLE"]
    names = _names(lexemes, 1, (*_SUFFIXES, *_RESTARTS))
    if names is None and lexemes[-1].upper == "CASCADE":
        raise NotSupportedError(
            "TRUNCATE … CASCADE is not supported",
            hint="Truncate the tables that reference this one first.",
            position=lexemes[-1].start + 1,
        )
    return names


def truncations(sql: str) -> list[str]:
    """Split a TRUNCATE into one DuckDB statement per table."""
    names = truncated_names(sql)
    return [sql] if names is None else [single_table_statement("TRUNCATE", name) for name in names]


def restarts_identity(sql: str) -> bool:
    """Return whether a TRUNCATE has RESTART IDENTITY, which restarts its tables' sequences."""
    words = [lexeme.upper for lexeme in significant(sql)[-3:]]
    return any(words[-len(end) :] == end for end in _RESTARTS)


def dropped_names(sql: str) -> list[Name] | None:
    """Return the tables of a DROP TABLE [IF EXISTS], or None for an unrecognized form."""
    lexemes = significant(sql)
    is_conditional = [lexeme.upper for lexeme in lexemes[2:4]] == ["IF", "EXISTS"]
    return _names(lexemes, 4 if is_conditional else 2, _DROP_SUFFIXES)


def drop_cascades(sql: str) -> bool:
    """Return whether a DROP ends with the keyword CASCADE, rather than with an object of that name."""
    lexemes = [lexeme for lexeme in significant(sql) if lexeme.text != ";"]
    rest = lexemes[start_of_target(lexemes) :]
    return len(rest) > 1 and rest[-1].upper == "CASCADE" and rest[-2].text not in (".", ",")


def split_by_table(sql: str) -> Sequence[str]:
    """Split a multi-table TRUNCATE or DROP TABLE into one statement per table. Other SQL is unchanged."""
    if first_word(sql) not in ("DROP", "TRUNCATE") or "," not in sql:
        return (sql,)
    lexemes = significant(sql)
    words = [lexeme.upper for lexeme in lexemes[:2]]
    if words[0] == "TRUNCATE":
        verb, names = "TRUNCATE", truncated_names(sql)
    elif words == ["DROP", "TABLE"]:
        verb, names = "DROP TABLE", dropped_names(sql)
    else:
        return (sql,)
    if names is None or len(names) == 1:
        return (sql,)
    return [single_table_statement(verb, name) for name in names]


def single_table_statement(verb: str, name: Name) -> str:
    """Return `verb` followed by a quoted table name, such as `TRUNCATE "s"."t"`."""
    return f"{verb} {'.'.join(map(quote_identifier, name))}"


def _names(lexemes: list[Lexeme], index: int, suffixes: Sequence[list[str]]) -> list[Name] | None:
    """Parse a comma-separated list of table names, or return None unless exactly one of `suffixes` follows it."""
    names: list[Name] = []
    while (found := name_at(lexemes, index)) is not None:
        name, index = found
        names.append(name)
        if index < len(lexemes) and lexemes[index].text == ",":
            index += 1
            continue
        return names if [lexeme.upper for lexeme in lexemes[index:]] in suffixes else None
    return None
