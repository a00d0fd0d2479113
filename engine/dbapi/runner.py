"""The statements of a connection, on their way to its session.

Promises: one call at a time, whichever threads make them; a transaction where `autocommit` is off; of a text with
several statements, the rows of the last that has any. Leaves to others: what is done with the rows (`fetching.py`).
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing, suppress
from typing import Any

from ..errors import (
    Error,
    Notice,
    ProgrammingError,
    Warning,  # noqa: A004  (the name is fixed by DB-API 2.0)
)
from ..gateway.results.query_start import WantsArrow
from ..gateway.results.result import Result
from ..gateway.results.row_source import BATCH_ROWS
from ..parser.classify import DDL, DML, StatementKind, classify
from ..parser.split import several_statements
from ..parser.statement import Statement
from ..types import Parameters, quote_identifier
from .executemany import run_many
from .functions import Functions
from .lending import NO_ROWS, Frames, Lender, no_frame
from .registered import check_targets, ended_by
from .sessions import AnySession
from .variables import is_frame, is_relation

_READS = frozenset({StatementKind.QUERY, StatementKind.EXPLAIN})
_CHANGES = DML | {StatementKind.PREPARED, StatementKind.LOCK, StatementKind.ROW_LOCKS}
_DEFINITIONS = DDL | {StatementKind.MATERIALIZED}


Message = tuple[type[Warning], Warning]
"""As PEP 249 has it in `messages`."""
Inline = Callable[[str, Parameters, dict[str, Any]], tuple[str, Parameters, dict[str, Any]]]
"""Writes the relations that a statement names into it: its text, its parameters, and the frames that it reads then."""

_FILLING = "frame of the caller"


class Runner:
    """Runs the statements of one connection, and of its cursors and relations."""

    def __init__(self, session: AnySession, autocommit: bool) -> None:
        self.session = session
        self.autocommit = autocommit
        self.lock = threading.RLock()
        """Held for each call but `cancel` and `close`."""
        self.begun = False
        """Whether the open transaction was begun by itself, and has changed nothing so far."""
        self.inline: Inline | None = None
        self.functions = Functions(session)
        self._lender = Lender(session)

    def transact(self, sql: str, messages: list[Message]) -> None:
        """Run a statement about transactions, and keep what it has to tell."""
        messages.clear()
        self._lender.take_back()
        self.session.execute(sql)
        messages += _messages(self.session.take_notices())

    def capture(self, sql: str) -> dict[str, Any]:
        """The caller's frames and relations that a statement names, and registered relations. Raises errors.Error."""
        with self.lock:
            return self._lender.capture(sql)

    def register(self, name: str, frame: object) -> None:
        """Have a name mean a frame or a relation in all statements from now on. Raises errors.Error."""
        with self.lock:
            self._lender.register(_checked(name), frame)

    def create_view(self, name: str, relation: object, *, replace: bool) -> None:
        """As `register`, for a name that no table or view has. Raises errors.Error."""
        with self.lock:
            self._lender.create_view(name, relation, replace=replace)

    def unregister(self, name: str) -> None:
        """Undo that, if it was done. Raises errors.Error."""
        with self.lock:
            self._lender.unregister(_checked(name))

    def append(self, table: str, frame: object, *, by_name: bool = False) -> int:
        """Insert the rows of a frame into a table, whose name is SQL: how many. Raises errors.Error."""
        return self.fill(f"INSERT INTO {table}{' BY NAME' if by_name else ''}", frame)

    def fill(self, head: str, frame: object, *, has_rows: bool = True) -> int:
        """Run a statement that ends with a query of the rows of a frame: how many. Raises errors.Error."""
        if not (is_frame(frame) or is_relation(frame)):
            raise no_frame(frame)
        return self.run(
            f"{head} FROM {quote_identifier(_FILLING)}{'' if has_rows else NO_ROWS}",
            None,
            [],
            {_FILLING: frame},
        ).rowcount

    def run(
        self,
        sql: str,
        parameters: Parameters,
        messages: list[Message],
        frames: Frames | None = None,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """Run the statements of a text: the result of the last query. What they tell is added to `messages`.

        frames: what its names mean, in place of the caller's variables. arrow: as the session takes it.
        """
        sql, parameters = _checked(sql), _given(parameters)
        with self.lock:
            several = several_statements(sql)
            if not several:
                return self._run_one(sql, 0, parameters, messages, frames, arrow)
            with_rows: Result | None = None
            for statement in several[:-1]:
                result = self._run_one(statement.text, statement.start, None, messages, frames)
                if result.columns:
                    _read_out(with_rows)
                    with_rows = result
                    result.keep(BATCH_ROWS)
                    result.check()
            last = self._run_one(several[-1].text, several[-1].start, parameters, messages, frames, arrow)
            if with_rows is not None and not last.columns:
                return with_rows
            _read_out(with_rows)
            return last

    def run_around(
        self, around: Callable[[str], str], query: str, parameters: Parameters, messages: list[Message]
    ) -> Result:
        """Run what `around` makes of a query, with the frames that the query names. Raises errors.Error."""
        with self.lock:
            query, parameters = self._prepared(_checked(query), _given(parameters), None)
            result = self.session.execute(around(query), parameters)
            messages += _messages(self.session.take_notices())
            return result

    def _run_one(
        self,
        sql: str,
        offset: int,
        parameters: Parameters,
        messages: list[Message],
        frames: Frames | None,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """Run a statement, in a transaction if one is due. offset: where it stands in the user's text."""
        relations = self._lender.relations
        try:
            ended = ended_by(Statement(sql), relations) if relations else None
            if ended is not None and Statement(sql).kind is StatementKind.DROP:
                result = Result((), "DROP VIEW")
            else:
                sql, parameters = self._prepared(sql, parameters, frames)
                result = self.session.execute(sql, parameters, arrow=arrow)
        except Error as error:
            if error.position is not None:
                error.position += offset
            raise
        if ended is not None:
            del relations[ended]
        if self.functions.with_effects:
            self.functions.run_once(sql, result)
        if notices := self.session.take_notices():
            messages += _messages(notices)
        if self._lender.lent and not result.streaming:
            with suppress(Error):  # The statement has succeeded; the next one tries again.
                self._lender.take_back()  # At once: a copy takes memory.
        return result

    def _prepared(self, sql: str, parameters: Parameters, frames: Frames | None) -> tuple[str, Parameters]:
        """Give a statement its transaction and its frames: the text and the parameters with which it runs."""
        if self._lender.lent:
            self._lender.take_back()
        if self._lender.relations:
            check_targets(Statement(sql), self._lender.relations)
        if frames is None:
            frames = self._lender.capture(sql)
        if frames and self.inline is not None:
            sql, parameters, frames = self.inline(sql, parameters, dict(frames))
        if self.functions.owners:
            self.functions.check_not_kept(sql)
        if not self.autocommit:
            self._before(sql)
        return self._lender.lend(sql, frames) if frames else sql, parameters

    def run_many(self, sql: str, seq_of_parameters: Iterable[Parameters], messages: list[Message]) -> Result:
        """Run a statement for each set of parameters, in a transaction. The result tells how many rows were changed."""
        if not isinstance(seq_of_parameters, Iterable):
            raise _no_parameters(seq_of_parameters)
        sql, sets = _checked(sql), [_given(parameters) for parameters in seq_of_parameters]
        with self.lock:
            sql, _ = self._prepared(sql, None, None)
            is_atomic = self.session.in_transaction or classify(sql).kind not in _CHANGES
            count = run_many(self.session, sql, sets, is_atomic=is_atomic)
            messages += _messages(self.session.take_notices())
        return Result((), "", rowcount=count)

    def _before(self, sql: str) -> None:
        """Begin the transaction that a statement wants where `autocommit` is off, or end one that it cannot be in."""
        kind = classify(sql).kind
        if not self.session.in_transaction:
            if kind in _READS or kind in _CHANGES:
                self.session.execute("BEGIN")
                self.begun = kind in _READS
        elif kind in _DEFINITIONS and self.begun:
            self.session.execute("COMMIT")  # It has only read.
        elif kind not in _READS:
            self.begun = False


def _read_out(result: Result | None) -> None:
    """Run a query to its end whose rows nobody gets: it may fail, or draw numbers, with any of them."""
    if result is not None:
        with closing(result):
            while result.fetchmany(BATCH_ROWS):
                pass


def _messages(notices: list[Notice]) -> list[Message]:
    """What statements had to tell."""
    return [(Warning, Warning(notice)) for notice in notices]


def _checked(sql: str) -> str:
    """The text of a statement. Raises ProgrammingError (42601) for what is no text."""
    if not isinstance(sql, str):
        raise ProgrammingError(f"statement must be a str, not {type(sql).__name__}", sqlstate="42601")
    return sql


def _given(parameters: Parameters) -> Parameters:
    """Parameters as a list or a dict; None if there are none. Raises ProgrammingError (22023) for what is neither."""
    if parameters is None:
        return None
    if type(parameters) in (list, tuple):  # Asking an abstract class takes much longer.
        return list(parameters) or None
    if isinstance(parameters, Mapping):
        return dict(parameters) or None
    if isinstance(parameters, Sequence) and not isinstance(parameters, (str, bytes, bytearray)):
        return list(parameters) or None
    raise _no_parameters(parameters)


def _no_parameters(given: object) -> ProgrammingError:
    return ProgrammingError(
        f"parameters must be a sequence for ? and $1, or a mapping for $name, not {type(given).__name__}",
        sqlstate="22023",
        hint="Pass a single value as [value].",
    )
