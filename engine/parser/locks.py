"""The lock parser reads LOCK, UNLOCK and SELECT … FOR UPDATE.

Locking clauses are blanked out, so the rest of the user's text keeps its offsets. Syntax errors raise ProgrammingError
with a position. Lookalikes, such as the column in `substring(x FOR share)`, are left alone.

`advisory.py` parses advisory locks, and `commands/locks.py` executes the statements.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from enum import StrEnum

from ..errors import NotSupportedError, ProgrammingError
from ..lazy import dataclass
from .durations import milliseconds
from .edits import blanked
from .lexer import Kind
from .names import name_at
from .reader import Reader
from .words import Words


class Wait(StrEnum):
    """On a lock conflict, a statement waits, raises 55P03, or skips the row."""

    WAIT = "wait"
    NOWAIT = "nowait"
    SKIP = "skip"


class TableMode(StrEnum):
    """These are the modes of LOCK TABLE, as in PostgreSQL."""

    ACCESS_SHARE = "ACCESS SHARE"
    ROW_SHARE = "ROW SHARE"
    ROW_EXCLUSIVE = "ROW EXCLUSIVE"
    SHARE_UPDATE_EXCLUSIVE = "SHARE UPDATE EXCLUSIVE"
    SHARE = "SHARE"
    SHARE_ROW_EXCLUSIVE = "SHARE ROW EXCLUSIVE"
    EXCLUSIVE = "EXCLUSIVE"
    ACCESS_EXCLUSIVE = "ACCESS EXCLUSIVE"


@dataclass(frozen=True, slots=True)
class RowLock:
    """A `RowLock` is one locking clause, whose FOR is at the 1-based `position`.

    `shared` means FOR SHARE or FOR KEY SHARE. `tables` has the names or aliases after OF, and is empty for all tables.
    """

    shared: bool
    tables: tuple[str, ...]
    wait: Wait
    position: int


@dataclass(frozen=True, slots=True)
class LockingSelect:
    """This is a SELECT split into its locking clauses and the `sql` in which they are blanked out."""

    sql: str
    locks: tuple[RowLock, ...]


@dataclass(frozen=True, slots=True)
class LockResource:
    """This is a parsed LOCK RESOURCE 'name'.

    `timeout_ms` is None for the session's lock_timeout, and 0 to wait forever. `ttl_ms` is the optional time to live,
    and `token` identifies a TTL lock to renew.
    """

    name: str
    shared: bool
    nowait: bool
    timeout_ms: int | None
    ttl_ms: int | None = None
    token: int | None = None


@dataclass(frozen=True, slots=True)
class UnlockResource:
    """This is a parsed UNLOCK RESOURCE 'name'. `token` identifies a TTL lock."""

    name: str
    token: int | None = None


@dataclass(frozen=True, slots=True)
class LockTable:
    """This is a parsed LOCK [TABLE]. `positions` has the 1-based position of each table name."""

    tables: tuple[tuple[str, ...], ...]
    positions: tuple[int, ...]
    mode: TableMode
    nowait: bool


LockStatement = LockResource | UnlockResource | LockTable

_LOCK_USAGE = (
    "LOCK RESOURCE 'name' [SHARED | TTL '30s' [TOKEN n]] [NOWAIT | TIMEOUT '5s'], UNLOCK RESOURCE 'name' [TOKEN n],"
    " or LOCK [TABLE] name [, …] [IN mode MODE] [NOWAIT]"
)
_STRENGTHS = (("UPDATE",), ("NO", "KEY", "UPDATE"), ("SHARE",), ("KEY", "SHARE"))
_FOR = re.compile(r"\bfor\b", re.IGNORECASE)
_STRENGTH = re.compile(r"\b(?:update|share)\b", re.IGNORECASE)
_QUERY_WORDS = frozenset({"SELECT", "WITH", "FROM", "TABLE", "VALUES"})


def parse_lock(text: str) -> LockStatement:
    """Parse a statement that starts with LOCK or UNLOCK. Raises ProgrammingError."""
    words = Words(text, _LOCK_USAGE)
    verb = words.name().upper()
    statement: LockStatement
    if verb == "UNLOCK":
        words.expect("RESOURCE")
        statement = UnlockResource(words.string(), _token(words))
    elif _names_resource(words):
        statement = _lock_resource(words)
    else:
        statement = _lock_table(words)
    words.finish()
    return statement


def may_lock_rows(text: str) -> bool:
    """Return whether SQL may have FOR UPDATE or FOR SHARE, by a cheap word search that allows false positives."""
    return "for" in text.lower() and _FOR.search(text) is not None and _STRENGTH.search(text) is not None


def parse_row_locks(text: str) -> LockingSelect | None:
    """Separate a query from its locking clauses, or return None if it has none.

    Raises ProgrammingError, or NotSupportedError for a clause in a subquery.
    """
    if not may_lock_rows(text):
        return None
    reader = Reader(text)
    clauses = list(_clauses(reader))
    for start, _, lock in clauses:
        if reader.depths[start] > 0:
            raise NotSupportedError(
                f"FOR {'SHARE' if lock.shared else 'UPDATE'} in a subquery is not supported in this statement",
                hint="Put it at the end of the whole statement.",
                position=lock.position,
            )
    return LockingSelect(without_row_locks(text), tuple(lock for *_, lock in clauses)) if clauses else None


def without_row_locks(text: str) -> str:
    """Blank out all locking clauses in a statement. Raises ProgrammingError."""
    if not may_lock_rows(text):
        return text
    reader = Reader(text)
    return blanked(
        text,
        [(reader.lexemes[start].start, reader.lexemes[end - 1].end) for start, end, _ in _clauses(reader)],
    )


def locking_subquery(reader: Reader) -> tuple[int, int] | None:
    """Return the indexes of the parentheses around the first locking subquery, or None. Raises ProgrammingError."""
    for start, *_ in _clauses(reader):
        if reader.depths[start] > 0:
            opening = _opening(reader, start)
            closing = reader.closing(opening)
            return None if closing is None else (opening, closing)
    return None


def _clauses(reader: Reader) -> Iterator[tuple[int, int, RowLock]]:
    """Yield (start index, end index, parsed lock) for each FOR UPDATE or FOR SHARE clause."""
    for index in range(reader.end):
        strength_end = _strength_end(reader, index)
        if strength_end is not None and (reader.depths[index] == 0 or _in_query(reader, index)):
            lock, end = _row_lock(reader, index, strength_end)
            yield index, end, lock


def _strength_end(reader: Reader, index: int) -> int | None:
    """Return the index after a lock strength such as `FOR UPDATE` at `index`, or None if there is none."""
    if reader.word(index) != "FOR":
        return None
    for words in _STRENGTHS:
        strength_end = index + 1 + len(words)
        if tuple(reader.word(at) for at in range(index + 1, strength_end)) == words:
            return None if reader.word(strength_end) == "IN" else strength_end
    return None


def _in_query(reader: Reader, index: int) -> bool:
    """Return whether the innermost bracket around `index` encloses a query."""
    opening = _opening(reader, index)
    return reader.word(opening + 1) in _QUERY_WORDS or reader.symbol(opening + 1) == "("


def _opening(reader: Reader, index: int) -> int:
    """Return the index of the innermost opening bracket or CASE around a lexeme, or 0 if there is none."""
    depth = reader.depths[index]
    return next((at for at in range(index - 1, -1, -1) if reader.depths[at] < depth), 0)


def _row_lock(reader: Reader, start: int, strength_end: int) -> tuple[RowLock, int]:
    """Parse the locking clause at `start`, given the end of its strength; return it and the next index."""
    shared = reader.word(strength_end - 1) == "SHARE"
    position = reader.lexemes[start].start + 1
    index = strength_end
    tables: list[str] = []
    if reader.word(index) == "OF":
        while not tables or reader.symbol(index) == ",":
            found = name_at(reader.lexemes, index + 1)
            if found is None or len(found[0]) != 1:
                at = reader.lexemes[min(index + 1, reader.end - 1)]
                raise ProgrammingError(
                    "FOR UPDATE OF must specify unqualified names of tables in the FROM clause",
                    sqlstate="42601",
                    position=at.start + 1,
                )
            tables.append(found[0][0])
            index = found[1]
    wait = Wait.WAIT
    if reader.word(index) == "NOWAIT":
        wait, index = Wait.NOWAIT, index + 1
    elif (reader.word(index), reader.word(index + 1)) == ("SKIP", "LOCKED"):
        wait, index = Wait.SKIP, index + 2
    return RowLock(shared, tuple(tables), wait, position), index


def _names_resource(words: Words) -> bool:
    """Return whether LOCK is followed by `RESOURCE 'name'` and not by a table named `resource`."""
    ahead = words.lexemes[words.index : words.index + 2]
    return bool(ahead) and ahead[0].upper == "RESOURCE" and (len(ahead) == 1 or ahead[1].kind is Kind.STRING)


def _lock_resource(words: Words) -> LockResource:
    """Parse the name and the SHARED, TTL, TOKEN, NOWAIT and TIMEOUT options of a LOCK RESOURCE."""
    words.expect("RESOURCE")
    name = words.string()
    shared = words.take("SHARED")
    ttl_ms = _duration(words, "TTL") if not shared and words.take("TTL") else None
    token = None if ttl_ms is None else _token(words)
    nowait = words.take("NOWAIT")
    timeout_ms = _duration(words, "TIMEOUT") if not nowait and words.take("TIMEOUT") else None
    return LockResource(name, shared, nowait, timeout_ms, ttl_ms, token)


def _duration(words: Words, name: str) -> int:
    """Consume a duration, given as a number or a string such as '5s', and return it in milliseconds."""
    lexeme = words.next
    if lexeme is not None and lexeme.kind is Kind.NUMBER:
        words.index += 1
        return milliseconds(lexeme.text, name)
    return milliseconds(words.string(), name)


def _token(words: Words) -> int | None:
    """Consume an optional TOKEN clause and return its number."""
    if not words.take("TOKEN"):
        return None
    lexeme = words.next
    if lexeme is None or not (lexeme.text.isascii() and lexeme.text.isdigit()):
        raise words.error()
    words.index += 1
    return int(lexeme.text)


def _lock_table(words: Words) -> LockTable:
    """Parse the tables, mode and NOWAIT of a LOCK TABLE. The default mode is ACCESS EXCLUSIVE."""
    words.take("TABLE")
    tables: list[tuple[str, ...]] = []
    positions: list[int] = []
    while not tables or words.take(","):
        positions.append(words.position)
        tables.append(words.qualified_name())
    mode = TableMode.ACCESS_EXCLUSIVE
    if words.take("IN"):
        # Try the longest first, because SHARE is a prefix of SHARE UPDATE EXCLUSIVE.
        for mode in sorted(TableMode, key=len, reverse=True):
            if words.take(*mode.split()):
                break
        else:
            raise words.error()
        words.expect("MODE")
    nowait = words.take("NOWAIT")
    return LockTable(tuple(tables), tuple(positions), mode, nowait)
