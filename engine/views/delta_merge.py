"""Generated SQL combines the state of a core with its deltas.

Deltas are rows of tables, so joins happen here. With T' for a table now, and T = T' - Δ for what the state has of it:

    A' ⋈ B' - A ⋈ B  =  ΔA ⋈ B'  +  A ⋈ ΔB
    A' ⟕ B' - A ⟕ B  =  ΔA ⟕ B'  +  (A ⋉ ΔB) ⟕ B'  -  (A ⋉ ΔB) ⟕ B

That holds in any snapshot, however writers of A and B interleave. Counts and exact sums add up. A group that may have
lost its minimum, its maximum, or a row of another aggregate is *dirty*, and is computed from the tables again.

Equal keys count as the same, such as 30 days and a month. Telling them apart would leave rows behind, because DuckDB
may skip an UPDATE to an equal value, but not on replay.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from ..catalog.capture import DELTA_COLUMNS, Key
from ..lazy import dataclass
from ..types import Column, quote_identifier
from .definition import Aggregate, Core, Input, Source
from .syntax import all_of

DELTA_ID, _WEIGHT = (quote_identifier(column.name) for column in DELTA_COLUMNS)
_ROWS, _CHANGES, _MERGED = '"changed rows"', '"changed groups"', '"merged groups"'
_NO_ID = "CAST(NULL AS BIGINT) AS id"


def full_compute_sql(core: Core) -> str:
    """Return SQL that computes the stored rows of an incremental view from scratch, from its base tables."""
    rows = f"({_join_sql(core, [source.name for source in core.sources])})"
    return " UNION ALL ".join(_group_sql(core, rows, part) for part in range(len(core.value_sets) + 1))


def merge_select_list(core: Core) -> str:
    """Return the select list that merges a view's partial rows of one group: keys, row count and aggregates."""
    aggregates = (
        f"CAST({aggregate.merged(f's{at}')} AS {aggregate.type}) AS s{at}"
        for at, aggregate in enumerate(core.aggregates)
    )
    return ", ".join([_names(core.identity), "CAST(sum(n) AS BIGINT) AS n", *aggregates])


@dataclass(frozen=True, slots=True)
class DeltaMerge:
    """This writes the queries for one core, given the full names of its state and of the deltas of each table.

    With `is_netted`, deltas that cancel out are dropped first, so no expression fails for a row that has come and gone.
    """

    core: Core
    state: str
    deltas: Mapping[Key, str]
    is_netted: bool = False

    def read(self, *, is_guarded: bool) -> str:
        """Return SQL for a view's current rows: its stored state merged with the pending deltas.

        With `is_guarded`, the query fails for a group that would have to be recomputed from the base tables.
        """
        core, columns = self.core, _names(self.core.columns)
        if core.is_grouped and not core.value_sets:
            current = self._current_rows_sql(self._changes(), self.state, is_guarded=is_guarded)
            return f"SELECT {columns} FROM ({current}) WHERE n > 0"
        # This state may be as large as a table, so only its changed rows are grouped again.
        changed = self._current_rows_sql(
            f"FROM {_CHANGES}", self._probe_state_sql("SEMI"), is_guarded=is_guarded
        )
        return self._with_changes(
            f"SELECT {columns} FROM ({changed}) WHERE n > 0 UNION ALL SELECT {columns}"
            f" FROM {self._probe_state_sql('ANTI')}"
        )

    def read_by(self, keys: Collection[str], condition: str, *, is_guarded: bool, merges: bool) -> str:
        """Return SQL for the current groups that pass a condition, merged by only some keys. The others are NULL.

        A query then evaluates its expressions of these keys on fewer rows. Without `merges`, a group may instead have
        a stored row and a row of changes, which saves a hash table as large as the state.
        """
        core, columns = self.core, _names(self.core.columns)
        unused = ", ".join(
            f"CAST(NULL AS {key.type}) AS {key.name}" for key in core.keys if key.name not in keys
        )
        if core.may_be_dirty or core.value_sets:
            rows = self.read(is_guarded=is_guarded)
            if core.value_sets or not unused:
                return f"SELECT * FROM ({rows}) WHERE {condition}"
        else:
            rows = f"SELECT {columns} FROM {self.state} UNION ALL {self._changes()}"
            if not merges:
                return f"SELECT * FROM ({rows}) WHERE {condition}"
        rows = f"SELECT * {unused and f'REPLACE ({unused})'} FROM ({rows}) WHERE {condition}"
        return f"FROM (SELECT {merge_select_list(core)} FROM ({rows}) GROUP BY {_names(core.identity)}) WHERE n > 0"

    def folded(self) -> str:
        """Return SQL for the new values of those stored rows of a view that pending deltas change.

        Its `id` column names the rows of the state and of the deltas that it has used.
        """
        changed = self._current_rows_sql(f"FROM {_CHANGES}", self._probe_state_sql("SEMI"), is_guarded=False)
        return self._with_delta_ids(self._with_changes(f"FROM ({changed})"))

    def recompute_sql(self) -> str:
        """Return SQL that recomputes a view's stored rows from the base tables, plus the ids of all deltas."""
        return self._with_delta_ids(f"SELECT {_NO_ID}, * FROM ({full_compute_sql(self.core)})")

    def _with_delta_ids(self, groups: str) -> str:
        """Extend a query of groups with one row for each distinct delta id, whose other columns are NULL."""
        ids = " UNION ALL ".join(f"SELECT {DELTA_ID} AS id FROM {name}" for name in self.deltas.values())
        nulls = ", NULL" * len(self.core.columns)
        return f"FROM ({groups}) UNION ALL SELECT id{nulls} FROM (SELECT DISTINCT id FROM ({ids}))"

    def _with_changes(self, query: str) -> str:
        """Prefix a query with a materialized CTE of the deltas' changes to each group."""
        return f"WITH {_CHANGES} AS MATERIALIZED ({self._changes()}) FROM ({query})"

    def _probe_state_sql(self, join: str) -> str:
        """Return a subquery of the state's rows that the deltas change (SEMI) or leave alone (ANTI)."""
        return (
            f"(SELECT old.* FROM {self.state} AS old {join} JOIN {_CHANGES} AS new"
            f" ON {_equality_condition(self.core.identity)})"
        )

    def _changes(self) -> str:
        """Return SQL that aggregates the pending deltas into the change of each of a view's groups.

        For aggregates that cannot be subtracted from, such as min, `lost` columns summarize the deleted values.
        """
        core = self.core
        rows = " UNION ALL ".join(
            term for at in range(len(core.sources)) for term in self._delta_join_terms(at)
        )
        if core.has_states:  # A state takes no weights.
            rows = f"SELECT * REPLACE (sign(w) AS w), unnest(range(abs(w))) AS copy FROM ({rows})"
        if not core.value_sets:
            return _group_sql(core, f"({rows})", 0, is_weighted=True)
        parts = (_group_sql(core, _ROWS, part, is_weighted=True) for part in range(len(core.value_sets) + 1))
        return f"WITH {_ROWS} AS MATERIALIZED ({rows}) FROM ({' UNION ALL '.join(parts)})"

    def _delta_join_terms(self, changed: int) -> Iterator[str]:
        """Yield SQL for the rows that one table's deltas add to the view's join (weight > 0) or remove (< 0)."""
        core, source = self.core, self.core.sources[changed]
        earlier = [self._before_deltas(source) for source in core.sources[:changed]]
        later, delta = [source.name for source in core.sources[changed + 1 :]], self._delta(source)
        weights = [f"coalesce({source.alias}.{_WEIGHT}, 1)" for source in core.sources[: changed + 1]]
        if not source.is_left_joined:
            yield _join_sql(core, [*earlier, delta, *later], weights)
            return
        yield _join_sql(core, [*earlier, source.name, *later], weights[:-1], (source, delta))
        yield _join_sql(
            core, [*earlier, self._before_deltas(source), *later], ["-1", *weights], (source, delta)
        )

    def _delta(self, source: Source) -> str:
        """Return the SQL relation of a table's deltas, without those that cancel out if `is_netted`."""
        name = self.deltas[source.table.key]
        return _net_deltas_sql(source, name) if self.is_netted else name

    def _before_deltas(self, source: Source) -> str:
        """Return SQL for a table as it was before its pending deltas: its rows plus the deltas, negated.

        On the right of a LEFT JOIN, rows that cancel out are dropped, so that they cannot match.
        """
        columns = "".join(f"{quote_identifier(column.name)}, " for column in source.columns)
        rows = (
            f"(SELECT {columns}CAST(1 AS BIGINT) AS {_WEIGHT} FROM {source.name}"
            f" UNION ALL SELECT {columns}-{_WEIGHT} FROM {self._delta(source)})"
        )
        return _net_deltas_sql(source, rows) if source.is_left_joined else rows

    def _current_rows_sql(self, changes: str, state: str, *, is_guarded: bool) -> str:
        """Return SQL that applies changes to a view's stored groups, recomputing those that cannot be updated.

        With `is_guarded`, such a group raises an error instead. Rows have an `id`, and obsolete ones have no positive
        count `n`.
        """
        core, merged, columns = self.core, self._merged(changes, state), _names(self.core.columns)
        if not core.may_be_dirty:
            return merged
        if is_guarded:  # The guard is in the values, so a query that needs none of a dirty group is spared.
            guard = "CASE WHEN is_dirty THEN error('a group is dirty') ELSE"
            guarded = ", ".join(f"{guard} s{at} END AS s{at}" for at, _ in _non_invertible(core))
            return f"SELECT * REPLACE ({guarded}) FROM ({merged})"
        dirty, rows = (
            f"(FROM {_MERGED} WHERE is_dirty)",
            _join_sql(core, [source.name for source in core.sources]),
        )
        rows = (
            f"SELECT new.* FROM ({rows}) AS new SEMI JOIN {dirty} AS old ON {_equality_condition(core.keys)}"
        )
        if bounds := [
            (at, aggregate.argument) for at, aggregate in enumerate(core.aggregates) if aggregate.is_bound
        ]:
            (low, time), (high, _) = bounds
            within = f"new.{time} >= old.s{low} AND new.{time} <= old.s{high}"
            rows = f"{rows} AND {within} UNION ALL {rows} WHERE new.{time} IS NULL"
        return (
            f"WITH {_MERGED} AS MATERIALIZED ({merged}) SELECT id, {columns} FROM {_MERGED} WHERE NOT is_dirty"
            f" UNION ALL SELECT NULL, * FROM ({_group_sql(core, f'({rows})', 0)})"
            f" UNION ALL SELECT id{', NULL' * len(core.columns)} FROM {dirty}"
        )

    def _merged(self, changes: str, state: str) -> str:
        """Return a query that adds changes to a state by group, marking groups to recompute as `is_dirty`."""
        core, non_invertible = self.core, _non_invertible(self.core)
        rows = f"SELECT {_NO_ID}, * FROM ({changes}) UNION ALL SELECT *{', NULL' * len(non_invertible)} FROM {state}"
        tests = {"min": "min(lost{0}) <= min(parts.s{0})", "max": "max(lost{0}) >= max(parts.s{0})"}
        losses = " OR ".join(
            tests.get(aggregate.function, "sum(lost{0}) > 0").format(at) for at, aggregate in non_invertible
        )
        dirty = f", coalesce(sum(parts.n) > 0 AND ({losses}), false) AS is_dirty" if non_invertible else ""
        select_list = f"min(id) AS id, {merge_select_list(core)}{dirty}"
        return f"SELECT {select_list} FROM ({rows}) AS parts GROUP BY {_names(core.identity)}"


def _join_sql(
    core: Core, relations: Sequence[str], weights: Sequence[str] = (), probe: tuple[Source, str] | None = None
) -> str:
    """Return SQL for a view's joined and filtered rows before grouping, reading `relations` for its tables.

    The column `w` is the product of `weights`. `probe` is a table and a relation: only rows that would join that
    relation in the table's place are kept.
    """
    joins = f"{relations[0]} AS {core.sources[0].alias}"
    for source, relation in zip(core.sources[1:], relations[1:], strict=True):
        on = f"AS {source.alias} ON {source.condition}"
        if probe is not None and probe[0] is source:
            joins += f" SEMI JOIN {probe[1]} {on}"
        joins += f" {'LEFT' if source.is_left_joined else 'INNER'} JOIN {relation} {on}"
    inputs = "".join(
        f"{column.sql} AS {column.name}, " for column in (*core.keys, *core.values, *core.arguments)
    )
    return f"SELECT {inputs}{' * '.join(weights) or 1} AS w FROM {joins} WHERE {core.condition}"


def _group_sql(core: Core, rows: str, part: int, *, is_weighted: bool = False) -> str:
    """Return SQL that groups a view's joined rows into the form in which they are stored.

    Part 0 has the aggregates, and each later part counts the rows per distinct value of some columns. With
    `is_weighted`, `lost` columns summarize the deleted values.
    """
    grouping = [*core.keys, *(core.value_sets[part - 1] if part else ())]
    values = {column.name: column.name for column in grouping} | {
        "part": str(part),
        "n": "sum(w)" if is_weighted else "count(*)",
    }
    for at, aggregate in enumerate(() if part else core.aggregates):
        values[f"s{at}"] = _partial_aggregate_sql(aggregate, is_weighted=is_weighted)
    select_list = [
        f"CAST({values.get(column.name, 'NULL')} AS {column.type}) AS {column.name}"
        for column in core.columns
    ]
    for at, aggregate in _non_invertible(core) if is_weighted else ():
        function = aggregate.function if aggregate.function in ("min", "max") else "count"
        select_list.append(
            f"{'NULL' if part else f'{function}({aggregate.argument}) FILTER (w < 0)'} AS lost{at}"
        )
    clause = f"GROUP BY {_names(grouping)}" if grouping else "HAVING count(*) > 0"
    return f"SELECT {', '.join(select_list)} FROM {rows} {clause}"


def _partial_aggregate_sql(aggregate: Aggregate, *, is_weighted: bool) -> str:
    """Return the SQL call for a view's partial aggregate, over plain rows or deltas with signed weights."""
    function, argument = aggregate.function, aggregate.argument
    if function == "state":
        return f"{aggregate.call} FILTER ({argument} IS NOT NULL{' AND w > 0' * is_weighted}) EXPORT_STATE"
    if not is_weighted:
        return f"{function}({argument})"
    if function == "count":
        return f"sum(CASE WHEN {argument} IS NULL THEN 0 ELSE w END)"
    if function == "sum":
        return f"sum(CAST({argument} AS {aggregate.type}) * w)"
    return f"{function}({argument}) FILTER (w > 0)"


def _net_deltas_sql(source: Source, rows: str) -> str:
    """Return SQL that sums the signed weights of equal delta rows, and drops the rows that cancel out."""
    keys = [(quote_identifier(column.name), column.type) for column in source.columns]
    total = f"CAST(sum({_WEIGHT}) AS BIGINT)"
    # The CASE keeps DuckDB from evaluating the view's filters below the grouping.
    values = "".join(f"CASE WHEN {total} <> 0 THEN deltas.{key} END AS {key}, " for key, _ in keys)
    texts = [f"CAST(deltas.{key} AS VARCHAR)" for key, kind in keys if "INTERVAL" in kind]
    grouping = ", ".join([*(f"deltas.{key}" for key, _ in keys), *texts]) or "()"
    netted = f"SELECT {values}{total} AS {_WEIGHT} FROM {rows} AS deltas GROUP BY {grouping}"
    return f"(FROM ({netted}) WHERE {_WEIGHT} <> 0)"


def _non_invertible(core: Core) -> list[tuple[int, Aggregate]]:
    """Return (position, aggregate) for the aggregates, such as min, that cannot subtract a deleted row."""
    return [(at, aggregate) for at, aggregate in enumerate(core.aggregates) if not aggregate.is_invertible]


def _names(columns: Iterable[Column | Input]) -> str:
    """Return the columns' names, unquoted and separated by commas."""
    return ", ".join(column.name for column in columns)


def _equality_condition(columns: Iterable[Column | Input]) -> str:
    """Return a join condition that these columns are equal in `old` and `new`, with NULL equal to NULL."""
    return all_of([f"old.{column.name} IS NOT DISTINCT FROM new.{column.name}" for column in columns])
