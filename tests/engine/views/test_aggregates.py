"""Each kind of aggregate equals DuckDB's after inserts, deletes and compactions."""

from __future__ import annotations

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.commands import jobs
from duckraft.engine.database import Database

from .model import assert_current, create, is_stored, rows

pytestmark = pytest.mark.sql

_ROWS = """
    SELECT range AS id, range % 3 AS k, nullif(range * 37 % 23, 5)::INT AS v,
        (range * 7.31 % 50 - 20)::DECIMAL(9, 2) AS d,
        range % 11 / 4 AS f, chr(97 + (range % 5)::INT) AS s, TIMESTAMP '2026-01-01' + to_hours(range) AS ts
    FROM range({}, {})
"""


@pytest.mark.slow_except(3)
@pytest.mark.parametrize(
    "listed",
    [
        "approx_count_distinct(s), stddev(d) FILTER (v > 3), arg_max(s, ts), arg_min_null(v, id), corr(v, f)",
        "count(DISTINCT v), count(DISTINCT s) FILTER (v > 20), sum(DISTINCT d), count(DISTINCT (v, s)), count(*)",
        "median(v), median(d), quantile_cont(d, 0.95), quantile_cont(f, 0.1), quantile_disc(s, 0.6), max(v)",
        "percentile_cont(0.9) WITHIN GROUP (ORDER BY v), percentile_disc(0.9) WITHIN GROUP (ORDER BY v DESC)",
        "bool_or(v > 21), bool_and(v > 0), count_if(v > 99), count_if(v > 3) FILTER (false), bit_or(v), bit_xor(v)",
        "avg(ts), avg(to_days(v)), regr_count(v, f), product(f + 1), fsum(f), var_pop(v), arg_max([v], id)",
        "approx_count_distinct(v) FILTER (v > 99), regr_count(v, f) FILTER (k = 1), approx_quantile(k, 0.5) >= 0",
        "list_sort(approx_top_k(s, 5)), any_value(k) >= 0, sum(v::BIGNUM), sum(v > 3),"
        " arg_max(s::ENUM('a', 'b', 'c', 'd', 'e'), id)",
        "histogram(v), mad(v), max(v, 3), quantile(v, [0.1, 0.9]), count(DISTINCT v), median(v), median(ts)",
        "string_agg(s, '-' ORDER BY id), first(v ORDER BY ts), list(v ORDER BY v) FILTER (f > 1), min(k)",
    ],
)
def test_an_aggregate_is_maintained_and_answers_coarser_groups(session, listed):
    sql, total = f"SELECT k, {listed} FROM t GROUP BY k", f"SELECT {listed} FROM t WHERE k > {{}}"
    rows(session, f"CREATE TABLE t AS {_ROWS.format(0, 60)}")
    create(session, "m", sql)
    for change in (
        f"INSERT INTO t {_ROWS.format(60, 75)}",
        "UPDATE t SET k = 3 WHERE k = 0 AND id > 9",
        "REFRESH MATERIALIZED VIEW m",
    ):
        rows(session, change)
        assert_current(session, "m", sql)
    for query in (total.format(0), total.format(9)):
        assert_current(session, f"({query})", query)


@pytest.mark.slow
def test_another_version_of_duckdb_rebuilds_only_aggregate_states(tmp_path, monkeypatch):
    monkeypatch.setattr(jobs, "_MAINTENANCE_S", 60.0)
    with Database.open(tmp_path) as database:
        rows(session := database.session(), f"CREATE TABLE t AS {_ROWS.format(0, 60)}")
        create(session, "spread", "SELECT stddev(v) FROM t")
        create(session, "total", "SELECT sum(v) FROM t")
    with Database.open(tmp_path) as database:
        monkeypatch.setattr(duck, "VERSION", f"{duck.VERSION}1")
        session = database.session()
        rows(session, "CREATE TABLE other (a INT)")  # The job may have named the tables already.
        assert (is_stored(session, "spread"), is_stored(session, "total")) == (False, True)
        rows(session, "REFRESH MATERIALIZED VIEW spread")
        assert_current(session, "spread", "SELECT stddev(v) FROM t")
