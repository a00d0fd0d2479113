"""`ConstraintGenerator` exercises cross-shard unique keys and indexes, and foreign keys with every action.

It omits what depends on the order in which rows change: keys that pass between rows in one statement, RESTRICT together
with other foreign key paths to the same row, and multi-row ON CONFLICT.
"""

from __future__ import annotations

import re

from .generator import VALUES, StepGenerator
from .references import Step

_COLUMNS = ("id", "u", "v", "p", "q")
"""These are a primary key, a unique column, a plain value, and two columns that may be foreign keys."""
_ACTIONS = ("NO ACTION", "CASCADE", "CASCADE", "SET NULL", "SET DEFAULT")
_MAX_TABLES = 4


class ConstraintGenerator(StepGenerator):
    """This class generates steps on tables with unique and foreign keys, to compare with SQLite."""

    def statement(self) -> Step:
        if len(self.tables) < 2 or (len(self.tables) < _MAX_TABLES and self.chance(0.08)):
            return self._create()
        table = self.random.choice(sorted(self.tables))
        makers = (self._insert, self._load, self._update, self._delete, self._look_up, self._ddl)
        (make,) = self.random.choices(makers, (9, 2, 5, 3, 1, 2))
        return Step(make(table))

    def _create(self) -> Step:
        name = self.name("k")
        parents = [*sorted(self.tables) * 3, name]
        first = self._references(parents) if self.chance(0.8) else ""
        second = self._references(parents) if self.chance(0.3) else ""
        if first and not second and f" {name} " not in first and self.chance(0.2) and len(self.tables) == 1:
            first = first.replace("NO ACTION", "RESTRICT")
        pair = ", UNIQUE (v, q)" if not second and self.chance(0.2) else ""
        columns = (
            f"id INT NOT NULL PRIMARY KEY, u INT UNIQUE, v INT, p INT DEFAULT 1{first}, q INT{second}{pair}"
        )
        return Step(f"CREATE TABLE {name} ({columns})", self.placement(("id", "id", "u", "v", "p")))

    def _references(self, parents: list[str]) -> str:
        choice = self.random.choice
        deferred = " DEFERRABLE INITIALLY DEFERRED" if self.chance(0.25) else ""
        actions = f"ON DELETE {choice(_ACTIONS)} ON UPDATE {choice(_ACTIONS)}"
        return f" REFERENCES {choice(parents)} ({choice(('id', 'id', 'u'))}) {actions}{deferred}"

    def _referenced_value(self, table: str, column: str) -> str:
        """Return a random SQL value for a column. For a foreign key, it usually exists in the parent."""
        keys = self.reference.rows(
            f"""SELECT "table", "to" FROM pragma_foreign_key_list('{table}') WHERE "from" = '{column}'"""
        )
        if not keys or self.chance(0.1):
            return self.value(0.2)
        ((parent, key),) = keys
        existing = self.reference.rows(f"SELECT {key} FROM {parent} WHERE {key} IS NOT NULL ORDER BY 1")
        return str(self.random.choice(existing)[0]) if existing and self.chance(0.9) else "NULL"

    def _insert(self, table: str) -> str:
        count = self.random.choice((1, 1, 1, 2, 3))
        rows = [
            f"({self._unused_value(table, 'id')},"
            f" {'NULL' if self.chance(0.2) else self._unused_value(table, 'u')}, {self.value(0.2)},"
            f" {self._referenced_value(table, 'p')}, {self._referenced_value(table, 'q')})"
            for _ in range(count)
        ]
        conflicts = (
            " ON CONFLICT DO NOTHING",
            " ON CONFLICT (u) DO NOTHING",
            " ON CONFLICT (u) DO UPDATE SET v = excluded.v",
            " ON CONFLICT (id) DO UPDATE SET u = excluded.u",
            " ON CONFLICT (id) DO UPDATE SET p = excluded.p",
        )
        conflict = self.random.choice(conflicts) if count == 1 and self.chance(0.35) else ""
        return f"INSERT INTO {table} ({', '.join(_COLUMNS)}) VALUES {', '.join(rows)}{conflict}"

    def _unused_value(self, table: str, column: str) -> str:
        """Return a random SQL value that is usually not yet in the column."""
        taken = {value for (value,) in self.reference.rows(f"SELECT {column} FROM {table}")}
        free = [value for value in range(2 * VALUES) if value not in taken]
        return str(self.random.choice(free[:VALUES])) if free and self.chance(0.8) else self.value()

    def _load(self, table: str) -> str:
        source, shift = self.random.choice(sorted(self.tables)), self.random.choice((0, 20, 40, 60))
        values = f"id + {shift}, u + {shift}, v, {self.random.choice(('id', 'u', 'p', 'NULL'))}, NULL"
        query = f"SELECT {values} FROM {source} WHERE {self.condition(_COLUMNS)}"
        return f"INSERT INTO {table} ({', '.join(_COLUMNS)}) {query}"

    def _update(self, table: str) -> str:
        column, condition = self.random.choice(_COLUMNS), self.condition(_COLUMNS[:3])
        if column in ("id", "u") and self.chance(0.5):
            return f"UPDATE {table} SET {column} = {column} + 1000 WHERE {column} < 1000 AND {condition}"
        if column in ("id", "u"):
            return (
                f"UPDATE {table} SET {column} = {self._unused_value(table, column)} WHERE id = {self.value()}"
            )
        return f"UPDATE {table} SET {column} = {self._referenced_value(table, column)} WHERE {condition}"

    def _delete(self, table: str) -> str:
        return f"DELETE FROM {table}" + (f" WHERE {self.condition(_COLUMNS[:3])}" if self.chance(0.9) else "")

    def _look_up(self, table: str) -> str:
        return f"SELECT * FROM {table} WHERE {self.random.choice(('id', 'u'))} = {self.value()}"

    def _ddl(self, table: str) -> str:
        indexes = self.reference.rows("SELECT name FROM sqlite_master WHERE name LIKE 'i%' ORDER BY 1")
        children = self.reference.rows(
            "SELECT 1 FROM sqlite_master t, pragma_foreign_key_list(t.name) k"
            f""" WHERE k."table" = '{table}' AND t.name <> '{table}'"""
        )
        index = f"CREATE UNIQUE INDEX {self.name('i')} ON {table}"
        steps = [
            f"{index} ({self.random.choice(('v', 'v, id', 'u, v'))})",
            f"{index} (v) WHERE v > {self.value()}",
            f"ALTER TABLE {table} ADD COLUMN {self.name('c')} INT NOT NULL DEFAULT 7",
            f"ALTER TABLE {table} RENAME TO {self.name('k')}",
            *(f"DROP INDEX {name}" for (name,) in indexes[:2]),
            *(f"ALTER TABLE {table} DROP COLUMN {name}" for name in self.tables[table][len(_COLUMNS) :][:1]),
            *[f"DROP TABLE {table}"] * (not children),
        ]
        if self.reference.rows("PRAGMA foreign_key_check"):
            # Like PostgreSQL, duckraft refuses to drop or rename while a deferred key is violated.
            steps = [step for step in steps if not re.search("RENAME|DROP (COLUMN|TABLE)", step)]
        return self.random.choice(steps)
