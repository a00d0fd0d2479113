"""`OrderEvents` generates changes to the `usual` table of orders, and models their expected result."""

import json
import random
from collections import Counter

from tests.faults.cluster.orders import TENANTS

PARTITIONS = 16
_BAD = ({"amount": -1}, {"amount": "x"}, {"status": "x" * 21}, {"created": None}, {"tenant": -1}, None)
_ROWS = "SELECT id, tenant, day(created AT TIME ZONE 'UTC'), coalesce(amount, 0)::INT FROM orders"
_DAYS = "SELECT tenant, day(d), n, coalesce(total, 0)::BIGINT FROM daily"


class OrderEvents:
    """A tenth of the events are deletions. `rejects` has the partition and offset of each bad message."""

    options, action = "", "on_conflict=replace"
    """A source and a load need these."""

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


class ShuffledEvents(OrderEvents):
    """These events are partial, out of order, and repeated. Their version is the time `created`."""

    options = ", on_conflict = 'update', version_column = 'created'"
    action = "on_conflict=update&version_column=created"

    def __init__(self, *arguments, **named):
        super().__init__(*arguments, **named)
        self._stored = {}

    def take(self, count):
        """Yield what `OrderEvents.take` does."""
        rng = self._rng
        events = [self._event(id_) for id_ in rng.choices(range(self._keys), k=count - count // 10)]
        events += rng.choices(events, k=count // 10)
        rng.shuffle(events)
        for id_, fields in events:
            tenant, is_bad = id_ % TENANTS, fields is not None and rng.random() < self._bad_share
            if fields is None:
                self._stored.pop(id_, None)
            elif is_bad:
                fields = fields | rng.choice(_BAD[1:4])
            elif fields["created"] >= self._stored.get(id_, fields)["created"]:
                self._stored[id_] = self._stored.get(id_, {"status": "new", "amount": None}) | fields
            yield (
                tenant,
                id_,
                fields and json.dumps({"tenant": tenant, "id": id_} | fields, separators=",:"),
                is_bad,
            )
        self.rows = {
            id_: (id_ % TENANTS, int(row["created"][8:10]), row["amount"] or 0)
            for id_, row in self._stored.items()
        }

    def differences(self, ask):
        """Also compare the other columns."""
        found = Counter(ask("SELECT id, status, amount::INT, (details->>'sku')::INT FROM orders"))
        rows = Counter(
            (id_, row["status"], row["amount"], row.get("details", {}).get("sku"))
            for id_, row in self._stored.items()
        )
        return super().differences(ask) | ({} if found == rows else {"columns": (found - rows).total()})

    def _event(self, id_):
        rng = self._rng
        if rng.random() < 0.05:
            return id_, None
        optional = {
            "status": f"s{rng.getrandbits(8)}",
            "amount": rng.getrandbits(13),
            "details": {"sku": id_ % 997},
        }
        fields = {name: value for name, value in optional.items() if rng.random() < 0.6}
        return id_, {"created": f"2026-04-{10 + rng.getrandbits(2)}T1{rng.getrandbits(2)}:00:00Z", **fields}
