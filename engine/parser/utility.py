"""The utility parser reads CALL, COMMENT ON, DETACH, SHOW, and the statements that transfer whole databases.

It never raises. A form that it does not know has empty parts or gives None, and DuckDB reports what is wrong with it.
"""

from __future__ import annotations

from collections.abc import Mapping

from ..lazy import dataclass
from ..types import fold
from .brackets import arguments
from .lexer import Kind, Lexeme, significant
from .names import name_at


@dataclass(frozen=True, slots=True)
class Call:
    """This is a CALL of the lowercase `function`.

    `arguments` maps lowercase names to SQL. The last positional argument has the empty name.
    """

    function: str
    arguments: Mapping[str, str]
    query: str
    """This query is equivalent to the CALL."""


def parse_call(sql: str) -> Call:
    """Parse a CALL into its function name, its arguments and an equivalent SELECT."""
    lexemes, given = significant(sql), {}
    for first, end in arguments(lexemes, 2):
        if first < end:
            is_named = end - first > 2 and lexemes[first + 1].text in (":=", "=", "=>")
            name = fold(lexemes[first].identifier) if is_named else ""
            given[name] = sql[lexemes[first + 2 * is_named].start : lexemes[end - 1].end]
    function = fold(lexemes[1].identifier) if len(lexemes) > 3 else ""
    return Call(function, given, f"SELECT * FROM\n{sql[lexemes[0].end :]}\n")


@dataclass(frozen=True, slots=True)
class CommentOn:
    """This is a COMMENT ON. `owner` is the object or, for a column, its relation."""

    kind: str
    owner: tuple[str, ...]
    column: str | None
    clause: tuple[str, int] | None
    """This is the text from IS on, with its offset."""
    value_sql: str | None
    """This is what follows IS, if that is a single literal."""


def parse_comment(sql: str) -> CommentOn:
    """Parse a COMMENT ON into the object's kind and name, any column, and the comment's SQL."""
    lexemes = significant(sql)
    start = 4 if [lexeme.upper for lexeme in lexemes[2:4]] == ["MACRO", "TABLE"] else 3
    kind = " ".join(lexeme.upper for lexeme in lexemes[2:start])
    name, end = name_at(lexemes, start) or ((), len(lexemes))
    owner, column = (name[:-1], name[-1]) if kind == "COLUMN" and name else (name, None)
    rest = lexemes[end:]
    clause = (sql[rest[0].start :], rest[0].start) if rest else None
    return CommentOn(
        kind, owner, column, clause, rest[1].text if len(rest) == 2 and rest[0].upper == "IS" else None
    )


@dataclass(frozen=True, slots=True)
class Transfer:
    """This is an EXPORT DATABASE, IMPORT DATABASE or COPY FROM DATABASE.

    `source` and `target` each name a database or directory, and are empty for the current database.
    """

    source: str
    target: str
    parts: frozenset[str] = frozenset({"SCHEMA", "DATA"})
    options_sql: str = ""
    copy_options: tuple[str, str] = ("", "")
    """These are the format of an export, and the options with which COPY writes it."""


def parse_transfer(sql: str) -> Transfer | None:
    """Parse an EXPORT, IMPORT or COPY FROM DATABASE, or return None for an unrecognized form."""
    lexemes = significant(sql)
    words = [lexeme.upper for lexeme in lexemes]
    if words[0] == "COPY":
        if len(words) not in (6, 9) or words[4] != "TO":
            return None
        names = lexemes[3].identifier, lexemes[5].identifier
        return Transfer(*names, frozenset(words[7:8])) if words[7:] else Transfer(*names)
    database, at = (lexemes[2].identifier, 4) if words[3:4] == ["TO"] else ("", 2)
    if at >= len(lexemes) or lexemes[at].kind is not Kind.STRING:
        return None
    if words[0] == "IMPORT":
        return None if words[3:] else Transfer(lexemes[at].value, "")
    options = _options(lexemes[at + 1 :], sql)
    return Transfer(database, lexemes[at].value, options_sql=sql[lexemes[at].end :], copy_options=options)


def _options(lexemes: list[Lexeme], sql: str) -> tuple[str, str]:
    """Return an EXPORT's format, and its options in COPY … TO syntax. CSV has a header by default."""
    words = [lexeme.upper or lexeme.text.upper() for lexeme in lexemes]
    given = sql[lexemes[1].start : lexemes[-1].start] if len(lexemes) > 2 else "FORMAT csv"
    if "FORMAT" not in words and len(lexemes) > 2:
        given = f"FORMAT csv, {given}"
    file_format = words[words.index("FORMAT") + 1].strip("'") if "FORMAT" in words[:-1] else "CSV"
    return (
        file_format,
        f"({given}{', HEADER true' if file_format == 'CSV' and 'HEADER' not in words else ''})",
    )


def operands(sql: str) -> list[str]:
    """Return all that follows the verb, without quotes: the words of a SHOW, or the database of a DETACH."""
    return [lexeme.value for lexeme in significant(sql)[1:]]
