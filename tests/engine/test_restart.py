"""A database restarts a DuckDB instance that has failed, and loses no commit. `duckdb_faults.py` has the scenarios."""

from __future__ import annotations

import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from unittest.mock import Mock

import pytest

import duckraft
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.node_requests import Execute
from duckraft.engine.postgres.pg_catalog.population import refresh
from duckraft.engine.storage import supervisor
from duckraft.engine.storage.store import ShardStore
from duckraft.engine.tasks import complete
from duckraft.engine.transactions.prepared import PreparedTransactions
from tests.engine import duckdb_faults
from tests.engine.backup.standby.pair import Pair, contents
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.damage import create_database, error_of, values
from tests.engine.duckdb_faults import FAULTS, Injection, call_filter, internal_error, invalidate
from tests.support.waiting import until


@pytest.fixture
def database(tmp_path):
    create_database(tmp_path / "db")
    with Database.open(tmp_path / "db", threads=1) as database:
        yield database


def fail(database):
    """Have the instance fail, and wait for its restart."""
    internal_error(database.gateway.instance)
    database.gateway.transactions.supervisor.wait()


def rows(session, sql):
    return session.execute(sql).fetchall()


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("scenario", duckdb_faults.SCENARIOS)
def test_a_failed_commit_or_checkpoint_of_duckdb_loses_nothing(tmp_path, scenario, fault):
    trial = duckdb_faults.embedded(tmp_path, scenario, fault, only=("COMMIT", "CHECKPOINT"))
    assert trial.counts["faults"]


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("scenario", ["commit", "returning", "prepared", "flush", "checkpoint"])
def test_a_failure_of_any_other_call_loses_nothing(tmp_path, scenario, fault):
    assert duckdb_faults.embedded(tmp_path, scenario, fault).counts["faults"] > 10


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("at_start", [True, False])
def test_a_replay_that_fails_is_repeated(tmp_path, fault, at_start):
    report = duckdb_faults.replay(tmp_path, fault, at_start=at_start, only=("INSERT", "COMMIT"))
    assert not report.startswith("0 faults")


def test_the_scenarios_find_a_commit_that_is_dropped(tmp_path, monkeypatch):
    monkeypatch.setattr(supervisor.Supervisor, "report", lambda *_: None)
    with pytest.raises(AssertionError):
        duckdb_faults.embedded(tmp_path, "commit", "memory", only="COMMIT")


@pytest.mark.slow
def test_sessions_settings_sequences_and_schema_survive(database):
    session = database.session()
    for sql in (
        "SET TimeZone = 'Asia/Tokyo'",
        "SET VARIABLE v = 7",
        "SET memory_limit = '1234MB'",
        "SET threads = 3",
        "SET GLOBAL enable_external_access = false",
        "CREATE SEQUENCE s",
        "CREATE MACRO twice(x) AS 2 * x",
        "CREATE VIEW total AS SELECT twice(count(*)) FROM t",
        "PREPARE p AS FROM total",
    ):
        session.execute(sql)
    names = ("TimeZone", "memory_limit", "threads", "enable_external_access", "allowed_directories")
    asked = f"SELECT getvariable('v'), {', '.join(f'current_setting({name!r})' for name in names)}"
    before, drawn = rows(session, asked), rows(session, "SELECT nextval('s')")
    refresh(database.gateway, "")
    fail(database)
    assert rows(session, asked) == before
    assert rows(session, "SELECT nextval('s')") > drawn
    assert rows(session, "EXECUTE p") == [(8,)]
    session.execute("SET dialect = 'postgresql'")
    assert rows(session, "SELECT relname FROM pg_catalog.pg_class WHERE relname = 't'") == [("t",)]


def test_remote_users_still_cannot_read_files(database, tmp_path):
    (file := tmp_path / "secret.csv").write_text("a\n1\n")
    database.session().execute("CREATE USER bob PASSWORD 'a long password'")
    bob = database.session(Client("bob", "postgres", "127.0.0.1:1"))
    assert rows(bob, "SELECT 1") == [(1,)]
    fail(database)
    assert error_of(lambda: rows(bob, f"FROM read_csv('{file}')")).sqlstate == "42501"
    assert rows(database.session(), "SELECT current_setting('autoload_known_extensions')") == [(False,)]


@pytest.mark.slow
def test_an_open_transaction_is_aborted_and_a_prepared_one_keeps_its_locks(database):
    open_one, prepared = database.session(), database.session()
    for sql in ("BEGIN", "UPDATE t SET v = 1 WHERE k < 100", "PREPARE TRANSACTION 'p'"):
        prepared.execute(sql)
    for sql in ("BEGIN", "UPDATE t SET v = 2 WHERE k = 101"):
        open_one.execute(sql)
    fail(database)
    assert error_of(lambda: open_one.execute("COMMIT")).sqlstate == "40001"
    open_one.execute("SET lock_timeout = '10ms'")
    with pytest.raises(OperationalError, match="lock"):
        open_one.execute("UPDATE t SET v = 3 WHERE k = 1")
    prepared.execute("COMMIT PREPARED 'p'")
    assert values(open_one) == {1: 1, 2: 1, 101: 0, 102: 0}


@pytest.mark.slow
def test_ddl_that_is_being_prepared_survives(database, monkeypatch):
    session, keep = database.session(), PreparedTransactions.keep

    def keep_after_a_restart(*arguments):
        internal_error(database.gateway.instance)
        until(lambda: not database.gateway.transactions.supervisor.is_down)
        keep(*arguments)

    monkeypatch.setattr(PreparedTransactions, "keep", keep_after_a_restart)
    for sql in ("BEGIN", "CREATE TABLE u AS SELECT 1 AS a", "PREPARE TRANSACTION 'p'", "COMMIT PREPARED 'p'"):
        session.execute(sql)
    assert rows(session, "FROM u") == [(1,)]


def test_settings_that_cannot_be_reapplied_do_not_block_a_restart(database, tmp_path):
    session = database.session()
    for setting in (
        "threads = 4",
        "external_threads = 2",
        "threads = 3",
        f"log_query_path = '{tmp_path}/log'",
    ):
        session.execute(f"SET {setting}")
    session.execute("SET enable_external_access = false")
    database.gateway.settings.duckdb["s3_region"] = "of an extension"
    fail(database)
    assert rows(
        session, "SELECT current_setting('external_threads'), current_setting('enable_external_access')"
    ) == [(2, False)]
    assert ["log_query_path" in notice.message for notice in session.take_notices()] == [True]


def test_partitions_have_to_be_requested_again(tmp_path):
    with duckraft.connect(tmp_path) as connection:
        connection.execute("CREATE TABLE t SHARD BY HASH (a) SHARDS 2 AS FROM range(10) r(a)")
        with connection.partitions("FROM t") as partitions:
            fail(connection.database)
            assert error_of(partitions[0].to_arrow_table).sqlstate == "55000"


@pytest.mark.slow
def test_a_standby_continues_after_a_failure_in_the_middle_of_ddl(tmp_path):
    with closing(Pair(tmp_path)) as pair:
        pair.follow(
            "CREATE TABLE t (a INT, b INT) SHARD BY HASH (a) SHARDS 2",
            "INSERT INTO t SELECT i, i FROM range(9) r(i)",
        )
        pair.change("INSERT INTO t VALUES (10, 10)")
        gateway = pair.standby.gateway
        is_target = call_filter(lambda thread: thread.name == "duckraft-standby", "COMMIT")
        with Injection("internal", set(), lambda: gateway.instance, is_target).active():
            pair.source.session().execute("ALTER TABLE t DROP b")
            pair.archiver.flush()
            until(lambda: gateway.transactions.supervisor.generation)
        gateway.transactions.supervisor.wait()
        pair.change("INSERT INTO t VALUES (11)")
        assert contents(pair.standby) == contents(pair.source)


def test_a_lost_temporary_table_does_not_expose_the_one_that_it_hid(database):
    session = database.session()
    session.execute("CREATE TEMP TABLE t (k INTEGER)")
    fail(database)
    assert error_of(lambda: session.execute("DELETE FROM t")).sqlstate == "55000"
    assert len(values(session)) == 4


@pytest.mark.parametrize("as_arrow", [False, True])
def test_open_results_fail_instead_of_ending_early(database, as_arrow):
    session, sql = database.session(), "SELECT k, i FROM t, range(300000) r(i)"
    results = [session.execute(sql, arrow=lambda _: as_arrow) for _ in range(2)]
    read = [(lambda one=one: list(one.batches())) if as_arrow else one.fetchall for one in results]
    fail(database)
    assert [error_of(one).sqlstate for one in read] == ["40001", "40001"]
    assert len(values(session)) == 4


@pytest.mark.parametrize("is_latest", [True, False])
@pytest.mark.parametrize("read", [Result.fetchall, list, Result.fetch_arrow_table])
def test_a_fetch_that_a_restart_overtakes_reports_the_restart(database, read, is_latest):
    session = database.session()
    result = session.execute("SELECT k, i FROM t, range(300000) r(i)")
    if not is_latest:
        values(session)
    fetch = result._read_or_end

    def fetch_after_a_restart(call):
        with ThreadPoolExecutor(1) as pool:
            pool.submit(fail, database).result()
        return fetch(call)

    result._read_or_end = fetch_after_a_restart
    assert error_of(lambda: read(result)).sqlstate == "40001"


def test_a_statement_waits_for_the_restart_and_obeys_its_timeout(database):
    session, gateway = database.session(), database.gateway
    session.execute("SET statement_timeout = '50ms'")
    with gateway.transactions.stores[0].mutex:
        internal_error(gateway.instance)
        with pytest.raises(OperationalError, match="statement timeout"):
            values(session)
    gateway.transactions.supervisor.wait()
    session.execute("RESET statement_timeout")
    assert len(values(session)) == 4


def test_an_autocommit_statement_that_meets_the_failure_of_another_runs_again(database):
    session = database.session()
    invalidate(database.gateway.instance)
    assert len(values(session)) == 4
    assert database.gateway.transactions.supervisor.generation == 1


def test_a_restart_that_fails_names_its_cause(database, monkeypatch):
    monkeypatch.setattr(supervisor, "RETRY_PAUSES_S", (0,))
    full = OperationalError("No space left on device", sqlstate="53100")
    monkeypatch.setattr(ShardStore, "read_applied", Mock(side_effect=full))
    session = database.session()
    internal_error(database.gateway.instance)
    for run in (lambda: values(session), database.session):
        error = error_of(run)
        assert (error.sqlstate, error.hint[:20]) == ("53100", "Free some disk space")


def test_an_in_memory_database_reports_its_data_loss():
    with Database.open() as database:
        session = database.session()
        internal_error(database.gateway.instance)
        assert "no WAL" in error_of(lambda: session.execute("SELECT 1")).hint


def transfer_while_failing(home, victims, restarts, on=""):
    """Sessions transfer and audit while instances fail. Every acknowledged transfer has to be counted in the end."""
    home.session().execute(f"CREATE TABLE a (id INT PRIMARY KEY, n INT, moves INT) SHARD BY HASH (id) {on}")
    home.session().execute("INSERT INTO a SELECT i, 0, 0 FROM range(8) r(i)")
    is_over, done, unknown = threading.Event(), [], []

    def work(fast_path):
        with home.session() as session:
            session.execute(f"SET fast_path = {fast_path}")
            while not is_over.is_set():
                first, second = sorted(random.sample(range(8), 2))
                with suppress(OperationalError):
                    assert rows(session, "SELECT sum(n) FROM a") == [(0,)]
                try:
                    session.execute("BEGIN")
                    session.execute("UPDATE a SET n = n - 1, moves = moves + 1 WHERE id = ?", [first])
                    session.execute("UPDATE a SET n = n + 1 WHERE id = ?", [second])
                    if session.execute("COMMIT").tag == "COMMIT":
                        done.append(first)
                except Error as error:
                    if not error.is_undone:
                        unknown.append(first)
                    elif not error.retryable:
                        raise
                    if session.in_transaction:
                        session.execute("ROLLBACK")

    with ThreadPoolExecutor(3) as pool:
        workers = [pool.submit(work, mode) for mode in ("on", "on", "off")]
        try:
            for _ in range(restarts):
                wanted = len(done) + 3
                until(lambda wanted=wanted: len(done) >= wanted or any(one.done() for one in workers))
                fail(random.choice(victims))
        finally:
            is_over.set()
        for one in workers:
            one.result()
    ((total, moves),) = rows(home.session(), "SELECT sum(n), sum(moves) FROM a")
    assert total == 0
    assert len(done) <= moves <= len(done) + len(unknown)


@pytest.mark.slow
def test_concurrent_transfers_stay_atomic(database):
    transfer_while_failing(database, [database], 4)


@pytest.mark.slow
def test_concurrent_transfers_between_groups_stay_atomic(tmp_path):
    with ExitStack() as stack:
        home, east, west = (
            stack.enter_context(Database.open(tmp_path / name, shards=2, threads=1)) for name in "hew"
        )
        home.gateway.groups = InProcess({"east": east, "west": west})
        transfer_while_failing(home, [home, east, west], 6, "ON GROUPS (east, west)")


def test_a_cached_write_that_waits_for_a_lock_during_a_restart_is_run_again(database):
    session, holder, sql = database.session(), database.session(), "UPDATE keyed SET v = v + 1 WHERE k = 1"
    for setup in (
        "CREATE TABLE keyed (k INT PRIMARY KEY, v INT)",
        "INSERT INTO keyed VALUES (1, 0)",
        sql,
        sql,
        sql,
    ):
        session.execute(setup)
    holder.execute("BEGIN")
    holder.execute(sql)
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(complete, session.submit([Execute(sql)]))
        until(lambda: database.gateway.transactions.locks.is_waited_for(holder.name))
        fail(database)
        assert waiting.result().rowcount == 1
    assert rows(session, "SELECT v FROM keyed") == [(4,)]
