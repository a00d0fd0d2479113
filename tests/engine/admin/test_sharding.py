"""`db.sharding` creates tables with every strategy, and locates their rows."""

from __future__ import annotations

import dataclasses
from datetime import date
from decimal import Decimal

import pytest

import duckraft
from duckraft.engine.admin import sharding
from duckraft.engine.admin.strategies import (
    ConsistentHash,
    Directory,
    Evenly,
    Hash,
    Range,
    Reference,
    Strategy,
)
from duckraft.engine.database import Database
from duckraft.engine.errors import (
    NoShardError,
    NotSupportedError,
)
from duckraft.engine.session import Session
from tests.engine.admin.support import COLUMNS, sqlstate_of


@pytest.mark.slow
@pytest.mark.parametrize(
    ("strategy", "kind", "shards"),
    [
        (Hash(key="k", shards=5), "hash", 5),
        (Hash(key=["k", "day"]), "hash", 3),
        (ConsistentHash(key="k"), "consistent hash", 3),
        (Range(key="day", bounds=[date(2026, 1, 1), date(2026, 2, 1)]), "range", 3),
        (Range(key=["country", "k"], bounds=[("d", 10), ("x", 20)], maxvalue=False), "range", 2),
        (Directory(key="country", shards={0: ["de", "at"], 1: ["it's"]}, default=2), "directory", 3),
        (Evenly(shards=2), "spread", 2),
        (Reference(), "reference", 1),
        (None, "spread", 3),
    ],
    ids=repr,
)
def test_a_table_is_created_with_each_strategy(
    database: Database, session: Session, strategy: Strategy | None, kind: str, shards: int
) -> None:
    made = database.sharding.create_table("t", COLUMNS, strategy)
    assert (made.strategy, made.shards, made.rows) == (kind, shards, 0)
    assert [column.name for column in made.columns] == list(COLUMNS)
    assert session.execute("SELECT strategy, shards, clause FROM duckraft.tables").fetchall() == [
        (kind, shards, made.clause)
    ]
    assert len(made.placements) == shards


def test_names_keys_and_colocation_are_as_given(database: Database, session: Session) -> None:
    session.execute("CREATE SCHEMA sales")
    orders = database.sharding.create_table(
        ("sales", "Odd.name"), {"a b": "BIGINT", "c": "VARCHAR NOT NULL"}, Hash("a b"), primary_key=["a b"]
    )
    assert (orders.schema, orders.name, orders.primary_key, orders.key) == (
        "sales",
        "Odd.name",
        ("a b",),
        ("a b",),
    )
    lines = database.sharding.create_table(
        "lines", {"x": "BIGINT", "y": "INTEGER"}, Hash("x"), colocate_with=("sales", "Odd.name")
    )
    assert lines.colocated_with == ("Odd.name",)
    again = database.sharding.create_table("lines", {"x": "BIGINT"}, if_not_exists=True)
    assert again == lines
    database.sharding.drop_table("lines")
    database.sharding.drop_table("lines", if_exists=True)
    assert sqlstate_of(lambda: database.sharding.table("lines")) == "42P01"


@pytest.mark.slow
def test_tables_and_shards_match_the_system_tables(database: Database, session: Session) -> None:
    database.sharding.create_table("t", COLUMNS, Hash("k"))
    database.sharding.create_table("r", COLUMNS, Reference())
    session.execute("INSERT INTO t SELECT range, '2026-01-01', 'de' FROM range(100)")
    assert [dataclasses.astuple(one) for one in database.sharding.shards()] == session.execute(
        "FROM duckraft.shards"
    ).fetchall()
    assert [(one.name, one.rows) for one in database.sharding.tables()] == [("r", 0), ("t", 100)]
    assert sum(shard.rows for shard in database.sharding.shards("t")) == 100
    assert [field.name for field in dataclasses.fields(sharding.ShardInfo)] == [
        column.name for column in session.execute("FROM duckraft.shards").columns
    ]


@pytest.mark.slow
@pytest.mark.parametrize("key", [0, 1, 42, "17", None, Decimal(5)])
def test_the_shard_of_a_key_is_where_its_row_goes(database: Database, session: Session, key: object) -> None:
    database.sharding.create_table("t", COLUMNS, Hash("k", shards=7))
    session.execute("INSERT INTO t (k) VALUES (?)", [key])
    (where,) = [shard for shard in database.sharding.shards("t") if shard.rows]
    assert database.sharding.shard_for("t", key) == sharding.Placement(*dataclasses.astuple(where)[:7])
    literal = "NULL" if key is None else f"'{key}'"
    (shown,) = session.execute(f"SHOW SHARD OF t FOR VALUES ({literal})").fetchall()
    assert shown[:4] == dataclasses.astuple(where)[:4]
    assert shown[4:] == (where.database_shard, where.file, where.node)


def test_the_shard_of_a_key_is_reported_for_every_keyed_strategy(database: Database) -> None:
    shards = database.sharding
    shards.create_table("r", COLUMNS, Range("day", [date(2026, 1, 1)], maxvalue=False))
    shards.create_table("d", COLUMNS, Directory("country", {0: ["de"], 1: ["at"]}))
    shards.create_table("two", COLUMNS, Hash(["k", "country"]))
    shards.create_table("ref", COLUMNS, Reference())
    shards.create_table("e", COLUMNS, Evenly())
    assert shards.shard_for("r", "2025-12-31").shard == 0
    assert shards.shard_for("d", "at").shard == 1
    assert shards.shard_for("ref", 1).database_shard is None
    assert shards.shard_for("two", (1, "de")).shard in range(3)
    with pytest.raises(NoShardError):
        shards.shard_for("r", date(2026, 1, 1))
    with pytest.raises(NotSupportedError):
        shards.shard_for("e", 1)
    assert sqlstate_of(lambda: shards.shard_for("two", 1)) == "42P17"
    assert sqlstate_of(lambda: shards.shard_for("r", "no day")) == "22007"
    assert sqlstate_of(lambda: shards.shard_for("nosuch", 1)) == "42P01"
    assert sqlstate_of(lambda: shards.shard_for("not a name", 1)) == "42601"


def test_the_admin_apis_are_available_on_a_connection() -> None:
    with duckraft.connect(shards=2) as connection:
        made = connection.database.sharding.create_table("t", {"k": "INTEGER"}, duckraft.Hash("k"))
        assert made.shards == 2
