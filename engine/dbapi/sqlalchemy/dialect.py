"""The SQLAlchemy dialect is selected by URL: `create_engine("duckraft:///directory")`.

    duckraft://                       in memory, also duckraft:///:memory:
    duckraft:///data                  a directory; an absolute path has four slashes: duckraft:////srv/data
    duckraft://user:word@host:5433    any URL with a host is a server that speaks the line protocol

Embedded databases accept `?shards=4&threads=2&memory_limit=4GB`. Sharding is set by options of `Table`, which
reflection also returns: `duckraft_shard_by="HASH (id)"`, `duckraft_shards=4`, `duckraft_colocate_with="orders"`,
`duckraft_reference=True`.

The connections of an engine share one open database, which closes with the last of them. An integer primary key without
a default uses a sequence that is created and dropped with its table. DDL does not begin a transaction
(docs/transactions.md). `compiler.py` generates the SQL, and `reflection.py` inspects the schema.
"""

from __future__ import annotations

import importlib.util
import threading
from collections.abc import Sequence
from typing import Any
from urllib.parse import quote

from sqlalchemy import event, schema
from sqlalchemy.engine.default import DefaultDialect, DefaultExecutionContext
from sqlalchemy.engine.interfaces import IsolationLevel
from sqlalchemy.engine.url import URL

from ... import dbapi
from ...database import Database
from ...types import quote_string
from .compiler import (
    COLUMN_TYPES,
    DdlCompiler,
    Preparer,
    SqlCompiler,
    TypeCompiler,
    nextval_sql,
    sequence_of,
    uses_sequence,
)
from .reflection import Reflection

if importlib.util.find_spec("alembic") is not None:
    importlib.import_module(".migrations", __package__)

_ISOLATION_LEVELS: tuple[IsolationLevel, ...] = (
    "AUTOCOMMIT",
    "READ COMMITTED",
    "REPEATABLE READ",
    "SERIALIZABLE",
)
_EMBEDDED_OPTIONS = {"shards", "threads", "memory_limit"}
_DISCONNECT_SQLSTATES = {"57P01", "57P02", "57P05"}
"""A server sends these SQLSTATEs before it disconnects: on shutdown, after a crash, or on an idle timeout."""


class _Execution(DefaultExecutionContext):
    """This execution context fetches values for columns whose default is a sequence."""

    def fire_sequence(self, seq: Any, type_: Any) -> Any:
        """Fetch the next value of a sequence before the statement runs."""
        name = self.identifier_preparer.format_sequence(seq)
        return self._execute_scalar(f"SELECT {nextval_sql(name)}", type_)


class SharedDatabase:
    """A `SharedDatabase` is embedded, and stays open while it has connections. `options` go to `Database.open`."""

    def __init__(self, path: str | None, options: dict[str, Any]) -> None:
        self._path = path
        self._options = options
        self._lock = threading.Lock()
        self._database: Database | None = None
        self._count = 0

    def session(self) -> dbapi.AnySession:
        """Open a session. Each call must be matched by one `close`."""
        with self._lock:
            if self._database is None:
                self._database = Database.open(self._path, **self._options)
            self._count += 1
            return self._database.session()

    def close(self) -> None:
        """Release one connection, and close the database after the last."""
        with self._lock:
            self._count -= 1
            if self._count == 0 and self._database is not None:
                self._database.close()
                self._database = None


class DuckraftDialect(Reflection, DefaultDialect):
    """`DuckraftDialect` describes duckraft's features to SQLAlchemy, and opens connections."""

    name = "duckraft"
    driver = "duckraft"
    default_paramstyle = "qmark"
    supports_statement_cache = True
    supports_alter = True
    supports_comments = True
    supports_default_values = True
    supports_default_metavalue = True
    supports_empty_insert = False
    supports_multivalues_insert = True
    supports_native_boolean = True
    supports_native_decimal = True
    supports_native_uuid = True
    supports_sequences = True
    sequences_optional = False
    supports_sane_rowcount = True
    supports_sane_multi_rowcount = False
    postfetch_lastrowid = False
    preexecute_autoincrement_sequences = False
    insert_returning = True
    update_returning = True
    delete_returning = True
    use_insertmanyvalues = True
    cte_follows_insert = True
    tuple_in_values = True
    type_compiler_cls = TypeCompiler
    statement_compiler = SqlCompiler
    ddl_compiler = DdlCompiler
    preparer = Preparer
    execution_ctx_cls = _Execution
    colspecs = COLUMN_TYPES
    construct_arguments = [  # noqa: RUF012
        (schema.Table, {"shard_by": None, "shards": None, "colocate_with": None, "reference": False})
    ]

    def __init__(self, **kw: Any) -> None:
        super().__init__(**kw)
        self._shared: dict[tuple[Any, ...], SharedDatabase] = {}
        self._opening = threading.Lock()

    @classmethod
    def import_dbapi(cls) -> Any:
        """Return the DB-API module."""
        return dbapi

    def create_connect_args(self, url: URL) -> tuple[list[Any], dict[str, Any]]:
        """Return the `connect` arguments for a URL. Raises ProgrammingError for an invalid embedded option."""
        if url.host or "socket" in url.query:
            database = None if url.database is None else quote(url.database, safe="")
            return [url.set(database=database).render_as_string(hide_password=False)], {}
        options: dict[str, Any] = {str(name): value for name, value in url.query.items()}
        unknown = [*(["user"] if url.username else []), *sorted(options.keys() - _EMBEDDED_OPTIONS)]
        if unknown:
            raise dbapi.ProgrammingError(
                f"option {unknown[0]} is not supported for an embedded database",
                sqlstate="22023",
                hint="To connect to a server, specify the host: duckraft://USER@HOST:PORT.",
            )
        for name in ("shards", "threads"):
            if name in options:
                options[name] = int(options[name])
        path = None if url.database in (None, "", ":memory:") else url.database
        return [path], options

    def connect(self, *cargs: Any, **cparams: Any) -> Any:
        """Open a connection with autocommit off, as SQLAlchemy expects."""
        (path,) = cargs
        if path is not None and "://" in path:
            # Imported by name, because the engine must not depend on the network client.
            connection = importlib.import_module("duckraft").connect(path, **cparams)
            connection.autocommit = False
            return connection
        key = (path, *sorted(cparams.items()))
        with self._opening:
            shared = self._shared.setdefault(key, SharedDatabase(path, cparams))
        return dbapi.Connection(shared, autocommit=False)

    def get_isolation_level_values(self, dbapi_conn: Any) -> Sequence[IsolationLevel]:
        """Return the valid values of `isolation_level`."""
        return _ISOLATION_LEVELS

    def set_isolation_level(self, dbapi_connection: Any, level: IsolationLevel) -> None:
        """Set the isolation level of a connection's future transactions."""
        dbapi_connection.autocommit = level == "AUTOCOMMIT"
        if level != "AUTOCOMMIT":
            dbapi_connection.execute(f"SET default_transaction_isolation = {quote_string(level.lower())}")

    def get_isolation_level(self, dbapi_connection: Any) -> IsolationLevel:
        """Return a connection's isolation level."""
        if dbapi_connection.autocommit:
            return "AUTOCOMMIT"
        cursor = dbapi_connection.execute("SHOW default_transaction_isolation")
        found = str(cursor.fetchone()[-1]).upper()
        return next(level for level in _ISOLATION_LEVELS if level == found)

    def get_default_isolation_level(self, dbapi_conn: Any) -> IsolationLevel:
        """Return the isolation level that applies if none was set."""
        return "READ COMMITTED"

    def is_disconnect(self, e: Any, connection: Any, cursor: Any) -> bool:
        """Return whether an error means that the connection is lost."""
        return isinstance(e, dbapi.Error) and (
            e.sqlstate.startswith("08") or e.sqlstate in _DISCONNECT_SQLSTATES
        )


@event.listens_for(schema.Table, "before_create")
def _make_sequence(table: Any, connection: Any, **kw: Any) -> None:
    """Create the sequence for a table's autoincrement key, before SQLAlchemy creates the table."""
    column = table._autoincrement_column
    if connection.dialect.name == DuckraftDialect.name and column is not None and uses_sequence(column):
        _run_ddl(connection, f"CREATE SEQUENCE IF NOT EXISTS {sequence_of(table)}")


@event.listens_for(schema.Table, "after_drop")
def _drop_sequence(table: Any, connection: Any, **kw: Any) -> None:
    """Drop the sequence of a table's autoincrement key, after SQLAlchemy has dropped the table."""
    column = table._autoincrement_column
    if connection.dialect.name == DuckraftDialect.name and column is not None and uses_sequence(column):
        _run_ddl(connection, f"DROP SEQUENCE IF EXISTS {sequence_of(table)}")


def _run_ddl(connection: Any, sql: str) -> None:
    """Run a DDL statement, or emit it if Alembic is generating a script."""
    definition: schema.DDL = schema.DDL(sql.replace("%", "%%"))  # type: ignore[no-untyped-call]
    connection.execute(definition)
