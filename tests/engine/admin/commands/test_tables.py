"""CHECK TABLE finds the violations that are planted in the shards, and no others."""

from __future__ import annotations

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.gateway.shards.names import shard_table
from tests.engine.gateway.support import create_legacy_table, error_of, rows
from tests.support.configurations.groups import with_groups

pytestmark = pytest.mark.sql


def fill(session):
    for sql in (
        "CREATE TABLE users (id INT PRIMARY KEY, email VARCHAR UNIQUE, nick VARCHAR) SHARD BY HASH (id)",
        "CREATE UNIQUE INDEX nicks ON users (lower(nick)) WHERE id > 0",
        "CREATE TABLE orders (id INT, owner INT REFERENCES users (id)) SHARD BY HASH (id)",
        "INSERT INTO users SELECT i, 'u' || i, 'N' || i FROM range(20) t(i)",
        "INSERT INTO users VALUES (20, NULL, NULL), (21, NULL, NULL), (-1, 'U1', 'n1')",
        "INSERT INTO orders SELECT i, nullif(i % 5, 0) FROM range(30) t(i)",
    ):
        session.execute(sql).close()


@pytest.fixture
def shop(database_with):
    return database_with(fill)


def on_every_shard(database, name, sql):
    """Run a statement on each shard of a table, bypassing duckraft's checks, and return the number of shards."""
    count = 0
    for one in with_groups(database):
        table = one.catalog.table("main", name)
        for shard in range(len(table.placements)) if table else ():
            with (
                one.gateway.flushed_connection() as connection,
                one.gateway.versions.changing(table.shard_numbers),
            ):
                duck.execute(connection, sql.format(shard_table(table, shard)))
            count += 1
    return count


def violated(session, name):
    return [(row[2], *row[5:]) for row in rows(session, f"CHECK TABLE {name}") if row[4] != "ok"]


def test_it_lists_the_keys_of_a_table_and_those_that_reference_it(shop):
    session = shop.session()
    *keys, maps = rows(session, "CHECK TABLE users")
    assert maps == ("main", "users", None, "KEY MAP", "ok", 0, None)
    assert sorted(keys) == [
        ("main", "orders", "orders_owner_fkey", "FOREIGN KEY", "ok", 0, None),
        ("main", "users", "nicks", "UNIQUE INDEX", "ok", 0, None),
        ("main", "users", "users_email_key", "UNIQUE", "ok", 0, None),
        ("main", "users", "users_pkey", "PRIMARY KEY", "ok", 0, None),
    ]
    assert [row[2] for row in rows(session, "check table memory.main.ORDERS")] == ["orders_owner_fkey"]


def test_it_finds_a_key_that_several_shards_have(shop):
    session = shop.session()
    shards = on_every_shard(shop, "users", "INSERT INTO {} VALUES (100, NULL, NULL)")
    assert violated(session, "users") == [("users_pkey", shards, "(id)=(100)")]


def test_it_finds_duplicates_of_unique_columns_and_expressions(shop):
    session = shop.session()
    on_every_shard(shop, "users", "UPDATE {} SET email = 'u3', nick = 'n5' WHERE id IN (7, 8)")
    (nicks, emails) = sorted(one for one in violated(session, "users") if one[0])
    assert emails == ("users_email_key", 3, "(email)=(u3)")
    assert nicks == ("nicks", 3, "(lower(nick))=(n5)")


def test_it_finds_a_row_that_a_key_map_lacks_and_drops_that_map(session, database):
    session.execute("CREATE TABLE t (id INT PRIMARY KEY)")
    for start in (0, 100):  # The second batch extends the maps over the first.
        session.execute(f"INSERT INTO t FROM range({start}, {start + 100})")
        rows(session, "SELECT max(rowid) FROM t")  # This flushes.
    on_every_shard(database, "t", "UPDATE {} SET id = -1 WHERE id = 7")
    assert violated(session, "t") == [(None, 1, None)]
    assert violated(session, "t") == []


def test_it_finds_orphans_from_both_ends(shop):
    session = shop.session()
    on_every_shard(shop, "users", "DELETE FROM {} WHERE id = 2")
    assert (
        violated(session, "users") == violated(session, "orders") == [("orders_owner_fkey", 6, "(owner)=(2)")]
    )


def test_it_sees_what_the_transaction_has_deferred(session):
    session.execute(
        "CREATE TABLE seats (id INT, place INT UNIQUE DEFERRABLE INITIALLY DEFERRED) SHARD BY HASH (id)"
    )
    session.execute("BEGIN")
    session.execute("INSERT INTO seats VALUES (1, 1), (2, 1)")
    assert violated(session, "seats") == [("seats_place_key", 2, "(place)=(1)")]
    session.execute("ROLLBACK")
    assert violated(session, "seats") == []


def test_values_that_only_look_alike_are_no_duplicates(session):
    session.execute(
        "CREATE TABLE pairs (id INT, a VARCHAR COLLATE NOCASE, b VARCHAR, UNIQUE (a, b)) SHARD BY HASH (id)"
    )
    session.execute("INSERT INTO pairs VALUES (1, 'x, y', 'z'), (2, 'x', 'y, z'), (3, 'X', 'y, z')")
    assert [row[4] for row in rows(session, "CHECK TABLE pairs") if row[3] != "KEY MAP"] == ["ok"]
    assert violated(session, "pairs") == []


def test_it_follows_the_search_path(session):
    session.execute("CREATE SCHEMA shop")
    session.execute('CREATE TABLE shop."a b" ("the id" INT PRIMARY KEY) REFERENCE')
    session.execute("SET search_path = 'shop'")
    assert rows(session, 'CHECK TABLE "a b"')[0] == ("shop", "a b", "a b_pkey", "PRIMARY KEY", "ok", 0, None)


def test_it_accepts_only_tables(session):
    session.execute("CREATE TEMP VIEW seen AS SELECT 1 AS id")
    assert [error_of(session, f"CHECK TABLE {name}").sqlstate for name in ("seen", "nosuch", "")] == [
        *("42P01", "42P01", "42601")
    ]


@pytest.mark.internals
def test_it_needs_select_on_both_ends_of_a_foreign_key(shop):
    session = shop.session()
    session.execute("CREATE USER bob")
    session.execute("GRANT SELECT ON orders TO bob")
    with shop.session(Client(user="bob", protocol="postgres")) as bob:
        assert error_of(bob, "CHECK TABLE orders").sqlstate == "42501"
        session.execute("GRANT SELECT ON users TO bob")
        assert [row[4] for row in rows(bob, "CHECK TABLE users")] == ["ok"] * 5


@pytest.mark.internals
@pytest.mark.usefixtures("legacy")
def test_it_covers_the_keys_that_duckdb_enforces(session):
    session.execute("CREATE TABLE kinds (id INT PRIMARY KEY, name VARCHAR) REFERENCE")
    session.execute("CREATE UNIQUE INDEX names ON kinds (upper(name))")
    create_legacy_table(session, "CREATE TABLE things (kind INT REFERENCES kinds (id)) REFERENCE")
    assert [row[2:5] for row in rows(session, "CHECK TABLE kinds")] == [
        ("kinds_pkey", "PRIMARY KEY", "ok"),
        ("names", "UNIQUE INDEX", "ok"),
        ("things_kind_fkey", "FOREIGN KEY", "ok"),
    ]


def test_a_temporary_table_does_not_shadow_the_checked_table(session):
    session.execute("CREATE TABLE kept (id INT PRIMARY KEY) SHARD BY HASH (id)")
    session.execute("CREATE TEMP TABLE kept AS SELECT 1 AS id FROM range(2)")
    assert [row[4] for row in rows(session, "CHECK TABLE memory.main.kept")] == ["ok"] * 2
