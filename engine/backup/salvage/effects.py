"""A logged statement is analyzed for what it reads and writes.

The analysis is lexical, and errs towards reading and writing more. A logged statement reads only tables of its own
shard, since shards are replayed independently. `losses.py` draws the conclusions.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto

from ...catalog.capture import DECISIONS_TABLE, PREPARED_TABLE, Key
from ...catalog.objects import SCHEMA
from ...lazy import dataclass
from ...parser.brackets import closing, comma_spans, find_word
from ...parser.insert import parse_insert
from ...parser.lexer import Kind, Lexeme, significant
from ...parser.names import name_at
from ...parser.target import find_target
from ...parser.text_cache import cached_by_text
from ...types import fold
from ..commit_list import table_key

_DML = ("INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE")
_BEFORE_TABLE = ("FROM", "JOIN", "USING", "TABLE")
_NAMES = (Kind.WORD, Kind.QUOTED)
_INTERNAL_SCHEMA = PREPARED_TABLE[0]
_TRANSACTION_TABLES = (PREPARED_TABLE, (_INTERNAL_SCHEMA, "committed"))


class Verb(Enum):
    """These are the kinds of logged statement. MERGE includes upserts, and TRUNCATE a DELETE of all rows."""

    INSERT = auto()
    UPDATE = auto()
    DELETE = auto()
    MERGE = auto()
    TRUNCATE = auto()
    CREATE = auto()
    ALTER = auto()
    DROP = auto()
    OTHER = auto()
    """This is DDL that changes no table's rows or columns, such as CREATE INDEX."""


@dataclass(frozen=True, slots=True)
class Effect:
    """This describes the statement `sql`, whose target is `table`.

    - `assigned` has the columns that an UPDATE sets.
    - `names` includes the columns that it reads from the rows that it changes, unless it `reads_whole_rows`.
    - `sources` includes the tables that it queries, of which its target may be one.
    """

    sql: str
    verb: Verb
    table: Key
    assigned: frozenset[str] = frozenset()
    names: frozenset[str] = frozenset()
    reads_whole_rows: bool = False
    sources: frozenset[Key] = frozenset()

    @property
    def is_bookkeeping(self) -> bool:
        """Return whether it records a transaction's state, which must end even if its writes are omitted."""
        return self.table in _TRANSACTION_TABLES

    @property
    def is_ddl(self) -> bool:
        """Return whether it makes its commit a schema change."""
        return self.verb.name not in _DML and not self.is_bookkeeping

    @property
    def is_tracked(self) -> bool:
        """Return whether a loss in its target matters. Incremental views are rebuilt afterwards."""
        return not (self.is_bookkeeping or self.table == DECISIONS_TABLE or self.table[0] == SCHEMA)


@cached_by_text
def effect_of(sql: str) -> Effect:
    """Analyze a statement of the WAL."""
    name, start, end = find_target(sql) or (("",), 0, 0)
    lexemes, table = significant(sql), table_key(name)
    before = [lexeme for lexeme in lexemes if lexeme.start < start]
    after = [lexeme for lexeme in lexemes if lexeme.start >= end]
    verb = _verb(sql, before, after)
    sources = _sources(before) | _sources(after)
    row_names = {table[1]}
    if after and after[0].upper == "AS" and verb is not Verb.CREATE:
        after = after[1:]
    if after and after[0].kind in _NAMES and after[0].upper not in ("SET", "WHERE", "USING"):
        row_names.add(fold(after[0].identifier))
        after = after[1:]
    if verb is Verb.MERGE and after and after[0].text == "(":  # This lists the inserted columns.
        after = after[closing(after, 0) + 1 :]
    assigned = _assigned(after)
    read = [lexeme for at, lexeme in enumerate(after) if at not in assigned]
    names = frozenset(
        fold(lexeme.identifier)
        for at, lexeme in enumerate(read)
        if lexeme.kind in _NAMES
        and not (at > 1 and read[at - 2].upper == "EXCLUDED" and read[at - 1].text == ".")
    )
    return Effect(
        sql,
        verb,
        table,
        frozenset(fold(after[at].identifier) for at in assigned),
        names,
        _reads_whole_rows(read, row_names),
        sources,
    )


def _verb(sql: str, before: Sequence[Lexeme], after: Sequence[Lexeme]) -> Verb:
    """Classify a statement, given its lexemes before and after the target."""
    at = find_word(before, *_DML, "CREATE", "ALTER", "DROP")
    if at is None or (before[at].upper not in _DML and find_word(before, "TABLE") is None):
        return Verb.OTHER
    verb = Verb[before[at].upper]
    if verb is Verb.INSERT and ((parts := parse_insert(sql)) is None or parts.handles_conflicts):
        return Verb.MERGE
    return Verb.TRUNCATE if verb is Verb.DELETE and find_word(after, "WHERE", "USING") is None else verb


def _sources(lexemes: Sequence[Lexeme]) -> frozenset[Key]:
    """Return every name that may be an item of a FROM or USING clause."""
    start = next((at for at, lexeme in enumerate(lexemes) if lexeme.upper in _BEFORE_TABLE), len(lexemes))
    return frozenset(
        table_key(found[0])
        for at, lexeme in enumerate(lexemes[start:-1], start)
        if (lexeme.upper in _BEFORE_TABLE or lexeme.text in (",", "("))
        and (found := name_at(lexemes, at + 1))
    )


def _assigned(lexemes: Sequence[Lexeme]) -> set[int]:
    """Return the indexes of the column names on the left of the first SET clause's assignments."""
    start = find_word(lexemes, "SET")
    if start is None:
        return set()
    found: set[int] = set()
    for first, end in comma_spans(lexemes, start + 1, len(lexemes)):
        last = closing(lexemes, first) if first < end and lexemes[first].text == "(" else first
        if last + 1 < end and lexemes[last + 1].text.startswith("="):
            found.update(at for at in range(first, last + 1) if lexemes[at].kind in _NAMES)
    return found


def _reads_whole_rows(lexemes: Sequence[Lexeme], row_names: set[str]) -> bool:
    """Return whether columns are read without their names: by COLUMNS, by position, or as `t` or `t.*`."""
    for at, lexeme in enumerate(lexemes):
        if lexeme.upper == "COLUMNS" or (lexeme.kind is Kind.SYMBOL and "#" in lexeme.text):
            return True
        if lexeme.kind in _NAMES and fold(lexeme.identifier) in row_names:
            following = lexemes[at + 1 : at + 3]
            if len(following) < 2 or following[0].text != "." or following[1].kind not in _NAMES:
                return True
    return False
