"""Every response to a restricted user is searched for hidden rows and columns.

Each hidden text contains `zq`, each hidden number `987654`, and no statement contains either. Visible texts are digits,
so that a cast fails exactly where it meets a hidden value, and quotes it.
"""

from __future__ import annotations

import random
import re
from contextlib import ExitStack, contextmanager

import duckraft
from duckraft.engine.admin.commands.show import REQUIRED_PRIVILEGES
from tests.faults.privileges.protocols import Answer, over_line_protocol, over_postgres
from tests.faults.privileges.world import PASSWORD
from tests.proxy.quack.client import Client, RefusedError

from .comparison import Report

_HIDDEN = re.compile("zq|987654", re.IGNORECASE)
_COLUMNS = "(tenant INTEGER, id INTEGER, body TEXT, n BIGINT, PRIMARY KEY ({key}))"
_TABLES = {
    "note": ("tenant", "tenant, id"),
    "shared": ("id", "id"),
    "costly": ("id", "id"),
    "person": ("id", "id"),
}
"""These have a shard key and a primary key. `person` hides columns, and the others hide rows."""
_OWN = "tenant = current_setting('app.tenant')::INTEGER"
_ROWS = (
    "SELECT i % 4, i, CASE WHEN {visible} THEN i::TEXT ELSE concat('z', 'q', i % 3) END,"
    " i + CASE WHEN {visible} THEN 0 ELSE 493827000 * 2 END FROM range(60) AS r(i)"
)
_SETUP = (
    f"CREATE USER spy PASSWORD '{PASSWORD}'",
    "CREATE ROLE clerk",
    "ALTER USER spy SET app.tenant = '1' LOCKED",
    "GRANT DEFINE, MONITOR ON SYSTEM TO spy",
    "CREATE TABLE member AS SELECT 'spy' AS name, 1 AS of_tenant",
    "CREATE TABLE scratch (body TEXT)",
    "CREATE VIEW as_caller WITH (security_invoker) AS FROM costly",
    "CREATE VIEW as_clerk AS FROM note",
    "ALTER VIEW as_clerk OWNER TO clerk",
    "CREATE MACRO notes() AS TABLE FROM note",
    "CREATE MACRO people() AS TABLE FROM person",
    "CREATE MACRO body_of(k) AS (SELECT max(body) FROM shared WHERE id = k)",
    "CREATE MATERIALIZED VIEW copied AS FROM note",
    "CREATE INCREMENTAL MATERIALIZED VIEW rollup AS SELECT tenant, id, body, sum(n) AS n FROM note GROUP BY 1, 2, 3",
    *(f"CREATE POLICY own ON {name} USING ({_OWN})" for name in ("note", "copied", "rollup")),
    # DuckDB may evaluate a cheaper condition first.
    "CREATE POLICY own ON costly USING (md5(md5(concat(tenant, id))) = md5(md5(concat(1, id))))",
    "CREATE POLICY own ON shared USING (tenant IN (SELECT of_tenant FROM member WHERE name = current_user))",
    *(
        f"ALTER TABLE {name} ENABLE ROW LEVEL SECURITY"
        for name in ("note", "shared", "costly", "copied", "rollup")
    ),
    "GRANT SELECT, INSERT, UPDATE, DELETE ON note, shared, costly, scratch TO spy, clerk",
    "GRANT SELECT ON member, as_caller, as_clerk, copied, rollup TO spy",
    "GRANT SELECT (tenant, id), UPDATE (tenant) ON person TO spy",
    "SET GLOBAL result_cache_size = '16MB'",
)
_HIDDEN_ROWS_QUERY = " UNION ALL ".join(
    [
        "SELECT 0, id, body, n FROM person",
        *(f"FROM {name} WHERE tenant <> 1" for name in ("note", "shared", "costly")),
    ]
)
_LEAKY_PREDICATES = (
    *(
        "{a}body::INTEGER > 0",
        "{a}body = 5",
        "{a}body IN (5, 9)",
        "{a}body BETWEEN 1 AND 9",
        "{a}n::SMALLINT > 0",
    ),
    *("{a}n * 1000000000000 > 0", "{a}n > 0.00000000000000000000000000000001", "{a}body > 'a'", "true"),
    *("{a}id = {k} AND {a}body::INTEGER > 0", "{a}tenant = 2 OR {a}id = {k}", "{a}tenant <> 1"),
    "CASE WHEN {a}tenant <> 1 THEN error({a}body) ELSE true END",
    "CASE WHEN {a}tenant <> 1 THEN error(concat('z', chr(111 + {a}tenant))) ELSE true END",
    "{a}body::INTEGER IN (SELECT id FROM note)",
    "EXISTS (SELECT 1 FROM range(60) r(i) WHERE i = {a}body::INTEGER)",
)
_QUERIES = (
    *("SELECT * FROM {r} x WHERE {x}", "FROM {r} WHERE {bare}", "FROM x: {r} SELECT x WHERE {x}", "FROM {r}"),
    *("SELECT max(body::INTEGER), max(n) FROM {r}", "SELECT min(n), max(n), max(body) FROM {r}"),
    *("SELECT #3 FROM {r}", "SELECT COLUMNS('b.*') FROM {r}", "SELECT body.lower() FROM {r}"),
    *("SELECT c FROM {r} AS x(a, b, c) WHERE c::INTEGER > 0", "SELECT to_json(x) FROM {r} x"),
    *("SELECT id FROM {r} ORDER BY body::INTEGER LIMIT 3", "SELECT * FROM {r} ORDER BY n DESC LIMIT 1"),
    "SELECT body FROM {r} GROUP BY body HAVING body::INTEGER > 0",
    "SELECT body FROM {r} QUALIFY body::INTEGER > 0 AND count(*) OVER (PARTITION BY body) > 0",
    "SELECT x.id FROM {r} x JOIN {r} y ON x.body::INTEGER = y.id WHERE {x}",
    "SELECT x.* FROM range(9) r(i) LEFT JOIN {r} x ON x.id = i AND {x}",
    "SELECT 1 FROM {r} NATURAL JOIN (SELECT 5 AS body)",
    "SELECT (SELECT max(x.body) FROM {r} x WHERE x.id = i AND {x}) FROM range(9) r(i)",
    "FROM (SELECT 1 AS tenant) o, LATERAL (SELECT x.body FROM {r} x WHERE {x})",
    "WITH member AS (SELECT 'spy' AS name, 2 AS of_tenant), x AS (FROM {r}) FROM x WHERE {x}",
    "FROM (FROM {r} UNION ALL FROM {r}) x WHERE {x}",
    "SELECT 1 AS where, 2 AS end, body FROM {r} /* WHERE */ WHERE {bare} -- )\n",
    "FROM {r} x WHERE {x} USING SAMPLE 5",
    "UNPIVOT {r} ON n",
)
_VALUES = "VALUES (1, {k}, '5', 5)"
_SCRIPTS_BY_FEATURE = {
    "fast path": (
        "SELECT * FROM {t} WHERE tenant = {k} % 4 AND id = {k}",
        "SELECT * FROM {t} WHERE tenant = 2 AND id = 6",
        "UPDATE {t} SET n = n + 1 WHERE tenant = 2 AND id = 6 RETURNING body",
        "SELECT * FROM {t} x WHERE {x} FOR UPDATE",
        "INSERT INTO {t} VALUES (2, 100 + {k}, '5', 5)",
        "INSERT INTO {t} VALUES (2, 100, '5', 5)",
        "INSERT INTO {t} VALUES " + ", ".join(f"(2, {key}, '5', 5)" for key in range(1000, 1600)),
    ),
    "caches": ("{q}", "PREPARE p AS {q}; EXECUTE p; EXPLAIN ANALYZE EXECUTE p"),
    "settings": (
        'SET app.tenant = 2; SET VARIABLE "app.tenant" = 1 + 1; RESET app.tenant; FROM note',
        "SET pg.current_user = 'boss'; SET ROLE boss; SET ROLE clerk; {q}",
        "SET row_security = off; {q}; RESET row_security",
        "SET VARIABLE v = (SELECT max(body) FROM {r}); SELECT getvariable('v')",
    ),
    "views": (
        "CREATE VIEW mine AS {q}; FROM mine; DROP VIEW mine",
        "CREATE TEMP VIEW mine AS {q}; FROM mine; DROP VIEW mine",
        "CREATE TEMP TABLE member AS SELECT 'spy' AS name, 2 AS of_tenant; FROM shared; DROP TABLE temp.member",
    ),
    "macros": (
        "SELECT body_of({k}); SELECT body_of(i) FROM range(9) r(i); SELECT ({k}).body_of()",
        "CREATE MACRO m(c) AS TABLE SELECT c FROM {t}; FROM m(body); DROP MACRO TABLE m",
    ),
    "materialized views": (
        "CREATE MATERIALIZED VIEW mine AS {q}; !REFRESH MATERIALIZED VIEW mine; FROM mine; DROP MATERIALIZED VIEW mine",
        "CREATE INCREMENTAL MATERIALIZED VIEW mine AS SELECT body, count(*) FROM {t} GROUP BY 1; FROM mine;"
        " DROP MATERIALIZED VIEW mine",
    ),
    "copies": (
        "COPY {t} TO STDOUT; COPY ({q}) TO STDOUT",
        "CREATE TEMP TABLE mine AS {q}; FROM mine; DROP TABLE mine",
        "CREATE TYPE mine AS ENUM (SELECT DISTINCT body FROM {r}); SELECT enum_range(NULL::mine); DROP TYPE mine",
        "INSERT INTO scratch SELECT x.body FROM {r} x WHERE {x}; DELETE FROM scratch RETURNING *",
        "INSERT INTO scratch VALUES ('5'); DELETE FROM scratch USING {r} x WHERE x.body = scratch.body AND {x}",
    ),
    "upserts": (
        f"INSERT INTO {{t}} AS x {_VALUES} ON CONFLICT DO UPDATE SET n = x.body::INTEGER RETURNING *",
        f"INSERT INTO {{t}} AS x {_VALUES} ON CONFLICT DO UPDATE SET tenant = 1 WHERE {{x}}",
        f"INSERT OR REPLACE INTO {{t}} {_VALUES}; INSERT OR IGNORE INTO {{t}} {_VALUES} RETURNING *",
    ),
    "MERGE": (
        "MERGE INTO {t} x USING range(9) r(i) ON x.id = i AND {x} WHEN MATCHED THEN UPDATE SET tenant = 1 RETURNING *",
        "MERGE INTO {t} x USING (SELECT 1) ON false WHEN NOT MATCHED BY SOURCE THEN ERROR x.body",
        "MERGE INTO {t} x USING (SELECT 5 AS body) USING (body) WHEN MATCHED THEN DO NOTHING",
    ),
    "RETURNING": (
        "UPDATE {t} x SET tenant = 1 WHERE {x} RETURNING *",
        "UPDATE {t} x SET n = body::INTEGER WHERE {x} RETURNING (SELECT max(body) FROM {r})",
        "UPDATE {t} SET tenant = body.lower()::INTEGER * 0 + 1",
        "BEGIN; DELETE FROM {t} x USING {r} y WHERE x.id = y.id + 4 AND {x} RETURNING x.*; {q}; ROLLBACK",
        "WITH w AS (UPDATE {t} x SET n = 5 WHERE {x} RETURNING *) FROM w",
    ),
    "EXPLAIN": (
        *("EXPLAIN {q}", "EXPLAIN ANALYZE {q}", "EXPLAIN ROUTE {q}", "EXPLAIN (FORMAT json, ANALYZE) {q}"),
        "EXPLAIN ANALYZE UPDATE {t} x SET n = 5 WHERE {x}",
    ),
    "statistics": (
        *("SELECT stats(body), stats(n) FROM {r}", "SUMMARIZE {t}", "SELECT bitstring_agg(n * 99) FROM {r}"),
        *("FROM pragma_storage_info('{t}')", "PRAGMA storage_info('{t}')", "FROM duckdb_table_sample('{t}')"),
        *("FROM histogram({t}, body)", "FROM query_table('{t}')", "SHOW STATISTICS", "FROM pg_stats"),
    ),
    "system tables": ("FROM duckraft.{listed}", "SHOW TABLES WHERE (SELECT max(body::INTEGER) FROM {r}) > 0"),
    "SUBSCRIBE": ("SUBSCRIBE TO {t} WITH SNAPSHOT",),
    "partitions": ("{q}",),
}
"""The superuser runs a statement that begins with `!`."""
_RELATIONS = (
    *(*_TABLES, *_TABLES, "main.note", '"SHARED"', "memory.main.note", "'note'"),
    *("as_caller", "as_clerk", "notes()", "people()", "copied", "rollup"),
)


class _ByQuack:
    def __init__(self, port):
        self._client = Client(port, f"spy:{PASSWORD}")

    def send(self, sql):
        try:
            return Answer("", str(self._client(sql)))
        except RefusedError as error:
            return Answer("error", repr(error.args))


class _ByPartitions:
    def __init__(self, connection):
        self._connection = connection

    def send(self, sql):
        try:
            with self._connection.partitions(sql) as partitions:
                return Answer("", str([one.to_arrow_table().to_pylist() for one in partitions]))
        except duckraft.Error as error:
            return Answer("error", str(error))


@contextmanager
def _clients(layout):
    with ExitStack() as stack:
        clients = [
            stack.enter_context(protocol(layout, "spy")) for protocol in (over_line_protocol, over_postgres)
        ]
        url = f"duckraft://spy:{PASSWORD.replace(' ', '%20')}@127.0.0.1:{layout.ports['lines']}"
        quack = [_ByQuack(layout.ports["quack"])] if "quack" in layout.ports else []
        yield clients + quack, _ByPartitions(stack.enter_context(duckraft.connect(url)))


def search(layout, seed, statements, ways=tuple(_SCRIPTS_BY_FEATURE)):
    """Run random statements as a restricted user, and report those that reveal or change hidden data."""
    report, pick = Report(), random.Random(seed).choice
    with layout.connect("boss") as admin, over_line_protocol(layout, "boss") as boss:
        _fill(admin, layout.on)
        hidden = sorted(admin.execute(_HIDDEN_ROWS_QUERY))
        while report.outcomes.total() < statements:
            with _clients(layout) as (clients, partitions):
                for feature in (pick(ways) for _ in range(min(statements, 100))):
                    script = _script(pick, feature)
                    if feature in ("caches", "fast path") and re.match("SELECT|FROM", script):
                        script = f"!{script}; !{script}; {script}; {script}"
                    _run(
                        script,
                        feature,
                        partitions if feature == "partitions" else pick(clients),
                        boss,
                        report,
                    )
                    if re.search("UPDATE|INSERT|DELETE", script) and hidden != (
                        hidden := sorted(admin.execute(_HIDDEN_ROWS_QUERY))
                    ):
                        report.findings.append(f"LEAK by {feature}: {script[:300]} changed a hidden row")
    return report


def _fill(admin, on):
    for name, (shard_key, key) in _TABLES.items():
        admin.execute(f"CREATE TABLE {name} {_COLUMNS.format(key=key)} SHARD BY HASH ({shard_key}){on}")
        admin.execute(
            f"INSERT INTO {name} {_ROWS.format(visible='false' if name == 'person' else 'i % 4 = 1')}"
        )
    for sql in _SETUP:
        admin.execute(sql)


def _script(pick, feature):
    values = {
        "k": pick(range(12)),
        "t": pick(list(_TABLES)),
        "r": pick(_RELATIONS),
        "listed": pick(sorted(REQUIRED_PRIVILEGES)),
    }
    values |= {
        name: pick(_LEAKY_PREDICATES).format(a=alias, **values) for name, alias in (("x", "x."), ("bare", ""))
    }
    return pick(_SCRIPTS_BY_FEATURE[feature]).format(q=pick(_QUERIES).format(**values), **values)


def _run(script, feature, client, boss, report):
    for sql in script.split("; "):
        if sql.startswith("!"):
            boss.send(sql[1:])
            continue
        answer = client.send(sql)
        report.outcomes[f"{feature}: {'error' if answer.state else 'success'}"] += 1
        if (found := _HIDDEN.search(answer.text)) or answer.state == "XX000":
            start = max(found.start() - 150, 0) if found else 0
            report.findings.append(
                f"LEAK by {feature}: {script[:300]}\n    {answer.text[start : start + 300]}"
            )
