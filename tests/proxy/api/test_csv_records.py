"""CSV is read as spreadsheets save it, or the error says what to state."""

import pytest

from duckraft.proxy.api.messages import CSV

pytestmark = pytest.mark.sql("embedded")


@pytest.fixture(autouse=True)
def _table(session):
    session.execute("CREATE TABLE t (order_id INT, name TEXT, day DATE)")


def test_separators_titles_line_ends_and_encodings_are_detected(api):
    bodies = [
        ("order_id;name\n1;é, b\n", ""),
        ("name\torder_id\r\né, b\t1\r\n", ""),
        ("order_id|name\r1|é, b\r", ""),
        ('Report 5" wide\n\nOrder ID,Name\n1,"é, b"\n', ""),
        ("sep=;\r\nOrders;;;\r\nOrder-ID;NAME;;\r\n1;é, b;;\r\n", ""),
        ('order_id, name\n1, "é, b"\n', ""),
        ("order_id\tname\r\n1\té, b\r\n".encode("utf-16"), ""),
        ("order_id;name\n1;é, b\n".encode("cp1252"), "; charset=windows-1252"),
        ("order_id;name\n1;é, b\n", "; charset=ISO-8859-1"),
    ]
    assert [api.post("tables/t", body, CSV + charset).body for body, charset in bodies] == [{"count": 1}] * 9
    assert api.rows("SELECT DISTINCT order_id, name FROM t") == [[1, "é, b"]]


def test_what_cannot_be_read_is_named(api):
    errors = {
        "order_id:name\n1:a": (400, "42703", 1),
        "Title\norder_id;name;other\n1;a;b": (400, "42703", 2),
        "Title\norder_id;name\n1;a\nx;b": (400, "22P02", 4),
        "order_id;name;\n1;a;\n2;b;lost": (400, "22P04", 3),
        "order_id,ORDER_ID\n1,2": (400, "42701", 1),
        "name\né\n".encode("cp1252"): (400, "22021"),
    }
    assert {body: api.post("tables/t", body, CSV).error for body in errors} == errors
    assert api.rows("FROM t") == []


def test_an_ambiguous_date_needs_a_stated_order(api):
    for text in ("04.03.2026", "4/3/26", "04-03-2026 10:00"):
        error = api.post("tables/t", f"day\n2026-01-01\n{text}", CSV).body["error"]
        assert (error["sqlstate"], error["line"], "date_order" in error["hint"]) == ("22007", 3, True)
        assert api.post("tables/t?date_order=dmy", f"day\n{text}", CSV).status == 200
    assert api.post("tables/t?date_order=mdy", "day\n04.03.2026", CSV).status == 200
    assert api.post("tables/t", "day\n03/13/2026\n05.05.2026", CSV).status == 200
    days = api.rows("SELECT list(DISTINCT day ORDER BY day) FROM t")
    assert days == [[["2026-03-04", "2026-03-13", "2026-04-03", "2026-05-05"]]]
