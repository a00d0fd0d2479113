"""These tests check the requests that the remote participant sends to groups, and the state it leaves there."""

from __future__ import annotations

import pytest

from duckraft.engine.cluster.distributed.connections import loads
from duckraft.engine.executor.remote.group_sessions import GroupSessions
from tests.engine.gateway.support import error_of, rows


def test_a_point_write_of_a_known_shape_is_one_request(session, monkeypatch):
    sent, submit = [], GroupSessions.submit
    monkeypatch.setattr(
        GroupSessions, "submit", lambda *given, **more: sent.append(given[2].sql) or submit(*given, **more)
    )
    for shape in ("INSERT INTO t (id) VALUES ({})", "UPDATE t SET v = 1 WHERE id = {}"):
        for key in range(2000, 2006):
            sent.clear()
            assert session.execute(shape.format(key)).rowcount == 1
            assert sent == [shape.format(key)]
            assert session.context.execution.was_known == (key > 2000)
    assert [rows(session, f"SELECT v FROM t WHERE id = {key}") for key in range(2000, 2006)] == [[(1,)]] * 6


@pytest.mark.slow
def test_a_join_sends_only_the_rows_that_change(session, monkeypatch):
    counts, send = [], loads.send_ahead

    def counting(sessions, groups, batches):
        send(sessions, groups, (counts.append(batch.num_rows) or batch for batch in batches))

    monkeypatch.setattr(loads, "send_ahead", counting)
    assert session.execute("UPDATE t SET v = o.v FROM t AS o WHERE o.id = t.id + 995").rowcount == 5
    assert sum(counts) == 5


@pytest.mark.slow
def test_a_computed_write_locks_its_rows_alone_and_no_user_skips_a_lock(home, session):
    other = home.session()
    other.execute("SET lock_timeout = '50ms'")
    session.execute("ALTER TABLE t ADD UNIQUE (s)")
    session.execute("BEGIN")
    session.execute("UPDATE t SET id = 5000 WHERE id = 1")
    session.execute("UPDATE t SET v = 0 WHERE s = 'x2'")
    assert other.execute("UPDATE t SET v = 0 WHERE id IN (3, 4, 5, 6, 7, 8, 9, 10, 11, 12)").rowcount == 10
    for key in (1, 2, 5000):
        assert error_of(other, f"UPDATE /* rows locked */ t SET v = 0 WHERE id = {key}").sqlstate == "55P03"


@pytest.mark.slow
def test_a_deferred_check_of_a_local_table_leaves_nothing_open_in_the_groups(session):
    session.execute("CREATE TABLE here (id BIGINT REFERENCES t DEFERRABLE INITIALLY DEFERRED)")
    for sql in ("BEGIN", "INSERT INTO here VALUES (1)", "COMMIT"):
        session.execute(sql)
    assert not session.context.nodes.groups.begun
    for sql in ("BEGIN", "INSERT INTO here VALUES (-1)"):
        session.execute(sql)
    assert error_of(session, "COMMIT").sqlstate == "23503"
    assert rows(session, "FROM here") == [(1,)]
