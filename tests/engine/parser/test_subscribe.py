"""These tests cover the parsing of SUBSCRIBE."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.parser.subscribe import Subscribe, parse_subscribe


def test_a_statement_is_read_as_it_was_written():
    asked = Subscribe((("t",), ("shop", 'a "b".c')), "it's", with_snapshot=True, until_now=True)
    assert parse_subscribe(asked.sql) == asked
    assert parse_subscribe("subscribe to t;") == Subscribe((("t",),))


@pytest.mark.parametrize(
    ("mark", "given", "position"), [("?", ["p"], "p"), ("$at", {"at": "p"}, "p"), ("$1", [None], None)]
)
def test_the_position_may_be_a_parameter(mark, given, position):
    assert parse_subscribe(f"SUBSCRIBE TO t FROM {mark}", given).position == position


@pytest.mark.parametrize(
    ("rest", "given", "sqlstate"),
    [
        ("", None, "42601"),
        ("t", None, "42601"),
        ("TO", None, "42601"),
        ("TO t,", None, "42601"),
        ("TO t FROM", None, "42601"),
        ("TO t FROM 5", None, "42601"),
        ("TO t UNTIL", None, "42601"),
        ("TO t WHERE a", None, "42601"),
        ("TO t FROM ?", None, "08P01"),
        ("TO t", [1], "42P02"),
    ],
)
def test_anything_else_is_refused(rest, given, sqlstate):
    with pytest.raises(ProgrammingError) as caught:
        parse_subscribe(f"SUBSCRIBE {rest}", given)
    assert caught.value.sqlstate == sqlstate
