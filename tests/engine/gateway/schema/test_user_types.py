"""Distributed tables can have columns of user-defined types."""

from __future__ import annotations

from tests.engine.cluster.distributed.both import opened

COLUMNS = (
    "(id INTEGER PRIMARY KEY, mood mood DEFAULT 'ok'::mood CHECK (mood <> 'gone'), many other.size[],"
    ' pair STRUCT(mood mood, fits MAP("MOOD", other.size)), CONSTRAINT mood CHECK (id > 0))'
)


def test_user_types_resolve_to_their_current_definition() -> None:
    with opened("east", "west") as both:

        def define(sql: str) -> None:
            both.session.execute(sql)
            both.plain.execute(sql)

        define("CREATE SCHEMA other")
        define("CREATE TYPE mood AS ENUM ('sad', 'ok', 'gone')")
        define("CREATE TYPE other.size AS ENUM ('s', 'm')")
        both.create("t", COLUMNS, "ON GROUPS (east, west)")
        for key in (1, 2, 3):
            both.change(
                f"INSERT INTO t VALUES ({key}, 'sad'::mood, ['m'], {{mood: 'ok', fits: MAP {{'ok': 's'}}}})"
            )
        both.change("INSERT INTO t (id) SELECT range FROM range(4, 9)")
        define("ALTER TABLE t ADD COLUMN size other.size DEFAULT 'm'")
        both.change("UPDATE t SET size = CAST('s' AS other.size) WHERE mood = 'ok'::mood")
        both.check("SELECT * FROM t ORDER BY mood, id")
        both.check(
            "SELECT mood AS mood, count(*) FROM t WHERE mood < TRY_CAST(? AS mood) GROUP BY mood", ["ok"]
        )
        both.check("SELECT column_name, column_type FROM (DESCRIBE t)")
        define("CREATE TYPE place AS ENUM ('a', 'b')")
        both.check("SELECT enum_code('b'::place) FROM t WHERE id = 1")
        define("CREATE OR REPLACE TYPE place AS ENUM ('b', 'a')")
        both.check("SELECT enum_code('b'::place) FROM t WHERE id = 1")
        define("ALTER TABLE t ADD COLUMN here VARCHAR DEFAULT 'a'")
        define("ALTER TABLE t ALTER here SET DATA TYPE place")
        both.check("SELECT enum_code(here) FROM t")
