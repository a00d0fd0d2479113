"""Materialized views and TTLs of local and distributed tables work through a replica and across a failover."""

from __future__ import annotations

from duckraft.proxy.client import connect_remote
from tests.engine.views.model import assert_current, assert_equal, is_stored, rows

from .operations import operated_cluster, wait_for
from .processes import WAIT_TIMEOUT_S

_TOTALS = "SELECT count(*) AS n, max(id) AS last FROM t"
_INSERT = "INSERT INTO t SELECT range FROM range({}, {})"


def test_background_jobs_continue_on_the_new_primary(tmp_path):
    with operated_cluster(tmp_path, 4, failure_timeout="2s") as operator:
        primary = operator.cluster.primary()
        other = next(one for one in operator.cluster.nodes.values() if one is not primary)
        with connect_remote(other.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
            for sql in (
                "CREATE TABLE t (id INT PRIMARY KEY) SHARD BY HASH (id)",
                "CREATE MATERIALIZED VIEW counted REFRESH EVERY '1 second' AS SELECT count(*) AS n FROM t",
                "CREATE MATERIALIZED VIEW ids SHARD BY HASH (id) AS SELECT id FROM t WITH NO DATA",
                f"CREATE INCREMENTAL MATERIALIZED VIEW current AS {_TOTALS}",
                "BEGIN",
                _INSERT.format(0, 10),
                "REFRESH MATERIALIZED VIEW ids",
                "REFRESH MATERIALIZED VIEW counted",
                "COMMIT",
                "REFRESH MATERIALIZED VIEW ids",
                "REFRESH MATERIALIZED VIEW counted",
            ):
                session.execute(sql).close()
            assert session.execute("SELECT count(*), max(n) FROM ids, counted").fetchall() == [(10, 10)]
        other.ask("CREATE TABLE brief (created TIMESTAMPTZ) SHARD BY EVENLY")
        other.ask(
            "CREATE INCREMENTAL MATERIALIZED VIEW seen WITH (keep_expired) AS SELECT count(*) FROM brief"
        )
        other.ask("ALTER TABLE brief SET (ttl = '1 second', ttl_column = created)")
        primary.kill()
        wait_for(lambda: other.ask("SHOW JOBS WHERE last_run_at IS NULL") == [])
        other.ask(_INSERT.format(10, 12))
        other.ask("INSERT INTO brief VALUES (now()), (now() + INTERVAL 1 DAY)")
        wait_for(lambda: other.ask("SELECT n, (SELECT count(*) FROM brief) FROM counted") == [(12, 1)])
        other.ask("CREATE TABLE copied AS FROM seen, current")
        assert other.ask("FROM copied") == [(2, 12, 11)]
        with connect_remote(other.place.url_for(WAIT_TIMEOUT_S)) as database, database.session() as session:
            assert_current(session, "current", _TOTALS)
            (group,), *_ = other.ask("SELECT group_name FROM duckraft.groups")
            for placement in (f"ON GROUPS ({group})", "ON ALL NODES"):
                other.ask(f"ALTER TABLE t SHARD BY HASH (id) {placement}")
                other.ask("DELETE FROM t WHERE id = (SELECT max(id) FROM t)")
                assert_equal(session, "current", _TOTALS)
            wait_for(lambda: is_stored(session, "current"))
            assert rows(session, "DELETE FROM t WHERE id = 9", "FROM current") == [(9, 8)]
        assert operator.cluster.bugs() == []
