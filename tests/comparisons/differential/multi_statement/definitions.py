"""`DdlGenerator` generates steps that test transactional DDL, triggers and data-modifying CTEs.

It omits these cases:

- Sequence values, which ROLLBACK does not restore.
- A second FOR EACH ROW trigger for one event, and triggers on a table that a row trigger writes. In both cases, DuckDB
  2.0.1 may run a body several times for one row.
- A CTE that reads a transition table. It finds either none, or that of another trigger in the chain.
"""

from __future__ import annotations

import re

from .generator import StepGenerator
from .references import Step

_TABLES = ("t0", "t1", "t2", "t3")
_EVENTS = ("INSERT", "UPDATE", "DELETE")


class DdlGenerator(StepGenerator):
    """This class generates steps to compare with plain DuckDB.

    Each table begins with its shard key and two columns that are never dropped.
    """

    WEIGHTS = (8, 1, 1, 6, 4)
    """These are the relative frequencies of DML, data-modifying CTEs, triggers, table DDL and other DDL."""

    def statement(self) -> Step:
        if len(self.tables) < 2 or self.chance(0.3 - 0.07 * len(self.tables)):
            return self._create()
        table = self.random.choice(sorted(self.tables))
        makers = (self._dml, self._writable_cte, self._trigger, self._alter, self._other_object)
        (make,) = self.random.choices(makers, self.WEIGHTS)
        return Step(make(table))

    def _create(self) -> Step:
        choice = self.random.choice
        free = [name for name in _TABLES if name not in self.tables]
        name, verb = (
            (choice(free), "CREATE") if free and self.chance(0.8) else (choice(_TABLES), "CREATE OR REPLACE")
        )
        if self.tables and self.chance(0.15):
            source = choice(sorted(self.tables))
            return Step(f"{verb} TABLE {name} AS SELECT id, a, b FROM {source} WHERE {self._condition()}")
        key, unique = choice(("", "", " PRIMARY KEY")), choice(("",) * 5 + (" UNIQUE",))
        columns = f"id INTEGER{key}, a INTEGER{unique}, b INTEGER{choice(('', ' DEFAULT 5'))}"
        return Step(f"{verb} TABLE {name} ({columns})", self.placement(("id",)))

    def _condition(self) -> str:
        return self.condition(("id", "a", "b"))

    def _dml(self, table: str, *, is_plain: bool = False) -> str:
        """Generate DML on a table. With `is_plain`, it is valid inside a CTE and has no RETURNING."""
        choice = self.random.choice
        other = choice(sorted(self.tables))
        rows = ", ".join(
            f"({self.random.randrange(40)}, {self.value(0.1)}, {self.value(0.1)})"
            for _ in range(choice((1, 1, 2, 4)))
        )
        insert = f"INSERT INTO {table} (id, a, b)"
        one = f"{insert} VALUES ({self.value()}, NULL, {self.value()})"
        sql = choice(
            (
                *[f"{insert} VALUES {rows}"] * 5,
                f"{insert} SELECT id + {choice((0, 40, 80))}, a, b FROM {other} WHERE {self._condition()}",
                f"{one} ON CONFLICT (id) {choice(('DO NOTHING', 'DO UPDATE SET b = excluded.b'))}",
                f"UPDATE {table} SET b = {choice(('b + 1', 'a', self.value()))} WHERE {self._condition()}",
                f"UPDATE {table} SET a = {self.value(0.3)} WHERE {self._condition()}",
                f"UPDATE {table} SET id = id + 1000 WHERE id < 1000 AND {self._condition()}",
                f"DELETE FROM {table} WHERE {self._condition()}",
                f"DELETE FROM {table} WHERE a IN (SELECT b FROM {other})",
            )
        )
        if is_plain:
            return sql
        rare = (
            f"TRUNCATE {table}",
            f"DELETE FROM {table} WHERE rowid NOT IN (SELECT min(rowid) FROM {table} GROUP BY id, a, b)",
            f"MERGE INTO {table} AS x USING (SELECT {self.value()} AS k) AS s ON x.id = s.k"
            " WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT (id) VALUES (s.k)",
        )
        return choice(rare) if self.chance(0.08) else sql + " RETURNING id, b + 1" * self.chance(0.15)

    def _writable_cte(self, table: str) -> str:
        other = self.random.choice(sorted(self.tables))
        first = f"WITH one AS ({self._dml(table, is_plain=True)} RETURNING id, a, b)"
        chosen = f"WITH chosen AS{self.random.choice(('', ' MATERIALIZED'))} (FROM {table} WHERE {self._condition()})"
        gone = f"gone AS (DELETE FROM {table} WHERE id IN (SELECT id FROM chosen))"
        forms = [
            f"{chosen}, {gone} SELECT * FROM chosen",
            f"{chosen}, {gone} INSERT INTO {other} (id, a, b) SELECT id + 100, a, b FROM chosen",
            f"{first} SELECT *, (SELECT count(*) FROM {table}) FROM one",
            f"{first} INSERT INTO {other} (id, a, b) SELECT id + 100, a, b FROM one",
        ]
        # DuckDB skips a firing if the triggers of two writes in one WITH interact, so it is no oracle then.
        if not self.reference.rows("FROM duckdb_triggers()"):
            forms.append(
                f"{first}, two AS (DELETE FROM {other} WHERE a IN (SELECT a FROM one)) SELECT * FROM two"
            )
        return self.random.choice(forms)

    def _trigger(self, table: str) -> str:
        choice = self.random.choice
        existing = self.reference.rows("SELECT trigger_name, table_name FROM duckdb_triggers() ORDER BY ALL")
        if self.chance(0.04 * len(existing)):
            return "DROP TRIGGER {} ON {}".format(*choice(existing))
        # Usually write a later table, so that the triggers form no cycle.
        later = [name for name in sorted(self.tables) if name > table]
        target, event = choice(later if later and self.chance(0.9) else sorted(self.tables)), choice(_EVENTS)
        insert, verb = f"INSERT INTO {target} (id, a, b)", choice(("CREATE", "CREATE OR REPLACE"))
        of_rows = self.reference.rows("SELECT sql FROM duckdb_triggers() WHERE for_each = 'ROW'")
        if any(re.search(rf"ROW (INSERT INTO|DELETE FROM) {table}\b", sql) for (sql,) in of_rows):
            return self._dml(table)
        if self.chance(0.3) and all(target != other for _, other in existing):
            row = "old" if event == "DELETE" else "new"
            bodies = (
                f"{insert} VALUES ({row}.id + 200, NULL, {row}.b)",
                f"{insert} SELECT {row}.id + 300, NULL, count(*) FROM {table} AS x WHERE x.a = {row}.a",
                f"DELETE FROM {target} WHERE a = {row}.a",
            )
            return (
                f"{verb} TRIGGER row_{event.lower()} AFTER {event} ON {table} FOR EACH ROW {choice(bodies)}"
            )
        head = f"{verb} TRIGGER g{self.random.randrange(5)}"
        if self.chance(0.5):
            side = {"INSERT": "NEW", "DELETE": "OLD"}.get(event) or choice(("NEW", "OLD"))
            bodies = (
                f"{insert} SELECT id + 400, NULL, b FROM changed",
                f"UPDATE {target} SET b = b + (SELECT count(*) FROM changed)",
                f"DELETE FROM {target} USING changed WHERE {target}.a = changed.a",
                f"{insert} SELECT 500 + s, NULL, s FROM (SELECT sum(b) AS s FROM changed) WHERE s > 0",
            )
            return f"{head} AFTER {event} ON {table} REFERENCING {side} TABLE AS changed {choice(bodies)}"
        columns = choice(("", " OF b", " OF a, id")) if event == "UPDATE" else ""
        count = f"{insert} SELECT 600 + (SELECT count(*) FROM {target}), NULL, count(*) FROM {table}"
        body = count if self.chance(0.5) else self._dml(target, is_plain=True)
        return f"{head} {choice(('BEFORE', 'AFTER'))} {event}{columns} ON {table} {body}"

    def _alter(self, table: str) -> str:
        choice = self.random.choice
        alter, added = f"ALTER TABLE {table}", self.tables[table][3:]
        steps = [
            f"{alter} ADD COLUMN {self.name('c')} {choice(('INTEGER', 'INTEGER DEFAULT 3', 'VARCHAR DEFAULT 4'))}",
            f"{alter} ALTER b {choice(('SET DEFAULT 8', 'DROP DEFAULT', 'SET NOT NULL', 'DROP NOT NULL'))}",
            f"{alter} ALTER b TYPE {choice(('BIGINT', 'INTEGER USING b % 7'))}",
            *[f"{alter} RENAME TO {name}" for name in _TABLES if name not in self.tables][:1],
            f"DROP TABLE {table}{choice(('', ' CASCADE'))}",
            f"COMMENT ON COLUMN {table}.a IS '{self.value()}'",
            f"CREATE INDEX i{self.random.randrange(3)} ON {table} (a)",
        ]
        if added:
            steps += [
                f"{alter} DROP COLUMN {choice(added)}",
                f"{alter} RENAME COLUMN {choice(added)} TO {self.name('c')}",
                f"UPDATE {table} SET {choice(added)} = id WHERE {self._condition()}",
            ]
        return choice(steps)

    def _other_object(self, table: str) -> str:
        number = self.random.randrange(2)
        return self.random.choice(
            (
                f"CREATE OR REPLACE VIEW v{number} AS SELECT id, b FROM {table} WHERE {self._condition()}",
                f"CREATE OR REPLACE MACRO m{number}(x) AS x + {self.value()}",
                f"CREATE SEQUENCE IF NOT EXISTS q{number}",
                f"CREATE SCHEMA IF NOT EXISTS s{number}",
                f"CREATE TYPE e{number} AS ENUM ('x', 'y')",
                f"DROP {self.random.choice(_DROPPED)}{number}",
                f"DROP {self.random.choice(_DROPPED)}{number}",
                f"SELECT * FROM v{number}",
                f"SELECT m{number}(id) FROM {table}",
            )
        )


_DROPPED = tuple(
    f"{kind} IF EXISTS {prefix}"
    for kind, prefix in zip(("VIEW", "MACRO", "SEQUENCE", "SCHEMA", "TYPE", "INDEX"), "vmqsei", strict=True)
)


class TriggerGenerator(DdlGenerator):
    """This generator produces more triggers and less other DDL than its base class."""

    WEIGHTS = (14, 2, 6, 1, 0)
