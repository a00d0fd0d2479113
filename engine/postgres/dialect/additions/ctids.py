"""The emulated `ctid` lets clients read a table in ranges, and find rows again for writes.

DuckDB's postgres extension reads `ctid BETWEEN '(0,0)'::tid AND '(1000,0)'::tid`, and deletes and updates rows by the
ctids that it has read. Rows have no stable location here, so a ctid is derived from the primary key, or from all
columns if there is none. It is the same on every shard and node, whatever else changes. An integer key is encoded
directly. Any other key is hashed, and a write whose ctid matches two different rows is rejected.

A write never affects a row other than the one that was read. Rows that are equal in all columns share a ctid.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ....catalog.objects import Table
from ....errors import NotSupportedError
from ....executor.context import Context
from ....lazy import dataclass
from ....parser.edits import Edit, edited, folded_at, text_at
from ....parser.lexer import Kind, Lexeme, matching_parenthesis, significant
from ....parser.names import name_at
from ....types import fold, quote_identifier
from ...pg_catalog.contents import PUBLIC_SCHEMA

_ROWS_PER_PAGE = 32_767
"""A page has this many rows. Clients read the page number as a signed 32-bit value, and the offset as 16 bits."""
_MAX_DIRECT_KEY = 17_500_000_000_000
"""Integer keys up to this magnitude are encoded directly. Hashes occupy the range above twice this value."""
_HASHED = 2 * _MAX_DIRECT_KEY
_SHORT = frozenset({"TINYINT", "SMALLINT", "INTEGER", "UTINYINT", "USMALLINT", "UINTEGER"})
_INTEGER_TYPES = _SHORT | {"BIGINT", "UBIGINT"}
_TID = re.compile(r"\s*\(\s*(\d+)\s*,\s*(\d+)\s*\)\s*")
_VERBS = frozenset({"UPDATE", "DELETE"})
_COUNTED = frozenset({"LIMIT", "GROUP", "ORDER", "DISTINCT", "FETCH", "OFFSET", "JOIN", "OVER"})
_COLLISION_ERROR = "error('two rows have the same ctid: name them by their values')"


@dataclass(frozen=True, slots=True)
class _CtidBuilder:
    """This class builds ctid expressions for a table. `name` is as written, and `called` qualifies its columns."""

    table: Table
    name: str
    called: str

    @property
    def key(self) -> str:
        """Return the name of the primary key's column if the key is a single integer, or else an empty string."""
        kinds = {column.name: column.type for column in self.table.columns}
        names = self.table.primary_key
        return names[0] if len(names) == 1 and kinds.get(names[0]) in _INTEGER_TYPES else ""

    @property
    def is_exact(self) -> bool:
        """Return whether ctids are guaranteed to be unique."""
        return any(column.name == self.key and column.type in _SHORT for column in self.table.columns)

    def identity(self, called: str) -> str:
        """Return SQL that serializes a row's primary key, or all its columns if there is none, as one JSON string."""
        names = self.table.primary_key or [column.name for column in self.table.columns]
        listed = ", ".join(f"CAST({called}.{quote_identifier(name)} AS VARCHAR)" for name in names)
        return f"CAST(to_json([{listed}]) AS VARCHAR)"

    def number(self, called: str) -> str:
        """Return SQL for a row's emulated ctid as one integer: its shifted integer key, or a hash of its key or
        columns.
        """
        hashed = (
            f"{_HASHED} + CAST('0x' || substr(md5({self.identity(called)}), 1, 15) AS BIGINT) % {_HASHED}"
        )
        if not self.key:
            return f"({hashed})"
        key = f"{called}.{quote_identifier(self.key)}"
        if self.is_exact:
            return f"({key} + {_MAX_DIRECT_KEY})"
        return (
            f"(CASE WHEN {key} >= -{_MAX_DIRECT_KEY} AND {key} < {_MAX_DIRECT_KEY}"
            f" THEN {key} + {_MAX_DIRECT_KEY} ELSE {hashed} END)"
        )

    def filter_sql(self, numbers: list[int]) -> str:
        """Return an SQL condition that selects the rows with these emulated ctids, which are given as integers."""
        listed = ", ".join(map(str, numbers))
        if self.key and max(numbers) < _HASHED:
            keys = ", ".join(str(number - _MAX_DIRECT_KEY) for number in numbers)
            return f"{self.called}.{quote_identifier(self.key)} IN ({keys})"
        return f"{self.number(self.called)} IN ({listed}){self._guard(listed)}"

    def join_condition_sql(self, value: str, source: str) -> str:
        """Return a condition that selects the rows whose ctid is in the column `value` of `source`."""
        # DuckDB's extension quotes the ctids.
        parts = [f"CAST(split_part(trim({value}, '''() '), ',', {part}) AS BIGINT)" for part in (1, 2)]
        number = f"({parts[0]} * {_ROWS_PER_PAGE} + {parts[1]} - 1)"
        guard = "" if self.is_exact else self._guard(f"SELECT {number} FROM {source}")
        return f"{self.number(self.called)} = {number}{guard}"

    def _guard(self, numbers: str) -> str:
        """Return an SQL `AND …` condition that fails if different rows hash to one of the given ctids."""
        alike = (
            f"SELECT count(DISTINCT {self.identity('one')}) AS alike FROM {self.name} AS one"
            f" WHERE {self.number('one')} IN ({numbers}) GROUP BY {self.number('one')}"
        )
        return f" AND (SELECT CASE WHEN max(alike) > 1 THEN {_COLLISION_ERROR} ELSE true END FROM ({alike}) AS found)"


def with_ctids(context: Context, sql: str) -> str:
    """Return the SQL with the system column `ctid` replaced by expressions over the table's key or columns.

    SQL that does not use it is returned unchanged. Raises NotSupportedError.
    """
    lexemes = significant(sql)
    places = [index for index in range(len(lexemes)) if folded_at(lexemes, index) == "ctid"]
    rows = _ctid_builder(context, sql, lexemes) if places else None
    if rows is None or any(fold(column.name) == "ctid" for column in rows.table.columns):
        return sql
    edits: list[Edit] = []
    for index in places:
        edits += _edits(sql, lexemes, index, rows)
    return edited(sql, edits)


def _ctid_builder(context: Context, sql: str, lexemes: list[Lexeme]) -> _CtidBuilder | None:
    """Return a ctid builder for the statement's first table, or None if that table is not in the catalog."""
    words = [lexeme.upper for lexeme in lexemes]
    verb = next((word for word in words if word in _VERBS or word == "SELECT"), "")
    if not verb or (verb != "UPDATE" and "FROM" not in words):
        return None
    start = words.index("UPDATE" if verb == "UPDATE" else "FROM") + 1
    found = name_at(lexemes, start)
    if found is None:
        return None
    name, end = found
    gateway = context.gateway
    if len(name) > 1 and fold(name[-2]) == PUBLIC_SCHEMA and not gateway.has_schema(PUBLIC_SCHEMA):
        name = ("main", name[-1])
    table = gateway.find_listed(name)
    if table is None:
        return None
    text = sql[lexemes[start].start : lexemes[end - 1].end]
    end += text_at(lexemes, end).upper() == "AS"
    is_alias = end < len(lexemes) and lexemes[end].kind in (Kind.WORD, Kind.QUOTED)
    if is_alias and lexemes[end].upper not in ("WHERE", "SET", "USING", "FROM", "JOIN", *_COUNTED):
        return _CtidBuilder(table, text, sql[lexemes[end].start : lexemes[end].end])
    return _CtidBuilder(table, text, quote_identifier(table.name))


def _edits(sql: str, lexemes: list[Lexeme], index: int, rows: _CtidBuilder) -> Iterator[Edit]:
    """Yield the edit that replaces one `ctid`, or a comparison with it, by SQL over the table's key or columns.

    Raises NotSupportedError.
    """
    first = index - 2 if text_at(lexemes, index - 1) == "." else index
    start, follows = lexemes[first].start, text_at(lexemes, index + 1).upper()
    if first != index and folded_at(lexemes, first) != _folded(rows.called):
        raise _refused(lexemes[index], "of a table other than the first")
    literal = _literal(lexemes, index + 2)
    if follows == "BETWEEN" and literal is not None:
        low, end = literal
        upper = _literal(lexemes, end + 1)
        if upper is not None:
            low += text_at(lexemes, index + 2).endswith(
                ",0)'"
            )  # No row has offset 0, so start at the next one.
            condition = "true"
            if low > 0 or upper[0] < _ROWS_PER_PAGE << 31:
                condition = f"({rows.number(rows.called)} BETWEEN {low} AND {upper[0]})"
            yield Edit(start, lexemes[upper[1] - 1].end, condition)
            return
    if follows == "=" and literal is not None:
        yield Edit(start, lexemes[literal[1] - 1].end, rows.filter_sql([literal[0]]))
        return
    if follows == "IN" and (closing := matching_parenthesis(lexemes, index + 2)) is not None:
        listed = [_literal(lexemes, place) for place in range(index + 3, closing, 2)]
        numbers = [entry[0] for entry in listed if entry is not None]
        if numbers and len(numbers) == len(listed):
            yield Edit(start, lexemes[closing].end, rows.filter_sql(numbers))
            return
    words = [lexeme.upper for lexeme in lexemes]
    if follows == "=" and folded_at(lexemes, index + 4) == "tid" and "FROM" in words[:index]:
        source = name_at(lexemes, words.index("FROM") + 1)
        value = lexemes[index + 2]
        if source is not None and value.kind in (Kind.WORD, Kind.QUOTED):
            given = sql[lexemes[words.index("FROM") + 1].start : lexemes[source[1] - 1].end]
            yield Edit(start, lexemes[index + 4].end, rows.join_condition_sql(value.text, given))
            return
    if not rows.is_exact and (not _VERBS.isdisjoint(words) or not _COUNTED.isdisjoint(words)):
        raise _refused(lexemes[index], "of a table without an integer key")
    number = rows.number(rows.called)
    shown = (
        f"struct_pack(ctid_block := CAST({number} // {_ROWS_PER_PAGE} AS UINTEGER),"
        f" ctid_offset := CAST({number} % {_ROWS_PER_PAGE} + 1 AS USMALLINT))"
    )
    is_item = follows in ("", ",", "FROM") and text_at(lexemes, first - 1).upper() in (",", "SELECT")
    yield Edit(start, lexemes[index].end, f"{shown} AS ctid" if is_item else shown)


def _literal(lexemes: list[Lexeme], index: int) -> tuple[int, int] | None:
    """Return the row number of the ctid literal at `index` and the index after it, or None."""
    text = lexemes[index].string if index < len(lexemes) else None
    found = _TID.fullmatch(text) if text is not None else None
    if found is None:
        return None
    is_cast = text_at(lexemes, index + 1) == "::" and folded_at(lexemes, index + 2) == "tid"
    return int(found[1]) * _ROWS_PER_PAGE + int(found[2]) - 1, index + (3 if is_cast else 1)


def _folded(called: str) -> str:
    """Return a table name or alias in lowercase, without its quotes."""
    return fold(called.strip('"'))


def _refused(lexeme: Lexeme, what: str) -> NotSupportedError:
    """Return the error "ctid … is not supported here", positioned at the lexeme."""
    return NotSupportedError(
        f"ctid {what} is not supported here", hint="Identify the rows by a key.", position=lexeme.start + 1
    )
