"""Numbers, times and bytes are stored as their producers mean them, or are refused."""

import pyarrow as pa
import pytest

from duckraft.proxy.api.messages import ARROW, CSV
from tests.proxy.api.test_loads import arrow

pytestmark = pytest.mark.sql("embedded", "distributed")

_STORED = [
    ("BIGINT", "1.0", "1"),
    ("BIGINT", "9007199254740993.000", "9007199254740993"),
    ("INT", "-1.5E3", "-1500"),
    ("INT", '"2.0"', "2"),
    ("INT[]", "[1.0, null, 2]", "[1, NULL, 2]"),
    ("TIMESTAMP", "1500", "'1970-01-01 00:00:01.5'"),
    ("TIMESTAMP", '"-1"', "'1969-12-31 23:59:59.999'"),
    ("TIMESTAMPTZ", "1.7e12", "'2023-11-14 22:13:20Z'"),
    ("TIMESTAMP_NS", "1700000000000.123456", "'2023-11-14 22:13:20.000123456'"),
    ("DATE", "86400000", "'1970-01-02'"),
    ("DATE", '"20260304"', "'2026-03-04'"),
    ("STRUCT(t TIMESTAMP, b BLOB)", r'{"t": 1000, "b": "\\x0102"}', r"('1970-01-01 00:00:01', '\x01\x02')"),
    ("BLOB[]", r'["\\x01\\x02"]', r"['\x01\x02']"),
    ("MAP(INT, TEXT)", '[[1, "a"]]', "MAP {1: 'a'}"),
]
_REFUSED = [
    ("INT", "1.5", "22P02"),
    ("INT", '"1.000"', "22P02"),
    ("INT", "1e10", "22003"),
    ("INT[]", "[1.5]", "22P02"),
    ("STRUCT(n INT)", '{"n": 0.5}', "22P02"),
    ("TIMESTAMP", "1700000000000000", "22008"),
    ("TIME", "1000", "22007"),
    ("DATE", '"04.03.2026"', "22007"),
]


def _create(api, cases):
    api.rows(f"CREATE TABLE t ({', '.join(f'c{at} {case[0]}' for at, case in enumerate(cases))})")


def test_each_form_has_its_value(api):
    _create(api, _STORED)
    body = ", ".join(f'"c{at}": {json}' for at, (_, json, _) in enumerate(_STORED))
    assert api.post("tables/t?epoch_unit=ms", f"{{{body}}}").body == {"count": 1}
    expected = ", ".join(f"CAST({literal} AS {kind})::TEXT" for kind, _, literal in _STORED)
    assert api.rows("SELECT COLUMNS(*)::TEXT FROM t") == api.rows(f"SELECT {expected}")


def test_a_value_that_would_become_another_is_refused(api):
    _create(api, _REFUSED)
    found = [
        api.post("tables/t?epoch_unit=ms", f'{{"c{at}": {case[1]}}}').error
        for at, case in enumerate(_REFUSED)
    ]
    assert found == [(400, sqlstate, 1) for _, _, sqlstate in _REFUSED]


def test_the_unit_of_an_epoch_holds_for_all_formats(api):
    api.rows("CREATE TABLE t (seen TIMESTAMP)")
    assert api.post("tables/t", '{"seen": 60}').error == (400, "22007", 1)
    api.post("tables/t?epoch_unit=s", "seen\n60", CSV)
    api.post("tables/t?epoch_unit=us", arrow({"seen": pa.array([60_000_000])}), ARROW)
    assert api.rows("FROM t") == [["1970-01-01 00:01:00"]] * 2


def test_a_variant_keeps_the_type_of_json(api):
    api.rows("CREATE TABLE t (id INT, v VARIANT, l VARIANT[])")
    api.post("tables/t", '{"id": 1, "v": {"a": 1}, "l": [true]}\n{"id": 2, "v": "5"}')
    api.post("tables/t", 'id,v\n3,"a""b"', CSV)
    assert api.rows("SELECT variant_typeof(v), v::JSON::TEXT, l[1]::JSON::TEXT FROM t WHERE id = 1") == [
        ["OBJECT(a)", '{"a":1}', "true"]
    ]
    assert api.rows("SELECT v::JSON::TEXT FROM t WHERE id > 1 ORDER BY id") == [['"5"'], ['"a\\"b"']]
