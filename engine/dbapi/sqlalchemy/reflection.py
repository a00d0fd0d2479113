"""SQLAlchemy's inspector is served from DuckDB's catalog functions, which list tables but no shards."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

import sqlalchemy as sa
from sqlalchemy.engine import reflection
from sqlalchemy.exc import NoSuchTableError
from sqlalchemy.types import TypeEngine, UserDefinedType

from ...types import fold_sql
from .compiler import nextval_sql, sequence_name

_TYPES: dict[str, Any] = {
    "BOOLEAN": sa.Boolean,
    "TINYINT": sa.SmallInteger,
    "SMALLINT": sa.SmallInteger,
    "INTEGER": sa.Integer,
    "BIGINT": sa.BigInteger,
    "FLOAT": sa.REAL,
    "DOUBLE": sa.Double,
    "VARCHAR": sa.String,
    "BLOB": sa.LargeBinary,
    "DATE": sa.Date,
    "TIME": sa.Time,
    "TIMESTAMP": sa.DateTime,
    "INTERVAL": sa.Interval,
    "UUID": sa.Uuid,
    "JSON": sa.JSON,
}
_DECIMAL = re.compile(r"DECIMAL\((\d+), *(\d+)\)")
_CLAUSE = re.compile(r"SHARD BY (?P<by>.*?)(?: SHARDS (?P<shards>\d+))?", re.DOTALL)


class Native(UserDefinedType[Any]):
    """`Native` is a DuckDB type that SQLAlchemy lacks, such as a STRUCT. `name` is DuckDB's spelling."""

    cache_ok = True

    def __init__(self, name: str) -> None:
        self.name = name

    def get_col_spec(self, **kw: Any) -> str:
        """Return the type as written in DDL."""
        return self.name


def type_of(name: str) -> TypeEngine[Any]:
    """Return the SQLAlchemy type for a DuckDB type name."""
    if name.endswith("[]"):
        return sa.ARRAY(type_of(name[:-2])) if not name.endswith("[][]") else Native(name)
    if name == "TIMESTAMP WITH TIME ZONE":
        return sa.DateTime(timezone=True)
    decimal = _DECIMAL.fullmatch(name)
    if decimal is not None:
        return sa.Numeric(int(decimal[1]), int(decimal[2]))
    found = _TYPES.get(name)
    return Native(name) if found is None else found()


class Reflection:
    """`Reflection` is the dialect's mixin for schema inspection. A schema of None means the default, `main`."""

    default_schema_name: str | None = "main"

    def _rows(self, connection: Any, sql: str, schema: str | None, table: str | None = None) -> list[Any]:
        """Run a catalog query with the schema and any table as parameters, and return its rows as mappings."""
        given = [self._schema(schema), *([] if table is None else [table])]
        return list(connection.exec_driver_sql(sql, tuple(given)).mappings())

    def _schema(self, schema: str | None) -> str:
        """Return the given schema name, or the connection's default schema for None."""
        return schema or self.default_schema_name or "main"

    def _table_rows(self, connection: Any, sql: str, table: str, schema: str | None) -> list[Any]:
        """Run a catalog query about one table and return its rows. Raises NoSuchTableError."""
        rows = self._rows(connection, sql, schema, table)
        if not rows and not self.has_table(connection, table, schema):
            raise NoSuchTableError(table)
        return rows

    def _get_default_schema_name(self, connection: Any) -> str:
        """Query the connection's current schema, which SQLAlchemy takes as the default."""
        return str(connection.exec_driver_sql("SELECT system.main.current_schema()").scalar())

    def _get_server_version_info(self, connection: Any) -> None:
        """Return None, so that SQLAlchemy assumes no server version."""
        return

    @reflection.cache
    def get_schema_names(self, connection: Any, **kw: Any) -> list[str]:
        """Return the names of the database's schemas."""
        found = connection.exec_driver_sql(
            "SELECT DISTINCT schema_name FROM duckdb_schemas()"
            " WHERE database_name = system.main.current_database() ORDER BY ALL"
        )
        return [row[0] for row in found]

    @reflection.cache
    def get_table_names(self, connection: Any, schema: str | None = None, **kw: Any) -> list[str]:
        """Return the names of a schema's tables."""
        return self._names(connection, "table_name", "duckdb_tables()", "NOT temporary", schema)

    @reflection.cache
    def get_temp_table_names(self, connection: Any, schema: str | None = None, **kw: Any) -> list[str]:
        """Return the names of this connection's temporary tables."""
        found = connection.exec_driver_sql(
            "SELECT table_name FROM duckdb_tables() WHERE temporary ORDER BY ALL"
        )
        return [row[0] for row in found]

    @reflection.cache
    def get_view_names(self, connection: Any, schema: str | None = None, **kw: Any) -> list[str]:
        """Return the names of a schema's views."""
        return self._names(
            connection, "view_name", "duckdb_views()", "NOT internal AND NOT temporary", schema
        )

    @reflection.cache
    def get_sequence_names(self, connection: Any, schema: str | None = None, **kw: Any) -> list[str]:
        """Return the names of a schema's sequences."""
        return self._names(connection, "sequence_name", "duckdb_sequences()", "true", schema)

    def _names(
        self, connection: Any, name: str, source: str, condition: str, schema: str | None
    ) -> list[str]:
        """Return the sorted names of a schema's objects that a catalog function lists and a condition selects."""
        rows = self._rows(
            connection,
            f"SELECT {name} AS name FROM {source} WHERE {condition} AND database_name = system.main.current_database()"
            " AND schema_name = ? ORDER BY 1",
            schema,
        )
        return [row["name"] for row in rows]

    @reflection.cache
    def has_table(self, connection: Any, table_name: Any, schema: str | None = None, **kw: Any) -> bool:
        """Return whether a table or view exists."""
        if not isinstance(table_name, str):  # pandas passes whatever object it was given as a query.
            return False
        rows = self._rows(
            connection,
            "SELECT 1 FROM information_schema.tables"
            f" WHERE table_schema = ? AND {fold_sql('table_name')} = {fold_sql('?')}",
            schema,
            table_name,
        )
        return bool(rows)

    @reflection.cache
    def has_schema(self, connection: Any, schema_name: str, **kw: Any) -> bool:
        """Return whether a schema exists."""
        return schema_name in self.get_schema_names(connection, **kw)

    @reflection.cache
    def has_sequence(self, connection: Any, sequence_name: str, schema: str | None = None, **kw: Any) -> bool:
        """Return whether a sequence exists."""
        return sequence_name in self.get_sequence_names(connection, schema, **kw)

    @reflection.cache
    def get_view_definition(
        self, connection: Any, view_name: str, schema: str | None = None, **kw: Any
    ) -> str:
        """Return the SQL of a view."""
        rows = self._table_rows(
            connection,
            "SELECT sql FROM duckdb_views()"
            " WHERE database_name = system.main.current_database() AND schema_name = ? AND view_name = ?",
            view_name,
            schema,
        )
        if not rows:
            raise NoSuchTableError(view_name)
        return str(rows[0]["sql"])

    @reflection.cache
    def get_columns(
        self, connection: Any, table_name: str, schema: str | None = None, **kw: Any
    ) -> list[Any]:
        """Return the columns of a table or view. A key with an implicit sequence is autoincrement, with no default."""
        key = self.get_pk_constraint(connection, table_name, schema, **kw)["constrained_columns"]
        rows = self._table_rows(
            connection,
            "SELECT column_name, data_type, is_nullable, column_default, comment FROM duckdb_columns()"
            " WHERE database_name = system.main.current_database() AND schema_name = ? AND table_name = ?"
            " ORDER BY column_index",
            table_name,
            schema,
        )
        found = []
        for row in rows:
            name, default = row["column_name"], row["column_default"]
            is_autoincrement = name in key and default == nextval_sql(sequence_name(table_name, name, schema))
            found.append(
                {
                    "name": name,
                    "type": type_of(row["data_type"]),
                    "nullable": row["is_nullable"],
                    "default": None if is_autoincrement else default,
                    "autoincrement": is_autoincrement,
                    "comment": row["comment"],
                }
            )
        return found

    def _constraints(self, connection: Any, table: str, schema: str | None, kind: str) -> list[Any]:
        """Return the rows of `duckdb_constraints()` for a table's constraints of one kind."""
        return self._table_rows(
            connection,
            "SELECT constraint_name AS name, constraint_column_names AS columns, expression, referenced_table,"
            " referenced_column_names AS referenced FROM duckdb_constraints()"
            f" WHERE constraint_type = '{kind}' AND database_name = system.main.current_database()"
            " AND schema_name = ? AND table_name = ? ORDER BY constraint_index",
            table,
            schema,
        )

    @reflection.cache
    def get_pk_constraint(
        self, connection: Any, table_name: str, schema: str | None = None, **kw: Any
    ) -> Any:
        """Return a table's primary key."""
        for row in self._constraints(connection, table_name, schema, "PRIMARY KEY"):
            return {"constrained_columns": list(row["columns"]), "name": row["name"]}
        return {"constrained_columns": [], "name": None}

    @reflection.cache
    def get_foreign_keys(
        self, connection: Any, table_name: str, schema: str | None = None, **kw: Any
    ) -> list[Any]:
        """Return a table's foreign keys."""
        return [
            {
                "name": row["name"],
                "constrained_columns": list(row["columns"]),
                "referred_schema": schema,
                "referred_table": row["referenced_table"],
                "referred_columns": list(row["referenced"]),
                "options": {},
            }
            for row in self._constraints(connection, table_name, schema, "FOREIGN KEY")
        ]

    @reflection.cache
    def get_unique_constraints(
        self, connection: Any, table_name: str, schema: str | None = None, **kw: Any
    ) -> list[Any]:
        """Return a table's unique constraints."""
        found = self._constraints(connection, table_name, schema, "UNIQUE")
        return [{"name": row["name"], "column_names": list(row["columns"])} for row in found]

    @reflection.cache
    def get_check_constraints(
        self, connection: Any, table_name: str, schema: str | None = None, **kw: Any
    ) -> list[Any]:
        """Return a table's check constraints."""
        found = self._constraints(connection, table_name, schema, "CHECK")
        return [{"name": row["name"], "sqltext": row["expression"]} for row in found]

    @reflection.cache
    def get_indexes(
        self, connection: Any, table_name: str, schema: str | None = None, **kw: Any
    ) -> list[Any]:
        """Return a table's indexes, except those that back constraints."""
        rows = self._table_rows(
            connection,
            "SELECT index_name, is_unique, expressions::VARCHAR[] AS expressions FROM duckdb_indexes()"
            " WHERE NOT is_primary AND database_name = system.main.current_database()"
            " AND schema_name = ? AND table_name = ?"
            " ORDER BY index_name",
            table_name,
            schema,
        )
        return [_index(row["index_name"], row["is_unique"], row["expressions"]) for row in rows]

    @reflection.cache
    def get_table_comment(
        self, connection: Any, table_name: str, schema: str | None = None, **kw: Any
    ) -> Any:
        """Return a table's comment."""
        rows = self._table_rows(
            connection,
            "SELECT comment FROM duckdb_tables() WHERE database_name = system.main.current_database()"
            " AND schema_name = ? AND table_name = ?",
            table_name,
            schema,
        )
        return {"text": rows[0]["comment"] if rows else None}

    @reflection.cache
    def get_table_options(
        self, connection: Any, table_name: str, schema: str | None = None, **kw: Any
    ) -> dict[str, Any]:
        """Return a table's sharding as `Table` options."""
        rows = self._table_rows(
            connection,
            "SELECT strategy, clause FROM duckraft.tables WHERE table_schema = ? AND table_name = ?",
            table_name,
            schema,
        )
        if not rows:
            return {}
        if rows[0]["strategy"] == "reference":
            return {"duckraft_reference": True}
        clause = _CLAUSE.fullmatch(rows[0]["clause"] or "")
        if clause is None:
            return {}
        shards = None if clause["shards"] is None else int(clause["shards"])
        return {"duckraft_shard_by": clause["by"], "duckraft_shards": shards}


def _index(name: str, unique: bool, expressions: Sequence[str]) -> dict[str, Any]:
    """Return SQLAlchemy's reflection dict for an index, given DuckDB's texts of its columns or expressions."""
    columns = [_column(text) for text in expressions]
    found: dict[str, Any] = {"name": name, "unique": unique, "column_names": columns}
    if None in columns:
        found["expressions"] = list(expressions)
    return found


def _column(text: str) -> str | None:
    """Return the column name if an expression is just a name, and otherwise None."""
    if re.fullmatch(r'"(?:[^"]|"")+"', text):
        return text[1:-1].replace('""', '"')
    return text if re.fullmatch(r"[A-Za-z_]\w*", text) else None
