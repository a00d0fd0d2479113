"""Cluster settings are validated, and parsed from their stored text."""

from __future__ import annotations

import pytest

from duckraft.engine.consensus.coordination.cluster_settings import (
    ClusterSettings,
    validate_setting,
    with_defaults,
)
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.settings import (
    CLUSTER_SETTINGS,
    Balancer,
    ReplicationMode,
    Setting,
    parse_replication_mode,
)


@pytest.mark.parametrize("setting", CLUSTER_SETTINGS.values(), ids=lambda setting: setting.name)
def test_defaults_are_in_canonical_form(setting: Setting) -> None:
    assert (
        validate_setting({}, setting.name, setting.default)
        == setting.default
        == validate_setting({}, setting.name, None)
    )


@pytest.mark.parametrize(
    ("given", "kept", "mode", "replicas"),
    [
        ("sync", "sync", ReplicationMode.SYNC, 0),
        (" ASYNC ", "async", ReplicationMode.ASYNC, 0),
        ("semi sync", "semi sync (1)", ReplicationMode.SEMI_SYNC, 1),
        ("SEMI SYNC (2)", "semi sync (2)", ReplicationMode.SEMI_SYNC, 2),
        ("semi_sync(12)", "semi sync (12)", ReplicationMode.SEMI_SYNC, 12),
    ],
)
def test_every_spelling_of_a_replication_mode_is_parsed(
    given: str, kept: str, mode: ReplicationMode, replicas: int
) -> None:
    assert validate_setting({}, "Replication_Mode", given) == kept
    assert parse_replication_mode(ClusterSettings.of({"replication_mode": kept}).replication_mode) == (
        mode,
        replicas,
    )


@pytest.mark.parametrize(
    ("name", "value", "sqlstate"),
    [
        ("nosuch", "1", "42704"),
        ("replication_mode", "semi sync (0)", "22023"),
        ("replication_mode", "sync (1)", "22023"),
        ("replication_mode", "", "22023"),
        ("heartbeat_interval", "soon", "22023"),
        ("heartbeat_interval", "0", "22023"),
        ("heartbeat_interval", "11s", "22023"),
        ("failure_timeout", "250ms", "22023"),
        ("heartbeat_interval", "200ms", "22023"),
        ("replica_lag_limit", "1ms", "22023"),
        ("read_balancer", "random", "22023"),
        ("alert_webhook", "ftp://pond.example", "22023"),
        ("alert_webhook", "https://pond.example:port/", "22023"),
        ("alert_webhook", "https://[pond/", "22023"),
        ("alert_webhook", "https://pond.example/a\nb", "22023"),
    ],
)
def test_an_invalid_value_is_rejected_with_the_valid_choices(name: str, value: str, sqlstate: str) -> None:
    with pytest.raises(ProgrammingError) as caught:
        validate_setting({}, name, value)
    assert caught.value.sqlstate == sqlstate
    assert caught.value.hint


def test_a_value_must_be_consistent_with_other_settings() -> None:
    assert validate_setting({"failure_timeout": "1s"}, "heartbeat_interval", "200ms") == "200ms"
    with pytest.raises(ProgrammingError, match="3 times"):
        validate_setting({"heartbeat_interval": "200ms", "failure_timeout": "1s"}, "failure_timeout", None)


def test_durations_are_converted_to_seconds() -> None:
    found = ClusterSettings.of({"absence_timeout": "1min", "replica_lag_limit": "1500ms"})
    assert (found.absence_timeout_s, found.replica_lag_limit_s) == (60.0, 1.5)
    assert (found.heartbeat_interval_s, found.failure_timeout_s) == (0.1, 0.5)
    assert ClusterSettings.of({}).replica_lag_limit_s is None


def test_a_value_from_a_newer_version_counts_as_unset() -> None:
    known = with_defaults({"replication_mode": "by moonlight", "moon": "full", "absence_timeout": "7s"})
    assert known == {name: one.default for name, one in CLUSTER_SETTINGS.items()} | {"absence_timeout": "7s"}


def test_every_spelling_of_a_balancer_is_parsed() -> None:
    kept = validate_setting({}, "read_balancer", "Least_Connections")
    assert ClusterSettings.of({"read_balancer": kept}).read_balancer is Balancer.LEAST_CONNECTIONS
