"""The caller's frames appear in its session as temporary tables, per statement or by registration.

An embedded DuckDB reads a frame in place, through a view. Frames for a server are copied, and so are streams, which a
statement may need to read twice. Either way the engine sees an ordinary temporary object: the WAL and replicas get
rows, and only the privilege to create temporary tables is needed.

A table or view takes precedence over a variable, and a registered frame over both. `variables.py` finds the variables,
and `Runner.inline` handles relations.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from typing import Any

from ..adapter import duck
from ..adapter.conversion import converter
from ..errors import NotSupportedError, ProgrammingError
from ..gateway.connections.transport import decoding_list, encoding_list
from ..gateway.results.result import columns_of
from ..gateway.results.row_source import ARROW_BATCH_ROWS
from ..parser.classify import StatementKind
from ..parser.mentions import identifiers
from ..parser.statement import Statement
from ..parser.target import name_of_target
from ..session import Session
from ..types import Column, fold, fold_sql, quote_identifier
from ..wal.rows import INPUT_ROWS
from . import variables
from .registered import Registered, Relations
from .sessions import AnySession

Frames = Mapping[str, Any]
"""This type maps the names in a statement to frames and relations."""

NO_ROWS = " WITH NO DATA"
_DESCRIBES = re.compile(r"(?i)\s*describe\b")
_TABLE_EXISTS_SQL = f"""
SELECT 1 FROM information_schema.tables WHERE {fold_sql("table_name")} = {fold_sql("?")}
AND (table_catalog = 'temp' OR (table_catalog = current_database() AND table_schema = current_schema()))
"""
_TYPES_SENT_AS_TEXT = re.compile(
    r"""("(?:[^"]|"")*"|'(?:[^']|'')*')|\b(?:BIT|BIGNUM|TIME WITH TIME ZONE|VARIANT|GEOMETRY)(?=[\[,)]|$)"""
)
"""This pattern matches the types that a server does not accept as Arrow."""


class FrameRegistry:
    """A `FrameRegistry` tracks the frames and relations that are exposed to one session."""

    def __init__(self, session: AnySession) -> None:
        self._session = session
        self.lent: dict[str, bool] = {}
        """This maps the name of each frame exposed to the last statement to whether it was copied."""
        self._revivable: dict[str, bool] = {}
        """This has the same for those that were dropped in a transaction, whose rollback may bring them back."""
        self._registered: dict[str, bool] = {}
        """This maps the folded name of each registered frame to whether it was copied."""
        self.relations: Relations = {}
        """Registered relations are not tables. They are inlined into the statements that name them."""
        self._view_frames: dict[str, Frames] = {}
        """This maps the folded name of a temporary view to the frames that it was defined over."""

    def capture(self, sql: str) -> dict[str, Any]:
        """Return, by name, the Python DataFrames and lazy relations that SQL reads as tables. Raises errors.Error."""
        found = variables.referenced_variables(sql)
        if not (found or self.relations or self._view_frames):
            return found
        names = variables.sources(sql)
        for name in names:
            view_frames = self._view_frames.get(fold(name), {})
            found = {**view_frames, **variables.caller_variables(view_frames), **found}
        if found:
            self.drop_exposed()
            self._drop_revived(found)
            free = self._session.undefined(list(found))
            found = {name: found[name] for name in free if fold(name) not in self.relations}
            _check_distinct_names(found)
        return found | {
            name: self.relations[fold(name)].relation for name in names if fold(name) in self.relations
        }

    def lend(self, sql: str, frames: Frames) -> str:
        """Expose DataFrames as temporary views or tables for one statement, and return the SQL to run.

        Raises errors.Error.
        """
        statement = Statement(sql)
        _reject_stored_sql(statement, frames)
        _check_distinct_names(frames)
        made = fold((name_of_target(sql) or ("",))[-1]) if statement.is_temporary else None
        has_rows = _DESCRIBES.match(sql) is None and not sql.endswith(NO_ROWS)
        for name, frame in frames.items():
            exposed_name = name
            if fold(name) == made:
                exposed_name = f"{name} of the caller"
                sql = _with_renamed_source(statement, name, exposed_name)
            self.lent[exposed_name] = self._is_copied(frame)
            self._expose_frame(exposed_name, frame, has_rows=has_rows)
        if made is not None and statement.object_kind == "VIEW":
            self._view_frames[made] = frames
        return sql

    def drop_exposed(self) -> None:
        """Drop the temporary views and tables of the last statement's DataFrames, unless its transaction failed."""
        while self.lent and self._session.transaction_state != "failed":
            name, is_copy = next(iter(self.lent.items()))
            self._remove(name, is_copy=is_copy)
            del self.lent[name]
            if self._session.in_transaction:
                self._revivable[name] = is_copy

    def clean_up_for(self, sql: str) -> None:
        """Drop whatever is left of the DataFrames of earlier statements, before another one. Raises errors.Error."""
        self.drop_exposed()
        if not self._revivable:
            return
        if not self._session.in_transaction:
            self._drop_revived(self._revivable)
        elif Statement(sql).verb in ("CREATE", "ALTER"):  # The name may be about to become the user's.
            mentioned = identifiers(sql)
            self._drop_revived([name for name in self._revivable if fold(name) in mentioned])

    def _drop_revived(self, names: Iterable[str]) -> None:
        """Drop the views or tables of earlier DataFrames with these names again, unless the transaction has failed."""
        wanted = set(map(fold, names)) if self._session.transaction_state != "failed" else set()
        for name in [name for name in self._revivable if fold(name) in wanted]:
            self._remove(name, is_copy=self._revivable.pop(name))

    def register(self, name: str, frame: object) -> None:
        """Make a DataFrame, Arrow object or lazy relation readable in SQL under a name. Raises errors.Error."""
        if not (variables.is_relation(frame) or variables.is_frame(frame)):
            raise not_a_frame_error(frame)
        self.unregister(name)
        if variables.is_relation(frame):
            self.relations[fold(name)] = Registered(frame, is_view=False)
        else:
            self._expose_frame(name, frame)
            self._registered[fold(name)] = self._is_copied(frame)

    def create_view(self, name: str, relation: object, *, replace: bool) -> None:
        """Register a relation as a view, refusing to shadow a database object. Raises errors.Error."""
        self.drop_exposed()
        is_registered = fold(name) in self.relations or fold(name) in self._registered
        is_taken = (
            not replace
            if is_registered
            else bool(self._session.execute(_TABLE_EXISTS_SQL, [name]).fetchall())
        )
        if is_taken:
            raise ProgrammingError(
                f'a table or view "{name}" already exists',
                sqlstate="42P07",
                hint="Drop it first. A view over a DataFrame is local to its connection and can only replace "
                "another such view.",
            )
        self.unregister(name)
        self.relations[fold(name)] = Registered(relation, is_view=True)

    def unregister(self, name: str) -> None:
        """Remove the DataFrame or relation that is registered under a name, if any. Raises errors.Error."""
        self.drop_exposed()
        self._drop_revived([name])
        self.relations.pop(fold(name), None)
        if fold(name) in self._registered:
            self._remove(name, is_copy=self._registered[fold(name)])
            del self._registered[fold(name)]

    def _is_copied(self, frame: object) -> bool:
        """Return whether a DataFrame must be copied to a temporary table: it is a stream, or the session is remote."""
        return not (isinstance(self._session, Session) and variables.can_be_read_again(frame))

    def _expose_frame(self, name: str, frame: object, *, has_rows: bool = True) -> None:
        """Expose a DataFrame to the session under a name, as a view if possible and else as a temporary copy."""
        if isinstance(self._session, Session) and not self._is_copied(frame):
            self._session.borrow(name, frame)
        else:
            _copy(self._session, name, frame, has_rows=has_rows)

    def _remove(self, name: str, *, is_copy: bool) -> None:
        """Remove the view or temporary table through which the session reads a DataFrame."""
        if isinstance(self._session, Session) and not is_copy:
            self._session.give_back(name)
        else:
            self._session.execute(f"DROP TABLE IF EXISTS temp.{quote_identifier(name)}")
            # Discard the notice that arises if a ROLLBACK already removed the table.
            self._session.take_notices()


def not_a_frame_error(value: object) -> ProgrammingError:
    """Return the error for a value that cannot be read as a table."""
    return ProgrammingError(
        f"cannot read an object of type {type(value).__name__} as a table",
        sqlstate="22023",
        hint="Pass a pandas or Polars DataFrame, an Arrow object, NumPy arrays or a relation.",
    )


def _check_distinct_names(frames: Frames) -> None:
    """Raise ProgrammingError (42710) if the names of two DataFrames differ only in case."""
    names = list(map(fold, frames))
    if alike := [name for name in frames if names.count(fold(name)) > 1]:
        raise ProgrammingError(
            f"variable names are ambiguous because SQL is case-insensitive: {', '.join(alike)}",
            sqlstate="42710",
            hint="Use register() to give one of them a different name.",
        )


def _reject_stored_sql(statement: Statement, frames: Frames) -> None:
    """Reject a PREPARE or a definition, such as a view, that reads a Python variable, which may not exist later.

    A temporary view is allowed unless it has the variable's name.
    """
    is_definition = statement.kind is StatementKind.CREATE_DEFINITION
    if is_definition and statement.is_temporary and statement.object_kind == "VIEW":
        made = fold((statement.target or ("",))[-1])
        if made not in map(fold, frames):
            return
    if is_definition or (statement.kind is StatementKind.PREPARED and statement.verb == "PREPARE"):
        name = next(iter(frames))
        raise NotSupportedError(
            f'cannot use Python variable "{name}" in a permanent definition',
            hint=f"Copy its rows with CREATE TABLE … AS FROM {name}, or use CREATE TEMP VIEW with a different "
            "name.",
        )


def _with_renamed_source(statement: Statement, name: str, exposed_name: str) -> str:
    """Return the SQL of a CREATE TEMP TABLE named like its source DataFrame, changed to read that as `exposed_name`."""
    text, parts = statement.text, statement.create_table
    query = parts.query or ""
    named = f"WITH {quote_identifier(name)} AS (FROM {quote_identifier(exposed_name)}) FROM ({query}\n)"
    return f"{text[: parts.query_start]}{named}{text[parts.query_start + len(query) :]}"


def _copy(session: AnySession, name: str, frame: Any, *, has_rows: bool) -> None:
    """Copy a DataFrame or Arrow stream into a temporary table in bounded memory, with DuckDB's inferred types."""
    import pyarrow as pa

    if not variables.can_be_read_again(frame):
        session.set_aside()  # The stream may be a result of this same session.
        frame = _open_stream(frame, has_rows=has_rows)
    with converter() as connection:
        # Sending a string view would also send the bytes of all other strings in its buffer.
        duck.execute(connection, "SET SESSION produce_arrow_string_view = false")
        duck.register(connection, "frame", frame)
        columns = columns_of(duck.relation(connection, "FROM frame", None))
        sent = [
            Column(column.name, _TYPES_SENT_AS_TEXT.sub(lambda part: part[1] or "VARCHAR", column.type))
            for column in columns
        ]
        query = f"SELECT {encoding_list(sent)} FROM (SELECT {_cast(columns, sent)} FROM frame)"
        query += "" if has_rows else " LIMIT 0"
        source = f"SELECT {decoding_list(sent, {})} FROM {quote_identifier(INPUT_ROWS)}"
        made = f"CREATE TEMP TABLE {quote_identifier(name)} AS SELECT {_cast(sent, columns)} FROM ({source})"
        relation = duck.relation(connection, query, None)
        with closing(duck.open_export(connection, relation, ARROW_BATCH_ROWS, is_exact=True)) as reader:
            batches = iter(lambda: duck.guarded(lambda: next(reader, None)), None)
            session.execute(made, None, pa.RecordBatchReader.from_batches(reader.schema, batches))


def _open_stream(stream: Any, *, has_rows: bool) -> Any:
    """Wrap an Arrow stream so that reading its schema loses no rows.

    Without `has_rows`, return an empty table of that schema, and leave the stream unread.
    """
    import pyarrow as pa

    if not hasattr(stream, "__arrow_c_stream__"):
        return stream if has_rows else stream.projected_schema.empty_table()
    try:
        is_open = isinstance(stream, pa.RecordBatchReader)
        reader = stream if is_open else pa.RecordBatchReader.from_stream(stream)
    except pa.ArrowInvalid:
        return stream  # The stream is a single column, which DuckDB knows how to name.
    return reader if has_rows else reader.schema.empty_table()


def _cast(columns: Sequence[Column], wanted: Sequence[Column]) -> str:
    """Return a select list that casts `columns` to the types of `wanted`."""
    return ", ".join(
        name if column.type == other.type else f"CAST({name} AS {other.type}) AS {name}"
        for column, other in zip(columns, wanted, strict=True)
        for name in [quote_identifier(column.name)]
    )
