"""These tests cover role statements, logins, and their persistence and auditing."""

from __future__ import annotations

import errno
import json
import os
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import cast

import pytest

from duckraft.engine.access.audit import FILE, FILES, AuditLog
from duckraft.engine.access.login import check_exposure
from duckraft.engine.access.verifiers import Verifier
from duckraft.engine.database import Database
from duckraft.engine.disk.json_lines import JsonLines
from duckraft.engine.errors import Error, OperationalError, ProgrammingError
from duckraft.engine.gateway.services.access_control import AccessControl
from duckraft.engine.gateway.services.server import Listener, ServerControl
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from tests.engine.access.conftest import SessionFactory, refused


def test_roles_survive_reopening(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db") as database, database.session() as session:
        session.execute("CREATE TABLE t (a INTEGER)")
        session.execute(
            "CREATE USER bob PASSWORD 'sesame' VALID UNTIL '2030-01-02 03:04+00' CONNECTION LIMIT 2"
        )
        session.execute("GRANT SELECT ON t TO bob")
        session.execute("ALTER TABLE t OWNER TO bob")
        before = database.catalog.access
    with Database.open(tmp_path / "db") as database:
        assert database.catalog.access == before
        verifier = database.gateway.access.authenticate_lookup("BOB")
        assert verifier is not None
        assert verifier.accepts("sesame")


def test_a_password_leaves_no_trace(tmp_path: Path) -> None:
    password = "correct horse battery"
    with Database.open(tmp_path / "db") as database, database.session() as session:
        for sql in (
            f"CREATE USER bob PASSWORD '{password}'",
            f"ALTER USER bob WITH ENCRYPTED PASSWORD '{password}'",
            f'ALTER USER bob PASSWORD "{password}"',
            f"CREATE USER bob PASSWORD '{password}'",
            f"CREATE USER eve PASSWORD '{password}' NONSENSE",
            f"CREATE USER eve PASSWORD E'{password}'",
            f"PREPARE p AS CREATE USER eve PASSWORD '{password}'",
            f"EXPLAIN CREATE USER eve PASSWORD '{password}'",
        ):
            try:
                session.execute(sql)
            except Error as error:
                told = f"{error}{error.hint}{error.detail}"
                assert password not in told, sql
            assert password not in session.statement
        shown = session.execute("FROM duckraft.sessions").fetchall()
        assert password not in str(shown)
        assert password not in str(database.gateway.access.audit.entries())
    for path in (tmp_path / "db").rglob("*"):
        if path.is_file():
            assert password.encode() not in path.read_bytes(), path


def test_only_its_owner_reads_the_files_that_name_users(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db") as database, database.session() as session:
        session.execute("CREATE USER bob PASSWORD 'x'")
    for name in ("catalog.json", FILE):
        assert (tmp_path / "db" / name).stat().st_mode & 0o077 == 0


def test_a_verifier_may_be_given_for_a_password(database: Database) -> None:
    verifier = Verifier.of("sesame")
    database.session().execute(f"CREATE USER joe PASSWORD '{verifier}'")
    assert database.gateway.access.authenticate_lookup("joe") == verifier


@pytest.mark.slow_except(6)
@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("CREATE USER bob", "42710"),
        ("CREATE USER public", "42939"),
        ("CREATE USER duckraft_x", "42501"),
        ("ALTER USER nobody PASSWORD 'x'", "42704"),
        ("DROP USER nobody", "42704"),
        ("DROP USER bob, nobody", "42704"),
        ("CREATE USER x CONNECTION LIMIT many", "42601"),
        ("CREATE USER x VALID UNTIL 'never'", "22007"),
        ("CREATE USER x IN ROLE nobody", "42704"),
        ("GRANT SELECT ON nothing TO bob", "42P01"),
        ("GRANT SELECT ON orders TO nobody", "42704"),
        ("GRANT FLY ON orders TO bob", "0LP01"),
        ("GRANT FLY ON SYSTEM TO bob", "0LP01"),
        ("GRANT SELECT ON orders FROM bob", "42601"),
        ("GRANT staff TO staff", "0LP01"),
        ("ALTER TABLE orders OWNER TO nobody", "42704"),
        ("ALTER TABLE nothing OWNER TO bob", "42P01"),
        ("GRANT", "42601"),
        ("CREATE USER", "42601"),
    ],
)
def test_invalid_role_statements_fail_and_change_nothing(
    unchanged: Database, sql: str, sqlstate: str
) -> None:
    before = unchanged.catalog
    assert refused(unchanged.session(), sql) == sqlstate
    assert unchanged.catalog == before


def test_if_exists_and_if_not_exists(database: Database) -> None:
    session = database.session()
    session.execute("CREATE USER IF NOT EXISTS bob PASSWORD 'another'")
    session.execute("DROP USER IF EXISTS nobody, eve")
    verifier = database.gateway.access.authenticate_lookup("bob")
    assert verifier is not None
    assert verifier.accepts("y")
    assert database.catalog.access.find("eve") is None


def test_a_role_that_owns_objects_cannot_be_dropped(database: Database) -> None:
    session = database.session()
    session.execute("ALTER TABLE orders OWNER TO eve")
    with pytest.raises(ProgrammingError) as raised:
        session.execute("DROP USER eve")
    assert (raised.value.sqlstate, raised.value.detail) == ("2BP01", "owner of relation main.orders")
    session.execute("ALTER TABLE orders OWNER TO bob")
    session.execute("DROP USER eve")


@pytest.mark.slow
def test_a_renamed_role_keeps_everything(database: Database, as_user: SessionFactory) -> None:
    session = database.session()
    session.execute("GRANT bob TO eve")
    session.execute("ALTER USER bob RENAME TO robert")
    assert refused(as_user("robert"), "SELECT * FROM orders") == ""
    assert refused(as_user("eve"), "SELECT * FROM orders") == ""
    assert refused(as_user("bob"), "SELECT 1") == "28000"


def test_roles_are_not_changed_inside_a_transaction(database: Database) -> None:
    session = database.session()
    session.execute("BEGIN")
    assert refused(session, "CREATE USER x") == "25001"


@pytest.mark.parametrize("change", ["NOLOGIN", "VALID UNTIL '2020-01-01'", "PASSWORD NULL"])
def test_a_role_that_cannot_log_in_looks_like_an_unknown_user(database: Database, change: str) -> None:
    access = database.gateway.access
    assert access.authenticate_lookup("bob") is not None
    database.session().execute(f"ALTER USER bob {change}")
    assert access.authenticate_lookup("bob") is None
    assert access.authenticate_lookup("nobody") is None


def test_a_password_expires(database: Database) -> None:
    database.session().execute("ALTER USER bob VALID UNTIL '2030-01-01'")
    end = datetime(2030, 1, 1, tzinfo=UTC).timestamp()
    assert AccessControl(database.gateway, lambda: end - 1).authenticate_lookup("bob") is not None
    assert AccessControl(database.gateway, lambda: end).authenticate_lookup("bob") is None


def test_sessions_are_limited_by_user(database: Database, as_user: SessionFactory) -> None:
    access = database.gateway.access
    database.session().execute("ALTER USER bob CONNECTION LIMIT 1")
    opened: list[Session] = []
    access.admit("bob", lambda: opened.append(as_user("bob")))
    access.admit("eve", lambda: opened.append(as_user("eve")))
    with pytest.raises(OperationalError) as raised:
        access.admit("Bob", lambda: opened.append(as_user("bob")))
    assert raised.value.sqlstate == "53300"
    opened[0].close()
    access.admit("bob", lambda: opened.append(as_user("bob")))


def test_a_user_cannot_drop_itself(as_user: SessionFactory) -> None:
    assert refused(as_user("ada"), "DROP USER ada") == "55006"


@dataclass
class FakeServer:
    """This fake has the parts of a server that role statements use. `address` is its listen address."""

    address: str

    def listeners(self) -> list[Listener]:
        return [Listener("lines", "unix:/run/duckraft"), Listener("postgres", self.address)]


@pytest.mark.parametrize(
    ("address", "outcome"),
    [("0.0.0.0:5432", "28000"), ("[2001:db8::1]:5432", "28000"), ("127.0.0.1:5432", ""), ("[::1]:5432", "")],
)
def test_the_last_user_cannot_be_dropped_on_a_remotely_reachable_server(address: str, outcome: str) -> None:
    with Database.open(shards=1) as database, database.session() as session:
        session.execute("CREATE USER ada PASSWORD 'x' SUPERUSER")
        database.gateway.server = cast("ServerControl", FakeServer(address))
        assert refused(session, "ALTER USER ada NOLOGIN") == outcome
        session.execute("ALTER USER ada LOGIN")
        assert refused(session, "DROP USER ada") == outcome


def test_a_user_who_loses_login_loses_all_access(database: Database, as_user: SessionFactory) -> None:
    session = as_user("ada")
    database.session().execute("ALTER USER ada NOLOGIN")
    assert refused(session, "SELECT 1") == "28000"


def test_an_unknown_database_is_reported(database: Database) -> None:
    database.gateway.access.check_database("Admin", ["admin", "duckraft"])
    with pytest.raises(ProgrammingError) as raised:
        database.gateway.access.check_database("other", ["admin", "duckraft"])
    assert raised.value.sqlstate == "3D000"


@pytest.mark.parametrize(
    "host", ["127.0.0.1", "127.1.2.3", "::1", "[::1]", "localhost", "/run/duckraft.sock"]
)
def test_local_connections_need_no_users(host: str) -> None:
    check_exposure([host], has_users=False, is_intended=False)


@pytest.mark.parametrize(
    "host", ["0.0.0.0", "::", "", "192.168.1.1", "db.example.com", "localhost.example.com"]
)
def test_remote_connections_need_users_or_an_explicit_opt_in(host: str) -> None:
    with pytest.raises(ProgrammingError, match="no users are defined"):
        check_exposure(["127.0.0.1", host], has_users=False, is_intended=False)
    check_exposure([host], has_users=True, is_intended=False)
    check_exposure([host], has_users=False, is_intended=True)


def test_the_audit_log_records_user_statement_and_outcome(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db") as database:
        admin = database.session()
        admin.execute("CREATE USER bob PASSWORD 'sesame'")
        session = database.session(Client("bob", "postgres", "203.0.113.9:1", "psql"))
        assert refused(session, "CREATE USER joe PASSWORD 'sesame'") == "42501"
        assert refused(session, "SHOW LOCKS") == "42501"
        database.gateway.access.record(session.client, "log-in", outcome="28P01")
        entries = database.gateway.access.audit.entries()
    lines = [json.loads(line) for line in (tmp_path / "db" / FILE).read_text().splitlines()]
    assert lines == entries
    told = [(line["event"], line["user"], line["statement"], line["outcome"]) for line in lines]
    assert told == [
        ("statement", "", "CREATE USER bob PASSWORD '***'", "00000"),
        ("statement", "bob", "CREATE USER joe PASSWORD '***'", "42501"),
        ("refused", "bob", "SHOW LOCKS", "42501"),
        ("log-in", "bob", "", "28P01"),
    ]
    assert {line["address"] for line in lines[1:]} == {"203.0.113.9:1"}
    assert all(datetime.fromisoformat(line["at"]).tzinfo for line in lines)
    with Database.open(tmp_path / "db") as database:
        assert database.gateway.access.audit.entries() == entries


def test_the_audit_log_rotates_and_retains_a_few_files(tmp_path: Path) -> None:
    log = AuditLog(tmp_path, lambda: 0.0, max_bytes=200)
    for number in range(30):
        log.write("statement", {"user": str(number)}, "", "00000")
    files = sorted(path.name for path in tmp_path.iterdir())
    assert files == [f"audit.{number}.jsonl" for number in range(1, FILES + 1)]
    last = json.loads((tmp_path / "audit.1.jsonl").read_text().splitlines()[-1])
    assert last["user"] == "29"


def test_a_torn_line_of_the_audit_log_is_left_out(tmp_path: Path) -> None:
    AuditLog(tmp_path, lambda: 0.0).write("log-in", {"user": "a"}, "", "00000")
    with (tmp_path / FILE).open("ab") as file:
        file.write(b'{"at": "2026')
    assert [entry["user"] for entry in AuditLog(tmp_path, lambda: 0.0).entries()] == ["a"]
    AuditLog(tmp_path, lambda: 0.0).write("log-in", {"user": "b"}, "", "00000")
    assert [entry["user"] for entry in AuditLog(tmp_path, lambda: 0.0).entries()] == ["a", "b"]


def test_a_full_disk_leaves_no_partial_audit_line(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    log = AuditLog(tmp_path, lambda: 0.0)
    log.write("log-in", {"user": "a"}, "", "00000")
    before = (tmp_path / FILE).read_bytes()
    write = os.write
    with monkeypatch.context() as patch:
        patch.setattr(os, "write", lambda descriptor, data: write(descriptor, data[:10]))
        with pytest.raises(OperationalError, match="No space left"):
            log.write("log-in", {"user": "b"}, "", "00000")
    assert (tmp_path / FILE).read_bytes() == before


@pytest.mark.slow_except(5)
@pytest.mark.parametrize(
    ("sql", "is_recorded"),
    [
        ("LOAD json", True),
        ("SET threads = 2", True),
        ("SET GLOBAL timezone = 'UTC'", True),
        ("PRAGMA threads = 2", True),
        ("CREATE SECRET s (TYPE nothing)", True),
        ("ALTER TABLE orders ADD COLUMN c INTEGER", True),
        ("SET timezone = 'UTC'", False),
        ("SET VARIABLE x = 1", False),
        ("SET statement_timeout = '1s'", False),
        ("USE memory", False),
        ("PRAGMA version", False),
        ("SELECT 1", False),
    ],
)
def test_statements_with_effects_outside_the_session_are_audited(
    database: Database, as_user: SessionFactory, sql: str, is_recorded: bool
) -> None:
    refused(as_user("ada"), sql)
    statements = [entry["statement"] for entry in database.gateway.access.audit.entries()]
    assert (sql in statements) == is_recorded


def test_an_unwritable_audit_log_is_reported(tmp_path: Path) -> None:
    (tmp_path / FILE).mkdir()
    with pytest.raises(OperationalError) as raised:
        AuditLog(tmp_path, lambda: 0.0).write("log-in", {}, "", "00000")
    assert raised.value.sqlstate == "58030"


def test_a_full_disk_is_distinguished_from_a_broken_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The distinction lets a cluster's clients switch to another node."""

    def append(*_: object, **__: object) -> None:
        raise OSError(errno.ENOSPC, "no space left on device")

    monkeypatch.setattr(JsonLines, "append", append)
    with pytest.raises(OperationalError) as raised:
        AuditLog(tmp_path, lambda: 0.0).write("statement", {}, "", "00000")
    assert raised.value.sqlstate == "53100"


def test_special_characters_do_not_split_an_audit_line(tmp_path: Path) -> None:
    log = AuditLog(tmp_path, lambda: 0.0)
    log.write("statement", {"user": "a\nb\ud800"}, "SELECT\n'\u2028x'", "00000")
    log.write("statement", {"user": "c"}, "", "00000")
    assert [entry["user"] for entry in AuditLog(tmp_path, lambda: 0.0).entries()][1:] == ["c"]


def granted(session: Session) -> list[tuple[object, ...]]:
    kinds = "object_kind <> 'SYSTEM' AND granted <> 'OWNER'"
    return session.execute(
        f"SELECT grantee, granted, object_kind, object_name FROM duckraft.grants WHERE {kinds} ORDER BY 3, 4, 2"
    ).fetchall()


@pytest.mark.slow
def test_default_privileges_apply_to_objects_created_later(tmp_path: Path) -> None:
    with Database.open(tmp_path) as database, database.session() as session:
        for sql in ("CREATE USER ada", "CREATE USER bob", "GRANT DEFINE ON SYSTEM TO ada", "CREATE SCHEMA s"):
            session.execute(sql)
        with database.session(Client("ada", "postgres")) as ada:
            ada.execute("CREATE TABLE before (n INTEGER)")
            assert (
                ada.execute("ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO bob").tag
                == "ALTER DEFAULT PRIVILEGES"
            )
            ada.execute("ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT INSERT ON TABLES TO bob")
            ada.execute("ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT USAGE ON SEQUENCES TO bob")
            assert refused(ada, "ALTER DEFAULT PRIVILEGES FOR ROLE bob GRANT ALL ON TABLES TO ada") == "42501"
            assert (
                refused(ada, "ALTER DEFAULT PRIVILEGES IN SCHEMA none GRANT ALL ON TABLES TO bob") == "3F000"
            )
        session.execute("ALTER USER ada RENAME TO eve")
    with Database.open(tmp_path) as database, database.session() as session:
        session.execute("CREATE TABLE of_another (n INTEGER)")
        with database.session(Client("eve", "postgres")) as eve:
            for sql in ("CREATE TABLE s.t (n INTEGER)", "CREATE VIEW v AS SELECT 1", "CREATE SEQUENCE q"):
                eve.execute(sql)
            eve.execute("ALTER DEFAULT PRIVILEGES REVOKE ALL ON TABLES FROM bob")
            eve.execute("CREATE TABLE later (n INTEGER)")
        assert granted(session) == [
            ("bob", "UPDATE", "NEW SEQUENCES", "eve"),
            ("bob", "INSERT", "NEW TABLES", "eve"),
            ("bob", "UPDATE", "RELATION", "q"),
            ("bob", "INSERT", "RELATION", "t"),
            ("bob", "SELECT", "RELATION", "t"),
            ("bob", "SELECT", "RELATION", "v"),
        ]
        session.execute("DROP SCHEMA s CASCADE")
        assert [row[2] for row in granted(session)] == ["NEW SEQUENCES", "RELATION", "RELATION"]


def test_an_object_restored_by_rollback_does_not_count_as_new() -> None:
    with Database.open() as database, database.session() as session:
        for sql in (
            *("CREATE USER bob", "CREATE TABLE old (n INTEGER)"),
            "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO bob",
            *("BEGIN", "DROP TABLE old", "ROLLBACK", "CREATE TABLE new (n INTEGER)"),
        ):
            session.execute(sql)
        assert [row[3] for row in granted(session)] == ["duckraft", "new"]


def test_implicit_privileges_can_be_granted_but_not_revoked() -> None:
    with Database.open() as database, database.session() as session:
        for sql in ("CREATE USER bob", "CREATE TABLE schema (n INTEGER)", "CREATE SEQUENCE q"):
            session.execute(sql)
        for sql in ("USAGE ON SCHEMA main", "CONNECT ON DATABASE duckraft", "SELECT ON schema"):
            assert session.execute(f"GRANT {sql} TO bob").tag == "GRANT"
        session.execute("GRANT USAGE ON ALL SEQUENCES IN SCHEMA main TO bob")
        assert granted(session) == [
            ("bob", "UPDATE", "RELATION", "q"),
            ("bob", "SELECT", "RELATION", "schema"),
        ]
        assert refused(session, "GRANT USAGE ON SCHEMA main TO nobody") == "42704"
        assert refused(session, "GRANT CREATE ON SCHEMA main TO bob") == "0A000"
        assert refused(session, "REVOKE CONNECT ON DATABASE duckraft FROM bob") == "0A000"
