"""Emulated settings never reach DuckDB."""

from __future__ import annotations

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.session import Session
from tests.engine.gateway.support import rows

pytestmark = pytest.mark.sql


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize(
    ("sql", "name"),
    [
        ("PRAGMA wal_autocheckpoint = '1KB'", "checkpoint_threshold"),
        ("SET GLOBAL arrow_lossless_conversion = false", "arrow_lossless_conversion"),
        ("SET arrow_large_buffer_size = true", "arrow_large_buffer_size"),
        ("SET debug_force_commit_failure = true", "debug_force_commit_failure"),
        ("SET errors_as_json = false", "errors_as_json"),
    ],
)
def test_a_no_op_setting_is_reported_and_duckdb_keeps_its_value(
    session: Session, sql: str, name: str
) -> None:
    asked = f"SELECT current_setting('{name}')"
    shown = rows(session, asked)  # A session's own connection gives the Arrow that DuckDB's client does.
    with session.database.gateway.flushed_connection() as connection:
        before = duck.rows(connection, asked)
        session.execute(sql)
        assert duck.rows(connection, asked) == before
    (notice,) = session.take_notices()
    assert notice.message.startswith(f'setting "{name}" has no effect: ')
    assert rows(session, asked) != before
    session.execute(f"RESET {name}")
    assert rows(session, asked) == shown


def test_enable_checkpoint_on_shutdown_is_reported_as_a_no_op(session: Session) -> None:
    session.execute("PRAGMA enable_checkpoint_on_shutdown")
    assert "has no effect" in session.take_notices()[0].message
