"""A three-node cluster that uses etcd for coordination survives failures of a node, etcd, or both."""

from __future__ import annotations

from pathlib import Path

from tests.engine.consensus.coordination.etcd_members import etcd_cluster

from .inserts import TABLE, Inserts
from .processes import WAIT_TIMEOUT_S, Cluster, with_etcd
from .workloads import audits


def test_no_acknowledged_write_is_lost_when_the_primary_is_killed_while_etcd_is_down(tmp_path: Path) -> None:
    with etcd_cluster(tmp_path, 1) as (etcd,), Cluster(tmp_path, program=with_etcd(etcd.url)) as cluster:
        primary = cluster.primary()
        primary.ask(TABLE)
        others = {name: each.place.url for name, each in cluster.nodes.items() if each is not primary}
        with Inserts(others) as inserts:
            inserts.first_acknowledged(inserts.mark(), others, WAIT_TIMEOUT_S)
            etcd.kill()
            primary.kill()
            inserts.first_acknowledged(inserts.mark(), others, WAIT_TIMEOUT_S)
            etcd.start()
            primary.start()
            cluster.wait_until_healthy()
            primary.ask("SET CLUSTER failure_timeout = '1s'")
        assert [found.wrong for found in audits(cluster, inserts).values()] == [()] * 3
        assert cluster.bugs() == []
