"""These tests cover PostgreSQL's text format of arrays."""

from duckraft.proxy.postgres.values.arrays import parse_array_text


def test_only_an_escaped_blank_stays_at_the_end_of_an_element():
    assert parse_array_text(b"{a\\\\ ,b\\  ,c\\\t}") == [b"a\\", b"b ", b"c\t"]
