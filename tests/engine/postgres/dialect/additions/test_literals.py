r"""A text without a cast is read as what its place asks for, such as `'\x4142'` in a column of bytes."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from duckraft.engine.errors import ProgrammingError
from duckraft.engine.postgres.dialect.additions import translated
from duckraft.engine.postgres.dialect.additions.parameters import complex_parameter_types
from tests.engine.postgres.pg_catalog.support import Asking

pytestmark = pytest.mark.sql("embedded", "distributed")


@pytest.fixture
def photos(empty: Asking) -> Asking:
    """Provide a query function on a database with a table of bytes and lists."""
    empty("CREATE TABLE photos (id INTEGER PRIMARY KEY, raw bytea, note text, tags text[], parts bytea[])")
    return empty


@pytest.mark.parametrize(
    "sql",
    [
        r"INSERT INTO photos (id, raw, note) VALUES (1, '\x4142', '\x4142')",
        r"INSERT INTO photos (id, raw, note) VALUES (1, E'\\x4142', '\x4142') ON CONFLICT DO NOTHING",
        r"INSERT INTO public.photos (id, note, raw) SELECT 1, '\x4142', '\x4142'",
        r"INSERT INTO photos SELECT 1, '\x4142' AS raw, '\x4142', NULL, NULL",
        r"INSERT INTO photos (id, note, raw) SELECT 1, '\x4142', '\x4142' ON CONFLICT DO NOTHING",
        r"INSERT INTO photos (id, raw, note) VALUES (1, '\x4142'::bytea, '\x4142')",
    ],
)
def test_an_insert_keeps_the_bytes(photos: Asking, sql: str) -> None:
    photos(sql)
    assert photos("SELECT id, raw, note FROM photos") == [(1, b"AB", r"\x4142")]


def test_updates_and_conditions_decode_literals_for_bytea_columns(photos: Asking) -> None:
    photos(r"INSERT INTO photos (id, raw, note) VALUES (1, '\x4142', 'a'), (2, '\x43', '\x43')")
    photos(r"UPDATE photos SET raw = '\x44', note = '\x44' WHERE raw IN ('\x4142', '\x00')")
    assert photos(r"SELECT id, note FROM photos WHERE raw = '\x44'") == [(1, r"\x44")]
    photos(r"DELETE FROM photos WHERE note = '\x43' AND raw <> '\x44'")
    assert photos("SELECT id FROM photos") == [(1,)]


def test_array_literals_become_lists_for_list_columns(photos: Asking) -> None:
    photos(r"""INSERT INTO photos VALUES (1, NULL, '{a,b}', '{a,"b c",NULL}', '{"\\x4142"}')""")
    assert photos("SELECT note, tags, parts FROM photos") == [("{a,b}", ["a", "b c", None], [b"AB"])]


def test_prepared_statement_arguments_are_typed_by_context(photos: Asking) -> None:
    photos("PREPARE add AS INSERT INTO photos (id, raw, note) VALUES ($1, $2, $3)")
    photos(r"EXECUTE add(1, '\x4142', '\x4142')")
    assert photos("SELECT raw, note FROM photos") == [(b"AB", r"\x4142")]


@pytest.mark.parametrize(
    "sql",
    [
        r"INSERT INTO orders VALUES ('\x4142')",
        "INSERT INTO photos (id, note) VALUES (1, 'plain')",
        r"INSERT INTO photos (id, note) VALUES (1, 'C:\new')",
        """INSERT INTO photos (id, note) VALUES (1, '{"a": 1}')""",
    ],
)
def test_other_texts_stay_as_they_are(photos: Asking, sql: str) -> None:
    assert translated(photos.session.context, sql) is sql


def test_parameter_types_are_inferred_from_context(photos: Asking) -> None:
    context = photos.session.context
    assert complex_parameter_types(
        context, "INSERT INTO photos (id, raw, note, tags) VALUES ($1, $2, $3, $4)"
    ) == {
        2: "BLOB",
        4: "VARCHAR[]",
    }


def test_a_question_mark_operator_is_a_statement_error(photos: Asking) -> None:
    with pytest.raises(ProgrammingError) as caught:
        photos("""SELECT '{"a": 1}' ? 'a', raw || '{a}' FROM photos""")
    assert caught.value.sqlstate == "42601"


@pytest.mark.slow
def test_set_default_reads_a_literal_as_the_column_type(photos: Asking) -> None:
    photos("ALTER TABLE public.photos ALTER COLUMN tags SET DEFAULT '{}'")
    photos(r"ALTER TABLE photos ALTER raw SET DEFAULT '\x4142'")
    photos("INSERT INTO photos (id) VALUES (1)")
    assert photos("SELECT raw, tags FROM photos") == [(b"AB", [])]
    defaults = "SELECT column_default FROM information_schema.columns WHERE column_name = 'tags'"
    assert ("'{}'::text[]",) in photos(defaults)


_TEXT = "2026-01-02 03:04:05.678 +01:00"
_TIME = datetime(2026, 1, 2, 2, 4, 5, 678_000, tzinfo=UTC)


@pytest.mark.parametrize(
    "sql",
    [
        f"INSERT INTO events VALUES (coalesce(NULL, 1), '{_TEXT}', '{_TEXT}'), (2, NULL, NULL)",
        f"INSERT INTO events (note, happened) SELECT '{_TEXT}', '{_TEXT}'",
    ],
)
def test_a_time_may_have_a_blank_before_its_offset(empty: Asking, sql: str) -> None:
    empty("CREATE TABLE events (id INTEGER, happened TIMESTAMPTZ, note VARCHAR)")
    empty(sql)
    query = f"SELECT happened, note FROM events WHERE happened = '{_TEXT}' AND note = '{_TEXT}'"
    assert empty(query) == [(_TIME, _TEXT)]


def test_casts_accept_a_space_before_the_offset(empty: Asking) -> None:
    assert empty(f"SELECT '{_TEXT}'::timestamptz, timestamptz '2026-01-02 02:04:05.678 Z'") == [
        (_TIME, _TIME)
    ]


def test_a_writing_cte_keeps_the_bytes(photos: Asking) -> None:
    photos("INSERT INTO photos (id) VALUES (1)")
    photos(r"WITH changed AS (UPDATE photos SET raw = '\x00ff' RETURNING id) SELECT * FROM changed")
    assert photos(r"SELECT raw, raw || '\x4142' FROM photos") == [(b"\0\xff", b"\0\xffAB")]
