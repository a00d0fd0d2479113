"""A write that is no change batch still locks only the rows that it names.

`CASES` has a write for each reason to decline a batch. It names rows of tenant 1 with `k` from 1 to 999, while another
transaction has written other rows of that tenant.
"""

from __future__ import annotations

import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from dataclasses import dataclass

import pyarrow as pa
import pytest

from duckraft.engine.errors import DeadlockError, Error, IntegrityError
from duckraft.engine.wal.rows import INPUT_ROWS
from tests.engine.gateway.support import rows
from tests.engine.legacy_tables import legacy_tables

pytestmark = pytest.mark.sql

INSERT = "INSERT INTO t (tenant, k, u, a)"
SET = "DO UPDATE SET a = t.a + 1"
UPDATE = "UPDATE t SET a = a + 1"
MATCH = "t.tenant = 1 AND t.k = s.k"
MERGE = f"MERGE INTO t USING (VALUES (1, 1, 1, 1), (1, 5, 5, 1)) s (tenant, k, u, a) ON {MATCH}"
PRIMARY = "PRIMARY KEY (tenant, k)"
GLOBAL, SECOND = f"{PRIMARY}, UNIQUE (u)", f"{PRIMARY}, UNIQUE (tenant, u)"
PARENT = "CREATE TABLE p AS SELECT range::INT AS a FROM range(9); ALTER TABLE p ADD PRIMARY KEY (a)"


def listed(keys):
    return f"(SELECT unnest({keys}::INT[]) AS k) s"


def upsert(keys="[1, 5]", on="tenant, k", action=SET):
    return f"{INSERT} SELECT 1, k, k, 1 FROM {listed(keys)} ON CONFLICT ({on}) {action}"


@dataclass(frozen=True)
class Case:
    """`outcome` is a row count or an SQLSTATE. `waits` says why the write needs more than its rows."""

    sql: str
    outcome: int | str = 2
    rest: str = PRIMARY
    k: str = "INT"
    sharding: str = "SHARD BY HASH (tenant)"
    before: str = ""
    after: str = ""
    begin: str = "BEGIN"
    waits: str = ""
    is_legacy: bool = False


CASES = {
    "no rows to update": Case(f"{UPDATE} FROM {listed([])} WHERE {MATCH}", 0),
    "no rows to upsert": Case(upsert([]), 0, GLOBAL),
    "no rows to delete": Case("DELETE FROM t WHERE tenant = 1 AND k = ANY([]::INT[])", 0),
    "repeated key": Case(f"{UPDATE} FROM {listed([1, 1])} WHERE {MATCH}"),
    "repeated key in an upsert": Case(upsert([1, 1]), "21000", begin="SET dialect = postgresql; BEGIN"),
    "NULL key": Case(upsert("[1, NULL]"), rest="UNIQUE (tenant, k)"),
    "duplicate": Case(f"{INSERT} SELECT 1, k, k, 1 FROM {listed([1])}", "23505", GLOBAL),
    "duplicate of a second key": Case(f"{INSERT} VALUES (1, 5, 1, 0), (1, 6, 6, 0)", "23505", SECOND),
    "violated CHECK": Case(upsert(), "23514", f"{PRIMARY}, CHECK (k <> 5)"),
    "invalid value": Case(f"{UPDATE} FROM {listed(['x'])} WHERE {MATCH}", "22P02"),
    "missing parent": Case(
        f"{INSERT} SELECT 1, 5, 5, 55", "23503", f"{PRIMARY}, FOREIGN KEY (a) REFERENCES p", before=PARENT
    ),
    "global key": Case(upsert(), rest=GLOBAL),
    "global key, many rows": Case(upsert("range(1, 401)"), 400, GLOBAL),
    "conflict on a global key": Case(upsert(on="u"), rest=GLOBAL),
    "conflict on any key": Case(
        f"{INSERT} VALUES (1, 7, 1, 0), (1, 5, 5, 0) ON CONFLICT DO NOTHING", 1, GLOBAL
    ),
    "rows by a global key": Case(f"{UPDATE} WHERE u IN (1, 5)", 1, GLOBAL),
    "global primary key": Case(upsert(on="k"), rest="PRIMARY KEY (k)"),
    "rows by a global primary key": Case(f"{UPDATE} WHERE tenant = 1 AND k = 1", 1, "PRIMARY KEY (k)"),
    "NULLS NOT DISTINCT": Case(
        upsert(on="tenant, u"), rest=f"{PRIMARY}, UNIQUE NULLS NOT DISTINCT (tenant, u)"
    ),
    "temporary source": Case(
        f"{UPDATE} FROM s WHERE {MATCH}",
        begin="CREATE OR REPLACE TEMP TABLE s AS SELECT unnest([1, 1]) AS k; BEGIN",
    ),
    "rows by an array": Case(f"{UPDATE} WHERE main.t.u IN [1, 2]", rest=GLOBAL),
    "sorted source": Case(f"{INSERT} SELECT 1, k, k, 1 FROM range(2) s (k) ORDER BY k ON CONFLICT {SET}"),
    "partial key": Case(upsert(), after="CREATE UNIQUE INDEX i ON t (u) WHERE u > 0"),
    "deferrable key": Case(upsert(), rest=f"{GLOBAL} DEFERRABLE"),
    "key on an expression": Case(
        upsert(on="tenant, abs(u)"), after="CREATE UNIQUE INDEX i ON t (tenant, abs(u))"
    ),
    "key on a generated column": Case(
        upsert(on="tenant, g"),
        rest=f"g INT AS (-u), {PRIMARY}",
        after="CREATE UNIQUE INDEX i ON t (tenant, g)",
    ),
    "floating-point key": Case(upsert(), k="DOUBLE"),
    "value of another type": Case(f"{UPDATE} FROM (VALUES (1.0), (2.5)) s (k) WHERE {MATCH}", 1),
    "type that Arrow changes": Case(upsert(), rest=f"v VARIANT, {PRIMARY}"),
    "collation": Case(upsert(), rest=f"v TEXT COLLATE NOCASE, {PRIMARY}"),
    "RETURNING": Case(f"{upsert()} RETURNING a"),
    "RETURNING without an alias": Case(f"{upsert()} RETURNING a + 1"),
    "MERGE with RETURNING": Case(f"{MERGE} WHEN MATCHED THEN UPDATE SET a = 1 RETURNING merge_action", 1),
    "MERGE with a star": Case(f"{MERGE} WHEN MATCHED THEN UPDATE WHEN NOT MATCHED THEN INSERT *"),
    "MERGE with USING": Case(
        "MERGE INTO t USING (SELECT 1 AS tenant, 1 AS k) USING (tenant, k) WHEN MATCHED THEN DELETE", 1
    ),
    "MERGE of another key": Case(f"{MERGE} WHEN NOT MATCHED THEN INSERT VALUES (1, s.k + 1, 6, 0)", 1),
    "joined source": Case(
        f"{UPDATE} FROM {listed([1, 2])}, (SELECT 1 AS one) o WHERE t.tenant = one AND t.k = s.k"
    ),
    "whole row": Case(upsert(action=f"{SET} WHERE t IS DISTINCT FROM excluded")),
    "subquery": Case("UPDATE t SET a = (SELECT max(a) FROM p) WHERE tenant = 1 AND k = 1", 1, before=PARENT),
    "sequence": Case(upsert(action="DO UPDATE SET a = nextval('q')"), before="CREATE SEQUENCE q"),
    "new primary key": Case("UPDATE t SET k = 5 WHERE tenant = 1 AND k = 1", 1),
    "new shard key": Case("UPDATE t SET tenant = 2 WHERE tenant = 1 AND k = 1", 1),
    "referenced rows": Case(
        "DELETE FROM t WHERE tenant = 1 AND k IN (1, 2)",
        after="CREATE TABLE c (tenant INT, k INT, FOREIGN KEY (tenant, k) REFERENCES t)",
    ),
    "computed foreign key": Case(
        upsert(), rest=f"{PRIMARY}, FOREIGN KEY (a) REFERENCES p ON DELETE CASCADE", before=PARENT
    ),
    "trigger": Case(
        upsert(),
        before="CREATE TABLE log (n INT)",
        after="CREATE TRIGGER g AFTER INSERT ON t INSERT INTO log VALUES (1)",
    ),
    "write in WITH": Case(f"WITH w AS ({upsert()} RETURNING k) FROM w"),
    "fast path off": Case(upsert(on="tenant, u"), rest=SECOND, begin="SET fast_path = off; BEGIN"),
    "fast path off, many rows": Case(
        upsert("range(1, 101)"), 100, SECOND, begin="SET fast_path = off; BEGIN"
    ),
    "no key": Case(f"{UPDATE} WHERE tenant = 1 AND k < 3", waits="it names no rows"),
    "MERGE BY SOURCE": Case(f"{MERGE} WHEN NOT MATCHED BY SOURCE THEN DELETE", waits="it names no rows"),
    "source reads a table": Case(
        f"{UPDATE} FROM (SELECT 1 AS k FROM t LIMIT 1) s WHERE {MATCH}", waits="it names no rows"
    ),
    "subquery of its table": Case(
        "UPDATE t SET a = (SELECT max(a) FROM t) WHERE tenant = 1 AND k = 1", waits="it reads the other rows"
    ),
    "volatile source": Case(
        f"{UPDATE} FROM {listed('[1 + random()]')} WHERE {MATCH} RETURNING a + 1",
        waits="its keys are not known before",
    ),
    "computed key": Case(
        "UPDATE t SET k = k + 5 WHERE tenant = 1 AND k = 1", waits="its keys are not known before"
    ),
    "collated key": Case(
        f"{UPDATE} WHERE tenant = 1 AND k = '1'", k="TEXT COLLATE NOCASE", waits="a value equals several keys"
    ),
    "list of strings and numbers": Case(
        f"{UPDATE} WHERE u IN (1, '2')", rest=GLOBAL, waits="a value may equal other keys"
    ),
    "bulk load in autocommit": Case(
        f"{INSERT} SELECT 1, k, k, 0 FROM range(-1025, 0) s (k)",
        rest=f"v VARIANT, {GLOBAL}",
        begin="",
        waits="single locks would cost too much",
    ),
    "too many rows": Case(
        upsert("range(-9000, 2)", on="u"), rest=GLOBAL, waits="single locks would cost too much"
    ),
    "REPEATABLE READ": Case(
        upsert(), begin="BEGIN ISOLATION LEVEL REPEATABLE READ", waits="conflicts are detected by shard key"
    ),
    "reference table": Case(upsert(), sharding="REFERENCE", waits="rows are locked under their shard key"),
    "round-robin table": Case(
        upsert(), sharding="SHARD BY EVENLY", waits="rows are locked under their shard key"
    ),
    "legacy table": Case(upsert(), is_legacy=True, waits="it has no row locks"),
    "NULL in the identifying key": Case(
        f"{UPDATE} WHERE u IN (1, 5)",
        rest="UNIQUE (tenant, k), UNIQUE (u)",
        after=f"{INSERT} VALUES (1, NULL, 5, 0)",
        waits="the row's lock has no name",
    ),
    "temporary macro": Case(
        upsert(),
        rest=GLOBAL,
        begin="CREATE OR REPLACE TEMP MACRO m() AS 1; BEGIN",
        waits="a macro may change the meaning of a key",
    ),
}


def run(session, script):
    for sql in filter(None, script.split(";")):
        session.execute(sql)


def outcome_of(session, sql):
    try:
        result = session.execute(sql)
        return len(result.fetchall()) if result.columns else result.rowcount
    except Error as error:
        return error.sqlstate


def impatient_sessions(database):
    sessions = database.session(), database.session()
    for session in sessions:
        session.execute("SET lock_timeout = '30ms'")
    return sessions


def create(session, case):
    table = f"CREATE TABLE t (tenant INT, k {case.k}, u INT, a INT, {case.rest}) {case.sharding}"
    with legacy_tables() if case.is_legacy else nullcontext():
        run(
            session,
            f"{case.before};{table};{INSERT} SELECT 1, k, k, 0 FROM {listed([1, 2, 1000])};{case.after}",
        )


@pytest.mark.slow_except(8)
@pytest.mark.parametrize("reason", CASES)
def test_a_declined_batch_waits_only_for_its_own_rows(database, session, reason):
    case, (writer, other) = CASES[reason], impatient_sessions(database)
    create(session, case)
    run(other, f"BEGIN; {UPDATE} WHERE tenant = 1 AND k = '1000'; {INSERT} VALUES (1, 1001, 1001, 0)")
    other.execute(f"{INSERT} SELECT 1, k, k, 0 FROM range(2000, 2100) s (k)")
    for attempt in range(3):  # Later runs may have a cached plan.
        run(writer, f"ROLLBACK;{case.begin}" if attempt and case.begin else case.begin)
        assert outcome_of(writer, case.sql) == ("55P03" if case.waits else case.outcome)
    assert outcome_of(other, f"{INSERT} VALUES (1, 1002, 1002, 0)") == 1
    if not case.waits and isinstance(case.outcome, int) and case.outcome:
        assert outcome_of(other, "DELETE FROM t WHERE tenant = 1 AND k = 1") == "55P03"


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("count", [1, 100])
@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("UUID", "md5(i::TEXT)"),
        ("DECIMAL(9, 2)", "i / 4"),
        ("TIMESTAMPTZ", "make_timestamp(i)"),
        ("DATE", "DATE '2026-01-01' + i::INT"),
        ("HUGEINT", "-i - 1"),
        ("BLOB", "encode('é' || i)"),
        ("TEXT", "chr(0) || i"),
    ],
)
def test_both_paths_give_a_row_the_same_lock(database, session, kind, value, count):
    session.execute(
        f"CREATE TABLE t (tenant {kind}, k {kind}, PRIMARY KEY (tenant, k)) SHARD BY HASH (tenant)"
    )
    batch, other = impatient_sessions(database)
    other.execute("SET fast_path = off")
    insert = f"INSERT INTO t SELECT {value}, {value} FROM range({{}}) r (i)"
    for first, second in ((batch, other), (other, batch)):
        run(first, f"BEGIN; {insert.format(count)}")
        assert [outcome_of(second, insert.format(more)) for more in (1, 100)] == ["55P03"] * 2
        first.execute("ROLLBACK")


@pytest.mark.sql("embedded", "distributed")
@pytest.mark.parametrize("keys", [[], [1, 5]])
def test_uploaded_rows_are_named_rows(database, session, keys):
    create(session, CASES["global key"])
    writer, other = impatient_sessions(database)
    run(other, f"BEGIN; {UPDATE} WHERE tenant = 1 AND k = 1000")
    for sql in (
        f'INSERT INTO t BY NAME SELECT 1 AS tenant, k, k AS u FROM "{INPUT_ROWS}" ON CONFLICT (u) {SET}',
        f'{UPDATE} FROM "{INPUT_ROWS}" s WHERE t.u = s.k',
    ):
        batches = (pa.record_batch({"k": [key]}) for key in keys)
        stream = pa.RecordBatchReader.from_batches(pa.schema({"k": pa.int64()}), batches)
        assert writer.run(writer.prepare(sql), None, stream).rowcount == len(keys)


@pytest.mark.slow_except(3)
@pytest.mark.parametrize(
    ("sql", "outcome"),
    [
        ("UPDATE t SET u = 2 WHERE tenant = 1 AND k IN (7, '1.5')", "23505"),
        ("UPDATE t SET u = 7 WHERE tenant == 1 AND k IN (3, '3000000000')", 1),
        ('UPDATE t SET k = length("user"), u = 2 WHERE tenant = 1 AND k = 1.5', "23505"),
        ("UPDATE t SET k = z::INT FROM (VALUES (3, '7'), (5, 'x')) s (o, z) WHERE tenant = 1 AND k = o", 1),
    ],
)
def test_keys_that_would_differ_outside_the_statement_are_not_trusted(session, sql, outcome):
    session.execute(
        f'CREATE TABLE t (tenant INT, k DECIMAL(14, 2), u INT, "user" TEXT, {GLOBAL}) SHARD BY HASH (tenant)'
    )
    session.execute("INSERT INTO t VALUES (1, 1.5, 1, 'a'), (1, 3, 2, 'b')")
    assert outcome_of(session, sql) == outcome


def test_the_source_of_an_insert_is_evaluated_once(session):
    create(session, Case("", rest=GLOBAL, before="CREATE SEQUENCE q START 5"))
    sql = f"{INSERT} SELECT 1, nextval('q'), k, 0 FROM {listed([8, 9])} ON CONFLICT (u) {SET} RETURNING k"
    assert rows(session, sql) == [(5,), (6,)]


@pytest.mark.slow
@pytest.mark.parametrize("rest", [GLOBAL, SECOND, "PRIMARY KEY (k), UNIQUE (u)"])
def test_concurrent_writes_on_all_paths_lose_no_increment(database, session, rest):
    create(session, Case("", rest=rest))
    keys = ["k" if "(k)" in rest else "tenant, k", "tenant, u" if rest == SECOND else "u"]

    def work(seed):
        rng, own, total = random.Random(seed), database.session(), 0
        own.execute(f"SET fast_path = {'on' if seed % 2 else 'off'}")
        for step in range(12):
            one, two = some = rng.sample(range(step, step + 4), 2)
            statements = [
                upsert(some, rng.choice(keys)),
                f"{UPDATE} FROM {listed(some)} WHERE {MATCH}",
                f"{UPDATE} WHERE tenant = 1 AND u = {one}",
                f"{UPDATE}, {rng.choice('ku')} = {two} WHERE tenant = 1 AND k = {one}",
            ]
            own.execute("BEGIN")
            with suppress(DeadlockError, IntegrityError):
                total += sum(own.execute(sql).rowcount for sql in rng.sample(statements, 2))
            own.execute("COMMIT")
        return total

    with ThreadPoolExecutor(4) as pool:
        total = sum(pool.map(work, range(4)))
    found = rows(session, "SELECT sum(a), count(*) - count(DISTINCT k), count(*) - count(DISTINCT u) FROM t")
    assert total
    assert found == [(total, 0, 0)]
