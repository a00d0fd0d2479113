"""The backend's handling of protocol messages is tested without a socket."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from duckraft.engine.errors import Error, Notice, OperationalError
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.session import Session
from duckraft.proxy.postgres import messages as m
from tests.engine.two_nodes import Node, two_nodes
from tests.proxy.postgres.wire_client import Client

pytestmark = pytest.mark.shared_database


def test_a_query_is_answered_with_its_rows(client: Client) -> None:
    assert client.say(m.Query("SELECT id FROM t ORDER BY id")) == "T D(1) D(2) D(3) C(SELECT 3) ZI"
    assert client.say(m.Query("")) == "I ZI"
    assert client.say(m.Query("SELECT nowhere FROM t")) == "E(42703) ZI"


def test_client_min_messages_filters_notices(client: Client) -> None:
    for least, told in (("notice", "N(00000) N(01000) "), ("warning", "N(01000) "), ("error", "")):
        client.say(m.Query(f"SET client_min_messages = {least}"))
        client.session.context.notices.extend(
            [Notice("by the way"), Notice("careful", "01000", severity="WARNING")]
        )
        assert client.say(m.Query("SELECT 1")) == f"T D(1) {told}C(SELECT 1) ZI"


def test_several_statements_in_one_query_are_one_transaction(client: Client) -> None:
    assert client.say(m.Query("INSERT INTO t VALUES (4, 'd'); INSERT INTO t VALUES (1, 'again')")) == (
        "C(INSERT 0 1) E(23505) ZI"
    )
    assert client.say(m.Query("SELECT count(*) FROM t")) == "T D(3) C(SELECT 1) ZI"
    assert client.say(m.Query("INSERT INTO t VALUES (4, 'd'); SELECT count(*) FROM t")) == (
        "C(INSERT 0 1) T D(4) C(SELECT 1) ZI"
    )


@pytest.mark.internals
def test_a_multi_statement_query_with_ddl_is_atomic(client: Client) -> None:
    several = "INSERT INTO t VALUES (4, 'd'); CREATE TABLE u (a INTEGER); INSERT INTO u VALUES ({})"
    assert client.say(m.Query(several.format("'x'"))) == "C(INSERT 0 1) C(CREATE TABLE) E(22P02) ZI"
    assert client.say(m.Query(several.format(1))) == "C(INSERT 0 1) C(CREATE TABLE) C(INSERT 0 1) ZI"
    assert client.say(m.Query("SELECT count(*) FROM t, u")) == "T D(4) C(SELECT 1) ZI"


@pytest.mark.internals
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
def test_cursors_and_settings_survive_ddl_and_rollback_undoes_it(client: Client, level: str) -> None:
    client.say(m.Query(f"BEGIN ISOLATION LEVEL {level}"), m.Query("SET LOCAL work_mem = '7MB'"))
    client.say(m.Query("DECLARE c CURSOR FOR SELECT id FROM t ORDER BY id"), m.Query("FETCH c"))
    assert client.say(m.Query("CREATE TABLE u (a SERIAL)")) == "C(CREATE TABLE) ZT"
    assert client.say(m.Query("FETCH c")) == "T D(2) C(FETCH 1) ZT"
    assert client.say(m.Query("SHOW work_mem")) == "T D(7MB) C(SHOW) ZT"
    assert client.say(m.Query("INSERT INTO u VALUES (1)")) == "C(INSERT 0 1) ZT"
    assert client.say(m.Query("DROP TABLE t")) == "C(DROP TABLE) ZT"
    assert client.say(m.Query("ROLLBACK")) == "C(ROLLBACK) ZI"
    assert client.say(m.Query("SELECT count(*) FROM t")) == "T D(3) C(SELECT 1) ZI"
    assert client.say(m.Query("FROM u"), m.Query("SELECT nextval('u_a_seq')")) == "E(42P01) ZI E(42704) ZI"


@pytest.mark.internals
def test_failed_ddl_aborts_the_transaction(client: Client) -> None:
    client.say(m.Query("BEGIN"))
    assert client.say(m.Query("CREATE TABLE t (a INTEGER)")) == "E(42P07) ZE"
    assert client.say(m.Query("SELECT 1")) == "E(25P02) ZE"


def test_begin_includes_earlier_statements_of_the_same_query(client: Client) -> None:
    assert client.say(
        m.Query("INSERT INTO t VALUES (4, 'd'); BEGIN; INSERT INTO t VALUES (5, 'e')")
    ).endswith("ZT")
    assert client.say(m.Query("ROLLBACK")) == "C(ROLLBACK) ZI"
    assert client.say(m.Query("SELECT count(*) FROM t")) == "T D(3) C(SELECT 1) ZI"


def test_transaction_status_is_reported(client: Client) -> None:
    assert client.say(m.Query("BEGIN")) == "C(BEGIN) ZT"
    assert client.say(m.Query("SELECT 1 / 'a'")).endswith("ZE")
    assert client.say(m.Query("SELECT 1")) == "E(25P02) ZE"
    assert client.say(m.Query("COMMIT")) == "N(01000) C(ROLLBACK) ZI"


def test_misplaced_transaction_control_gives_warnings(client: Client) -> None:
    assert client.say(m.Query("COMMIT")) == "N(25P01) C(COMMIT) ZI"
    assert client.say(m.Query("INSERT INTO t VALUES (4, 'd'); ROLLBACK")) == (
        "C(INSERT 0 1) N(25P01) C(ROLLBACK) ZI"
    )
    assert client.say(m.Query("SELECT count(*) FROM t; BEGIN")) == "T D(3) C(SELECT 1) C(BEGIN) ZT"
    assert client.say(m.Query("BEGIN")) == "N(25001) C(BEGIN) ZT"


def test_transaction_statements_do_not_make_an_implicit_transaction_explicit(client: Client) -> None:
    for sql in ("SAVEPOINT a", "RELEASE a", "ROLLBACK TO a"):
        assert client.say(m.Query(f"INSERT INTO t VALUES (4, 'd'); {sql}")) == "C(INSERT 0 1) E(25P01) ZI"
    told = client.say(m.Query("SELECT 1; SET SESSION CHARACTERISTICS AS TRANSACTION READ WRITE"))
    assert told == "T D(1) C(SELECT 1) C(SET) ZI"
    assert client.say(m.Query("SELECT count(*) FROM t")) == "T D(3) C(SELECT 1) ZI"


def test_settings_and_cursors_of_several_statements_end_with_their_transaction(client: Client) -> None:
    assert client.say(m.Query("SET LOCAL work_mem = '7MB'; SHOW work_mem")) == "C(SET) T D(7MB) C(SHOW) ZI"
    assert client.say(m.Query("SHOW work_mem")) == "T D(4MB) C(SHOW) ZI"
    assert client.say(m.Query("SET work_mem = '8MB'; SELECT nowhere")) == "C(SET) E(42703) ZI"
    assert client.say(m.Query("SHOW work_mem")) == "T D(4MB) C(SHOW) ZI"
    told = client.say(m.Query("DECLARE c CURSOR FOR SELECT id FROM t ORDER BY id; FETCH 1 FROM c"))
    assert told == "C(DECLARE CURSOR) T D(1) C(FETCH 1) ZI"
    assert client.say(m.Query("FETCH c")) == "E(34000) ZI"


@pytest.mark.internals
def test_a_commit_that_fails_at_sync_is_followed_by_ready(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    insert = (
        m.Parse("", "INSERT INTO t VALUES (4, 'd')", ()),
        m.Bind("", "", (), (), ()),
        m.Execute("", 0),
        m.Flush(),
    )
    assert client.say(*insert) == "1 2 C(INSERT 0 1)"
    execute = Session.execute

    def fail(self: Session, sql: str, *given: Any, **named: Any) -> Result:
        if sql == "COMMIT":
            raise OperationalError("the disk is full", sqlstate="53100")
        return execute(self, sql, *given, **named)

    monkeypatch.setattr(Session, "execute", fail)
    assert client.say(m.Sync()).startswith("E(53100) Z")


def test_a_prepared_commit_statement_works_on_every_execution(client: Client) -> None:
    assert client.say(m.Parse("c", "COMMIT", ()), m.Sync()) == "1 ZI"
    client.say(m.Query("BEGIN"))
    client.say(m.Query("INSERT INTO t VALUES (4, 'd')"))
    assert client.say(m.Bind("", "c", (), (), ()), m.Execute("", 0), m.Sync()) == "2 C(COMMIT) ZI"
    assert client.say(m.Query("SELECT count(*) FROM t")) == "T D(4) C(SELECT 1) ZI"


def test_a_statement_is_prepared_once_and_run_with_values(client: Client) -> None:
    assert (
        client.say(m.Parse("p", "SELECT n FROM t WHERE id = $1", ()), m.Describe("S", "p"), m.Sync())
        == "1 t T ZI"
    )
    for value, row in ((b"1", "D(a) C(SELECT 1)"), (b"3", "D(c) C(SELECT 1)"), (b"9", "C(SELECT 0)")):
        told = client.say(m.Bind("", "p", (), (value,), ()), m.Describe("P", ""), m.Execute("", 0), m.Sync())
        assert told == f"2 T {row} ZI"


def test_a_prepared_fetch_has_the_columns_of_the_current_cursor(client: Client) -> None:
    client.say(m.Query("BEGIN"))
    client.say(m.Parse("f", "FETCH 1 FROM c", ()), m.Sync())
    for query, row in (("SELECT 7", "D(7)"), ("SELECT 'x', 8", "D(x)")):
        client.say(m.Query(f"DECLARE c CURSOR FOR {query}"))
        told = client.say(m.Bind("", "f", (), (), ()), m.Describe("P", ""), m.Execute("", 0), m.Sync())
        assert told == f"2 T {row} C(FETCH 1) ZT"
        client.say(m.Query("CLOSE c"))


def test_bound_values_must_match_parameter_count_and_types(client: Client) -> None:
    client.say(m.Parse("p", "SELECT n FROM t WHERE id = $1", ()), m.Sync())
    assert client.say(m.Bind("", "p", (), (), ()), m.Execute("", 0), m.Sync()) == "E(08P01) ZI"
    assert client.say(m.Bind("", "p", (), (b"x",), ()), m.Execute("", 0), m.Sync()) == "E(22P02) ZI"


def test_messages_are_skipped_until_sync_after_an_error(client: Client) -> None:
    told = client.say(
        m.Parse("", "INSERT INTO t VALUES (7, 'g')", ()),
        m.Bind("", "", (), (), ()),
        m.Execute("", 0),
        m.Parse("", "SELECT nowhere", ()),
        m.Describe("S", ""),
        m.Bind("", "", (), (), ()),
        m.Execute("", 0),
        m.Sync(),
    )
    assert told == "1 2 C(INSERT 0 1) 1 E(42703) ZI"
    assert client.say(m.Query("SELECT count(*) FROM t")) == "T D(3) C(SELECT 1) ZI"


def test_a_portal_honours_the_row_limit(client: Client) -> None:
    client.say(m.Query("BEGIN"))
    told = client.say(
        m.Parse("", "SELECT id FROM t ORDER BY id", ()),
        m.Bind("c", "", (), (), ()),
        m.Execute("c", 2),
        m.Sync(),
    )
    assert told == "1 2 D(1) D(2) s ZT"
    assert client.say(m.Execute("c", 2), m.Sync()) == "D(3) C(SELECT 1) ZT"
    assert client.say(m.Close("P", "c"), m.Execute("c", 2), m.Sync()) == "3 E(34000) ZE"


def test_a_completed_portal_is_not_executed_again(client: Client) -> None:
    for sql, told in (
        ("SELECT id FROM t WHERE id = 1", "D(1) C(SELECT 1) C(SELECT 0)"),
        ("SHOW work_mem", "D(4MB) C(SHOW) C(SHOW)"),
        ("INSERT INTO t VALUES (4, 'd') RETURNING id", "D(4) C(INSERT 0 1) C(INSERT 0 0)"),
        ("INSERT INTO t VALUES (5, 'e')", "C(INSERT 0 1) E(55000)"),
        ("COPY (SELECT 7) TO STDOUT", "H d c C(COPY 1) E(55000)"),
    ):
        run = (m.Bind("", "", (), (), ()), m.Execute("", 0), m.Execute("", 0), m.Sync())
        assert client.say(m.Parse("", sql, ()), *run) == f"1 2 {told} ZI"


def test_the_unnamed_statement_lasts_until_the_next_query_or_parse(client: Client) -> None:
    bind = (m.Bind("", "", (), (), ()), m.Sync())
    assert client.say(m.Parse("", "SELECT 1", ()), *bind) == "1 2 ZI"
    assert client.say(m.Query("SELECT 2"), *bind) == "T D(2) C(SELECT 1) ZI E(26000) ZI"
    assert client.say(m.Parse("", "SELECT 1", ()), m.Parse("", "SELECT 1; SELECT 2", ()), *bind) == (
        "1 E(42601) ZI"
    )
    assert client.say(*bind) == "E(26000) ZI"


def test_cursors_are_portals_too(client: Client) -> None:
    client.say(m.Query("BEGIN"), m.Query("DECLARE c CURSOR FOR SELECT id FROM t"))
    assert client.say(m.Close("P", "c"), m.Sync()) == "3 ZT"
    assert client.say(m.Query("FETCH c")) == "E(34000) ZE"
    client.say(m.Query("ROLLBACK"), m.Query("BEGIN"), m.Query("DECLARE c CURSOR FOR SELECT id FROM t"))
    assert client.say(m.Parse("", "SELECT 1", ()), m.Bind("c", "", (), (), ()), m.Sync()) == "1 E(42P03) ZE"


def test_a_portal_ends_with_its_transaction_though_another_begins_at_once(client: Client) -> None:
    select = (m.Parse("", "SELECT id FROM t ORDER BY id", ()), m.Bind("p", "", (), (), ()), m.Execute("p", 1))
    client.say(m.Query("BEGIN"))
    assert client.say(*select, m.Sync()) == "1 2 D(1) s ZT"
    client.say(m.Query("COMMIT; BEGIN"))
    assert client.say(m.Execute("p", 1), m.Sync()) == "E(34000) ZE"


def test_portals_end_with_their_transaction(client: Client) -> None:
    client.say(m.Parse("", "SELECT 1", ()), m.Bind("c", "", (), (), ()), m.Sync())
    assert client.say(m.Execute("c", 0), m.Sync()) == "E(34000) ZI"


def test_duplicate_names_are_rejected(client: Client) -> None:
    parse = m.Parse("p", "SELECT 1", ())
    assert client.say(parse, m.Sync()) == "1 ZI"
    assert client.say(parse, m.Sync()) == "E(42P05) ZI"
    assert client.say(m.Close("S", "p"), parse, m.Sync()) == "3 1 ZI"
    assert client.say(m.Bind("", "q", (), (), ()), m.Sync()) == "E(26000) ZI"


@pytest.mark.internals
def test_explain_can_be_described(client: Client) -> None:
    assert client.say(m.Parse("", "EXPLAIN SELECT 1", ()), m.Describe("S", ""), m.Sync()) == "1 t T ZI"
    told = client.say(m.Bind("", "", (), (), ()), m.Describe("P", ""), m.Execute("", 0), m.Sync())
    assert told.startswith("2 T D(")


def test_describing_a_write_does_not_run_it(client: Client) -> None:
    told = client.say(
        m.Parse("", "INSERT INTO t VALUES ($1, $2) RETURNING id", ()),
        m.Describe("S", ""),
        m.Bind("", "", (), (b"8", b"h"), ()),
        m.Describe("P", ""),
        m.Sync(),
    )
    assert told == "1 t T 2 T ZI"
    assert client.say(m.Query("SELECT count(*) FROM t")) == "T D(3) C(SELECT 1) ZI"


def test_copy_in_and_out(client: Client) -> None:
    told = client.say(
        m.Query("COPY t FROM STDIN"), m.CopyData(b"4\td\n5\t\\N"), m.CopyData(b"\n"), m.CopyDone()
    )
    assert told == "G C(COPY 2) ZI"
    told = client.say(m.Query("COPY (SELECT n FROM t WHERE id > 3 ORDER BY id) TO STDOUT"))
    assert told == "H d d c C(COPY 2) ZI" or told == "H d c C(COPY 2) ZI"
    told = client.say(m.Query("COPY t FROM STDIN"), m.CopyData(b"6\tx\n"), m.CopyFail("no more"))
    assert told == "G E(57014) ZI"
    assert client.say(m.Query("SELECT count(*) FROM t")) == "T D(5) C(SELECT 1) ZI"


@pytest.mark.parametrize("sql", ["COPY t FROM STDIN", "COPY t TO STDOUT", "SELECT 1", "SHOW work_mem"])
def test_every_statement_waits_while_the_server_is_paused(client: Client, sql: str) -> None:
    waited = client.waited
    client.say(m.Query(sql), m.CopyDone()) if "STDIN" in sql else client.say(m.Query(sql))
    assert client.waited == waited + 1


@pytest.mark.internals
def test_only_a_single_constant_query_is_cacheable(client: Client) -> None:
    for sql, repeats in (
        ("SELECT 1", True),
        ("SELECT id FROM t", False),
        ("SELECT 1; SELECT 2", False),
        ("X", False),
    ):
        client.backend.is_cacheable = True
        client.say(m.Query(sql))
        assert client.backend.is_cacheable is repeats


@pytest.mark.internals
def test_a_prepared_statement_reports_changed_result_columns(client: Client) -> None:
    client.say(m.Parse("p", "SELECT * FROM t WHERE id = $1", ()), m.Describe("S", "p"), m.Sync())
    run = (m.Bind("", "p", (), (b"1",), ()), m.Describe("P", ""), m.Execute("", 0), m.Sync())
    assert client.say(*run) == "2 T D(1) C(SELECT 1) ZI"
    client.say(m.Query("ALTER TABLE t ADD COLUMN more INTEGER"))
    assert client.say(*run) == "E(0A000) ZI"


def test_describing_a_statement_never_changes_anything(client: Client) -> None:
    client.say(m.Query("PREPARE change AS INSERT INTO t VALUES (9, 'z')"))
    for sql in (
        "EXECUTE change",
        "EXPLAIN ANALYZE INSERT INTO t VALUES (8, 'y')",
        "PREPARE later AS SELECT 1",
        "DEALLOCATE change",
        "SELECT pg_advisory_lock(5)",
    ):
        assert client.say(m.Parse("", sql, ()), m.Describe("S", ""), m.Sync())[:3] == "1 t"
    assert client.say(m.Query("SELECT count(*) FROM t")) == "T D(3) C(SELECT 1) ZI"
    assert client.say(m.Query("SELECT pg_advisory_unlock(5)")).split()[1] == "D(f)"
    assert client.say(m.Query("EXECUTE later")) == "E(26000) ZI"
    assert client.say(m.Query("EXECUTE change")) == "C(INSERT 0 1) ZI"


def test_local_and_global_are_ignored_for_temporary_tables(client: Client) -> None:
    for word, name in (("LOCAL", "a"), ("GLOBAL", "b")):
        sql = f"CREATE {word} TEMPORARY TABLE {name} (id INTEGER) ON COMMIT PRESERVE ROWS"
        assert client.say(m.Query(sql)) == "C(CREATE TABLE) ZI"
        assert client.say(m.Query(f"DROP TABLE temp.{name}")) == "C(DROP TABLE) ZI"


@pytest.mark.internals
def test_names_can_be_qualified_with_the_database(client: Client) -> None:
    client.say(m.Query("CREATE SCHEMA s"))
    assert (
        client.say(m.Query('CREATE TABLE "duckraft"."s"."u" (a SERIAL, b INTEGER)')) == "C(CREATE TABLE) ZI"
    )
    assert client.say(m.Query("INSERT INTO duckraft.s.u (b) VALUES (7)")) == "C(INSERT 0 1) ZI"
    assert client.say(m.Query("SELECT duckraft.s.u.b FROM duckraft.s.u")) == "T D(7) C(SELECT 1) ZI"
    assert client.say(m.Query("COPY duckraft.s.u (b) TO STDOUT")).endswith("C(COPY 1) ZI")


@pytest.mark.internals
@pytest.mark.parametrize(
    ("sql", "told"),
    [
        ("COPY (SELECT n FROM public.t WHERE id = 1) TO STDOUT", "H d c C(COPY 1) ZI"),
        (
            "DECLARE c CURSOR FOR SELECT n FROM public.t ORDER BY id; FETCH c",
            "C(DECLARE CURSOR) T D(a) C(FETCH 1) ZI",
        ),
        ("PREPARE p AS SELECT n FROM public.t WHERE id = 1; EXECUTE p", "C(PREPARE) T D(a) C(SELECT 1) ZI"),
        (
            "CREATE TABLE u AS SELECT n FROM public.t; SELECT count(*) FROM public.u",
            "C(SELECT 3) T D(3) C(SELECT 1) ZI",
        ),
        (
            "CREATE VIEW v AS SELECT n FROM public.t; SELECT min(n) FROM v",
            "C(CREATE VIEW) T D(a) C(SELECT 1) ZI",
        ),
    ],
)
def test_public_is_known_inside_of_other_statements(client: Client, sql: str, told: str) -> None:
    assert client.say(m.Query(sql)) == told


@pytest.mark.internals
def test_create_index_accepts_postgresql_access_methods(client: Client) -> None:
    sql = "CREATE INDEX i ON t USING btree (n varchar_pattern_ops DESC, id int8_ops)"
    assert client.say(m.Query(sql)) == "C(CREATE INDEX) ZI"
    assert client.say(m.Query("CREATE INDEX j ON t (n, x_ops)")) == "E(42703) ZI"


@pytest.mark.internals
def test_a_dump_of_postgresql_is_loaded(client: Client) -> None:
    client.say(m.Query("SET default_table_strategy = 'reference'"))
    for sql, tag in {
        "CREATE TABLE public.people (id integer NOT NULL, name character varying(30))": "CREATE TABLE",
        "CREATE SEQUENCE public.people_id_seq\n    AS integer\n    START WITH 1\n    NO MINVALUE\n    CACHE 1": (
            "CREATE SEQUENCE"
        ),
        "ALTER SEQUENCE public.people_id_seq OWNED BY public.people.id": "ALTER SEQUENCE",
        "ALTER TABLE ONLY public.people ALTER COLUMN id SET DEFAULT nextval('public.people_id_seq'::regclass)": (
            "ALTER TABLE"
        ),
        "INSERT INTO public.people VALUES (1, 'Ada')": "INSERT 0 1",
        "SELECT pg_catalog.setval('public.people_id_seq', 1, true)": "SELECT 1",
        "ALTER TABLE ONLY public.people ADD CONSTRAINT people_pkey PRIMARY KEY (id)": "ALTER TABLE",
        "INSERT INTO public.people (name) VALUES ('Bob')": "INSERT 0 1",
    }.items():
        assert client.say(m.Query(sql)).endswith(f"C({tag}) ZI")
    assert client.say(m.Query("SELECT id FROM people ORDER BY id")) == "T D(1) D(2) C(SELECT 2) ZI"
    assert client.say(m.Query("DROP SEQUENCE people_id_seq")) == "E(2BP01) ZI"


@pytest.mark.internals
@pytest.mark.parametrize("function", ["pg_cancel_backend", "pg_catalog.pg_terminate_backend"])
def test_sessions_are_stopped_by_process_id(client: Client, function: str) -> None:
    told = client.say(m.Query(f"SELECT {function}(9999)"))
    assert told == "T D(f) N(01000) C(SELECT 1) ZI"
    with client.database.session() as other:
        number = other.name.removeprefix("s").encode()
        told = client.say(
            m.Parse("", f"SELECT {function}($1) AS done", ()),
            m.Describe("S", ""),
            m.Bind("", "", (), (number,), ()),
            m.Execute("", 0),
            m.Sync(),
        )
        assert told == "1 t T 2 D(t) C(SELECT 1) ZI"
        if "terminate" in function:
            with pytest.raises(Error, match="closed"):
                other.execute("SELECT 1")


@pytest.fixture
def node() -> Iterator[Node]:
    """Provide a replica node."""
    with two_nodes() as node:
        yield node


@pytest.fixture
def replica(node: Node) -> Iterator[Client]:
    """Provide a client of the replica node."""
    with node.database.session() as session:
        yield Client(session)


@pytest.mark.slow
def test_on_a_replica_a_transaction_has_the_same_states(replica: Client) -> None:
    assert replica.say(m.Query("BEGIN")) == "C(BEGIN) ZT"
    assert replica.say(m.Query("INSERT INTO t VALUES (4, 'd')")) == "C(INSERT 0 1) ZT"
    assert replica.say(m.Query("SELECT count(*) FROM t")) == "T D(4) C(SELECT 1) ZT"
    assert replica.say(m.Query("INSERT INTO t VALUES (4, 'd')")) == "E(23505) ZE"
    assert replica.say(m.Query("SELECT 1")) == "E(25P02) ZE"
    assert replica.say(m.Query("COMMIT")) == "N(01000) C(ROLLBACK) ZI"
    assert replica.say(m.Query("INSERT INTO t VALUES (4, 'd'); SELECT count(*) FROM t")) == (
        "C(INSERT 0 1) T D(4) C(SELECT 1) ZI"
    )
    assert replica.say(m.Query("SET LOCAL lock_timeout = '7s'; BEGIN; COMMIT")).endswith("ZI")


RUNS = (m.Bind("", "", (), (b"2",), ()), m.Execute("", 0))


@pytest.mark.slow
@pytest.mark.parametrize(
    "run",
    [
        (m.Bind("", "", (), (b"2",), ()), m.Describe("P", ""), m.Execute("", 0), m.Sync()),
        (*RUNS, m.Close("P", ""), m.Sync()),
        (*RUNS, m.Flush(), *RUNS, m.Sync()),
        (
            m.Bind("p", "", (), (b"2",), ()),
            m.Describe("P", "p"),
            m.Flush(),
            m.Execute("p", 1),
            m.Execute("p", 1),
        ),
    ],
)
def test_replica_reads_open_no_transaction_on_the_primary_whatever_follows(
    node: Node, replica: Client, run: tuple[m.Message, ...]
) -> None:
    told = replica.say(m.Parse("", "SELECT n FROM t WHERE id = $1", (20,)), *run)
    assert "D(b)" in told
    assert "E(" not in told
    assert node.sent == []
    assert not replica.session.in_transaction


@pytest.mark.slow
def test_a_read_shares_a_transaction_with_preceding_writes(replica: Client) -> None:
    run = (m.Bind("", "", (), (), ()), m.Execute("", 0))
    count, insert = (
        m.Parse("", sql, ()) for sql in ("SELECT count(*) FROM t", "INSERT INTO t VALUES (4, 'd')")
    )
    told = replica.say(count, *run, insert, *run, count, *run, insert, *run, m.Sync())
    assert told == "1 2 D(3) C(SELECT 1) 1 2 C(INSERT 0 1) 1 2 D(4) C(SELECT 1) 1 2 E(23505) ZI"
    assert replica.say(m.Query("SELECT count(*) FROM t")) == "T D(3) C(SELECT 1) ZI"


@pytest.mark.slow
@pytest.mark.parametrize(("level", "begun"), [("repeatable read", 1), ("read committed", 0)])
def test_reads_that_need_one_snapshot_share_a_transaction(
    node: Node, replica: Client, level: str, begun: int
) -> None:
    replica.say(m.Query(f"SET default_transaction_isolation = '{level}'"))
    run = (m.Bind("", "", (), (), ()), m.Describe("P", ""), m.Execute("", 0))
    count = m.Parse("", "SELECT count(*) FROM t", ())
    assert replica.say(count, *run, m.Sync()) == "1 2 T D(3) C(SELECT 1) ZI"
    assert node.sent == []
    replica.say(count, *run, *run, m.Sync())
    assert sum(sql.startswith("BEGIN") for sql in node.sent) == begun


@pytest.mark.slow
def test_on_a_replica_ddl_is_part_of_the_transaction(replica: Client) -> None:
    assert replica.say(m.Query("BEGIN"), m.Query("SELECT count(*) FROM t")).endswith("ZT")
    assert replica.say(m.Query("CREATE TABLE u (a INTEGER)")) == "C(CREATE TABLE) ZT"
    assert replica.say(m.Query("INSERT INTO u VALUES (1)")) == "C(INSERT 0 1) ZT"
    assert replica.say(m.Query("SELECT count(*) FROM u")) == "T D(1) C(SELECT 1) ZT"
    assert replica.say(m.Query("ROLLBACK"), m.Query("FROM u")) == "C(ROLLBACK) ZI E(42P01) ZI"


@pytest.mark.slow
def test_on_a_replica_statements_are_prepared_and_their_parameters_known(replica: Client) -> None:
    assert replica.say(m.Query("CREATE TABLE u (a INTEGER, b DATE)")) == "C(CREATE TABLE) ZI"
    series = (
        m.Parse("one", "INSERT INTO u VALUES ($1, $2) RETURNING b", ()),
        m.Bind("", "one", (), (b"7", b"2020-02-29"), ()),
        m.Describe("P", ""),
        m.Execute("", 0),
        m.Sync(),
    )
    assert replica.say(*series) == "1 2 T D(2020-02-29) C(INSERT 0 1) ZI"
    assert replica.say(m.Query("SELECT a FROM u")) == "T D(7) C(SELECT 1) ZI"


@pytest.mark.slow
def test_on_a_replica_its_catalog_is_read_inside_of_a_transaction(replica: Client) -> None:
    replica.say(m.Query("BEGIN"), m.Query("DELETE FROM t"))
    named = "SELECT relname FROM pg_catalog.pg_class WHERE relname = 't' AND relkind = 'r'"
    assert replica.say(m.Query(named)) == "T D(t) C(SELECT 1) ZT"
    assert replica.say(m.Query("SELECT count(*) FROM t")) == "T D(0) C(SELECT 1) ZT"


@pytest.mark.slow
def test_on_a_replica_rows_are_copied_in_and_out(replica: Client) -> None:
    replica.inbox.extend([m.CopyData(b"4\td\n5\t\\N\n"), m.CopyDone()])
    replica.backend.handle(m.Query("COPY t FROM STDIN"))
    assert replica.answer() == "G C(COPY 2) ZI"
    replica.inbox.extend([m.CopyData(b"five\td\n"), m.CopyDone()])
    replica.backend.handle(m.Query("COPY t FROM STDIN"))
    assert replica.answer() == "G E(22P02) ZI"
    assert replica.say(m.Query("SELECT count(*), count(n) FROM t")) == "T D(5) C(SELECT 1) ZI"
    assert replica.say(m.Query("BEGIN; DELETE FROM t WHERE id > 1; COPY t TO STDOUT")).endswith(
        "H d c C(COPY 1) ZT"
    )
