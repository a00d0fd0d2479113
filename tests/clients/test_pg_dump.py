"""An application's pg_dump output loads through psql with all its rows."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import psycopg
import pytest

from tests.clients.programs import Server, environment, program
from tests.proxy import postgresql

APPLICATION = Path(__file__).parent / "dump" / "shop.sql"
RELATIONS = ("customers", "products", "orders", "audit.log", "customer_totals", "pressing", "plans")
COUNTS = f"SELECT {', '.join(f'(SELECT count(*) FROM {name})' for name in RELATIONS)}"


def load(server: Server, script: str) -> list[str]:
    """Run a script in psql without stopping at errors, and return the errors."""
    return re.findall(r"ERROR:  (.*)", server.psql("-q", "-v", "ON_ERROR_STOP=0", stdin=script).stderr)


def test_every_table_and_view_has_postgresqls_row_count(server: Server) -> None:
    with (
        postgresql.private_server(["fsync=off"]) as address,
        psycopg.connect(address, autocommit=True) as source,
    ):
        source.execute(APPLICATION.read_text())
        expected = source.execute(COUNTS).fetchone()
        command = [program("pg_dump"), "--no-owner", address]
        dump = subprocess.run(command, capture_output=True, text=True, check=True, env=environment()).stdout
    errors = load(server, f"SET round_numeric = on; SET default_table_strategy = reference;\n{dump}")
    assert all(
        re.match("extension .* is not available|COMMENT ON (EXTENSION|CONSTRAINT)", one) for one in errors
    ), errors
    assert server.rows(COUNTS).strip() == "|".join(map(str, expected))
    assert min(expected) > 0


def test_a_table_that_fails_loses_no_other_rows(server: Server) -> None:
    script = "CREATE TABLE b (id int);\nCOPY a FROM stdin;\nit's\n\\.\nCOPY b FROM stdin;\n1\n\\.\n"
    assert len(load(server, script)) == 1
    assert server.rows("SELECT count(*) FROM b") == "1\n"


POLICIES = """
    CREATE ROLE app;
    CREATE TABLE member (name varchar(20), team int);
    CREATE TABLE doc (id int PRIMARY KEY, team int, state varchar(10), secret text);
    INSERT INTO member VALUES ('app', 2);
    INSERT INTO doc VALUES (1, 1, 'open'), (2, 2, 'open'), (3, 3, 'open'), (4, 1, 'closed');
    CREATE VIEW docs WITH (security_invoker = true) AS SELECT id FROM doc;
    GRANT SELECT ON member, docs TO app;
    GRANT SELECT (id, team), UPDATE (state) ON doc TO app;
    ALTER TABLE doc ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
    CREATE POLICY "own team" ON doc TO app USING (team = (current_setting('app.claims', true)::jsonb ->> 'team')::int);
    CREATE POLICY shared ON doc FOR SELECT USING (team IN (SELECT team FROM member WHERE name = current_user));
    CREATE POLICY is_open ON doc AS RESTRICTIVE USING (state IN ('open', 'new')) WITH CHECK (state LIKE '%e%');
"""


@pytest.mark.parametrize("server", [["--allow-files"]], indirect=True)
def test_policies_and_column_privileges_are_loaded_and_shown(server: Server) -> None:
    with (
        postgresql.private_server(["fsync=off"]) as address,
        psycopg.connect(address, autocommit=True) as source,
    ):
        source.execute(POLICIES)
        command = [program("pg_dump"), "--no-owner", address]
        dump = subprocess.run(command, capture_output=True, text=True, check=True, env=environment()).stdout
    assert load(server, f"CREATE ROLE app;\n{dump}") == []
    script = """SET ROLE app; SET app.claims = '{"team": 1}'; SELECT id FROM docs ORDER BY id;
        SELECT has_column_privilege('doc', 'id', 'SELECT'), has_column_privilege('doc', 'secret', 'SELECT');"""
    assert server.psql("-qAt", stdin=script).stdout.split() == ["1", "2", "t|f"]
    listed = server.rows("SELECT policyname, permissive, roles, cmd FROM pg_policies ORDER BY 1").splitlines()
    assert listed[:2] == ["is_open|RESTRICTIVE|{public}|ALL", "own team|PERMISSIVE|{app}|ALL"]
    described = server.psql("-c", r"\d doc", "-c", r"\dp doc").stdout
    for part in ("Policies (forced row security enabled)", 'POLICY "shared" FOR SELECT', "TO app", "app=w/"):
        assert part in described
