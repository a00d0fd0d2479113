"""Directories written by commit 9e6dc85 open intact, and support the current formats.

database.tar.xz    embedded: definitions of all kinds, and changes that only the logs have
node.tar.xz        the only node of a cluster, ended as by a crash
groups.tar.xz      of commit ee4b7c0d: a table over two groups, whose catalog has format 8
keys.tar.xz        of commit 5afba04b: format 9, with foreign keys that DuckDB keeps and such of reference tables
triggers.tar.xz    of commit ae007986: format 10, with a trigger, a key over shards, and entries without times
logs.tar.xz        per-shard logs after crashes: see `tests/engine/transactions/test_wal_migration.py`
prepared.tar.xz    of commit 89c60f1c, crashed: a checkpointed prepared load in `home`, and a commit over two groups
                   that `east` has decided and that is still prepared in the WAL of `west`
indexes.tar.xz     of commit 4ef8a8df, crashed: DuckDB's keys and indexes, and upserts that only the WAL has
partitions.tar.xz  of commit 4ef8a8df: two pickled partitions, one with its file of rows and one at a server
views.tar.xz       of commit 4ef8a8df: an incremental view with the former layout of its state table
names.tar.xz       of commit d5df641a: privileges, options and a prepared transaction on names with capitals like Ä
unreplayable.tar.xz  of commit 49722d13, which cannot open or restore it: see `tests/shell/test_salvage.py`
sources.tar.xz     of commit 49722d13: see `test_sources.py`
"""

from __future__ import annotations

import json
import pickle
import shutil
import tarfile
from decimal import Decimal
from pathlib import Path

import pytest

import duckraft
from duckraft.engine.catalog.store import (
    FORMAT,
    FORMAT_WITH_ARCHIVE,
    FORMAT_WITH_BARE_SHARDS,
    FORMAT_WITH_GROUPS,
    FORMAT_WITH_KEYS,
    FORMAT_WITH_PREPARED,
    FORMAT_WITH_TASKS,
)
from duckraft.engine.cluster.distributed.transactions.commit_driver import resolve_abandoned
from duckraft.engine.database import Database
from duckraft.engine.session import Session
from duckraft.engine.views.storage import stored_tables
from duckraft.proxy.client.reach import Reach
from duckraft.proxy.client.target import Target
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.gateway.support import error_of, rows
from tests.engine.views.model import assert_current
from tests.faults.cluster.processes import Cluster
from tests.support.waiting import until


def unpack(name: str, folder: Path) -> None:
    with tarfile.open(Path(__file__).with_name(f"{name}.tar.xz")) as packed:
        packed.extractall(folder)


def format_of(database: Path) -> int:
    return int(json.loads((database / "catalog.json").read_text())["format"])


def check(session: Session) -> None:
    """Assert that everything that the script created is present."""

    def rows(sql: str) -> list[tuple[object, ...]]:
        return session.execute(sql).fetchall()

    assert rows("SELECT count(*), sum(paid) FROM person") == [(20, Decimal("44.50"))]
    assert rows("SELECT id, name, mood FROM person WHERE name IN ('changed', 'new') ORDER BY id") == [
        (3, "changed", "sad"),
        (105, "new", None),
    ]
    assert rows(
        "SELECT count(*), min(tags) FROM person WHERE id = 4 OR since <> '2026-01-01 00:00:00+00'"
    ) == [(0, None)]
    assert rows("SELECT count(*) FROM happy") == [(9,)]
    assert rows("SELECT code, twice(length(name)) FROM place ORDER BY code") == [
        ("at", 14),
        ("de", 14),
        ("fr", 12),
    ]
    assert rows("SELECT n FROM event WHERE day = '2026-01-01'") == [(2,)]
    assert rows("SELECT index_name FROM duckdb_indexes()") == [("by_name",)]


@pytest.mark.slow
def test_a_database_opens_intact_and_upgrades_its_format_only_when_a_feature_needs_it(tmp_path: Path) -> None:
    unpack("database", tmp_path)
    folder = tmp_path / "database"
    with Database.open(folder) as database, database.session() as session:
        check(session)
        assert session.execute("SELECT nextval('numbers') > 5").fetchall() == [(True,)]
    assert format_of(folder) == FORMAT
    with Database.open(folder) as database, database.session() as session:
        session.execute("BEGIN")
        session.execute("UPDATE person SET paid = paid + 1 WHERE id < 9")
        session.execute("PREPARE TRANSACTION 'later'")
    assert format_of(folder) == FORMAT_WITH_PREPARED
    with Database.open(folder) as database, Database.open() as group, database.session() as session:
        check(session)
        session.execute("ROLLBACK PREPARED 'later'")
        database.gateway.groups = InProcess({"east": group})
        session.execute("CREATE TABLE far (a INTEGER) ON GROUPS (east)")
        check(session)
    assert format_of(folder) == FORMAT_WITH_GROUPS
    with Database.open(folder) as database, database.session() as session:
        check(session)


@pytest.mark.slow
@pytest.mark.timed
def test_a_node_restarts_with_its_data(tmp_path: Path) -> None:
    unpack("node", tmp_path)
    with Cluster(tmp_path, 1) as cluster:
        node = cluster["n1"]
        assert node.ask("SELECT count(*), sum(paid) FROM person") == [(20, Decimal("47.50"))]
        assert node.ask("SELECT name FROM person WHERE id = 3") == [("changed",)]
        assert node.ask("SELECT * FROM place") == [("de", "Germany")]
        node.ask("INSERT INTO person VALUES (20, 'new', 1)")
        assert node.ask("SELECT count(*) FROM person") == [(21,)]
        assert cluster.bugs() == []


@pytest.mark.slow
def test_a_distributed_table_opens_and_moves(tmp_path: Path) -> None:
    unpack("groups", tmp_path)
    with Database.open(tmp_path / "east") as east, Database.open(tmp_path / "west") as west:
        with Database.open(tmp_path / "home") as home:
            home.gateway.groups = InProcess({"east": east, "west": west})
            assert format_of(tmp_path / "home") == FORMAT_WITH_GROUPS
            assert home.catalog.grouped["main", "t"].table.is_pinned
            home.session().execute("MERGE SHARDS 0, 1 OF t")
        assert east.session().execute("SELECT count(*), max(s) FROM t").fetchall() == [(100, "x99")]
    assert format_of(tmp_path / "home") == FORMAT_WITH_TASKS


def test_foreign_keys_of_format_9_are_enforced_and_can_be_recreated(tmp_path: Path) -> None:
    unpack("keys", tmp_path)
    with Database.open(tmp_path / "keys") as database, database.session() as session:
        for sql in ("INSERT INTO pet VALUES (77, 'x')", "DELETE FROM owner", "INSERT INTO ship VALUES ('X')"):
            assert error_of(session, sql).sqlstate == "23503"
        session.execute("DELETE FROM port WHERE code = 'HEL'")
        assert rows(session, "FROM ship") == [("RIX",)]
        assert format_of(tmp_path / "keys") == FORMAT_WITH_TASKS
        session.execute("ALTER TABLE pet DROP CONSTRAINT pet_owner_fkey")
        session.execute("ALTER TABLE pet ADD FOREIGN KEY (owner) REFERENCES owner ON DELETE CASCADE")
    assert format_of(tmp_path / "keys") == FORMAT_WITH_KEYS
    with Database.open(tmp_path / "keys") as database, database.session() as session:
        session.execute("DELETE FROM owner WHERE id = 1")
        assert rows(session, "FROM pet") == [(2, "b")]


@pytest.mark.slow
def test_a_database_of_format_10_is_archived_and_restored(tmp_path: Path) -> None:
    unpack("triggers", tmp_path)
    with Database.open(tmp_path / "triggers") as database, database.session() as session:
        assert format_of(tmp_path / "triggers") == FORMAT_WITH_KEYS
        database.backups.configure(str(tmp_path / "archive"))
        assert format_of(tmp_path / "triggers") == FORMAT_WITH_ARCHIVE
        session.execute("INSERT INTO t VALUES (5, 'e')")
    duckraft.restore(tmp_path / "archive", tmp_path / "restored")
    with Database.open(tmp_path / "restored") as database, database.session() as session:
        assert rows(session, "SELECT count(*), (SELECT count(*) FROM seen) FROM t") == [(5, 3)]
        assert error_of(session, "INSERT INTO t VALUES (6, 'a')").sqlstate == "23505"


@pytest.mark.slow
def test_prepared_transactions_of_head_version_1_keep_their_locks_and_commit(tmp_path: Path) -> None:
    unpack("prepared", tmp_path)
    with (
        Database.open(tmp_path / "east") as east,
        Database.open(tmp_path / "west") as west,
        Database.open(tmp_path / "home") as home,
    ):
        home.gateway.groups = InProcess({"east": east, "west": west})
        session = home.session()
        assert resolve_abandoned(session.context.nodes.in_groups(), "west", older_than_s=0) == 1
        assert rows(session, "SELECT count(*), sum(v) FROM t") == [(200, 300)]
        assert rows(session, "FROM local") == []
        session.execute("SET lock_timeout = '1ms'")
        assert error_of(session, "DELETE FROM local").sqlstate == "55P03"
        assert error_of(session, "ALTER TABLE local ADD n INTEGER").sqlstate == "55P03"
        session.execute("COMMIT PREPARED 'load'")
        assert rows(session, "SELECT s, count(*) FROM local GROUP BY s") == [("xy", 1000)]


@pytest.mark.slow
def test_upserts_are_replayed_on_duckdbs_indexes_and_survive_a_rewrite(tmp_path: Path) -> None:
    unpack("indexes", tmp_path)
    for statement, expected in [("SELECT 1", FORMAT), ("REWRITE", FORMAT_WITH_BARE_SHARDS)]:
        with Database.open(tmp_path / "indexes") as database, database.session() as session:
            session.execute(statement)
            crashed = shutil.copytree(tmp_path / "indexes", tmp_path / str(expected))
        assert format_of(crashed) == expected
        with Database.open(crashed) as database, database.session() as session:
            assert rows(session, "SELECT count(*), sum(n) FROM item") == [(15, 20)]
            assert rows(session, "FROM kind ORDER BY id") == [(1, "uno"), (2, "two")]
            assert rows(session, "SELECT index_name FROM duckdb_indexes() ORDER BY 1") == [
                ("by_n",),
                ("by_name",),
            ]
            assert error_of(session, "INSERT INTO item VALUES (3, 0)").violated.constraint == "item_id"
            assert error_of(session, "INSERT INTO kind VALUES (3, 'UNO')").sqlstate == "23505"


def test_pickled_partitions_are_read(tmp_path, monkeypatch):
    unpack("partitions", tmp_path)
    monkeypatch.chdir(tmp_path)
    in_file, at_server = pickle.loads(Path("partitions/pickled").read_bytes())
    assert in_file.to_arrow_table().to_pydict() == {"n": [1, 2, 3]}
    expected = Reach(Target.parse("duckraft://reader@127.0.0.1:5433"))
    assert [(one.reach, one.address) for one in at_server._roads] == [
        (expected, "127.0.0.1:5434"),
        (expected, None),
    ]


@pytest.mark.slow
def test_an_incremental_view_of_4ef8a8df_is_right_at_once_and_gets_new_tables(tmp_path):
    unpack("views", tmp_path)
    with Database.open(tmp_path / "views") as database, database.session() as session:
        old = {table.key for table in stored_tables(database.catalog)}
        session.execute("INSERT INTO t VALUES (0, 9)")
        assert session.execute("FROM m ORDER BY k").fetchall() == [(0, 4, 9), (1, 2, 3)]
        session.execute("REFRESH MATERIALIZED VIEW m")
        assert_current(session, "m", "VALUES (0, 4, 9), (1, 2, 3)")
        until(lambda: len(stored_tables(database.catalog)) == 2)
        assert {table.key for table in stored_tables(database.catalog)} != old


def test_references_to_names_with_non_ascii_capitals_keep_their_effect_and_their_spelling(tmp_path):
    unpack("names", tmp_path)
    file, apples = tmp_path / "names" / "catalog.json", '"Über"."Äpfel"'
    before = json.loads(file.read_text())["catalog"]
    with Database.open(file.parent) as database, database.session() as session:
        session.execute("SET lock_timeout = '10ms'")
        assert error_of(session, 'INSERT INTO "Étape" VALUES (3, 1, 4)').sqlstate == "55P03"
        assert error_of(session, 'INSERT INTO "Étape" VALUES (4, 1, 3)').sqlstate == "55P03"
        session.execute("RESET lock_timeout")
        session.execute("COMMIT PREPARED 'open'")
        session.execute('REFRESH MATERIALIZED VIEW "Σ"')
        assert rows(session, 'FROM "Σ"') == [(1, 3)]
        assert rows(session, "SELECT table_name FROM duckraft.jobs ORDER BY kind") == [("Σ",), ("Äpfel",)]
        after = json.loads(file.read_text())["catalog"]
        assert after["version"] > before["version"]
        assert (after["access"], after["options"]) == (before["access"], before["options"])
        assert format_of(file.parent) == FORMAT_WITH_BARE_SHARDS
        session.execute('CREATE TABLE "Über".later AS SELECT 1 AS id')
        session.execute('SET ROLE "Örjan"')
        assert rows(session, 'FROM "Über".later') == [(1,)]
        assert (
            rows(session, f'SELECT "Öl" FROM {apples}') == []
        )  # Row-level security is on, without a policy.
        assert error_of(session, f"SELECT secret FROM {apples}").sqlstate == "42501"
