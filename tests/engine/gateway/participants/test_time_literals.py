"""Literals replace `now()` and similar functions."""

from __future__ import annotations

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.adapter.composed_sql import execute
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.gateway.participants.time_literals import with_time_literals
from duckraft.engine.parser.determinism import is_replayable

_CALLS = [
    "now()",
    "current_timestamp",
    "transaction_timestamp()",
    "get_current_timestamp()",
    "current_date",
    "today()",
    "current_time",
    "get_current_time()",
    "localtime",
    "localtimestamp",
    "current_localtime()",
    "current_localtimestamp()",
]


@pytest.mark.parametrize("zone", ["UTC", "Asia/Kathmandu"])
@pytest.mark.parametrize("call", _CALLS)
def test_the_literal_has_the_transaction_time_and_the_right_type(duck_cursor, call: str, zone: str) -> None:
    duck.execute(duck_cursor, f"SET TimeZone = '{zone}'")
    duck.execute(duck_cursor, "BEGIN")
    composed = with_time_literals(duck_cursor, f"SELECT {call}")
    assert call not in composed.sql
    same = f"SELECT a = b, typeof(a) = typeof(b) FROM ({composed.sql}) x(a), (SELECT {call}) y(b)"
    assert duck.rows(duck_cursor, same) == [(True, True)]


def test_a_statement_is_replayable_after_substitution(duck_cursor) -> None:
    text = "UPDATE t SET seen = now(), day = current_date - 1 WHERE name = 'now()'"
    assert not is_replayable(text)
    assert is_replayable(with_time_literals(duck_cursor, text).sql)
    plain = "UPDATE t SET a = 1"
    assert with_time_literals(duck_cursor, plain).sql == plain


def test_an_error_after_a_literal_has_its_position_in_the_original_sql(duck_cursor) -> None:
    text = "SELECT now(), nosuch"
    with pytest.raises(ProgrammingError) as raised:
        execute(duck_cursor, with_time_literals(duck_cursor, text))
    assert raised.value.position == text.index("nosuch") + 1
