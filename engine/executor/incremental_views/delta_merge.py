"""The SQL that combines the state of an incremental view with its deltas.

A state has one row for each group: `id`, the keys, the number of rows `n`, and the aggregates. A view without GROUP BY
is grouped by all its columns.

Deltas are rows of tables, so joins happen here. With T' for a table now, and T = T' - Δ for what the state has of it:

    A' ⋈ B' - A ⋈ B  =  ΔA ⋈ B  +  A' ⋈ ΔB

That holds in any snapshot, however writers of A and B interleave. Counts and exact sums add up. A group that may have
lost its minimum, its maximum or a term of a floating-point sum is *dirty*, and is computed from the tables again.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ...catalog.capture import DELTA_COLUMNS, Key
from ...gateway.shards.names import user_table
from ...lazy import dataclass
from ...types import Column, quote_identifier
from .definition import Aggregate, Source, ViewDefinition, weight

DELTA_ID, _DELTA_WEIGHT = (quote_identifier(one.name) for one in DELTA_COLUMNS)
_CHANGES, _MERGED = '"view changes"', '"view groups"'


@dataclass(frozen=True, slots=True)
class Merging:
    """state, deltas: the full names of a view's tables, the latter by the key of their source.

    is_netted: deltas that cancel out are dropped first, so that no expression fails for a row that has come and gone.
    """

    view: ViewDefinition
    state: str
    deltas: Mapping[Key, str]
    is_netted: bool = False

    @property
    def state_columns(self) -> list[Column]:
        """Those after `id`."""
        aggregates = (Column(f"s{at}", one.type) for at, one in enumerate(self.view.aggregates))
        return [*self.view.keys, Column("n", "BIGINT"), *aggregates]

    def read(self, *, is_guarded: bool) -> str:
        """A query for the rows of the view. is_guarded: it fails, before its first row, if a group is dirty."""
        view = self.view
        if not view.is_grouped:
            rows = self._ungrouped()
        elif is_guarded and view.may_be_dirty:
            rows = self._unless_dirty()
        else:
            rows = self._current(self._changes(), self.state, "n > 0")
        rows = f"({rows}) AS merged"
        if view.is_total:
            rows = f"(SELECT 1) AS one LEFT JOIN {rows} ON true"
        outputs = ", ".join(
            f"CAST({sql} AS {one.type}) AS {quote_identifier(one.name)}"
            for sql, one in zip(view.outputs, view.columns, strict=True)
        )
        return f"SELECT {'DISTINCT ' * view.is_distinct}{outputs} FROM {rows} WHERE {view.having or 'true'}"

    def compacted(self) -> str:
        """A query for the groups that have deltas. `id` names the rows of state and deltas that it has used."""
        state = f"(SELECT old.* FROM {self.state} AS old SEMI JOIN {_CHANGES} AS new ON {self._same('old', 'new')})"
        groups = self._current(f"FROM {_CHANGES}", state, "true")
        return self._with_delta_ids(f"WITH {_CHANGES} AS MATERIALIZED ({self._changes()}) FROM ({groups})")

    def recomputed(self) -> str:
        """As `compacted`, for all groups, without a look at the state."""
        return self._with_delta_ids(
            f"SELECT {self._listed} FROM ({self._regrouped(self._as_state(self._rows()))})"
        )

    @property
    def _listed(self) -> str:
        return ", ".join(["id", *(one.name for one in self.state_columns)])

    @property
    def _keys(self) -> str:
        return ", ".join(one.name for one in self.view.keys)

    def _with_delta_ids(self, groups: str) -> str:
        nulls = ", ".join(["NULL"] * len(self.state_columns))
        ids = " UNION ALL ".join(f"SELECT {DELTA_ID} AS id FROM {name}" for name in self.deltas.values())
        return f"FROM ({groups}) UNION ALL SELECT id, {nulls} FROM (SELECT DISTINCT id FROM ({ids}))"

    # Weighted rows: the keys, the arguments and `w`

    def _rows(self, changed: int | None = None) -> str:
        """Those of the tables now, or one term of their change. changed: the source whose deltas it has."""
        view, relations = self.view, []
        for at, source in enumerate(view.sources):
            columns = "".join(f"{quote_identifier(one.name)}, " for one in source.columns)
            name, delta = quote_identifier(weight(at)), self._delta(source)
            relation = f"SELECT {columns}CAST(1 AS BIGINT) AS {name} FROM {user_table(source.table)}"
            if at == changed:
                relation = f"SELECT {columns}{_DELTA_WEIGHT} AS {name} FROM {delta}"
            elif changed is not None and at > changed:
                relation += f" UNION ALL SELECT {columns}-{_DELTA_WEIGHT} FROM {delta}"
            relations.append(f"({relation})")
        return f"SELECT * FROM ({view.rows_of(relations)}) AS weighted({', '.join([self._keys, *view.arguments, 'w'])})"

    def _delta(self, source: Source) -> str:
        name = self.deltas[source.table.key]
        if not self.is_netted or not source.columns:
            return name
        keys = [(quote_identifier(one.name), one.type) for one in source.columns]
        total = f"CAST(sum({_DELTA_WEIGHT}) AS BIGINT)"
        # The CASE keeps DuckDB from evaluating the view's filters below the grouping.
        values = "".join(f"CASE WHEN {total} <> 0 THEN deltas.{key} END AS {key}, " for key, _ in keys)
        texts = [f"CAST(deltas.{key} AS VARCHAR)" for key, kind in keys if "INTERVAL" in kind]
        grouping = ", ".join([*(f"deltas.{key}" for key, _ in keys), *texts])
        netted = f"SELECT {values}{total} AS {_DELTA_WEIGHT} FROM {name} AS deltas GROUP BY {grouping}"
        return f"(FROM ({netted}) WHERE {_DELTA_WEIGHT} <> 0)"

    def _changes(self) -> str:
        return " UNION ALL ".join(self._rows(at) for at in range(len(self.view.sources)))

    # Groups

    def _current(self, changes: str, state: str, condition: str) -> str:
        """The groups of a state after some changes. condition: on those that are wanted."""
        merged = self._merged(changes, state)
        if not self.view.may_be_dirty:
            return f"SELECT {self._listed} FROM ({merged}) WHERE {condition}"
        dirty = f"(FROM {_MERGED} WHERE is_dirty)"
        rows = f"SELECT new.* FROM ({self._rows()}) AS new SEMI JOIN {dirty} AS old ON {self._same('old', 'new')}"
        if bounds := [(at, one.argument) for at, one in enumerate(self.view.aggregates) if one.is_bound]:
            (low, time), (high, _) = bounds
            within = f"new.{time} >= old.s{low} AND new.{time} <= old.s{high}"
            rows = f"{rows} AND {within} UNION ALL {rows} WHERE new.{time} IS NULL"
        parts = [
            f"SELECT {self._listed} FROM {_MERGED} WHERE NOT is_dirty AND {condition}",
            f"SELECT {self._listed} FROM ({self._regrouped(self._as_state(rows))})",
        ]
        if condition == "true":  # Their old rows are used, too.
            parts.append(f"SELECT id{', NULL' * len(self.state_columns)} FROM {dirty}")
        return f"WITH {_MERGED} AS MATERIALIZED ({merged}) {' UNION ALL '.join(parts)}"

    def _unless_dirty(self) -> str:
        """The guard is in the values, so that no filter can pass it by, and a query that needs none is spared."""
        guard = "CASE WHEN bool_or(is_dirty) OVER () THEN error('a group is dirty') ELSE"
        values = [
            f"s{at}" if one.is_invertible else f"{guard} s{at} END AS s{at}"
            for at, one in enumerate(self.view.aggregates)
        ]
        merged = self._merged(self._changes(), self.state)
        return f"SELECT {self._keys}, {', '.join(values)} FROM ({merged}) WHERE n > 0"

    def _merged(self, changes: str, state: str) -> str:
        lost = "".join(", NULL" for one in self.view.aggregates if not one.is_invertible)
        return self._regrouped(
            f"{self._as_state(changes)} UNION ALL SELECT {self._listed}{lost} FROM {state}"
        )

    def _as_state(self, rows: str) -> str:
        """Each weighted row as a group, and then the values that it takes from aggregates that are not invertible."""
        aggregates = list(enumerate(self.view.aggregates))
        values = [f"{_term(one)} AS s{at}" for at, one in aggregates]
        values += [
            f"CASE WHEN w < 0 THEN {one.argument} END AS lost{at}"
            for at, one in aggregates
            if not one.is_invertible
        ]
        return (
            f"SELECT {', '.join(['CAST(NULL AS BIGINT) AS id', self._keys, 'w AS n', *values])} FROM ({rows})"
        )

    def _regrouped(self, groups: str) -> str:
        values, dirty = ["min(id) AS id", self._keys, "CAST(sum(n) AS BIGINT) AS n"], []
        for at, one in enumerate(self.view.aggregates):
            function = "sum" if one.function == "count" else one.function
            values.append(f"CAST({function}(parts.s{at}) AS {one.type}) AS s{at}")
            if one.is_invertible:
                continue
            reaches = f"{function}(lost{at}) {'<=' if function == 'min' else '>='} {function}(parts.s{at})"
            dirty.append(f"bool_or(lost{at} IS NOT NULL)" if function == "sum" else reaches)
        if dirty:
            values.append(f"coalesce(sum(parts.n) > 0 AND ({' OR '.join(dirty)}), false) AS is_dirty")
        return f"SELECT {', '.join(values)} FROM ({groups}) AS parts GROUP BY {', '.join(self._identity('parts'))}"

    def _ungrouped(self) -> str:
        """The rows of a view without aggregates. Its state may be as large as a table, and is only probed."""
        net = f"SELECT {self._keys}, sum(w) AS n FROM ({self._changes()}) AS changes"
        net += f" GROUP BY {', '.join(self._identity('changes'))}"
        kept = ", ".join(f"old.{one.name}" for one in self.view.keys)
        counted = (
            f"SELECT {kept}, old.n + coalesce(new.n, 0) AS n FROM {self.state} AS old"
            f" LEFT JOIN (FROM {_CHANGES} WHERE n < 0) AS new ON {self._same('old', 'new')}"
            f" UNION ALL FROM {_CHANGES} WHERE n > 0"
        )
        copies = "" if self.view.is_distinct else ", unnest(range(CAST(n AS BIGINT)))"
        return f"WITH {_CHANGES} AS MATERIALIZED ({net}) SELECT {self._keys}{copies} FROM ({counted}) WHERE n > 0"

    def _identity(self, alias: str) -> Sequence[str]:
        """Rows that are equal count as the same, such as those with 30 days and with a month.

        Telling them apart would leave rows behind: DuckDB may skip an UPDATE to an equal value, but not on replay.
        """
        return [f"{alias}.{one.name}" for one in self.view.keys]

    def _same(self, left: str, right: str) -> str:
        pairs = zip(self._identity(left), self._identity(right), strict=True)
        return " AND ".join(f"{one} IS NOT DISTINCT FROM {other}" for one, other in pairs)


def _term(aggregate: Aggregate) -> str:
    """What a weighted row contributes."""
    match aggregate.function:
        case "count":
            return f"CASE WHEN {aggregate.argument} IS NULL THEN 0 ELSE w END"
        case "sum":
            return f"CAST({aggregate.argument} AS {aggregate.type}) * w"
        case _:
            return f"CASE WHEN w > 0 THEN {aggregate.argument} END"
