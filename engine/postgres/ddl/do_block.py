"""DO, as migrations write it: definitions, and what to do where something is there already.

    DO $$ BEGIN CREATE TYPE mood AS ENUM ('ok'); EXCEPTION WHEN duplicate_object THEN null; END $$
    DO $$ BEGIN IF NOT EXISTS (SELECT …) THEN CREATE TYPE mood AS ENUM ('ok'); END IF; END $$

Promises: an error undoes all that the block has done, also one that it handles; unless it is about roles or
rights.
There is no more of PL/pgSQL than this and ELSE: the rest is refused by name, before anything runs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import nullcontext

from ...errors import Error, NotSupportedError, QueryCanceledError
from ...gateway.results.result import Result
from ...lazy import dataclass
from ...parser.classify import StatementKind, classify
from ...parser.reader import Reader
from ...parser.words import Words
from ...types import Parameters
from ..client import PostgresClient
from ..statement import Statement, refuse_parameters

_USAGE = "DO $$ BEGIN statement; … [EXCEPTION WHEN condition THEN NULL;] END $$"
_HINT = (
    "A DO block supports SQL statements, IF … THEN … END IF and EXCEPTION WHEN … THEN. Otherwise, send the "
    "statements individually."
)
_SAVEPOINT = "duckraft_do"
_THERE_ALREADY = frozenset({"42710", "42P07", "42701", "42P06", "42723"})
_CONDITIONS = {
    **dict.fromkeys(
        [f"duplicate_{kind}" for kind in ("object", "table", "column", "schema", "function")],
        _THERE_ALREADY,
    ),
    "unique_violation": frozenset({"23505"}),
    "undefined_object": frozenset({"42704"}),
    "undefined_table": frozenset({"42P01"}),
    "undefined_column": frozenset({"42703"}),
    "undefined_function": frozenset({"42883"}),
    "invalid_table_definition": frozenset({"42P16"}),
    "feature_not_supported": frozenset({"0A000"}),
}
"""The SQLSTATEs of each condition. What is there already is one matter: DuckDB does not always say what it is."""
_OTHERS = frozenset({""})
_OF_PLPGSQL = frozenset(
    {
        "DECLARE",
        "PERFORM",
        "RAISE",
        "EXECUTE",
        "FOR",
        "FOREACH",
        "LOOP",
        "WHILE",
        "RETURN",
        "BEGIN",
        "CASE",
        "GET",
        "ASSERT",
        "EXIT",
        "CONTINUE",
        "OPEN",
        "COMMIT",
        "ROLLBACK",
    }
)


@dataclass(frozen=True, slots=True)
class _Branch:
    """Steps that are taken if the condition, an expression, holds, and those that are taken otherwise."""

    condition: str
    steps: tuple[_Step, ...]
    otherwise: tuple[_Step, ...]


_Step = str | _Branch


class DoBlock(Statement):
    """One DO. find: gives a statement that only PostgreSQL has. handlers: steps for errors of these SQLSTATEs."""

    kind = StatementKind.CREATE_DEFINITION

    def __init__(
        self,
        state: PostgresClient,
        find: Callable[[str], Statement | None],
        steps: tuple[_Step, ...],
        handlers: tuple[tuple[frozenset[str], tuple[_Step, ...]], ...],
    ) -> None:
        self._state = state
        self._find = find
        self._steps = steps
        self._handlers = handlers

    def run(self, parameters: Parameters = None) -> Result:
        """Take the steps."""
        refuse_parameters(parameters)
        texts = _texts(self._steps + tuple(step for _, steps in self._handlers for step in steps))
        # Statements about roles are in no transaction.
        is_apart = any(classify(text).kind is StatementKind.ACCESS for text in texts)
        try:
            with nullcontext() if is_apart else self._state.as_one():
                self._take_handled()
        except Error as error:
            error.position = None  # In the block, not in the client's text.
            raise
        return Result((), "DO")

    def _take_handled(self) -> None:
        has_savepoint = bool(self._handlers) and self._state.in_transaction
        if has_savepoint:
            self._state.session.execute(f"SAVEPOINT {_SAVEPOINT}")
        try:
            self._take(self._steps)
        except Error as error:
            handler = next((steps for states, steps in self._handlers if states & {error.sqlstate, ""}), None)
            if handler is None or isinstance(error, QueryCanceledError):
                raise
            if has_savepoint:
                self._state.session.execute(f"ROLLBACK TO {_SAVEPOINT}")
            self._take(handler)
        if has_savepoint:
            self._state.session.execute(f"RELEASE {_SAVEPOINT}")

    def _take(self, steps: tuple[_Step, ...]) -> None:
        for step in steps:
            if isinstance(step, str):
                own = self._find(step)
                (own.run() if own else self._state.run(step)).close()
            elif self._state.run(f"SELECT ({step.condition}) IS TRUE").fetchall() == [(True,)]:
                self._take(step.steps)
            else:
                self._take(step.otherwise)


def _texts(steps: tuple[_Step, ...]) -> Iterator[str]:
    """The statements that may run."""
    for step in steps:
        yield from (step,) if isinstance(step, str) else _texts(step.steps + step.otherwise)


def find_do(state: PostgresClient, sql: str, find: Callable[[str], Statement | None]) -> Statement:
    """The DO in `sql`. Raises ProgrammingError, and NotSupportedError for more of PL/pgSQL than there is."""
    words = Words(sql, _USAGE)
    words.expect("DO")
    _take_language(words)
    body = None if words.next is None else words.next.string
    if body is None:
        raise words.error()
    words.index += 1
    _take_language(words)
    words.finish()
    inner = Words(body, _USAGE)
    if not inner.take("BEGIN"):
        _refuse(inner)
    steps = tuple(_steps(inner, body))
    handlers = []
    if inner.take("EXCEPTION"):
        while not inner.take("END"):
            handlers.append(_handler(inner, body))
    else:
        inner.expect("END")
    inner.finish()
    return DoBlock(state, find, steps, tuple(handlers))


def _take_language(words: Words) -> None:
    if words.take("LANGUAGE") and (language := words.name().lower()) != "plpgsql":
        raise NotSupportedError(f'language "{language}" is not supported in a DO block', hint=_HINT)


def _steps(words: Words, body: str) -> Iterator[_Step]:
    """Those that come next, up to what ends them."""
    while words.next is not None and words.next.upper not in ("EXCEPTION", "END", "WHEN", "ELSE", "ELSIF"):
        if words.take("NULL"):
            words.expect(";")
        elif words.take("IF"):
            yield _branch(words, body)
            words.expect("END", "IF", ";")
        elif words.next.upper in _OF_PLPGSQL or words.next.text == "<<":
            _refuse(words)
        else:
            yield _checked(_text_until(words, body, ";"))


def _branch(words: Words, body: str) -> _Branch:
    """What stands behind an IF or an ELSIF, up to END IF."""
    condition = _text_until(words, body, "THEN")
    steps = tuple(_steps(words, body))
    if words.take("ELSIF"):
        return _Branch(condition, steps, (_branch(words, body),))
    return _Branch(condition, steps, tuple(_steps(words, body)) if words.take("ELSE") else ())


def _checked(step: str) -> str:
    """A statement of SQL. Raises NotSupportedError for one that gives a variable a value."""
    reader = Reader(step)
    if reader.symbol(1) in (":=", "=", ":"):
        raise NotSupportedError("assignment is not supported in a DO block", hint=_HINT)
    if reader.word(0) == "SELECT" and reader.find(0, "INTO") is not None:
        raise NotSupportedError("SELECT INTO is not supported in a DO block", hint=_HINT)
    return step


def _handler(words: Words, body: str) -> tuple[frozenset[str], tuple[_Step, ...]]:
    """What stands behind a WHEN."""
    words.expect("WHEN")
    states: frozenset[str] = frozenset()
    while True:
        name = words.name().lower()
        found = _OTHERS if name == "others" else _CONDITIONS.get(name)
        if name == "sqlstate":
            found = frozenset({words.string()})
        if found is None:
            raise words.error()
        states |= found
        if not words.take("OR"):
            break
    words.expect("THEN")
    return states, tuple(_steps(words, body))


def _text_until(words: Words, body: str, end: str) -> str:
    """The text up to this word or symbol outside of parentheses, which is stepped over. Raises ProgrammingError."""
    start, depth = words.position - 1, 0
    while words.next is not None:
        lexeme = words.next
        if not depth and end in (lexeme.text, lexeme.upper):
            words.index += 1
            return body[start : lexeme.start]
        depth += (lexeme.text == "(") - (lexeme.text == ")")
        words.index += 1
    raise words.error()


def _refuse(words: Words) -> None:
    """Raise NotSupportedError for what comes next."""
    word = "" if words.next is None else words.next.text
    raise NotSupportedError(f"{word.upper()} is not supported in a DO block", hint=_HINT)
