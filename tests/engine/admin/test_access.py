"""`db.access` is equivalent to the SQL statements that manage users."""

from __future__ import annotations

import dataclasses
from datetime import UTC, datetime

from duckraft.engine.access.privileges import Privilege, TablePrivilege
from duckraft.engine.access.verifiers import Verifier
from duckraft.engine.admin import access
from duckraft.engine.database import Database
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.session import Session
from duckraft.engine.types import Parameters
from tests.engine.admin.support import sqlstate_of


def test_a_user_is_created_altered_and_dropped(database: Database) -> None:
    database.access.create_role("readers")
    made = database.access.create_user(
        "Ada", "it's", connection_limit=3, valid_until=datetime(2030, 1, 31, tzinfo=UTC), in_roles=["readers"]
    )
    assert made == access.UserInfo(
        "ada", True, False, True, 3, datetime(2030, 1, 31, tzinfo=UTC), ["readers"], []
    )
    assert [user.user_name for user in database.access.users()] == ["ada", "readers"]
    database.access.set_password("ada", "another")
    verifier = database.catalog.access.role("ada").verifier
    assert verifier is not None
    assert verifier.accepts("another")
    database.access.set_password("ada", None)
    assert not database.access.users()[0].has_password
    database.access.drop_user("ada")
    database.access.drop_user("ada", if_exists=True)
    assert sqlstate_of(lambda: database.access.drop_user("ada")) == "42704"
    assert sqlstate_of(lambda: database.access.create_role("readers")) == "42710"


def test_a_verifier_may_be_given_in_the_place_of_a_password(database: Database) -> None:
    database.access.create_user("ada", str(Verifier.of("secret", 4096)), superuser=True)
    verifier = database.catalog.access.role("ada").verifier
    assert verifier is not None
    assert verifier.accepts("secret")
    assert database.access.users()[0].is_superuser


def test_the_password_is_in_no_statement(database: Database) -> None:
    sent: list[str] = []

    def noting(sql: str, parameters: Parameters) -> Result:
        sent.append(sql)
        return database.queries.run(sql, parameters)

    users = access.Access(database.gateway, noting)
    users.create_user("ada", "topsecret")
    users.set_password("ada", "evenmoresecret")
    assert len(sent) == 2
    assert "secret" not in "".join(sent)


def test_privileges_are_granted_and_revoked(database: Database, session: Session) -> None:
    session.execute('CREATE TABLE "Old Orders" (k INTEGER)')
    database.access.create_user("ada")
    database.access.create_role("staff")
    database.access.grant([Privilege.MONITOR, Privilege.READ_FILES], "ada")
    database.access.grant([TablePrivilege.SELECT, "INSERT"], "PUBLIC", on='"Old Orders"')
    assert sqlstate_of(lambda: database.access.grant("ALL ON SYSTEM TO ada --", "staff")) == "42601"
    database.access.add_member("staff", "ada")
    assert [dataclasses.astuple(one) for one in database.access.grants()] == [
        ("ada", "MONITOR", "SYSTEM", None, None),
        ("ada", "READ FILES", "SYSTEM", None, None),
        ("public", "INSERT", "RELATION", "main", "old orders"),
        ("public", "SELECT", "RELATION", "main", "old orders"),
    ]
    assert session.execute("SHOW GRANTS").fetchall() == [
        dataclasses.astuple(one) for one in database.access.grants()
    ]
    database.access.revoke("MONITOR", "ada")
    database.access.revoke("ALL", "public", on=("main", "Old Orders"))
    database.access.remove_member("staff", "ada")
    assert [one.granted for one in database.access.grants()] == ["READ FILES"]
    assert database.access.users()[0].member_of == []
    assert sqlstate_of(lambda: database.access.grant("EVERYTHING", "ada")) == "0LP01"
    assert sqlstate_of(lambda: database.access.grant("SELECT", "ada", on="nosuch")) == "42P01"
    assert sqlstate_of(lambda: database.access.grant("MONITOR", "nobody")) == "42704"


def test_values_have_the_fields_of_the_system_tables(session: Session) -> None:
    for kind, shown in (
        (access.UserInfo, "users"),
        (access.GrantInfo, "grants"),
        (access.AuditEntry, "audit"),
    ):
        assert [field.name for field in dataclasses.fields(kind)] == [
            column.name for column in session.execute(f"SHOW {shown}").columns
        ]


def test_audit_entries_are_returned(database: Database, session: Session) -> None:
    database.gateway.access.record(session.client, "statement", "CREATE USER ada PASSWORD 'x'", session="s1")
    (entry,) = database.access.audit()
    assert (entry.event, entry.session, entry.outcome) == ("statement", "s1", "00000")
    assert "'x'" not in str(entry.statement)
    assert session.execute("SHOW AUDIT").rowcount == 1


def test_an_empty_password_means_no_password(database: Database) -> None:
    assert not database.access.create_user("ada", "").has_password
    database.access.set_password("ada", "secret")
    database.access.set_password("ada", "")
    (ada,) = database.access.users()
    assert not ada.has_password
