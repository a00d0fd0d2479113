"""A query streams exact values in each format, and leaves nothing behind for the next request."""

import json
import socket
from http.client import HTTPResponse, IncompleteRead

import pytest

from duckraft.proxy.api.messages import ARROW, CSV, JSON

pytestmark = pytest.mark.sql("embedded", "distributed")


def test_a_query_takes_parameters(api):
    answer = api.query("SELECT $1 + 1 AS day, $2 AS text", [{"type": "DATE", "value": "2026-01-31"}, "a\nb"])
    columns = [{"name": "day", "type": "DATE"}, {"name": "text", "type": "VARCHAR"}]
    assert answer.body == {"columns": columns, "rows": [["2026-02-01", "a\nb"]], "count": 1}
    assert api.query("FROM range($n)", {"n": 9000}).body["rows"] == [[number] for number in range(9000)]


@pytest.mark.parametrize("media_type", [CSV, ARROW])
def test_a_result_loads_as_the_same_rows(api, media_type):
    api.rows(
        "CREATE TABLE t AS SELECT '' a, NULL::TEXT b, e',\"\\n' c, 12345678901234567.89 d, 'nan'::DOUBLE e, now() f,"
        " '\\xFF'::BLOB g, [1, NULL] h, {x: 'y'} i, uuid() j, true k, INTERVAL '1 month -2 days' l,"
        " '{\"a\":1}'::JSON m, 'infinity'::DATE n, '2026-01-01 00:00:00.123456789'::TIMESTAMP_NS o,"
        " [unhex('010203')] p, {b: unhex('0102')} q, MAP {unhex('0102'): unhex('0304')} r"
    )
    assert api.post("tables/t", api.query("FROM t", accept=media_type).body, media_type).body == {"count": 1}
    first, second = api.rows("SELECT COLUMNS(*)::TEXT FROM t")
    assert first == second


def test_requests_share_no_session_state(api):
    assert api.rows("SET VARIABLE x = 1", "SELECT getvariable('x')") == [[None]]
    assert api.query("BEGIN").error == (400, "0A000")
    assert api.query("SELECT 1; SELECT 2").status == 400
    assert api.query("SELECT 1", idempotency_key="k").error == (400, "0A000")


@pytest.mark.slow
def test_a_late_error_leaves_the_response_incomplete(api):
    with pytest.raises(IncompleteRead) as raised:
        api.query("SELECT if(range < 900000, range, error('late')) FROM range(1000000)")
    assert b"late" in raised.value.partial[-300:]


@pytest.mark.slow
@pytest.mark.parametrize(("last", "status"), [("1", 200), ("error('late')", 400)])
def test_over_http_1_0_a_response_has_its_length_or_its_error(api, last, status):
    body = json.dumps({"sql": f"SELECT if(range < 300000, 1, {last}) AS n FROM range(300001)"})
    head = f"POST /v1/query?format=csv HTTP/1.0\r\nContent-Type: {JSON}\r\nContent-Length: {len(body)}"
    with socket.create_connection((api.host, api.port)) as raw:
        raw.sendall(f"{head}\r\nHost: localhost\r\n\r\n{body}".encode())
        with HTTPResponse(raw) as response:
            response.begin()
            assert (response.status, response.length) == (status, len(found := response.read()))
    assert found == b"n\n" + b"1\n" * 300_001 if status == 200 else b"late" in found


def test_accept_chooses_the_format_by_its_weights(api):
    expected = {
        f"{CSV}, {JSON};q=0": CSV,
        f"{JSON}; q=0.5, text/*": CSV,
        f"*/*, {ARROW}": ARROW,
        f"{JSON};q=0": CSV,
        "*/*": JSON,
        "text/html": JSON,
    }
    assert {kind: api.query("SELECT 1", accept=kind).headers["content-type"] for kind in expected} == expected
