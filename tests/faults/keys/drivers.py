"""These drivers send generated statements through duckraft's DB-API, embedded or remote, or through psycopg.

Both raise `StatementError`, so that the workload need not know which one it uses.
"""

from __future__ import annotations

import psycopg
import pyarrow as pa

from duckraft.engine.dbapi.connection import Connection
from duckraft.engine.errors import Error

_CONNECTION_FAILURE = "08006"


class StatementError(Exception):
    """A statement has failed with `sqlstate`."""

    def __init__(self, sqlstate, message):
        super().__init__(f"{sqlstate}: {message}")
        self.sqlstate = sqlstate


def is_outage(sqlstate):
    """Return whether a node or a primary was lost, so that a statement may or may not have committed."""
    return sqlstate.startswith(("08", "57P")) or sqlstate == "40003"


def _csv(rows):
    return "".join(",".join(map(str, row)) + "\n" for row in rows)


class NativeDriver:
    """This driver uses a DB-API connection to an embedded or remote database. COPY reads the rows from `file`."""

    sources = ("values", "unnest", "executemany", "copy", "arrow")

    def __init__(self, database, file):
        self._connection, self._file = Connection(database, owns=False), file
        self.execute("SET view_rewrite = off")  # Otherwise a view could answer the query that checks it.

    @property
    def in_transaction(self):
        return self._connection.in_transaction

    def execute(self, sql, source="values", data=None):
        """Run a statement with the data of its source, and return its rows and row count."""
        try:
            if source == "executemany":
                cursor = self._connection.executemany(sql, data)
            elif source == "copy":
                self._file.write_text(_csv(data))
                cursor = self._connection.execute(sql.replace("STDIN", f"'{self._file}'"))
            elif source == "arrow":
                batch = pa.table(data)  # noqa: F841  (the statement reads this variable)
                cursor = self._connection.execute(sql)
            else:
                cursor = self._connection.execute(sql, data)
            return cursor.fetchall() if cursor.description else [], cursor.rowcount
        except Error as error:
            raise StatementError(error.sqlstate, error.message) from error


class PostgresDriver:
    """This driver uses psycopg, and the dialect of DuckDB or PostgreSQL."""

    def __init__(self, address, dialect):
        host, _, port = address.rpartition(":")
        self._connection = psycopg.connect(
            host=host,
            port=port,
            user="test",
            dbname="duckraft",
            autocommit=True,
            options=f"-c dialect={dialect}",
        )
        self.sources = (
            "values",
            "unnest in FROM" if dialect == "postgresql" else "unnest",
            "executemany",
            "copy",
        )
        self.execute("SET view_rewrite = off")

    @property
    def in_transaction(self):
        return self._connection.info.transaction_status != psycopg.pq.TransactionStatus.IDLE

    def execute(self, sql, source="values", data=None):
        """Run a statement with the data of its source, and return its rows and row count."""
        try:
            with self._connection.cursor() as cursor:
                if source == "executemany":
                    cursor.executemany(sql.replace("?", "%s"), data)
                elif source == "copy":
                    with cursor.copy(sql) as copy:
                        copy.write(_csv(data))
                else:
                    cursor.execute(sql if data is None else sql.replace("?", "%s"), data)
                return cursor.fetchall() if cursor.description else [], cursor.rowcount
        except psycopg.Error as error:
            if error.sqlstate is None and not self._connection.closed:
                raise
            raise StatementError(error.sqlstate or _CONNECTION_FAILURE, str(error)) from error
