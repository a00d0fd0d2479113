"""A node resolves the prepared transactions that a coordinator left in its database."""

from __future__ import annotations

from functools import partial

import pytest

from duckraft.engine.cluster.distributed.connections import step_requests
from duckraft.engine.cluster.distributed.transactions import commit_driver
from duckraft.engine.errors import OperationalError
from duckraft.proxy.node.groups import recovery
from tests.engine.cluster.distributed.bank import bank, transfer
from tests.engine.gateway.support import rows
from tests.support.waiting import until


def test_a_decided_transaction_is_committed_automatically(monkeypatch: pytest.MonkeyPatch) -> None:
    def is_away(*_: object, **__: object) -> None:
        raise OperationalError("there is no primary", sqlstate="57P03")

    monkeypatch.setattr(recovery, "INTERVAL_S", 0.01)
    monkeypatch.setattr(
        recovery, "resolve_abandoned", partial(commit_driver.resolve_abandoned, older_than_s=0)
    )
    with bank() as home:
        session = home.session()
        with monkeypatch.context() as patched:
            patched.setattr(step_requests, "_end_prepared", is_away)
            transfer(session, "till", "e")
        assert "is not yet visible" in session.take_notices()[0].message
        assert rows(session, "SELECT cash FROM till") == [(100,)]
        upkeep = recovery.GroupRecovery(home)
        try:
            until(lambda: rows(session, "SELECT cash FROM till") == [(90,)])
        finally:
            upkeep.close()
