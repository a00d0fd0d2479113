"""What pg_dump prints of an application loads through psql with all its rows."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import psycopg

from tests.clients.programs import Server, environment, program
from tests.proxy import postgresql

APPLICATION = Path(__file__).parent / "dump" / "shop.sql"
RELATIONS = ("customers", "products", "orders", "audit.log", "customer_totals", "pressing", "plans")
COUNTS = f"SELECT {', '.join(f'(SELECT count(*) FROM {name})' for name in RELATIONS)}"


def load(server: Server, script: str) -> list[str]:
    """The errors that psql reports for a script; it goes on after each."""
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
