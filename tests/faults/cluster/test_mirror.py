"""A subscription survives the failures of real nodes and of its publisher, while pgbench runs."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error
from tests.proxy.postgresql import running_server

from . import migrations, mirror
from .operations import operated_cluster, wait_for
from .processes import alone, node


@pytest.mark.parametrize("nodes", [1, 4], ids=["one server", "two groups"])
def test_each_transaction_is_mirrored_atomically_and_exactly_once(tmp_path, nodes):
    def program(place):
        return [*(alone if nodes == 1 else node)(place), "--allow-files"]

    with (
        running_server(mirror.SETTINGS) as server,
        operated_cluster(tmp_path, nodes, program, failure_timeout="2s" if nodes > 1 else None) as operator,
    ):
        cluster, first = operator.cluster, operator.cluster["n1"]
        mirror.initialize(server.address, 1)
        with mirror.running_pgbench(server.address, "--rate", "50"), mirror.reading(first) as readings:
            # The first hits the initial copy.
            for turn, point in enumerate(mirror.CRASH_POINTS):
                (armed := tmp_path / "armed" / point).touch()
                if not turn:
                    mirror.subscribe(list(cluster.nodes.values())[-1], f"{server.address} password=hunter2")
                wait_for(lambda: any(one.has_ended for one in cluster.nodes.values()))
                assert not armed.exists()
                victim = next(one for one in cluster.nodes.values() if one.has_ended)
                victim.kill()
                victim.start()
                operator.wait_until_complete()
                mirror.wait(first)
            server.kill()
            server.start()
            if nodes > 1:
                operator.ask("FAILOVER")
            mirror.wait(first)
        assert mirror.differing_tables(first, server.address) == []
        assert readings.sums
        assert readings.unequal == []
        assert operator.ask("SELECT count(DISTINCT group_name) FROM duckraft.groups") == [(2 * (nodes > 1),)]
        for one in cluster.nodes.values():
            with pytest.raises(Error, match='subscription "s" maintains'):
                one.ask("DELETE FROM pgbench_accounts WHERE aid = 1")
            assert "hunter2" not in one.place.log.read_text()
        assert cluster.bugs() == []


def test_generated_migrations_need_no_operator(tmp_path):
    with (
        running_server(mirror.SETTINGS) as server,
        operated_cluster(tmp_path, 1, lambda place: [*alone(place), "--allow-files"]) as operator,
    ):
        counts, tables = migrations.trial(operator, server, 15, pause_s=0.5, kill_every_s=4)
    assert (counts["wrong"], tables["equal"], tables["different"]) == (0, migrations.LIVE_TABLES, 0)
