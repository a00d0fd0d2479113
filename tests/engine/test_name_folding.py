"""Statements give the same results whatever letters their names have. Only A to Z are folded."""

import re

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error

pytestmark = pytest.mark.sql

NAMES = {
    "s": "Über",
    "t": "Äpfel",
    "p": "Étage",
    "v": "ΣΟΦΟΣ",
    "i": "Індекс",
    "r": "Örjan",
    "m": "Ñ",
    "x": "\u212a",
    "k": "İl",
    "id": "Öl",
    "a": "Ärger",
    "b": "ärger",
    "c": "Çay",
}
"""They include two columns that `str.lower` makes equal, a final sigma, the Kelvin sign and a letter that grows."""
SETUP = """
    CREATE SCHEMA {s}
    CREATE TABLE {p} ({k} INT PRIMARY KEY, {c} TEXT) REFERENCE
    INSERT INTO {p} VALUES (0, 'zero'), (1, 'one'), (2, 'two')
    CREATE TABLE {s}.{t} ({k} INT REFERENCES {p} ({k}) ON DELETE CASCADE, {id} INT, {a} INT CHECK ({a} >= 0), \
        {b} INT DEFAULT 7, PRIMARY KEY ({k}, {id})) SHARD BY HASH ({k}) SORTED BY ({k}, {a})
    INSERT INTO {s}.{t} SELECT range % 3, range, range, -range FROM range(12)
"""
SCRIPTS = {
    "keys": """
        SELECT {a}, {b} FROM {s}.{t} WHERE {k} = 1 AND {id} = 4
        UPDATE {s}.{t} SET {a} = {a} + 1 WHERE {k} = 1 AND {id} = 4 RETURNING {b}
        SELECT {id} FROM {s}.{t} WHERE {a} = 5
        INSERT INTO {s}.{t} ({id}, {k}, {a}) VALUES (1, 1, 50), (20, 2, 60) \
            ON CONFLICT ({k}, {id}) DO UPDATE SET {b} = excluded.{a}
        23505 INSERT INTO {s}.{t} VALUES (1, 1, 0, 0)
        23503 INSERT INTO {s}.{t} VALUES (9, 1, 0, 0)
        MERGE INTO {s}.{t} {x} USING {p} ON {x}.{k} = {p}.{k} WHEN MATCHED THEN UPDATE SET {a} = {a} + length({c})
        UPDATE {s}.{t} SET {k} = 0 WHERE {b} = -2
        DELETE FROM {p} WHERE {c} = 'two'
        SELECT {c}, sum({a}) AS {m}, sum({b}) FROM {s}.{t} JOIN {p} USING ({k}) GROUP BY {c} ORDER BY {m}
        WITH {x} AS (FROM {s}.{t}) SELECT k.{id} FROM {x} JOIN {s}.{t} k ON k.{a} = -{x}.{b}
    """,
    "indexes": """
        CREATE UNIQUE INDEX {i} ON {s}.{t} ({b})
        23505 INSERT INTO {s}.{t} VALUES (1, 99, 0, -3)
        SELECT {a} FROM {s}.{t} WHERE {b} = -3
        ALTER TABLE {s}.{t} RENAME {b} TO {m}
        DROP INDEX {s}.{i}
        ALTER TABLE {s}.{t} ALTER {m} TYPE BIGINT
        OPTIMIZE TABLE {s}.{t}
        BEGIN
        ALTER TABLE {s}.{t} DROP COLUMN {m}
        ROLLBACK
        CREATE SEQUENCE {s}.{x}
        ALTER TABLE {s}.{t} ALTER {id} SET DEFAULT 100 + nextval('{s}.{x}')
        INSERT INTO {s}.{t} ({k}) VALUES (1)
    """,
    "views": """
        CREATE MACRO {m}({x}) AS {x} * 2
        CREATE VIEW {i} AS SELECT {m}({a}) AS {c} FROM {s}.{t}
        CREATE INCREMENTAL MATERIALIZED VIEW {v} AS SELECT {k}, sum({a}) {a}, sum({b}) {b} FROM {s}.{t} GROUP BY {k}
        UPDATE {s}.{t} SET {b} = 100 WHERE {id} = 4
        FROM {v} WHERE {b} > 0
        REFRESH MATERIALIZED VIEW {v}
        SELECT sum({b}) FROM {s}.{t} GROUP BY {k}
        CREATE TEMP TABLE {x} AS FROM {i} WHERE {c} > 10
        FROM {x}
    """,
    "policies": """
        CREATE ROLE {r}
        GRANT SELECT ({k}, {id}, {a}), UPDATE ({a}) ON {s}.{t} TO {r}
        CREATE POLICY {i} ON {s}.{t} TO {r} USING ({k} = 1) WITH CHECK ({a} < 50)
        ALTER TABLE {s}.{t} ENABLE ROW LEVEL SECURITY
        SET ROLE {r}
        SELECT {id}, {a} FROM {s}.{t}
        42501 SELECT {b} FROM {s}.{t}
        42501 UPDATE {s}.{t} SET {a} = 50
        UPDATE {s}.{t} SET {a} = 40
        RESET ROLE
        SET dialect = 'postgresql'
        SELECT relrowsecurity FROM pg_class WHERE oid = '{s}.{t}'::regclass
    """,
}
"""A statement that begins with a SQLSTATE must fail with it."""


def results(session, script, names):
    found = []
    for line in filter(str.strip, f"{SETUP}{script}SELECT * FROM {{s}}.{{t}}".splitlines()):
        sqlstate, sql = re.fullmatch(r"\s*(\d*)(.*)", line.format(**names)).groups()
        if sqlstate:
            with pytest.raises(Error, check=lambda error, sqlstate=sqlstate: error.sqlstate == sqlstate):
                session.execute(sql)
        else:
            found.append(sorted(session.execute(sql).fetchall()))
    return found


@pytest.mark.parametrize("quote", ['"', pytest.param("", marks=pytest.mark.slow)])
@pytest.mark.parametrize("subject", SCRIPTS)
def test_names_with_other_capitals_work_like_ascii_names(session, subject, quote):
    with Database.open(shards=1) as plain:
        expected = results(plain.session(), SCRIPTS[subject], {key: f"plain_{key}" for key in NAMES})
    assert (
        results(session, SCRIPTS[subject], {key: quote + name + quote for key, name in NAMES.items()})
        == expected
    )
