"""Generated statements have colliding keys, and each has a known effect on the sum of `v` over all tables.

A row is derived from a number. The rows of every eighth number are permanent: nothing deletes them or changes their
primary key, so a statement that does not find one is wrong whatever the other sessions do. See
`batches.py` for the writes of many rows.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from tests.faults.replay.workload import LITERALS

NUMBERS, TAGS, MAX_ROWS = 160, 40, 4
PERMANENT = range(0, NUMBERS, 8)
PARENTS = range(1, 4)
"""These rows of the table `parents` come and go. Its row 0 is permanent."""
DUPLICATE, MISSING_PARENT = "23505", "23503"


@dataclass(frozen=True)
class Table:
    """This is a test table. `key` lists its primary key columns, and `unique` those of an optional second key.

    A table that `is_related` also has a foreign key and an incremental view. One that `has_all_types` has a column of
    each type, which only defaults and `maintenance` fill.
    """

    name: str
    key: str
    shard_key: str
    unique: str = ""
    sort_key: str = ""
    is_related: bool = False
    has_all_types: bool = False

    @property
    def view(self):
        return f"{self.name}_totals"

    @property
    def _view_query(self):
        return f"SELECT tenant, tag, count(*) AS n, sum(v) AS total FROM {self.name} GROUP BY tenant, tag"

    def definitions(self, on):
        """Return the DDL of the table, its index and its view. `on` is an ON GROUPS clause or empty."""
        columns = "id BIGINT, tenant INT, url VARCHAR, code INT, tag INT, v BIGINT, parent INT DEFAULT 0"
        if self.has_all_types:
            columns += "".join(
                f", c{at} {kind} DEFAULT {values[0]}" for at, (kind, values) in enumerate(LITERALS.items())
            )
        keys = f"PRIMARY KEY ({self.key})" + (f", UNIQUE ({self.unique})" if self.unique else "")
        keys += ", FOREIGN KEY (parent) REFERENCES parents (id)" * self.is_related
        order = f" SORTED BY ({self.sort_key})" if self.sort_key else ""
        return [
            f"CREATE TABLE {self.name} ({columns}, {keys}) SHARD BY HASH ({self.shard_key}){on}{order}",
            f"CREATE INDEX {self.name}_tag ON {self.name} (tag)",
            *[f"CREATE INCREMENTAL MATERIALIZED VIEW {self.view} AS {self._view_query}"] * self.is_related,
        ]

    def where(self, number):
        values = dict(zip(("id", "tenant", "url"), identity(number), strict=True))
        return " AND ".join(f"{column} = {values[column]!r}" for column in self.key.split(", "))

    def fault_queries(self):
        """Return queries for duplicates, orphans and wrong rows of the view. None of them may return a row."""
        duplicates = " UNION ALL ".join(
            f"SELECT '{key}', min(id) FROM {self.name} GROUP BY {key} HAVING count(*) > 1"
            for key in filter(None, (self.key, self.unique))
        )
        if not self.is_related:
            return [duplicates]
        orphans = f"SELECT id, parent FROM {self.name} WHERE parent NOT IN (SELECT id FROM parents)"
        wrong_totals = (
            f"SELECT tenant, tag, n, total, sum(side) FROM (SELECT *, 1 AS side FROM {self.view}"
            f" UNION ALL SELECT *, -1 FROM ({self._view_query}) q) sides GROUP BY 1, 2, 3, 4 HAVING sum(side) <> 0"
        )
        return [duplicates, orphans, wrong_totals]


TYPED = Table("typed", "id", "id", has_all_types=True)
TABLES = (
    TYPED,
    Table("plain", "id", "id"),
    Table("composite", "tenant, id", "tenant", sort_key="tenant, v"),
    Table("texts", "url", "url"),
    Table("two_keys", "tenant, id", "tenant", "tenant, code"),
    Table("spanning", "id", "id", "code"),
    Table("related", "tenant, id", "tenant", "tenant, code", "tenant, v", is_related=True),
)
COLUMNS = "id, tenant, url, code, tag, v"


def identity(number):
    return number, number % 7, f"https://example.com/a/long/prefix/{number}"


@dataclass(frozen=True)
class GeneratedStatement:
    """This statement `adds` an amount to the sum per affected row. `is_right` validates its rows and row count.

    - `counts` has the row counts with which it can succeed, and `fails_with` is the SQLSTATE of a certain failure.
    - `source` says how the driver sends `data`, and `form` names the action of a batch.
    - A write of a session's own rows has the exact `change` of the sum instead, and the `model` that results.
    """

    sql: str
    adds: int = 0
    is_right: Callable[[list, int], bool] = lambda _rows, _count: True
    may_collide: bool = False
    may_lack_parent: bool = False
    counts: Sequence[int] = range(MAX_ROWS + 1)
    fails_with: str = ""
    source: str = "values"
    data: Sequence | dict | None = None
    form: str = ""
    change: int = 0
    model: dict | None = None

    @property
    def deletes(self):
        """Return whether this is a DELETE that returns the values that it removes from the sum."""
        return self.sql.endswith("RETURNING v")

    @property
    def possible_changes(self):
        """Return the amounts by which the statement may change the sum, unless it `deletes`."""
        return sorted({0, *(self.change + self.adds * count for count in self.counts)})


class Generator:
    """This class generates one session's statements on a few shared rows. They add `amount` to `v`."""

    def __init__(self, rng: random.Random, amount: int):
        self._rng, self._amount = rng, amount
        self._weights = {
            self._read: 14,
            self._increment: 22,
            self._insert: 10,
            self._delete: 12,
            self._load: 5,
            self._upsert: 5,
            self._merge: 1,
            self._change_key: 2,
            self._change_column: 3,
            self._increment_several: 1,
            self._delete_by_index: 2,
            self._compare_with_scan: 3,
            self._look_for_faults: 3,
            self._change_parent: 3,
        }

    def next(self, table):
        return self._rng.choices(list(self._weights), list(self._weights.values()))[0](table)

    def burst(self, table, count):
        """Return `count` point reads and updates of one row, most of which need no call of DuckDB."""
        number = self._number()
        return self._rng.choices((self._update(table, number), self._select(table, number)), (2, 1), k=count)

    def _number(self):
        """Choose a random row number. Half of the choices fall on a few hot rows."""
        return self._rng.randrange(self._rng.choice((12, NUMBERS)))

    def _transient_number(self):
        return (number := self._number()) + (number in PERMANENT)

    def _rows(self, count):
        rng, numbers = self._rng, {self._number() for _ in range(count)}
        return [
            (*identity(one), rng.randrange(2 * NUMBERS), rng.randrange(TAGS), self._amount) for one in numbers
        ]

    def _source(self, rows):
        return self._rng.choice(("VALUES {}", "SELECT * FROM (VALUES {})")).format(", ".join(map(repr, rows)))

    def _read(self, table):
        return self._select(table, self._number())

    def _select(self, table, number):
        sql = f"SELECT v FROM {table.name} WHERE {table.where(number)}"
        return GeneratedStatement(sql, is_right=lambda rows, _: (number in PERMANENT) <= len(rows) <= 1)

    def _update(self, table, number, sets="", *, may_collide=False):
        sql = f"UPDATE {table.name} SET v = v + {self._amount}{sets} WHERE {table.where(number)}"
        return GeneratedStatement(
            sql, self._amount, lambda _, count: (number in PERMANENT) <= count <= 1, may_collide
        )

    def _increment(self, table):
        return self._update(table, self._number())

    def _change_key(self, table):
        sets = ", id = {}, tenant = {}, url = {!r}".format(*identity(self._number()))
        return self._update(table, self._transient_number(), sets, may_collide=True)

    def _change_column(self, table):
        sets = f", {self._rng.choice(('tag', 'code'))} = {self._rng.randrange(TAGS)}"
        return self._update(table, self._number(), sets, may_collide=bool(table.unique))

    def _increment_several(self, table):
        first = self._number()
        condition = f"id >= {first} AND id < {first + MAX_ROWS}"
        return GeneratedStatement(
            f"UPDATE {table.name} SET v = v + {self._amount} WHERE {condition}", self._amount
        )

    def _expect_insert(self, sql, rows):
        is_free = all(row[0] not in PERMANENT for row in rows)
        return GeneratedStatement(
            sql, self._amount, lambda _, count: is_free and count == len(rows), may_collide=True
        )

    def _insert(self, table):
        rows = self._rows(1)
        return self._expect_insert(f"INSERT INTO {table.name} ({COLUMNS}) VALUES {rows[0]}", rows)

    def _load(self, table):
        rows = self._rows(2)
        if self._rng.random() < 0.7:
            return self._expect_insert(f"INSERT INTO {table.name} ({COLUMNS}) {self._source(rows)}", rows)
        sql = f"COPY {table.name} ({COLUMNS}) FROM STDIN (FORMAT csv, HEADER false)"
        return replace(self._expect_insert(sql, rows), source="copy", data=rows)

    def _upsert(self, table):
        rows = self._rows(self._rng.randint(1, MAX_ROWS))
        insert = f"INSERT INTO {table.name} ({COLUMNS}) {self._source(rows)} ON CONFLICT"
        if self._rng.random() < 0.25:
            return GeneratedStatement(f"{insert} DO NOTHING", self._amount)
        sets = f"v = {table.name}.v + excluded.v" + self._rng.choice(("", ", tag = excluded.tag"))
        return self._expect_all_written(table, f"{insert} ({table.key}) DO UPDATE SET {sets}", rows)

    def _merge(self, table):
        rows = self._rows(MAX_ROWS)
        sql = (
            f"MERGE INTO {table.name} t USING ({self._source(rows)}) s({COLUMNS}) USING ({table.key})"
            " WHEN MATCHED THEN UPDATE SET v = t.v + s.v WHEN NOT MATCHED THEN INSERT BY NAME"
        )
        return self._expect_all_written(table, sql, rows)

    def _expect_all_written(self, table, sql, rows):
        return GeneratedStatement(sql, self._amount, lambda _, count: count == len(rows), bool(table.unique))

    def _delete(self, table):
        sql = f"DELETE FROM {table.name} WHERE {table.where(self._transient_number())} RETURNING v"
        return GeneratedStatement(sql, is_right=lambda rows, _: len(rows) <= 1)

    def _delete_by_index(self, table):
        tags = tuple(self._rng.sample(range(TAGS), 4))
        return GeneratedStatement(
            f"DELETE FROM {table.name} WHERE tag IN {tags} AND id % {PERMANENT.step} > 0 RETURNING v"
        )

    def _compare_with_scan(self, table):
        value = self._rng.randrange(TAGS)
        condition = self._rng.choice((f"tag = {value}", f"code = {value}", table.where(self._number())))
        query = f"SELECT count(*), sum(v) FROM {table.name} WHERE"
        sql = f"{query} {condition} UNION ALL {query} coalesce({condition}, false)"
        return GeneratedStatement(sql, is_right=lambda rows, _: rows[0] == rows[1])

    def _look_for_faults(self, table):
        return GeneratedStatement(self._rng.choice(table.fault_queries()), is_right=lambda rows, _: not rows)

    def _change_parent(self, _table):
        parent, child = self._rng.choice(PARENTS), next(one for one in TABLES if one.is_related)
        choices = (
            GeneratedStatement(f"INSERT INTO parents VALUES ({parent}) ON CONFLICT DO NOTHING"),
            GeneratedStatement(f"DELETE FROM parents WHERE id = {parent}", may_lack_parent=True),
            GeneratedStatement(f"UPDATE {child.name} SET parent = 0 WHERE parent = {parent}"),
        )
        return self._rng.choice(choices)


def maintenance(rng):
    """Return random maintenance or DDL statements that change no audited value, and can be repeated after a crash."""
    if rng.random() < 0.2:
        at, values = rng.choice(list(enumerate(LITERALS.values())))
        return [f"UPDATE {TYPED.name} SET c{at} = {rng.choice((*values, 'NULL'))} WHERE random() < 0.5"]
    table = rng.choice(TABLES)
    name = table.name
    index = [f"DROP INDEX IF EXISTS {name}_tag", f"CREATE INDEX {name}_tag ON {name} (tag)"]
    retyped = f"ALTER TABLE {name} ALTER tag TYPE {rng.choice(('INT', 'BIGINT'))}"
    added = f"ALTER TABLE {name} ADD COLUMN IF NOT EXISTS extra INT DEFAULT 1"
    ddl = (
        index,
        [index[0], retyped, index[1]],
        [added, f"ALTER TABLE {name} DROP COLUMN extra"],
        [
            f"ALTER TABLE {name} ADD COLUMN IF NOT EXISTS drawn VARIANT DEFAULT random()",
            f"ALTER TABLE {name} DROP COLUMN drawn",
        ],
        ["BEGIN", added, f"UPDATE {name} SET v = 0, tag = 0", "ROLLBACK"],
    )
    choices = [[f"VACUUM {name}"], [f"OPTIMIZE TABLE {name}"], ["CHECKPOINT"], rng.choice(ddl)]
    return rng.choice(choices + [[f"REFRESH MATERIALIZED VIEW {table.view}"]] * table.is_related)
