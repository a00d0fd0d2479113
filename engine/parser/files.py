"""A search of a statement finds the CSV and JSON files that it reads, with their options.

It does not cover COPY … FROM (`insert.py`), or files named in views or prepared statements.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ..lazy import dataclass
from ..types import fold
from .brackets import comma_spans
from .lexer import Kind, Lexeme, matching_parenthesis, significant

_FUNCTIONS = {
    **dict.fromkeys(("READ_CSV", "READ_CSV_AUTO"), "csv"),
    **dict.fromkeys(("READ_JSON", "READ_JSON_AUTO", "READ_NDJSON", "READ_NDJSON_AUTO"), "json"),
}
_SOURCES = frozenset({"JOIN", "USING", "PIVOT", "UNPIVOT", "SUMMARIZE", "DESCRIBE"})
"""Like FROM, these keywords precede a row source."""
_START = "START"
"""This pseudo-clause marks the start of a statement."""
_CLAUSES = frozenset(
    {
        *("WITH", "SELECT", "FROM", "WHERE", "GROUP", "HAVING", "WINDOW", "QUALIFY", "ORDER", "LIMIT", "SET"),
        *("VALUES", "RETURNING"),
    }
)
_OPENING, _CLOSING = ("(", "[", "{"), (")", "]", "}")


@dataclass(frozen=True, slots=True)
class Option:
    """An `Option` is a named argument. `value` is the value's first lexeme, and the span includes the leading comma."""

    value: str
    start: int
    end: int


@dataclass(frozen=True, slots=True)
class FileSource:
    """A `FileSource` is a `csv` or `json` source in FROM. `files` are the literals or parameters with its paths."""

    kind: str
    sql: str
    start: int
    files: Sequence[Lexeme]
    options: Mapping[str, Option]


def kind_of_file(name: str) -> str | None:
    """Return `csv` or `json` according to a file's extension, or None for other files."""
    ending = fold(name).removesuffix(".gz").removesuffix(".zst").rpartition(".")[2]
    return {"csv": "csv", "tsv": "csv", "json": "json", "jsonl": "json", "ndjson": "json"}.get(ending)


def file_sources(text: str) -> Iterator[FileSource]:
    """Yield each CSV or JSON source, a reader call or a bare path, in SQL whose parameters are numbered."""
    lexemes = significant(text)
    clauses = [_START]
    for at, lexeme in enumerate(lexemes[:-1]):
        following = lexemes[at + 1]
        if lexeme.text == "(":
            clauses.append("")
        elif lexeme.text == ")":
            clauses = clauses[:-1] or [_START]
        elif lexeme.upper in _CLAUSES and (
            clauses[-1] or lexemes[at - 1].text == "("
        ):  # This excludes trim('x' FROM 'y').
            clauses[-1] = lexeme.upper
        is_before_source = lexeme.upper in _SOURCES or (
            clauses[-1] == "FROM" and (lexeme.upper == "FROM" or lexeme.text == ",")
        )
        if is_before_source and following.kind in (Kind.STRING, Kind.QUOTED):
            kind = kind_of_file(following.text[1:-1])
            if kind is not None:
                yield FileSource(kind, following.text, following.start, [following], {})
        elif lexeme.upper in _FUNCTIONS and following.text == "(":
            end = matching_parenthesis(lexemes, at + 1)
            inside = lexemes[at + 2 : end]
            files = _files(inside)
            if end is not None and files:
                sql = text[lexeme.start : lexemes[end].end]
                yield FileSource(_FUNCTIONS[lexeme.upper], sql, lexeme.start, files, _options(inside))


def _files(lexemes: Sequence[Lexeme]) -> Sequence[Lexeme]:
    """Return the paths in a call's first argument, which may be a list, or nothing if any is computed."""
    named = lexemes[: _end_of_value(lexemes, 0) + 1]
    if named and named[0].text == "[":
        named = named[1:-1]
    elif len(named) > 1 and named[1].text == "::":
        named = named[:1]
    files, between = named[::2], named[1::2]
    is_plain = all(lexeme.kind in (Kind.STRING, Kind.PARAMETER) for lexeme in files)
    return files if is_plain and all(lexeme.text == "," for lexeme in between) else ()


def _options(lexemes: list[Lexeme]) -> dict[str, Option]:
    """Return a call's `name = value` options by folded name."""
    return {
        fold(lexemes[at].identifier): Option(
            lexemes[at + 2].text, lexemes[at - 1].start, lexemes[end - 1].end
        )
        for at, end in comma_spans(lexemes, 0, len(lexemes))[1:]
        if end - at > 2 and lexemes[at + 1].text in ("=", ":=")
    }


def _end_of_value(lexemes: Sequence[Lexeme], start: int) -> int:
    """Return the index of the last lexeme of the value that begins at `start`."""
    depth = 0
    for at in range(start, len(lexemes)):
        if depth == 0 and lexemes[at].text == ",":
            return at - 1
        depth += (lexemes[at].text in _OPENING) - (lexemes[at].text in _CLOSING)
    return len(lexemes) - 1
