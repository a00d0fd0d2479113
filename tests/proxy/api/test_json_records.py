"""`application/json` is an object, several, or an array of them, wherever its blocks end."""

import pytest

from duckraft.proxy.api import json_records
from duckraft.proxy.api.messages import JSON

pytestmark = pytest.mark.sql("embedded")


@pytest.fixture(autouse=True, params=[3, 1 << 20])
def _table_and_blocks(request, session, monkeypatch):
    monkeypatch.setattr(json_records, "_BLOCK_BYTES", request.param)
    session.execute("CREATE TABLE t (id INT, v JSON)")


def test_the_bodies_of_shippers_load(api):
    bodies = [
        '\ufeff{\n  "id": 1\n}\n',
        ' [ {"id": 2, "v": "}\\"{\\\\"} ,\n{"id": 3, "v": {"a": [{}]}} ] ',
        '{"id": 4}{"id": 5}\n{"id": 6}',
        "[ ]",
        "",
    ]
    assert [api.post("tables/t", body, JSON).body["count"] for body in bodies] == [1, 2, 3, 0, 0]
    assert api.rows("SELECT sum(id)::INT, min(v->>'$'), max(v->>'$') FROM t") == [[21, '{"a":[{}]}', '}"{\\']]


def test_an_invalid_body_loads_nothing_and_names_its_record(api):
    row = '{"id": 1}'
    numbers = {
        f"[{row}": 2,
        f"[{row},]": 2,
        f"[{row} {row}]": 2,
        f"[{row}, 2, {row}]": 2,
        f"[{row}][{row}]": 2,
        f"[[{row}]]": 1,
        f"{row},{row}": 2,
        f"{row}]": 2,
        f"{row}}}{row}": 2,
        f'[{row}, {row}, {{"id": }}]': 3,
        f'[{row}, {{"id": "x"}}]': 2,
        '{"id": "1': 1,
        "1": 1,
    }
    assert {body: api.post("tables/t", body, JSON).error for body in numbers} == {
        body: (400, "22P02", number) for body, number in numbers.items()
    }
    assert api.rows("FROM t") == []
