"""Real clusters are archived, lost, and restored onto other nodes."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.errors import Error
from duckraft.engine.types import Row
from duckraft.engine.wal.log_clock import now_us
from duckraft.shell.cluster.local import find_node
from tests.shell.support import environment
from tests.support import zygote
from tests.support.waiting import until

from . import moments
from .moments import with_files
from .processes import WAIT_TIMEOUT_S, Cluster, Node, NodeConfig

SETTING = "SELECT value FROM duckraft.cluster_settings WHERE name = 'cluster_name'"


def cluster_in(folder: Path, size: int, source: Path | None = None) -> Cluster:
    def program(place: NodeConfig) -> Sequence[str]:
        return [*with_files(place), *(() if source is None else ("--from", str(source)))]

    folder.mkdir()
    return Cluster(folder, size, program, failure_timeout="10s" if source is None else None)


def run(*arguments: str) -> None:
    command = [sys.executable, "-m", "duckraft.shell", *arguments]
    zygote.run(command, check=True, env=environment(), timeout=WAIT_TIMEOUT_S)


def groups_of(node: Node) -> list[Row]:
    return node.ask(
        "SELECT group_name, list_sort(nodes), list_sort(present_nodes) FROM duckraft.groups ORDER BY 1"
    )


def test_point_in_time_recovery_after_a_failover_during_an_archive_outage(tmp_path: Path) -> None:
    assert moments.run(tmp_path, moments.Settings(6, pause_s=1.0), print) == []


def test_groups_are_restored_to_a_consistent_snapshot_on_other_nodes(tmp_path: Path) -> None:
    archive, restored = tmp_path / "archive", tmp_path / "restored"
    with cluster_in(tmp_path / "old", 1) as old:
        node = old["n1"]
        node.ask("CREATE REPLICATION GROUP east ON NODES (n1)")
        node.ask(f"SET GLOBAL archive = '{archive}'")
        node.ask("CREATE REPLICATION GROUP west ON NODES (n1)")
        node.ask("SET CLUSTER cluster_name = 'then'")
        node.ask("CREATE TABLE t (id INTEGER PRIMARY KEY) SHARD BY HASH (id) ON GROUPS (east, west)")
        node.ask("INSERT INTO t FROM range(100)")
        node.ask("BACKUP")
        then = datetime.now(UTC)
        node.ask("SET CLUSTER cluster_name = 'later'")
        before_us = now_us()
        node.ask("DELETE FROM t WHERE id = 7")

        def has_the_last_commit() -> bool:
            """One group and the metadata group are idle, and must report that so that the other can be restored."""
            return (
                min({one.group: one.until_us for one in duckraft.list_backups(archive)}.values()) > before_us
            )

        until(has_the_last_commit)
        assert old.bugs() == []
    assert duckraft.restore(archive, restored, to=then).groups == ("east", "west")
    with cluster_in(tmp_path / "new", 2, restored) as new:
        shutil.rmtree(restored)
        node = new["n2"]
        until(lambda: groups_of(node) == [("east", ["n1"], ["n1"]), ("west", ["n2"], ["n2"])])
        node.ask("INSERT INTO t FROM range(100, 110)")
        assert (node.ask("SELECT count(*) FROM t"), node.ask(SETTING), new.bugs()) == (
            [(110,)],
            [("then",)],
            [],
        )


def test_distributed_tables_are_restored(tmp_path: Path) -> None:
    views = [
        "FROM t ORDER BY id",
        "FROM kinds ORDER BY id",
        "SELECT sql, comment FROM duckdb_tables() UNION ALL SELECT sql, comment FROM duckdb_indexes() ORDER BY 1",
        "SELECT table_name, shard, holds, rows FROM duckraft.shards ORDER BY ALL",
    ]
    with cluster_in(tmp_path / "cluster", 1) as cluster:
        ask = cluster["n1"].ask
        for sql in (
            "CREATE REPLICATION GROUP east ON NODES (n1)",
            "CREATE REPLICATION GROUP west ON NODES (n1)",
            f"SET GLOBAL archive = '{tmp_path / 'archive'}'",
            "CREATE SEQUENCE ids",
            "CREATE TABLE kinds (id INT PRIMARY KEY, v VARIANT) REFERENCE REPLICATION SYNC ON GROUPS (east, west)",
            "CREATE TABLE t (id INT PRIMARY KEY DEFAULT nextval('ids'), u INT UNIQUE, kind INT REFERENCES kinds,"
            " CONSTRAINT small CHECK (u < 999)) ON GROUPS (east)",
            "CREATE INDEX by_kind ON t (kind)",
            "COMMENT ON TABLE t IS 'mine'",
            "INSERT INTO kinds VALUES (1, 7)",
            "ALTER TABLE t ON GROUPS (east, west) REVERSIBLE FOR '0'",
            "INSERT INTO t (u, kind) SELECT range, 1 FROM range(100)",
        ):
            ask(sql)
        with duckraft.connect(cluster["n1"].place.url) as connection:
            connection.execute("BEGIN; DELETE FROM t WHERE u >= 40; PREPARE TRANSACTION 'x'")
        then = datetime.now(UTC)
        ask("COMMIT PREPARED 'x'")
        assert ask(f"RESTORE TABLE t AS OF '{then}' AS copy")[0][:2] == ("copy", 100)
        ask("DROP TABLE copy")
        before = list(map(ask, views))
        for sql in ("CREATE TABLE mark (i INT)", "DROP TABLE mark", "DROP TABLE t, kinds"):
            ask(sql)
        ((position, *_),) = ask("SHOW COMMITS OF mark LIMIT 1")
        for name in ("kinds", "t"):
            ask(f"RESTORE TABLE {name} BEFORE POSITION {position}")
        assert list(map(ask, views)) == before
        for values, why in (("1, 1", "unique"), ("500, 2", "foreign key"), ("999, 1", "CHECK")):
            with pytest.raises(Error, match=why):
                ask(f"INSERT INTO t (u, kind) VALUES ({values})")
        ask("ALTER TABLE t DROP CONSTRAINT small")
        ask("INSERT INTO t (u) VALUES (999)")
        ask("DROP TABLE t, kinds")
        for group in ("west", "east"):
            ask(f"DROP REPLICATION GROUP {group}")
            ask(f"RESTORE TABLE t BEFORE POSITION {position}")
            assert ask(views[0]) == before[0]
            ask("DROP TABLE t")
        assert cluster.bugs() == []


def test_a_group_that_cannot_archive_shows_in_the_status_and_in_a_restore(tmp_path: Path) -> None:
    archive = tmp_path / "archive"
    with cluster_in(tmp_path / "old", 1) as cluster:
        node = cluster["n1"]
        node.ask("CREATE REPLICATION GROUP east ON NODES (n1)")
        node.ask("CREATE TABLE t (id INTEGER PRIMARY KEY) SHARD BY HASH (id) ON GROUPS (east)")
        node.ask(f"SET GLOBAL archive = '{archive}'")
        assert node.ask("SELECT error FROM duckraft.archive") == [(None,)]
        (groups,) = archive.glob("*/groups")
        groups.rename(tmp_path / "away")
        node.ask("INSERT INTO t VALUES (1)")
        until(lambda: 'the group "east"' in (node.ask("SELECT error FROM duckraft.archive")[0][0] or ""))
        with pytest.raises(Error, match='does not have the group "east"'):
            duckraft.restore(archive, tmp_path / "restored")
        assert not (tmp_path / "restored").exists()


def test_the_command_line_restores_users_grants_alerts_and_settings(tmp_path: Path) -> None:
    archive, restored, new = (str(tmp_path / name) for name in ("archive", "restored", "new"))
    with cluster_in(tmp_path / "old", 1) as old:
        for sql in (
            f"SET GLOBAL archive = '{archive}'",
            "SET CLUSTER cluster_name = 'shop'",
            "CREATE TABLE t AS FROM range(3)",
            "CREATE ALERT many WHEN (SELECT count(*) FROM t) > 5",
            "CREATE USER ada PASSWORD 'ada' SUPERUSER",
        ):
            old["n1"].ask(sql)
        with duckraft.connect(f"duckraft://ada:ada@{old['n1'].place.lines}?sslmode=disable") as ada:
            ada.execute("CREATE USER bob PASSWORD 'bob'; GRANT SELECT ON t TO bob; BACKUP")
    run("restore", archive, restored)
    try:
        run("cluster", "up", new, "--nodes", "2", "--from", restored)
        (address,) = find_node(Path(new), "n2").settings["lines"]
        with duckraft.connect(f"duckraft://bob:bob@{address}?sslmode=disable") as bob:
            assert bob.execute("SELECT count(*) FROM t").fetchall() == [(3,)]
            with pytest.raises(Error, match="permission denied"):
                bob.execute("DELETE FROM t")
        with duckraft.connect(f"duckraft://ada:ada@{address}?sslmode=disable") as ada:
            assert ada.execute(SETTING).fetchall() == [("shop",)]
            assert ada.execute("SELECT count(*) FROM duckraft.alerts WHERE name = 'many'").fetchall() == [
                (1,)
            ]
            with pytest.raises(Error, match="has no archive"):
                ada.execute("BACKUP")
    finally:
        run("cluster", "stop", "--dir", new)
