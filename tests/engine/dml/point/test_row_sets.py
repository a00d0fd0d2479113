"""Queries of a few primary keys are answered from the row cache, at a consistent snapshot."""

from __future__ import annotations

from decimal import Decimal
from unittest.mock import patch

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.errors import Error
from duckraft.engine.storage import extent_cache, row_cache
from duckraft.engine.storage.memtable import Memtable

ANSWERS = {
    "SELECT id FROM t WHERE id IN (?, ?, 3, 3, 99) ORDER BY id DESC": [(6,), (3,), (1,)],
    "SELECT DISTINCT name FROM t WHERE id BETWEEN ? AND ? ORDER BY name LIMIT 2": [("n0",), ("n1",)],
    "SELECT count(*), count(price), sum(n), sum(price), max(name) FROM t WHERE id BETWEEN ? AND ?": [
        (6, 5, 60, Decimal("9.50"), "n2")
    ],
    "SELECT id FROM t WHERE id BETWEEN $1 AND $2 ORDER BY id LIMIT 2 OFFSET $1": [(2,), (3,)],
    "SELECT count(*) FROM t WHERE id BETWEEN ? AND ? LIMIT 0": [],
    "SELECT t.* FROM t WHERE t.id = ? LIMIT ?": [(1, 10, "n1", Decimal("0.50"))],
    "SELECT x.id FROM t AS x WHERE (x.id = $2 AND 1 = 1) LIMIT $2 OFFSET $1": [],
    "SELECT count(*), min(n) FROM t WHERE id BETWEEN ? AND ? AND n < 0": [(0, None)],
}
TOTAL = "SELECT sum(n) FROM t WHERE id BETWEEN ? AND ?"


@pytest.fixture
def filled(session, monkeypatch):
    monkeypatch.setattr(row_cache, "_MAPPED_MISSES", 0)
    monkeypatch.setattr(extent_cache, "QUERY_COST", 10**12)
    session.execute("CREATE TABLE t (id INT PRIMARY KEY, n INT, name VARCHAR, price DECIMAL(6, 2))")
    session.execute("INSERT INTO t SELECT range, 10, 'n' || range % 3, nullif(range, 2) / 2 FROM range(20)")
    session.context.gateway.transactions.flush_memtables()
    for store in session.context.gateway.transactions.stores.values():
        monkeypatch.setattr(store.extents, "on_due", store.extents.fill)
    return session


def repeat(session, sql, parameters):
    return [session.execute(sql, parameters) for _ in range(3)][-1]


@pytest.mark.parametrize("sql", ANSWERS)
def test_a_repeated_query_does_not_call_duckdb(filled, sql):
    columns = filled.execute(sql, [1, 6]).columns
    repeat(filled, sql, [1, 6]).close()
    with patch.object(duck, "execute", side_effect=AssertionError):
        result = filled.execute(sql, [1, 6])
        assert (result.fetchall(), list(result.columns)) == (ANSWERS[sql], list(columns))


def test_wide_empty_and_null_ranges_and_null_sort_keys_are_left_to_duckdb(filled):
    for bounds, total in (([0, 10**6], 200), ([5, 4], None), ([None, 4], None)):
        assert repeat(filled, TOTAL, bounds).fetchall() == [(total,)]
    ordered = "SELECT id FROM t WHERE id BETWEEN ? AND ? ORDER BY price DESC"
    assert repeat(filled, ordered, [1, 3]).fetchall() == [(3,), (1,), (2,)]


@pytest.mark.parametrize("clause", ["LIMIT", "OFFSET"])
def test_any_limit_or_offset_means_what_it_does_in_duckdb(filled, clause):
    def outcome(count):
        try:
            return repeat(filled, f"SELECT id FROM t WHERE id = 1 {clause} ?", [count]).fetchall()
        except Error as error:
            return error.sqlstate

    counts = [1, 0, None, -1, 1 << 40, "1", "x", 0.6, True]
    found = list(map(outcome, counts))
    filled.execute("SET fast_path = off")
    assert found == list(map(outcome, counts))


def test_a_transaction_sees_its_own_writes(filled):
    repeat(filled, TOTAL, [0, 9]).close()
    repeat(filled, "DELETE FROM t WHERE id = ?", [99])
    filled.execute("BEGIN")
    filled.execute("DELETE FROM t WHERE id = ?", [4])
    assert filled.execute(TOTAL, [0, 9]).fetchall() == [(90,)]


def test_a_commit_between_two_keys_is_seen_whole(database, filled):
    add, get, other = "UPDATE t SET n = n + ? WHERE id = ?", Memtable.get, database.session()
    repeat(other, add, [0, 0])
    repeat(filled, TOTAL, [0, 9]).close()
    transfers = [[("BEGIN",), (add, [-5, 0]), (add, [5, 9]), ("COMMIT",)]]

    def after_a_transfer(memtable, layout, key):
        for statement in transfers.pop() if key == (5,) and transfers else ():
            other.execute(*statement)
        return get(memtable, layout, key)

    with patch.object(Memtable, "get", after_a_transfer):
        assert filled.execute(TOTAL, [0, 9]).fetchall() == [(100,)]
    assert not transfers
