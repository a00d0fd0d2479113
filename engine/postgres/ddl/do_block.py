"""DO blocks are emulated in the forms that migrations use for conditional DDL.

    DO $$ BEGIN CREATE TYPE mood AS ENUM ('ok'); EXCEPTION WHEN duplicate_object THEN null; END $$
    DO $$ BEGIN IF NOT EXISTS (SELECT …) THEN CREATE TYPE mood AS ENUM ('ok'); END IF; END $$

An error, even a handled one, rolls back the whole block, unless the block changes roles or privileges. Apart from these
forms, ELSIF and ELSE, all PL/pgSQL is rejected by name before anything runs.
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
from ...types import Parameters, fold
from ..client import PostgresClient
from ..statement import Statement, refuse_parameters

_USAGE = "DO $$ BEGIN statement; … [EXCEPTION WHEN condition THEN NULL;] END $$"
_HINT = (
    "A DO block supports SQL statements, IF … THEN … END IF and EXCEPTION WHEN … THEN. Otherwise, send the "
    "statements individually."
)
_SAVEPOINT = "duckraft_do"
_DUPLICATE_STATES = frozenset({"42710", "42P07", "42701", "42P06", "42723"})
_CONDITIONS = {
    **dict.fromkeys(
        [f"duplicate_{kind}" for kind in ("object", "table", "column", "schema", "function")],
        _DUPLICATE_STATES,
    ),
    "unique_violation": frozenset({"23505"}),
    "undefined_object": frozenset({"42704"}),
    "undefined_table": frozenset({"42P01"}),
    "undefined_column": frozenset({"42703"}),
    "undefined_function": frozenset({"42883"}),
    "invalid_table_definition": frozenset({"42P16"}),
    "feature_not_supported": frozenset({"0A000"}),
}
"""This maps conditions to SQLSTATEs. All duplicates share one set, as DuckDB does not always distinguish them."""
_OTHERS = frozenset({""})
_PLPGSQL_KEYWORDS = frozenset(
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
    """A branch runs `steps` if the expression `condition` is true, and `otherwise` if not."""

    condition: str
    steps: tuple[_Step, ...]
    otherwise: tuple[_Step, ...]


_Step = str | _Branch


class DoBlock(Statement):
    """This is a DO block. `find` recognizes emulated statements, and `handlers` pairs SQLSTATEs with their steps."""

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
        """Run the DO block's steps and exception handlers, atomically unless it changes roles or privileges."""
        refuse_parameters(parameters)
        texts = _texts(self._steps + tuple(step for _, steps in self._handlers for step in steps))
        # Statements on roles are not transactional.
        is_non_transactional = any(classify(text).kind is StatementKind.ACCESS for text in texts)
        try:
            with nullcontext() if is_non_transactional else self._state.atomic():
                self._run_with_handlers()
        except Error as error:
            error.position = None  # The position refers to a step, not to the client's text.
            raise
        return Result((), "DO")

    def _run_with_handlers(self) -> None:
        """Run the DO block. If an EXCEPTION handler matches an error, roll back to the start and run the handler.

        Outside a transaction nothing is rolled back. A cancellation is never handled.
        """
        has_savepoint = bool(self._handlers) and self._state.in_transaction
        if has_savepoint:
            self._state.session.execute(f"SAVEPOINT {_SAVEPOINT}")
        try:
            self._run_steps(self._steps)
        except Error as error:
            handler = next((steps for states, steps in self._handlers if states & {error.sqlstate, ""}), None)
            if handler is None or isinstance(error, QueryCanceledError):
                raise
            if has_savepoint:
                self._state.session.execute(f"ROLLBACK TO {_SAVEPOINT}")
            self._run_steps(handler)
        if has_savepoint:
            self._state.session.execute(f"RELEASE {_SAVEPOINT}")

    def _run_steps(self, steps: tuple[_Step, ...]) -> None:
        """Execute a DO block's statements in order, following its IF branches and discarding all results."""
        for step in steps:
            if isinstance(step, str):
                own = self._find(step)
                (own.run() if own else self._state.run(step)).close()
            elif self._state.run(f"SELECT ({step.condition}) IS TRUE").fetchall() == [(True,)]:
                self._run_steps(step.steps)
            else:
                self._run_steps(step.otherwise)


def _texts(steps: tuple[_Step, ...]) -> Iterator[str]:
    """Yield the SQL text of every statement in a DO block, including those in all IF branches."""
    for step in steps:
        yield from (step,) if isinstance(step, str) else _texts(step.steps + step.otherwise)


def find_do(state: PostgresClient, sql: str, find: Callable[[str], Statement | None]) -> Statement:
    """Parse a DO block. Raises ProgrammingError, or NotSupportedError for unsupported PL/pgSQL."""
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
    """Skip an optional LANGUAGE clause. Raises NotSupportedError unless it names plpgsql."""
    if words.take("LANGUAGE") and (language := fold(words.name())) != "plpgsql":
        raise NotSupportedError(f'language "{language}" is not supported in a DO block', hint=_HINT)


def _steps(words: Words, body: str) -> Iterator[_Step]:
    """Yield a DO block's SQL statements and parsed IFs, up to the next END, ELSE, ELSIF, EXCEPTION or WHEN."""
    while words.next is not None and words.next.upper not in ("EXCEPTION", "END", "WHEN", "ELSE", "ELSIF"):
        if words.take("NULL"):
            words.expect(";")
        elif words.take("IF"):
            yield _branch(words, body)
            words.expect("END", "IF", ";")
        elif words.next.upper in _PLPGSQL_KEYWORDS or words.next.text == "<<":
            _refuse(words)
        else:
            yield _reject_assignment(_text_until(words, body, ";"))


def _branch(words: Words, body: str) -> _Branch:
    """Parse what follows an IF or ELSIF, up to END IF."""
    condition = _text_until(words, body, "THEN")
    steps = tuple(_steps(words, body))
    if words.take("ELSIF"):
        return _Branch(condition, steps, (_branch(words, body),))
    return _Branch(condition, steps, tuple(_steps(words, body)) if words.take("ELSE") else ())


def _reject_assignment(step: str) -> str:
    """Return an SQL statement unchanged. Raises NotSupportedError if it assigns to a variable."""
    reader = Reader(step)
    if reader.symbol(1) in (":=", "=", ":"):
        raise NotSupportedError("assignment is not supported in a DO block", hint=_HINT)
    if reader.word(0) == "SELECT" and reader.find(0, "INTO") is not None:
        raise NotSupportedError("SELECT INTO is not supported in a DO block", hint=_HINT)
    return step


def _handler(words: Words, body: str) -> tuple[frozenset[str], tuple[_Step, ...]]:
    """Parse a DO block's EXCEPTION WHEN clause into the SQLSTATEs that it catches and the statements that it runs."""
    words.expect("WHEN")
    states: frozenset[str] = frozenset()
    while True:
        name = fold(words.name())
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
    """Return the text up to the token `end` outside parentheses, and skip that token. Raises ProgrammingError."""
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
    """Raise NotSupportedError, naming the next token as PL/pgSQL that a DO block does not support."""
    word = "" if words.next is None else words.next.text
    raise NotSupportedError(f"{word.upper()} is not supported in a DO block", hint=_HINT)
