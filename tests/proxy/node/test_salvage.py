"""A cluster whose Raft logs cannot be replayed is salvaged from its nodes' directories."""

from __future__ import annotations

import fcntl
import os
import shutil
import signal
from contextlib import closing
from dataclasses import replace

import pytest

from duckraft.engine.backup.salvage.directories import read_raft_log
from duckraft.engine.cluster.replication import records
from duckraft.engine.consensus.coordination.outline import Outline
from duckraft.engine.consensus.raft.disk_log import DiskLog
from duckraft.engine.consensus.raft.messages import EntryKind
from duckraft.engine.errors import OperationalError
from duckraft.engine.retry import until
from duckraft.engine.storage import operations
from duckraft.proxy.node.directory import read_node_file
from duckraft.proxy.node.salvage import salvage
from tests.engine.backup.salvage.support import without_rows
from tests.faults.cluster.deployments import wait_for_groups
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Cluster, node

pytestmark = pytest.mark.slow


def damage(member, table):
    """Rewrite a stopped member's Raft log without the files of rows that were written to a table."""

    def damaged(entry):
        if entry.kind is not EntryKind.COMMAND or not (record := records.decode(entry.data)).operations:
            return entry
        parts = {
            number: body
            and operations.encode(
                [without_rows(each) if table in each.sql else each for each in operations.decode(body)]
            )
            for number, body in record.operations.items()
        }
        (data,) = records.encode(replace(record, operations=parts), record.time_us)
        return replace(entry, data=data)

    me, journal = read_node_file(member)[0], member / "database/journal"
    old = read_raft_log(journal, me.cluster, me.number, member)
    shutil.rmtree(journal)
    with closing(DiskLog.open(journal, cluster=me.cluster, server=me.number, first=old.snapshot)) as new:
        new.save(old.hard_state, None, list(map(damaged, old.entries)), sync=True)


def crash(each):
    """Kill a node with its group's process, and wait until that has released its directory."""
    for process in each.group_processes():
        os.kill(process, signal.SIGKILL)
    each.kill()
    for file in each.place.folder.glob("groups/*/LOCK"):
        with file.open() as lock:
            fcntl.flock(lock, fcntl.LOCK_SH)


def test_all_groups_are_salvaged_and_a_distributed_transaction_is_omitted_in_each(tmp_path):
    old, copy, new = (tmp_path / name for name in ("old", "copy", "new"))
    old.mkdir()
    with Cluster(old, 2, failure_timeout="5s") as cluster:
        ask = cluster["n1"].ask
        ask("CREATE REPLICATION GROUP east ON NODES (n1)")
        ask("CREATE REPLICATION GROUP west ON NODES (n2)")
        wait_for_groups(cluster)
        spread = "SHARD BY HASH (k) ON GROUPS (east, west)"
        tables = {"at_home": "", "bad_in_east": spread, "bad_in_west": spread}
        for name, clause in tables.items():
            ask(f"CREATE TABLE {name} (k INT, v VARIANT) {clause}")
        ask("CREATE INCREMENTAL MATERIALIZED VIEW total AS SELECT sum(k) AS total FROM bad_in_east")
        for name in tables:
            ask(f"INSERT INTO {name} SELECT range, range FROM range(10, 30)")
            ask(f"INSERT INTO {name} (k) VALUES (1), (2), (3), (4)")
        ask("REFRESH MATERIALIZED VIEW total")
        for name, table in (("n1", "bad_in_east"), ("n2", "bad_in_west")):
            crash(cluster[name])
            damage(old / name, "at_home")
            damage(*old.glob(f"{name}/groups/*"), table)
        for each in cluster.nodes.values():
            each.start()
        assert until(lambda: "duckraft salvage" in cluster["n1"].place.log.read_text(), WAIT_TIMEOUT_S)
        for each in cluster.nodes.values():
            crash(each)

    with pytest.raises(OperationalError, match='replica of the group "west"'):
        salvage([old / "n1"], copy)
    report = salvage([old], copy)
    omitted = [record.database for record in report.records if record.outcome == "omitted"]
    assert omitted == ["", "east", "east", "west", "west"]
    assert "failure_timeout" in Outline.in_directory(copy).settings

    new.mkdir()
    with Cluster(new, 1, lambda place: [*node(place), "--from", str(copy)]) as cluster:
        ask = cluster["n1"].ask
        for name in tables:
            assert ask(f"SELECT k FROM {name} ORDER BY k") == [(1,), (2,), (3,), (4,)]
        assert ask("FROM total") == [(10,)]
        ask("REFRESH MATERIALIZED VIEW total")
        assert ask("FROM total") == [(10,)]
