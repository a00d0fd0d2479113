"""The values of a cluster's settings are read according to their definitions in `engine/settings.py`.

Every node understands what `checked` has accepted, in combination with the other values. `configuration.py` stores
them.
"""

from __future__ import annotations

from collections.abc import Mapping

from ...errors import ProgrammingError
from ...lazy import dataclass
from ...parser.durations import milliseconds
from ...settings import (
    ALL_NODES,
    CLUSTER_SETTINGS,
    HEARTBEATS_MISSED,
    Balancer,
    Setting,
)


def replicas_of(value: str) -> int | None:
    """Parse the number of replicas per shard, where None means all nodes. Raises ProgrammingError (22023)."""
    return None if (text := CLUSTER_SETTINGS["replicas"].checked(value)) == ALL_NODES else int(text)


def webhook_url(value: str) -> str:
    """Parse the URL to which alerts are sent, returning "" for `none`. Raises ProgrammingError (22023)."""
    return "" if (url := CLUSTER_SETTINGS["alert_webhook"].checked(value)) == "none" else url


@dataclass(frozen=True, slots=True)
class ClusterSettings:
    """These are the parsed values of a cluster's settings.

    `replication_mode` is text that `replication` interprets. `replica_lag_limit_s` is None if there is no limit.
    """

    replication_mode: str
    heartbeat_interval_s: float
    failure_timeout_s: float
    absence_timeout_s: float
    replica_lag_limit_s: float | None
    read_balancer: Balancer

    @classmethod
    def of(cls, values: Mapping[str, str]) -> ClusterSettings:
        """Parse stored setting values, using the defaults for missing or invalid ones."""
        known = with_defaults(values)

        def seconds(name: str) -> float:
            return milliseconds(known[name], name) / 1000

        return cls(
            known["replication_mode"],
            seconds("heartbeat_interval"),
            seconds("failure_timeout"),
            seconds("absence_timeout"),
            seconds("replica_lag_limit") or None,
            Balancer(known["read_balancer"]),
        )


def with_defaults(values: Mapping[str, str]) -> dict[str, str]:
    """Return the value of every setting, given the `values` that have been set.

    A value from a newer release that this one does not understand counts as unset.
    """
    return {name: _value_or_default(setting, values.get(name)) for name, setting in CLUSTER_SETTINGS.items()}


def _value_or_default(setting: Setting, value: str | None) -> str:
    """Return a setting's normalized value, or its default if the value is None or invalid."""
    try:
        return setting.default if value is None else setting.checked(value)
    except ProgrammingError:
        return setting.default


def setting_named(name: str) -> Setting:
    """Look up a cluster setting, ignoring case. Raises ProgrammingError (42704)."""
    found = CLUSTER_SETTINGS.get(name.lower())
    if found is None:
        raise ProgrammingError(
            f'cluster setting "{name}" does not exist',
            sqlstate="42704",
            hint=f"Cluster settings: {', '.join(CLUSTER_SETTINGS)}.",
        )
    return found


def validate_setting(values: Mapping[str, str], name: str, value: str | None) -> str:
    """Validate a cluster setting's new value (None for the default), and return its normalized text.

    `values` has the current settings. Raises ProgrammingError: 42704 for an unknown setting, and 22023 for a value that
    is invalid or conflicts with another.
    """
    setting = setting_named(name)
    text = setting.default if value is None else setting.checked(value)
    after = ClusterSettings.of({**values, setting.name: text})
    if after.failure_timeout_s < HEARTBEATS_MISSED * after.heartbeat_interval_s:
        raise ProgrammingError(
            f'"failure_timeout" must be at least {HEARTBEATS_MISSED} times "heartbeat_interval"',
            sqlstate="22023",
            hint="Increase the timeout or decrease the interval first.",
        )
    return text
