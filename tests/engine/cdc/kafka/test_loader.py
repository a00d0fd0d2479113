"""A message takes effect once and in order, or is rejected without harm to its neighbours."""

import itertools
from decimal import Decimal

import pytest

from duckraft.engine import crashpoints
from duckraft.engine.cdc.kafka import offsets
from duckraft.engine.errors import OperationalError
from tests.faults.cluster.orders import DAILY, TABLES, TENANTS

from .broker import wait_for
from .order_events import OrderEvents

pytestmark = pytest.mark.sql


@pytest.mark.slow
def test_bad_messages_are_rejected_and_their_neighbours_are_loaded(feed):
    feed.ask("CREATE TABLE p (id INT PRIMARY KEY) REFERENCE", "INSERT INTO p VALUES (1)")
    outcomes = {
        '{"id": 1, "N": 12345678901234567.89, "other": 1}': None,
        '{"id": 2': "22P02",
        b'{"id": 2, "v": "\xff"}': "22P02",
        '{"id": 2, "v": "\\ud800"}': "22P02",
        "[2]": "22P02",
        '{"other": 2}': "22P04",
        '{"id": 1.5}': "22P02",
        '{"id": 2, "n": 1e30}': "22P02",
        '{"id": 2, "v": null}': "23502",
        '{"id": 2, "v": "long"}': "22001",
        '{"id": 2, "n": -1}': "23514",
        '{"id": 2, "p": 9}': "23503",
        '{"id": 2, "d": 20260101}': "22007",
        '{"id": 1}': "23505",
        None: "22004",
        '{"id": "2", "v": "\\"é\\"", "p": 1}': None,
        '{"id": 3, "p": 1}': "23505",
    }
    feed.topic.send(*outcomes)
    feed.create(
        "id INT PRIMARY KEY, v VARCHAR(3) NOT NULL DEFAULT 'x', n DECIMAL(20, 2) CHECK (n > 0),"
        " p INT UNIQUE REFERENCES p (id), d DATE"
    )
    assert feed.rows_at(len(outcomes)) == [
        (1, "x", Decimal("12345678901234567.89"), None, None),
        (2, '"é"', None, 1, None),
    ]
    assert feed.rejects() == {at: sqlstate for at, sqlstate in enumerate(outcomes.values()) if sqlstate}
    assert feed.ask('SELECT value FROM pg_ingest.rejects WHERE "offset" = 1') == [(b'{"id": 2',)]
    feed.wait_for_status(state="streaming", lag=0, rejects=len(outcomes) - 2)


@pytest.mark.slow
def test_the_last_valid_message_of_a_key_wins(feed):
    feed.topic.send(*[f'{{"id": {id_}, "v": 1}}' for id_ in (1, 2, 3, 4)])
    feed.create("id INT PRIMARY KEY, v INT DEFAULT 7 CHECK (v > 0)", "FORMAT JSON ENVELOPE UPSERT")
    feed.rows_at(4)
    feed.topic.send(
        *('{"id": 1, "v": 2}', '{"id": 1, "v": -1}'),
        *(("2", None), ("2", '{"v": 3}')),
        *('{"id": 3, "v": 2}', ('{"id": "03"}', None)),
        *('{"id": 4}', None, ("4", '{"junk": 1}')),
    )
    assert feed.rows_at(13) == [(1, 2), (2, 3), (4, 7)]
    assert feed.rejects() == {5: "23514", 11: "22P04", 12: "22P04"}


def test_only_the_latest_rejects_are_kept(feed):
    feed.topic.send(*"abcde")
    feed.create("id INT", options=", max_rejects = 2")
    feed.wait_for_status(rejects=5)
    assert feed.rejects().keys() == {3, 4}


@pytest.mark.slow
def test_on_error_stop_halts_exactly_before_the_bad_message(feed):
    feed.topic.send('{"id": 1}', '{"id": "x"}', '{"id": 3}')
    feed.create("id INT", options=", on_error = 'stop'")
    feed.wait_for_status(state="stopped", lag=2)
    assert feed.rows_at(1) == [(1,)]
    assert feed.ask("SELECT error FROM duckraft.sources")[0][0].startswith(
        'offset 1 of partition 0: column "id"'
    )
    feed.ask("ALTER SOURCE s SEEK PARTITION 0 TO '2'", "ALTER SOURCE s RESUME")
    assert feed.rows_at(3) == [(1,), (3,)]


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize("is_offset_apart", [False, True])
def test_failures_around_a_commit_lose_nothing_unless_the_offset_commits_apart(
    feed, database, monkeypatch, is_offset_apart
):
    turns, advance = itertools.count(), offsets.advance

    def fail_at_times(point):
        if point.startswith("source-") and next(turns) % 5 in (0, 2):
            raise OperationalError("lost", sqlstate="40003", outcome_known=False)

    monkeypatch.setattr(crashpoints, "reach", fail_at_times)
    if is_offset_apart:
        monkeypatch.setattr(offsets, "advance", lambda _, *given: advance(database.session(), *given))
    feed.ask(
        "CREATE TABLE tenants (id INT PRIMARY KEY) REFERENCE",
        f"INSERT INTO tenants FROM range({TENANTS})",
        f"CREATE TABLE orders ({TABLES['usual'].format(id='bigint').replace('jsonb', 'json')},"
        " PRIMARY KEY (tenant, id), FOREIGN KEY (tenant) REFERENCES tenants (id)) SHARD BY HASH (tenant)",
        f"CREATE INCREMENTAL MATERIALIZED VIEW daily AS {DAILY}",
        f"CREATE SOURCE s INTO orders FROM KAFKA ({feed.topic.options}) FORMAT JSON ENVELOPE UPSERT",
    )
    events = OrderEvents(500, bad_share=0.05, partitions=2)
    for _ in range(3):
        events.send(feed.topic, 300)
        wait_for(feed.ask, "SELECT sum(next_offset) FROM pg_ingest.offsets", [(sum(events.offsets),)])
    assert list(events.differences(feed.ask)) == ["table", "rollup", "rejects"] * is_offset_apart
