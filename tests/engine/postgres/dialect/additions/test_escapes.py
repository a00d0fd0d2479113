"""Strings and identifiers with escapes have PostgreSQL's values, by every way in."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error
from duckraft.engine.postgres.dialect.additions.escapes import without_escapes
from duckraft.engine.session import Session
from tests.engine.gateway.support import rows


@pytest.mark.parametrize(
    ("written", "plain"),
    [
        (r"E'caf\u00e9'", "'café'"),
        (r"e'\U0001F600 \ud83d\ude00'", "'😀 😀'"),
        (r"E'\xc3\xa9\303\251\501'", "'ééA'"),
        (r"E'\u0027\'''\\u0041\t\q\x'", "'''''''\\u0041\tqx'"),
        ("E'\\u0041' -- note\n '\\u0042\\''", "'AB'''"),
        (r"U&'d\0061t\+000061 \\ \d83d\de00'''", "'data \\ 😀'''"),
        (r"u&'!0061!!\' /* note */ uescape '!'", "'a!\\'"),
        (r'U&"caf\00e9\0022"', '"café"""'),
    ],
)
def test_escapes_are_decoded_in_place(written: str, plain: str) -> None:
    assert without_escapes(f"SELECT {written}, 1") == f"SELECT {plain.ljust(len(written))}, 1"


@pytest.mark.parametrize(
    "sql", [r"SELECT E'\\x41\n'", r"SELECT E'', '\u0041', $$ E'\u0041' $$ -- U&'\0041'", 'SELECT menu&"mask"']
)
def test_other_text_is_left_alone(sql: str) -> None:
    assert without_escapes(sql) is sql


@pytest.mark.parametrize(
    ("written", "sqlstate"),
    [
        (r"E'\u12'", "22025"),
        (r"E'\ud83d'", "42601"),
        (r"E'\ude00\ud83d'", "42601"),
        (r"E'\u0000'", "42601"),
        (r"E'\U00110000'", "42601"),
        (r"E'\xe9'", "22021"),
        (r"E'\0'", "22021"),
        (r"U&'\00'", "42601"),
        ("U&'a' UESCAPE '+'", "42601"),
        ("U&'a' UESCAPE", "42601"),
    ],
)
def test_an_invalid_escape_is_reported_at_its_string(written: str, sqlstate: str) -> None:
    with pytest.raises(Error) as raised:
        without_escapes(f"SELECT {written}")
    assert (raised.value.sqlstate, raised.value.position) == (sqlstate, 8)


@pytest.mark.sql
def test_decoded_keys_are_found_again(session: Session) -> None:
    session.execute("SET dialect = postgresql")
    session.execute(r'CREATE TABLE U&"\0074" (k TEXT PRIMARY KEY, n INT)')
    session.execute(r"INSERT INTO t VALUES (E'caf\xc3\xa9', -1)")
    session.execute("INSERT INTO t VALUES " + ", ".join(rf"(E'\u00e9{n}', {n})" for n in range(600)))
    assert rows(session, r"SELECT n FROM t WHERE k = U&'caf\00e9'") == [(-1,)]
    assert rows(session, "SELECT count(*) FROM t WHERE k = 'é' || n") == [(600,)]
