"""Sources react to their statements and to topic changes, and mask their secrets."""

import ctypes
import re
from contextlib import closing

import pytest

from duckraft.engine.access.masking import masked
from duckraft.engine.cdc.kafka import reader, topic
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.parser.split import split_script
from duckraft.engine.restore import restore
from duckraft.proxy.databases import Databases
from tests.docs.test_manual import page_named

from .broker import Broker, wait_for
from .conftest import Feed


def ids(*numbers):
    return [f'{{"id": {number}}}' for number in numbers]


def sqlstate_of(session, sql):
    with pytest.raises(Error) as raised:
        session.execute(sql)
    return raised.value.sqlstate


@pytest.fixture(autouse=True)
def _frequent_surveys(monkeypatch):
    monkeypatch.setattr(reader, "SURVEY_S", 0.1)


@pytest.mark.slow
@pytest.mark.sql
def test_a_source_can_start_late_pause_seek_and_follow_new_columns(feed):
    feed.topic.send(*ids(0))
    feed.create("id INT", options=", start = 'latest'")
    feed.topic.send(*ids(1))
    assert feed.rows_at(2) == [(1,)]
    feed.ask("ALTER SOURCE s PAUSE", "ALTER TABLE t ADD COLUMN v INT")
    feed.topic.send('{"id": 2, "v": 5}')
    feed.wait_for_status(state="paused", lag=1)
    assert feed.ask("SELECT sum(value) FROM duckraft.metrics WHERE name = 'duckraft_source_lag'") == [(1,)]
    feed.ask("TRUNCATE t", "ALTER SOURCE s SEEK TO 'earliest'", "ALTER SOURCE s RESUME")
    assert feed.rows_at(3) == [(0, None), (1, None), (2, 5)]
    for sql in ("DROP TABLE t", "ALTER TABLE t RENAME TO u", "DROP SCHEMA pg_ingest CASCADE"):
        assert sqlstate_of(feed.session, sql) == "2BP01"
    assert (
        feed.ask("DROP SOURCE s", "DROP TABLE t", "FROM pg_ingest.offsets") == feed.ask("SHOW SOURCES") == []
    )


@pytest.mark.slow
def test_invalid_statements_change_nothing(feed, database):
    feed.create("id INT")
    create = f"CREATE SOURCE other INTO t FROM KAFKA ({feed.topic.options}"
    expected = {
        f"{create}, plugin_library_paths = 'x') FORMAT JSON": "22023",
        f"{create}, start = 'soon') FORMAT JSON": "22023",
        f"{create}, security_protocol = 'none') FORMAT JSON": "08001",
        f"{create}, sasl_username = 'u') FORMAT JSON": "22023",
        f"{create}, security_protocol = 'ssl', sasl_username = 'u') FORMAT JSON": "22023",
        f"{create}, security_protocol = 'sasl_plaintext', ssl_ca_location = 'x') FORMAT JSON": "22023",
        "ALTER SOURCE s SET (ssl_ca_location = 'x')": "22023",
        "ALTER SOURCE s SET (on_conflict = 'update')": "22023",
        "ALTER SOURCE s SET (epoch_unit = 'days')": "22023",
        f"{create}, epoch_unit = 's') FORMAT JSON ENVELOPE DEBEZIUM": "22023",
        f"{create}) FORMAT AVRO": "22023",
        f"{create}) FORMAT CSV": "22023",
        f"{create}) FORMAT XML": "42601",
        f"{create}) FORMAT JSON ENVELOPE UPSERT": "42P10",
        f"{create}) FORMAT JSON AS SELECT key AS nosuch FROM messages": "42703",
        f"{create.replace('other', 's')}) FORMAT JSON": "42710",
        "ALTER SOURCE s SET (topic = 'x')": "22023",
        "ALTER SOURCE s SEEK PARTITION 9 TO '0'": "22023",
        "DROP SOURCE other": "42704",
    }
    before = database.catalog.sources
    assert {sql: sqlstate_of(feed.session, sql) for sql in expected} == expected
    feed.ask(
        "CREATE USER root SUPERUSER PASSWORD 'p'", "CREATE USER ann PASSWORD 'p'", "GRANT ALL ON t TO ann"
    )
    for sql in (f"{create}) FORMAT JSON", "ALTER SOURCE s PAUSE", "SHOW SOURCES", "FROM pg_ingest.rejects"):
        assert sqlstate_of(database.session(Client("ann", "lines")), sql) == "42501"
    assert database.catalog.sources == before


@pytest.mark.slow
def test_deleted_offsets_stop_the_source(feed, broker):
    feed.create("id INT")
    feed.ask("ALTER SOURCE s PAUSE")
    for message in ids(0, 1):
        feed.topic.send(message)
    broker.control("partition_delete_records", feed.topic.name, 0, ctypes.c_int64(1))
    feed.ask("ALTER SOURCE s RESUME")
    feed.wait_for_status(state="stopped")
    ((error,),) = feed.ask("SELECT error FROM duckraft.sources")
    assert "does not have offset 0 of partition 0" in error
    feed.ask(re.search("ALTER.*'", error)[0], "ALTER SOURCE s RESUME")
    assert feed.rows_at(2) == [(1,)]


@pytest.mark.slow
def test_an_offset_beyond_the_end_stops_the_source_with_advice_that_loads_nothing_twice(feed):
    feed.topic.send(*ids(0))
    feed.create("id INT")
    feed.wait_for(1)
    feed.ask("ALTER SOURCE s SEEK PARTITION 0 TO '9'")
    feed.wait_for_status(state="stopped")
    feed.topic.send(*ids(1))
    ((error,),) = feed.ask("SELECT error FROM duckraft.sources")
    feed.ask(re.search("ALTER.*'", error)[0], "ALTER SOURCE s RESUME")
    assert feed.rows_at(2) == [(0,), (1,)]


@pytest.mark.slow
def test_a_recreated_topic_stops_the_source_even_if_it_has_the_next_offset(feed, broker):
    feed.topic.send(*ids(0), partition=1)
    feed.create("id INT")
    feed.wait_for(1)
    feed.ask("ALTER SOURCE s PAUSE")
    broker.control("topic_delete", feed.topic.name)
    feed.topic = broker.topic(2, feed.topic.name)
    feed.topic.send(*ids(1, 2), partition=1)
    feed.ask("ALTER SOURCE s RESUME")
    feed.wait_for_status(state="stopped")
    assert "was recreated" in feed.ask("SELECT error FROM duckraft.sources")[0][0]
    assert feed.rows_at(1) == [(0,)]
    feed.ask("ALTER SOURCE s SEEK PARTITION 0 TO 'earliest'", "ALTER SOURCE s RESUME")
    assert feed.rows_at(2) == [(0,), (1,), (2,)]


@pytest.mark.slow
def test_a_source_reads_without_access_to_its_consumer_group(session):
    find_coordinator, denied, count = ctypes.c_int16(10), 30, 900
    with Broker() as broker:
        feed = Feed(session, broker)
        feed.topic.send(*ids(1))
        errors = (ctypes.c_int * count)(*[denied] * count)
        broker.call("push_request_errors_array", find_coordinator, ctypes.c_size_t(count), errors)
        feed.create("id INT")
        assert feed.rows_at(1) == [(1,)]
        feed.ask("DROP SOURCE s")


@pytest.mark.slow
def test_transaction_markers_leave_no_lag(feed, broker, database, monkeypatch):
    properties = topic.consumer_properties  # The mock's transaction markers have no checksum.
    monkeypatch.setattr(
        topic, "consumer_properties", lambda source: properties(source) | {"check.crcs": False}
    )
    feed.topic = broker.topic(**{"transactional.id": "p"})
    (producer := feed.topic.producer).init_transactions()
    for number in range(3):
        producer.begin_transaction()
        feed.topic.send(*ids(number))
        producer.commit_transaction()
    feed.create("id INT")
    assert feed.rows_at(6) == [(0,), (1,), (2,)]
    # The mock does not report aborted transactions, so no consumer of it can skip them.
    assert properties(database.catalog.source("s"))["isolation.level"] == "read_committed"
    feed.wait_for_status(lag=0)


@pytest.mark.slow
def test_a_new_partition_is_read_from_its_start_after_an_outage(feed, broker, monkeypatch):
    feed.topic.send(*ids(1), partition=1)
    monkeypatch.setattr(topic, "TIMEOUT_S", 1)
    with monkeypatch.context() as patch:  # The mock cannot add partitions.
        partitions = topic.Topic.partitions
        patch.setattr(topic.Topic, "partitions", lambda self: partitions(self)[:1])
        feed.create("id INT", options=", start = 'latest'")
        broker.control("broker_set_down", 1)
        feed.wait_for_status(state="retrying")
        broker.control("broker_set_up", 1)
        feed.wait_for_status(state="streaming", partitions=1)
    assert feed.rows_at(1) == [(1,)]


@pytest.mark.slow
def test_a_source_resumes_after_resharding_reopening_and_a_restore(broker, tmp_path):
    with Database.open(tmp_path / "db") as database:
        feed = Feed(database.session(), broker)
        feed.ask(f"SET GLOBAL archive = '{tmp_path / 'archive'}'")
        feed.create("id INT", options=", schema_registry_password = 'hunter2'")
        feed.topic.send(*ids(1))
        feed.ask("ALTER TABLE t SHARD BY HASH (id) SHARDS 3")
        feed.rows_at(1)
        feed.ask("BACKUP")
    feed.topic.send(*ids(2))
    restore(str(tmp_path / "archive"), tmp_path / "copy")
    for name in ("db", "copy"):
        with Database.open(tmp_path / name) as database:
            feed.session = database.session()
            password = database.catalog.source("s").option("schema_registry_password")
            assert password == "hunter2" * (name == "db")
            if name == "copy":
                feed.wait_for_status(state="stopped", lag=1)
                feed.ask("ALTER SOURCE s RESUME")
            assert feed.rows_at(2) == [(1,), (2,)]


@pytest.mark.slow
def test_the_source_of_a_template_goes_on_and_its_copy_is_stopped(broker, tmp_path):
    with Database.open(tmp_path) as main, closing(Databases(main, list)) as databases:
        databases.create("a", "", None, None)
        Feed(databases._get_or_open("a").session(), broker).create("id INT")
        databases.create("b", "", "a", None)
        assert list(databases._open) == ["a", "b"]
        assert [copy.catalog.source("s").is_paused for copy in databases._open.values()] == [False, True]


def test_passwords_are_masked():
    create = "CREATE SOURCE s INTO t FROM KAFKA (topic = 'a', sasl_password = 'hunter2') FORMAT JSON"
    assert masked(create) == create.replace("hunter2", "***")
    assert "hunter2" not in masked("ALTER SOURCE s SET (ssl_key_password = 'hunter2')")


@pytest.mark.slow
def test_the_statements_of_the_guide_run(feed, broker):
    blocks = re.findall(r"(?ms)^```(?:sql|postgresql)\n(.*?)^```", page_named("ingestion.md").read_text())
    script = re.sub(r"brokers = '\S+', topic = '\w+'", feed.topic.options, "".join(blocks))
    feed.ask(*(statement.text for statement in split_script(script).all_statements()))
    feed.topic.send('{"event": {"id": 7}, "url": "/A", "kind": "view"}')
    feed.wait_for_status(name="views", lag=0)
    wait_for(feed.ask, "SELECT id, page FROM clicks", [(7, "/a")])
