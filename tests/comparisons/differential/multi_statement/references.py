"""The expected outcomes of a script's steps come from plain DuckDB or, for constraints, SQLite.

DuckDB is no oracle for foreign keys: it has no actions and no DEFERRABLE, and refuses to update a referenced row, or to
delete children and their parent in one transaction. SQLite supports all of that as PostgreSQL does.

Both emulate duckraft's intended behavior after an error in a transaction: only ending it or rolling back to a savepoint
is accepted.
"""

from __future__ import annotations

import re
import sqlite3
from dataclasses import dataclass

from tests.comparisons.differential.harness import (
    Answer,
    Failure,
    Outcome,
    Row,
    Statement,
    connect_plain,
    run_plain,
)

DONE = Answer((), ())
_ABORTED = Failure("the transaction has failed", "25P02")
_DUCKDB_LIMITATIONS = (
    "Cannot alter entry",
    "must be at the top level",
    "an index depends on",
    "UNIQUE constraint that depends on it",
    "UNIQUE or PRIMARY KEY constraint specified",
)
"""These messages mark statements that DuckDB rejects but PostgreSQL and duckraft may accept.

They are ALTERs of objects with dependents, and data-modifying CTEs in a statement that fires triggers.
"""


@dataclass(frozen=True, slots=True)
class Step:
    """A `Step` is one statement. `placement` is the sharding clause of a CREATE TABLE, which only duckraft gets."""

    sql: str
    placement: str = ""

    def __str__(self) -> str:
        return f"{self.sql} {self.placement}".rstrip()


class Reference:
    """A `Reference` is one session on the oracle database.

    `savepoints` has the names of its savepoints, or is None outside a transaction.
    """

    def __init__(self) -> None:
        self.savepoints: list[str] | None = None
        self.has_failed = False

    def run(self, sql: str) -> Outcome | None:
        """Run a statement and return its outcome, or None, without any effect, if this database is no oracle for it."""
        verb, *words = sql.split()
        if verb in ("BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE"):
            return self._transact(verb, words[-1] if words and verb != "BEGIN" else "")
        outcome = _ABORTED if self.has_failed else self._execute(sql)
        self.has_failed = (isinstance(outcome, Failure) and self.savepoints is not None) or self.has_failed
        return outcome

    def _transact(self, verb: str, name: str) -> Outcome | None:
        """Run a transaction or savepoint command and return its outcome, or None if it is invalid in this state."""
        names = self.savepoints
        if (names is None) != (verb == "BEGIN") or (
            name and (name in (names or ())) == (verb == "SAVEPOINT")
        ):
            return None  # Shrinking has removed the step that this one pairs with.
        if names is None:
            self.savepoints = []
        elif not name:
            verb = "ROLLBACK" if self.has_failed else verb
            self.savepoints = None
        elif self.has_failed and verb != "ROLLBACK":
            return _ABORTED
        elif verb == "SAVEPOINT":
            names.append(name)
        else:
            del names[names.index(name) + (verb == "ROLLBACK") :]
        self.has_failed = False
        return self._control(verb, name)

    def rows(self, sql: str) -> tuple[Row, ...]:
        """Return the rows of a query that must succeed."""
        outcome = self._execute(sql)
        assert isinstance(outcome, Answer), outcome
        return outcome.rows

    def tables(self) -> dict[str, list[str]]:
        """Return the column names of each table, by table name."""
        found: dict[str, list[str]] = {}
        for table, column in self.rows(self._COLUMNS):
            found.setdefault(table, []).append(column)
        return found

    def has_broken_views(self) -> bool:
        """Return whether a view references a dropped object. duckraft lists such a view only until it is reopened."""
        return False

    _COLUMNS = ""
    """This query returns (table name, column name) pairs."""

    def definitions(self) -> list[tuple[str, str]]:
        """Return pairs of equivalent queries that list the schema: one for duckraft, and one for this database."""
        raise NotImplementedError

    def close(self) -> None:
        """Close the database."""
        raise NotImplementedError

    def _execute(self, sql: str) -> Outcome | None:
        raise NotImplementedError

    def _control(self, verb: str, name: str) -> Outcome:
        """Begin or end the transaction or, if a name is given, a savepoint."""
        raise NotImplementedError


class PlainDuckDB(Reference):
    """This oracle runs DuckDB in autocommit, because it has no savepoints and rejects much inside a transaction.

    It rolls back by replaying the earlier statements on a new database.
    """

    _COLUMNS = (
        "SELECT table_name, column_name FROM duckdb_columns() JOIN (SELECT table_oid FROM duckdb_tables()) USING"
        " (table_oid) ORDER BY table_name, column_index"
    )

    def __init__(self) -> None:
        super().__init__()
        self._connection = connect_plain(threads=1)
        self._history: list[str] = []
        self._marks: dict[str, int] = {}

    def definitions(self) -> list[tuple[str, str]]:
        queries = (
            "SELECT schema_name, table_name, column_name, column_index, data_type, is_nullable, column_default, comment"
            " FROM duckdb_columns() WHERE NOT internal AND table_name NOT LIKE 'v%'",
            "SELECT table_name, constraint_type, constraint_column_names FROM duckdb_constraints()",
            "SELECT 'view', view_name, sql FROM duckdb_views() WHERE NOT internal"
            " UNION ALL SELECT 'index', index_name, table_name FROM duckdb_indexes()"
            " UNION ALL SELECT 'sequence', sequence_name, schema_name FROM duckdb_sequences()"
            " UNION ALL SELECT 'schema', schema_name, '' FROM duckdb_schemas() WHERE NOT internal"
            " UNION ALL SELECT 'type', type_name, '' FROM duckdb_types() WHERE NOT internal"
            " UNION ALL SELECT 'trigger', trigger_name, sql FROM duckdb_triggers()",
        )
        return [(query, query) for query in queries]

    def close(self) -> None:
        self._connection.close()

    def _execute(self, sql: str) -> Outcome | None:
        outcome = run_plain(self._connection, Statement(sql))
        if isinstance(outcome, Failure):
            if outcome.crashed:
                self._replay(len(self._history))
            # DuckDB implements ON CONFLICT as a MERGE, unless the table has INSERT triggers.
            is_upsert = "MERGE INTO is not" in outcome.message and "ON CONFLICT" in sql + self._trigger_sql()
            is_limit = is_upsert or any(limit in outcome.message for limit in _DUCKDB_LIMITATIONS)
            return None if outcome.crashed or is_limit else outcome
        if not sql.startswith("SELECT"):
            self._history.append(sql)
        return outcome

    def _control(self, verb: str, name: str) -> Outcome:
        if verb in ("BEGIN", "SAVEPOINT"):
            self._marks[name] = len(self._history)
        elif verb == "ROLLBACK" and self._marks[name] < len(self._history):
            self._replay(self._marks[name])
        return DONE

    def _trigger_sql(self) -> str:
        return "".join(sql for (sql,) in self.rows("SELECT sql FROM duckdb_triggers()"))

    def has_broken_views(self) -> bool:
        views = self.rows("SELECT view_name FROM duckdb_views() WHERE NOT internal")
        return any(isinstance(self._execute(f"SELECT * FROM {name}"), Failure) for (name,) in views)

    def _replay(self, count: int) -> None:
        """Roll back by replaying the first `count` successful statements on a new database."""
        self._connection.close()
        self._connection = connect_plain(threads=1)
        del self._history[count:]
        for sql in self._history:
            self._connection.execute(sql)


class SQLite(Reference):
    """This oracle uses SQLite, which checks unique keys row by row, so steps must not depend on row order."""

    _COLUMNS = (
        "SELECT t.name, c.name FROM sqlite_master t, pragma_table_info(t.name) c WHERE t.type = 'table'"
        " ORDER BY t.name, c.cid"
    )

    def __init__(self) -> None:
        super().__init__()
        self._connection = sqlite3.connect(":memory:", isolation_level=None)
        self._connection.execute("PRAGMA foreign_keys = ON")

    def definitions(self) -> list[tuple[str, str]]:
        return [
            ("SELECT table_name, column_name FROM duckdb_columns() WHERE NOT internal", self._COLUMNS),
            (
                "SELECT index_name, table_name FROM duckdb_indexes()",
                "SELECT name, tbl_name FROM sqlite_master WHERE type = 'index' AND sql IS NOT NULL",
            ),
            (
                "SELECT table_name, constraint_column_names[1], referenced_table FROM duckdb_constraints()"
                " WHERE constraint_type = 'FOREIGN KEY'",
                'SELECT t.name, k."from", k."table" FROM sqlite_master t, pragma_foreign_key_list(t.name) k'
                " WHERE t.type = 'table' AND k.seq = 0",
            ),
        ]

    def close(self) -> None:
        self._connection.close()

    def _execute(self, sql: str) -> Outcome | None:
        parents = set(re.findall(r"REFERENCES (\w+)", sql))
        if parents and not parents <= {*self.tables(), sql.split()[2]}:
            return None  # SQLite would accept a foreign key to a missing table.
        try:
            return Answer((), tuple(self._connection.execute(sql)))
        except sqlite3.IntegrityError as error:
            return Failure(str(error), "23000")
        except sqlite3.OperationalError:
            # SQLite validates DDL later than other databases, and has one class for all such errors.
            return None

    def _control(self, verb: str, name: str) -> Outcome:
        outcome = self._execute(f"{verb}{' TO' * bool(name and verb == 'ROLLBACK')} {name}")
        assert outcome is not None
        if isinstance(outcome, Failure):  # A deferred key has failed, and SQLite leaves the transaction open.
            self._connection.execute("ROLLBACK")
        return outcome
