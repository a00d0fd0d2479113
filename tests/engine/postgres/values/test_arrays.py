"""These tests cover PostgreSQL's text format of arrays."""

from duckraft.engine.postgres.values.arrays import parse_array


def test_only_an_escaped_blank_stays_at_the_end_of_an_element():
    assert parse_array("{a\\\\ ,b\\  ,c\\\t}") == ["a\\", "b ", "c\t"]
