"""A long VALUES list skips token-by-token translation, and keeps its meaning."""

from __future__ import annotations

from datetime import datetime

import pytest

from duckraft.engine.postgres import preparation
from duckraft.engine.postgres.listed_writes import ListedWrite
from duckraft.proxy.postgres import messages
from tests.proxy.postgres.wire_client import Client

_ROWS = ", ".join(f"({number}, 'name {number}')" for number in range(10, 1_000))


@pytest.fixture
def seen(monkeypatch):
    """Return the list of the texts that are translated."""
    texts, translate = [], preparation.translated
    monkeypatch.setattr(preparation, "translated", lambda *given: texts.append(given[1]) or translate(*given))
    return texts


def test_a_list_of_literals_is_translated_once_without_its_values(client: Client, seen) -> None:
    assert client.say(messages.Query(f"INSERT INTO t VALUES {_ROWS};")) == "C(INSERT 0 990) ZI"
    assert (
        client.say(messages.Query(f"INSERT INTO t VALUES {_ROWS.replace('(', '(-')}")) == "C(INSERT 0 990) ZI"
    )
    assert seen == ["INSERT INTO t VALUES (NULL, NULL), (NULL, NULL) "]
    assert client.session.execute("SELECT count(*), max(n) FROM t").fetchall() == [(1983, "name 999")]


@pytest.mark.slow
def test_a_value_that_does_not_fit_its_column_is_rejected_in_any_row(client: Client) -> None:
    client.say(messages.Query("CREATE TABLE u (id INTEGER, n VARCHAR(8))"))
    assert (
        client.say(messages.Query(f"INSERT INTO u VALUES {_ROWS}, (1, 'too long for it')")) == "E(22001) ZI"
    )
    assert client.session.execute("SELECT count(*) FROM u").fetchall() == [(0,)]
    assert client.say(messages.Query(f"INSERT INTO u VALUES {_ROWS}")) == "C(INSERT 0 990) ZI"
    assert client.session.execute("SELECT count(*) FROM u").fetchall() == [(990,)]


_WITH_CASTS = (
    r"({0}::bigint, 'it''s {0}', 0.14285714285714285, TRUE, '2026-01-02T03:04:05'::timestamp),"
    r" ( -{0}, E'a\\b', 1e-05, NULL, NULL)"
)
_INTO = "INSERT INTO u VALUES "


def with_casts(client: Client, last: str = "") -> str:
    client.say(messages.Query("CREATE TABLE u (id BIGINT, n VARCHAR(9), x FLOAT, b BOOLEAN, made TIMESTAMP)"))
    return _INTO + ", ".join(map(_WITH_CASTS.format, range(1, 101))) + last


def test_a_list_with_casts_and_escapes_is_not_translated(client: Client, seen) -> None:
    sql = with_casts(client)
    assert client.say(messages.Parse("s", sql, ())) == "1"
    assert isinstance(client.backend._statements["s"].own, ListedWrite)
    assert client.say(messages.Query(sql)) == "C(INSERT 0 200) ZI"
    assert sql not in seen
    assert client.session.execute("FROM u WHERE abs(id) = 7 ORDER BY id").fetchall() == [
        (-7, "a\\b", 1e-05, None, None),
        (7, "it's 7", 1 / 7, True, datetime(2026, 1, 2, 3, 4, 5)),
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("last", "answer", "rows"),
    [
        (", (0, 1.50::int, 1, true, NULL)", "C(INSERT 0 201) ZI", [("2",)]),
        (", (0, upper('a'), 1, true, NULL)", "C(INSERT 0 201) ZI", [("A",)]),
        (", (0, 'far too long', 1, true, NULL)", "E(22001) ZI", []),
        (", (0, 'a', 1, true)", "E(42601) ZI", []),
        (", (", "E(42601) ZI", []),
    ],
)
def test_any_row_may_be_of_another_kind(client: Client, last: str, answer: str, rows: list[object]) -> None:
    assert client.say(messages.Query(with_casts(client, last))) == answer
    assert client.session.execute("SELECT n FROM u WHERE id = 0").fetchall() == rows


@pytest.mark.slow
def test_parameters_get_the_types_of_their_columns_and_follow_the_table(client: Client) -> None:
    client.say(messages.Query("CREATE OR REPLACE TABLE t (id BIGINT PRIMARY KEY, n TEXT)"))
    sql = "INSERT INTO t VALUES " + ", ".join(f"(${n}::BIGINT, ${n + 1})" for n in range(1, 1000, 2))
    client.say(messages.Parse("s", sql, ()))
    assert client.backend._statements["s"].types == (20, 25) * 500
    values = tuple(f"0{n}".encode() for n in range(10, 1010))
    run = (messages.Bind("", "s", (), values, ()), messages.Execute("", 0), messages.Sync())
    for change, expected in (("SELECT 1", "011"), ("ALTER TABLE t ALTER n TYPE INTEGER", 11)):
        client.say(messages.Query("DELETE FROM t"), messages.Query(change))
        assert client.say(*run) == "2 C(INSERT 0 500) ZI"
        assert client.session.execute("SELECT n FROM t WHERE id = 10").fetchall() == [(expected,)]


@pytest.mark.parametrize(("last", "count"), [("current_timestamp", 601), ("NULL", 600)])
def test_now_has_the_same_value_in_all_rows(client: Client, seen, last: str, count: int) -> None:
    client.say(messages.Query("CREATE TABLE u (id INT, made TIMESTAMP)"))
    sql = f"{_INTO}{''.join(f'({number}, NOW()),  ' for number in range(600))}(600, {last})"
    assert client.say(messages.Query(sql)) == "C(INSERT 0 601) ZI"
    assert (sql in seen) == (last == "NULL")
    assert client.session.execute("SELECT count(made), count(DISTINCT made) FROM u").fetchall() == [
        (count, 1)
    ]


@pytest.mark.parametrize("cast", ["", "::text"])
@pytest.mark.parametrize("source", ["{}", "(SELECT * FROM {}) AS s"])
def test_a_relation_of_texts_is_not_translated_if_it_is_cast_or_joined(
    client: Client, seen, cast: str, source: str
) -> None:
    client.say(
        messages.Query(
            "SET dialect = 'postgresql'; CREATE TABLE u (id int PRIMARY KEY, n text) SHARD BY HASH (id)"
        )
    )
    client.say(messages.Query("INSERT INTO u VALUES (7, '')"))
    rows = ", ".join(f"({number}, '{{1/2/26}}')" for number in range(1, 200))
    relation = source.format(f"(VALUES (0, 'a'{cast}), {rows}) AS s (id, n)")
    sql = f"UPDATE u SET n = s.n FROM {relation} WHERE u.id = s.id"
    assert client.say(messages.Query(sql)) == "C(UPDATE 1) ZI"
    assert (sql in seen) == (not cast and "SELECT" in source)
    assert client.session.execute("SELECT n FROM u").fetchall() == [("{1/2/26}",)]


def test_a_late_row_is_read_as_in_postgresql(client: Client) -> None:
    client.say(messages.Query("SET dialect = 'postgresql'; CREATE TABLE u (n text, t timestamp)"))
    rows = "('1/2/26', '2026-01-01 10:00:00'), " * 300
    client.say(messages.Query(f"{_INTO}{rows}('1/2/26', '2026-01-01 11:00:00 PM')"))
    assert client.session.execute("SELECT max(n), max(hour(t)) FROM u").fetchall() == [("1/2/26", 23)]


def test_bytes_and_arrays_in_a_list_are_read_as_in_postgresql(client: Client, seen) -> None:
    client.say(
        messages.Query(
            "SET dialect = 'postgresql'; CREATE TABLE u (id int PRIMARY KEY, b bytea, tags text[])"
        )
    )
    rows = ", ".join(rf"""({number}, '\x00ff'::bytea, '{{a,"b, c",NULL}}')""" for number in range(300))
    assert client.say(messages.Query(sql := _INTO + rows)) == "C(INSERT 0 300) ZI"
    assert sql not in seen
    assert client.session.execute("SELECT DISTINCT b, tags FROM u").fetchall() == [
        (b"\0\xff", ["a", "b, c", None])
    ]


def test_a_cached_plan_follows_the_time_zone(client: Client) -> None:
    client.say(messages.Query("CREATE TABLE u (id int PRIMARY KEY, t timestamptz) SHARD BY HASH (id)"))
    for at, zone in enumerate(["UTC"] * 4 + ["Asia/Tokyo"] * 4):
        rows = ", ".join(f"({100 * at + number}, '1970-01-02 00:00:00')" for number in range(100))
        client.say(messages.Query(f"SET TimeZone = '{zone}'"), messages.Query(_INTO + rows))
    found = client.session.execute(
        "SELECT id // 400, epoch(t) / 3600, count(*) FROM u GROUP BY ALL ORDER BY 1"
    )
    assert found.fetchall() == [(0, 24, 400), (1, 15, 400)]


@pytest.fixture
def typed(client: Client) -> Client:
    client.say(messages.Query("SET dialect = 'postgresql'"))
    client.say(
        messages.Query("CREATE TABLE u (id int PRIMARY KEY, n varchar(5), t timestamp, w numeric(30, 15))")
    )
    return client


def test_a_parameter_has_the_type_of_its_cast(typed: Client) -> None:
    rows = ", ".join(f"(${at}, ${at + 1}::timestamptz)" for at in range(1, 200, 2))
    typed.say(messages.Parse("s", f"INSERT INTO u (id, t) VALUES {rows}", ()))
    assert typed.backend._statements["s"].types == (23, 1184) * 100


def test_a_numeric_of_a_relation_keeps_its_digits(typed: Client) -> None:
    rows = ", ".join(f"({number}, '0.123456789012'::numeric)" for number in range(100))
    typed.say(messages.Query("INSERT INTO u (id) VALUES (7)"))
    typed.say(messages.Query(f"UPDATE u SET w = s.w FROM (VALUES {rows}) AS s (id, w) WHERE u.id = s.id"))
    assert typed.session.execute("SELECT w::text FROM u").fetchall() == [("0.123456789012000",)]


@pytest.mark.slow
def test_now_must_fit_its_column(typed: Client) -> None:
    rows = ", ".join(f"({number}, now())" for number in range(300))
    assert typed.say(messages.Query(f"INSERT INTO u (id, n) VALUES {rows}")).startswith("E(22")


def test_a_list_in_returning_is_described(client: Client) -> None:
    sql = f"UPDATE t SET n = 'x' WHERE id = 1 RETURNING id IN {tuple(range(300))}"
    answer = client.say(messages.Parse("", sql, ()), messages.Describe("S", ""), messages.Sync())
    assert " T" in answer


def test_the_columns_of_returning_follow_their_table(client: Client) -> None:
    client.say(messages.Query("CREATE TABLE u (id int, n varchar(9))"))
    client.say(
        messages.Parse("s", f"{_INTO}{_ROWS} RETURNING n", ()), messages.Describe("S", "s"), messages.Sync()
    )
    assert client.backend._statements["s"].own.source.endswith("RETURNING n")
    assert client.say(messages.Query("ALTER TABLE u ALTER n TYPE blob")) == "C(ALTER TABLE) ZI"
    assert client.say(messages.Bind("", "s", (), (), ()), messages.Sync()) == "E(0A000) ZI"
