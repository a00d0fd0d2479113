"""Passwords are replaced by verifiers before a statement is sent."""

from __future__ import annotations

import pytest

from duckraft.engine.access.passwords import with_verifiers
from duckraft.engine.access.verifiers import Verifier


def test_a_password_becomes_its_verifier() -> None:
    sql = with_verifiers("CREATE USER ada WITH PASSWORD 'it''s secret' VALID UNTIL '2030-01-01'")
    before, verifier, after = sql.split("'", 2)
    assert (before, after) == ("CREATE USER ada WITH PASSWORD ", " VALID UNTIL '2030-01-01'")
    found = Verifier.parse(verifier)
    assert found is not None
    assert found.accepts("it's secret")


@pytest.mark.parametrize(
    "sql",
    [
        "ALTER USER ada PASSWORD NULL",
        "ALTER USER ada PASSWORD ''",
        f"CREATE USER ada PASSWORD '{Verifier.of('x')}'",
        "GRANT SELECT ON t TO password",
    ],
)
def test_a_statement_without_a_plaintext_password_is_unchanged(sql: str) -> None:
    assert with_verifiers(sql) == sql
