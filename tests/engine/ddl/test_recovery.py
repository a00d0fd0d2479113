"""After a SIGKILL at any step of DDL, the database opens in either the old or the new state."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.transactions import transactions
from tests.engine.gateway import crash
from tests.engine.gateway.support import rows, tables_on_shards

FILLED = [
    "CREATE TABLE t (k INT PRIMARY KEY, v INT) SHARD BY HASH (k)",
    "INSERT INTO t SELECT range, 1 FROM range(50)",
]
IN_SCHEMA = [*FILLED, "CREATE SCHEMA s", "CREATE TABLE s.u AS FROM t"]
TWO_TABLES = [
    *FILLED,
    "CREATE SCHEMA s",
    "CREATE TABLE s.u (k INT PRIMARY KEY) SHARD BY HASH (k)",
    "INSERT INTO s.u SELECT k FROM t",
    "CREATE TABLE s.c (k INT REFERENCES s.u (k)) SHARD BY HASH (k)",
]
VIEWED = [*FILLED, "CREATE VIEW w AS FROM t"]
OF_E = ["SELECT enum_range(NULL::e)"]
OF_U = ["SELECT count(*) FROM u"]
OF_C = "SELECT count(*) FROM s.c"
NEXT = "SELECT nextval('s') > 9"
OF_S = ["SELECT count(*) FROM s.u"]
INDEXED = [*FILLED, "CREATE INDEX i ON t (v)"]
INDEXES = [
    "SELECT index_name, count(*) FROM duckdb_indexes() GROUP BY ALL",
    "SELECT count(*) FROM t WHERE v = 2",
]
NUMBERED = [
    *FILLED,
    "CREATE SEQUENCE s",
    "CREATE TABLE u (id INT DEFAULT nextval('s'), v INT) SHARD BY HASH (v)",
    "INSERT INTO u (v) SELECT v FROM t LIMIT 9",
]
COUNT = ["SELECT count(*) FROM t"]


def outcomes(folder: Path, before: list[str], statement: str, check: list[str]) -> list[Any]:
    """Return the results of the checks after a crash at each step, and without a crash."""
    job = {"directory": str(folder / "db"), "before": before, "statement": statement, "check": check}
    script = folder / "job.json"
    script.write_text(json.dumps(job))
    # Python warns of a fork beside the idle threads of NumPy and Arrow.
    command = [sys.executable, "-W", "ignore:This process", crash.__file__, script]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return [json.loads(line)[1] for line in done.stdout.splitlines()]


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    ("before", "statement", "check", "old", "new"),
    [
        ([], "CREATE TABLE t (k INT) SHARD BY HASH (k)", COUNT, ["42P01"], [[[0]]]),
        ([], "CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k FROM range(90)", COUNT, ["42P01"], [[[90]]]),
        (FILLED, "CREATE OR REPLACE TABLE t SHARD BY HASH (k) SHARDS 2 AS FROM t LIMIT 9", COUNT, [[[50]]], [[[9]]]),
        (FILLED, "CREATE OR REPLACE TABLE t (k INT) REFERENCE", COUNT, [[[50]]], [[[0]]]),
        (FILLED, "DROP TABLE t", COUNT, [[[50]]], ["42P01"]),
        (FILLED, "ALTER TABLE t ADD COLUMN w INT DEFAULT 5", ["SELECT sum(w) FROM t"], ["42703"], [[[250]]]),
        (FILLED, "ALTER TABLE t ALTER v TYPE INT USING v + 1", ["SELECT sum(v) FROM t"], [[[50]]], [[[100]]]),
        (FILLED, "ALTER TABLE t RENAME TO u", [*COUNT, "SELECT sum(v) FROM u"], [[[50]], "42P01"], ["42P01", [[50]]]),
        (FILLED, "ALTER TABLE t RENAME k TO key", ["SELECT count(*) FROM t WHERE key = 7"], ["42703"], [[[1]]]),
        (FILLED, "CREATE UNIQUE INDEX i ON t (k)", INDEXES, [[], [[0]]], [[["i", 1]], [[0]]]),
        (INDEXED, "DROP INDEX i", INDEXES, [[["i", 1]], [[0]]], [[], [[0]]]),
        (INDEXED, "COMMENT ON INDEX i IS 'x'", ["SELECT comment FROM duckdb_indexes()"], [[[None]]], [[["x"]]]),
        (VIEWED, "ALTER VIEW w RENAME TO x", ["SELECT count(*) FROM x"], ["42P01"], [[[50]]]),
        (FILLED, "CREATE TYPE e AS ENUM (SELECT 'x' || v FROM t)", OF_E, ["42704"], [[[["x1"]]]]),
        (NUMBERED, "DROP SEQUENCE s CASCADE", [*OF_U, NEXT], [[[9]], [[True]]], ["42P01", "42704"]),
        (TWO_TABLES, "DROP SCHEMA IF EXISTS s CASCADE", [*OF_S, OF_C], [[[50]], [[0]]], ["42P01", "42P01"]),
        (FILLED, "ALTER TABLE t ALTER v SET NOT NULL", COUNT, [[[50]]], [[[50]]]),
        (VIEWED, "DROP VIEW w", ["SELECT count(*) FROM w"], [[[50]]], ["42P01"]),
        (IN_SCHEMA, "DROP SCHEMA s CASCADE", OF_S, [[[50]]], ["42P01"]),
    ],
    ids=lambda value: value[:48] if isinstance(value, str) else "",
)  # fmt: skip
def test_a_kill_at_any_step_leaves_the_old_or_the_new(
    tmp_path: Path, before: list[str], statement: str, check: list[str], old: list[Any], new: list[Any]
) -> None:
    found = outcomes(tmp_path, before, statement, check)
    assert len(found) > (2 if statement.startswith("DROP INDEX") else 3)  # That only saves the catalog.
    assert found[0] == old
    assert found[-1] == new
    assert [answer for answer in found if answer not in (old, new)] == []
    assert found == sorted(found, key=lambda answer: answer == new)  # once it is new, it stays new
    with Database.open(tmp_path / "db") as database:
        wanted = {table.name for table in database.catalog.tables.values()}
        assert tables_on_shards(database) == wanted
        session = database.session()
        session.execute("CREATE OR REPLACE TABLE t (k INT) SHARD BY HASH (k)")
        assert rows(session, "SELECT count(*) FROM t") == [(0,)]


@pytest.mark.slow
def test_no_sequence_value_is_reused_after_a_kill(tmp_path: Path) -> None:
    statement = "INSERT INTO u (v) SELECT range FROM range(100)"
    check = [
        "SELECT count(*) IN (9, 109), count(DISTINCT id) = count(*) FROM u",
        "SELECT nextval('s') > (SELECT max(id) FROM u)",
    ]
    found = outcomes(tmp_path, NUMBERED, statement, check)
    assert len(found) > 3
    assert [answer for answer in found if answer[1] != [[True]]] == []
    # Between the commits of two shards some rows may be there and others not, but none has another's number.
    assert [answer for answer in found if not answer[0][0][1]] == []
    assert (found[0], found[-1]) == ([[[True, True]], [[True]]], [[[True, True]], [[True]]])


@pytest.mark.slow
@pytest.mark.parametrize(
    "before",
    [
        [
            "CREATE MACRO positive(a) AS a > 0",
            "CREATE MACRO word() AS 'x'",
            "CREATE TABLE t (k INT CHECK (positive(k)), v VARCHAR DEFAULT word()) SHARD BY HASH (k)",
            "INSERT INTO t (k) VALUES (1)",
        ],
        [
            "CREATE TYPE letter AS ENUM ('x')",
            "CREATE TABLE t (k INT, v letter) SHARD BY HASH (k)",
            "INSERT INTO t VALUES (1, 'x')",
            "DROP TYPE letter",
            "CREATE TYPE letter AS ENUM ('y')",
        ],
        [
            "CREATE SCHEMA s",
            "CREATE TYPE s.letter AS ENUM ('x')",
            "CREATE TABLE t (k INT, v s.letter) SHARD BY HASH (k)",
            "INSERT INTO t VALUES (1, 'x')",
            "DROP SCHEMA s CASCADE",
        ],
        [
            "CREATE MACRO word(a) AS 'x'",
            "CREATE TABLE t SHARD BY HASH (k) AS SELECT 1 AS k, 2 AS v",
            "ALTER TABLE t ALTER v TYPE VARCHAR USING word(v)",
            "DROP MACRO word",
        ],
    ],
    ids=["macros", "a type", "a type in a schema", "a macro that is gone"],
)
def test_the_wal_is_replayed_with_the_definitions_that_it_references(
    tmp_path: Path, before: list[str]
) -> None:
    with Database.open(tmp_path / "db", shards=2) as database:
        session = database.session()
        for sql in before:
            session.execute(sql)
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    with Database.open(tmp_path / "killed") as database:
        assert rows(database.session(), "FROM t") == [(1, "x")]


@pytest.mark.parametrize(
    ("kind", "before"),
    [
        ("TYPE", ["CREATE TYPE x AS ENUM ('x')", "CREATE TABLE u (v x) SHARD BY HASH (v)", "DROP TABLE u"]),
        ("MACRO", ["CREATE MACRO x(a) AS 'x'", "ALTER TABLE t ALTER v TYPE VARCHAR USING x(v)"]),
    ],
)
def test_objects_that_the_wal_references_stay_while_a_reader_blocks_the_checkpoint(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str, before: list[str]
) -> None:
    monkeypatch.setattr(transactions, "CHECKPOINT_WAIT_S", 0.0)
    with Database.open(tmp_path / "db", shards=2) as database:
        session, reader = database.session(), database.session()
        session.execute("CREATE TABLE t SHARD BY HASH (k) AS SELECT range AS k, 1 AS v FROM range(10)")
        result = reader.execute("SELECT a.k FROM t AS a, range(1_000_000)")
        session.execute("UPDATE t SET v = 2")
        for sql in before:
            session.execute(sql)
        with pytest.raises(
            OperationalError, match=f'{kind.lower()} "x" may be needed for crash recovery'
        ) as caught:
            session.execute(f"DROP {kind} x")
        assert caught.value.sqlstate == "55006"
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
        result.close()
        session.execute(f"DROP {kind} x")
    with Database.open(tmp_path / "killed") as database:
        assert rows(database.session(), "SELECT count(*) FROM t") == [(10,)]
