"""The generated policies, roles, grants and statements are valid in both PostgreSQL and duckraft.

A write that may violate a key has one row, so that the first error does not depend on the order of rows.
"""

from __future__ import annotations

import random

ROLES = ("ann", "bob", "staff", "keeper")
"""Ann is a member of staff, and the keeper owns the tables."""

TABLES = {
    "doc": "(id INTEGER PRIMARY KEY, tenant INTEGER, author TEXT, score INTEGER DEFAULT 3)",
    "item": "(id INTEGER, tenant INTEGER, author TEXT, score INTEGER DEFAULT 3, PRIMARY KEY (tenant, id))",
    "member": "(name TEXT, of_tenant INTEGER)",
}
SHARD_KEYS = {"doc": "id", "item": "tenant", "member": "of_tenant"}
SETUP = (
    *(f"CREATE ROLE {name}" for name in ROLES),
    "GRANT staff TO ann",
    f"GRANT {', '.join(ROLES)} TO pool",
    "CREATE VIEW of_keeper AS SELECT * FROM doc WHERE score IS NOT NULL",
    "CREATE VIEW of_bob AS SELECT * FROM item",
    "CREATE VIEW of_caller WITH (security_invoker = true) AS SELECT * FROM doc",
    "CREATE VIEW nested AS SELECT * FROM of_caller UNION ALL SELECT * FROM of_bob",
    *(f"ALTER TABLE {name} OWNER TO keeper" for name in TABLES),
    "ALTER VIEW of_keeper OWNER TO keeper",
    "ALTER VIEW of_bob OWNER TO bob",
    "GRANT SELECT ON member, of_keeper, of_bob, of_caller, nested TO PUBLIC",
    "INSERT INTO member VALUES ('ann', 1), ('ann', 2), ('bob', 2), ('staff', 3), ('keeper', 1), ('bob', NULL)",
    "CREATE POLICY listed ON member USING (name = current_user OR of_tenant = 3)",
)

_WRITTEN = ("doc", "item")
_KEYS = {"doc": "id", "item": "tenant, id"}
_POLICIES = 4
_CONDITIONS = (
    "tenant = current_setting('app.tenant')::int",
    "tenant = current_setting('app.tenant')::int",
    "{t}.tenant = NULLIF(current_setting('app.tenant', true), '')::integer",
    "tenant::text = current_setting('app.tenant')",
    "author = current_user",
    "author IS DISTINCT FROM current_user",
    "author = current_setting('app.unset', true)",
    "session_user = 'pool' AND score > 1",
    "score < {n} OR score IS NULL",
    "score / 2 <> 1",
    "id BETWEEN 2 AND 25",
    "true",
    "tenant IN (SELECT of_tenant FROM member WHERE name = current_user)",
    "EXISTS (SELECT 1 FROM member m WHERE m.of_tenant = {t}.tenant AND m.name <> 'bob')",
)
_FILTERS = (
    *("{a}.id = {id}", "{a}.id = {id} AND {a}.tenant = {tenant}", "{a}.tenant = {tenant}", "{a}.score > {n}"),
    *("{a}.id IN ({id}, 3, 4)", "{a}.id BETWEEN 2 AND {id}", "{a}.author = 'ann'", "{a}.score IS NULL"),
    *("{a}.score + {a}.id < 12", "{a}.author LIKE '%b' OR {a}.score = {n}", "NOT {a}.score >= {n}"),
    "{a}.id IN (SELECT s.id FROM {r} s WHERE s.score > {n})",
    "NOT EXISTS (SELECT 1 FROM {r} s WHERE s.id = {a}.id + 1)",
)
_QUERIES = (
    "SELECT * FROM {r}",
    "TABLE {r}",
    "SELECT count(*) FROM {r}",
    "SELECT x.id, x.score FROM {r} x WHERE {x}",
    "SELECT id, author FROM public.{t} WHERE {own} ORDER BY 1, 2 LIMIT 5",
    "SELECT x.tenant, count(*), max(x.score) FROM {r} AS x WHERE {x} GROUP BY 1 HAVING x.tenant > 1",
    "SELECT x.id, y.id FROM {t} x {join} JOIN {r} y ON x.id = y.score WHERE ({x}) AND ({y})",
    "SELECT x.id, y.id FROM {t} x {join} JOIN {r} y ON x.id = y.score WHERE {y}",
    "SELECT id, y.score FROM {t} x {join} JOIN {r} y USING (id) WHERE id > {n}",
    "WITH {t} AS (SELECT x.id FROM {t} x WHERE {x}) SELECT count(*) FROM {t}",
    "WITH member AS (SELECT 'ann' AS name, 3 AS of_tenant) SELECT id FROM {t}",
    "SELECT id FROM {t} EXCEPT SELECT x.id FROM {r} x WHERE {x}",
    "SELECT x.id, (SELECT count(*) FROM {r} y WHERE y.score = x.score) FROM {t} x",
    "SELECT x.id, rank() OVER (ORDER BY x.score) FROM {r} x WHERE {x}",
    "SELECT id FROM {t} WHERE {own} FOR UPDATE",
    "SELECT current_user, count(*) FROM member",
)
_WRITES = (
    "INSERT INTO {t} VALUES {row}{returning}",
    "INSERT INTO {t} VALUES {row}{returning}",
    "INSERT INTO {t} (tenant, id) VALUES ({tenant}, {fresh}), ({tenant}, {fresh} + 1){returning}",
    "INSERT INTO {t} SELECT {fresh} + x.id, min(x.tenant), 'ann', {n} FROM {r} x WHERE x.id < 6 GROUP BY x.id",
    "INSERT INTO {t} VALUES {row} ON CONFLICT DO NOTHING",
    "INSERT INTO {t} VALUES {row} ON CONFLICT ({key}) DO NOTHING{returning}",
    "INSERT INTO {t} VALUES {row} ON CONFLICT ({key}) DO UPDATE SET score = excluded.score{returning}",
    "INSERT INTO {t} AS x VALUES {row} ON CONFLICT ({key}) DO UPDATE SET author = 'bob' WHERE x.score > {n}",
    "UPDATE {t} SET score = {n}",
    "UPDATE {t} SET score = score + 1 WHERE {own}{returning}",
    "UPDATE {t} x SET author = current_user WHERE {x}{returning}",
    "UPDATE {t} SET tenant = {tenant} WHERE id = {id} AND tenant = 1{returning}",
    "UPDATE {t} x SET score = y.score FROM doc y WHERE y.id = x.id + 1 AND ({y})",
    "DELETE FROM {t} WHERE id = {id}{returning}",
    "DELETE FROM {t} x WHERE x.id % 3 = 0 AND ({x}){returning}",
    "DELETE FROM {t} x USING {r} y WHERE x.id = y.id + 9",
    "WITH w AS (UPDATE {t} SET score = {n} WHERE {own} RETURNING id) SELECT count(*) FROM w",
    "MERGE INTO {t} x USING (VALUES {row}) s(i, t, a, n) ON x.id = s.i AND x.tenant = s.t"
    " WHEN MATCHED AND x.score > {n} THEN DELETE WHEN MATCHED THEN UPDATE SET score = s.n"
    " WHEN NOT MATCHED THEN INSERT VALUES (s.i, s.t, s.a, s.n)",
    "MERGE INTO {t} x USING doc y ON x.id = y.id + 3 AND y.score = {n} WHEN MATCHED THEN UPDATE SET author = 'ann'",
)


class Generator:
    """This class generates row security scenarios and statements. Its output depends only on the seed."""

    def __init__(self, seed):
        self._random = random.Random(seed)
        self._pick = self._random.choice
        self._fresh = 100
        self._tenant = 1

    def scenario(self):
        """Yield a superuser's statements that replace the rows, policies and privileges with random ones."""
        yield f"ALTER ROLE staff {self._pick(['NO', 'NO', ''])}BYPASSRLS"
        yield f"ALTER ROLE ann {self._pick(['NO', '', ''])}INHERIT"
        yield f"ALTER TABLE member {self._pick(['ENABLE', 'DISABLE'])} ROW LEVEL SECURITY"
        for table in _WRITTEN:
            yield f"DELETE FROM {table}"
            yield f"INSERT INTO {table} VALUES {', '.join(self._row(key, key % 3 + 1) for key in range(1, 13))}"
            yield f"ALTER TABLE {table} {self._pick(['ENABLE'] * 9 + ['DISABLE'])} ROW LEVEL SECURITY"
            yield f"ALTER TABLE {table} {self._pick(['NO', ''])} FORCE ROW LEVEL SECURITY"
            yield f"REVOKE ALL ON {table} FROM bob"
            yield f"GRANT ALL ON {table} TO ann, staff"
            limited = "SELECT (id, tenant, score), UPDATE (score), INSERT (id, tenant), DELETE"
            yield f"GRANT {self._pick(['ALL', 'ALL', limited])} ON {table} TO bob"
            yield from (f"DROP POLICY IF EXISTS p{number} ON {table}" for number in range(_POLICIES))
            yield from (self._policy(table, number) for number in range(self._random.randint(1, _POLICIES)))

    def session(self):
        """Return the statements that set a random role, tenant and `row_security`, as a connection pool would."""
        self._tenant = self._random.randint(1, 3)
        return [
            f"SET ROLE {self._pick(ROLES)}",
            f"SELECT set_config('app.tenant', '{self._tenant}', false)",
            f"SET row_security = {self._pick(['on'] * 30 + ['off'])}",
        ]

    def statement(self):
        self._fresh += 10
        values, table = self._values(), self._pick(_WRITTEN)
        return self._pick(self._pick([_QUERIES, _WRITES])).format(
            **values,
            **{name: self._filter(alias) for name, alias in (("x", "x"), ("y", "y"), ("own", table))},
            t=table,
            key=_KEYS[table],
            row=self._row(values["id"], values["tenant"]),
            fresh=self._fresh,
            join=self._pick(["INNER", "LEFT", "RIGHT", "FULL"]),
            returning=self._pick(["", "", " RETURNING id, score", " RETURNING *", " RETURNING 1"]),
        )

    def _policy(self, table, number):
        is_general = number == 0 and self._random.random() < 0.8
        command = "ALL" if is_general else self._pick(["ALL", "SELECT", "INSERT", "UPDATE", "DELETE"])
        mode = "PERMISSIVE" if is_general else self._pick(["PERMISSIVE", "RESTRICTIVE"])
        roles = "PUBLIC" if is_general else self._pick(["PUBLIC", "staff", "ann, bob", "keeper, bob"])
        using, check = (self._pick(_CONDITIONS).format(t=table, **self._values()) for _ in range(2))
        using, check = f"USING ({using})", f"WITH CHECK ({check})"
        either = self._pick([using, using, using, f"{using} {check}", using if is_general else check])
        clauses = {"SELECT": using, "DELETE": using, "INSERT": check}.get(command, either)
        return f"CREATE POLICY p{number} ON {table} AS {mode} FOR {command} TO {roles} {clauses}"

    def _filter(self, alias):
        return self._pick(_FILTERS).format(a=alias, **self._values())

    def _values(self):
        return {
            "id": self._random.randint(1, 18),
            "tenant": self._pick([self._tenant, self._tenant, 1, 2, 3]),
            "n": self._random.randint(1, 6),
            "r": self._pick([*_WRITTEN * 3, "of_keeper", "of_bob", "of_caller", "nested"]),
        }

    def _row(self, key, tenant):
        return (
            f"({key}, {tenant}, '{self._pick(ROLES)}', {self._pick([*range(1, 8), 'CAST(NULL AS INTEGER)'])})"
        )
