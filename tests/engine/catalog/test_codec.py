"""The catalog is encoded as JSON without loss, and validated when decoded."""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any

import pytest

from duckraft.engine.access.privileges import Privilege, TablePrivilege
from duckraft.engine.access.roles import RELATION, Access, Role
from duckraft.engine.access.verifiers import Verifier
from duckraft.engine.catalog.alert_rules import AlertRule, AlertRules, Level
from duckraft.engine.catalog.codec import MalformedCatalogError, catalog_from_json, catalog_to_json
from duckraft.engine.catalog.model import Catalog
from duckraft.engine.catalog.objects import (
    REFERENCE_SHARD,
    Comment,
    Definition,
    DistributedDdl,
    DistributedTable,
    PendingChange,
    Sequence,
    Shard,
    Stray,
    Table,
    TableState,
)
from duckraft.engine.catalog.resharding import Layout, Resharding, RetainedShard, Shadow, Stage, Task
from duckraft.engine.sharding import (
    ConsistentHashStrategy,
    DirectoryStrategy,
    HashStrategy,
    KeyColumn,
    RangeStrategy,
    ReferenceStrategy,
    SpreadStrategy,
    Strategy,
)
from duckraft.engine.types import Column

STRATEGIES: list[Strategy] = [
    HashStrategy((KeyColumn("id", "BIGINT"), KeyColumn("Größe", "VARCHAR")), 3),
    ConsistentHashStrategy((KeyColumn("id", "UUID"),), 3),
    RangeStrategy(
        (KeyColumn("at", "DATE"), KeyColumn("price", "DECIMAL(10,2)")),
        ((date(2026, 1, 1), Decimal("1.50")), (date(2026, 2, 1), Decimal("0.10"))),
        True,
    ),
    RangeStrategy((KeyColumn("x", "DOUBLE"),), ((-1.5,), (float("inf"),)), False),
    DirectoryStrategy((KeyColumn("country", "VARCHAR"),), 3, (("de", 0), (None, 2), ("at", 0)), 1),
    SpreadStrategy(3),
    ReferenceStrategy(),
]


def table_of(strategy: Strategy, name: str = "T", state: TableState = TableState.READY) -> Table:
    columns = tuple(
        Column(column.name, column.type, "varchar(5)" if column.type == "VARCHAR" else "")
        for column in strategy.key
    )
    placements = tuple(range(strategy.shard_count))
    return Table(
        "Main", name, (*columns, Column("note", "VARCHAR")), ("note",), strategy, placements, state, 7
    )


def access() -> Access:
    """Return roles with every field set."""
    until = datetime(2030, 1, 2, 3, 4, 5, tzinfo=UTC)
    ada = Role("ada", Verifier.of("x", 1, b"salt"), True, True, 3, until, frozenset({"staff"}))
    staff = Role("staff", system=frozenset({Privilege.OPERATE, Privilege.MANAGE_USERS}))
    table = (RELATION, "main", "t0")
    known = Access().with_role(staff).with_role(ada).with_owner(table, "ada")
    return known.with_grant(table, "PUBLIC", [TablePrivilege.SELECT, TablePrivilege.INSERT])


def alerts() -> AlertRules:
    """Return alert rules with every field set."""
    rule = AlertRule("Lag", "lag > 5", 30_000, Level.ERROR, "{value} s behind", "ada")
    rules = AlertRules(dropped=frozenset({"disk_full"}), webhook="https://alerts.example/")
    return rules.with_rule(rule).with_silence("lag", 1_800_000_000)


def full() -> Catalog:
    """Return a catalog with every field set."""
    catalog = Catalog(
        "4f1c", 3, 4, (Shard(REFERENCE_SHARD, None), Shard(0, "shards/0000.duckdb", "elsewhere"))
    )
    for number, strategy in enumerate(STRATEGIES):
        catalog = catalog.with_table(table_of(strategy, f"T{number}"))
    catalog = catalog.with_table(table_of(SpreadStrategy(2), "half_made", TableState.CREATING))
    catalog = catalog.with_sequence(Sequence("main", "S", "CREATE SEQUENCE S", -7, ("main", "t0")))
    catalog = catalog.with_comment(Comment("COLUMN", "main", "V", "x", "what it's for"))
    catalog = replace(catalog, pending=PendingChange(9, ((0, ("ALTER …", "DROP …")), (REFERENCE_SHARD, ()))))
    catalog = catalog.with_access(access()).with_alerts(alerts())
    change = DistributedDdl("ALTER …", "ALTER … back", is_undone=True)
    catalog = catalog.with_distributed(
        DistributedTable(table_of(SpreadStrategy(2), "spread"), ("a", "b"), ("CREATE …",), change)
    )
    catalog = catalog.with_strays([Stray("a", "main", "half_made")])
    return catalog.with_definition(
        Definition("view", "Main", "V", 'CREATE VIEW V AS\nSELECT \'…\0"\' AS "x"')
    )


def test_a_catalog_round_trips() -> None:
    text = json.dumps(catalog_to_json(full()), allow_nan=False)
    assert catalog_from_json(json.loads(text)) == full()


@pytest.mark.parametrize("number", range(len(STRATEGIES)))
def test_a_strategy_round_trips_exactly(number: int) -> None:
    table = table_of(STRATEGIES[number])
    back = catalog_from_json(catalog_to_json(Catalog("4f1c", 1, 4).with_table(table)))
    found = back.tables["main", "t"].strategy
    assert found.clause() == table.strategy.clause()
    assert found.to_json() == table.strategy.to_json()


def test_an_empty_catalog_round_trips() -> None:
    assert catalog_from_json(catalog_to_json(Catalog("4f1c", 0, 1))) == Catalog("4f1c", 0, 1)


def test_definitions_keep_their_order() -> None:
    catalog = Catalog("4f1c", 0, 1)
    for name in ("b", "c", "a"):
        catalog = catalog.with_definition(Definition("view", "main", name, name))
    assert [each.name for each in catalog_from_json(catalog_to_json(catalog)).definitions] == ["b", "c", "a"]


def value_paths(value: Any, path: tuple[Any, ...] = ()) -> list[tuple[Any, ...]]:
    """Return the path of every nested JSON value, except inside strategies, which have their own tests."""
    found = [path] if path else []
    if isinstance(value, dict) and path[-1:] != ("strategy",):
        return found + [place for name, inner in value.items() for place in value_paths(inner, (*path, name))]
    if isinstance(value, list):
        return found + [
            place for index, inner in enumerate(value) for place in value_paths(inner, (*path, index))
        ]
    return found


WHOLE = catalog_to_json(full())
SINCE_FORMAT_2 = {"sequences", "comments", "pending", "access", "alerts", "grouped", "strays"}


@pytest.mark.parametrize("wrong", [None, True, -1.5, {}, [None]], ids=str)
def test_a_value_of_the_wrong_type_anywhere_is_refused(wrong: Any) -> None:
    believed = []
    for path in value_paths(WHOLE):
        value = json.loads(json.dumps(WHOLE))
        inner = value
        for step in path[:-1]:
            inner = inner[step]
        inner[path[-1]] = wrong
        with suppress(MalformedCatalogError):
            catalog_from_json(value)
            believed.append(path)
    may_be_none = [
        ("shards", 0, "file"),
        ("shards", 1, "file"),
        ("sequences", 0, "reserved"),
        ("sequences", 0, "owner"),
        ("pending",),
        ("access", "roles", 0, "verifier"),
        ("access", "roles", 0, "connection_limit"),
        ("access", "roles", 0, "valid_until"),
        ("access", "roles", 1, "verifier"),
        ("access", "roles", 1, "connection_limit"),
        ("access", "roles", 1, "valid_until"),
    ]
    truths = [("access", "roles", number, name) for number in (0, 1) for name in ("login", "superuser")]
    truths += [("grouped", 0, "change", "is_undone"), ("grouped", 0, "is_free")]
    assert believed == (may_be_none if wrong is None else truths if wrong is True else [])


@pytest.mark.parametrize("name", sorted(WHOLE.keys() - SINCE_FORMAT_2))
def test_a_field_that_is_missing_is_named(name: str) -> None:
    with pytest.raises(MalformedCatalogError, match=f'"{name}"'):
        catalog_from_json({key: value for key, value in WHOLE.items() if key != name})


def test_a_format_1_catalog_has_no_later_features() -> None:
    of_format_1 = {name: value for name, value in WHOLE.items() if name not in SINCE_FORMAT_2}
    catalog = catalog_from_json(of_format_1)
    without = replace(full(), sequences=(), comments=(), pending=None, access=Access(), alerts=AlertRules())
    without = replace(without, grouped={}, strays=frozenset())
    assert catalog == without


def moving() -> Catalog:
    table = replace(table_of(STRATEGIES[2]), layout=3, is_pinned=True)
    layout = Layout((table,), ("a", "b", "a"), 2, is_bare=True)
    task = Task(
        1, (table.key,), "SHARD BY …", layout, 60.0, 1.5, Stage.SWITCHING, kept=(RetainedShard(0, 1, True),)
    )
    shadow = Shadow(1, (table.key,), (table,), 4, is_closed=True, switch=2)
    return Catalog("4f1c", 1, 4).with_table(table).with_resharding(Resharding((task,), (shadow,), 3, 4, 1, 2))


def test_tasks_and_shadow_tables_round_trip() -> None:
    back = catalog_from_json(json.loads(json.dumps(catalog_to_json(moving()))))
    assert (back, back.resharding.closed) == (moving(), {("main", "t")})


@pytest.mark.parametrize("wrong", [None, {}, [None]], ids=str)
def test_a_task_with_a_value_of_the_wrong_type_is_refused(wrong: Any) -> None:
    for path in value_paths(catalog_to_json(moving())["resharding"], ("resharding",)):
        inner = value = catalog_to_json(moving())
        for step in path[:-1]:
            inner = inner[step]
        inner[path[-1]] = wrong
        with pytest.raises(MalformedCatalogError):
            catalog_from_json(value)


@pytest.mark.parametrize("owner", [["main"], ["main", "t", "u"]])
def test_an_owner_is_a_schema_and_a_name(owner: list[str]) -> None:
    value = json.loads(json.dumps(WHOLE))
    value["sequences"][0]["owner"] = owner
    with pytest.raises(MalformedCatalogError, match='owner of sequence "S"'):
        catalog_from_json(value)


@pytest.mark.parametrize("value", [None, [], 1, "catalog"])
def test_a_non_object_value_is_rejected(value: Any) -> None:
    with pytest.raises(MalformedCatalogError, match="expected an object"):
        catalog_from_json(value)


@pytest.mark.parametrize(
    ("field", "wrong", "message"),
    [
        ("state", "melting", "state of table"),
        ("strategy", {"kind": "astrology", "key": []}, "astrology"),
        ("strategy", {"kind": "hash", "key": [["id", "BIGINT"]], "shards": 0}, "strategy of table"),
    ],
)
def test_an_unknown_state_or_strategy_names_the_table(field: str, wrong: Any, message: str) -> None:
    value = catalog_to_json(Catalog("4f1c", 1, 4).with_table(table_of(SpreadStrategy(2), "sales")))
    value["tables"][0][field] = wrong
    with pytest.raises(MalformedCatalogError, match=message) as caught:
        catalog_from_json(value)
    assert '"sales"' in str(caught.value)
