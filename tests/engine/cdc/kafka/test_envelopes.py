"""Formats, envelopes and queries give the rows that their producers mean."""

from datetime import UTC, date, datetime
from decimal import Decimal

import pyarrow as pa
import pytest

from duckraft.engine.wal.rows import INPUT_ROWS

pytestmark = pytest.mark.sql


def test_options_say_how_times_and_unknown_fields_are_read(feed):
    feed.topic.send('{"id": 1.0, "seen": 1500, "day": "04.03.2026"}', '{"id": 2, "other": 1}')
    options = ", epoch_unit = 'ms', date_order = 'DMY', unknown_fields = 'error'"
    feed.create("id INT, seen TIMESTAMPTZ, day DATE", options=options)
    assert feed.rows_at(2) == [(1, datetime(1970, 1, 1, 0, 0, 1, 500_000, UTC), date(2026, 3, 4))]
    assert feed.rejects() == {1: "42703"}


def test_a_csv_message_is_one_row(feed):
    feed.topic.send('"a;\n""";1\n', '"";2', ";3", "x;4", ("4", None), '"open;5', "a;6\nb;7")
    feed.create(
        "id INT PRIMARY KEY, v TEXT", "FORMAT CSV ENVELOPE UPSERT", ", columns = 'v, id', delimiter = ';'"
    )
    assert feed.rows_at(7) == [(1, 'a;\n"'), (2, ""), (3, None)]
    assert feed.rejects() == {5: "22P04", 6: "22P04"}


def test_a_query_reshapes_filters_and_looks_up_each_message(feed):
    feed.ask("CREATE TABLE names AS SELECT 'k' AS code, 'name' AS name")
    feed.topic.send(
        ("k", '{"ids": [1, 2], "v": "a"}'), ("skip", '{"ids": [3]}'), ("k", '{"ids": ["x"]}'), partition=1
    )
    feed.create(
        "id INT, v TEXT, about TEXT",
        "FORMAT JSON AS SELECT unnest(value.ids::INT[]) AS id, value.v,"
        " concat_ws(' ', name, partition, \"offset\", year(timestamp) > 2000) AS about"
        " FROM messages JOIN names ON code = key",
    )
    assert feed.rows_at(3) == [(1, "a", "name 1 0 true"), (2, "a", "name 1 0 true")]
    assert feed.rejects() == {2: "22P02"}


@pytest.mark.slow
def test_a_query_keeps_digits_and_defaults_and_survives_a_bad_zone(feed):
    feed.topic.send('{"id": 12345678901234567.89}', '{"id": 1, "v": null}', '{"id": 2, "zone": "Foo/Bar"}')
    feed.create(
        "id DECIMAL(20, 2), v INT DEFAULT 7",
        "FORMAT JSON AS SELECT value.id, value.v FROM messages WHERE timezone(value->>'zone', timestamp) IS NULL",
    )
    assert feed.rows_at(3) == [(1, None), (Decimal("12345678901234567.89"), 7)]
    assert feed.rejects() == {2: "22023"}


@pytest.mark.internals
def test_a_commit_during_a_query_does_not_make_it_read_uploaded_rows_twice(session, database):
    def batches():
        database.gateway.transactions.gate.try_commit(lambda _: None)
        yield rows

    rows, sql = pa.record_batch({"id": [1]}), f'SELECT count(*) FROM "{INPUT_ROWS}" JOIN t USING (id)'
    session.execute("CREATE TABLE t SHARD BY HASH (id) AS SELECT 1 AS id")
    for given in ([rows], batches()):
        assert session.execute(
            sql, rows=pa.RecordBatchReader.from_batches(rows.schema, given)
        ).fetchall() == [(1,)]
