"""The processes of a node together keep to its memory limit."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.monitoring.host import memory
from duckraft.proxy.node.memory_share import MemoryShare


def test_the_share_follows_the_number_of_processes() -> None:
    processes = [2]
    with Database.open(shards=1, threads=1, memory_limit="600MiB") as database, database.session() as session:
        share = MemoryShare(database.gateway, lambda: processes[-1])
        limits = []
        for count in (2, 3, 1):
            processes.append(count)
            share.adjust()
            limits += session.execute("SELECT current_setting('memory_limit')").fetchall()
    assert limits == [("300.0 MiB",), ("200.0 MiB",), ("600.0 MiB",)]


def test_the_default_leaves_each_process_room_beside_duckdb(monkeypatch) -> None:
    monkeypatch.setattr(memory, "total_memory_bytes", lambda: 4_350_000_000)
    with Database.open(shards=1, threads=1) as database, database.session() as session:
        budget = database.gateway.transactions.memory
        assert budget.limit_bytes == pytest.approx(3e9, rel=0.04)
        for sql in ("SET memory_limit = '1GB'", "RESET memory_limit"):
            session.execute(sql)
        MemoryShare(database.gateway, lambda: 3)
        assert budget.limit_bytes == pytest.approx(825e6, rel=0.01)
