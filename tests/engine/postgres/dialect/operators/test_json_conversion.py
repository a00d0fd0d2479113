"""Values become the JSON that PostgreSQL 15 makes of them."""

from __future__ import annotations

import json

import pytest

from duckraft.engine.session import Session

pytestmark = pytest.mark.sql

_BYTES, _AT = "\\x00ff", "2020-01-02T03:04:05.5"


def fill(session: Session) -> None:
    session.execute('CREATE TABLE t (id INT PRIMARY KEY, b BLOB, "at" TIMESTAMP, many BLOB[])')
    session.execute(r"INSERT INTO t VALUES (1, '\x00\xFF', '2020-01-02 03:04:05.5', ['AB', NULL])")


@pytest.fixture
def session(database_with) -> Session:
    session = database_with(fill).session()
    session.execute("SET dialect = 'postgresql'")
    return session


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("to_json(b)", _BYTES),
        ("to_jsonb(many)", ["\\x4142", None]),
        ("row_to_json(t)", {"id": 1, "b": _BYTES, "at": _AT, "many": ["\\x4142", None]}),
        ("to_json(row(id, b))", {"f1": 1, "f2": _BYTES}),
        ("jsonb_build_object('b', b, t.at, json_build_array(t.at))", {"b": _BYTES, _AT: [_AT]}),
        ("json_agg(DISTINCT t.at ORDER BY t.at) FILTER (WHERE id > 0)", [_AT]),
        ("json_object_agg(id, b)", {"1": _BYTES}),
        ("json_build_array('NaN'::float8, '-inf'::float8, 0.1::real)", ["NaN", "-Infinity", 0.1]),
        (
            "json_build_array(interval '1 month', 'infinity'::timestamp, NULL::bytea)",
            ["1 mon", "infinity", None],
        ),
    ],
)
def test_a_value_is_converted_wherever_it_is(session: Session, expression: str, expected: object) -> None:
    ((text,),) = session.execute(f"SELECT {expression} FROM t").fetchall()
    assert json.loads(text) == expected


@pytest.mark.parametrize(("zone", "offset"), [("UTC", "+00:00"), ("Asia/Kolkata", "+05:30")])
def test_an_offset_has_minutes(session: Session, zone: str, offset: str) -> None:
    session.execute(f"SET TimeZone = '{zone}'")
    assert session.execute("SELECT to_json(t.at::timestamptz) FROM t").fetchall() == [(f'"{_AT}{offset}"',)]


def test_duckdbs_dialect_keeps_its_own_format(session: Session) -> None:
    session.execute("SET dialect = 'duckdb'")
    assert session.execute("SELECT to_json(t.at) FROM t").fetchall() == [('"2020-01-02 03:04:05.5"',)]
