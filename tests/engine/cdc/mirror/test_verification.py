"""VERIFY SUBSCRIPTION finds the tables that differ, and no others."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.timed, pytest.mark.sql("embedded", "distributed")]


def test_it_compares_at_one_lsn_under_load(mirror):
    mirror.subscribe("CREATE TABLE t (id serial PRIMARY KEY, v numeric); CREATE TABLE u AS SELECT 'a' AS v")
    mirror.wait()
    with mirror.database.session() as vandal:
        vandal.context.connections.is_subscriber = True
        vandal.execute("UPDATE u SET v = 'b'")
    is_over = threading.Event()

    def write():
        with mirror.publisher.connect() as connection:
            while not is_over.wait(0.002):
                connection.execute("INSERT INTO t (v) VALUES (random())")

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            for _ in range(3):
                assert [one.result for one in mirror.subscriptions.verify("s")] == ["equal", "different"]
        finally:
            is_over.set()
        writer.result()
    mirror.subscriptions.refresh("s", resync=True)
    mirror.check("u", "SELECT id FROM t")
