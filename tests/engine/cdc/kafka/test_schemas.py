"""Every logical type of Kafka Connect and Debezium is stored as the value that it stands for."""

from base64 import b64encode
from struct import pack

import pytest

from .events import event, wrapped

pytestmark = pytest.mark.sql("embedded")


def _named(name, kind="int64", **parameters):
    package = "org.apache.kafka.connect.data" if "." not in name else "io.debezium"
    return {"type": kind, "name": f"{package}.{name}", "parameters": parameters}


def _geometry(name, **fields):
    members = {"wkb": "bytes", "srid": "int32", **fields}
    return _named(f"data.geometry.{name}", "struct") | {
        "fields": [{"field": field, "type": kind} for field, kind in members.items()]
    }


def _array(items):
    return {"type": "array", "items": items}


_BITS, _DECIMAL = _named("data.Bits", "bytes", length="10"), _named("Decimal", "bytes", scale="2")
_JSON, _ZONED = _named("data.Json", "string"), _named("time.ZonedTimestamp", "string")
_POINT = {"wkb": b64encode(pack("<BI2d", 1, 1, 1, 2)).decode(), "srid": None}
_VALUES = [
    ("DATE", _named("time.Date"), -719_529, "'0002-12-31 (BC)'"),
    ("DATE", _named("time.Date"), 2_932_897, "'10000-01-01'"),
    ("DATE", _named("time.Date"), -2_147_472_691, "'-infinity'"),
    ("DATE", _named("time.Date"), -2_147_472_692, "'infinity'"),
    ("TIMESTAMP", _named("time.Timestamp"), 9_223_372_036_825_200, "'infinity'"),
    ("DATE", _named("Date"), 1, "'1970-01-02'"),
    ("DATE", _named("time.IsoDate", "string"), "2026-03-04Z", "'2026-03-04'"),
    ("TIME", _named("time.Time"), 1500, "'00:00:01.5'"),
    ("TIME", _named("time.MicroTime"), 86_400_000_000, "'24:00:00'"),
    ("TIME_NS", _named("time.NanoTime"), 1, "'00:00:00.000000001'"),
    ("TIMETZ", _named("time.ZonedTime", "string"), "10:00:00.5Z", "'10:00:00.5+00'"),
    ("INTERVAL", _named("time.MicroTime"), -3_020_399_000_000, "'-838:59:59'"),
    ("INTERVAL", _named("time.MicroDuration"), 10**16, "to_microseconds(10000000000000000)"),
    ("INTERVAL", _named("time.NanoDuration"), 10**9, "'1 second'"),
    ("INTERVAL", _named("time.Interval", "string"), "P1Y2M3DT4H5M6.78S", "'14 months 3 days 04:05:06.78'"),
    ("TIMESTAMP", _named("time.Timestamp"), -1, "'1969-12-31 23:59:59.999'"),
    ("TIMESTAMP", _named("time.Timestamp"), -9_223_372_036_832_400_000, "'-infinity'"),
    ("TIMESTAMP", _named("time.MicroTimestamp"), 9_223_372_036_825_200_000, "'infinity'"),
    (
        "TIMESTAMP",
        _named("time.MicroTimestamp"),
        -62_135_596_800_000_001,
        "'0001-12-31 (BC) 23:59:59.999999'",
    ),
    ("TIMESTAMP_NS", _named("time.NanoTimestamp"), 1, "'1970-01-01 00:00:00.000000001'"),
    ("TIMESTAMPTZ", _named("Timestamp"), 1000, "'1970-01-01 00:00:01Z'"),
    ("TIMESTAMPTZ", _ZONED, "2026-03-04T05:06:07.000008Z", "'2026-03-04 05:06:07.000008Z'"),
    ("TIMESTAMPTZ", _ZONED, "+10000-01-01T00:00:00Z", "'10000-01-01 00:00:00Z'"),
    ("TIMESTAMPTZ", _ZONED, "-0001-01-01T00:00:00Z", "'0002-01-01 (BC) 00:00:00Z'"),
    ("TIMESTAMPTZ", _ZONED, "infinity", "'infinity'"),
    ("INT", _named("time.Year", "int32"), 2026, "2026"),
    ("DECIMAL(12, 2)", _DECIMAL, "9876", "-5368.38"),
    ("DECIMAL(20, 2)", _DECIMAL, 1.25, "1.25"),
    ("BIGINT", _DECIMAL, "ZA==", "1"),
    ("DECIMAL(9, 3)", _named("data.VariableScaleDecimal", "struct"), {"scale": -1, "value": "Bw=="}, "70"),
    ("DOUBLE", {"type": "double"}, "NaN", "'nan'"),
    ("BOOLEAN", {"type": "int16"}, 1, "true"),
    ("BLOB", {"type": "bytes"}, "AFw=", "'\\x00\\x5C'"),
    ("BIT", _BITS, "BQE=", "'0100000101'"),
    ("INT", _BITS, "BQE=", "261"),
    ("BLOB", _BITS, "BQE=", "'\\x05\\x01'"),
    ("JSON", _JSON, '"text"', """'"text"'"""),
    ("JSON[]", _array(_JSON), ['"a"', "{}"], """['"a"', '{}']"""),
    ("VARIANT", _JSON, '{"a": 1}', """'{"a": 1}'::JSON"""),
    ("MAP(TEXT, TEXT)", _JSON, '{"a": null}', "MAP {'a': NULL}"),
    ("TEXT[]", _named("data.EnumSet", "string"), "a,b", "['a', 'b']"),
    ("TEXT", _named("data.EnumSet", "string"), "a,b", "'a,b'"),
    ("UUID", _named("data.Uuid", "string"), "0" * 31 + "7", f"'{'0' * 31}7'"),
    ("GEOMETRY", _geometry("Geometry"), _POINT, "'POINT (1 2)'"),
    ("BLOB", _geometry("Geography"), _POINT, "st_aswkb('POINT (1 2)'::GEOMETRY)"),
    (
        "STRUCT(x DOUBLE, y DOUBLE)",
        _geometry("Point", x="double", y="double"),
        _POINT | {"x": 1, "y": 2},
        "(1, 2)",
    ),
    ("FLOAT[2]", _named("data.DoubleVector", "array") | _array({"type": "double"}), [0.5, 1], "[0.5, 1]"),
    ("DATE[]", _array(_named("time.Date")), [1, None], "['1970-01-02', NULL]"),
    ("DECIMAL(9, 2)[]", _array(_DECIMAL), ["hQ=="], "[-1.23]"),
    ("BLOB[]", _array({"type": "bytes"}), ["AQID"], "['\\x01\\x02\\x03']"),
    (
        "MAP(DATE, BLOB)",
        {"type": "map", "keys": _named("Date"), "values": {"type": "bytes"}},
        [[1, "AQI="]],
        "MAP {'1970-01-02': '\\x01\\x02'}",
    ),
]


@pytest.mark.parametrize("envelope", ["DEBEZIUM", "INSERT"])
def test_each_logical_type_has_its_value(feed, envelope):
    kinds, schemas, values, literals = (
        {f"c{at}": part for at, part in enumerate(parts)} for parts in zip(*_VALUES, strict=True)
    )
    row = {"id": 1, **values}
    feed.topic.send(event("c", row, **schemas) if envelope == "DEBEZIUM" else wrapped(row, **schemas))
    columns = "".join(f", {name} {kind}" for name, kind in kinds.items())
    feed.create(f"id INT PRIMARY KEY{columns}", f"FORMAT JSON ENVELOPE {envelope}")
    feed.wait_for(1)
    assert feed.ask("SELECT reason FROM pg_ingest.rejects") == []
    expected = ", ".join(f"CAST({literals[name]} AS {kind})::TEXT" for name, kind in kinds.items())
    assert feed.ask("SELECT COLUMNS('^c')::TEXT FROM t") == feed.ask(f"SELECT {expected}")
