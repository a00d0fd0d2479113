"""A write that was planned before a constraint or trigger was added still obeys it."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.cluster.distributed.remote import RemoteParticipant
from tests.engine.gateway.support import error_of
from tests.engine.legacy_tables import legacy_tables


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(
    ("ddl", "write", "sqlstate"),
    [
        ("ALTER TABLE t ADD UNIQUE (s)", "INSERT INTO t (id, s) VALUES (5000, 'x1')", "23505"),
        ("ALTER TABLE here ADD FOREIGN KEY (id) REFERENCES t", "DELETE FROM t WHERE id = 1", "23503"),
        (
            "CREATE TRIGGER g AFTER DELETE ON t INSERT INTO here VALUES (1)",
            "DELETE FROM t WHERE id = 1",
            "23505",
        ),
    ],
)
def test_a_write_that_ddl_overtakes_is_planned_again(
    home, session, monkeypatch, tmp_path, ddl, write, sqlstate
):
    with legacy_tables():  # Otherwise its key would determine the catalog's format.
        session.execute("CREATE TABLE here (id BIGINT PRIMARY KEY)")
    session.execute("INSERT INTO here VALUES (1)")
    execute = RemoteParticipant.execute

    def late(*arguments, **options):
        monkeypatch.undo()
        with ThreadPoolExecutor(1) as pool:
            pool.submit(home.session().execute, ddl).result()
        return execute(*arguments, **options)

    monkeypatch.setattr(RemoteParticipant, "execute", late)
    assert error_of(session, write).sqlstate == sqlstate
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(1000,)]
    assert json.loads((tmp_path / "home" / "catalog.json").read_text())["format"] == 12
