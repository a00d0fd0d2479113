"""Clients of PostgreSQL's protocol have these functions in DuckDB's dialect too."""

from __future__ import annotations

import json
from typing import Any

import pytest

from duckraft.engine.errors import Error, NotSupportedError
from tests.engine.postgres.pg_catalog.support import Asking

pytestmark = pytest.mark.sql("embedded", "distributed")

_AT = "TIMESTAMP '2024-02-03 14:05:06.789'"


@pytest.mark.parametrize(
    ("item", "value"),
    [
        (f"to_char({_AT}, 'YYYY-MM-DD HH24:MI:SS')", "2024-02-03 14:05:06"),
        (f"upper(pg_catalog.to_char({_AT}, 'DD-MON-YYYY'::text))", "03-FEB-2024"),
        ("to_date('05 JAN 2024', 'DD MON YYYY')::text", "2024-01-05"),
        ("to_timestamp('2024-01-05 10:11', 'YYYY-MM-DD HH24:MI')::timestamp::text", "2024-01-05 10:11:00"),
        ("extract(epoch FROM to_timestamp(7))", 7),
        ("btrim('  a ')", "a"),
        ("encode('\\x00AJ\\xFF\\x5C'::BLOB, 'escape')", r"\000AJ\377\\"),
        ("encode('AJ'::BLOB, 'hex') || decode('4A41', 'hex')::VARCHAR", "414aJA"),
        ("encode(repeat('a', 57)::BLOB, 'base64')", "YWFh" * 19 + "\n"),
        ("encode(repeat('a', 58)::BLOB, 'base64')", "YWFh" * 19 + "\nYQ=="),
        ("decode('YQ==', 'base64')", b"a"),
        (
            "jsonb_typeof('[1]'::jsonb) || json_typeof('1.5'::json) || jsonb_typeof('null'::jsonb)",
            "arraynumbernull",
        ),
        ("jsonb_array_length('[1,2]'::jsonb)", 2),
    ],
)
def test_a_value_matches_postgresql(ask: Asking, item: str, value: Any) -> None:
    assert ask(f"SELECT {item}") == [(value,)]


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        (
            "SELECT jsonb_build_object('id', id, 'of', json_build_array(name, NULL)) FROM customers WHERE id = 1",
            [{"id": 1, "of": ["c1", None]}],
        ),
        ("SELECT json_agg(id ORDER BY id DESC) FILTER (WHERE id > 7) FROM customers", [[9, 8]]),
        ("SELECT jsonb_agg(c) FROM (SELECT id FROM customers WHERE id < 1) AS c", [[{"id": 0}]]),
        ("SELECT coalesce(json_agg(id), '[]') FROM customers WHERE id < 0", [[]]),
        ("SELECT json_object_agg(name, id) FROM customers WHERE id = 3", [{"c3": 3}]),
        ("SELECT e->'a' FROM jsonb_array_elements('[{\"a\":1},{\"a\":[2]}]'::jsonb) AS e", [1, [2]]),
        ("SELECT e.value FROM json_array_elements('[1,2]') AS e", [1, 2]),
        ("SELECT value FROM jsonb_array_elements_text('[1,2]'::jsonb)", [1, 2]),
    ],
)
def test_json_is_built_and_extracted(ask: Asking, sql: str, expected: list[Any]) -> None:
    assert [json.loads(value) for (value,) in ask(sql)] == expected


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("yyyymmddhh24miss.US", "20240203140506.789000"),
        ('YYYY"-T-"HH24 100% {x}', "2024-T-14 100% {x}"),
        ("Dy, DD Mon YYYY HH12:MI AM", "Sat, 03 Feb 2024 02:05 PM"),
        ("Mon hh:mi pm", "Feb 02:05 pm"),
        ("FMMonth FMDD|Month|", "February 3|February |"),
        ("IYYY-IW-ID IDDD", "2024-05-6 034"),
        ("DDth Q SSSS", "03rd 1 50706"),
        ("YYYY-MM-DDTHH24", "2024-02-03RDH24"),
    ],
)
def test_to_char_templates(ask: Asking, template: str, text: str) -> None:
    assert ask(f"SELECT to_char({_AT}, '{template}')") == [(text,)]


def test_a_template_can_be_a_parameter(ask: Asking) -> None:
    sql = f"SELECT to_char({_AT}, $1::VARCHAR)"
    assert ask(sql, "yyyymmddhh24miss") == [("20240203140506",)]
    assert ask("SELECT to_date('1.2.2024', $1)::text", "DD.MM.YYYY") == [("2024-02-01",)]
    for template in ("Month", "SSSS"):
        with pytest.raises(Error, match=f"cannot be the template {template}"):
            ask(sql, template)


@pytest.mark.parametrize(
    ("call", "hint"),
    [
        ("to_char(12.5, 'L999D99')", "to format a number"),
        ("to_char(INTERVAL '1 day', 'Month')", "HH24"),
        ("to_char(now(), lower('YYYY'))", "Use a string literal"),
        ("to_date('1/2', 'DD/MM')", "strptime"),
        ("acldefault('n', nspowner) FROM pg_namespace", "EXPORT DATABASE"),
    ],
)
def test_a_template_that_duckdb_cannot_format_is_rejected(ask: Asking, call: str, hint: str) -> None:
    with pytest.raises(NotSupportedError, match=r"is not supported") as caught:
        ask(f"SELECT {call}")
    assert hint in str(caught.value.hint)


def test_a_view_keeps_what_duckdb_understands(empty: Asking) -> None:
    empty("CREATE VIEW years AS SELECT to_char(DATE '2024-01-02', 'YYYY') AS year")
    assert empty.session.execute("SELECT * FROM years").fetchall() == [("2024",)]


def test_a_user_macro_takes_precedence(empty: Asking) -> None:
    empty("CREATE MACRO to_char(a, b) AS b")
    assert empty("SELECT to_char(1, 'x')") == [("x",)]
