"""The processes of a node together keep to its memory limit."""

from __future__ import annotations

from duckraft.engine.database import Database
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
