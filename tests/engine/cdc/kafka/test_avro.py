"""Every schema that a registry accepts is read, and every Avro type has its value."""

import json
from datetime import date, datetime
from decimal import Decimal
from struct import pack
from uuid import UUID

import pytest

from .events import PLACEHOLDER
from .registry import record

pytestmark = pytest.mark.sql("embedded")


def _logical(kind, name, /, **more):
    return {"type": kind, "logicalType": name, **more}


def _connect(kind, name, **parameters):
    return {"type": kind, "connect.name": f"io.debezium.{name}", "connect.parameters": parameters}


_VALUES = [
    ("DECIMAL(9, 2)", _logical("bytes", "decimal", precision=9, scale=2), b"\2\x85", "-1.23"),
    ("INT", _logical("fixed", "decimal", name="d", size=2, precision=4), b"\1\0", "256"),
    ("DECIMAL(9, 3)", _logical("bytes", "big-decimal"), b"\6\2\x7b\6", "0.123"),
    ("UUID", _logical("fixed", "uuid", name="u", size=16), UUID(int=7).bytes, f"'{UUID(int=7)}'"),
    ("DATE", _logical("int", "date"), b"\1", "'1969-12-31'"),
    ("TIME", _logical("int", "time-millis"), b"\2", "'00:00:00.001'"),
    ("TIME", _logical("long", "time-micros"), b"\0", "'00:00:00'"),
    ("TIMESTAMPTZ", _logical("long", "timestamp-millis"), b"\2", "'1970-01-01 00:00:00.001Z'"),
    ("TEXT", _logical("long", "timestamp-micros"), b"\0", "'1970-01-01T00:00:00Z'"),
    ("TIMESTAMP_NS", _logical("long", "timestamp-nanos"), b"\2", "'1970-01-01 00:00:00.000000001'"),
    ("TIMESTAMP_NS", _logical("long", "local-timestamp-nanos"), b"\1", "'1969-12-31 23:59:59.999999999'"),
    (
        "INTERVAL",
        _logical("fixed", "duration", name="i", size=12),
        pack("<3I", 1, 2, 3),
        "'1 mon 2 days 3 ms'",
    ),
    ("TEXT", _logical("string", "date"), b"\2x", "'x'"),
    ("INT", _logical("int", "unknown"), b"\2", "1"),
    ("TEXT", {"type": "enum", "name": "e", "symbols": ["A", "B"], "default": "C"}, b"\2", "'B'"),
    ("DOUBLE", "double", pack("<d", float("-inf")), "'-inf'"),
    (
        "TIMESTAMP",
        ["null", _logical("int", "date"), _logical("long", "timestamp-micros")],
        b"\2\2",
        "'1970-01-02'",
    ),
    ("BIT", ["null", _connect("bytes", "data.Bits", length="3")], b"\2\2\1", "'001'"),
    ("BLOB[]", {"type": "array", "items": "bytes"}, b"\2\4\1\2\0", "['\\x01\\x02']"),
    (
        "STRUCT(b BLOB)",
        record("other.q", b={"type": "fixed", "name": "f", "size": 2}),
        b"\1\2",
        "{b: '\\x01\\x02'}",
    ),
    ("MAP(TEXT, BLOB)", {"type": "map", "values": "other.f"}, b"\2\2k\1\2\0", "MAP {'k': '\\x01\\x02'}"),
    (
        "MAP(INT, INT)",
        {"type": "array", "items": record("m", key="int", value="int")},
        b"\2\2\4\0",
        "MAP {1: 2}",
    ),
    ("JSON", record("node", next=["null", "node"]), b"\2\0", """'{"next":{"next":null}}'"""),
    ("VARIANT", ["string", "long"], b"\2\2", "'1'::JSON"),
]


def test_each_type_has_its_value(feed, registry):
    kinds, schemas, data, literals = (
        {f"c{at}": part for at, part in enumerate(parts)} for parts in zip(*_VALUES, strict=True)
    )
    feed.topic.send(registry.framed(record("shop.r", **schemas), b"".join(data.values())))
    columns = "".join(f", {name} {kind}" for name, kind in kinds.items())
    feed.create(f"id INT{columns}", "FORMAT AVRO", registry.options)
    feed.wait_for(1)
    assert feed.ask("SELECT reason FROM pg_ingest.rejects") == []
    expected = ", ".join(f"CAST({literals[name]} AS {kind})::TEXT" for name, kind in kinds.items())
    assert feed.ask("SELECT COLUMNS('^c')::TEXT FROM t") == feed.ask(f"SELECT {expected}")


def test_a_union_of_references_and_an_ill_typed_default_are_read(feed, registry):
    registry.entries["/subjects/sale/versions/1"] = {"schema": json.dumps(record("shop.Sale", id="int"))}
    loose = record("r", id="int")
    loose["fields"][0]["default"] = None
    feed.topic.send(
        registry.framed(["shop.Sale"], b"\0\2", [{"name": "shop.Sale", "subject": "sale", "version": 1}]),
        registry.framed(loose, b"\4"),
    )
    feed.create("id INT", "FORMAT AVRO", registry.options)
    assert feed.rows_at(2) == [(1,), (2,)]


def test_debezium_events_keep_unchanged_values(feed, registry):
    days = {"type": "array", "items": ["null", _connect("int", "time.Date")]}
    row = record("Value", id="int", days=days, data="bytes", seen=_connect("long", "time.MicroTimestamp"))
    envelope = record("Envelope", before=["null", row], after=["null", "Value"], op="string")
    mark = PLACEHOLDER.encode()
    for operation, values in (("c", ([1], b"x", 0)), ("u", (list(mark), mark, 5))):
        after = dict(zip(("id", "days", "data", "seen"), (1, *values), strict=True))
        key = registry.framed(record("Key", id="int"), {"id": 1})
        feed.topic.send((key, registry.framed(envelope, {"before": None, "after": after, "op": operation})))
    feed.create(
        "id INT PRIMARY KEY, days DATE[], data BLOB, seen TIMESTAMP",
        "FORMAT AVRO ENVELOPE DEBEZIUM",
        registry.options,
    )
    assert feed.rows_at(2) == [(1, [date(1970, 1, 2)], b"x", datetime(1970, 1, 1, 0, 0, 0, 5))]


@pytest.mark.slow
def test_avro_waits_for_its_registry_and_rejects_only_bad_messages(feed, registry):
    registry.authorization = "Basic dTpw"
    schema = record("r", id="int", price=_logical("bytes", "decimal", precision=9, scale=2), more="string")
    good = registry.framed(schema, {"id": 1, "price": Decimal("-1.23"), "more": '{"a":1}'})
    feed.topic.send(good, good[:-2], b"\0\0\0\0\2", b"{}")
    options = f"{registry.options}, schema_registry_username = 'u'"
    feed.create("id INT, price DECIMAL(9, 2), more JSON", "FORMAT AVRO", options)
    feed.wait_for_status(state="retrying", lag=4, rejects=0)
    feed.ask("ALTER SOURCE s SET (schema_registry_password = 'p')")
    assert feed.rows_at(4) == [(1, Decimal("-1.23"), '{"a":1}')]
    assert feed.rejects() == dict.fromkeys((1, 2, 3), "22P03")
