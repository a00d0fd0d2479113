"""A standby cluster follows its source's archive, survives a failover, and replaces the source."""

from __future__ import annotations

import itertools
import random
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import psycopg
import pytest

import duckraft
from duckraft.engine.errors import Error
from duckraft.proxy.client import connect_remote
from tests.engine.backup.standby import workload
from tests.support import waiting

from .processes import WAIT_TIMEOUT_S, Cluster, Node, NodeConfig, node

_STATE = "SELECT (SELECT count(*) FROM events), (SELECT list(balance ORDER BY id) FROM accounts)"
_COUNT = "SELECT count(*) FROM events"


def _trusting(place: NodeConfig) -> list[str]:
    """Return the arguments for a node whose clients have superuser privileges."""
    return [*node(place), "--allow-files"]


until = partial(waiting.until, timeout_s=2 * WAIT_TIMEOUT_S)


def transfer(source: Node, is_over: threading.Event) -> None:
    """Run transfers that each record an event, and occasionally add and drop a column."""
    chance = random.Random(1)
    with connect_remote(source.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
        for number in itertools.takewhile(lambda _: not is_over.wait(0.02), itertools.count()):
            event = "INSERT INTO events (what) VALUES ('transfer')"
            column = ["ALTER TABLE kinds ADD r DOUBLE DEFAULT random()", "ALTER TABLE kinds DROP r"]
            for sql in (
                "BEGIN",
                *workload.transfer_updates(chance),
                event,
                "COMMIT",
                *(column if number % 20 == 0 else ()),
            ):
                session.execute(sql).close()


def connect_for(where: Node, wanted: str) -> psycopg.Connection[tuple[object, ...]]:
    host, _, port = where.place.postgres.rpartition(":")
    return psycopg.connect(
        host=host, port=port, user="test", dbname="duckraft", target_session_attrs=wanted, autocommit=True
    )


def wait_for_progress(reader: Node) -> None:
    """Wait until a node shows more transfers, checking the sum meanwhile."""
    ((before,),) = reader.ask(_COUNT)

    def has_more() -> bool:
        ((count, balances),) = reader.ask(_STATE)
        assert sum(balances) == workload.TOTAL
        return bool(count > before)

    until(has_more)


def test_a_standby_follows_across_its_failover_and_takes_over_when_the_source_is_lost(tmp_path: Path) -> None:
    first, second, seed = tmp_path / "first", tmp_path / "second", tmp_path / "seed"
    first.mkdir()
    second.mkdir()
    is_over = threading.Event()
    with (
        Cluster(first, 1, _trusting) as sources,
        ThreadPoolExecutor(1) as pool,
    ):
        source = sources["n1"]
        for sql in (*workload.TABLES, f"SET GLOBAL archive = '{tmp_path}/archive'"):
            source.ask(sql)
        duckraft.restore(tmp_path / "archive", seed, follow=True)
        founding = ["--from", str(seed)]
        with Cluster(
            second,
            3,
            lambda place: [*_trusting(place), *([] if place.join else founding)],
            failure_timeout="10s",
        ) as standby:
            transferring = pool.submit(transfer, source, is_over)
            try:
                lost = standby.primary()
                others = [each for each in standby.nodes.values() if each is not lost]
                wait_for_progress(others[0])
                with pytest.raises(Error, match="cannot write to a standby"):
                    others[0].ask("DELETE FROM events")
                lost.kill()
                standby.primary()
                for each in others:
                    wait_for_progress(each)
                lost.start()
            finally:
                is_over.set()
            transferring.result()
            state = source.ask(_STATE)
            source.ask("BACKUP")
            source.kill()
            shutil.rmtree(source.place.folder)

            standby.wait_until_healthy()
            replica = next(each for each in standby.nodes.values() if each is not standby.primary())
            until(lambda: replica.ask("SHOW STANDBY WHERE error IS NULL"))
            with pytest.raises(psycopg.OperationalError, match="read-only"):
                connect_for(replica, "read-write")
            with connect_for(replica, "standby") as client:
                assert len(client.execute("PROMOTE").fetchall()) == 1
                assert client.execute(_STATE).fetchall() == state
                assert client.info.parameter_status("in_hot_standby") == "off"
            replica.ask("INSERT INTO events (what) VALUES ('here')")
            until(lambda: lost.ask("SELECT count(DISTINCT id) FROM events") == [(state[0][0] + 1,)])
            assert replica.ask("SHOW STANDBY") == []
            assert standby.bugs() == []
