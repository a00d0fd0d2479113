"""The settings of a cluster: what they are called, which values they take, what they do.

A value is a text that holds on all nodes. `SETTINGS` is the table of them all: admin commands, their reference and the
nodes read it.
Promises: what `checked` has let through, `ClusterSettings.of` understands on every node, also beside the values of
other settings.
Leaves to others: keeping the values (`configuration.py`), acting on them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from enum import StrEnum
from functools import lru_cache
from urllib.parse import urlsplit

from ...errors import ProgrammingError
from ...lazy import dataclass
from ...parser.durations import milliseconds, shown


class ReplicationMode(StrEnum):
    """When a commit is acknowledged. Never before a quorum has it, but for ASYNC.

    SYNC: when all replicas that are in sync have it. SEMI_SYNC: when so many replicas have it. ASYNC: when it is
    durable on the primary, so that a failover may lose it.
    """

    SYNC = "sync"
    SEMI_SYNC = "semi sync"
    ASYNC = "async"


class Balancer(StrEnum):
    """How the shards that a query reads are dealt to the nodes that can read them.

    ROUND_ROBIN: to one after the other. WEIGHTED: by the threads of each. LEAST_CONNECTIONS: to those with the fewest
    running statements. HEALTH_SCORE: by the health of each. NEAREST_ZONE: to those in the zone of the asked node, by
    their threads.
    """

    ROUND_ROBIN = "round robin"
    WEIGHTED = "weighted"
    LEAST_CONNECTIONS = "least connections"
    HEALTH_SCORE = "health score"
    NEAREST_ZONE = "nearest zone"


@dataclass(frozen=True, slots=True)
class Setting:
    """A setting. default: its value as text. takes: which values there are, for people.

    checked: the text of a value as it is kept; raises ProgrammingError. shown: the text that others see who may look at
    the cluster; not the same where a value has secrets.
    """

    name: str
    default: str
    takes: str
    description: str
    checked: Callable[[str], str]
    shown: Callable[[str], str] = str


HEARTBEATS_MISSED = 3
"""A failure timeout is at least so many heartbeats long: one may be late without a failover."""

FAILURE_TIMEOUT_LEAST_MS = 100
"""Whatever is set, and whoever has heard of it: no node takes part in an election earlier."""

_MODE = re.compile(r"\s*(?:(sync|async)|semi[ _-]?sync\s*(?:\(\s*([1-9]\d?)\s*\))?)\s*", re.IGNORECASE)

ALL_NODES = "all"
_REPLICAS = re.compile(r"[1-9][0-9]?")

_BALANCING = ("off", "advise", "on")
_SIZE = re.compile(r"\s*([1-9][0-9]{0,8})\s*([MGT]B)\s*", re.IGNORECASE)
_UNIT_BYTES = {"MB": 10**6, "GB": 10**9, "TB": 10**12}
_LOAD = re.compile(r"\s*[1-9][0-9]{0,8}\s*")

_PRINTED = re.compile(r"[!-~]+")


@lru_cache
def replication(value: str) -> tuple[ReplicationMode, int]:
    """The mode, and how many replicas must have a commit in SEMI_SYNC. Raises ProgrammingError (22023)."""
    found = _MODE.fullmatch(value)
    if found is None:
        raise ProgrammingError(
            f'invalid value for "replication_mode": "{value}"',
            sqlstate="22023",
            hint="Use sync, async, or semi sync (k), where k (1 to 99) replicas must acknowledge a commit.",
        )
    if found[1]:
        return ReplicationMode(found[1].lower()), 0
    return ReplicationMode.SEMI_SYNC, int(found[2] or 1)


def _mode(value: str) -> str:
    mode, replicas = replication(value)
    return f"{mode} ({replicas})" if replicas else str(mode)


def _balancer(value: str) -> str:
    words = re.sub(r"[\s_-]+", " ", value.strip()).lower()
    if words not in tuple(Balancer):
        raise ProgrammingError(
            f'invalid value for "read_balancer": "{value}"',
            sqlstate="22023",
            hint=f"Valid values: {', '.join(Balancer)}.",
        )
    return words


def replicas_of(value: str) -> int | None:
    """How many nodes keep each shard; None for all. Raises ProgrammingError (22023)."""
    text = value.strip().lower()
    if text == ALL_NODES:
        return None
    if not _REPLICAS.fullmatch(text):
        raise ProgrammingError(
            f'invalid value for "replicas": "{value}"', sqlstate="22023", hint="Use all, or 1 to 99."
        )
    return int(text)


def _balancing(value: str) -> str:
    word = value.strip().lower()
    if word not in _BALANCING:
        raise ProgrammingError(
            f'invalid value for "balancing": "{value}"', sqlstate="22023", hint="Use off, advise or on."
        )
    return word


def size_bytes(value: str) -> int:
    """The bytes of a size such as `10GB`. Raises ProgrammingError (22023)."""
    found = _SIZE.fullmatch(value)
    if found is None:
        raise ProgrammingError(
            f'invalid value for "shard_size_limit": "{value}"',
            sqlstate="22023",
            hint="Use an integer with MB, GB or TB, such as 10GB.",
        )
    return int(found[1]) * _UNIT_BYTES[found[2].upper()]


def _size(value: str) -> str:
    size_bytes(value)
    return "".join(value.split()).upper()


def _load(value: str) -> str:
    if not _LOAD.fullmatch(value):
        raise ProgrammingError(
            f'invalid value for "shard_load_limit": "{value}"',
            sqlstate="22023",
            hint="Use a number of statements per second, at least 1.",
        )
    return value.strip()


def _duration(name: str, default: str, least: str, most: str, description: str, zero: str = "") -> Setting:
    """A setting that is a duration. zero: what 0 means; empty if it must not be."""

    def checked(value: str) -> str:
        given_ms = milliseconds(value, name)
        is_zero = given_ms == 0 and zero != ""
        if not is_zero and not milliseconds(least, name) <= given_ms <= milliseconds(most, name):
            raise ProgrammingError(
                f'{value} is outside the valid range for "{name}"', sqlstate="22023", hint=f"Use {takes}."
            )
        return shown(given_ms)

    takes = f"a duration from {least} to {most}" + (f"; 0 for {zero}" if zero else "")
    return Setting(name, default, takes, description, checked)


def webhook_url(value: str) -> str:
    """An address that can be told of alerts; empty for `none`. Raises ProgrammingError (22023)."""
    url = value.strip()
    if url.lower() in ("", "none"):
        return ""
    if not _is_web_address(url):
        raise ProgrammingError(
            f'invalid value for "alert_webhook": "{value}"',
            sqlstate="22023",
            hint="Use an https:// or http:// URL, or none.",
        )
    return url


def _is_web_address(url: str) -> bool:
    try:
        parts = urlsplit(url)
        has_place = bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False
    return has_place and parts.scheme in ("http", "https") and _PRINTED.fullmatch(url) is not None


def masked_url(value: str) -> str:
    """What others see of such an address: who has the rest of it can send there, too."""
    parts = urlsplit(value)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}/***" if parts.netloc else value


UNNAMED = "none"
_NAME_CHARACTERS_MAX = 63


def _cluster_name(value: str) -> str:
    name = value.strip() or UNNAMED
    if len(name) > _NAME_CHARACTERS_MAX or not name.isprintable():
        raise ProgrammingError(
            f'invalid value for "cluster_name": "{value}"',
            sqlstate="22023",
            hint=f"Use at most {_NAME_CHARACTERS_MAX} characters on one line.",
        )
    return name


_ALL = (
    Setting(
        "replication_mode",
        "semi sync (1)",
        "sync, semi sync (k), async",
        "What a commit waits for: all in-sync replicas, k replicas, or only the primary (a failover may lose "
        "it). Tables can override it",
        _mode,
    ),
    _duration(
        "heartbeat_interval",
        "100ms",
        "20ms",
        "10s",
        "Interval between the primary's heartbeats",
    ),
    _duration(
        "failure_timeout",
        "500ms",
        f"{FAILURE_TIMEOUT_LEAST_MS}ms",
        "1min",
        f"Time without a heartbeat before an election; at least {HEARTBEATS_MISSED} heartbeats",
    ),
    _duration(
        "absence_timeout",
        "5s",
        "1s",
        "10min",
        "Time before an unresponsive node is considered down and SYNC commits stop waiting for it",
    ),
    _duration(
        "replica_lag_limit",
        "0",
        "10ms",
        "1d",
        "Maximum lag at which a replica serves reads, except WEAK reads",
        zero="no limit",
    ),
    Setting(
        "read_balancer",
        Balancer.WEIGHTED.value,
        ", ".join(Balancer),
        "How a large query's shards are assigned to nodes: round robin, or by threads, running statements, "
        "health, or threads in the coordinator's zone",
        _balancer,
    ),
    Setting(
        "replicas",
        ALL_NODES,
        "all, 1 to 99",
        "Replicas per shard. A larger cluster forms replication groups and distributes new SHARD BY tables "
        "over them",
        lambda value: str(replicas_of(value) or ALL_NODES),
    ),
    Setting(
        "balancing",
        "advise",
        ", ".join(_BALANCING),
        "Whether shard splits and moves are recommended (SHOW ADVICE) or run automatically",
        _balancing,
    ),
    _duration(
        "balancing_interval",
        "30s",
        "1s",
        "1h",
        "Interval between balancing checks; load must persist for two intervals",
    ),
    Setting(
        "shard_size_limit",
        "50GB",
        "a size in MB, GB or TB",
        "Uncompressed size above which a shard is too large, including co-located tables",
        _size,
    ),
    Setting(
        "shard_load_limit",
        "1000",
        "1 or more",
        "Statements per second above which a shard is too busy, including co-located tables",
        _load,
    ),
    Setting(
        "alert_webhook",
        "none",
        "a URL, none",
        "URL that receives alerts; SHOW ALERT_WEBHOOK shows it unmasked",
        lambda value: webhook_url(value) or "none",
        masked_url,
    ),
    Setting(
        "cluster_name",
        UNNAMED,
        "a string, none",
        "Cluster name in alerts; defaults to the cluster ID",
        _cluster_name,
    ),
)
SETTINGS = {setting.name: setting for setting in _ALL}
"""By name."""


@dataclass(frozen=True, slots=True)
class ClusterSettings:
    """The values, as those that act on them need them.

    replication_mode: a text that `replication` reads. replica_lag_limit_s: None for any time.
    """

    replication_mode: str
    heartbeat_interval_s: float
    failure_timeout_s: float
    absence_timeout_s: float
    replica_lag_limit_s: float | None
    read_balancer: Balancer

    @classmethod
    def of(cls, values: Mapping[str, str]) -> ClusterSettings:
        """From the texts, or the defaults where there are none. See `with_defaults`."""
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
    """The value of every setting. values: those that were set.

    What this version does not understand, because a node of a newer one has set it, counts as not set.
    """
    return {name: _known(setting, values.get(name)) for name, setting in SETTINGS.items()}


def _known(setting: Setting, value: str | None) -> str:
    try:
        return setting.default if value is None else setting.checked(value)
    except ProgrammingError:
        return setting.default


def setting_named(name: str) -> Setting:
    """The setting of this name, in whatever case. Raises ProgrammingError (42704)."""
    found = SETTINGS.get(name.lower())
    if found is None:
        raise ProgrammingError(
            f'cluster setting "{name}" does not exist',
            sqlstate="42704",
            hint=f"Cluster settings: {', '.join(SETTINGS)}.",
        )
    return found


def checked(values: Mapping[str, str], name: str, value: str | None) -> str:
    """The text of a new value as it is kept. None: of the default. values: those that are set.

    Raises ProgrammingError: 42704 for no such setting; 22023 for what it cannot be, by itself or beside the others.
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
