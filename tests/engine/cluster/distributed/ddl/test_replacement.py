"""CREATE OR REPLACE TABLE works when the old or the new table is distributed."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from typing import Any

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.executor.remote.group_sessions import GroupSessions
from tests.engine.cluster.distributed.both import Both, opened

HERE, BOTH, WEST = "", "SHARD BY HASH (id) ON GROUPS (east, west)", "REFERENCE ON GROUPS (west)"
OLD, NEW = [(i,) for i in range(10)], [(i, "new") for i in range(10, 20)]
QUERY = "SELECT id + 10 AS id, 'new' AS s FROM t"


class NodeCrash(BaseException):
    """This simulates a crash of the node that runs the statement."""


@pytest.fixture
def both() -> Iterator[Both]:
    with opened("east", "west") as found:
        yield found


def rows(both: Both) -> list[Any]:
    return both.session.execute("FROM t ORDER BY id").fetchall()


def check_nothing_is_left(both: Both) -> None:
    catalog = both.home.catalog
    one = catalog.grouped.get(("main", "t"))
    assert not catalog.strays
    assert len(catalog.tables) == (one is None)
    for name, group in both.groups.items():
        expected = {"t"} if one is not None and name in one.groups else set()
        assert {table.name for table in group.catalog.ready_tables()} - {"group_decisions"} == expected


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    ("old", "new"), [(HERE, BOTH), (BOTH, HERE), (BOTH, BOTH), (BOTH, WEST), (WEST, BOTH)]
)
def test_a_table_is_replaced_by_its_own_rows_or_stays_whole(both: Both, old: str, new: str) -> None:
    run = both.session.execute
    run(f"CREATE OR REPLACE TABLE t {old} AS SELECT i AS id FROM range(10) r(i)")
    run("CREATE VIEW v AS SELECT max(id) FROM t")
    with pytest.raises(Error, match="too far"):
        run(f"CREATE OR REPLACE TABLE t {new} AS SELECT if(i < 5, i, error('too far')) id FROM range(9) r(i)")
    assert rows(both) == OLD
    check_nothing_is_left(both)
    assert run(f"CREATE OR REPLACE TABLE t {new} AS {QUERY}").tag == "SELECT 10"
    check_nothing_is_left(both)
    assert (("main", "t") in both.home.catalog.grouped) == (new != HERE)
    assert rows(both) == NEW
    assert run("FROM v").fetchall() == [(19,)]
    run(f"CREATE OR REPLACE TABLE t (id INTEGER PRIMARY KEY, d INTEGER DEFAULT 4) {old}")
    run("INSERT INTO t (id) VALUES (1)")
    assert rows(both) == [(1, 4)]
    check_nothing_is_left(both)


@pytest.mark.slow
def test_a_crash_at_any_step_leaves_the_old_or_the_new_table(
    both: Both, monkeypatch: pytest.MonkeyPatch
) -> None:
    submit, left, seen = GroupSessions.submit, [-1], []

    def dying(self: GroupSessions, group: str, request: Any, *more: Any, **named: Any) -> Any:
        if request.sql.startswith(('CREATE TABLE "', "INSERT", "DROP", "ALTER")):
            left[0] -= 1
            if left[0] == 0:
                raise NodeCrash
        return submit(self, group, request, *more, **named)

    monkeypatch.setattr(GroupSessions, "submit", dying)
    for step in count(1):
        if not seen or seen[-1] == NEW:
            both.session.execute(f"CREATE OR REPLACE TABLE t {BOTH} AS SELECT i AS id FROM range(10) r(i)")
        left[0] = step
        try:
            with both.home.session() as session:
                session.execute(f"CREATE OR REPLACE TABLE t {BOTH} AS {QUERY}")
        except NodeCrash:
            seen.append(rows(both))
        else:
            break
    assert seen == [OLD] * 6 + [NEW] * 4
    check_nothing_is_left(both)
