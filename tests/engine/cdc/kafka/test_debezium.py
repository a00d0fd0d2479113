"""Debezium's events give the upstream rows, although its defaults leave values out."""

import json
import random
from base64 import b64encode
from decimal import Decimal

import pytest

from .events import PLACEHOLDER, event, wrapped

pytestmark = pytest.mark.sql("embedded")

_DEBEZIUM = "FORMAT JSON ENVELOPE DEBEZIUM"
_MARK = PLACEHOLDER.encode()
_DECIMAL = {"type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "0"}}
_LARGE_VALUES = [
    ("TEXT NOT NULL", {"type": "string"}, "old", PLACEHOLDER),
    ("JSON", {"type": "string", "name": "io.debezium.data.Json"}, "{}", PLACEHOLDER),
    ("JSON", {"type": "string"}, "{}", json.dumps({PLACEHOLDER: PLACEHOLDER}, separators=(",", ":"))),
    ("BLOB", {"type": "bytes"}, "AQ==", b64encode(_MARK).decode()),
    ("TEXT[]", {"type": "string"}, ["old"], [PLACEHOLDER]),
    ("INT[]", {"type": "int32"}, [7], list(_MARK)),
    ("DOUBLE[]", {"type": "double"}, [7], [*map(float, _MARK)]),
    ("DATE[]", {"type": "int32", "name": "io.debezium.time.Date"}, [7], list(_MARK)),
    ("DECIMAL[]", _DECIMAL, ["Bw=="], [b64encode(bytes([byte])).decode() for byte in _MARK]),
    ("BLOB[]", {"type": "bytes"}, ["AQ=="], [b64encode(_MARK).decode()]),
    ("UUID[]", {"type": "string"}, ["0" * 32], ["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]),
]


@pytest.fixture(params=["one batch", "each alone"])
def load(request, feed):
    """Return a function that creates the source, loads some messages and returns the table's rows."""

    def run(columns, messages, rest=_DEBEZIUM, options=""):
        together = len(messages) if request.param == "one batch" else 1
        feed.topic.send(*messages[:together])
        feed.create(columns, rest, options)
        for count, message in enumerate(messages[together:], together):
            feed.wait_for(count)
            feed.topic.send(message)
        return feed.rows_at(len(messages))

    return run


@pytest.mark.slow_except(1)
def test_an_unchanged_large_value_of_any_type_is_kept(feed, load):
    kinds, schemas, old, marks = (
        {f"c{at}": part for at, part in enumerate(parts)} for parts in zip(*_LARGE_VALUES, strict=True)
    )
    types = {
        name: {"type": "array", "items": schema} if kinds[name].endswith("]") else schema
        for name, schema in schemas.items()
    }
    changes = [("c", 1, 0, old), ("c", 2, 0, old), ("u", 2, 1, marks), ("u", 3, 1, marks)]
    columns = "".join(f", {name} {kind}" for name, kind in kinds.items())
    first, second = load(
        f"id INT PRIMARY KEY, n INT{columns}",
        [event(op, {"id": id_, "n": n, **values}, **types) for op, id_, n, values in changes],
    )
    assert None not in first
    assert second == (2, 1, *first[2:])
    ((offset, reason),) = feed.ask('SELECT "offset", reason FROM pg_ingest.rejects')
    assert offset == 3
    assert "REPLICA IDENTITY FULL" in reason


@pytest.mark.slow
@pytest.mark.sql("embedded", "distributed")
def test_a_change_of_the_key_carries_unchanged_values_along(feed):
    feed.topic.send(event("c", {"id": 1, "body": "stored"}))
    feed.create("id INT PRIMARY KEY, body TEXT NOT NULL", _DEBEZIUM)
    feed.wait_for(1)
    feed.ask("ALTER SOURCE s PAUSE")
    feed.topic.send(event("c", {"id": 2, "body": "new"}))
    for old, new in ((1, 3), (2, 4), (3, 5)):
        deletion = event("d", None, {"id": old, "body": ""}, headers={"__debezium.newkey": "k"}, position=old)
        creation = event(
            "c", {"id": new, "body": PLACEHOLDER}, headers={"__debezium.oldkey": "k"}, position=old
        )
        feed.topic.send(deletion, (deletion[0], None), creation)
    feed.topic.send(deletion, creation)  # The connector has restarted.
    feed.ask("ALTER SOURCE s RESUME")
    assert feed.rows_at(13) == [(4, "new"), (5, "stored")]
    assert feed.rejects() == {}


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    "query", ["", " AS SELECT value.shop, value.id, value->>'body' AS body FROM messages"]
)
def test_the_key_of_the_message_finds_a_row_whose_table_has_a_wider_key(feed, load, query):
    def row(shop, id_, body="text"):
        return {"shop": shop, "id": id_, "body": body}

    messages = [
        *(event("c", row(5, id_)) for id_ in (1, 2, 3)),
        event("d", None, row(0, 1, None)),
        event("u", row(6, 2, PLACEHOLDER)),
        event("u", row(7, 3, PLACEHOLDER), row(5, 3)),
        event("c", row(8, 1)),
    ]
    rows = load("shop INT, id INT, body TEXT, PRIMARY KEY (shop, id)", messages, _DEBEZIUM + query)
    assert rows == [(6, 2, "text"), (7, 3, "text"), (8, 1, "text")]
    assert feed.rejects() == {}


@pytest.mark.slow
@pytest.mark.sql("embedded", "distributed")
def test_the_defaults_in_a_deletion_are_no_evidence_of_its_row(feed):
    types = {"shop": {"type": "int32", "default": 1}, "state": {"type": "string", "default": "new"}}
    feed.topic.send(
        *(event("c", {"shop": 5, "id": id_, "state": "done"}, **types) for id_ in (1, 2, 3)),
        event("d", None, {"shop": 1, "id": 1, "state": "new"}, **types),
        ('{"id": 2}', '{"op": "d", "before": {"shop": 0, "id": 2, "state": "new"}}'),
    )
    feed.create("shop INT, id INT, state TEXT, PRIMARY KEY (shop, id)", _DEBEZIUM)
    assert feed.rows_at(5) == [(5, 3, "done")]


@pytest.mark.slow
def test_a_key_that_rows_share_identifies_none(feed, load):
    changes = [("c", 1, 0), ("c", 2, 0), ("u", 1, 1), ("u", 3, 1)]
    messages = [event(op, {"shop": 5, "id": id_, "n": n}, key=["shop"]) for op, id_, n in changes]
    messages.append(event("d", None, {"shop": 5, "id": 2, "n": None}, key=["shop"]))
    messages.append(event("d", None, {"shop": 5, "id": 0, "n": None}, key=["shop"]))
    assert load("shop INT, id INT, n INT, PRIMARY KEY (shop, id)", messages) == [(5, 1, 1), (5, 3, 1)]
    assert feed.rejects() == {5: "23502"}


@pytest.mark.slow
def test_a_deletion_without_the_key_of_a_table_with_several_sources_is_rejected(feed, broker):
    feed.create("shop INT, id INT, PRIMARY KEY (shop, id)", _DEBEZIUM)
    feed.ask(f"CREATE SOURCE other INTO t FROM KAFKA ({broker.topic().options}) {_DEBEZIUM}")
    feed.topic.send(event("c", {"shop": 5, "id": 1}), event("d", None, {"shop": 0, "id": 1}))
    assert feed.rows_at(2) == [(5, 1)]
    assert feed.rejects() == {1: "23502"}
    feed.ask("DROP SOURCE other")


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("condition", ["", " OR deleted"])
def test_a_row_that_an_update_moves_out_of_the_filter_is_deleted(feed, load, condition):
    def row(id_, state, n="1"):
        return {"id": id_, "state": state, "n": n, "body": PLACEHOLDER if state == "done" else "text"}

    messages = [
        *(event("c", row(id_, "open")) for id_ in (1, 2, 3, 4)),
        event("u", row(1, "done", "no number")),
        event("u", row(2, "done"), row(2, "open")),
        event("u", row(3, "open", "2"), row(3, "open")),
        event("u", row(4, "other"), row(4, "other")),
        event("c", row(4, "other")),
    ]
    query = (
        " AS SELECT value.id, (value->>'n')::INT AS n, value.body FROM messages"
        f" WHERE (value->>'state') = 'open'{condition}"
    )
    assert load("id INT PRIMARY KEY, n INT, body TEXT", messages, _DEBEZIUM + query) == [
        (3, 2, "text"),
        (4, 1, "text"),
    ]
    assert feed.rejects() == {}


def _upstream_changes(rng, rows, count, *, has_old_rows):
    """Change some rows at random, and yield the events that PostgreSQL's connector sends."""
    for position in range(count):
        id_, other = rng.sample(range(30), 2)
        old, new = (
            rows.pop(id_, None),
            {"id": id_, "code": rng.getrandbits(40), "n": rng.randrange(8), "body": str(position)},
        )
        if old is None:
            yield event("c", rows.setdefault(id_, new))
            continue
        before, kind = old if has_old_rows else {"id": id_, "code": 0, "n": None, "body": ""}, rng.random()
        new |= {"code": old["code"]} if rng.random() < 0.7 else {}
        # A row that enters the filter has no stored value to keep.
        is_unchanged = (old["n"] or has_old_rows) and rng.random() < 0.5
        sent = new | {"body": PLACEHOLDER} if is_unchanged else new
        new = new | {"body": old["body"]} if is_unchanged else new
        if kind < 0.2:
            yield event("d", None, before)
        elif kind < 0.3 and other not in rows and old["n"]:
            rows[other] = new | {"id": other}
            yield event("d", None, before, headers={"__debezium.newkey": "k"}, position=position)
            yield event("c", sent | {"id": other}, headers={"__debezium.oldkey": "k"}, position=position)
        else:
            rows[id_] = new
            yield event("u", sent, old if has_old_rows else None)


@pytest.mark.slow
@pytest.mark.parametrize("has_old_rows", [False, True], ids=["default identity", "full identity"])
@pytest.mark.parametrize("key", ["id", "code, id", "code"])
def test_a_filtered_table_with_any_key_equals_its_upstream_table(feed, key, has_old_rows):
    feed.ask(
        f"CREATE TABLE t (id INT, code BIGINT, n INT, body TEXT, PRIMARY KEY ({key})) SHARD BY HASH ({key.split()[-1]})"
    )
    query = (
        " AS SELECT value.id, value.code, value.n, value.body FROM messages WHERE value.n::INT > 0 OR deleted"
    )
    feed.create("id INT", _DEBEZIUM + query)
    rng, rows, sent = random.Random(1), {}, 0
    for count in (40, 15, 80):
        feed.topic.send(*(messages := list(_upstream_changes(rng, rows, count, has_old_rows=has_old_rows))))
        found = feed.rows_at(sent := sent + len(messages))
        assert feed.ask("SELECT reason FROM pg_ingest.rejects") == []
        assert found == sorted(tuple(row.values()) for row in rows.values() if row["n"])


@pytest.mark.slow
def test_a_query_that_computes_with_an_unchanged_value_rejects_the_event(feed):
    feed.topic.send(event("c", {"id": 1, "body": "abc"}), event("u", {"id": 1, "body": PLACEHOLDER}))
    query = " AS SELECT value.id, length(value->>'body') AS size FROM messages"
    feed.create("id INT PRIMARY KEY, size INT", _DEBEZIUM + query)
    assert feed.rows_at(2) == [(1, 3)]
    assert feed.rejects() == {1: "22P04"}


@pytest.mark.slow
def test_a_flattened_event_keeps_an_unchanged_value(feed):
    feed.topic.send(
        wrapped({"id": 1, "n": 0, "body": "abc"}), wrapped({"id": 1, "n": 1, "body": PLACEHOLDER})
    )
    feed.create("id INT PRIMARY KEY, n INT, body TEXT", "FORMAT JSON ENVELOPE UPSERT")
    assert feed.rows_at(2) == [(1, 1, "abc")]


def test_messages_that_change_no_row_are_skipped_and_others_are_rejected(feed):
    feed.topic.send(
        wrapped({"ts_ms": 1}),
        '{"status": "BEGIN", "id": "571:53195829"}',
        '{"source": {}, "ddl": "DROP TABLE t"}',
        '{"op": "m", "message": {}}',
        '{"schema": null, "payload": null}',
        None,
        '{"op": "t"}',
        '{"id": 3, "status": "new"}',
        '{"op": "r", "after": {"id": 1}}',
    )
    feed.create("id INT PRIMARY KEY", _DEBEZIUM)
    assert feed.rows_at(9) == [(1,)]
    assert feed.rejects() == {6: "0A000", 7: "22P04"}


def test_what_only_a_schema_can_decode_is_rejected(feed):
    values = [
        {"p": "9876"},
        {"b": "AQID"},
        {"l": ["9876"]},
        {"d": 20000},
        {"n": "1234"},
        {"p": "98.76", "n": 1234},
    ]
    feed.topic.send(*(json.dumps({"op": "c", "after": {"id": at, **row}}) for at, row in enumerate(values)))
    feed.create("id INT PRIMARY KEY, p DECIMAL(9, 2), n BIGINT, b BLOB, l DECIMAL(9, 2)[], d DATE", _DEBEZIUM)
    assert feed.rows_at(6) == [(5, Decimal("98.76"), 1234, None, None, None)]
    assert feed.rejects() == dict.fromkeys((0, 1, 2, 4), "22P04") | {3: "22007"}
