"""Breaks DuckDB's profile of a plan over attached shards down by fragment and shard.

DuckDB runs such a plan as one query. In its operator tree, each union branch that reads one shard is that shard's part
of a fragment, and the operators above the branches are the merge.

Each operator's time is counted once. A branch is attributed to the fragment that reads the same tables. If several
fragments do, the profile cannot distinguish them, and they are counted together. `planner/explain.py` formats the
output, and `monitoring/recorder.py` measures streamed fragments.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from ...adapter import duck
from ...gateway.results.result import Result
from ...gateway.shards.names import shard_table, table_key_of
from ...lazy import dataclass
from ...planner.costs import Cost, Costs, Scans, TableScan, total_scans
from ...planner.plan import Fragment, Plan, TableSlot

_NO_COST = Cost(0, 0.0, 0, 0)


def operators_in(profile: Result) -> list[dict[str, Any]]:
    """Return the tree of operators in a result of `queries.run_profiled`."""
    operators: list[dict[str, Any]] = json.loads(profile.fetchall()[0][1])["operator"]
    return operators


def last_costs(connection: duck.Connection, plan: Plan) -> Costs:
    """Return the costs of a plan that `connection` has just run. Profiling must be enabled."""
    operators = _last_operators(connection)
    return costs_of(plan, operators, 0, 0) if operators else Costs(0, 0, 0)


def last_scans(connection: duck.Connection) -> Scans | None:
    """Return the scanned and matched row counts by table of a connection's last statement, or None if unprofiled."""
    operators = _last_operators(connection)
    return total_scans(_scans(_Operator.of(operators[0]))) if operators else None


def _last_operators(connection: duck.Connection) -> list[dict[str, Any]]:
    """Return the operator tree of the connection's last statement, or [] if it was not profiled."""
    return json.loads(duck.guarded(connection.get_profiling_information)).get("operator") or []


def costs_of(plan: Plan, operators: list[dict[str, Any]], planning_ms: float, execution_ms: float) -> Costs:
    """Return the rows and time of each fragment, shard and the merge of a plan, from DuckDB's profiled operators."""
    root = _Operator.of(operators[0])
    while root.kind in ("RESULT_COLLECTOR", "EXPLAIN_ANALYZE") and len(root.children) == 1:
        root = root.children[0]
    found = _Attribution(plan)
    found.walk(root)
    merge = replace(root.own, work_ms=root.total.work_ms - found.work_ms, scanned=None)
    return Costs(
        root.own.rows,
        planning_ms,
        execution_ms,
        found.fragments,
        found.together,
        merge,
        _group_count(root),
        total_scans(_scans(root)),
    )


@dataclass(frozen=True, slots=True)
class _Operator:
    """An `_Operator` is a node of DuckDB's profile.

    `own` has its output and time, and `total` the time and scanned rows of its subtree. `tables` has the names that the
    subtree reads, in the form of `_unquoted`. `source` is the table that the node itself scans, as DuckDB spells it.
    """

    kind: str
    own: Cost
    total: Cost
    tables: frozenset[str]
    children: tuple[_Operator, ...]
    source: str
    stored: tuple[_Operator, ...] = ()
    """An overlay counts as one scan, and has its branch of stored rows here instead of among its children."""

    @classmethod
    def of(cls, node: dict[str, Any]) -> _Operator:
        """Build an operator and its subtree from a node of DuckDB's JSON profile, summing up their costs."""
        children = tuple(cls.of(child) for child in node.get("children", ()))
        if node["type"] == "UNION" and len(children := _with_overlays(node["children"], children)) == 1:
            return children[0]
        rows, size, work_ms = (
            node["intermediate_rows"],
            node["intermediate_size_bytes"],
            node["timing"] * 1000,
        )
        if node["type"] == "UNION":  # A union passes on the rows of its branches without counting them.
            rows, size = (
                sum(child.own.rows for child in children),
                sum(child.own.bytes or 0 for child in children),
            )
        own = Cost(rows, work_ms, size, node.get("rows_scanned", 0))
        total = own
        for child in children:
            total = total.plus(child.total)
        table = (node.get("extra_info") or {}).get("Table")
        tables = frozenset((_unquoted(str(table)),) if table else ()).union(
            *(child.tables for child in children)
        )
        return cls(node["type"], own, total, tables, children, str(table or ""))

    def cost(self) -> Cost:
        """Return the operator's output row count and bytes, with the time and scanned rows of its whole subtree."""
        return replace(self.own, work_ms=self.total.work_ms, scanned=self.total.scanned)


def _with_overlays(nodes: Sequence[dict[str, Any]], branches: Sequence[_Operator]) -> tuple[_Operator, ...]:
    """Return the branches of a union, with each scan of pending rows joined to the stored rows before it."""
    joined: list[_Operator] = []
    for node, branch in zip(nodes, branches, strict=True):
        if not joined or (rows := _pending_rows(node)) is None:
            joined.append(branch)
            continue
        stored = joined.pop()
        own = replace(stored.own.plus(branch.own), work_ms=0.0, scanned=0)
        total = stored.total.plus(replace(branch.total, scanned=rows))
        joined.append(_Operator("OVERLAY", own, total, stored.tables, (), "", (stored,)))
    return tuple(joined)


def _pending_rows(node: dict[str, Any]) -> int | None:
    """Return how many rows a branch reads if it only scans Arrow, as that of an overlay does, and otherwise None."""
    while node["type"] in ("PROJECTION", "FILTER"):
        (node,) = node["children"]
    is_arrow = (node.get("extra_info") or {}).get("Function") == "PYTHON_ARROW_SCAN"
    return node["intermediate_rows"] if is_arrow else None


class _Attribution:
    """This class assigns the subtrees of a profile to fragments and shards."""

    def __init__(self, plan: Plan) -> None:
        self.fragments: dict[str, dict[int, Cost]] = {}
        self.together: dict[str, tuple[str, ...]] = {}
        self.work_ms = 0.0
        self._all = plan.fragments()
        self._reads = {
            (fragment.name, shard): _tables_of(fragment, shard)
            for fragment in self._all
            for shard in fragment.shards
        }
        for fragment in self._all:
            self.fragments[fragment.name] = {}

    def walk(self, operator: _Operator) -> None:
        """Charge the profiled time and rows under an operator to the plan fragments and shards that they belong to."""
        if operator.kind == "UNION":
            for position, branch in enumerate(operator.children):
                if not self._charge(branch, position, len(operator.children)):
                    self.walk(branch)
            return
        alone = [child for child in operator.children if child.tables == operator.tables]
        if operator.tables and not alone and self._charge(operator, 0, 1):
            return
        for child in operator.children:
            self.walk(child)

    def _charge(self, operator: _Operator, position: int, branches: int) -> bool:
        """Charge a subtree to the fragments that it may belong to. Return False if there are none."""
        owners = list(self._owners(operator, position, branches))
        if not owners:
            return False
        shard = owners[0][1]
        names = [fragment.name for fragment, number in owners if number == shard]
        if len(names) > 1:
            self.together.update(dict.fromkeys(names, tuple(names)))
        shards = self.fragments[names[0]]
        shards[shard] = shards.get(shard, _NO_COST).plus(operator.cost())
        self.work_ms += operator.total.work_ms
        return True

    def _owners(self, operator: _Operator, position: int, branches: int) -> Iterator[tuple[Fragment, int]]:
        """Return the (fragment, shard) pairs whose tables a subtree reads: all of them or, in a union, a subset."""
        pairs = [(fragment, shard) for fragment in self._all for shard in fragment.shards]
        exact = [pair for pair in pairs if self._reads[pair[0].name, pair[1]] == operator.tables]
        if exact or branches == 1:
            return iter(exact if operator.tables else ())
        if operator.tables:
            return (pair for pair in pairs if operator.tables < self._reads[pair[0].name, pair[1]])
        # DuckDB answered the branch from statistics. It reads no table, so only its position identifies the shard.
        return (
            (fragment, fragment.shards[position])
            for fragment in self._all
            if len(fragment.shards) == branches
        )


def _scans(operator: _Operator) -> Iterator[tuple[tuple[str, str], TableScan]]:
    """Yield each scan of a shard with the key of its table. A filter right above a scan counts as part of it."""
    scan = operator.children[0] if operator.kind == "FILTER" else operator
    if scan.source and (key := table_key_of(scan.source)) is not None:
        yield key, TableScan(scan.own.scanned or 0, operator.own.rows, 1)
    else:
        for child in (*operator.children, *operator.stored):
            yield from _scans(child)


def _group_count(operator: _Operator) -> int | None:
    """Return the group count of the topmost GROUP BY, or None if there is none or a LIMIT may have cut it short."""
    is_cut = False
    while len(operator.children) == 1 and not operator.kind.endswith("GROUP_BY"):
        is_cut = "LIMIT" in operator.kind or (is_cut and operator.kind != "ORDER_BY")
        operator = operator.children[0]
    return operator.own.rows if operator.kind.endswith("GROUP_BY") and not is_cut else None


def _tables_of(fragment: Fragment, shard: int) -> frozenset[str]:
    """Return the names of the tables that a fragment reads on one of its shards."""
    tables = [piece.table for piece in fragment.pieces if isinstance(piece, TableSlot)]
    return frozenset(_unquoted(shard_table(table, shard)) for table in tables)


def _unquoted(name: str) -> str:
    """Strip the quotes from a qualified name, since DuckDB's profile quotes only where necessary."""
    return name.replace('"', "")
