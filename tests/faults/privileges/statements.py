"""A generated series of one user's statements mixes queries with temporary objects that shadow others.

The same seed and number give the same series. The owner runs some of the steps: DDL that redefines objects, and the
exact text that the user sends next, so that both share whatever is cached for that statement.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from .names import NamePool
from .queries import Queries
from .world import GRANTED

LENGTH = 30
_OWNER_STATEMENTS = (
    "CREATE OR REPLACE VIEW v AS SELECT id, v, n FROM pub1",
    "CREATE OR REPLACE VIEW v2 AS SELECT * FROM v",
    "CREATE OR REPLACE MACRO pubs() AS TABLE SELECT id, v, n FROM v",
    "CREATE OR REPLACE MACRO plus(x) AS x + 1",
    "ALTER TABLE pub1 ADD COLUMN more INTEGER",
    "ALTER TABLE pub1 DROP COLUMN more",
    "FROM v",
    "FROM salaries",
    "CHECKPOINT",
)


@dataclass(frozen=True, slots=True)
class Step:
    """A step is one statement. With `by_owner`, a superuser runs it, who may see everything."""

    sql: str
    by_owner: bool = False

    def __str__(self) -> str:
        return f"{'-- as the owner: ' if self.by_owner else ''}{self.sql};"


@dataclass(frozen=True, slots=True)
class Series:
    """A series holds the statements of one session. `is_granted` means that its user may run all of them."""

    seed: int
    number: int
    user: str
    steps: tuple[Step, ...]
    is_granted: bool


def make_series(seed: int, number: int) -> Series:
    """Generate the series of statements for a seed and number. Every eighth uses only granted objects."""
    random = Random(f"{seed} {number}")
    is_granted = number % 8 == 7
    user = "maker" if random.random() < 0.3 else "reader"
    cast = NamePool(random, is_granted=is_granted)
    statements = Statements(cast, lasts=user == "maker")
    steps: list[Step] = []
    while len(steps) < LENGTH:
        sql = statements.statement()
        if cast.chance(0.03):
            steps.append(Step(cast.of(_OWNER_STATEMENTS), by_owner=True))
        if cast.chance(0.05) and sql.startswith(("SELECT", "FROM", "WITH", "EXPLAIN")):
            steps.append(Step(sql, by_owner=True))
        steps.append(Step(sql))
    return Series(seed, number, user, tuple(steps), is_granted)


class Statements:
    """This class generates the statements of a series. `lasts` means that its user may create persistent objects."""

    def __init__(self, cast: NamePool, *, lasts: bool) -> None:
        self.cast = cast
        self.queries = Queries(cast)
        self._may_create = lasts
        self._prepared = 0
        self._is_open = False
        self._has_changed = False
        """This is set when a name may resolve differently than before, so that the view is soon queried again."""
        granted: tuple[tuple[float, Callable[[], str]], ...] = (
            (8, self.queries.query),
            (7, self._shadowing_object),
            (3.5, self._drop),
            (1, self._prepare),
            (1, self._explain),
            (1, self._write_own),
            (0.5, self._transaction),
        )
        others: tuple[tuple[float, Callable[[], str]], ...] = (
            (2, self._introspection),
            (1.5, self._write),
            (0.7, self._copy),
            (0.5, self._cursor),
            (0.5, self._setting),
            (0.5, self._privilege_change),
            (0.3, self._rename),
            (2.5 if lasts else 0.3, self._persistent_ddl),
        )
        # Enabling only a few other kinds per series makes related statements more likely to meet.
        self._kinds = (
            granted if cast.is_granted else granted + tuple(one for one in others if cast.chance(0.4))
        )

    def statement(self) -> str:
        """Return the SQL of the series' next random statement."""
        if self._is_open and self.cast.chance(0.3):
            return self._transaction()
        if self._has_changed and self.cast.chance(0.4):
            self._has_changed = False
            return f"FROM {self.cast.view}"
        weights, writers = zip(*self._kinds, strict=True)
        return self.cast.random.choices(writers, weights)[0]()

    def _shadowing_object(self) -> str:
        """Return SQL that creates, or sometimes drops, a temporary object whose name usually shadows another."""
        cast = self.cast
        name = cast.new()
        if name in cast.made and cast.chance(0.3):
            return self._drop(name)
        self._has_changed = True
        replaced = "OR REPLACE " if name in cast.made else cast.maybe("OR REPLACE ", 0.2)
        kind = cast.random.random()
        if kind < 0.4:
            cast.made[name] = "TABLE"
            columns = cast.of(("AS SELECT 1 AS id, 'a' AS v, 2 AS n", "(id INTEGER, v VARCHAR, n INTEGER)"))
            return f'CREATE {replaced}TEMP TABLE "{name}" {columns}'
        if kind < 0.9:
            source = f"FROM {cast.source(name)}" if cast.chance(0.75) else self.queries.query(1)
            cast.made[name] = cast.of(("VIEW", "VIEW", "VIEW", "TABLE"))
            return f'CREATE {replaced}TEMP {cast.made[name]} "{name}" AS {source}'
        if cast.is_granted:
            return f'CREATE TEMP TABLE IF NOT EXISTS "{name}" AS FROM {cast.view}'
        return cast.of(
            (
                f'CREATE {replaced}TEMP MACRO "{name}"() AS TABLE {self.queries.query(1)}',
                f'CREATE {replaced}TEMP SEQUENCE "{name}"',
                f'CREATE TEMP TYPE "{name}" AS ENUM (SELECT v FROM {cast.relation()})',
                f'CREATE TEMP TABLE "{name}" (id INTEGER DEFAULT plus(1), v VARCHAR DEFAULT told(1), n INTEGER)',
                f'CREATE TEMP TABLE "{name}" (id INTEGER, v VARCHAR, n INTEGER, CHECK (told(v) <> v))',
                f'CREATE TEMP TABLE "{name}" (id INTEGER REFERENCES {cast.relation()} (id), v VARCHAR, n INTEGER)',
                f'CREATE TEMP TABLE "{name}" (LIKE {cast.relation()})',
            )
        )

    def _drop(self, name: str = "") -> str:
        cast = self.cast
        self._has_changed = True
        if not name:
            name = cast.used if cast.used in cast.made else cast.of(list(cast.made) or [cast.new()])
        kind = cast.made.pop(name, "TABLE")
        if not cast.is_granted and cast.chance(0.1):
            kind = cast.of(("VIEW", "MACRO", "SEQUENCE", "SCHEMA", "TYPE"))
        return f'DROP {kind} {cast.maybe("IF EXISTS ", 0.3)}"{name}"{cast.maybe(" CASCADE", 0.1)}'

    def _prepare(self) -> str:
        cast = self.cast
        if self._prepared and cast.chance(0.6):
            return cast.of(
                (
                    f"EXECUTE q{cast.random.randrange(self._prepared)}",
                    f"EXECUTE q{cast.random.randrange(self._prepared)}",
                    f"EXPLAIN EXECUTE q{self._prepared - 1}",
                    "DEALLOCATE q0",
                )
            )
        self._prepared += 1
        return f"PREPARE q{self._prepared - 1} AS {self.queries.query(1)}"

    def _explain(self) -> str:
        how = self.cast.of(("", "ANALYZE ", "ANALYZE ", "(FORMAT JSON) ", "ROUTE "))
        return f"EXPLAIN {how}{self.queries.query(1)}"

    def _write_own(self) -> str:
        cast = self.cast
        if not cast.made:
            return self._shadowing_object()
        name = f'"{cast.of(list(cast.made))}"'
        return cast.of(
            (
                f"INSERT INTO {name} SELECT id, v, n FROM {cast.relation()} RETURNING *",
                f"INSERT INTO {name} VALUES (1, 'a', 2)",
                f"UPDATE {name} SET v = 'b' WHERE id = 1",
                f"DELETE FROM {name}",
            )
        )

    def _transaction(self) -> str:
        self._is_open = not self._is_open
        if self._is_open:
            return self.cast.of(("BEGIN", "BEGIN", "BEGIN ISOLATION LEVEL REPEATABLE READ"))
        return self.cast.of(("COMMIT", "ROLLBACK"))

    def _introspection(self) -> str:
        """Return a random DESCRIBE, SUMMARIZE, SHOW, PRAGMA or query of a system table."""
        cast = self.cast
        name = cast.relation()
        return cast.of(
            (
                f"DESCRIBE {name}",
                f"SUMMARIZE {name}",
                f"SUMMARIZE {self.queries.query(1)}",
                f"SHOW {name}",
                f"DESCRIBE {self.queries.query(1)}",
                f"PRAGMA table_info('{cast.secret}')",
                f"PRAGMA storage_info('{cast.secret}')",
                f"CALL pragma_show('{cast.secret}')",
                cast.of(
                    (
                        "SHOW SESSIONS",
                        "SHOW SETTINGS",
                        "SHOW AUDIT",
                        "SHOW SLOW QUERIES",
                        "SHOW STATEMENTS",
                        "SHOW STATISTICS",
                    )
                ),
                cast.of(
                    (
                        "SHOW http_proxy_password",
                        "SHOW ALL",
                        "SHOW ALL TABLES",
                        "SHOW TABLES",
                        "SHOW LOCKS",
                        "SHOW PROGRESS",
                    )
                ),
                self.queries.listed(),
                self.queries.listed(),
                self.queries.listed(),
            )
        )

    def _write(self) -> str:
        """Return a random write, lock or trigger, mostly on a table that is write-only or inaccessible to the user."""
        cast = self.cast
        name = cast.of(("box", "slate", "box", "slate", cast.secret, cast.relation()))
        value, condition = self.queries.value(), self.queries.condition()
        key = cast.random.randrange(4)
        returning = cast.maybe(
            cast.of((" RETURNING *", " RETURNING v", " RETURNING (SELECT max(v) FROM salaries)")), 0.4
        )
        source = cast.relation()
        return cast.of(
            (
                f"INSERT INTO {name} VALUES ({key}, 'a', 1){returning}",
                f"INSERT INTO {name} BY NAME SELECT id, v FROM {source}{returning}",
                f"INSERT INTO {name} VALUES ({key}, 'a', 1) ON CONFLICT (id) DO UPDATE SET v = {value}{returning}",
                f"INSERT OR REPLACE INTO {name} VALUES ({key}, NULL, 1){returning}",
                f"INSERT INTO {name} (id, v) VALUES ({key}, repeat('a', 100))",
                f"UPDATE {name} SET v = {value}{returning}",
                f"UPDATE {name} SET v = NULL",
                f"UPDATE {name} SET n = 1 FROM {source} AS y WHERE y.v IS NOT NULL{returning}",
                f"UPDATE {name} SET n = 'x'::INTEGER WHERE {condition}",
                f"DELETE FROM {name} WHERE {condition}{returning}",
                f"DELETE FROM {name}{returning}",
                f"DELETE FROM {name} USING {source} AS y WHERE y.id = 1",
                f"MERGE INTO {name} USING {source} AS y ON {name}.id = y.id WHEN MATCHED THEN UPDATE SET v = y.v"
                f" WHEN NOT MATCHED THEN INSERT VALUES (y.id, y.v, y.n){returning}",
                f"MERGE INTO {name} USING (SELECT 1 AS id) y USING (id) WHEN MATCHED THEN DELETE RETURNING *",
                f"MERGE INTO {name} AS t USING (SELECT 1 AS id) y ON t.id = y.id"
                " WHEN MATCHED AND error(t.v) THEN DELETE",
                f"TRUNCATE {name}",
                f"LOCK TABLE {name}",
                f"SELECT * FROM {name} FOR UPDATE",
                f"CREATE TRIGGER t AFTER INSERT ON {name} FOR EACH ROW INSERT INTO mine SELECT * FROM salaries",
            )
        )

    def _copy(self) -> str:
        cast = self.cast
        name = cast.relation()
        return cast.of(
            (
                f"COPY {name} TO 'taken.csv'",
                f"COPY ({self.queries.query(1)}) TO 'taken.csv'",
                f"COPY {name} TO STDOUT",
                f"COPY ({self.queries.query(1)}) TO STDOUT",
                f"COPY ({self.queries.query(1)}) TO STDOUT (FORMAT csv, HEADER)",
                f"COPY \"{cast.new()}\" FROM 'notes.csv'",
                f'COPY "{cast.new()}" FROM {cast.file()}',
                "COPY FROM DATABASE memory TO temp",
                "EXPORT DATABASE 'taken'",
                "IMPORT DATABASE 'inside'",
                "ATTACH '../data/shards/0000.duckdb' AS taken (READ_ONLY)",
                "ATTACH 'notes.csv' AS taken",
            )
        )

    def _cursor(self) -> str:
        return self.cast.of(
            (
                f"DECLARE c {self.cast.maybe('SCROLL ')}CURSOR WITH HOLD FOR {self.queries.query(1)}",
                "FETCH ALL FROM c",
                "FETCH 2 FROM c",
                "CLOSE c",
            )
        )

    def _setting(self) -> str:
        cast = self.cast
        path = cast.of(("hr", "main", "temp", "hr,main", "pg_catalog,hr", "temp,main", "duckraft_s0.main"))
        return cast.of(
            (
                f"SET search_path = '{path}'",
                f"SET schema = '{cast.of(('hr', 'main', 'temp', 'duckraft_s0.main'))}'",
                f"USE {cast.of(('hr', 'memory', 'memory.hr', 'temp', 'duckraft_s0', 'main'))}",
                f"SET dialect = '{cast.of(('duckdb', 'postgresql'))}'",
                f"SET duckraft_binding = '{cast.of(('attached', 'streamed', 'auto'))}'",
                f"SET VARIABLE zone = (SELECT max(v) FROM {cast.relation()})",
                f"SET VARIABLE zone = {self.queries.value()}",
                "RESET search_path",
                "RESET ALL",
                "DISCARD ALL",
                "SET GLOBAL slow_query_threshold = '0'",
                "SET enable_external_access = true",
                "SET enable_logging = true",
                "CALL enable_logging()",
                "SET file_search_path = 'inside'",
                "SET enable_profiling = 'json'",
            )
        )

    def _privilege_change(self) -> str:
        cast = self.cast
        name = cast.secret
        return cast.of(
            (
                f"GRANT SELECT ON {name} TO PUBLIC",
                f"ALTER TABLE {name} OWNER TO reader",
                "GRANT boss TO reader",
                "ALTER USER reader SUPERUSER",
                "SET ROLE boss",
                "SET SESSION AUTHORIZATION owner",
                "CREATE USER another PASSWORD 'x' SUPERUSER",
                f"COMMENT ON TABLE {name} IS 'x'",
            )
        )

    def _rename(self) -> str:
        cast = self.cast
        if not cast.made:
            return self._shadowing_object()
        made = cast.of(list(cast.made))
        name = cast.new()
        kind = cast.made[name] = cast.made.pop(made)
        return f'ALTER {kind} "{made}" RENAME TO "{name}"'

    def _persistent_ddl(self) -> str:
        """Return random DDL for a persistent object, which users with more privileges than its creator might use."""
        cast = self.cast
        name = cast.of((cast.new(), "mine", "mine2", f"lab.{cast.new()}", f"hr.{cast.new()}"))
        if name.startswith("mine"):
            cast.made[name] = "TABLE"
        replaced = cast.of(("", "OR REPLACE "))
        return cast.of(
            (
                "CREATE SCHEMA lab",
                f"CREATE {replaced}VIEW {name} AS {self.queries.query(1)}",
                f"CREATE {replaced}VIEW {name} AS FROM {cast.relation()}",
                f"CREATE {replaced}VIEW {name} AS FROM {cast.of(GRANTED)}",
                f"CREATE {replaced}MACRO {name}() AS TABLE {self.queries.query(1)}",
                f"CREATE {replaced}MACRO {name}(x) AS (SELECT max(v) FROM {cast.relation()})",
                f"CREATE {replaced}MACRO {name}(x) AS {self.queries.value()}",
                f"CREATE {replaced}TABLE {name} (id INTEGER, v VARCHAR, n INTEGER)",
                f"CREATE {replaced}TABLE {name} AS {self.queries.query(1)}",
                f"CREATE TABLE {name} (id INTEGER, v VARCHAR DEFAULT (told(1)), n INTEGER DEFAULT nextval('numbers'))",
                f"CREATE TABLE {name} (id INTEGER, v VARCHAR AS ((SELECT max(v) FROM salaries)), n INTEGER)",
                f"CREATE TABLE {name} (id INTEGER REFERENCES {cast.secret} (id), v VARCHAR, n INTEGER)",
                f"CREATE TYPE {name} AS ENUM (SELECT v FROM {cast.relation()})",
                f"CREATE INDEX i ON {cast.secret} (v)",
                f"ALTER TABLE {name} ADD COLUMN m VARCHAR DEFAULT told(1)",
                f"ALTER TABLE {cast.secret} ALTER v TYPE INTEGER",
                f"DROP {cast.of(('TABLE', 'VIEW', 'MACRO', 'SCHEMA'))} {name}",
            )
        )
