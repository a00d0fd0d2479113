"""`OrderEvents` generates changes to the `usual` table of orders, and models their expected result."""

import json
import random
from collections import Counter

from tests.faults.cluster.orders import TENANTS

PARTITIONS = 16
_BAD = ({"amount": -1}, {"amount": "x"}, {"status": "x" * 21}, {"created": None}, {"tenant": -1}, None)
_ROWS = "SELECT id, tenant, day(created AT TIME ZONE 'UTC'), amount::INT FROM orders"
_DAYS = "SELECT tenant, day(d), n, total::BIGINT FROM daily"


class OrderEvents:
    """A tenth of the events are deletions. `rejects` has the partition and offset of each bad message."""

    def __init__(self, keys, bad_share=0.001, partitions=PARTITIONS):
        self.rows, self.rejects, self.offsets = {}, set(), [0] * partitions
        self._keys, self._bad_share, self._rng = keys, bad_share, random.Random(keys)

    def take(self, count):
        """Yield the tenant, the id, the JSON or None for a deletion, and whether the event is bad."""
        rng = self._rng
        for id_ in rng.choices(range(self._keys), k=count):
            tenant, day, amount, kind = (
                id_ % TENANTS,
                10 + rng.getrandbits(2),
                rng.getrandbits(13),
                rng.random(),
            )
            text = (
                f'{{"tenant":{tenant},"id":{id_},"created":"2026-04-{day}T10:00:00Z","status":"new",'
                f'"amount":{amount},"details":{{"sku":{id_ % 997}}}}}'
            )
            if kind < self._bad_share:
                damage = rng.choice(_BAD)
                # A key of its own keeps a missing parent from being superseded by another one.
                damage = {"tenant": -1 - rng.getrandbits(30)} if damage == {"tenant": -1} else damage
                text = json.dumps(json.loads(text) | damage) if damage else text[:-1]
            elif kind > 0.9:
                text, _ = None, self.rows.pop(id_, None)
            else:
                self.rows[id_] = tenant, day, amount
            yield tenant, id_, text, kind < self._bad_share

    def send(self, topic, count):
        """Send the next events to a topic."""
        for tenant, id_, text, is_bad in self.take(count):
            partition = id_ % len(self.offsets)
            topic.producer.produce(topic.name, text, f'{{"tenant":{tenant},"id":{id_}}}', partition)
            self.rejects.update([(partition, self.offsets[partition])] * is_bad)
            self.offsets[partition] += 1
        topic.send()

    def differences(self, ask):
        """Return how many rows of the table, the rollup and any rejects differ from the model's, where some do."""
        days = {}
        for tenant, day, amount in self.rows.values():
            count, total = days.get((tenant, day), (0, 0))
            days[tenant, day] = count + 1, total + amount
        expected = {
            "table": (_ROWS, [(id_, *row) for id_, row in self.rows.items()]),
            "rollup": (_DAYS, [(*key, *sums) for key, sums in days.items()]),
        }
        if any(self.offsets):
            expected["rejects"] = 'SELECT partition, "offset" FROM pg_ingest.rejects', self.rejects
        pairs = {name: (Counter(ask(sql)), Counter(rows)) for name, (sql, rows) in expected.items()}
        return {
            name: ((found - rows) + (rows - found)).total()
            for name, (found, rows) in pairs.items()
            if found != rows
        }
