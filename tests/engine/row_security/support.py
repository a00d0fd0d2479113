"""These helpers set up a table with two tenants, and a role that a policy limits to one of them."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import Error

OWN = "tenant = current_setting('app.tenant')::INTEGER"
SETUP = (
    "CREATE TABLE t (tenant INTEGER, id INTEGER, body TEXT, PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)",
    "INSERT INTO t VALUES (1, 1, '10'), (1, 2, '20'), (2, 3, 'secret')",
    "CREATE ROLE app",
    "GRANT ALL ON t TO app",
    f"CREATE POLICY own ON t USING ({OWN})",
    "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
)
AS_TENANT = ("SET ROLE app", "SET app.tenant = 1")


def run(session, *statements):
    """Execute the statements in order, and return the sorted rows of the last one."""
    for sql in statements:
        rows = session.execute(sql).fetchall()
    return sorted(rows)


def error_of(session, sql, parameters=None):
    with pytest.raises(Error) as caught:
        session.execute(sql, parameters).fetchall()
    return caught.value
