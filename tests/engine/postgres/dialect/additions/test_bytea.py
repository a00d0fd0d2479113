r"""`'\x4142'::bytea` is the bytes that PostgreSQL has for it, however a client writes them."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import DataError
from duckraft.engine.postgres.dialect.additions import translated
from tests.engine.postgres.pg_catalog.support import Asking

pytestmark = pytest.mark.sql("embedded", "distributed")


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        (r"'\x4142'::bytea", b"AB"),
        (r"CAST('\x4142' AS bytea)", b"AB"),
        (r"CAST('\x4142' AS pg_catalog.bytea)", b"AB"),
        (r"bytea '\x41 42'", b"AB"),
        (r"E'\\x4142'::bytea", b"AB"),
        (r"('\x00')::pg_catalog.bytea", b"\0"),
        (r"'\000\001AB'::bytea", b"\0\1AB"),
        (r"'\\134'::bytea", rb"\134"),
        (r"'it''s é'::bytea", "it's é".encode()),
        (r"array['\x4142', '\x43']::bytea[]", [b"AB", b"C"]),
        (r"""'{"\\x4142",NULL}'::bytea[]""", [b"AB", None]),
        (r"'\x4142'::text::bytea", b"AB"),
        (r"CAST('a\\' || '\000é' AS bytea)", b"a\\\0" + "é".encode()),
        (r"'\x41'::bytea::bytea", b"A"),
        (r"'\x4142'::BLOB", b"A42"),
        (r"'\x4142'::text", r"\x4142"),
        ("'{a}'::bytea", b"{a}"),
        ("bytea '{}'", b"{}"),
    ],
)
def test_a_bytea_literal_is_decoded(empty: Asking, sql: str, expected: object) -> None:
    assert empty(f"SELECT {sql}") == [(expected,)]


@pytest.mark.parametrize("text", [r"'\xzz'", r"'\x414'", r"'a\b'"])
def test_an_invalid_bytea_literal_is_rejected(empty: Asking, text: str) -> None:
    with pytest.raises(DataError) as caught:
        translated(empty.session.context, f"SELECT {text}::bytea")
    assert (caught.value.sqlstate, caught.value.position) == ("22P02", 8)


def test_the_default_of_a_column_is_read_as_its_type(empty: Asking) -> None:
    empty(r"CREATE TABLE t (a INTEGER, b bytea NOT NULL DEFAULT '\x4142', c text DEFAULT '\x4142')")
    empty("INSERT INTO t (a) VALUES (1)")
    assert empty("SELECT b, c FROM t") == [(b"AB", r"\x4142")]
