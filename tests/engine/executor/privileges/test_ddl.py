"""DDL that is merely unsupported says so, and an owner needs no superuser for ordinary DDL."""

from __future__ import annotations

from duckraft.engine.gateway.services.sessions import Client
from tests.engine.access.conftest import made, refused


def test_an_owner_is_not_sent_to_a_superuser() -> None:
    with made() as database:
        ada, bob = (
            database.session(Client(user, "postgres", "203.0.113.9:1", "test")) for user in ("ada", "bob")
        )
        ada.execute("GRANT DEFINE ON SYSTEM TO bob")
        ada.execute("CREATE INDEX theirs ON secret (word)")
        bob.execute("CREATE TABLE mine (d DATE CHECK (extract(year FROM d) IS DISTINCT FROM 0))")
        bob.execute("CREATE INDEX i ON mine (d) WITH (fillfactor = 70)")
        bob.execute("COMMENT ON INDEX i IS 'x'")
        for sql, sqlstate in (
            ("COMMENT ON CONSTRAINT c ON mine IS 'x'", "0A000"),
            ("DROP POLICY p ON mine", "42704"),
            ("MERGE mine", "42601"),
            ("COMMENT ON INDEX theirs IS 'x'", "42501"),
            ("ALTER TABLE mine ALTER d TYPE TEXT USING trim((FROM secret))", "42501"),
            ("WITH j AS (SELECT * FROM secret FOR UPDATE) DELETE FROM mine", "42501"),
        ):
            assert refused(bob, sql) == sqlstate, sql
