"""The keys and values of Kafka Connect, Confluent's serializers and Kafka's own are read as their producers mean."""

import json
import re
from datetime import date

import pytest

from .events import wrapped

pytestmark = pytest.mark.sql("embedded")

_UPSERT = "FORMAT JSON ENVELOPE UPSERT"
_DATE = {"type": "int32", "name": "org.apache.kafka.connect.data.Date"}


def test_wrappers_and_frames_are_removed_from_keys_and_values(feed):
    frame = b"\0\0\0\0\1"
    feed.topic.send(
        *(wrapped({"id": day, "payload": "hi"}, id=_DATE) for day in range(4)),
        frame + b'{"id": "2026-03-04"}',
        (wrapped({"id": 0}, id=_DATE), None),
        (json.dumps({"schema": _DATE, "payload": 1}), '{"schema": null, "payload": null}'),
        (frame + b'"1970-01-03"', None),
    )
    feed.create("id DATE PRIMARY KEY, payload TEXT", _UPSERT)
    assert feed.rows_at(8) == [(date(1970, 1, 4), "hi"), (date(2026, 3, 4), None)]
    assert feed.rejects() == {}


@pytest.mark.parametrize(
    ("query", "row"),
    [
        ("", (None, '{"n": 1}')),
        ("AS SELECT value.n AS id FROM messages", (1, None)),
        ("AS SELECT len(json_keys(value)) AS id FROM messages", (2, None)),
        ("AS SELECT value.payload.n AS id FROM messages", (1, None)),
    ],
)
def test_a_table_or_query_that_takes_the_payload_gets_the_wrapper(feed, query, row):
    feed.topic.send(wrapped({"n": 1}))
    feed.create("id INT, payload JSON", f"FORMAT JSON {query}")
    assert feed.rows_at(1) == [row]


@pytest.mark.slow
@pytest.mark.parametrize("text", [b"1234", b"1.00"])
def test_a_binary_key_that_looks_like_text_stops_the_source_until_its_format_is_stated(feed, text):
    ids = (number := int(float(text)), -1, int.from_bytes(text))
    messages = [(id_.to_bytes(4, signed=True), f'{{"id": {id_}}}') for id_ in ids]
    feed.topic.send(*messages, *((key, None) for key, _ in messages[1:]))
    feed.create("id INT PRIMARY KEY", _UPSERT)
    feed.wait_for_status(state="stopped")
    ((error,),) = feed.ask("SELECT error FROM duckraft.sources")
    feed.ask(re.search(r"ALTER.*\)", error)[0], "ALTER SOURCE s RESUME")
    assert feed.rows_at(5) == [(number,)]
