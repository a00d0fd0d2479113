"""Client input is split into lines and parsed."""

from __future__ import annotations

from decimal import Decimal
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from duckraft.engine.errors import OperationalError
from duckraft.proxy.lines.requests import (
    Cancel,
    Login,
    Malformed,
    Ping,
    Reader,
    Request,
    Response,
    StartTls,
    Statements,
    read_line,
)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (b"select 1; select 2\r", Statements(None, "select 1; select 2")),
        (b"  [1]", Statements(None, "[1]")),
        (b" \t\r", None),
        (b'{"sql":"select 1"}', Statements(None, "select 1")),
        (b'{"id":7,"sql":"select ?","params":[1.0,"a",null],"other":[]}', Statements(7, "select ?", [1.0, "a", None])),
        (b'{"id":"a","sql":"","params":{"x":18446744073709551616}}', Statements("a", "", {"x": 1 << 64})),
        (
            b'{"sql":"select ?","params":[{"type":"DECIMAL(4,2)","value":"1.5"}],"rows_per_line":100000}',
            Statements(None, "select ?", [Decimal("1.50")], 2048),
        ),
        (b'{"cancel":7}', Cancel(7)),
        (b'{"cancel":true}', Cancel(None)),
        (b'{"ping":"x"}', Ping("x")),
        (b'{"ping":null}', Ping(None)),
        (b'{"starttls":true}', StartTls()),
        (b'{"login":{"user":"ada","password":"x","new":1}}', Login("ada", password="x")),
        (b'{"login":{"protocol":1,"user":"ada","application":"a","scram":"n,,"}}', Login("ada", "", "a", None, "n,,")),
        (b'{"response":"c=biws"}', Response("c=biws")),
    ],
)  # fmt: skip
def test_a_line_is_read(line: bytes, expected: Request | None) -> None:
    assert read_line(line) == expected


@pytest.mark.parametrize(
    ("line", "sqlstate", "identifier"),
    [
        (b"select '\xff'", "22021", None),
        (b"select 'a\0b'", "22021", None),
        (b'{"sql":"a\\u0000b"}', "22021", None),
        (b"{", "08P01", None),
        (b'{"sql":"select 1"} x', "08P01", None),
        (b'{"sql":NaN}', "08P01", None),
        (b'{"id":1}', "08P01", 1),
        (b'{"id":1,"sql":"x","ping":1}', "08P01", 1),
        (b'{"id":1,"sql":7}', "08P01", 1),
        (b'{"id":1,"sql":"x","params":7}', "08P01", 1),
        (b'{"id":1,"sql":"x","params":[{"a":1}]}', "22P02", 1),
        (b'{"id":1,"sql":"x","rows_per_line":0}', "08P01", 1),
        (b'{"id":1,"sql":"x","rows_per_line":true}', "08P01", 1),
        (b'{"id":true,"sql":"x"}', "08P01", None),
        (b'{"id":1.5,"sql":"x"}', "08P01", None),
        (b'{"id":"' + b"x" * 257 + b'","sql":"x"}', "08P01", None),
        (b'{"cancel":false}', "08P01", None),
        (b'{"cancel":null}', "08P01", None),
        (b'{"ping":[]}', "08P01", None),
        (b'{"ping":1e999}', "08P01", None),
        (b'{"login":"ada"}', "08P01", None),
        (b'{"login":{"user":1}}', "08P01", None),
        (b'{"login":{"protocol":2}}', "0A000", None),
        (b'{"response":1}', "08P01", None),
        (b'{"a":' * 100_000, "08P01", None),
        (b'{"sql":"x","params":[' + b"[" * 1100 + b"]" * 1100 + b"]}", "08P01", None),
        (b'{"sql":"x","params":[' + b"9" * 5000 + b"]}", "08P01", None),
    ],
)
def test_an_invalid_request_is_reported_in_order(line: bytes, sqlstate: str, identifier: Any) -> None:
    read = read_line(line)
    assert isinstance(read, Malformed)
    assert (read.error.sqlstate, read.id) == (sqlstate, identifier)


LINES = [b'{"id":1,"sql":"select 1"}', b"select 2", b"", b'{"ping":3}', "select 'ä'".encode()]


@given(st.lists(st.integers(0, 100), max_size=12))
def test_parsing_is_independent_of_chunk_boundaries(cuts: list[int]) -> None:
    stream = b"\n".join(LINES) + b"\n"
    reader, found, start = Reader(1000), [], 0
    for cut in [*sorted(cuts), len(stream)]:
        found += reader.feed(stream[start:cut])
        start = max(cut, start)
    assert found == [read for line in LINES if (read := read_line(line)) is not None]
    assert reader.splitter.is_at_boundary


@pytest.mark.parametrize(
    "pieces", [[b"x" * 11], [b"x" * 6, b"x" * 5], [b"x" * 6, b"x" * 5 + b"\n"], [b"x" * 11 + b"\n"]]
)
def test_a_line_that_is_too_long_is_refused_before_it_is_complete(pieces: list[bytes]) -> None:
    reader = Reader(10)
    for piece in pieces[:-1]:
        assert reader.feed(piece) == []
    with pytest.raises(OperationalError) as caught:
        reader.feed(pieces[-1])
    assert caught.value.sqlstate == "54000"


def test_a_line_of_the_maximum_length_is_accepted() -> None:
    reader = Reader(10)
    assert reader.feed(b"select 123\nselect 4") == [Statements(None, "select 123")]


@pytest.mark.parametrize(
    "line",
    [
        rb'{"id":"\ud800","sql":"select 1"}',
        rb'{"login":{"user":"ada","scram":"\uDFFF"}}',
        rb'{"sql":"select ?","params":[{"deep":["\ud83d x"]}]}',
    ],
)
def test_a_lone_surrogate_is_rejected(line: bytes) -> None:
    read = read_line(line)
    assert isinstance(read, Malformed)
    assert (read.error.sqlstate, read.id) == ("22021", None)


def test_a_whole_surrogate_pair_is_a_character() -> None:
    assert read_line(rb'{"sql":"select \ud83e\udd86"}') == Statements(None, "select 🦆")
