"""INSERT and COPY … FROM are parsed into parts of the user's own text.

Unrecognized forms give None, and are left for DuckDB to validate.
"""

from __future__ import annotations

from ..lazy import dataclass
from ..types import fold
from .brackets import comma_spans, find_word
from .lexer import Kind, Lexeme, matching_parenthesis, significant
from .names import name_at
from .reader import Reader, assignments
from .returning import split_returning
from .text_cache import cached_by_text


@dataclass(frozen=True, slots=True)
class InsertParts:
    """`InsertParts` holds a parsed INSERT.

    - `verb` is `INSERT INTO`, `INSERT OR REPLACE INTO` or `INSERT OR IGNORE INTO`, and `prefix` is a leading WITH.
    - `query` produces the rows and includes the prefix. `is_values` marks a VALUES list or DEFAULT VALUES.
    - `tail` has ON CONFLICT and RETURNING.
    - `body`, at offset `body_start`, runs from after the target to the tail, for retargeting the INSERT.
    - `listed_rows` counts the VALUES rows if the statement handles conflicts, and is otherwise 0.
    """

    verb: str
    prefix: str
    name: tuple[str, ...]
    alias: str | None
    columns: tuple[str, ...] | None
    by_name: bool
    query: str
    is_values: bool
    body: str
    body_start: int
    tail: str
    returning: bool
    listed_rows: int

    @property
    def on_conflict(self) -> str:
        """Return the text of the INSERT's ON CONFLICT clause without any RETURNING, or "" if it has none."""
        return split_returning(self.tail)[0]

    @property
    def handles_conflicts(self) -> bool:
        """Return whether the INSERT has OR REPLACE, OR IGNORE or an ON CONFLICT clause."""
        return self.verb != "INSERT INTO" or self.tail[:2].upper() == "ON"

    @property
    def is_multirow_upsert(self) -> bool:
        """Return whether the statement updates on conflict and may have several input rows."""
        updates = self.verb == "INSERT OR REPLACE INTO" or self._conflict_word == "UPDATE"
        return updates and (not self.is_values or self.listed_rows > 1)

    @property
    def ignores(self) -> bool:
        """Return whether conflicting rows are skipped."""
        return self.verb == "INSERT OR IGNORE INTO" or self._conflict_word == "NOTHING"

    @property
    def _conflict_word(self) -> str:
        """Return the keyword after ON CONFLICT … DO, or an empty string."""
        reader = Reader(self.tail)
        do = reader.find(0, "DO") if reader.word(0) == "ON" else None
        return "" if do is None else reader.word(do + 1)


@dataclass(frozen=True, slots=True)
class CopyParts:
    """`CopyParts` holds a parsed COPY … FROM.

    `file` is an SQL expression at offset `file_start`, and `options` are (name, SQL value) pairs. The table name ends
    at offset `name_end`.
    """

    name: tuple[str, ...]
    columns: tuple[str, ...] | None
    file: str
    options: tuple[tuple[str, str], ...]
    name_end: int
    file_start: int


@dataclass(frozen=True, slots=True)
class ConflictUpdate:
    """`ConflictUpdate` holds a parsed ON CONFLICT DO UPDATE.

    `target` has the conflict columns, if given, and `columns` the assigned ones. `sets`, `condition` and `returning`
    are the text after SET, WHERE and RETURNING.
    """

    target: tuple[str, ...] | None
    columns: tuple[str, ...]
    sets: str
    condition: str | None
    returning: str | None


def parse_conflict(tail: str) -> ConflictUpdate | None:
    """Parse an ON CONFLICT DO UPDATE into its target, assignments, WHERE and RETURNING; return None for other text."""
    reader = Reader(tail)
    do = reader.find(0, "DO")
    if do is None or reader.word(do + 1) != "UPDATE" or reader.word(do + 2) != "SET":
        return None
    target = reader.names(3, do - 1) if reader.symbol(2) == "(" else None
    returning = reader.find(do, "RETURNING")
    end = reader.end if returning is None else returning
    where = reader.find(do, "WHERE", end=end)
    set_end = end if where is None else where
    assigned = assignments(reader, do + 3, set_end)
    if assigned is None:
        return None

    def text_of(start: int, stop: int) -> str | None:
        piece = reader.piece(start, stop)
        return None if piece is None else piece.text

    return ConflictUpdate(
        target,
        assigned[0],
        text_of(do + 3, set_end) or "",
        None if where is None else text_of(where + 1, end),
        None if returning is None else text_of(returning + 1, reader.end),
    )


def without_conflict_target(text: str) -> str:
    """Substitute a dummy column for a constraint or expression ON CONFLICT target, which DuckDB cannot parse.

    Such a target only names a key and is never evaluated. Its WHERE is preserved.
    """
    parts = parse_insert(text) if "CONFLICT" in text.upper() else None
    if parts is None:
        return text
    reader, tail_at = Reader(parts.tail), text.rindex(parts.tail)
    do = reader.find(0, "DO") if reader.word(0) == "ON" else None
    if do is None or do == 2:
        return text
    after = reader.find(2, "WHERE", end=do) or do
    if reader.symbol(2) == "(" and reader.names(3, after - 1) is not None:
        return text
    start, end = (tail_at + reader.lexemes[at].start for at in (2, after))
    return text[:start] + "(a)".ljust(end - start) + text[end:]


@cached_by_text
def parse_insert(text: str) -> InsertParts | None:
    """Parse an INSERT, or return None for an unrecognized form."""
    lexemes = significant(text)
    index = find_word(lexemes, "INSERT")
    if index is None:
        return None
    prefix = text[: lexemes[index].start] if index else ""
    verb = "INSERT"
    index += 1
    words = [lexeme.upper for lexeme in lexemes[index : index + 2]]
    if words in (["OR", "REPLACE"], ["OR", "IGNORE"]):
        verb, index = f"INSERT {' '.join(words)}", index + 2
    if _upper(lexemes, index) != "INTO":
        return None
    found = name_at(lexemes, index + 1)
    if found is None:
        return None
    name, index = found
    alias = None
    if _upper(lexemes, index) == "AS" and index + 1 < len(lexemes):
        alias, index = lexemes[index + 1].identifier, index + 2
    body_start = index
    by_name = False
    if _upper(lexemes, index) == "BY" and _upper(lexemes, index + 1) in ("NAME", "POSITION"):
        by_name, index = _upper(lexemes, index + 1) == "NAME", index + 2
    columns, index = _column_list(lexemes, index)
    if index >= len(lexemes):
        return None
    end = _tail(lexemes, index)
    tail = text[lexemes[end].start : lexemes[-1].end] if end < len(lexemes) else ""
    query = text[lexemes[index].start : lexemes[end - 1].end]
    is_values = _upper(lexemes, index) in ("VALUES", "DEFAULT")
    handles_conflicts = verb != "INSERT" or tail[:2].upper() == "ON"
    return InsertParts(
        verb=f"{verb} INTO",
        prefix=prefix,
        name=name,
        alias=alias,
        columns=columns,
        by_name=by_name,
        # A query with its own WITH can follow the prefix only in parentheses.
        query=f"{prefix}SELECT * FROM ({query}\n)" if prefix else query,
        is_values=is_values,
        body=text[lexemes[body_start].start : lexemes[end - 1].end],
        body_start=lexemes[body_start].start,
        tail=tail,
        returning=find_word(lexemes, "RETURNING", start=end) is not None,
        listed_rows=len(comma_spans(lexemes, index + 1, end)) if is_values and handles_conflicts else 0,
    )


@cached_by_text
def parse_copy(text: str) -> CopyParts | None:
    """Parse a COPY … FROM, or return None for an unrecognized form."""
    lexemes = significant(text)
    found = name_at(lexemes, 1)
    if found is None:
        return None
    name, index = found
    name_end = lexemes[index - 1].end
    columns, index = _column_list(lexemes, index)
    if _upper(lexemes, index) != "FROM" or index + 1 >= len(lexemes):
        return None
    source = lexemes[index + 1]
    index += 2
    if source.kind is not Kind.STRING and source.kind is not Kind.PARAMETER:
        return None
    if _upper(lexemes, index) == "WITH":
        index += 1
    options = () if index == len(lexemes) else _options(text, lexemes, index)
    if options is None:
        return None
    return CopyParts(name, columns, source.text, options, name_end, source.start)


def _options(text: str, lexemes: list[Lexeme], index: int) -> tuple[tuple[str, str], ...] | None:
    """Parse `(FORMAT csv, HEADER, DELIMITER '|')` into pairs. An option without a value is true."""
    if lexemes[index].text != "(":
        return _bare_options(lexemes, index)
    closing = matching_parenthesis(lexemes, index)
    if closing is None or closing != len(lexemes) - 1:
        return None
    options: list[tuple[str, str]] = []
    for first, end in comma_spans(lexemes, index + 1, closing):
        if not (part := lexemes[first:end]):
            return None
        value = text[part[1].start : part[-1].end] if len(part) > 1 else "true"
        options.append((fold(part[0].identifier), value.removeprefix("=").strip()))
    return tuple(options) or None


def _bare_options(lexemes: list[Lexeme], index: int) -> tuple[tuple[str, str], ...] | None:
    """Parse PostgreSQL's legacy option syntax, such as `CSV HEADER DELIMITER AS '|'`."""
    options: list[tuple[str, str]] = []
    while index < len(lexemes):
        word = _upper(lexemes, index)
        index += 1
        if word == "CSV":
            options.append(("format", "csv"))
        elif word == "HEADER":
            options.append(("header", "true"))
        elif word in ("DELIMITER", "NULL", "QUOTE", "ESCAPE", "ENCODING"):
            index += _upper(lexemes, index) == "AS"
            if index == len(lexemes) or lexemes[index].kind is not Kind.STRING:
                return None
            options.append((fold(word), lexemes[index].text))
            index += 1
        else:
            return None
    return tuple(options)


def _upper(lexemes: list[Lexeme], index: int) -> str:
    """Return the bare word at `index` in uppercase, or "" for any other lexeme and past the end."""
    return lexemes[index].upper if index < len(lexemes) else ""


def _column_list(lexemes: list[Lexeme], index: int) -> tuple[tuple[str, ...] | None, int]:
    """Return the parenthesized names at `index`, if any, and the index after them."""
    if index >= len(lexemes) or lexemes[index].text != "(":
        return None, index
    closing = matching_parenthesis(lexemes, index)
    inside = lexemes[index + 1 : closing] if closing is not None else []
    names, commas = inside[::2], inside[1::2]
    if closing is None or not inside or any(comma.text != "," for comma in commas):
        return None, index
    if _upper(inside, 0) in ("SELECT", "FROM"):
        return None, index
    if any(name.kind not in (Kind.WORD, Kind.QUOTED) for name in names):
        return None, index
    return tuple(name.identifier for name in names), closing + 1


def _tail(lexemes: list[Lexeme], index: int) -> int:
    """Return the index of ON CONFLICT or RETURNING, or the number of lexemes."""
    conflict = index
    while (at := find_word(lexemes, "ON", start=conflict)) is not None:
        after = "".join(lexeme.text for lexeme in lexemes[at + 2 : at + 3])
        # Otherwise this is a join condition on a column named `conflict`.
        is_named = after.upper() == "ON" and _upper(lexemes, at + 3) == "CONSTRAINT"
        if _upper(lexemes, at + 1) == "CONFLICT" and (after.upper() in ("DO", "(") or is_named):
            return at
        conflict = at + 1
    returning = find_word(lexemes, "RETURNING", start=index)
    return len(lexemes) if returning is None else returning


def with_one_row(sql: str) -> str:
    """Reduce an INSERT of only constants to one dummy row, so that the parser need not read them all."""
    lexemes = significant(sql)
    if not lexemes or lexemes[0].upper != "INSERT":
        return sql
    at = next((index for index, lexeme in enumerate(lexemes) if lexeme.upper == "VALUES"), None)
    before = [lexeme.text for lexeme in lexemes[:at]]
    rows = lexemes[at + 1 :] if at is not None else []
    if at is None or not rows or before.count("(") != before.count(")") or not all(map(_is_constant, rows)):
        return sql
    return f"{sql[: lexemes[at].end]} (NULL)"


def _is_constant(lexeme: Lexeme) -> bool:
    """Return whether a lexeme in a VALUES list is a constant or punctuation."""
    is_text = lexeme.kind is Kind.STRING and lexeme.text.startswith("'")
    is_between = lexeme.text in ("(", ")", ",", "-", ";")
    return (
        is_text
        or is_between
        or lexeme.kind in (Kind.NUMBER, Kind.PARAMETER)
        or lexeme.upper in ("NULL", "TRUE", "FALSE", "DEFAULT")
    )
