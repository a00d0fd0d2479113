"""The curated queries match plain DuckDB when several nodes scan for each.

All joins, and a sample of the other statements, run on a node that is not the primary.
"""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from tests.engine.cluster.replication.helper_nodes import FakeReadCluster
from tests.engine.cluster.replication.in_process import Members

from .corpus import load_plain, load_sharded, statements, themes
from .harness import connect_plain, run_plain

SHARE = 8
MISMATCHES_SHOWN = 8


@pytest.mark.slow
def test_multi_node_queries_match_duckdb(tmp_path: Path) -> None:
    with closing(connect_plain()) as plain, Members(tmp_path, count=2, shards=3) as members:
        load_plain(plain)
        load_sharded("mixed", 3, members.primary().database).session.close()
        replica = next(one for one in members.running.values() if not one.replica.is_primary)
        replica.caught_up()
        helping = FakeReadCluster(members, replica)
        sharded = load_sharded("mixed", 3, replica.database, is_there=True)
        found = [
            str(mismatch)
            for theme in themes()
            for number, statement in enumerate(statements(theme))
            if theme == "joins" or number % SHARE == 0
            if (mismatch := sharded.compare(statement, run_plain(plain, statement), "nodes")) is not None
        ]
        sharded.session.close()
    shown = "\n".join(found[:MISMATCHES_SHOWN])
    assert not found, f"{len(found)} mismatches\n{shown}"
    assert len(helping.asked) > 100
