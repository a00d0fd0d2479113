"""Generated incremental views must always equal their queries under random writes.

That includes reads inside open transactions.
"""

from __future__ import annotations

import re
from collections import Counter
from contextlib import contextmanager, suppress
from dataclasses import replace
from random import Random

from duckraft.engine.errors import Error, InternalError

from .queries import OUTER_QUERIES, rewritable_query, view_query

TABLES = (
    "CREATE TABLE facts (id INT PRIMARY KEY, k INT, v INT, d DECIMAL(9, 2), f DOUBLE, s VARCHAR, ts TIMESTAMP)"
    " SHARD BY HASH (id)",
    "CREATE TABLE lines (id INT, k INT, v INT, i INTERVAL) SHARD BY HASH (id) COLOCATE WITH facts",
    "CREATE TABLE kinds (k INT PRIMARY KEY, name VARCHAR, v INT) REFERENCE",
    "INSERT INTO facts SELECT range, range % 5, range % 7, range / 4, range / 8, chr(97 + (range % 3)::INT),"
    " TIMESTAMP '2026-01-01' + to_minutes(range * 17) FROM range(0, 40, 2)",
    "INSERT INTO lines SELECT range % 30, range % 4, range % 3, to_days((range % 2 * 30)::INT) FROM range(40)",
    "INSERT INTO kinds VALUES (0, 'a', 1), (1, 'b', 2), (2, 'a', NULL), (3, NULL, 4)",
)

_TIMES = ["NULL", *(f"'2026-01-01 0{hour}:{minute}:00'" for hour in range(4) for minute in (10, 50))]
_FRACTION = re.compile(r"-?\d+\.\d+(e[-+]\d+)?")


def change(random: Random) -> str:
    """Return a random INSERT, UPDATE, DELETE, MERGE or TRUNCATE on the test tables."""

    def number(limit=8):
        return "NULL" if random.random() < 0.15 else random.randrange(limit)

    def fact(key):
        text, at = random.choice(("'a'", "'b'", "'c'", "NULL")), random.choice(_TIMES)
        values = key, number(5), number(), random.randrange(900) / 100, random.randrange(64) / 8, text, at
        return f"({', '.join(map(str, values))})"

    key, kind, low = random.randrange(40), random.randrange(5), random.randrange(40)
    interval = random.choice(("'30 days'", "'1 month'", "NULL"))
    name = random.choice(("'a'", "'b'", "NULL"))
    forms = (
        (12, f"INSERT INTO facts VALUES {fact(key)} ON CONFLICT DO NOTHING"),
        (2, f"INSERT INTO facts VALUES {fact(key)}"),
        (4, f"INSERT OR REPLACE INTO facts VALUES {fact(key)}, {fact(key + 1)}"),
        (10, f"UPDATE facts SET v = {number()} WHERE id = {key}"),
        (6, f"UPDATE facts SET k = {number(5)}, f = f + 0.5 WHERE id = {key}"),
        (7, f"DELETE FROM facts WHERE id = {key}"),
        (2, f"UPDATE facts SET d = {number()}, s = 'b' WHERE v = {number()}"),
        (1, f"UPDATE facts SET id = {low} WHERE id = {key}"),
        (1, f"DELETE FROM facts WHERE id BETWEEN {low} AND {low + 3}"),
        (1, f"INSERT INTO facts (id, k, v) SELECT range, range % 4, {number()} FROM range({low}, {low + 6})"
            " ON CONFLICT DO UPDATE SET v = excluded.v"),
        (1, f"MERGE INTO facts USING range({low}, {low + 4}) ON id = range WHEN MATCHED AND v > 4 THEN DELETE"
            " WHEN MATCHED THEN UPDATE SET v = v + 1 WHEN NOT MATCHED THEN INSERT (id, k) VALUES (range, 1)"),
        (6, f"INSERT INTO lines VALUES ({key}, {number(5)}, {number(3)}, {interval})"),
        (2, f"INSERT INTO lines SELECT range, {number(5)}, {number(3)}, {interval} FROM range({low}, {low + 5})"),
        (3, f"DELETE FROM lines WHERE id = {key}"),
        (2, f"UPDATE lines SET v = {number(3)}, i = {interval} WHERE id = {key}"),
        (1, f"UPDATE lines SET k = f.k FROM facts f WHERE f.id = lines.id AND f.v = {number()}"),
        (1, f"DELETE FROM lines WHERE rowid IN (SELECT rowid FROM lines WHERE v = {number(3)} LIMIT 2)"),
        (2, f"INSERT OR REPLACE INTO kinds VALUES ({kind}, {name}, {number()})"),
        (1, f"DELETE FROM kinds WHERE k = {kind}"),
        (0.3, f"TRUNCATE {random.choice(('facts', 'lines', 'kinds'))}"),
    )  # fmt: skip
    return random.choices([sql for _, sql in forms], [weight for weight, _ in forms])[0]


class Round:
    """A `Round` generates views from a seed, and runs a random workload on their tables.

    `counts` counts the writes, compactions, rollbacks, comparisons and query rewrites.
    """

    def __init__(self, seed: int, views: int) -> None:
        self.random = Random(seed)
        self.queries = {f"v{seed}_{at}": view_query(self.random) for at in range(views)}
        self.views = {name: str(query) for name, query in self.queries.items()}
        if self.random.random() < 0.5:  # The last view reads the first.
            (first, *_, last), around = self.views, self.random.choice(OUTER_QUERIES)
            below = self.queries[first]
            self.queries[last] = replace(below, around=around.format(below.around))
            self.views[last] = around.format(f"FROM {first}")
        self.counts = Counter()

    def create(self, session) -> None:
        for name, sql in self.views.items():
            session.execute(f"CREATE INCREMENTAL MATERIALIZED VIEW IF NOT EXISTS {name} AS {sql}").close()

    def drop(self, session) -> None:
        session.execute(f"DROP MATERIALIZED VIEW IF EXISTS {', '.join(self.views)}").close()

    def step(self, session) -> None:
        """Run a random transaction or compaction, and sometimes check a view. Only unique violations are tolerated."""
        random, view = self.random, self.random.choice([*self.views])
        try:
            self._step(session, random, view)
        except InternalError:
            raise
        except Error as error:
            with suppress(Error):
                session.execute("ROLLBACK").close()
            if error.sqlstate != "23505":
                raise
        if random.random() < 0.15:
            self.check(session, view)

    def _step(self, session, random, view) -> None:
        chance = random.random()
        if chance < 0.06:
            self.counts["compactions"] += 1
            session.execute(f"REFRESH MATERIALIZED VIEW {view}").close()
        elif chance < 0.8:
            self._change(session, 1)
        else:
            session.execute("BEGIN").close()
            self._change(session, 2)
            if random.random() < 0.3:
                session.execute("SAVEPOINT s").close()
                self._change(session, 1)
                session.execute("ROLLBACK TO s").close()
            if random.random() < 0.5:
                self.check(session, view)
            self._change(session, 1)
            end = random.choice(("COMMIT", "COMMIT", "ROLLBACK"))
            self.counts["rollbacks"] += end == "ROLLBACK"
            session.execute(end).close()

    def _change(self, session, count) -> None:
        for _ in range(count):
            self.counts["changes"] += 1
            session.execute(change(self.random)).close()

    def check(self, session, name) -> None:
        assert_equal(session, name, str(self.queries[name]))
        self.counts["comparisons"] += 1

    def check_all(self, session) -> None:
        """Assert that each view equals its query and is read from stored rows, unlike an ordinary view.

        For a grouped view, also assert that a related query is rewritten to read it.
        """
        for name in self.views:
            self.check(session, name)
            assert is_stored(session, name), self.views[name]
            if (query := self.queries[name]).keys is not None:
                sql = str(rewritable_query(query, self.random))
                assert_current(session, f"({sql})", sql)
                self.counts["rewrites"] += 1


def rows_as_text(session, relation: str) -> Counter:
    """Return the multiset of a relation's rows, with values as normalized text so that NaN equals itself."""
    rows = session.execute(f"SELECT CAST(COLUMNS(*) AS VARCHAR) FROM {relation}").fetchall()
    return Counter(tuple(map(_comparable, row)) for row in rows)


def _comparable(text):
    """Round a fraction to 12 digits, since an average's last digits depend on the plan; treat 1 month as 30 days."""
    return (
        f"{float(text):.12g}" if _FRACTION.fullmatch(text or "") else {"1 month": "30 days"}.get(text, text)
    )


def is_stored(session, name: str) -> bool:
    """Return whether EXPLAIN shows that a view or subquery is answered from an incremental view's stored state."""
    plan = "".join(str(row) for row in session.execute(f"EXPLAIN FROM {name}").fetchall())
    return "incremental views:" in plan and "state_" in plan


def rows(session, *statements):
    """Execute the statements in order, and return the rows of the last one."""
    return [session.execute(sql).fetchall() for sql in statements][-1]


def create(session, name: str, sql: str) -> None:
    session.execute(f"CREATE INCREMENTAL MATERIALIZED VIEW {name} AS {sql}").close()
    session.execute("SET view_rewrite = always").close()  # Tables are so small that they would be cheaper.


def assert_current(session, name: str, sql: str) -> None:
    """Assert that a view equals its query, and is read from stored state instead of being recomputed."""
    assert_equal(session, name, sql)
    assert is_stored(session, name), sql


def assert_equal(session, relation: str, sql: str) -> None:
    found = rows_as_text(session, relation)
    with without_rewrite(session):
        wanted = rows_as_text(session, f"({sql})")
    assert found == wanted, f"{sql}: too many {found - wanted}, missing {wanted - found}"


@contextmanager
def without_rewrite(session):
    """Disable automatic query rewriting in the block, so that a view is not compared with itself."""
    session.execute("SET view_rewrite = off").close()
    yield
    session.execute("SET view_rewrite = always").close()
