"""pgbench runs selects in both query protocols, and transaction scripts, on its standard tables."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.proxy.postgres.connection import PostgresConnection
from tests.clients.programs import DATABASE, USER, Server, environment, program
from tests.proxy.server_thread import serving

ACCOUNTS = 1000


@pytest.fixture(scope="module", autouse=True)
def _tables(server: Server) -> None:
    create_tables(server)


def create_tables(server: Server) -> None:
    """Create the tables of `pgbench -i`, without PostgreSQL-only options such as FILLFACTOR."""
    done = server.psql(
        "-c",
        f"""
        CREATE TABLE pgbench_branches (bid INTEGER PRIMARY KEY, bbalance INTEGER, filler VARCHAR);
        CREATE TABLE pgbench_tellers (tid INTEGER PRIMARY KEY, bid INTEGER, tbalance INTEGER, filler VARCHAR);
        CREATE TABLE pgbench_accounts (aid INTEGER PRIMARY KEY, bid INTEGER, abalance INTEGER, filler VARCHAR);
        CREATE TABLE pgbench_history (tid INTEGER, bid INTEGER, aid INTEGER, delta INTEGER, mtime TIMESTAMP);
        INSERT INTO pgbench_branches VALUES (1, 0, '');
        INSERT INTO pgbench_tellers SELECT n, 1, 0, '' FROM generate_series(1, 10) AS g(n);
        INSERT INTO pgbench_accounts SELECT n, 1, 0, '' FROM generate_series(1, {ACCOUNTS}) AS g(n);
        """,
    )
    assert done.returncode == 0, done.stderr


def bench(server: Server, *arguments: str) -> int:
    """Run pgbench, assert that no transaction failed, and return the transaction count."""
    command = [program("pgbench"), "-n", "-h", server.host, "-p", str(server.port), "-U", USER]
    done = subprocess.run(
        [*command, *arguments, DATABASE], capture_output=True, text=True, timeout=120, env=environment()
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "number of failed transactions: 0 " in done.stdout
    found = re.search(r"number of transactions actually processed: (\d+)", done.stdout)
    assert found is not None
    return int(found[1])


@pytest.mark.parametrize("protocol", ["simple", "extended", "prepared"])
def test_selects(server: Server, protocol: str) -> None:
    assert (
        bench(server, "-S", "-M", protocol, "-s", "1", "-c", "4", "-j", "2", "-t", "50", "-D", "scale=1")
        == 200
    )


@pytest.mark.parametrize("protocol", ["simple", "prepared"])
def test_a_custom_transaction_script(server: Server, tmp_path: Path, protocol: str) -> None:
    script = tmp_path / "move.sql"
    script.write_text(
        rf"""
        \set one random(1, {ACCOUNTS // 2})
        \set two random({ACCOUNTS // 2 + 1}, {ACCOUNTS})
        \set delta random(-5000, 5000)
        BEGIN;
        UPDATE pgbench_accounts SET abalance = abalance + :delta WHERE aid = :one;
        UPDATE pgbench_accounts SET abalance = abalance - :delta WHERE aid = :two;
        SELECT abalance FROM pgbench_accounts WHERE aid = :one;
        INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (1, 1, :one, :delta, CURRENT_TIMESTAMP);
        END;
        """
    )
    before = int(server.rows("SELECT count(*) FROM pgbench_history"))
    balance = server.rows("SELECT sum(abalance) FROM pgbench_accounts")
    assert bench(server, "-f", str(script), "-M", protocol, "-c", "4", "-j", "2", "-t", "10") == 40
    assert server.rows("SELECT sum(abalance) FROM pgbench_accounts") == balance
    assert server.rows("SELECT count(*) FROM pgbench_history") == f"{before + 40}\n"


def test_the_builtin_transaction_script(server: Server) -> None:
    assert bench(server, "-s", "1", "-c", "2", "-t", "10", "-b", "tpcb-like@1") == 20


@pytest.mark.sql("distributed")
def test_the_sums_of_distributed_tables_are_equal(database: Database, tmp_path: Path) -> None:
    script = tmp_path / "tpcb.sql"
    script.write_text(
        rf"""
        \set aid random(1, {ACCOUNTS})
        \set tid random(1, 10)
        \set delta random(1, 5000)
        BEGIN;
        UPDATE pgbench_accounts SET abalance = abalance + :delta WHERE aid = :aid;
        UPDATE pgbench_tellers SET tbalance = tbalance + :delta WHERE tid = :tid;
        UPDATE pgbench_branches SET bbalance = bbalance + :delta WHERE bid = 1;
        INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (:tid, 1, :aid, :delta, CURRENT_TIMESTAMP);
        END;
        """
    )
    with serving(database, PostgresConnection) as served:
        server = Server("127.0.0.1", served.port)
        create_tables(server)
        assert len(database.catalog.grouped) == 4
        for protocol in ("prepared", "extended"):
            assert bench(server, "-f", str(script), "-M", protocol, "-c", "2", "-t", "3") == 6
        columns = {"accounts": "abalance", "tellers": "tbalance", "branches": "bbalance", "history": "delta"}
        sums = {
            server.rows(f"SELECT sum({column}) FROM pgbench_{table}") for table, column in columns.items()
        }
    assert len(sums) == 1
    assert int(sums.pop()) > 0
