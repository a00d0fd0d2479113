"""Proves that a query's time expressions are constant within each bucket of a view.

A *shifted time* is the time itself, in another zone, or plus an interval. If each shift moves buckets onto buckets, a
coarser step function of it is constant within them. A comparison with a limit is so in all but the limit's bucket.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from ...lazy import dataclass
from ...types import fold
from ..definition import TimeKey
from ..flattening import FlatSelect, has_columns
from ..syntax import MIRRORED, Node, arguments, function_name, literal, nodes, signature
from .ranges import DAY_US, NEVER, ZONED, Range, Split, split_range
from .steps import DAY, TIME_TYPES, UTC, cast_type, interval_of, step_of
from .zones import Zone

_WEEKDAYS = frozenset({"dow", "dayofweek", "isodow"})
_AT_LEAST, _AT_MOST = "COMPARE_GREATERTHANOREQUALTO", "COMPARE_LESSTHANOREQUALTO"
_OPERATORS = {
    _AT_LEAST: ((0, 0), True, False),
    "COMPARE_GREATERTHAN": ((1, 1), True, False),
    "COMPARE_LESSTHAN": ((0, 0), False, True),
    _AT_MOST: ((1, 1), False, True),
    "COMPARE_EQUAL": ((0, 1), True, True),
    "COMPARE_NOTEQUAL": ((0, 1), False, False),
}
"""A comparison changes its value so many microseconds after its limit, and may exclude all earlier and later times."""


@dataclass(frozen=True, slots=True)
class _Shifted:
    """This value of a type is the time plus some intervals, plus the offset of each zone times its sign."""

    type: str
    shifts_us: tuple[int, ...] = ()
    zones: tuple[tuple[str, int], ...] = ()

    @property
    def slack_us(self) -> int:
        """Return how far from the time or the value a zone may have been applied."""
        return sum(map(abs, self.shifts_us)) + DAY_US * len(self.zones)

    def through(self, zone: str) -> _Shifted:
        """Return the local time of an instant, or the instant of a local time."""
        kind, sign = ("TIMESTAMP", 1) if self.type == ZONED else (ZONED, -1)
        return _Shifted(
            kind, self.shifts_us, self.zones if zone.upper() == UTC else (*self.zones, (zone, sign))
        )


@dataclass(frozen=True, slots=True)
class _Cut:
    """A `_Cut` compares a shifted time with the microseconds that `limit` gives. All rows pass it if it `is_filter`."""

    time: _Shifted
    operator: str
    limit: str
    is_filter: bool

    def switches(self, limit_us: int, zones: Mapping[str, Zone]) -> Range:
        """Return the first and the last time at which the comparison may change its value."""
        first, last = (limit_us + after - sum(self.time.shifts_us) for after in _OPERATORS[self.operator][0])
        for zone, sign in self.time.zones:
            offsets_us = [sign * offset for offset in zones[zone].offsets_near(limit_us, self.time.slack_us)]
            first, last = first - max(offsets_us), last - min(offsets_us)
        return first, last


@dataclass(frozen=True, slots=True)
class TimeProof:
    """A `TimeProof` lists the exceptions to a proof. `zones` has the SQL of each that must fit, with its slack."""

    key: TimeKey
    cuts: tuple[_Cut, ...]
    zones: tuple[tuple[str, int], ...]
    has_steps: bool

    @property
    def inputs(self) -> list[str]:
        """Return the SQL of all values that `split` needs."""
        return [*(cut.limit for cut in self.cuts), *self._all_zones()]

    def _all_zones(self) -> list[str]:
        """Return the SQL of the zones of steps and of comparisons."""
        return [zone for pairs in (self.zones, *(cut.time.zones for cut in self.cuts)) for zone, _ in pairs]

    def split(self, values: Mapping[str, Any], zone_named: Callable[[str], Zone]) -> Split | None:
        """Return what one execution reads from the state and the table, or None if its zones fit no bucket."""
        zones = {sql: zone_named(str(values[sql])) for sql in self._all_zones()}
        grid, start, end, cut_buckets = self.key.grid, -NEVER, NEVER, []
        for cut in self.cuts:
            if values[cut.limit] is None:  # NULL and infinite limits divide no bucket.
                continue
            first, last = cut.switches(values[cut.limit], zones)
            if self.key.time.type == "DATE":
                first, last = DAY.around(first, first)[1], DAY.around(last, last)[1]
            cut_buckets.append(edge := grid.around(first, last))
            _, is_lower, is_upper = _OPERATORS[cut.operator]
            start = max(start, edge[0]) if cut.is_filter and is_lower else start
            end = min(end, edge[1]) if cut.is_filter and is_upper else end
        misfits = [buckets for sql, slack_us in self.zones for buckets in zones[sql].misfits(grid, slack_us)]
        if start < end and not split_range((start, end), misfits).stored:
            return None
        return split_range((start, end), misfits + cut_buckets)


class TimeProver:
    """A prover serves one SELECT and one key of a view. `zone` is the SQL of the session's zone."""

    def __init__(self, select: FlatSelect, key: TimeKey, zone: str) -> None:
        self._select = select
        self._key = key
        self._zone = zone
        self._has_steps = False
        self._cuts: dict[_Cut, None] = {}
        self._zones: dict[tuple[str, int], None] = {}

    @property
    def proof(self) -> TimeProof:
        """Return the exceptions to all that has been proved."""
        return TimeProof(self._key, tuple(self._cuts), tuple(self._zones), self._has_steps)

    def is_time(self, node: Node) -> bool:
        """Return whether an expression is the time itself."""
        return self._select.signature_of(node) == self._key.time.signature

    def is_constant(self, node: Node) -> bool:
        """Return whether an expression of the time alone is constant within buckets, and record the exceptions."""
        name, given = function_name(node), arguments(node)
        if not any(self.is_time(inner) for inner in nodes(node) if "class" in inner):
            return False
        if node["type"] in ("OPERATOR_IS_NULL", "OPERATOR_IS_NOT_NULL") or name in ("isfinite", "isinf"):
            return self._shifted((given or node["children"])[0]) is not None
        if node["type"] == "COMPARE_BETWEEN":
            return self._compares(
                node, node["input"], [(_AT_LEAST, node["lower"]), (_AT_MOST, node["upper"])]
            )
        if node["type"] in _OPERATORS:
            return self._compares(node, node["left"], [(node["type"], node["right"])]) or self._compares(
                node, node["right"], [(MIRRORED[node["type"]], node["left"])]
            )
        return self._is_truncation(*given) if name == "-" and len(given) == 2 else self._is_step(node)

    def _is_step(self, node: Node) -> bool:
        """Prove a step function of a shifted time."""
        step, grid = step_of(self._select, node), self._key.grid
        time = (
            (self._shifted(step.time) or self._by_weekday(step.time))
            if step is not None and grid.divides(step.grid)
            else None
        )
        if step is None or time is None or not all(map(grid.survives, time.shifts_us)):
            return False
        if time.type == ZONED:
            time = time.through(step.zone or self._zone)
        zones = [zone for zone, _ in time.zones] + [UTC] * step.is_of_epoch
        self._zones |= dict.fromkeys((zone, time.slack_us) for zone in zones)
        self._has_steps = True
        return True

    def _by_weekday(self, node: Node) -> _Shifted | None:
        """Return `time - dayofweek(time) * INTERVAL 1 DAY`, the start of a week on Sunday, as a shifted time."""
        given = arguments(node) if function_name(node) == "-" else []
        if len(given) != 2 or function_name(given[1]) != "*" or (time := self._shifted(given[0])) is None:
            return None
        unit, weekday = sorted(arguments(given[1]), key=has_columns)
        weekday = weekday["child"] if cast_type(weekday) in ("DECIMAL", "DOUBLE", "INTEGER") else weekday
        names = {
            function_name(weekday),
            *(fold(literal(argument, "STRING")) for argument in arguments(weekday)),
        }
        if (
            names.isdisjoint(_WEEKDAYS)
            or interval_of(self._select, unit) != (0, 1, 0)
            or not self._is_step(weekday)
        ):
            return None
        zones = time.through(self._zone).through(self._zone).zones if time.type == ZONED else time.zones
        return _Shifted(time.type, (*time.shifts_us, *[DAY_US] * 7), zones)

    def _is_truncation(self, time: Node, elapsed: Node) -> bool:
        """Prove `time - (local - date_trunc(unit, local))`, which is PostgreSQL's `date_trunc` with a zone."""
        if not self.is_time(time) or function_name(elapsed) != "-" or len(arguments(elapsed)) != 2:
            return False
        local, start = arguments(elapsed)
        if function_name(start) != "date_trunc" or signature(arguments(start)[-1]) != signature(local):
            return False
        if self._select.type_of(local) != "TIMESTAMP" or not (
            self._key.grid.divides(DAY) and self._is_step(start)
        ):
            return False
        if self._zone != UTC:  # Whole days are subtracted in the session's zone.
            self._zones[self._zone, 367 * DAY_US] = None
        return True

    def _compares(self, node: Node, operand: Node, limits: Sequence[tuple[str, Node]]) -> bool:
        """Prove the comparison of a shifted time with some limits."""
        select, values = self._select, [limit for _, limit in limits]
        if not _is_fixed(values) or (time := self._shifted(operand)) is None:
            return False
        kinds = {time.type, *map(select.type_of, values)} - {"VARCHAR", '"NULL"'}
        if not kinds.issubset(TIME_TYPES):
            return False
        common = max(kinds, key=TIME_TYPES.index)
        if common == ZONED != time.type:
            time = time.through(self._zone)
        is_filter = any(node is condition for condition in select.conditions)
        for operator, limit in limits:
            self._cuts[
                _Cut(time, operator, f"epoch_us(CAST({select.parser.sql(limit)} AS {common}))", is_filter)
            ] = None
        return True

    def _shifted(self, node: Node) -> _Shifted | None:
        """Return an expression as a shifted time, or None."""
        select, name, given = self._select, function_name(node), arguments(node)
        if self.is_time(node):
            return _Shifted(self._key.time.type)
        if cast_type(node) and (time := self._shifted(node["child"])):
            if (kind := select.type_of(node)) not in ("TIMESTAMP", ZONED):
                return None
            return (
                replace(time, type=kind)
                if (kind == ZONED) == (time.type == ZONED)
                else time.through(self._zone)
            )
        if (
            name == "timezone"
            and len(given) == 2
            and _is_fixed(given[0])
            and (time := self._shifted(given[1]))
        ):
            return None if time.type == "DATE" else time.through(select.parser.sql(given[0]))
        if name not in ("+", "-") or len(given) != 2:
            return None
        operand, added = reversed(given) if name == "+" and has_columns(given[1]) else given
        time = self._shifted(operand)
        interval = interval_of(select, added) if time and select.type_of(added) == "INTERVAL" else None
        if time is None or interval is None or interval[0]:
            return None
        if interval[1] and time.type == ZONED:  # Days are added to the local time.
            time = time.through(self._zone).through(self._zone)
        shifts_us = (part if name == "+" else -part for part in (interval[1] * DAY_US, interval[2]))
        return _Shifted(
            ZONED if time.type == ZONED else "TIMESTAMP", (*time.shifts_us, *shifts_us), time.zones
        )


def _is_fixed(part: Any) -> bool:
    """Return whether expressions have one value in each execution, which can be computed in advance."""
    return not has_columns(part) and not any("subquery" in node for node in nodes(part))
