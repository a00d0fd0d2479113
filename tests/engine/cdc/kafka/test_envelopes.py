"""Formats, envelopes and queries give the rows that their producers mean."""

import json
import threading
from datetime import date, datetime
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, HTTPServer
from io import BytesIO

import fastavro
import pyarrow as pa
import pytest

from duckraft.engine.wal.rows import INPUT_ROWS

pytestmark = pytest.mark.sql

_COLUMNS = "id INT PRIMARY KEY, price DECIMAL(9, 2), day DATE, seen TIMESTAMP, data BLOB, more JSON"
_ROW = (1, Decimal("-1.23"), date(1970, 1, 3), datetime(1970, 1, 1, 0, 0, 1, 5), b"\xff", '{"a":1}')
_PLAIN = {"id": 1, "day": 2, "seen": 1_000_005, "more": '{"a":1}'}
_AVRO_TYPES = {
    "id": "int",
    "price": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
    "day": ["null", {"type": "int", "connect.name": "io.debezium.time.Date"}],
    "seen": {"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"},
    "data": "bytes",
    "more": "string",
}
_SCHEMA = {
    "type": "record",
    "name": "r",
    "fields": [{"name": name, "type": kind} for name, kind in _AVRO_TYPES.items()],
}


class _Registry(BaseHTTPRequestHandler):
    def do_GET(self):
        is_known, is_allowed = self.path == "/schemas/ids/1", self.headers["Authorization"] == "Basic dTpw"
        self.send_response_only((200 if is_known else 404) if is_allowed else 401)
        self.end_headers()
        self.wfile.write(
            json.dumps({"schema": json.dumps(_SCHEMA)} if is_known else {"error_code": 40403}).encode()
        )


@pytest.fixture
def registry():
    with HTTPServer(("127.0.0.1", 0), _Registry) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.slow
def test_avro_waits_for_its_registry_and_rejects_only_bad_messages(feed, registry):
    fastavro.schemaless_writer(datum := BytesIO(), _SCHEMA, _PLAIN | {"price": _ROW[1], "data": b"\xff"})
    good = b"\0\0\0\0\1" + datum.getvalue()
    feed.topic.send(good, good[:-2], b"\0\0\0\0\2", b"{}")
    feed.create(_COLUMNS, "FORMAT AVRO", f", schema_registry = '{registry}', schema_registry_username = 'u'")
    feed.wait_for_status(state="retrying", lag=4, rejects=0)
    feed.ask("ALTER SOURCE s SET (schema_registry_password = 'p')")
    assert feed.rows_at(4) == [_ROW]
    assert feed.rejects() == dict.fromkeys((1, 2, 3), "22P03")


def test_debezium_events_are_converted_by_their_schema(feed):
    fields = [
        {
            "field": "price",
            "type": "bytes",
            "name": "org.apache.kafka.connect.data.Decimal",
            "parameters": {"scale": "2"},
        },
        {"field": "day", "type": "int32", "name": "io.debezium.time.Date"},
        {"field": "seen", "type": "int64", "name": "io.debezium.time.MicroTimestamp"},
        {"field": "data", "type": "bytes"},
    ]
    update = {"op": "u", "after": _PLAIN | {"price": "hQ==", "data": "/w=="}}
    events = [
        {"op": "r", "after": {"id": 1}},
        {"op": "c", "after": {"id": 2}},
        {"schema": {"fields": [{"field": "after", "fields": fields}]}, "payload": update},
        {"op": "d", "before": {"id": 2, "day": 0}, "after": None},
        {"op": "t"},
        {"op": "u", "after": {"id": 1, "data": "__debezium_unavailable_value"}},
        {"id": 3},
    ]
    feed.topic.send(*map(json.dumps, events), None)
    feed.create(_COLUMNS, "FORMAT JSON ENVELOPE DEBEZIUM")
    assert feed.rows_at(8) == [_ROW]
    assert feed.rejects() == {4: "0A000", 5: "22P04", 6: "22P04"}


def test_a_csv_message_is_one_row(feed):
    feed.topic.send('"a;\n""";1\n', '"";2', ";3", "x;4", ("4", None), '"open;5', "a;6\nb;7")
    feed.create(
        "id INT PRIMARY KEY, v TEXT", "FORMAT CSV ENVELOPE UPSERT", ", columns = 'v, id', delimiter = ';'"
    )
    assert feed.rows_at(7) == [(1, 'a;\n"'), (2, ""), (3, None)]
    assert feed.rejects() == {5: "22P04", 6: "22P04"}


def test_a_query_reshapes_filters_and_looks_up_each_message(feed):
    feed.ask("CREATE TABLE names AS SELECT 'k' AS code, 'name' AS name")
    feed.topic.send(
        ("k", '{"ids": [1, 2], "v": "a"}'), ("skip", '{"ids": [3]}'), ("k", '{"ids": ["x"]}'), partition=1
    )
    feed.create(
        "id INT, v TEXT, about TEXT",
        "FORMAT JSON AS SELECT unnest(value.ids::INT[]) AS id, value.v,"
        " concat_ws(' ', name, partition, \"offset\", year(timestamp) > 2000) AS about"
        " FROM messages JOIN names ON code = key",
    )
    assert feed.rows_at(3) == [(1, "a", "name 1 0 true"), (2, "a", "name 1 0 true")]
    assert feed.rejects() == {2: "22P02"}


@pytest.mark.slow
def test_a_query_keeps_digits_and_defaults_and_survives_a_bad_zone(feed):
    feed.topic.send('{"id": 12345678901234567.89}', '{"id": 1, "v": null}', '{"id": 2, "zone": "Foo/Bar"}')
    feed.create(
        "id DECIMAL(20, 2), v INT DEFAULT 7",
        "FORMAT JSON AS SELECT value.id, value.v FROM messages WHERE timezone(value->>'zone', timestamp) IS NULL",
    )
    assert feed.rows_at(3) == [(1, None), (Decimal("12345678901234567.89"), 7)]
    assert feed.rejects() == {2: "22023"}


@pytest.mark.internals
def test_a_commit_during_a_query_does_not_make_it_read_uploaded_rows_twice(session, database):
    def batches():
        database.gateway.transactions.gate.try_commit(lambda _: None)
        yield rows

    rows, sql = pa.record_batch({"id": [1]}), f'SELECT count(*) FROM "{INPUT_ROWS}" JOIN t USING (id)'
    session.execute("CREATE TABLE t SHARD BY HASH (id) AS SELECT 1 AS id")
    for given in ([rows], batches()):
        assert session.execute(
            sql, rows=pa.RecordBatchReader.from_batches(rows.schema, given)
        ).fetchall() == [(1,)]
