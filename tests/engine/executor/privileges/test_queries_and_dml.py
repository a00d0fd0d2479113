"""Queries and DML need the same privileges on local and distributed tables."""

import pytest

from duckraft.engine.gateway.services.sessions import Client
from tests.engine.gateway.support import error_of, rows


@pytest.mark.sql("embedded", "distributed")
def test_locking_rows_needs_the_update_privilege(database, session):
    for sql in (
        "CREATE TABLE t (id INT PRIMARY KEY)",
        "CREATE USER ada PASSWORD 'x'",
        "GRANT SELECT ON t TO ada",
    ):
        session.execute(sql)
    ada = database.session(Client("ada", "lines"))
    assert error_of(ada, "SELECT * FROM t FOR UPDATE").sqlstate == "42501"
    session.execute("GRANT UPDATE ON t TO ada")
    assert rows(ada, "SELECT * FROM t FOR UPDATE") == []
