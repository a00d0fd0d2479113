"""A server runs until a signal or a statement stops it."""

from __future__ import annotations

import signal
from pathlib import Path

from duckraft.engine.database import Database
from duckraft.engine.monitoring.alerts.builtin import BUILT_IN
from duckraft.engine.monitoring.alerts.conditions import Conditions
from duckraft.proxy.lifecycle import ClientOptions, serve_clients
from duckraft.proxy.server import Server
from tests.proxy.certificates import make_certificate


def test_signals_after_serving_ends_are_not_lost() -> None:
    """A node that takes new files serves, stops and serves again in one process."""
    heard: list[int] = []
    before = signal.signal(signal.SIGTERM, lambda number, _: heard.append(number))
    try:
        with Database.open(shards=1) as database:
            serve_clients(database, ClientOptions(), lambda *_: None, begin=Server.request_stop)
        signal.raise_signal(signal.SIGTERM)
    finally:
        signal.signal(signal.SIGTERM, before)
    assert heard == [signal.SIGTERM]


def test_an_expiring_certificate_alerts_until_it_is_replaced(tmp_path: Path) -> None:
    certificate, key = make_certificate(tmp_path, age_days=85, left_days=5)
    left = (
        "SELECT round(value / 86400) FROM duckraft.metrics WHERE name = 'duckraft_certificate_left_seconds'"
    )
    found = []
    with Database.open(shards=1) as database:

        def look() -> None:
            alert = Conditions(lambda _: database.session()).evaluate(BUILT_IN["certificate_ending"])
            found.append((alert.is_true, database.queries.run(left).fetchall()))

        def begin(server: Server) -> None:
            make_certificate(tmp_path, age_days=0, left_days=7)
            look()
            database.queries.run("RELOAD")
            look()
            server.request_stop()

        serve_clients(database, ClientOptions(certificate=certificate, key=key), lambda *_: None, begin=begin)
    assert found == [(True, [(5,)]), (False, [(7,)])]
