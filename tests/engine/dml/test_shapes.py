"""A cached shape describes a small write as parsing would, and combined inserts behave like separate ones."""

from __future__ import annotations

from datetime import date, datetime
from decimal import Decimal
from itertools import product
from uuid import UUID

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.dml.shapes import BoundWrite, bound_write, learn_write
from duckraft.engine.dml.targets import write_targets
from duckraft.engine.gateway.gateway import Gateway
from duckraft.engine.parser.statement import Statement
from duckraft.engine.session import Session
from duckraft.engine.types import Parameters


def fill(session: Session) -> None:
    """Create one table with a single-column key, and one with a two-column key."""
    session.execute("CREATE TABLE t (k BIGINT PRIMARY KEY, v VARCHAR, n INT DEFAULT 7) SHARD BY HASH (k)")
    session.execute("CREATE TABLE c (a INT, b VARCHAR, n INT) SHARD BY HASH (a, b)")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


@pytest.fixture
def gateway(database: Database) -> Gateway:
    """Provide the gateway with an empty shape cache."""
    database.gateway.derived.clear()
    return database.gateway


def known(gateway: Gateway, sql: str, parameters: Parameters = None) -> BoundWrite:
    found = bound_write(gateway, sql, parameters)
    assert found is not None
    return found


@pytest.mark.parametrize(
    ("first", "first_values", "then", "values"),
    [
        ("INSERT INTO t VALUES (?, ?, ?)", [1, "a", 2], "INSERT INTO t VALUES (?, ?, ?)", [5, None, 2.5]),
        ("INSERT INTO t VALUES (1, 'a', 1)", None, "INSERT INTO t  VALUES (42, 'it''s', 1);", None),
        ("INSERT INTO t (v, k) VALUES ('a', -1)", None, "INSERT INTO t (v, k) VALUES ('', -3)", None),
        ("INSERT INTO t (k, n) VALUES (7, 7)", None, "INSERT INTO t (k, n) VALUES (7, 8)", None),
        ("INSERT INTO t (k) VALUES ($1), ($1)", [1], "INSERT INTO t (k) VALUES ($1), ($1)", [12]),
        ("INSERT INTO t (k) VALUES ($k)", {"k": 1}, "INSERT INTO t (k) VALUES ($k)", {"k": 9}),
        ("INSERT INTO c VALUES (1, ?, 3)", ["x"], "INSERT INTO c VALUES (4, ?, 3)", ["y"]),
        ("UPDATE t SET n = n + ? WHERE k = ?", [1, 2], "UPDATE t SET n = n + ? WHERE k = ?", [5, "6"]),
        ("UPDATE t SET n = 1 WHERE k = 1", None, "UPDATE t SET n = 3 WHERE k = 3", None),
        ("DELETE FROM c WHERE a = 1 AND b = 'x'", None, "DELETE FROM c WHERE a = 2 AND b = 'y'", None),
        ("DELETE FROM t WHERE k IN (1, 1)", None, "DELETE FROM t WHERE k IN (8, 8)", None),
    ],
)  # fmt: skip
def test_a_cached_shape_agrees_with_parsing(
    database: Database,
    gateway: Gateway,
    first: str,
    first_values: Parameters,
    then: str,
    values: Parameters,
) -> None:
    assert bound_write(gateway, then, values) is None
    learn_write(gateway, first, first_values)
    found = known(gateway, then, values)
    (target,) = write_targets(database.gateway, Statement(then), values)
    assert (found.shard,) == target.shards
    assert found.keys == target.keys
    assert found.shape.table is target.table


@pytest.mark.parametrize(
    ("sql", "parameters"),
    [
        ("SELECT * FROM t WHERE k = 1", None),
        ("INSERT INTO t (k) SELECT 1", None),
        ("INSERT INTO t (k) VALUES (1 + 1)", None),
        ("INSERT INTO t (v) VALUES ('x')", None),
        ("UPDATE t SET k = 2 WHERE k = 1", None),
        ("UPDATE t SET n = 1 WHERE v = 'x'", None),
        ("UPDATE t SET n = (SELECT max(n) FROM t) WHERE k = 1", None),
        ("DELETE FROM t WHERE k = 1.5", None),
        ("DELETE FROM t WHERE k = NULL", None),
        ("INSERT INTO t VALUES (?, ?, ?)", [1, "x"]),
        ("INSERT INTO t VALUES (?, ?, ?)", ["one", "x", 1]),
        ("DELETE FROM nowhere WHERE k = 1", None),
        ("INSERT INTO t VALUES (1, 'x', 1) -- x", None),
    ],
)
def test_other_statements_are_not_cached(gateway: Gateway, sql: str, parameters: Parameters) -> None:
    learn_write(gateway, sql, parameters)
    assert bound_write(gateway, sql, parameters) is None


def test_keys_on_several_shards_are_not_for_the_fast_path(database: Database, gateway: Gateway) -> None:
    sql = "DELETE FROM t WHERE k IN (?, ?)"
    learn_write(gateway, sql, [1, 1])
    table = database.catalog.tables["main", "t"]
    found = {k: table.strategy.shard_of([k]) for k in range(20)}
    for other in range(20):
        together = found[0] == found[other]
        assert (bound_write(gateway, sql, [0, other]) is not None) is together
    assert len(set(found.values())) > 1


def test_ddl_invalidates_a_shape(session: Session, gateway: Gateway) -> None:
    sql = "INSERT INTO t (k) VALUES (?)"
    learn_write(gateway, sql, [1])
    before = known(gateway, sql, [1])
    assert before.shape.is_replayable
    session.execute("ALTER TABLE t ALTER n SET DEFAULT random() * 10")
    assert bound_write(gateway, sql, [1]) is None
    learn_write(gateway, sql, [1])
    after = known(gateway, sql, [1])
    assert not after.shape.is_replayable
    assert not after.shape.is_replayable


def test_constant_inserts_are_the_only_cached_writes_that_can_violate_a_key(
    session: Session, gateway: Gateway
) -> None:
    session.execute("CREATE TABLE child (k BIGINT REFERENCES t (k)) SHARD BY HASH (k) COLOCATE WITH t")
    for sql, is_known in (
        ("INSERT INTO child VALUES (?)", True),
        ("DELETE FROM child WHERE k = ?", True),
        ("INSERT INTO child VALUES (?), (1)", False),
        ("DELETE FROM t WHERE k = ?", False),
    ):
        learn_write(gateway, sql, [1])
        assert (bound_write(gateway, sql, [1]) is not None) == is_known


@pytest.mark.parametrize(
    ("sql", "replayable"),
    [
        ("INSERT INTO t VALUES (?, 'x', 1)", True),
        ("INSERT INTO t (k) VALUES (?)", True),
        ("INSERT INTO t VALUES (?, 'x', random())", False),
        ("INSERT INTO t (k, v) VALUES (?, current_date)", True),
        ("UPDATE t SET n = n + 1, v = lower(v) WHERE k = ?", True),
        ("UPDATE t SET n = DEFAULT WHERE k = ?", True),
        ("UPDATE t SET v = now() WHERE k = ?", True),
        ("UPDATE t SET v = (SELECT 1) WHERE k = ?", False),
        ("DELETE FROM t WHERE k = ? AND (n > 1 OR v IS NULL)", True),
    ],
)
def test_replayable(gateway: Gateway, sql: str, replayable: bool) -> None:
    learn_write(gateway, sql, [1])
    assert known(gateway, sql, [1]).shape.is_replayable is replayable


@pytest.mark.parametrize(
    ("sql", "tag", "returning"),
    [
        ("INSERT INTO t (k) VALUES (?)", "INSERT 0", False),
        ("INSERT INTO t (k) VALUES (?) RETURNING n", "INSERT 0", True),
        ("UPDATE t SET n = 1 WHERE k = ? RETURNING *", "UPDATE", True),
        ("DELETE FROM t WHERE k = ?", "DELETE", False),
    ],
)
def test_a_shape_records_its_command_tag_and_returning(
    gateway: Gateway, sql: str, tag: str, returning: bool
) -> None:
    learn_write(gateway, sql, [1])
    shape = known(gateway, sql, [1]).shape
    assert (shape.tag, shape.returning) == (tag, returning)


TYPES = (
    "VARCHAR",
    "BIT",
    "INTEGER",
    "DOUBLE",
    "DECIMAL(9, 3)",
    "BOOLEAN",
    "TIMESTAMP",
    "UUID",
    "BLOB",
    "INTEGER[]",
    "HUGEINT",
)
VALUES = (
    *(None, True, 1, 0, 2**40, 2**70, 1.5, 2.0, Decimal("1.5"), Decimal("22.250"), "abc", "1", "1.50", b"1"),
    *(date(2020, 1, 2), datetime(2020, 1, 2, 3, 4, 5), UUID(int=7), [1, 2], "[3]"),
)  # fmt: skip
LITERALS = ("NULL", "true", "1", "5000000000", "1.5", "22.250", "'abc'", "'1'", "DATE '2020-01-02'", "[1, 2]")


@pytest.mark.slow
@pytest.mark.parametrize("kind", TYPES)
def test_duckdb_casts_each_row_of_a_values_list_as_if_it_were_alone(kind: str) -> None:
    """If DuckDB first unified the types of all rows, as in a query, 1 and true would not become '1' and 'true'."""
    connection = duckdb.connect()
    connection.execute(f"CREATE TABLE t (v {kind})")

    def stored(rows: list[str], values: list[object]) -> list[object] | None:
        """Return the inserted values as text."""
        connection.execute("DELETE FROM t")
        try:
            connection.execute(f"INSERT INTO t VALUES {', '.join(rows)}", values)
        except duckdb.Error:
            return None
        return [value for (value,) in connection.execute("SELECT v::VARCHAR FROM t").fetchall()]

    by_parameter: list[tuple[str, list[object]]] = [("(?)", [value]) for value in VALUES]
    by_literal: list[tuple[str, list[object]]] = [(f"({text})", []) for text in LITERALS]
    compared = 0
    for rows in (by_parameter, by_literal):
        alone = [(row, values, stored([row], values)) for row, values in rows]
        for (row, values, found), (other, others, also_found) in product(alone, alone):
            if found is not None and also_found is not None:
                assert stored([row, other], [*values, *others]) == found + also_found
                compared += 1
    assert compared > 4
