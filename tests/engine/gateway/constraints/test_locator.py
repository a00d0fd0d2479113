"""Key maps record which shards may have a value, so new values need no scan and a lookup reads one shard."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.constraints import locator
from duckraft.engine.gateway.constraints.finder import Finder
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

LOOK_UP = "SELECT id FROM u WHERE email = ?"


@pytest.fixture(autouse=True)
def table(session: Session) -> None:
    session.execute("CREATE TABLE u (id INT PRIMARY KEY, email VARCHAR UNIQUE)")
    session.execute("INSERT INTO u SELECT i, 'é' || i FROM range(2000) AS r(i)")


def looked_up(session: Session, email: str) -> tuple[list[tuple[object, ...]], int]:
    """Return a query's rows and the number of shards that it read."""
    found = rows(session, LOOK_UP, [email])
    return found, len(session.context.execution.shards)


def test_a_lookup_goes_to_one_shard(session: Session) -> None:
    session.execute("CHECKPOINT")
    assert [looked_up(session, f"é{i}") for i in range(6)] == [([(i,)], 1) for i in range(6)]
    assert looked_up(session, "nobody") == ([], 1)
    assert rows(session, "EXPLAIN FROM u WHERE email = 'é7'")[0][0].startswith("Route")
    session.execute("BEGIN")
    session.execute("INSERT INTO u VALUES (-1, 'own')")
    assert looked_up(session, "own")[0] == [(-1,)]


@pytest.mark.slow
def test_a_value_is_found_wherever_it_has_gone(session: Session) -> None:
    looked_up(session, "é1")
    for number in range(-1, -5, -1):
        session.execute("UPDATE u SET id = ? WHERE email = 'é1'", [number])
        assert looked_up(session, "é1")[0] == [(number,)]
    session.execute("UPDATE u SET id = id + 1")
    assert looked_up(session, "é9") == ([(10,)], 1)


def test_a_lookup_is_retried_if_its_value_moves_concurrently(
    database: Database, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    looked_up(session, "é1")
    table, locate = database.catalog.table("main", "u"), locator.locate
    elsewhere = next(
        -i for i in range(1, 9) if table.strategy.shard_of((-i,)) != table.strategy.shard_of((1,))
    )

    def moving(*arguments: object) -> locator.Located | None:
        located = locate(*arguments)
        monkeypatch.undo()
        database.session().execute(f"UPDATE u SET id = {elsewhere} WHERE id = 1")
        return located

    monkeypatch.setattr(locator, "locate", moving)
    assert looked_up(session, "é1")[0] == [(elsewhere,)]


@pytest.mark.slow
def test_a_snapshot_finds_values_deleted_before_the_map_was_built(
    database: Database, session: Session
) -> None:
    looked_up(session, "é1")
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    rows(session, "SELECT count(*) FROM u")
    other = database.session()
    other.execute("UPDATE u SET email = 'x' || email")
    looked_up(other, "é1")
    assert [looked_up(session, f"é{i}")[0] for i in range(4)] == [[(i,)] for i in range(4)]


@pytest.mark.slow
def test_new_values_cost_no_scan(session: Session, monkeypatch: pytest.MonkeyPatch) -> None:
    session.execute("INSERT INTO u VALUES (?, ?)", [2000, "first"])
    with monkeypatch.context() as patch:
        patch.delattr(Finder, "rows")
        for number in range(2001, 2030):
            session.execute("INSERT INTO u VALUES (?, ?)", [number, f"n{number}"])
    for email in ("first", "n2029", "é5"):
        assert error_of(session, "INSERT INTO u VALUES (?, ?)", [3000, email]).sqlstate == "23505"


@pytest.mark.slow
def test_a_new_map_includes_uncommitted_values(database: Database, session: Session) -> None:
    session.execute("BEGIN")
    session.execute("INSERT INTO u VALUES (-1, 'late')")
    other = database.session()
    assert looked_up(other, "late")[0] == []
    session.execute("COMMIT")
    assert error_of(other, "INSERT INTO u VALUES (-2, 'late')").sqlstate == "23505"


@pytest.mark.slow
def test_loads_update_the_map(session: Session) -> None:
    load = "INSERT INTO u SELECT i, 'é' || (i - {}) FROM range({}, {} + 1100) AS r(i)"
    for first in (2000, 4000, 6000):
        session.execute(load.format(0, first, first))
    assert looked_up(session, "é4001") == ([(4001,)], 1)
    assert error_of(session, load.format(901, 8000, 8000)).message.startswith('Duplicate key "email: é7099"')


def test_a_table_with_a_column_named_rowid_is_scanned(session: Session) -> None:
    session.execute("ALTER TABLE u ADD COLUMN rowid INT")
    assert looked_up(session, "é1") == ([(1,)], 3)
    assert error_of(session, "INSERT INTO u (id, email) VALUES (-1, 'é1')").sqlstate == "23505"
