"""Kafka sources and idempotency keys hold on real nodes with replication groups."""

from contextlib import closing

import pytest

from tests.engine.cdc.kafka.broker import Broker, wait_for
from tests.engine.cdc.kafka.order_events import OrderEvents, ShuffledEvents
from tests.proxy.api.client import Api

from .deployments import deployed, wait_for_groups
from .orders import Orders

pytestmark = [pytest.mark.slow, pytest.mark.timed]


def test_nodes_share_partitions_and_keys_and_take_over_from_a_killed_primary(tmp_path):
    events = OrderEvents(2000, bad_share=0.01, partitions=3)
    groups = {"a": ["n2", "n3", "n1"], "b": ["n3", "n1", "n2"]}
    with (
        deployed(tmp_path, 3, groups, ["--allow-files"], api=True, failure_timeout="5s") as deployment,
        Broker() as broker,
    ):
        cluster, ports, topic = deployment.cluster, deployment.api_ports, broker.topic(3)
        Orders("usual", "bigint", 0).create(deployment.at("n1"))
        cluster["n1"].ask(
            f"CREATE SOURCE s INTO orders FROM KAFKA ({topic.options}) FORMAT JSON ENVELOPE UPSERT"
        )
        for node in cluster.nodes.values():
            wait_for(node.ask, "SELECT count(partition) FROM duckraft.source_partitions", [(1,)], 0.3)
        events.send(topic, 3000)
        (primary := cluster.primary()).kill()
        events.send(topic, 3000)
        survivors = [name for name in cluster.nodes if name != primary.name]
        ask = cluster[survivors[0]].ask
        wait_for(ask, "SELECT sum(next_offset) FROM pg_ingest.offsets", [(6000,)], 0.5)
        assert events.differences(ask) == {}
        wait_for(
            ask, "SELECT partitions, lag, rejects FROM duckraft.sources", [(3, 0, len(events.rejects))], 0.3
        )

        ask("CREATE TABLE local (tenant INT, id INT PRIMARY KEY) SHARD BY HASH (id) ON ALL NODES")
        topic = broker.topic(2)
        ask(f"CREATE SOURCE l INTO local FROM KAFKA ({topic.options}) FORMAT JSON ENVELOPE UPSERT")
        for value, count in (('{"tenant": 1}', 2), (None, 0)):
            for partition in (0, 1):
                topic.send((str(partition), value), partition=partition)
            wait_for(ask, "SELECT count(*) FROM local", [(count,)], 0.3)

        ask("CREATE USER root SUPERUSER PASSWORD 'p'")
        with closing(Api("127.0.0.1", ports[survivors[0]])) as api:
            api.rows("CREATE USER ann PASSWORD 'a'", "GRANT INSERT ON orders TO ann", login="root:p")
        for key, name in [*enumerate(survivors), *enumerate(reversed(survivors))]:
            with closing(Api("127.0.0.1", ports[name])) as api:
                answer = api.post(
                    "tables/orders", f'{{"tenant": 5, "id": {key}}}', login="ann:a", idempotency_key=key
                )
                assert answer.body == {"count": 1}
        assert cluster.bugs() == []


@pytest.mark.parametrize("groups", [{}, {"a": ["n1"], "b": ["n1"]}], ids=["server", "groups"])
def test_shuffled_partial_and_repeated_events_equal_a_model_after_kills(tmp_path, groups):
    """`python -m tests.bench sources faults --shuffled` does the same at any size, also with replicas and over HTTP."""
    events = ShuffledEvents(600, bad_share=0.01, partitions=3)
    with (
        deployed(tmp_path, 1, groups, ["--allow-files"], failure_timeout="3s") as deployment,
        Broker() as broker,
    ):
        node, topic = deployment.cluster["n1"], broker.topic(3)
        Orders("usual", "bigint", 0).create(deployment.target)
        options = topic.options + events.options
        node.ask(f"CREATE SOURCE s INTO orders FROM KAFKA ({options}) FORMAT JSON ENVELOPE UPSERT")
        for sent in (0, 4000):
            events.send(topic, 2000)
            wait_for(node.ask, f"SELECT sum(next_offset) > {sent} FROM pg_ingest.offsets", [(True,)], 0.1)
            events.send(topic, 2000)
            node.kill()
            node.start()
            deployment.cluster.wait_until_healthy()
            wait_for_groups(deployment.cluster)
        wait_for(node.ask, "SELECT sum(next_offset) FROM pg_ingest.offsets", [(8000,)], 0.2)
        assert events.differences(node.ask) == {}
