"""Metrics follow Prometheus' conventions, and can be read over HTTP and in SQL."""

from __future__ import annotations

import re
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from duckraft.engine.admin.measurements.metrics import DATABASE_METRICS
from duckraft.engine.database import Database
from duckraft.engine.monitoring.metric import Metric, MetricKind
from duckraft.engine.monitoring.statement_metrics import STATEMENT_METRICS
from duckraft.engine.monitoring.system_metrics import SYSTEM_METRICS
from duckraft.engine.session import Session
from tests.engine.admin.fake_cluster import FakeCluster

METRICS: tuple[Metric[Any], ...] = (*STATEMENT_METRICS, *DATABASE_METRICS, *SYSTEM_METRICS)


def test_names_follow_the_conventions_of_prometheus() -> None:
    # OpenMetrics calls a counter by its name without the end.
    assert len({one.name.removesuffix("_total") for one in METRICS}) == len(METRICS)
    for one in METRICS:
        assert re.fullmatch(r"duckraft_[a-z_]+", one.name)
        assert one.name.endswith("_total") == (one.kind is MetricKind.COUNTER)
        assert not re.search(r"_(ms|millis|kb|mb|percent)(_|$)", one.name)
        assert one.help.endswith(".")


@pytest.mark.slow
def test_every_metric_can_be_read_and_parsed(database: Database, session: Session) -> None:
    database.gateway.cluster = FakeCluster()
    database.gateway.monitor.cluster_events["primary"] += 1
    session.execute("CREATE TABLE t (a INTEGER) SHARD BY HASH (a)")
    session.execute("INSERT INTO t SELECT range FROM range(100)")
    text = database.gateway.monitor.exposition().decode()
    told = {family.name: family for family in text_string_to_metric_families(text)}
    assert set(told) == {one.name.removesuffix("_total") for one in METRICS}
    unread = {name for name, family in told.items() if not family.samples}
    # There is no server, directory, group, archive, result cache, source, job or task, and no statement has failed.
    assert unread == {
        *("duckraft_errors", "duckraft_group_has_primary", "duckraft_group_missing_replicas"),
        *("duckraft_group_replica_lag_seconds", "duckraft_group_replica_health_ratio"),
        *("duckraft_archive_lag_seconds", "duckraft_archive_waiting_bytes", "duckraft_archive_failing"),
        *("duckraft_archive_gaps", "duckraft_backup_age_seconds", "duckraft_certificate_left_seconds"),
        *("duckraft_standby_lag_seconds", "duckraft_standby_failing"),
        *("duckraft_subscription_failing", "duckraft_subscription_lag_seconds"),
        "duckraft_subscription_retained_bytes",
        *("duckraft_source_lag", "duckraft_source_lag_seconds"),
        *("duckraft_source_rejects", "duckraft_source_failing"),
        *("duckraft_job_lag_seconds", "duckraft_job_failing", "duckraft_task_lag_seconds"),
        *("duckraft_result_cache_queries", "duckraft_result_cache_bytes", "duckraft_result_cache_evictions"),
        *("duckraft_disk_size_bytes", "duckraft_disk_free_bytes"),
        *("duckraft_open_connections", "duckraft_connections", "duckraft_refused_connections"),
        *("duckraft_received_bytes", "duckraft_sent_bytes"),
    }


@pytest.mark.slow
def test_sql_reads_the_same_statistics(session: Session) -> None:
    session.execute("CREATE TABLE t (a INTEGER) SHARD BY HASH (a)")
    session.execute("INSERT INTO t SELECT range FROM range(100)")
    found = session.execute(
        "SELECT name, value FROM duckraft.metrics WHERE labels['kind'] = 'insert' AND name LIKE '%rows_total'"
    )
    assert found.fetchall() == [("duckraft_statement_rows_total", 100.0)]
    skew = "SELECT value BETWEEN 1 AND 2 FROM duckraft.metrics WHERE name = 'duckraft_shard_skew_ratio'"
    assert session.execute(skew).fetchall() == [(True,)]


def test_an_unreadable_metric_does_not_affect_the_others(database: Database) -> None:
    database.gateway.statistics = None  # type: ignore[assignment]
    text = database.gateway.monitor.exposition().decode()
    assert "\nduckraft_open_transactions 0.0\n" in text
    assert "\nduckraft_shard_rows{" not in text
