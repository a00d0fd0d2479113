"""Cursors support DECLARE, FETCH, MOVE and CLOSE.

A cursor wraps a `Result` of the session, which leaves the rows in DuckDB, or spools them to a file when other
statements run. Memory is bounded, even for FETCH ALL. Unless it is declared WITH HOLD, a cursor ends with its
transaction. Rolling back its DECLARE, also to a savepoint, closes any cursor.

Cursors are forward-only: fetched rows are discarded, and a backward FETCH is rejected.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Protocol

from duckraft.engine.api import BATCH_ROWS, AlwaysArrow, Result, Session, WantsArrow
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Kind, StatementKind, Words, classify
from duckraft.engine.postgres.api import Statement, refuse_parameters, translated
from duckraft.engine.types import Column, Parameters, Row, fold

from ..values.rows import wants_arrow

if TYPE_CHECKING:
    import pyarrow as pa


_DECLARE_USAGE = (
    "DECLARE name [BINARY] [ASENSITIVE | INSENSITIVE] [[NO] SCROLL] CURSOR [{WITH | WITHOUT} HOLD] FOR query"
)
_FETCH_USAGE = (
    "FETCH [NEXT | count | ALL | FORWARD [count | ALL] | ABSOLUTE n | RELATIVE n] [FROM | IN] cursor"
)
_ALL = 1 << 62


class _Client(Protocol):
    """This is the part of a client's protocol state that its cursors use."""

    cursors: Cursors

    @property
    def session(self) -> Session:
        """Return the client's session, opening it and applying the client's settings on first use."""

    @property
    def in_transaction(self) -> bool:
        """Return whether an explicit transaction is open."""

    @property
    def savepoints(self) -> int:
        """Return the number of savepoints in the open transaction."""

    def run(self, sql: str, parameters: Parameters = ..., arrow: WantsArrow | None = ...) -> Result:
        """Translate PostgreSQL SQL to DuckDB's dialect, run it in the client's session, and return the result."""

    def check_usable(self) -> None:
        """Raise OperationalError 25P02 in a transaction in which a statement has failed."""


@dataclass(slots=True)
class Cursor:
    """A `Cursor` is an open cursor. `text` is its query in DuckDB's SQL; `position` counts the fetched rows.

    `savepoints` is the savepoint depth at which it was declared, or None once that transaction has committed.
    """

    result: Result
    text: str
    holds: bool
    binary: bool
    savepoints: int | None
    position: int = 0

    def take(self, count: int) -> list[Row]:
        """Fetch up to `count` rows, but at most one batch. Raises errors.Error."""
        rows = self.result.fetchmany(min(count, BATCH_ROWS)) if count else []
        self.position += len(rows)
        return rows

    def fetch_batch(self, count: int) -> pa.RecordBatch | None:
        """Fetch up to `count` rows of an Arrow result as one batch, or None at the end. Raises errors.Error."""
        batch = next(self.result.batches(min(count, BATCH_ROWS)), None) if count else None
        self.position += 0 if batch is None else batch.num_rows
        return batch

    def skip(self, count: int) -> int:
        """Skip up to `count` rows and return how many were skipped. Raises errors.Error."""
        passed = 0
        while passed < count:
            if self.result.comes_as_arrow:
                batch = self.fetch_batch(count - passed)
                step = 0 if batch is None else batch.num_rows
            else:
                step = len(self.take(count - passed))
            if not step:
                break
            passed += step
        return passed


class Cursors:
    """`Cursors` holds one client's open cursors by name."""

    def __init__(self, state: _Client) -> None:
        self._state = state
        self._open: dict[str, Cursor] = {}

    def declare(
        self, name: str, text: str, run: Callable[[WantsArrow], Result], *, holds: bool, binary: bool
    ) -> None:
        """Open a cursor for the DuckDB SQL `text`, which `run` starts, possibly as Arrow. Raises errors.Error."""
        if name in self._open:
            raise ProgrammingError(f'cursor "{name}" already exists', sqlstate="42P03")
        if not holds and not self._state.in_transaction:
            raise ProgrammingError(
                "DECLARE CURSOR can only be used in transaction blocks",
                sqlstate="25P01",
                hint="Run BEGIN first, or declare the cursor WITH HOLD.",
            )
        result = run(wants_arrow)
        types = wants_arrow(result.columns)
        if types and not result.comes_as_arrow:
            # The single-shard fast path ran the query without consulting `wants_arrow`.
            result.close()
            result = run(AlwaysArrow(() if types is True else types))
        if result.running is not None:
            # From now on each FETCH is a statement, which the client may take its time to send.
            result.running.end()
            result.running = None
        savepoints = self._state.savepoints if self._state.in_transaction else None
        self._open[name] = Cursor(result, text, holds, binary, savepoints)

    def find(self, name: str) -> Cursor | None:
        """Return the open cursor with this name, or None."""
        return self._open.get(name)

    def get(self, name: str) -> Cursor:
        """Return the open cursor with this name. Raises ProgrammingError if there is none."""
        found = self._open.get(name)
        if found is None:
            raise ProgrammingError(f'cursor "{name}" does not exist', sqlstate="34000")
        return found

    def close(self, name: str) -> None:
        """Close the named cursor. Raises ProgrammingError if there is none."""
        self.get(name).result.close()
        del self._open[name]

    def close_all(self) -> None:
        """Close all cursors."""
        for cursor in self._open.values():
            cursor.result.close()
        self._open.clear()

    @property
    def is_empty(self) -> bool:
        """Return whether no cursor is open."""
        return not self._open

    def end_transaction(self, *, committed: bool) -> None:
        """Close all cursors at the end of a transaction, except those WITH HOLD whose DECLARE has committed."""
        for name, cursor in list(self._open.items()):
            if cursor.holds and (committed or cursor.savepoints is None):
                cursor.savepoints = None
            else:
                self.close(name)

    def release(self, savepoints: int) -> None:
        """After RELEASE SAVEPOINT, lower each cursor's recorded savepoint depth to at most `savepoints`."""
        for cursor in self._open.values():
            if cursor.savepoints is not None:
                cursor.savepoints = min(cursor.savepoints, savepoints)

    def roll_back_to(self, savepoints: int) -> None:
        """Close the cursors that were declared at savepoint depth `savepoints` or deeper."""
        for name, cursor in list(self._open.items()):
            if cursor.savepoints is not None and cursor.savepoints >= savepoints:
                self.close(name)


class Declare(Statement):
    """This statement is DECLARE name CURSOR FOR query."""

    def __init__(self, state: _Client, name: str, query: str, *, holds: bool, binary: bool) -> None:
        self.query = query
        self._state = state
        self._name = name
        self._holds = holds
        self._binary = binary

    def run(self, parameters: Parameters = None) -> Result:
        """Start the query and open the cursor."""
        self._state.check_usable()
        self._state.cursors.declare(
            self._name,
            translated(self._state.session.context, self.query),
            lambda wanted: self._state.run(self.query, parameters, arrow=wanted),
            holds=self._holds,
            binary=self._binary,
        )
        return Result((), "DECLARE CURSOR")


class Fetch(Statement):
    """This statement is FETCH or MOVE. It skips `skipped` rows, and then returns or skips `count` rows.

    With `absolute`, `skipped` counts from the start of the result rather than from the current position.
    """

    def __init__(
        self,
        state: _Client,
        verb: str,
        name: str,
        count: int,
        *,
        skipped: int = 0,
        absolute: bool = False,
    ) -> None:
        self._state = state
        self._verb = verb
        self._name = name
        self._count = count
        self._skipped = skipped
        self._absolute = absolute

    @property
    def binary(self) -> bool:
        """Return whether the cursor was declared BINARY."""
        return self._state.cursors.get(self._name).binary

    @property
    def source(self) -> str:
        """Return the text, in DuckDB's SQL, of the query for which the cursor was declared."""
        return self._state.cursors.get(self._name).text

    def describe(self) -> tuple[Column, ...]:
        """Return the cursor's columns, or no columns for MOVE."""
        return self._state.cursors.get(self._name).result.columns if self._verb == "FETCH" else ()

    def run(self, parameters: Parameters = None) -> Result:
        """Return the lazily fetched rows for FETCH, or the number of skipped rows for MOVE."""
        refuse_parameters(parameters)
        self._state.check_usable()
        cursor = self._state.cursors.get(self._name)
        skipped = self._skipped - cursor.position if self._absolute else self._skipped
        if skipped < 0 or self._count < 0:
            raise _forward_only_error()
        if self._verb == "MOVE":
            moved = cursor.skip(self._count) if cursor.skip(skipped) == skipped else 0
            return Result((), f"MOVE {moved}", rowcount=moved)
        cursor.skip(skipped)
        columns = cursor.result.columns
        if not cursor.result.comes_as_arrow:
            return Result(columns, "FETCH", source=_Rows(cursor, self._count))
        from duckraft.engine.api import ArrowRows

        schema = cursor.result.fetch_record_batch().schema
        return Result(columns, "FETCH", arrow=ArrowRows(schema, _batches(cursor, self._count)))


class Close(Statement):
    """This statement is CLOSE name, or CLOSE ALL if `name` is None."""

    def __init__(self, state: _Client, name: str | None) -> None:
        self._state = state
        self._name = name

    def run(self, parameters: Parameters = None) -> Result:
        """Close the named cursor or all cursors."""
        refuse_parameters(parameters)
        self._state.check_usable()
        if self._name is None:
            self._state.cursors.close_all()
            return Result((), "CLOSE CURSOR ALL")
        self._state.cursors.close(self._name)
        return Result((), "CLOSE CURSOR")


class _Rows:
    """This `RowSource` supplies the next `count` rows of a cursor."""

    def __init__(self, cursor: Cursor, count: int) -> None:
        self._cursor = cursor
        self._left = count

    def fetchmany(self, size: int) -> list[Row]:
        """Return up to `size` more rows, or an empty list at the end."""
        rows = self._cursor.take(min(size, self._left))
        self._left -= len(rows)
        return rows

    def fetchall(self) -> list[Row]:
        """Return all remaining rows."""
        rows: list[Row] = []
        while more := self.fetchmany(BATCH_ROWS):
            rows += more
        return rows


def _batches(cursor: Cursor, count: int) -> Iterator[pa.RecordBatch]:
    """Yield the next `count` rows of a cursor as Arrow batches."""
    while (batch := cursor.fetch_batch(count)) is not None:
        count -= batch.num_rows
        yield batch


def find_declare(state: _Client, sql: str) -> Statement:
    """Parse DECLARE … CURSOR into a statement that opens the cursor when it runs. Raises ProgrammingError."""
    words = Words(sql, _DECLARE_USAGE)
    words.expect("DECLARE")
    name = _name(words)
    options: set[str] = set()
    while not words.take("CURSOR"):
        option = words.take_one("BINARY", "ASENSITIVE", "INSENSITIVE", "SCROLL", "NO")
        if option is None:
            raise words.error()
        if option == "NO":
            words.expect("SCROLL")
            option = "NO SCROLL"
        options.add(option)
    holds = words.take("WITH", "HOLD")
    if not holds:
        words.take("WITHOUT", "HOLD")
    words.expect("FOR")
    if words.next is None:
        raise words.error()
    if words.next.upper not in (
        "SELECT",
        "WITH",
        "VALUES",
        "TABLE",
        "FROM",
        "PIVOT",
        "UNPIVOT",
        "SHOW",
        "EXPLAIN",
    ) and (words.next.text != "("):
        raise words.error()
    # Pad with spaces, so that error positions refer to the client's text.
    query = " " * words.next.start + sql[words.next.start :].rstrip().rstrip(";")
    return Declare(state, name, query, holds=holds, binary="BINARY" in options)


def find_fetch(state: _Client, sql: str) -> Statement | None:
    """Parse FETCH or MOVE. Return None for MOVE SHARD, which the engine handles. Raises ProgrammingError."""
    words = Words(sql, _FETCH_USAGE)
    verb = words.name().upper()
    if verb == "MOVE" and classify(sql).kind is StatementKind.ADMIN:
        return None
    skipped, count, absolute = _parse_direction(words)
    words.take_one("FROM", "IN")
    name = _name(words)
    words.finish()
    return Fetch(state, verb, name, count, skipped=skipped, absolute=absolute)


def find_close(state: _Client, sql: str) -> Statement:
    """Parse CLOSE into a statement that closes one cursor or all when it runs. Raises ProgrammingError."""
    words = Words(sql, "CLOSE name, or CLOSE ALL")
    words.expect("CLOSE")
    name = None if words.take("ALL") else _name(words)
    words.finish()
    return Close(state, name)


def _parse_direction(words: Words) -> tuple[int, int, bool]:
    """Parse a FETCH direction into rows to skip, rows to return, and whether the skip is absolute."""
    if words.take("NEXT"):
        return 0, 1, False
    if words.take("FIRST"):
        return 0, 1, True
    if words.take_one("LAST", "PRIOR"):
        return -1, 1, False
    if words.take("BACKWARD"):
        _count(words, 1)
        return -1, 1, False
    if words.take("ABSOLUTE"):
        number = _count(words, None)
        return (number - 1, 1, True) if number > 0 else (-1, 1, False)
    if words.take("RELATIVE"):
        number = _count(words, None)
        return number - 1, 1, False
    words.take("FORWARD")
    return 0, _count(words, 1), False


def _count(words: Words, default: int | None) -> int:
    """Parse a number or ALL, or return `default`. Raises ProgrammingError if there is neither."""
    if words.take("ALL"):
        return _ALL
    sign = -1 if words.take("-") else 1
    lexeme = words.next
    if lexeme is None or lexeme.kind is not Kind.NUMBER or not lexeme.text.isdigit():
        if default is None or sign < 0:
            raise words.error()
        return default
    words.index += 1
    return sign * int(lexeme.text)


def _name(words: Words) -> str:
    """Parse a cursor name, folding its case as PostgreSQL does."""
    lexeme = words.next
    name = words.name()
    return fold(name) if lexeme is not None and lexeme.kind is Kind.WORD else name


def _forward_only_error() -> ProgrammingError:
    """Return the error (55000) for an attempt to move a cursor backward."""
    return ProgrammingError(
        "cursor can only scan forward",
        sqlstate="55000",
        hint="Declare the cursor again, or reverse the sort order of the query.",
    )
