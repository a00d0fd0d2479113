"""Every kind of bracket nests, so a comma inside a list or a struct separates nothing outside it."""

import pytest

from duckraft.engine.parser.brackets import (
    arguments,
    closing,
    enclosing,
    find_word,
    outermost,
    outermost_before,
)
from duckraft.engine.parser.lexer import significant
from tests.engine.gateway.support import rows


def test_a_level_ends_at_its_bracket():
    lexemes = significant("f(a, [b, c], {d: ')'},) c")
    forward = list(outermost(lexemes, 2))
    assert "".join(lexemes[at].text for at in forward) == "a,[],{},"
    assert list(outermost_before(lexemes, 16)) == forward[::-1]
    assert arguments(lexemes, 1) == [(2, 3), (4, 9), (10, 15), (16, 16)]
    assert (closing(lexemes, 1), enclosing(lexemes, 16), enclosing(lexemes, 17)) == (16, 1, -1)
    assert (find_word(lexemes, "C"), find_word(lexemes, "C", start=2)) == (17, None)


@pytest.mark.parametrize(
    ("text", "spans"), [("()", []), ("AS a, b", []), ("(", []), ("(a, [b,", [(1, 2), (3, 6)])]
)
def test_empty_and_unfinished_lists(text, spans):
    assert arguments(significant(text), 0) == spans


@pytest.mark.sql
def test_an_array_does_not_shift_the_types_of_the_values_after_it(session):
    session.execute("SET dialect = $$postgresql$$")
    session.execute("CREATE TABLE t (numbers INT[], note TEXT, bytes BYTEA)")
    session.execute(r"INSERT INTO t VALUES (ARRAY[1, 2], '\x4142', '\x4142')")
    assert rows(session, "SELECT note, bytes FROM t") == [(r"\x4142", b"AB")]
