"""Subscriptions work on the primary and on another node, and across a failover."""

from __future__ import annotations

import threading
import time
from contextlib import ExitStack, suppress

import pytest

import duckraft
from tests.engine.cdc.stream.consumer import change_tuple, changes_since, run

from .moments import with_files
from .operations import operated_cluster
from .processes import WAIT_TIMEOUT_S, Cluster

ACCOUNTS = 8


def transfer(url, stop):
    """Each transaction moves 1 between two accounts, and counts itself in a third."""
    number = 0
    while not stop.is_set():
        with suppress(duckraft.OperationalError), duckraft.connect(url) as connection:
            while not stop.wait(0.02):
                number += 1
                connection.begin()
                for account, amount in ((1 + number % 3, -1), (4 + number % 4, 1), (0, 1)):
                    connection.execute("UPDATE accounts SET n = n + ? WHERE id = ?", [amount, account])
                connection.commit()


def follow(subscription, accounts, count):
    """Apply transactions until the counter reaches the given value."""
    ends_s = time.monotonic() + 2 * WAIT_TIMEOUT_S
    while accounts[0] < count:
        assert time.monotonic() < ends_s
        changes = list(next(subscription))
        assert len(changes) in (0, 3)
        for change in changes:
            assert accounts[change.old["id"]] == change.old["n"]
            accounts[change.new["id"]] = change.new["n"]
        assert sum(accounts.values()) == accounts[0]


def test_each_transaction_is_delivered_once_whichever_node_fails(tmp_path):
    with Cluster(tmp_path, 3, with_files, failure_timeout="3s") as cluster, ExitStack() as stack:
        primary = cluster.primary()
        other, third = (cluster[name] for name in ("n1", "n2", "n3") if name != primary.name)

        def url(*nodes):
            return f"duckraft://test@{','.join(one.place.lines for one in nodes)}?sslmode=disable"

        primary.ask("CREATE TABLE accounts (id INTEGER PRIMARY KEY, n INTEGER) SHARD BY HASH (id)")
        primary.ask(f"INSERT INTO accounts SELECT range, 0 FROM range({ACCOUNTS})")
        primary.ask(f"SET GLOBAL archive = '{tmp_path / 'archive'}'")
        followed = []
        for nodes in ((primary, third), (other,)):
            connection = stack.enter_context(duckraft.connect(url(*nodes)))
            subscription = connection.subscribe("accounts", snapshot=True, patience_s=2 * WAIT_TIMEOUT_S)
            followed.append((subscription, {one.new["id"]: one.new["n"] for one in next(subscription)}))
        stop = threading.Event()
        writer = threading.Thread(target=transfer, args=(url(other), stop))
        writer.start()
        try:
            follow(*followed[0], 10)
            primary.kill()
            (count,) = other.ask("SELECT n FROM accounts WHERE id = 0")[0]
            follow(*followed[1], count + 10)
        finally:
            stop.set()
            writer.join()
        final = dict(other.ask("FROM accounts"))
        for subscription, accounts in followed:
            follow(subscription, accounts, final[0])
            assert accounts == final
        assert cluster.bugs() == []


def test_distributed_transactions_are_delivered_atomically_across_a_failover_and_a_move(tmp_path):
    with (
        operated_cluster(tmp_path, 4, with_files, crashes=False, failure_timeout="3s") as operator,
        ExitStack() as stack,
    ):
        cluster = operator.cluster
        primary = cluster.primary()
        other = next(one for one in cluster.nodes.values() if one is not primary)
        url = f"duckraft://test@{other.place.lines}?sslmode=disable"
        for sql in (
            "CREATE TABLE accounts (id INTEGER PRIMARY KEY, n INTEGER) SHARD BY HASH (id)",
            f"INSERT INTO accounts SELECT range, 0 FROM range({ACCOUNTS})",
            "CREATE TABLE here (a INTEGER) ON ALL NODES",
            "CREATE TABLE copied (a INTEGER) REFERENCE",
            f"SET GLOBAL archive = '{tmp_path / 'archive'}'",
        ):
            other.ask(sql)
        connection = stack.enter_context(duckraft.connect(url))
        start = connection.execute("SUBSCRIBE POSITION OF accounts, here, copied").fetchall()[0][1]
        stop = threading.Event()
        writer = threading.Thread(target=transfer, args=(url, stop))
        writer.start()
        try:
            subscription = connection.subscribe("accounts", snapshot=True, patience_s=2 * WAIT_TIMEOUT_S)
            accounts = {one.new["id"]: one.new["n"] for one in next(subscription)}
            follow(subscription, accounts, accounts[0] + 10)
            subscription.close()
            operator.fail_over(1)
            (group,), *_ = other.ask("SELECT group_name FROM duckraft.groups")
            other.ask(f"ALTER TABLE accounts SHARD BY HASH (id) ON GROUPS ({group})")
            subscription = connection.subscribe("accounts", after=subscription.position)
            follow(subscription, accounts, other.ask("SELECT n FROM accounts WHERE id = 0")[0][0] + 10)
        finally:
            stop.set()
            writer.join()
        final = dict(other.ask("FROM accounts"))
        follow(subscription, accounts, final[0])
        assert accounts == final

        run(connection, "BEGIN", "INSERT INTO here VALUES (1)", "INSERT INTO copied VALUES (2)")
        run(connection, "PREPARE TRANSACTION 'p'", "COMMIT PREPARED 'p'", "ALTER TABLE copied ADD b INTEGER")
        subscription, changes = connection.subscribe("here", "copied", after=start), []
        with pytest.raises(duckraft.ProgrammingError, match="copied have changed"):
            changes.extend([change_tuple(change) for change in one] for one in subscription)
        assert [*filter(None, changes)] == [[("insert", (1,)), ("insert", (2,))]]
        run(connection, "INSERT INTO copied VALUES (3, 4)")
        assert changes_since(connection, subscription.position_behind, "copied") == [[("insert", (3, 4))]]
        assert cluster.bugs() == []
