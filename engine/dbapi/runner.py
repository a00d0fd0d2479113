"""The runner passes a connection's statements to its session.

It serializes calls across threads, and begins transactions when `autocommit` is off. For several statements in one
string, it returns the result of the last one that has rows. `fetch_methods.py` reads the rows.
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
from .frame_registry import NO_ROWS, FrameRegistry, Frames, not_a_frame_error
from .functions import Functions
from .registered import check_targets, relation_dropped_by
from .sessions import AnySession
from .variables import is_frame, is_relation

_READS = frozenset({StatementKind.QUERY, StatementKind.EXPLAIN})
_WRITES = DML | {StatementKind.PREPARED, StatementKind.LOCK, StatementKind.ROW_LOCKS}
_DDL_KINDS = DDL | {StatementKind.MATERIALIZED}


Message = tuple[type[Warning], Warning]
"""This is the type of an item in PEP 249's `messages`."""
Inline = Callable[[str, Parameters, dict[str, Any]], tuple[str, Parameters, dict[str, Any]]]
"""An `Inline` expands the relations that a statement names, and returns its new SQL, parameters and frames."""

_SOURCE_FRAME_NAME = "frame of the caller"


class Runner:
    """A `Runner` runs the statements of one connection, including those of its cursors and relations."""

    def __init__(self, session: AnySession, autocommit: bool) -> None:
        self.session = session
        self.autocommit = autocommit
        self.lock = threading.RLock()
        """Every call except `cancel` and `close` holds this lock."""
        self.begun = False
        """This is true if the open transaction began implicitly and has not written anything yet."""
        self.inline: Inline | None = None
        self.functions = Functions(session)
        self._frame_registry = FrameRegistry(session)

    def transact(self, sql: str, messages: list[Message]) -> None:
        """Run a transaction control statement, and replace `messages` with its notices."""
        messages.clear()
        self._frame_registry.drop_exposed()
        self.session.execute(sql)
        messages += _messages(self.session.take_notices())

    def capture(self, sql: str) -> dict[str, Any]:
        """Return, by name, the Python DataFrames and lazy relations that SQL reads as tables. Raises errors.Error."""
        with self.lock:
            return self._frame_registry.capture(sql)

    def register(self, name: str, frame: object) -> None:
        """Register a DataFrame or lazy relation under a name for all later statements. Raises errors.Error."""
        with self.lock:
            self._frame_registry.register(_require_str(name), frame)

    def create_view(self, name: str, relation: object, *, replace: bool) -> None:
        """Register a relation as a view, under a name that no table or view has. Raises errors.Error."""
        with self.lock:
            self._frame_registry.create_view(name, relation, replace=replace)

    def unregister(self, name: str) -> None:
        """Remove the DataFrame or relation that is registered under a name, if any. Raises errors.Error."""
        with self.lock:
            self._frame_registry.unregister(_require_str(name))

    def append(self, table: str, frame: object, *, by_name: bool = False) -> int:
        """Insert a DataFrame's rows into `table`, given as SQL, and return their count. Raises errors.Error."""
        return self.fill(f"INSERT INTO {table}{' BY NAME' if by_name else ''}", frame)

    def fill(self, head: str, frame: object, *, has_rows: bool = True) -> int:
        """Run an SQL prefix, such as `INSERT INTO t`, on a DataFrame's rows, and return the row count.

        Raises errors.Error.
        """
        if not (is_frame(frame) or is_relation(frame)):
            raise not_a_frame_error(frame)
        return self.run(
            f"{head} FROM {quote_identifier(_SOURCE_FRAME_NAME)}{'' if has_rows else NO_ROWS}",
            None,
            [],
            {_SOURCE_FRAME_NAME: frame},
        ).rowcount

    def run(
        self,
        sql: str,
        parameters: Parameters,
        messages: list[Message],
        frames: Frames | None = None,
        arrow: WantsArrow | None = None,
    ) -> Result:
        """Run the statements in `sql`, add their notices to `messages`, and return the last query's result.

        `frames` is used instead of the caller's variables to resolve names. `arrow` is passed to the session.
        """
        sql, parameters = _require_str(sql), _normalize_parameters(parameters)
        with self.lock:
            several = several_statements(sql)
            if not several:
                return self._run_one(sql, 0, parameters, messages, frames, arrow)
            with_rows: Result | None = None
            for statement in several[:-1]:
                result = self._run_one(statement.text, statement.start, None, messages, frames)
                if result.columns:
                    _drain(with_rows)
                    with_rows = result
                    result.keep(BATCH_ROWS)
                    result.check()
            last = self._run_one(several[-1].text, several[-1].start, parameters, messages, frames, arrow)
            if with_rows is not None and not last.columns:
                return with_rows
            _drain(with_rows)
            return last

    def run_wrapped(
        self, wrap: Callable[[str], str], query: str, parameters: Parameters, messages: list[Message]
    ) -> Result:
        """Wrap a query in another statement by calling `wrap`, run that, and return its result.

        The DataFrames that the query names are exposed first. Raises errors.Error.
        """
        with self.lock:
            query, parameters = self._prepare_sql(
                _require_str(query), _normalize_parameters(parameters), None
            )
            result = self.session.execute(wrap(query), parameters)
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
        """Run one statement, beginning a transaction if needed. `offset` is its position in the user's SQL."""
        relations = self._frame_registry.relations
        try:
            ended = relation_dropped_by(Statement(sql), relations) if relations else None
            if ended is not None and Statement(sql).kind is StatementKind.DROP:
                result = Result((), "DROP VIEW")
            else:
                sql, parameters = self._prepare_sql(sql, parameters, frames)
                result = self.session.execute(sql, parameters, arrow=arrow)
        except Error as error:
            if error.position is not None:
                error.position += offset
            raise
        if ended is not None:
            del relations[ended]
        if self.functions.with_effects:
            self.functions.prevent_rerun(sql, result)
        if notices := self.session.take_notices():
            messages += _messages(notices)
        if self._frame_registry.lent and not result.streaming:
            with suppress(Error):  # The statement has succeeded; the next one tries again.
                self._frame_registry.drop_exposed()  # Do it now, because a copy takes memory.
        return result

    def _prepare_sql(self, sql: str, parameters: Parameters, frames: Frames | None) -> tuple[str, Parameters]:
        """Return the SQL and parameters to run, after inlining lazy relations and exposing DataFrames.

        With autocommit off, this also begins a transaction if the statement needs one.
        """
        self._frame_registry.clean_up_for(sql)
        if self._frame_registry.relations:
            check_targets(Statement(sql), self._frame_registry.relations)
        if frames is None:
            frames = self._frame_registry.capture(sql)
        if frames and self.inline is not None:
            sql, parameters, frames = self.inline(sql, parameters, dict(frames))
        if self.functions.owners:
            self.functions.reject_permanent_use(sql)
        if not self.autocommit:
            self._adjust_transaction(sql)
        return self._frame_registry.lend(sql, frames) if frames else sql, parameters

    def run_many(self, sql: str, seq_of_parameters: Iterable[Parameters], messages: list[Message]) -> Result:
        """Run a statement for each set of parameters in a transaction. The result has the total row count."""
        if not isinstance(seq_of_parameters, Iterable):
            raise _invalid_parameters_error(seq_of_parameters)
        sql, sets = _require_str(sql), [_normalize_parameters(parameters) for parameters in seq_of_parameters]
        with self.lock:
            sql, _ = self._prepare_sql(sql, None, None)
            is_atomic = self.session.in_transaction or classify(sql).kind not in _WRITES
            count = run_many(self.session, sql, sets, is_atomic=is_atomic)
            messages += _messages(self.session.take_notices())
        return Result((), "", rowcount=count)

    def _adjust_transaction(self, sql: str) -> None:
        """Begin an implicit transaction for a query or write, or commit an implicit read-only one before DDL.

        This is called only with `autocommit` off.
        """
        kind = classify(sql).kind
        if not self.session.in_transaction:
            if kind in _READS or kind in _WRITES:
                self.session.execute("BEGIN")
                self.begun = kind in _READS
        elif kind in _DDL_KINDS and self.begun:
            self.session.execute("COMMIT")  # The transaction has only read.
        elif kind not in _READS:
            self.begun = False


def _drain(result: Result | None) -> None:
    """Drain a discarded result, since any of its rows may raise an error or advance a sequence."""
    if result is not None:
        with closing(result):
            while result.fetchmany(BATCH_ROWS):
                pass


def _messages(notices: list[Notice]) -> list[Message]:
    """Convert notices to PEP 249 messages."""
    return [(Warning, Warning(notice)) for notice in notices]


def _require_str(sql: str) -> str:
    """Return `sql`, or raise ProgrammingError (42601) if it is not a string."""
    if not isinstance(sql, str):
        raise ProgrammingError(f"statement must be a str, not {type(sql).__name__}", sqlstate="42601")
    return sql


def _normalize_parameters(parameters: Parameters) -> Parameters:
    """Normalize parameters to a list, a dict, or None if empty. Raises ProgrammingError (22023) for other types."""
    if parameters is None:
        return None
    if type(parameters) in (list, tuple):  # Checking against an abstract class is much slower.
        return list(parameters) or None
    if isinstance(parameters, Mapping):
        return dict(parameters) or None
    if isinstance(parameters, Sequence) and not isinstance(parameters, (str, bytes, bytearray)):
        return list(parameters) or None
    raise _invalid_parameters_error(parameters)


def _invalid_parameters_error(given: object) -> ProgrammingError:
    """Return the error (22023) for parameters that are neither a sequence nor a mapping."""
    return ProgrammingError(
        f"parameters must be a sequence for ? and $1, or a mapping for $name, not {type(given).__name__}",
        sqlstate="22023",
        hint="Pass a single value as [value].",
    )
