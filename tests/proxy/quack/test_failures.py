"""Errors are mapped to the exceptions that clients raise."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.proxy.quack.failures import error_response
from tests.proxy.quack.client import Client, RefusedError


def test_errors_use_duckdb_exception_types(client: Client) -> None:
    for sql, kind, sqlstate in [
        ("FROM nosuch", "Catalog", "42P01"),
        ("SELECT nosuch FROM t", "Binder", "42703"),
        ("SELEC 1", "Parser", "42601"),
        ("SELECT 'a'::INTEGER", "Conversion", "22P02"),
        ("INSERT INTO t VALUES (1, 'again')", "Constraint", "23505"),
        ("FROM read_csv('rows.csv')", "Permission", "42501"),
        ("SELECT sum(i) EXPORT_STATE FROM t", "Not implemented", "0A000"),
    ]:
        with pytest.raises(RefusedError, match=f"SQLSTATE: {sqlstate}") as raised:
            client(sql)
        assert (raised.value.kind, raised.value.sqlstate) == (kind, sqlstate)


def test_the_message_includes_fields_that_quack_lacks() -> None:
    error = OperationalError("lost", sqlstate="57P03", detail="more", hint="Wait.", retryable=True)
    assert error_response(error).message.splitlines() == [
        "lost", "DETAIL: more", "HINT: Wait.", "SQLSTATE: 57P03 (it may succeed if retried)",
    ]  # fmt: skip
    assert "may have taken effect" in error_response(OperationalError("lost", outcome_known=False)).message


def test_a_bug_is_logged_and_not_fatal_to_the_client(caplog: pytest.LogCaptureFixture) -> None:
    response = error_response(KeyError("k"))
    assert (response.exception_type, response.extra_info) == ("Invalid Input", (("sqlstate", "XX000"),))
    assert "KeyError" in caplog.text
