"""Estimates the work that a view saves a query, in units of one row that is scanned and aggregated.

The statistics come from the view's state, which knows the rows of each tenant and of each time. A *tenant*
is a value of the table's first sort column, or else of its shard key. No estimate can change a result.
"""

from __future__ import annotations

import re
import time
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import field
from functools import lru_cache
from typing import TYPE_CHECKING, NamedTuple

from ..cache import BoundedCache
from ..errors import Error
from ..gateway.catalog_cache import while_unchanged
from ..gateway.services.sessions import Client
from ..lazy import dataclass
from ..parser.parameters import named_parameters
from ..threads import start_thread
from ..types import Parameters, fold
from .definition import Core
from .storage import CoreStorage, full_name
from .times.ranges import DAY_US, Range, Split, share_of

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..gateway.services.cluster import PrimarySession

FIXED_COST = 400_000
"""DuckDB takes this much longer to plan and start a query that merges state, deltas and edges."""
GROUPS_WAIT_S = 0.5
"""A query waits this long for the statistics of a distributed state, if it has no usable ones."""
_GROUP_COST, _ZONED_ROW_COST, _SKIPPED_ROW_COST = 4, 8, 0.1
_LARGEST_TENANTS, _PERIODS, _MAX_STATES = 1000, 64, 256
_MIN_AGE_S, _MAX_AGE_S, _AGE_PER_DURATION = 10.0, 600.0, 500
_VALUE = re.compile(r"\$(\w+)|'([^']*)'|(-?\d+)")


Period = tuple[Range, float]
"""A period is a range of times, and its share of the rows."""


class Size(NamedTuple):
    """A `Size` counts the rows of a table that some stored groups stand for, and those groups."""

    rows: float = 0
    groups: float = 0


@dataclass(slots=True)
class Statistics:
    """`Statistics` describe a state until `expires_s`. `tenants` has the largest, and `others` the average rest."""

    expires_s: float
    whole: Size = field(default_factory=Size)
    tenants: Mapping[str, Size] = field(default_factory=dict)
    others: Size = field(default_factory=Size)
    periods: Sequence[Period] = ()
    table_rows: float = 0


@dataclass(frozen=True, slots=True)
class Estimate:
    """An `Estimate` has what a query selects of a core at all times, and the rows that a scan would only skip.

    With `scans_all_times`, a scan must also skip the rows of other times, since the table is sorted by tenant first.
    """

    core: Core
    size: Size
    skipped_rows: float
    periods: Sequence[Period] = ()
    scans_all_times: bool = False

    def saving(self, split: Split | None = None, *, is_zoned: bool | None = None) -> float:
        """Return the saved work, which is negative if the table is cheaper. The defaults give an upper bound."""
        row_cost = len(self.core.sources) + _ZONED_ROW_COST * (
            self.core.has_instants if is_zoned is None else is_zoned
        )
        saved = (
            self.size.rows * row_cost - self.size.groups * _GROUP_COST + self.skipped_rows * _SKIPPED_ROW_COST
        )
        if split is not None and self.periods:
            stored = sum(share * share_of(split.stored, times) for times, share in self.periods)
            is_spared = self.scans_all_times and not split.edges
            saved = stored * saved + is_spared * (1 - stored) * self.size.rows * _SKIPPED_ROW_COST
        return saved - FIXED_COST


@while_unchanged(lambda gateway: gateway.instance_in_any_state)
def _known(_gateway: Gateway) -> BoundedCache[str, Statistics]:
    """Return the statistics of each state, by its name."""
    return BoundedCache(_MAX_STATES)


def estimate(
    gateway: Gateway, storage: CoreStorage, sql: str, parameters: Parameters, *, may_block: bool = True
) -> Estimate | None:
    """Return the estimate for a query with numbered parameters, or None if that would have to block."""
    known, core = _known(gateway), storage.core
    if (statistics := known.get(storage.state)) is None or statistics.expires_s < time.monotonic():
        if not may_block:
            return None
        statistics = _refreshed(gateway, storage, statistics or Statistics(0))
    table, size, scanned = core.sources[0].table, statistics.whole, statistics.table_rows
    tenants = _tenants_in(sql, _tenant_column(core), parameters) if _tenant_key(core) else set()
    if tenants:
        size = Size(
            *map(
                sum,
                zip(*(statistics.tenants.get(tenant, statistics.others) for tenant in tenants), strict=True),
            )
        )
        scanned *= (
            size.rows / max(statistics.whole.rows, 1) if table.sort_key else 1 / table.strategy.shard_count
        )
    scans_all_times = bool(table.sort_key and _tenant_key(core) and not tenants)
    return Estimate(core, size, max(scanned - size.rows, 0), statistics.periods, scans_all_times)


def note_fold(gateway: Gateway, storage: CoreStorage, deltas: int) -> None:
    """Outdate the statistics of a state that has grown or changed much."""
    statistics = _known(gateway).get(storage.state)
    if statistics is not None and deltas > max(statistics.whole.rows, FIXED_COST / _ZONED_ROW_COST) / 4:
        statistics.expires_s = 0


def _refreshed(gateway: Gateway, storage: CoreStorage, old: Statistics) -> Statistics:
    """Read a state's statistics again, and return the latest. Other sessions go on with the old ones meanwhile."""
    known, is_usable = _known(gateway), bool(old.expires_s)
    known[storage.state], old.expires_s = old, time.monotonic() + _MIN_AGE_S

    def read() -> None:
        with suppress(Error):
            known[storage.state] = _read_statistics(gateway, storage)

    if storage.groups:  # The scan needs every group, but the query may need only one.
        with suppress(Error):
            start_thread(read, name="duckraft-view-statistics").join(0 if is_usable else GROUPS_WAIT_S)
    else:
        read()
    return known.get(storage.state) or old


def _tenant_column(core: Core) -> str:
    """Return the name of the column that has the tenants of a core's first table, or ""."""
    table = core.sources[0].table
    return next(iter([*(column.name for column in table.sort_key), *table.shard_key]), "")


def _tenant_key(core: Core) -> str:
    """Return the name of the key that has the tenants, or ""."""
    column = fold(_tenant_column(core))
    return next((key.name for key in core.keys if column and fold(key.column) == column), "")


def _tenants_in(sql: str, column: str, parameters: Parameters) -> set[str]:
    """Return the values, as text, with which a query seems to compare a column."""
    named = named_parameters(parameters) if parameters else {}
    values = (named.get(name) if name else text or number for name, text, number in _compared(sql, column))
    listed = (item for value in values for item in (value if isinstance(value, list) else [value]))
    return {str(getattr(value, "object", value)) for value in listed}


@lru_cache(512)
def _compared(sql: str, column: str) -> Sequence[tuple[str, str, str]]:
    """Return the parameter, string or number of each value that follows `column =` or `column IN`."""
    values = rf"((?:(?:{_VALUE.pattern})[\s,]*)+)"
    found = re.finditer(rf'(?i)\b{re.escape(column)}"?\s*(?:=|in\b)(?:[\s(]|\w+\s*\()*{values}', sql)
    return [value for comparison in found for value in _VALUE.findall(comparison[1])]


def _read_periods(session: PrimarySession, storage: CoreStorage, rows: int) -> list[Period]:
    """Return periods with about as many rows each, so that a stray time distorts only one. Raises errors.Error."""
    key, state = storage.core.time_keys[0], full_name(storage.state)
    times = f"SELECT epoch_us({key.key.name}) AS us, sum(n) AS n FROM {state} WHERE part = 0 GROUP BY 1"
    numbered = (
        f"SELECT *, (sum(n) OVER (ORDER BY us ASC) - 1) * {_PERIODS} // {rows} AS period FROM ({times})"
    )
    found = session.execute(
        f"SELECT min(us), max(us), sum(n) FROM ({numbered}) WHERE us IS NOT NULL GROUP BY period"
    )
    width_us = key.grid.width_us or key.grid.months * 30 * DAY_US
    return [((low, high + width_us), count / rows) for low, high, count in found.fetchall()]


def _read_statistics(gateway: Gateway, storage: CoreStorage) -> Statistics:
    """Scan a state, and keep the result for hundreds of times as long as that took. Raises errors.Error."""
    core, began_s = storage.core, time.monotonic()
    tenants = (
        f"SELECT CAST({_tenant_key(core) or 'NULL'} AS VARCHAR) AS tenant, coalesce(sum(n) FILTER (part = 0), 0) AS n,"
        f" count(*) AS stored FROM {full_name(storage.state)} GROUP BY 1"
    )
    totals = ", ".join(f"{call} OVER ()" for call in ("sum(n)", "sum(stored)", "count(*)"))
    query = f"SELECT tenant, n, stored, {totals} FROM ({tenants}) ORDER BY n DESC LIMIT {_LARGEST_TENANTS}"
    with closing(gateway.services.open_session(Client(application="view statistics"))) as session:
        session.execute("SET statement_timeout = '5s'")
        largest = session.execute(query).fetchall()
        rows, groups, count = largest[0][3:] if largest else (0, 0, 0)
        table_rows, periods = rows, _read_periods(session, storage, rows) if core.time_keys and rows else []
        if core.condition_signatures:
            session.execute("SET view_rewrite = off")
            ((table_rows,),) = session.execute(f"SELECT count(*) FROM {core.sources[0].name}").fetchall()
    sizes, rest = {row[0]: Size(*row[1:3]) for row in largest}, max(count - len(largest), 1)
    return Statistics(
        began_s + min(max((time.monotonic() - began_s) * _AGE_PER_DURATION, _MIN_AGE_S), _MAX_AGE_S),
        Size(rows, groups),
        sizes,
        Size(
            (rows - sum(row[1] for row in largest)) / rest, (groups - sum(row[2] for row in largest)) / rest
        ),
        periods,
        table_rows,
    )
