"""What must come of the steps of a script: by one plain DuckDB or, for constraints, by SQLite.

DuckDB is no reference for foreign keys: it has no actions and no DEFERRABLE, and refuses to update a row that others
refer to, or to delete children and parent in one transaction. SQLite has all that as PostgreSQL has.
Both behave as duckraft is meant to where an error happens in a transaction: it takes nothing more but its end, or the
way back to a savepoint.
"""

from __future__ import annotations

import re
import sqlite3
from dataclasses import dataclass

from tests.differential.harness import Answer, Failure, Outcome, Row, Statement, ask_plain, connect_plain

DONE = Answer((), ())
_ABORTED = Failure("the transaction has failed", "25P02")
_LIMITS = (
    "Cannot alter entry",
    "must be at the top level",
    "an index depends on",
    "UNIQUE constraint that depends on it",
    "UNIQUE or PRIMARY KEY constraint specified",
)
"""In errors by which DuckDB refuses what PostgreSQL and duckraft may take: ALTERs of what others depend on, and a
change in the WITH of one that fires triggers."""


@dataclass(frozen=True, slots=True)
class Step:
    """A statement. placement: what duckraft is told behind it, of a CREATE TABLE."""

    sql: str
    placement: str = ""

    def __str__(self) -> str:
        return f"{self.sql} {self.placement}".rstrip()


class Reference:
    """One session. savepoints: the names of those that it has; None outside of a transaction."""

    def __init__(self) -> None:
        self.savepoints: list[str] | None = None
        self.has_failed = False

    def run(self, sql: str) -> Outcome | None:
        """What comes of a statement; None, and nothing has happened, if this is no reference for it."""
        verb, *words = sql.split()
        if verb in ("BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE"):
            return self._transact(verb, words[-1] if words and verb != "BEGIN" else "")
        outcome = _ABORTED if self.has_failed else self._ask(sql)
        self.has_failed = (isinstance(outcome, Failure) and self.savepoints is not None) or self.has_failed
        return outcome

    def _transact(self, verb: str, name: str) -> Outcome | None:
        names = self.savepoints
        if (names is None) != (verb == "BEGIN") or (
            name and (name in (names or ())) == (verb == "SAVEPOINT")
        ):
            return None  # What shrinking has left without its counterpart.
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
        """Those of a query that does not fail."""
        outcome = self._ask(sql)
        assert isinstance(outcome, Answer), outcome
        return outcome.rows

    def tables(self) -> dict[str, list[str]]:
        """The names of the columns of each table."""
        found: dict[str, list[str]] = {}
        for table, column in self.rows(self._COLUMNS):
            found.setdefault(table, []).append(column)
        return found

    def has_broken_views(self) -> bool:
        """Whether a view reads what is gone. duckraft lists such a one only until the database is opened again."""
        return False

    _COLUMNS = ""
    """A query for the names of tables and their columns."""

    def definitions(self) -> list[tuple[str, str]]:
        """Queries that list definitions: each as duckraft takes it, and as this does."""
        raise NotImplementedError

    def close(self) -> None:
        """Give up the database."""
        raise NotImplementedError

    def _ask(self, sql: str) -> Outcome | None:
        raise NotImplementedError

    def _control(self, verb: str, name: str) -> Outcome:
        """Begin or end the transaction or, with a name, a savepoint."""
        raise NotImplementedError


class PlainDuckDB(Reference):
    """It has no savepoints, and refuses much inside a transaction. So it is in none: it goes back by beginning anew."""

    _COLUMNS = (
        "SELECT table_name, column_name FROM duckdb_columns() JOIN (SELECT table_oid FROM duckdb_tables()) USING"
        " (table_oid) ORDER BY table_name, column_index"
    )

    def __init__(self) -> None:
        super().__init__()
        self._connection = connect_plain(threads=1)
        self._done: list[str] = []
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

    def _ask(self, sql: str) -> Outcome | None:
        outcome = ask_plain(self._connection, Statement(sql))
        if isinstance(outcome, Failure):
            if outcome.crashed:
                self._go_back(len(self._done))
            # Its ON CONFLICT is a MERGE inside, unless the table has triggers for INSERT.
            is_upsert = "MERGE INTO is not" in outcome.message and "ON CONFLICT" in sql + self._bodies()
            is_limit = is_upsert or any(limit in outcome.message for limit in _LIMITS)
            return None if outcome.crashed or is_limit else outcome
        if not sql.startswith("SELECT"):
            self._done.append(sql)
        return outcome

    def _control(self, verb: str, name: str) -> Outcome:
        if verb in ("BEGIN", "SAVEPOINT"):
            self._marks[name] = len(self._done)
        elif verb == "ROLLBACK" and self._marks[name] < len(self._done):
            self._go_back(self._marks[name])
        return DONE

    def _bodies(self) -> str:
        return "".join(sql for (sql,) in self.rows("SELECT sql FROM duckdb_triggers()"))

    def has_broken_views(self) -> bool:
        views = self.rows("SELECT view_name FROM duckdb_views() WHERE NOT internal")
        return any(isinstance(self._ask(f"SELECT * FROM {name}"), Failure) for (name,) in views)

    def _go_back(self, count: int) -> None:
        self._connection.close()
        self._connection = connect_plain(threads=1)
        del self._done[count:]
        for sql in self._done:
            self._connection.execute(sql)


class SQLite(Reference):
    """It checks unique keys row by row, so steps must not rely on the order of rows."""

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

    def _ask(self, sql: str) -> Outcome | None:
        parents = set(re.findall(r"REFERENCES (\w+)", sql))
        if parents and not parents <= {*self.tables(), sql.split()[2]}:
            return None  # It would take a key to a table that is not there.
        try:
            return Answer((), tuple(self._connection.execute(sql)))
        except sqlite3.IntegrityError as error:
            return Failure(str(error), "23000")
        except sqlite3.OperationalError:
            return None  # It looks at definitions later than others, and calls all such errors alike.

    def _control(self, verb: str, name: str) -> Outcome:
        outcome = self._ask(f"{verb}{' TO' * bool(name and verb == 'ROLLBACK')} {name}")
        assert outcome is not None
        if isinstance(outcome, Failure):  # A deferred key, after which SQLite leaves the transaction open.
            self._connection.execute("ROLLBACK")
        return outcome
