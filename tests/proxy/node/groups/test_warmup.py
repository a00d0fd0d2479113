"""Warming up a group's process has no visible effect on the group."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.proxy.node.groups.warmup import warm_up


@pytest.mark.slow
@pytest.mark.parametrize("allows_files", [True, False])
def test_warmup_leaves_the_group_database_unchanged(*, allows_files: bool) -> None:
    with Database.open(None, shards=2) as database, database.session() as session:
        session.execute("CREATE TABLE t AS SELECT 7 AS id")
        version = database.catalog.version
        warm_up(database, allows_files=allows_files)
        assert database.catalog.version == version
        assert session.execute("FROM t").fetchall() == [(7,)]
