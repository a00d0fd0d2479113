"""The bank's audit detects inconsistencies, and finds none after rounds that end with SIGKILL."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from .bank import OPENING_BALANCE, BankReport, audit
from .clients import Execute, Plain

ROOT = Path(__file__).parents[3]


@pytest.fixture
def books() -> Iterator[Execute]:
    """Provide a plain DuckDB with three accounts, and the transfers 1 and 2."""
    store = Plain()
    execute = store.connect()
    execute("CREATE TABLE account (id BIGINT, balance BIGINT)")
    execute("CREATE TABLE ledger (id BIGINT, source BIGINT, target BIGINT, amount BIGINT)")
    execute(
        f"INSERT INTO account VALUES (0, {OPENING_BALANCE} - 5), (1,"
        f" {OPENING_BALANCE} + 5 - 7), (2, {OPENING_BALANCE} + 7)"
    )
    execute("INSERT INTO ledger VALUES (1, 0, 1, 5), (2, 1, 2, 7)")
    yield execute
    store.close()


def test_a_consistent_ledger_passes_whether_or_not_transfers_were_acknowledged(books: Execute) -> None:
    assert list(audit(books, 3, {1, 2})) == []
    assert list(audit(books, 3, set())) == []


@pytest.mark.parametrize(
    ("damage", "found"),
    [
        ("UPDATE account SET balance = balance + 1 WHERE id = 2", ["total", "half"]),
        ("UPDATE account SET balance = 1000", ["half", "half", "half"]),
        ("DELETE FROM account WHERE id = 0", ["accounts", "total"]),
        ("DELETE FROM ledger WHERE id = 2", ["half", "half", "lost"]),
        ("INSERT INTO ledger VALUES (2, 1, 2, 0)", ["twice"]),
        ("UPDATE ledger SET id = 3 WHERE id = 2", ["lost"]),
    ],
)
def test_the_audit_detects_violations(books: Execute, damage: str, found: list[str]) -> None:
    books(damage)
    assert [line.partition(":")[0] for line in audit(books, 3, {1, 2})] == found


def test_events_from_the_child_process_are_recorded() -> None:
    books = BankReport()
    for line in ("audited", "moved 7", "read", "retry", "lost: 1 acknowledged transfers, such as 7"):
        books.take(line)
    assert (books.audits, books.acknowledged, books.reads, books.retries) == (1, {7}, 1, 1)
    assert books.wrong == ["lost: 1 acknowledged transfers, such as 7"]


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [["--plain"], []], ids=["plain", "sharded"])
def test_transfers_are_durable_and_atomic_across_kills(arguments: list[str]) -> None:
    command = [
        sys.executable,
        "-m",
        "tests.faults.isolation",
        "bank",
        "--kills",
        "4",
        "--seconds",
        "60",
        *arguments,
    ]
    ended = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert ended.stdout.splitlines()[-1].startswith("4 kills, ")
