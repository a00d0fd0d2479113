"""A value derived from a catalog is cached exactly as long as that catalog is current."""

from duckraft.engine.database import Database
from duckraft.engine.gateway import catalog_cache
from duckraft.engine.gateway.catalog_cache import ShapePart, per_catalog_version, per_table, while_unchanged


def test_a_value_is_computed_again_after_ddl_and_grants_but_not_after_writes():
    by_version = per_catalog_version(lambda _: object())
    by_tables = while_unchanged(lambda gateway: gateway.catalog.tables)(lambda _: object())
    with Database.open() as database, Database.open() as other, database.session() as session:
        assert by_version(database.gateway) is not by_version(other.gateway)
        for sql, kept in (
            ("CREATE TABLE t (k INT PRIMARY KEY)", [False, False]),
            ("INSERT INTO t VALUES (1)", [True, True]),
            ("CREATE ROLE r", [False, True]),
            ("GRANT SELECT ON t TO r", [False, True]),
        ):
            before = {one: one(database.gateway) for one in (by_version, by_tables)}
            session.execute(sql)
            assert [one(database.gateway) is value for one, value in before.items()] == kept, sql


def test_a_table_from_before_ddl_does_not_answer_for_the_current_one():
    names = per_table(per_catalog_version)(lambda _, table: [column.name for column in table.columns])
    with Database.open(shards=1) as database, database.session() as session:
        session.execute("CREATE TABLE t (k INT)")
        gateway, old = database.gateway, database.catalog.table("main", "t")
        session.execute("ALTER TABLE t ADD v INT")
        new = database.catalog.table("main", "t")
        assert (names(gateway, old), names(gateway, new)) == (["k"], ["k", "v"])
        assert names(gateway, new) is names(gateway, new)


def test_a_part_is_found_by_shape_unless_it_was_made_for_an_older_catalog():
    part, other = ShapePart(), ShapePart()
    with Database.open() as database, database.session() as session:
        gateway, version = database.gateway, database.catalog.version
        part.keep(gateway, "SELECT 1, 'a'", "known", version)
        assert part.find(gateway, "SELECT 22,  'b';") == ("known", ("22", "'b'"))
        assert part.find(gateway, "SELECT 'a', 1") is other.find(gateway, "SELECT 1, 'a'") is None
        session.execute("CREATE TABLE t (k INT)")
        part.keep(gateway, "SELECT 1, 'a'", "late", version)
        assert part.find(gateway, "SELECT 1, 'a'") is None


def test_the_shape_cache_is_bounded(monkeypatch):
    monkeypatch.setattr(catalog_cache, "SHAPES_MAX", 2)
    part = ShapePart()
    with Database.open() as database:
        database.gateway.derived.clear()
        for name in "abc":
            assert part.cached(database.gateway, f"SELECT {name}", name.upper) == name.upper()
        assert [bool(part.find(database.gateway, f"SELECT {name}")) for name in "abc"] == [False, True, True]
