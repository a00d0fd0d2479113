"""The adapter to DuckDB's client opens instances, runs statements and translates exceptions.

Every DuckDB exception becomes an `errors.Error` with an SQLSTATE, DuckDB's message and, if known, the position.

Only the client's compiled core is imported at first. The full package `duckdb` takes five times as long to load, and
adds relations and Arrow conversion to connections, so code that needs these must go through this module. This relies on
DuckDB internals: the core is `_duckdb`, has its types in `_sqltypes`, and otherwise works without the package
(`tests/engine/test_first_use.py`). If `_bind` is unavailable, the package is merely loaded sooner.

`executor` decides which statement runs where, and `disk/directory.py` names the files.
"""

from __future__ import annotations

import re
import sys
import time
import warnings
import weakref
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any

import _duckdb

from .. import errors, interruption
from ..forking import guard_against_fork
from ..retry import attempts
from ..types import Column, Parameters, quote_identifier
from . import arrow_views, long_intervals, scratch_drops, state_types
from .duck_errors import class_named_in, is_invalidated, translate, translated
from .error_monitor import OUT_OF_MEMORY
from .join_barriers import with_barriers

if TYPE_CHECKING:
    import duckdb
    import pyarrow as pa

    Relation = duckdb.DuckDBPyRelation
    Value = duckdb.Value
    Source = _duckdb.SourceHandle


Connection = _duckdb.DuckDBPyConnection
"""Only one thread at a time may use a DuckDB connection."""

Statement = _duckdb.Statement
"""A parsed statement can run on any connection, any number of times."""

VERSION = _duckdb.__version__
"""This is the version of the installed DuckDB."""
TESTED = ((2, 0, 1), (2, 1))
"""These are the first supported version of DuckDB and the first untested one.

Files must not change between checkpoints, and every node must get the same result from replaying a logged statement.
"""
STORAGE_VERSION = "v2.0.0"
"""Files use this storage version, so that all tested DuckDB versions can read each other's files.

In earlier versions, a checkpoint that frees a row group renumbers all later rows.
"""

DEFAULT_ROW_GROUP_ROWS = 122_880
"""DuckDB's own row groups have this many rows, as do those of shards that earlier releases have written."""

FIRST_NEW_ROW = 36028797018960000
"""DuckDB's temporary rowids for uncommitted inserts start here.

An existing row gets one too if the transaction updates an indexed column.
"""


if not TYPE_CHECKING:

    def __getattr__(name: str) -> type:
        """Import `Relation` (a bound query) and `Value` (a typed parameter) lazily."""
        if name not in ("Relation", "Value"):
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        import duckdb

        return duckdb.Value if name == "Value" else duckdb.DuckDBPyRelation


def _with_full_api(connection: Connection) -> Connection:
    """Return the connection after importing `duckdb`, which adds methods to it."""
    import duckdb  # noqa: F401

    return connection


def check_version(version: str = VERSION) -> None:
    """Raise OperationalError (0A000) for an untested version of DuckDB."""
    first, beyond = TESTED
    if first <= tuple(int(number) for number in re.findall(r"\d+", version)[:3]) < beyond:
        return
    needed = f">={'.'.join(map(str, first))},<{'.'.join(map(str, beyond))}"
    raise errors.OperationalError(
        f"DuckDB {version} is installed, but duckraft requires {needed}: its data files and WAL depend on "
        "that version's behavior",
        sqlstate="0A000",
        hint=f"python -m pip install 'duckdb{needed}'",
    )


_INITIAL_SETTINGS = (
    # Rows travel between DuckDB instances as Arrow, so every type must round-trip.
    "SET GLOBAL arrow_lossless_conversion = true",
    # With version 1.5, decimals keep DuckDB's width and strings travel as views.
    "SET GLOBAL arrow_output_version = '1.5'",
    "SET GLOBAL produce_arrow_string_view = true",
    # An automatic checkpoint at commit could persist changes that are not yet durable in the WAL.
    "SET GLOBAL checkpoint_threshold = '1TB'",
    # So could a checkpoint when the program exits without closing the database.
    "PRAGMA disable_checkpoint_on_shutdown",
    "SET GLOBAL checkpoint_on_detach = 'ENABLED'",
    # DuckDB's vacuum renumbers rows, which the key maps refer to. `compaction` takes its place.
    "SET GLOBAL max_vacuum_tasks = 0",
    # Each thread of a load would keep five row groups for each shard before it compresses them.
    "SET GLOBAL write_buffer_row_group_count = 1",
    # A table's name means a table, never a variable of the code that runs the statement.
    "SET GLOBAL python_enable_replacements = false",
)


def open_instance(threads: int | None = None, memory_limit: str | None = None) -> Connection:
    """Open an in-memory DuckDB instance, such as the gateway to which shards are attached.

    `threads` and `memory_limit` (for example `4GB`) default to DuckDB's choice.
    """
    check_version()
    settings: dict[str, Any] = {"errors_as_json": True}
    if threads is not None:
        settings["threads"] = threads
    if memory_limit is not None:
        settings["memory_limit"] = memory_limit
    try:
        connection = _duckdb.connect(":memory:", config=settings)
        # Use a single call, so that this thread waits for the GIL only once.
        connection.execute(";".join(_INITIAL_SETTINGS))
    except _duckdb.Error as error:
        raise translate(error) from None
    guard_against_fork(connection)
    _options[connection] = threads, memory_limit
    return connection


_options: weakref.WeakKeyDictionary[Connection, tuple[int | None, str | None]] = weakref.WeakKeyDictionary()


def options_of(instance: Connection) -> tuple[int | None, str | None]:
    """Return the thread count and memory limit with which an instance was opened. None means DuckDB's default."""
    return _options[instance]


def thread_count(connection: Connection) -> int:
    """Return how many threads the instance of a connection may use. Raises errors.Error."""
    return int(rows(connection, "SELECT system.main.current_setting('threads')")[0][0])


def cursor(instance: Connection) -> Connection:
    """Open a connection. Raises errors.Error, also if a restart has closed the instance."""
    return guarded(instance.cursor)


def is_valid(instance: Connection, query: str) -> bool:
    """Return whether DuckDB has invalidated neither the instance nor the databases that `query` reads."""
    try:
        with instance.cursor() as connection:
            connection.execute(query)
    except _duckdb.Error as error:
        return not is_invalidated(error)
    return True


def try_close(instance: Connection) -> bool:
    """Close an instance with all its connections. Return False if one of them is busy."""
    try:
        instance.close()
    except _duckdb.ResourceInUseException:
        return False
    return True


_CLOSE_WAIT_S = 10.0


def close_when_idle(connection: Connection) -> None:
    """Close a connection, after interrupting and awaiting any call that another thread is making on it."""
    for _ in attempts(_CLOSE_WAIT_S):
        if try_close(connection):
            return
        interrupt(connection)
    guarded(connection.close)


def checkpoint_on_close(instance: Connection) -> None:
    """Make an instance checkpoint all attached files when it closes. This never raises.

    Call it only once the WAL is durable.
    """
    with suppress(errors.Error):
        execute(instance, "PRAGMA enable_checkpoint_on_shutdown")


def execute(
    connection: Connection, sql: str, parameters: Parameters = None, parsed: Statement | None = None
) -> Connection:
    """Run a statement, leaving its rows on `connection`. `parsed` saves parsing `sql`. Raises errors.Error."""
    try:
        return _execute(connection, sql, parameters, parsed)
    except errors.OperationalError as error:
        if error.sqlstate != OUT_OF_MEMORY or (retry := _memory_retries.get(connection)) is None:
            raise
    return retry(partial(_execute, connection, sql, parameters, parsed))


_memory_retries: weakref.WeakKeyDictionary[Connection, Callable[[Callable[[], Connection]], Connection]] = (
    weakref.WeakKeyDictionary()
)


def set_memory_retry(connection: Connection, retry: Callable[[Callable[[], Connection]], Connection]) -> None:
    """Register a callback that retries an autocommit connection's statements when they run out of memory."""
    _memory_retries[connection] = retry


def _execute(
    connection: Connection, sql: str, parameters: Parameters, parsed: Statement | None
) -> Connection:
    """Run a statement once, without an out-of-memory retry, and translate DuckDB's exceptions to errors.Error."""
    arguments = () if parameters is None else (parameters,)
    try:
        return (
            connection.execute(parsed, *arguments) if parsed else _send(connection.execute, sql, *arguments)
        )
    except _duckdb.Error as error:
        raise translate(error, sql) from None


def _send[T](method: Callable[..., T], sql: str, *arguments: object) -> T:
    """Call a method of DuckDB's client with SQL that has its join barriers."""
    if (sent := with_barriers(sql)) is not sql:
        with suppress(_duckdb.ParserException):  # A syntax error must quote the original text.
            return method(sent, *arguments)
    return method(sql, *arguments)


_parsed_type = lru_cache(256)(_duckdb.sqltype)


def typed_value(value: Any, kind: str) -> Value:
    """Return a parameter with the explicit DuckDB type `kind`, such as `UTINYINT`."""
    import duckdb

    return duckdb.Value(value, _parsed_type(kind))


def register(connection: Connection, name: str, source: object) -> None:
    """Register a data frame or Arrow source under a name on one connection. Raises errors.Error."""
    guarded(lambda: _with_full_api(connection).register(name, source))


def register_source(connection: Connection, source: object) -> _duckdb.SourceHandle:
    """Make an Arrow source readable under the result's `name`, while the result exists. Raises errors.Error."""
    return guarded(lambda: _with_full_api(connection)._register_source(source))


def from_arrow(connection: Connection, table: pa.Table) -> Relation:
    """Return a relation over an Arrow table. Raises errors.Error."""
    return guarded(lambda: _with_full_api(connection).from_arrow(table))


def parse(connection: Connection, sql: str) -> Statement | None:
    """Parse `sql` with DuckDB, or return None unless it yields exactly one statement. Raises errors.Error."""
    try:
        statements = _send(connection.extract_statements, sql)
    except _duckdb.Error as error:
        raise translate(error, sql) from None
    return statements[0] if len(statements) == 1 else None


def begin(connection: Connection) -> None:
    """Begin a transaction uninterruptibly, as a canceled BEGIN could leave one open. Raises errors.Error."""
    with interruption.uninterruptible():
        execute(connection, "BEGIN")


_CLEAN_UP_RETRIES, _CLEAN_UP_PAUSE_S = 20, 0.01


def clean_up(connection: Connection, sql: str) -> None:
    """Run a cleanup statement despite any cancellation, retrying briefly if out of memory. Raises errors.Error."""
    with interruption.uninterruptible():
        for _ in range(_CLEAN_UP_RETRIES):
            try:
                execute(connection, sql)
            except errors.OperationalError as error:
                # A failed COMMIT ends its transaction.
                if error.sqlstate != OUT_OF_MEMORY or sql == "COMMIT":
                    raise
                # The statement needs a few kB, and the query that has filled the pool is about to fail.
                time.sleep(_CLEAN_UP_PAUSE_S)
            else:
                return
        execute(connection, sql)


def drop_table(connection: Connection, name: str) -> None:
    """Drop a statement's scratch table, given its SQL name. Raises errors.Error.

    An aborted transaction is ignored, because the table ends with it and its original error should be reported.
    """
    scratch_drops.record(connection, sql := f"DROP TABLE IF EXISTS {name}")
    try:
        clean_up(connection, sql)
    except errors.OperationalError as error:
        if error.sqlstate != "25P02":
            raise


def unregister(connection: Connection, name: str) -> None:
    """Remove a statement's registered source despite any cancellation. Raises errors.Error."""
    scratch_drops.record(connection, f"DROP VIEW IF EXISTS temp.{quote_identifier(name)}")
    with interruption.uninterruptible():
        guarded(lambda: connection.unregister(name))


def rows(connection: Connection, sql: str, parameters: Parameters = None) -> list[tuple[Any, ...]]:
    """Run one statement and return all its rows. Raises errors.Error."""
    try:
        return execute(connection, sql, parameters).fetchall()
    except _duckdb.Error as error:
        raise translate(error, sql) from None


def arrow_stream(
    connection: Connection,
    sql: str,
    parameters: Parameters,
    batch_rows: int,
    *,
    plain_texts: bool = False,
    is_plain: bool = False,
) -> Generator[pa.RecordBatch]:
    """Yield a query's result as Arrow batches of about `batch_rows` rows. Raises errors.Error.

    `plain_texts` selects offset strings, which DuckDB writes and reads twice as fast as views. `is_plain` asserts that
    the result has no aggregate states or intervals, which saves binding the query twice.
    """
    import pyarrow as pa

    interruption.check()
    _set_arrow_format(connection, _PLAIN_TEXTS if plain_texts else _EXACT)
    try:
        # The reader is not assigned to a variable, or an error's traceback would keep it open.
        for batch in (
            _send(_with_full_api(connection)._submit, sql, parameters, "stream", batch_rows).arrow_reader()
            if is_plain
            else _for_exact_arrow(relation(connection, sql, parameters)).to_arrow_reader(batch_rows)
        ):
            yield arrow_views.check_view_offsets(batch)
    except _duckdb.Error as error:
        raise translate(error, sql) from None
    except (OSError, pa.ArrowException) as error:
        # Arrow passes DuckDB's exceptions on as its own; the kind is in the text.
        raise translated(class_named_in(str(error)), str(error), sql) from None


ENABLE_PROGRESS = "SET enable_progress_bar = true; SET enable_progress_bar_print = false"
"""These statements enable progress tracking on a connection, without printing a progress bar."""


def percent_done(connection: Connection) -> float | None:
    """Return DuckDB's estimate of a running statement's progress, or None. This is thread-safe."""
    try:
        percent = connection.query_progress()
    except _duckdb.Error:  # The connection was closed concurrently.
        return None
    return percent if percent >= 0 else None


def interrupt(connection: Connection) -> None:
    """Interrupt a connection from any thread. A closed connection is ignored."""
    with suppress(_duckdb.ConnectionException):
        connection.interrupt()


def discard_result(connection: Connection) -> None:
    """Discard the unfetched rows of the last statement. DuckDB cannot register a source while they are pending."""
    guarded(connection.abort)


def arrow_schema(connection: Connection, sql: str, parameters: Parameters) -> pa.Schema:
    """Return a query's lossless Arrow schema, without reading its rows. Raises errors.Error."""
    sql = f"SELECT * FROM ({sql}) LIMIT 0"
    _set_arrow_format(connection, _EXACT)
    try:
        return _for_exact_arrow(relation(connection, sql, parameters)).to_arrow_reader().schema
    except _duckdb.Error as error:
        raise translate(error, sql) from None


def relation(
    connection: Connection, sql: str, parameters: Parameters, parsed: Statement | None = None
) -> Relation:
    """Bind a query, and return it as a relation to run later. `parsed` saves parsing `sql`. Raises errors.Error."""
    bind = partial(_with_full_api(connection).sql, params=parameters)
    try:
        made = bind(parsed) if parsed else _send(bind, sql)
    except _duckdb.Error as error:
        raise translate(error, sql) from None
    errors.invariant(made is not None, "a query is a relation")
    return made


def columns_without_relation(connection: Connection, sql: str) -> tuple[Column, ...] | None:
    """Return the columns of a query without parameters, avoiding the import of `duckdb`. Raises errors.Error.

    Return None if only a `relation` can provide them, or if the package is already loaded.
    """
    statement = None if "duckdb" in sys.modules else parse(connection, sql)
    if statement is None or statement.type != _duckdb.StatementType.SELECT:
        return None
    try:
        names, types, _, _, is_deferred, _ = guarded(
            lambda: connection._bind(statement, with_writes=True), sql
        )
    except AttributeError, TypeError, ValueError:  # This DuckDB version has changed the private method.
        return None
    return None if is_deferred else tuple(map(Column, names, map(str, types), strict=False))


def cast_columns(relation: Relation, types: Sequence[str], sql: str) -> Relation:
    """Cast a relation's columns to `types`, where an empty string skips a column.

    `sql` is as in `open_export`. Raises errors.Error.
    """
    if not any(types):
        return relation
    columns = (f"CAST(#{number} AS {kind})" if kind else f"#{number}" for number, kind in enumerate(types, 1))
    return guarded(lambda: relation.project(", ".join(columns)), sql)


def open_export(
    connection: Connection, relation: Relation, batch_rows: int, sql: str = "", *, is_exact: bool = False
) -> pa.RecordBatchReader:
    """Run a relation and stream its rows as Arrow, in the format of DuckDB's client.

    The connection must have no open result, and is busy until the reader is closed. `sql` locates errors. `is_exact`
    selects the format of `arrow_stream`. Raises errors.Error, as does reading through `guarded`.
    """
    interruption.check()
    _set_arrow_format(connection, _EXACT if is_exact else _AS_CLIENT)
    return guarded(
        lambda: (_for_exact_arrow(relation) if is_exact else relation).to_arrow_reader(batch_rows), sql
    )


def open_plain_export(
    connection: Connection, sql: str, batch_rows: int
) -> tuple[tuple[Column, ...], pa.RecordBatchReader]:
    """Run a query without aggregate states or intervals, and return its columns and a lossless Arrow stream."""
    interruption.check()
    _set_arrow_format(connection, _EXACT)
    # The public API streams only relations, which are bound once when created and again when run.
    result = guarded(lambda: _send(_with_full_api(connection)._submit, sql, None, "stream", batch_rows), sql)
    columns = tuple(Column(str(name), str(kind)) for name, kind, *_ in result.description)
    return columns, guarded(result.arrow_reader, sql)


_EXTENSIONS = frozenset({"hugeint", "uhugeint", "boolean", "uuid", "bit", "time with time zone"})
"""Exact Arrow uses extensions for these types. DuckDB 2.0.1 crashes on an aggregate state of such a type."""


def _for_exact_arrow(relation: Relation) -> Relation:
    """Return a relation that is safe to export as lossless Arrow.

    Aggregate states that would crash DuckDB are cast to plain values, and an interval that overflows causes an error.
    """
    kinds = relation.types
    if not any(_has_unexportable_state(kind) or long_intervals.has_intervals(kind) for kind in kinds):
        return relation
    columns = []
    for number, (name, kind) in enumerate(zip(relation.columns, kinds, strict=True), 1):
        value = (
            f"CAST(#{number} AS {state_types.value_type(kind)})"
            if _has_unexportable_state(kind)
            else f"#{number}"
        )
        if long_intervals.has_intervals(kind):
            value = long_intervals.checked(value, kind)
        columns.append(f"{value} AS {quote_identifier(name)}")
    return relation.project(", ".join(columns))


def _has_unexportable_state(kind: Any) -> bool:
    """Return whether a type is or contains an aggregate state whose lossless Arrow export would crash DuckDB."""
    if "AGGREGATE_STATE" not in str(kind):
        return False
    is_nested = kind.id in ("list", "array", "struct", "map", "union", "tuple")
    return (
        any(_has_unexportable_state(child) for _, child in kind.children)
        if is_nested
        else kind.id in _EXTENSIONS
    )


_COPY_WARNING = "Arrow output on a DB-API result"


def export_pending_result(connection: Connection, batch_rows: int, sql: str = "") -> pa.RecordBatchReader:
    """Stream the unfetched result of `execute` as Arrow, in the client's format. `uses_client_arrow_format` must be
    true.

    DuckDB first materializes all rows, regardless of its memory limit.
    """
    if not any(
        message is not None and message.pattern == _COPY_WARNING for _, message, *_ in warnings.filters[:1]
    ):
        # One copy of the rows costs less than a second run of their query.
        warnings.filterwarnings("ignore", _COPY_WARNING, UserWarning, re.escape(__name__))
    return guarded(lambda: _with_full_api(connection).to_arrow_reader(batch_rows), sql)


def prepare_export(connection: Connection) -> None:
    """Switch a connection to the Arrow format of DuckDB's client, for its next statement. Raises errors.Error."""
    _set_arrow_format(connection, _AS_CLIENT)


def uses_client_arrow_format(connection: Connection) -> bool:
    """Return whether a connection's pending rows would be exported in the Arrow format of DuckDB's client."""
    return _arrow_formats.get(connection) == _AS_CLIENT


_CLIENT_ARROW_SETTINGS = {
    "arrow_lossless_conversion": "false",
    "arrow_output_version": "'1.0'",
    "produce_arrow_string_view": "false",
}
"""These client defaults give types that every Arrow reader knows. `open_instance` overrides them."""

_EXACT: frozenset[str] = frozenset()
_PLAIN_TEXTS = frozenset({"produce_arrow_string_view"})
_AS_CLIENT = frozenset(_CLIENT_ARROW_SETTINGS)

_arrow_formats: weakref.WeakKeyDictionary[Connection, frozenset[str] | None] = weakref.WeakKeyDictionary()
"""This records which of `_CLIENT_ARROW_SETTINGS` are set on each connection. None means unknown, after a
cancellation."""


def _set_arrow_format(connection: Connection, wanted: frozenset[str]) -> None:
    """Choose a connection's Arrow format: the `wanted` settings get the client's defaults, and the rest are reset.

    They persist, and each change takes about 0.1 ms. Raises errors.Error.
    """
    found = _arrow_formats.get(connection, _EXACT)
    if found == wanted:
        return
    _arrow_formats[connection] = None
    for name in _CLIENT_ARROW_SETTINGS if found is None else found ^ wanted:
        change = (
            f"SET SESSION {name} = {_CLIENT_ARROW_SETTINGS[name]}"
            if name in wanted
            else f"RESET SESSION {name}"
        )
        execute(connection, change)
    _arrow_formats[connection] = wanted


def guarded[T](call: Callable[[], T], sql: str = "") -> T:
    """Return `call()`, translating DuckDB's exceptions to errors.Error. `sql` is the statement, if known."""
    try:
        return call()
    except _duckdb.Error as error:
        raise translate(error, sql) from None
    except OSError as error:
        # An Arrow stream passes the text of DuckDB's exception on, but not its class.
        kind = class_named_in(str(error))
        if kind is _duckdb.Error:
            raise
        raise translated(kind, str(error), sql) from None


def syntax_tree(connection: Connection, sql: str) -> Any:
    """Return DuckDB's parse tree of a query as decoded JSON. Its "error" field is true if `sql` is not a query."""
    import json

    return json.loads(rows(connection, "SELECT system.main.json_serialize_sql(?::VARCHAR)", [sql])[0][0])
