"""COPY … FROM STDIN and COPY … TO STDOUT are parsed in PostgreSQL's current and legacy syntax.

Conflicting options and invalid values are rejected as in PostgreSQL. The engine handles COPY with a file.
"""

from __future__ import annotations

import codecs
from dataclasses import field, replace
from typing import Any

from duckraft.engine.data_api import codec_of
from duckraft.engine.errors import NotSupportedError, ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Kind, Words, is_on, matching_parenthesis
from duckraft.engine.postgres.api import text_of

_USAGE = (
    "COPY table [(column, …)] FROM STDIN [WITH (option, …)] [WHERE condition], or COPY {table | (query)} TO STDOUT"
    " [WITH (option, …)]"
)
_FORMATS = ("text", "csv", "binary")
_LISTS = ("force_quote", "force_null", "force_not_null")
ALL_COLUMNS = "*"


@dataclass(frozen=True, slots=True)
class CopyOptions:
    """`CopyOptions` describe the format of COPY data.

    - `format` is `text`, `csv` or `binary`. `quote` and `escape` apply to CSV.
    - `header` is `on`, `match` or empty. `skip` is the number of lines before the header or the rows.
    - The `force_` options list column names, or only `*` for all columns.
    - `encoding` names a Python codec.
    - `skip_blank_lines` is `on`, `off`, or empty to skip lines of spaces and trailing rows of separators.
    """

    format: str = "text"
    delimiter: str = ""
    null: str = ""
    header: str = ""
    quote: str = '"'
    escape: str = '"'
    force_quote: tuple[str, ...] = ()
    force_null: tuple[str, ...] = ()
    force_not_null: tuple[str, ...] = ()
    encoding: str = "utf-8"
    skip: int = 0
    skip_blank_lines: str = ""


@dataclass(frozen=True, slots=True)
class ParsedCopy:
    """A `ParsedCopy` is a parsed client-side COPY. `is_in` is True for FROM STDIN.

    `name` is the table's qualified name, and `target` is that name as written. `query` replaces the table in COPY
    (query) TO. `condition` is the WHERE condition of COPY FROM.
    """

    is_in: bool
    name: tuple[str, ...]
    target: str
    columns: tuple[str, ...] | None
    query: str | None
    options: CopyOptions
    condition: str | None = None


@dataclass(slots=True)
class _ParsedOptions:
    """`_ParsedOptions` collects options during parsing and rejects duplicates."""

    values: dict[str, Any] = field(default_factory=dict)

    def put(self, name: str, value: Any, words: Words) -> None:
        """Record an option's value. Raises ProgrammingError (42601) if the option was already given."""
        if name in self.values:
            raise ProgrammingError(
                "conflicting or redundant options", sqlstate="42601", position=words.position, hint=_USAGE
            )
        self.values[name] = value


def parse_copy(sql: str) -> ParsedCopy | None:
    """Parse a COPY, or return None if it uses neither STDIN nor STDOUT. Raises errors.Error."""
    words = Words(sql, _USAGE)
    words.expect("COPY")
    given = _ParsedOptions()
    if words.take("BINARY"):
        given.put("format", "binary", words)
    name: tuple[str, ...] = ()
    columns: tuple[str, ...] | None = None
    query = None
    start = words.index
    if words.next is not None and words.next.text == "(":
        closing = matching_parenthesis(words.lexemes, start)
        if closing is None:
            return None
        query = sql[words.lexemes[start].end : words.lexemes[closing].start]
        query = " " * words.lexemes[start].end + query
        target = ""
        words.index = closing + 1
    else:
        if words.next is None or words.next.kind not in (Kind.WORD, Kind.QUOTED):
            return None
        name = words.qualified_name()
        target = sql[words.lexemes[start].start : words.lexemes[words.index - 1].end]
        columns = words.names() if words.next is not None and words.next.text == "(" else None
    direction = words.take_one("FROM", "TO")
    if direction is None or not words.take("STDIN" if direction == "FROM" else "STDOUT"):
        return None
    if words.take("USING", "DELIMITERS"):
        given.put("delimiter", _string(words), words)
    words.take("WITH")
    if words.next is not None and words.next.text == "(":
        _parse_option_list(words, given)
    else:
        _parse_legacy_options(words, given)
    condition = None
    if direction == "FROM" and words.take("WHERE") and words.next is not None:
        condition = sql[words.next.start : words.lexemes[-1].end]
        words.index = len(words.lexemes)
    words.finish()
    options = _options(given.values, is_in=direction == "FROM")
    return ParsedCopy(direction == "FROM", name, target, columns, query, options, condition)


def _string(words: Words) -> str:
    """Consume a string literal and return its value, resolving E'…' escapes. Raises ProgrammingError."""
    lexeme = words.next
    if lexeme is None or lexeme.kind is not Kind.STRING:
        raise words.error()
    words.index += 1
    if lexeme.text[:2].upper() == "E'":
        raw = lexeme.text[2:-1].replace("''", "'").encode("latin-1", "backslashreplace")
        try:
            return codecs.decode(raw, "unicode_escape")
        except ValueError:
            raise ProgrammingError(
                "invalid escape in a string", sqlstate="22025", position=lexeme.start + 1
            ) from None
    return text_of(lexeme)


def _parse_option_list(words: Words, given: _ParsedOptions) -> None:
    """Parse COPY's parenthesized option list, such as `(FORMAT csv, HEADER)`, into `given`."""
    words.expect("(")
    while True:
        name = words.name().lower()
        value: Any = None
        if words.next is not None and words.next.text == "(":
            value = words.names()
        elif words.take("*"):
            value = (ALL_COLUMNS,)
        elif words.next is not None and words.next.text not in (",", ")"):
            if words.next.kind is Kind.STRING:
                value = _string(words)
            else:
                value = text_of(words.lexemes[words.index])
                words.index += 1
        given.put(name, value, words)
        if not words.take(","):
            break
    words.expect(")")


def _parse_legacy_options(words: Words, given: _ParsedOptions) -> None:
    """Parse COPY's legacy options without parentheses, such as `CSV HEADER`, into `given`."""
    while word := words.take_one(
        "BINARY",
        "CSV",
        "DELIMITER",
        "NULL",
        "HEADER",
        "QUOTE",
        "ESCAPE",
        "FORCE",
        "ENCODING",
        "FREEZE",
        "OIDS",
    ):
        match word:
            case "BINARY" | "CSV":
                given.put("format", word.lower(), words)
            case "HEADER" | "FREEZE":
                given.put(word.lower(), None, words)
            case "FORCE":
                kind = "quote" if words.take("QUOTE") else "null"
                if kind == "null":
                    kind = "not_null" if words.take("NOT") else "null"
                    words.expect("NULL")
                given.put(f"force_{kind}", _bare_names(words), words)
            case _:
                words.take("AS")
                given.put(word.lower(), _string(words), words)


def _bare_names(words: Words) -> tuple[str, ...]:
    """Parse `*` or a comma-separated list of column names without parentheses."""
    if words.take("*"):
        return (ALL_COLUMNS,)
    names = [words.name()]
    while words.take(","):
        names.append(words.name())
    return tuple(names)


def _options(given: dict[str, Any], *, is_in: bool) -> CopyOptions:
    """Validate the parsed options and fill in their defaults. Raises errors.Error."""
    kind = str(given.pop("format", "text")).lower()
    if kind not in _FORMATS:
        raise ProgrammingError(
            f'COPY format "{kind}" not recognized',
            sqlstate="22023",
            hint="Use text, csv or binary. COPY with a file supports the DuckDB formats.",
        )
    for name in ("delimiter", "null", "quote", "escape", "encoding"):
        if not isinstance(given.get(name, ""), str):
            raise ProgrammingError(f"COPY {name} requires a string", sqlstate="42601", hint=_USAGE)
    given.pop("freeze", None)
    header = given.pop("header", "off")
    encoding = given.pop("encoding", None) or "utf-8"
    options = CopyOptions(kind, header=_header(header, is_in=is_in), encoding=codec_of(encoding))
    if kind == "binary":
        for name in ("delimiter", "null", *_LISTS, "quote", "escape"):
            if name in given:
                raise ProgrammingError(f"cannot specify {name.upper()} in BINARY mode", sqlstate="42601")
        if options.header:
            raise ProgrammingError("cannot specify HEADER in BINARY mode", sqlstate="42601")
    csv = kind == "csv"
    quote = given.pop("quote", None)
    escape = given.pop("escape", None)
    options = replace(
        options,
        delimiter=given.pop("delimiter", None) or ("," if csv else "\t"),
        null=given.pop("null", "" if csv else "\\N"),
        quote=quote or '"',
        escape=escape or quote or '"',
        force_quote=_columns("force_quote", given.pop("force_quote", ())),
        force_null=_columns("force_null", given.pop("force_null", ())),
        force_not_null=_columns("force_not_null", given.pop("force_not_null", ())),
    )
    if csv and is_in:
        options = replace(options, skip=_count("skip", given.pop("skip", "0")))
        if "skip_blank_lines" in given:
            options = replace(
                options,
                skip_blank_lines="on"
                if is_on("skip_blank_lines", str(given.pop("skip_blank_lines") or "on"))
                else "off",
            )
    if given:
        raise ProgrammingError(f'option "{next(iter(given))}" not recognized', sqlstate="42601", hint=_USAGE)
    _check(options, has_quoting=quote is not None or escape is not None, is_in=is_in)
    return options


def _header(value: Any, *, is_in: bool) -> str:
    """Normalize the HEADER option to "on", "match", or "" for off. Raises ProgrammingError."""
    if value is None:
        return "on"
    if str(value).lower() == "match":
        if not is_in:
            raise ProgrammingError('cannot use "match" with HEADER in COPY TO', sqlstate="42601")
        return "match"
    return "on" if is_on("header", str(value)) else ""


def _count(name: str, value: Any) -> int:
    """Return an option's argument as a number of lines. Raises ProgrammingError (22023) if it is not one."""
    if not (isinstance(value, str) and value.isdecimal()):
        raise ProgrammingError(f'argument to option "{name}" must be a number of lines', sqlstate="22023")
    return int(value)


def _columns(name: str, value: Any) -> tuple[str, ...]:
    """Return an option's argument if it is a list of column names. Raises ProgrammingError (22023) if not."""
    if not isinstance(value, tuple):
        raise ProgrammingError(
            f'argument to option "{name}" must be a list of column names', sqlstate="22023"
        )
    return value


def _check(options: CopyOptions, *, has_quoting: bool, is_in: bool) -> None:
    """Raise errors.Error for option values and combinations that PostgreSQL rejects."""
    csv = options.format == "csv"
    for name, value in (
        ("delimiter", options.delimiter),
        ("quote", options.quote),
        ("escape", options.escape),
    ):
        if len(value.encode()) != 1:
            raise NotSupportedError(f"COPY {name} must be a single one-byte character")
    if options.delimiter in "\r\n" or any(character in options.null for character in "\r\n"):
        raise ProgrammingError(
            "COPY delimiter and null cannot use newline or carriage return", sqlstate="22023"
        )
    if not csv and options.delimiter in "\\.abcdefghijklmnopqrstuvwxyz0123456789":
        raise ProgrammingError(f'COPY delimiter cannot be "{options.delimiter}"', sqlstate="22023")
    if not csv and (has_quoting or options.force_quote or options.force_null or options.force_not_null):
        raise NotSupportedError("COPY quote, escape and force are available only in CSV mode")
    if csv and options.delimiter == options.quote:
        raise ProgrammingError("COPY delimiter and quote must be different", sqlstate="22023")
    if options.force_quote and is_in:
        raise NotSupportedError("COPY force quote is only available using COPY TO")
    if (options.force_null or options.force_not_null) and not is_in:
        raise NotSupportedError("COPY force null and force not null are only available using COPY FROM")
    if options.format != "binary" and options.delimiter in options.null:
        raise NotSupportedError("COPY delimiter must not appear in the NULL specification")
    if csv and options.quote in options.null:
        raise NotSupportedError("CSV quote character must not appear in the NULL specification")
