"""The Raft log retains the entries that a node's data files still need."""

from __future__ import annotations

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from duckraft.engine.cluster.replication.records import Kind, Record
from duckraft.engine.cluster.replication.shard_log import ClusterLog
from duckraft.engine.errors import OperationalError
from tests.support.waiting import until

from .in_process import Members

pytestmark = pytest.mark.slow

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, v VARCHAR) SHARD BY HASH (id) SHARDS 2"


def test_the_log_retains_a_transaction_that_spans_a_checkpoint(
    tmp_path: Path,
) -> None:
    with Members(tmp_path, count=2) as members:
        primary = members.primary()
        replica = next(one for one in members.running.values() if one is not primary)
        primary.run(TABLE)
        primary.run(TABLE.replace("TABLE t", "TABLE other"))
        with primary.database.session() as session:
            session.execute("BEGIN")
            session.execute(
                "INSERT INTO t SELECT i, md5(CAST(i AS VARCHAR)) FROM range(60000) AS r (i)"
            ).close()
            primary.run("INSERT INTO other SELECT i, 'w' FROM range(100) AS r (i)")
            replica.caught_up()
            for store in replica.replica.gateway.transactions.stores.values():
                assert store.checkpoint()
            session.execute("COMMIT")
        replica.caught_up()
        journal = replica.replica.journal
        journal.compact(replica.replica.covered())
        until(lambda: journal.driver.snapshot().index)
        again = members.crash(replica.number)
        until(again.replica.ready.is_set)
        again.caught_up()
        assert again.run("SELECT count(*) FROM t") == [(60000,)]


def test_commits_that_are_logged_together_do_not_wait_for_a_mark_between_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Members(tmp_path, count=1, shards=1) as members:
        primary = members.primary()
        primary.run(TABLE.replace("SHARDS 2", "SHARDS 1"))
        journal, append = primary.replica.journal, ClusterLog.append_commit

        def marked(*arguments: Any) -> int:
            index = append(*arguments)
            mark = threading.Thread(target=journal.append, args=(Record(Kind.MARK, "m", data=b"x"),))
            mark.start()
            mark.join(0.1)
            return index

        monkeypatch.setattr(ClusterLog, "append_commit", marked)
        monkeypatch.setattr("duckraft.engine.cluster.replication.journal.COMMIT_TIMEOUT_S", 60.0)

        def insert(number: int) -> None:
            with primary.database.session() as session:
                session.execute("BEGIN")
                session.execute(f"INSERT INTO t VALUES ({number}, 'a')")
                session.execute("COMMIT")

        store = primary.replica.gateway.transactions.stores[0]
        sessions = [threading.Thread(target=insert, args=(number,)) for number in range(5)]
        with store.mutex:  # All are logged as soon as it is released.
            for session in sessions:
                session.start()
            time.sleep(0.3)
        begun_s = time.monotonic()
        for session in sessions:
            session.join()
        assert time.monotonic() - begun_s < 30
        assert primary.run("SELECT count(*) FROM t") == [(5,)]


def test_commits_of_the_same_shards_wait_for_one_quorum(tmp_path: Path) -> None:
    with Members(tmp_path, count=2) as members, ThreadPoolExecutor(3) as pool:
        primary = members.primary()
        primary.run(TABLE)
        sessions = [primary.database.session() for _ in range(3)]
        for number, session in enumerate(sessions):
            session.execute("BEGIN")
            for key in range(8):
                session.execute("INSERT INTO t VALUES (?, 'a')", [8 * number + key])
        members.cut.add(primary.number)
        commits = [pool.submit(session.execute, "COMMIT") for session in sessions]
        until(lambda: len(primary.replica.journal._tickets) == 3)
        members.cut.clear()
        assert [commit.result().tag for commit in commits] == ["COMMIT"] * 3
        for member in members.running.values():
            member.caught_up()
            assert member.run("SELECT count(*) FROM t") == [(24,)]


def test_a_commit_logged_while_an_earlier_one_is_given_up_is_left_to_the_replay(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Members(tmp_path, count=1) as members:
        journal = members.primary().replica.journal
        record, append = Record(Kind.COMMIT, "a", {}), journal.driver.append
        earlier = journal.append(record)
        journal.wait(earlier)

        def late(*arguments: Any) -> None:
            with journal._guard:
                journal._abandon_from(earlier)
            append(*arguments)

        with monkeypatch.context() as patch:
            patch.setattr(journal.driver, "append", late)
            later = journal.append(record)
        with pytest.raises(OperationalError, match="unknown"):
            journal.wait(later)
        journal.applied(earlier)
        assert journal.wait_applied(later, 10)
