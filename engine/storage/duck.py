"""The one adapter to DuckDB's client: opening instances, running statements, turning its exceptions into ours.

Promises: every exception of DuckDB leaves here as an `errors.Error` with an SQLSTATE, DuckDB's own message and, where
DuckDB tells it, the position in the statement.
Only the compiled core of the client is loaded with this module. The package `duckdb` around it takes five times as
long, and gives connections their relations and their ways to and from Arrow: what needs these goes through this module.
That relies on what DuckDB does not promise: that the core is `_duckdb`, has its types in `_sqltypes`, and does all else
without the package (`tests/engine/test_first_use.py`); and on `_bind`, without which the package is loaded sooner.
Leaves to others: which statement to run where (`executor`), files and their names (`directory.py`).
"""

from __future__ import annotations

import re
import sys
import threading
import time
import warnings
import weakref
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, TypeAlias, TypeVar

import _duckdb

from .. import errors, interruption
from ..forking import stays_here
from ..types import Column, Parameters, quote_identifier
from . import long_intervals, state_types, views
from .duck_errors import class_named_in, is_invalidated, translate, translated
from .error_monitor import OUT_OF_MEMORY

if TYPE_CHECKING:
    import duckdb
    import pyarrow as pa

    Relation: TypeAlias = duckdb.DuckDBPyRelation
    Value: TypeAlias = duckdb.Value

_T = TypeVar("_T")

Connection: TypeAlias = _duckdb.DuckDBPyConnection
"""A connection of DuckDB's client; one thread at a time may use it."""

Statement: TypeAlias = _duckdb.Statement
"""A statement that DuckDB's parser has read: any connection can run it, any number of times."""

VERSION = _duckdb.__version__
"""Of the DuckDB that is installed."""
TESTED = ((2, 0, 1), (2, 1))
"""The first version of DuckDB that does all that is relied on, and the first one of which nobody knows.

Files are to stay as they are between checkpoints, and every node that runs a statement of the log again has to make the
same of it.
"""
STORAGE_VERSION = "v2.0.0"
"""What files are written for, so that every DuckDB that was tested reads what another one has written.

In earlier versions, a checkpoint that frees a row group renumbers all later rows.
"""

ROW_GROUP_ROWS = 122_880
"""A full row group of a table has so many rows."""

FIRST_NEW_ROW = 36028797018960000
"""From here on DuckDB numbers the rows that the running transaction has added, until it commits: also those that were
there, and of which it has changed a column with an index."""


if not TYPE_CHECKING:

    def __getattr__(name: str) -> type:
        """`Relation`: a query that is bound on a connection. `Value`: a parameter with a DuckDB type of its own."""
        if name not in ("Relation", "Value"):
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        import duckdb

        return duckdb.Value if name == "Value" else duckdb.DuckDBPyRelation


def _whole(connection: Connection) -> Connection:
    """The connection, with all that the package `duckdb` adds to it when it loads."""
    import duckdb  # noqa: F401

    return connection


def check_version(version: str = VERSION) -> None:
    """Raise OperationalError (0A000) for a DuckDB with which nothing was tested."""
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


_AT_FIRST = (
    # Rows travel between DuckDB's as Arrow: every type must come back as it was.
    "SET GLOBAL arrow_lossless_conversion = true",
    # With 1.5 decimals are as wide as DuckDB has them, and strings travel as views.
    "SET GLOBAL arrow_output_version = '1.5'",
    "SET GLOBAL produce_arrow_string_view = true",
    # A checkpoint that DuckDB writes when it commits would have what the shard's log may not have on the disk yet.
    "SET GLOBAL checkpoint_threshold = '1TB'",
    # So would one that it writes when the program ends without closing the database.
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
    """A new DuckDB instance in memory: the gateway, to which shards are attached.

    threads: how many it may use; None for DuckDB's choice. memory_limit: such as `4GB`; None for DuckDB's choice.
    """
    check_version()
    settings: dict[str, Any] = {"errors_as_json": True}
    if threads is not None:
        settings["threads"] = threads
    if memory_limit is not None:
        settings["memory_limit"] = memory_limit
    try:
        connection = _duckdb.connect(":memory:", config=settings)
        # One text, so that a thread that does it waits once, not for each, until those that run Python let it go on.
        connection.execute(";".join(_AT_FIRST))
    except _duckdb.Error as error:
        raise translate(error) from None
    stays_here(connection)
    _options[connection] = threads, memory_limit
    return connection


_options: weakref.WeakKeyDictionary[Connection, tuple[int | None, str | None]] = weakref.WeakKeyDictionary()


def options_of(instance: Connection) -> tuple[int | None, str | None]:
    """Return the arguments with which `open_instance` opened an instance."""
    return _options[instance]


def thread_count(connection: Connection) -> int:
    """Return how many threads the instance of a connection may use. Raises errors.Error."""
    return int(rows(connection, "SELECT system.main.current_setting('threads')")[0][0])


def cursor(instance: Connection) -> Connection:
    """Open a connection. Raises errors.Error, also if a restart has closed the instance."""
    return guarded(instance.cursor)


def is_valid(instance: Connection, query: str) -> bool:
    """Whether DuckDB has invalidated neither an instance nor the databases that a query reads."""
    try:
        with instance.cursor() as connection:
            connection.execute(query)
    except _duckdb.Error as error:
        return not is_invalidated(error)
    return True


def try_close(instance: Connection) -> bool:
    """Close an instance with all its connections. Returns False if one of them is busy."""
    try:
        instance.close()
    except _duckdb.ResourceInUseException:
        return False
    return True


def enable_vacuum(instance: Connection) -> None:
    """Let the checkpoints of an instance that is about to close renumber rows. This never raises."""
    with suppress(errors.Error), cursor(instance) as connection:
        execute(connection, "RESET GLOBAL max_vacuum_tasks")


def write_when_closed(instance: Connection) -> None:
    """Have an instance bring what was committed into all files that are attached when it closes. Never raises.

    Not before the logs of the shards are durable.
    """
    with suppress(errors.Error):
        execute(instance, "PRAGMA enable_checkpoint_on_shutdown")


def execute(
    connection: Connection, sql: str, parameters: Parameters = None, parsed: Statement | None = None
) -> Connection:
    """Run one statement on `connection`; its rows wait there. parsed: `sql`, parsed before. Raises errors.Error."""
    try:
        return _execute(connection, sql, parameters, parsed)
    except errors.OperationalError as error:
        if error.sqlstate != OUT_OF_MEMORY or (insist := _insisting.get(connection)) is None:
            raise
    return insist(partial(_execute, connection, sql, parameters, parsed))


_insisting: weakref.WeakKeyDictionary[Connection, Callable[[Callable[[], Connection]], Connection]] = (
    weakref.WeakKeyDictionary()
)


def insist_on(connection: Connection, insist: Callable[[Callable[[], Connection]], Connection]) -> None:
    """Have `insist` repeat the statements of an autocommit connection that run out of memory."""
    _insisting[connection] = insist


def _execute(
    connection: Connection, sql: str, parameters: Parameters, parsed: Statement | None
) -> Connection:
    statement = parsed or sql
    try:
        return (
            connection.execute(statement) if parameters is None else connection.execute(statement, parameters)
        )
    except _duckdb.Error as error:
        raise translate(error, sql) from None


def typed_value(value: Any, kind: str) -> Value:
    """A parameter with a type. kind: as DuckDB writes it, such as `UTINYINT`."""
    import duckdb

    return duckdb.Value(value, _duckdb.sqltype(kind))


def register(connection: Connection, name: str, source: object) -> None:
    """Have a name mean a frame, or rows of Arrow, on one connection. Raises errors.Error."""
    guarded(lambda: _whole(connection).register(name, source))


def from_arrow(connection: Connection, table: pa.Table) -> Relation:
    """The rows of a table of Arrow as a query. Raises errors.Error."""
    return guarded(lambda: _whole(connection).from_arrow(table))


def parse(connection: Connection, sql: str) -> Statement | None:
    """What DuckDB's parser reads in `sql`; None if it makes more than one statement of it. Raises errors.Error."""
    try:
        statements = connection.extract_statements(sql)
    except _duckdb.Error as error:
        raise translate(error, sql) from None
    return statements[0] if len(statements) == 1 else None


def begin(connection: Connection) -> None:
    """Begin a transaction. A BEGIN that was canceled could fail and still leave one open. Raises errors.Error."""
    with interruption.undisturbed():
        execute(connection, "BEGIN")


_CLEAN_UP_RETRIES, _CLEAN_UP_PAUSE_S = 20, 0.01


def clean_up(connection: Connection, sql: str) -> None:
    """Run a statement that takes away what another one left, even if that was cancelled. Raises errors.Error."""
    with interruption.undisturbed():
        for _ in range(_CLEAN_UP_RETRIES):
            try:
                execute(connection, sql)
            except errors.OperationalError as error:
                if error.sqlstate != OUT_OF_MEMORY or sql == "COMMIT":  # That has ended its transaction.
                    raise
                # The statement needs a few kB, and the query that has filled the pool is about to fail.
                time.sleep(_CLEAN_UP_PAUSE_S)
            else:
                return
        execute(connection, sql)


def drop_table(connection: Connection, name: str) -> None:
    """Take away a table that another statement made for itself. Raises errors.Error.

    name: as SQL writes it. Where an error has aborted DuckDB's transaction, its ROLLBACK takes the table along: that
    error is the one to tell.
    """
    try:
        clean_up(connection, f"DROP TABLE IF EXISTS {name}")
    except errors.OperationalError as error:
        if error.sqlstate != "25P02":
            raise


def rows(connection: Connection, sql: str, parameters: Parameters = None) -> list[tuple[Any, ...]]:
    """Run one statement and return all its rows. Raises errors.Error."""
    try:
        return execute(connection, sql, parameters).fetchall()
    except _duckdb.Error as error:
        raise translate(error, sql) from None


class _Unordered:
    """The blocks of `unordered` that run on an instance. was: the setting before the first of them."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.blocks = 0
        self.was = True


_unordered: weakref.WeakKeyDictionary[Connection, _Unordered] = weakref.WeakKeyDictionary()


@contextmanager
def unordered(instance: Connection) -> Iterator[None]:
    """While the block runs, rows inserted from a stream need not keep its order; then the setting is as it was.

    instance: the connection that stands for it in all threads. Measured on lineitem: with the order kept, loading four
    shards takes 2.4 s of CPU time more, of 8.7 s. The setting is the instance's, so other statements without an ORDER
    BY may meanwhile see rows in another order too.
    """
    running = _unordered.setdefault(instance, _Unordered())
    # A cursor of its own: the connection may be in the middle of a result.
    beside = instance.cursor()
    try:
        with running.lock:
            if not running.blocks:
                asked = "SELECT system.main.current_setting('preserve_insertion_order')"
                running.was = rows(beside, asked)[0][0]
                execute(beside, "SET GLOBAL preserve_insertion_order = false")
            running.blocks += 1
        try:
            yield
        finally:
            with running.lock:
                running.blocks -= 1
                if not running.blocks:
                    clean_up(beside, f"SET GLOBAL preserve_insertion_order = {str(running.was).lower()}")
    finally:
        beside.close()


def arrow_stream(
    connection: Connection,
    sql: str,
    parameters: Parameters,
    batch_rows: int,
    *,
    plain_texts: bool = False,
    is_plain: bool = False,
) -> Generator[pa.RecordBatch, None, None]:
    """The rows of a query as an Arrow stream of batches of about `batch_rows`. Raises errors.Error.

    plain_texts: whether texts come with offsets, not as views. DuckDB makes and reads those in half the time.
    is_plain: the result is known to have neither states nor intervals, which saves binding the query twice.
    """
    import pyarrow as pa

    interruption.check()
    _export(connection, _PLAIN_TEXTS if plain_texts else _EXACT)
    try:
        # The reader has no name: an error would keep it open by this frame.
        for batch in (
            _whole(connection)._submit(sql, None, "stream", batch_rows).arrow_reader()
            if is_plain and parameters is None
            else _for_exact_arrow(relation(connection, sql, parameters)).to_arrow_reader(batch_rows)
        ):
            yield views.within_reach(batch)
    except _duckdb.Error as error:
        raise translate(error, sql) from None
    except (OSError, pa.ArrowException) as error:
        # Arrow passes DuckDB's exceptions on as its own; the kind is in the text.
        raise translated(class_named_in(str(error)), str(error), sql) from None


TELL_PROGRESS = "SET enable_progress_bar = true; SET enable_progress_bar_print = false"
"""Has a connection know how far its statements are. DuckDB draws nothing itself."""


def percent_done(connection: Connection) -> float | None:
    """How much of what `connection` runs is done, as DuckDB guesses; None if it cannot. Any thread may ask."""
    try:
        percent = connection.query_progress()
    except _duckdb.Error:  # It was closed meanwhile.
        return None
    return percent if percent >= 0 else None


def interrupt(connection: Connection) -> None:
    """Stop what the connection is doing; one that is closed does nothing. May be called from any thread."""
    with suppress(_duckdb.ConnectionException):
        connection.interrupt()


def abandon(connection: Connection) -> None:
    """Give up the rows of the last statement that were not fetched. DuckDB registers nothing beside them."""
    guarded(connection.abort)


def arrow_schema(connection: Connection, sql: str, parameters: Parameters) -> pa.Schema:
    """The schema that `arrow_stream` of this query would have. Raises errors.Error."""
    sql = f"SELECT * FROM ({sql}) LIMIT 0"
    _export(connection, _EXACT)
    try:
        return _for_exact_arrow(relation(connection, sql, parameters)).to_arrow_reader().schema
    except _duckdb.Error as error:
        raise translate(error, sql) from None


def relation(
    connection: Connection, sql: str, parameters: Parameters, parsed: Statement | None = None
) -> Relation:
    """A query that is bound but not run: `open_export` runs it. parsed: as in `execute`. Raises errors.Error."""
    statement, bind = parsed or sql, _whole(connection).sql
    try:
        made = bind(statement) if parameters is None else bind(statement, params=parameters)
    except _duckdb.Error as error:
        raise translate(error, sql) from None
    errors.invariant(made is not None, "a query is a relation")
    return made


def columns_without_relation(connection: Connection, sql: str) -> tuple[Column, ...] | None:
    """The columns of a query without parameters, for who may not need its `relation`. Raises errors.Error.

    None if only that can tell them, or if it is as cheap: once the package `duckdb` is loaded.
    """
    statement = None if "duckdb" in sys.modules else parse(connection, sql)
    if statement is None or statement.type != _duckdb.StatementType.SELECT:
        return None
    try:
        names, types, _, _, is_deferred, _ = guarded(
            lambda: connection._bind(statement, with_writes=True), sql
        )
    except (AttributeError, TypeError, ValueError):  # This DuckDB has the private method otherwise.
        return None
    return None if is_deferred else tuple(map(Column, names, map(str, types)))


def cast_columns(relation: Relation, types: Sequence[str], sql: str) -> Relation:
    """A relation with its columns as these types; `""` leaves one as it is. sql: as in `open_export`.

    Raises errors.Error.
    """
    if not any(types):
        return relation
    columns = (f"CAST(#{number} AS {kind})" if kind else f"#{number}" for number, kind in enumerate(types, 1))
    return guarded(lambda: relation.project(", ".join(columns)), sql)


def open_export(
    connection: Connection, relation: Relation, batch_rows: int, sql: str = "", *, is_exact: bool = False
) -> pa.RecordBatchReader:
    """Run a relation of `connection`, which has no open result, for its rows as DuckDB's client exports them.

    They come as they are asked for. Until the reader is closed the connection does nothing else. sql: the statement,
    for the positions of errors. is_exact: as `arrow_stream` has them. Raises errors.Error; so does reading, by way of
    `guarded`.
    """
    interruption.check()
    _export(connection, _EXACT if is_exact else _AS_CLIENT)
    return guarded(
        lambda: (_for_exact_arrow(relation) if is_exact else relation).to_arrow_reader(batch_rows), sql
    )


def open_plain_export(
    connection: Connection, sql: str, batch_rows: int
) -> tuple[tuple[Column, ...], pa.RecordBatchReader]:
    """As `open_export` with `is_exact`, for a query without states or intervals; and its columns."""
    interruption.check()
    _export(connection, _EXACT)
    # The public way to a stream is a relation, which is bound when it is made and again when it runs.
    result = guarded(lambda: _whole(connection)._submit(sql, None, "stream", batch_rows), sql)
    columns = tuple(Column(str(name), str(kind)) for name, kind, *_ in result.description)
    return columns, guarded(result.arrow_reader, sql)


_EXTENSIONS = frozenset({"hugeint", "uhugeint", "boolean", "uuid", "bit", "time with time zone"})
"""Types that exact Arrow has as extensions. DuckDB 2.0.1 crashes where the state of an aggregate is of one of them."""


def _for_exact_arrow(relation: Relation) -> Relation:
    """The relation with the plain values in place of such states.

    It fails for an interval that Arrow would change.
    """
    kinds = relation.types
    if not any(_has_such_state(kind) or long_intervals.has_intervals(kind) for kind in kinds):
        return relation
    columns = []
    for number, (name, kind) in enumerate(zip(relation.columns, kinds, strict=True), 1):
        value = (
            f"CAST(#{number} AS {state_types.value_type(kind)})" if _has_such_state(kind) else f"#{number}"
        )
        if long_intervals.has_intervals(kind):
            value = long_intervals.checked(value, kind)
        columns.append(f"{value} AS {quote_identifier(name)}")
    return relation.project(", ".join(columns))


def _has_such_state(kind: Any) -> bool:
    if "AGGREGATE_STATE" not in str(kind):
        return False
    is_nested = kind.id in ("list", "array", "struct", "map", "union", "tuple")
    return any(_has_such_state(one) for _, one in kind.children) if is_nested else kind.id in _EXTENSIONS


_COPIES = "Arrow output on a DB-API result"


def export_waiting(connection: Connection, batch_rows: int, sql: str = "") -> pa.RecordBatchReader:
    """As `open_export`, for the rows that `execute` has left waiting where `is_exporting`.

    DuckDB brings them all into memory first, whatever its limit.
    """
    if not any(message is not None and message.pattern == _COPIES for _, message, *_ in warnings.filters[:1]):
        # One copy of the rows costs less than a second run of their query.
        warnings.filterwarnings("ignore", _COPIES, UserWarning, re.escape(__name__))
    return guarded(lambda: _whole(connection).to_arrow_reader(batch_rows), sql)


def prepare_export(connection: Connection) -> None:
    """Have `is_exporting` hold for the next statement. Raises errors.Error."""
    _export(connection, _AS_CLIENT)


def is_exporting(connection: Connection) -> bool:
    """Whether the rows that wait on a connection would leave it as the Arrow that DuckDB's client exports."""
    return _exporting.get(connection) == _AS_CLIENT


_EXPORTED = {
    "arrow_lossless_conversion": "false",
    "arrow_output_version": "'1.0'",
    "produce_arrow_string_view": "false",
}
"""What DuckDB's client has where nothing is set: types that all readers of Arrow know. `open_instance` sets others."""

_EXACT: frozenset[str] = frozenset()
_PLAIN_TEXTS = frozenset({"produce_arrow_string_view"})
_AS_CLIENT = frozenset(_EXPORTED)

_exporting: weakref.WeakKeyDictionary[Connection, frozenset[str] | None] = weakref.WeakKeyDictionary()
"""Which of `_EXPORTED` hold on a connection: at first none. None: nobody knows, after a cancel."""


def _export(connection: Connection, wanted: frozenset[str]) -> None:
    """Have these of `_EXPORTED` hold on a connection, and no others.

    It stays so; a change takes some 0.1 ms for each. Raises errors.Error.
    """
    found = _exporting.get(connection, _EXACT)
    if found == wanted:
        return
    _exporting[connection] = None
    for name in _EXPORTED if found is None else found ^ wanted:
        change = f"SET SESSION {name} = {_EXPORTED[name]}" if name in wanted else f"RESET SESSION {name}"
        execute(connection, change)
    _exporting[connection] = wanted


def guarded(call: Callable[[], _T], sql: str = "") -> _T:
    """What `call` returns; an exception of DuckDB inside it becomes an errors.Error. sql: the statement, if known."""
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
    """Return the tree that DuckDB's parser makes of a query. Its "error" is true for any other text."""
    import json

    return json.loads(rows(connection, "SELECT system.main.json_serialize_sql(?::VARCHAR)", [sql])[0][0])
