"""A statement that needs a group without a primary reports the unavailable shards."""

from __future__ import annotations

from typing import Any

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import OperationalError
from duckraft.engine.session import Session
from tests.engine.cluster.distributed.in_process import InProcess

OF_T, OF_R = "shard 1 of t (64 of 192 hash parts)", "shard 0 of r ([MINVALUE, 10))"


@pytest.fixture
def without_west(home: Database, session: Session, monkeypatch: pytest.MonkeyPatch) -> Session:
    session.execute("CREATE TABLE r (id BIGINT) SHARD BY RANGE (id) ((10), MAXVALUE) ON GROUPS (west, east)")
    session.execute("CREATE VIEW both_tables AS FROM t JOIN r USING (id)")
    open_session = InProcess.open_session

    def refusing(groups: InProcess, group: str, *rest: Any) -> Any:
        if group == "west":
            raise OperationalError('the group "west" has no primary at the moment', sqlstate="57P03")
        return open_session(groups, group, *rest)

    monkeypatch.setattr(InProcess, "open_session", refusing)
    return home.session()


@pytest.mark.slow
def test_the_tables_and_shards_that_are_needed_are_named(without_west: Session) -> None:
    for sql, shards in (
        ("SELECT count(*) FROM t", OF_T),
        ("INSERT INTO r VALUES (1)", OF_R),
        ("CREATE TABLE copied AS FROM r", OF_R),
        ("FROM both_tables", f"{OF_T}, {OF_R}"),
    ):
        with pytest.raises(OperationalError, match='"west"') as caught:
            without_west.execute(sql).fetchall()
        assert caught.value.detail == f"The group stores {shards}."
    assert without_west.execute("FROM r WHERE id = 20").fetchall() == []
