"""A session belongs to the user who logged in, not to a later user of the same name."""

from __future__ import annotations

from dataclasses import replace

import pytest

from duckraft.engine.access.codec import access_from_json, access_to_json
from duckraft.engine.access.roles import Access, Role
from duckraft.engine.catalog.alert_rules import AlertRule
from duckraft.engine.database import Database
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.monitoring.alerts.conditions import Conditions
from tests.engine.access.conftest import SessionFactory, refused


@pytest.mark.slow
@pytest.mark.parametrize("name", ["bob", "ada"])
def test_a_recreated_user_has_a_new_identity(database: Database, as_user: SessionFactory, name: str) -> None:
    session, admin = as_user(name), database.session()
    assert refused(session, "SELECT * FROM orders") == ""
    admin.execute(f"DROP USER {name}")
    admin.execute(f"CREATE USER {name} PASSWORD 'other' SUPERUSER")
    assert refused(session, "SELECT * FROM orders") == "28000"
    assert refused(session, "CREATE TABLE mine (id INTEGER)") == "28000"
    assert refused(as_user(name), "SELECT * FROM orders") == ""


def test_prepared_statements_and_cached_permissions_do_not_cross_to_a_recreated_user(
    database: Database, as_user: SessionFactory
) -> None:
    session, admin = as_user("bob"), database.session()
    session.execute("PREPARE q AS SELECT total FROM orders WHERE id = ?")
    assert session.execute("EXECUTE q(1)").fetchall() == [(10,)]
    admin.execute("DROP USER bob")
    admin.execute("CREATE USER bob")
    assert refused(session, "EXECUTE q(1)") == "28000"
    assert refused(as_user("bob"), "SELECT total FROM orders WHERE id = 1") == "42501"


def test_a_session_keeps_its_user_when_names_are_reassigned(
    database: Database, as_user: SessionFactory
) -> None:
    session, admin = as_user("bob"), database.session()
    admin.execute("ALTER USER bob RENAME TO robert")
    admin.execute("ALTER USER ada RENAME TO bob")
    assert refused(session, "SELECT * FROM secret") == "28000"


def test_a_role_from_an_earlier_version_has_a_stable_identity() -> None:
    access = Access({"bob": Role("bob", login=True)})
    told = access_to_json(access)
    assert "identity" not in told["roles"][0]
    assert access_from_json(told).role("bob").identity == "bob"
    renamed = Access({"rob": replace(access.role("bob"), name="rob")})
    assert access_from_json(access_to_json(renamed)).role("rob").identity == "bob"


def test_identities_survive_reopening(tmp_path: object) -> None:
    with Database.open(f"{tmp_path}/db", shards=1) as database:
        database.session().execute("CREATE USER bob")
        identity = database.catalog.access.role("bob").identity
    with Database.open(f"{tmp_path}/db") as database:
        assert database.catalog.access.role("bob").identity == identity
        session = database.session(Client("bob", "postgres", identity=identity))
        assert refused(session, "SELECT 1") == ""
        assert refused(database.session(Client("bob", "postgres", identity="bob")), "SELECT 1") == "28000"


def test_a_recreated_user_does_not_inherit_alerts(database: Database, as_user: SessionFactory) -> None:
    admin = database.session()
    as_user("ada").execute("CREATE ALERT many WHEN (SELECT count(*) FROM orders) > 0")
    admin.execute("ALTER USER ada RENAME TO rob")
    assert [rule.owner for rule in database.catalog.alerts.defined] == ["rob"]
    admin.execute("DROP USER rob")
    admin.execute("CREATE USER rob SUPERUSER")
    (rule,) = database.catalog.alerts.defined
    looking = Conditions(lambda owner: database.session(Client(owner, "alerts")))
    assert "no longer permitted to log in" in looking.evaluate(rule).error


@pytest.mark.slow
def test_a_condition_is_evaluated_as_its_current_owner(database: Database) -> None:
    admin, rule = database.session(), AlertRule("many", "(SELECT count(*) FROM orders) > 0", owner="bob")
    looking = Conditions(lambda owner: database.session(Client(owner, "alerts")))
    assert looking.evaluate(rule).is_true
    for statement in ("DROP USER bob", "CREATE USER bob", "GRANT SELECT ON orders TO bob"):
        admin.execute(statement)
    assert "no longer permitted to log in" in looking.evaluate(rule).error
    assert looking.evaluate(rule).is_true
    looking.close()
