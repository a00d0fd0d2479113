"""Steps such as filter, project, aggregate and join derive relations from other relations.

Relations are immutable, and each step returns a new one. The SQL stays a single SELECT as long as the steps allow
(`query.py`), and row order is preserved wherever DuckDB preserves it.
"""

from __future__ import annotations

import copy
import itertools
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from ...lazy import dataclass
from ...types import fold, quote_identifier, quote_string
from ..exceptions import InvalidInputException
from ..missing import Missing
from . import shortcuts, snippets
from .bound import BoundRelation
from .expressions import ColumnExpression, Expression, operand, type_text
from .literals import literal
from .query import Query, by_position, opaque, orders_by_position

_JOINS = {
    **{how: how.upper() for how in ("inner", "left", "right", "full", "semi", "anti")},
    "outer": "FULL",
}
_NUMBERS = frozenset(
    {
        *("tinyint", "smallint", "integer", "bigint", "hugeint", "float", "double", "decimal"),
        *("utinyint", "usmallint", "uinteger", "ubigint", "uhugeint"),
    }
)
_STATISTICS = ("count", "mean", "stddev", "min", "max", "median")
_NUMERIC_STATISTICS = frozenset({"mean", "stddev", "median"})
_VIRTUAL_COLUMNS = frozenset({"rowid", "filename", "file_index", "file_row_number"})
"""Tables or files have these columns in addition to those that DESCRIBE lists."""
_unnamed = itertools.count(1)


def new_alias() -> str:
    """Return a unique alias for an unnamed relation."""
    return f"unnamed_relation_{next(_unnamed)}"


class Relation(BoundRelation):
    """A `Relation` is a lazy query from which further queries can be built. Its methods raise errors.Error."""

    pivot = Missing("Write the PIVOT in SQL, and reference the relation by its variable name.")
    unpivot = Missing("Write the UNPIVOT in SQL, and reference the relation by its variable name.")
    materialize = Missing("Store its rows with create() or from_arrow(relation.to_arrow_table()).")
    tf = Missing("Use fetchnumpy().")
    preview = Missing("Use str(relation.limit(n)).")

    def filter(self, filter_expr: str | Expression) -> Relation:
        """Keep the rows that satisfy a condition."""
        condition = _sql(filter_expr, str)
        return self._derive("FILTER", self._query_to_extend(condition).filtered(condition))

    def project(self, *args: Any, groups: str = "") -> Relation:
        """Select columns, given as one SQL select list or as several names and expressions."""
        items = _items(args)
        if groups:
            return self.aggregate(items, groups)
        # Anything but a bare name may be a window, an aggregate or an UNNEST, or shadow a name in ORDER BY.
        is_plain = snippets.bare_names(items) is not None
        if is_plain and not (self._query.order and orders_by_position(self._query.order)):
            query = self._query_to_extend(items, keeps_cut=True)
        else:
            query = self._query_to_extend(items, keeps_order=False)
        return self._derive("PROJECTION", query.with_select_list(items))

    select = project

    def aggregate(self, aggr_expr: Any, group_expr: Any = "") -> Relation:
        """Compute one row per group. Without `group_expr`, group by all items that are not aggregates."""
        items = _sql(aggr_expr, Expression.as_select)
        group = _sql(group_expr, str) if isinstance(group_expr, Expression) or group_expr else "ALL"
        query = self._query_to_extend(f"{items}, {group}", keeps_order=False)
        return self._derive("AGGREGATE", query.with_select_list(items, group))

    def group_by(self, *columns: str | Expression) -> Groups:
        """Group the rows by these columns, for a following `agg`."""
        return Groups(self, _items([_column(column) for column in columns]))

    def order(self, order_expr: Any) -> Relation:
        """Sort the rows by an ORDER BY list."""
        order = _sql(order_expr, Expression.as_order)
        if (
            not self._query.keeps_rows
            and not self._query.is_limited
            and (places := by_position(order, self.columns))
        ):
            return self._derive("ORDER", self._query.ordered(places))
        return self._derive("ORDER", self._query_to_extend(order).ordered(order))

    def sort(self, *args: str | Expression) -> Relation:
        """Sort the rows by the arguments, the most significant first."""
        return self.order(args)

    def limit(self, n: int, offset: int = 0) -> Relation:
        """Keep at most `n` rows after skipping the first `offset`."""
        return self._derive("LIMIT", self._query.cut(_non_negative_int(n), _non_negative_int(offset)))

    def head(self, n: int = 5) -> Relation:
        """Keep the first `n` rows."""
        return self.limit(n)

    def offset(self, n: int) -> Relation:
        """Skip the first `n` rows."""
        return self._derive("LIMIT", self._query.cut(None, _non_negative_int(n)))

    def distinct(self, on: Any = None) -> Relation:
        """Remove duplicate rows. With `on`, keep one row per distinct value of those columns."""
        if on is not None:
            several = on if isinstance(on, (list, tuple)) else [on]
            keys = _sql([_column(column) for column in several], str)
            return self._derive_from_sql("DISTINCT", f"SELECT DISTINCT ON ({keys}) * FROM {self._as_table()}")
        query = self._query.nested(self.alias) if self._query.is_limited or self._query.order else self._query
        return self._derive("DISTINCT", query.distinct())

    def unique(self, unique_aggr: str) -> Relation:
        """Select the distinct values of these columns."""
        return self.project(unique_aggr).distinct()

    def sample(
        self,
        n: int | None = None,
        *,
        percent: float | None = None,
        seed: int | None = None,
        method: str | None = None,
    ) -> Relation:
        """Take a random sample of `n` rows, or of `percent` percent of the rows."""
        if (n is None) == (percent is None):
            raise InvalidInputException("sample() takes either n or percent")
        size = f"{float(percent or 0)} PERCENT" if n is None else f"{_non_negative_int(n)} ROWS"
        how = snippets.checked_fragment(method or "reservoir") + (
            "" if seed is None else f", {_non_negative_int(seed)}"
        )
        return self._derive_from_sql(
            "PROJECTION", f"SELECT * FROM {self._as_table()} USING SAMPLE {size} ({how})"
        )

    def set_alias(self, alias: str) -> Relation:
        """Return the relation under a new alias."""
        other = copy.copy(self)
        other.alias, other.type, other._open = alias, "SUBQUERY_RELATION", None
        if self._query.is_whole_source and not self._query.written:
            other._query = self._query.nested(alias)
        return other

    # Columns.

    def __getitem__(self, name: str) -> Relation:
        return self.project(ColumnExpression(name))

    __iter__ = None
    """Without this, Python would iterate through `__getitem__`. Use `iter_rows` for the rows."""

    def __getattr__(self, name: str) -> Relation:
        if not name.startswith("_") and name in self:
            return self[name]
        member = getattr(type(self), name, None)
        if isinstance(member, Missing):
            raise member.error()
        raise AttributeError(f"the relation has no attribute or column {name!r}", name=name, obj=self)

    def select_types(self, types: Iterable[Any]) -> Relation:
        """Select the columns that have one of these types."""
        wanted = {str(self._connection.sqltype(type_text(kind))) for kind in types}
        names = [name for name, kind in zip(self.columns, self.types, strict=True) if str(kind) in wanted]
        if not names:
            raise InvalidInputException(f"no column has one of the types {sorted(wanted)}")
        return self.project(*map(ColumnExpression, names))

    select_dtypes = select_types

    def drop(self, *columns: str) -> Relation:
        """Select all columns except these."""
        return self.project(f"* EXCLUDE ({', '.join(map(quote_identifier, columns))})")

    def rename(self, **columns: str) -> Relation:
        """Rename columns, given as `old="new"`."""
        pairs = (f"{quote_identifier(old)} AS {quote_identifier(new)}" for old, new in columns.items())
        return self.project(f"* RENAME ({', '.join(pairs)})")

    def with_columns(self, **columns: Any) -> Relation:
        """Replace the columns with these names in place, and append those that are new."""
        known = set(map(fold, self.columns))
        items = {name: f"{operand(value)} AS {quote_identifier(name)}" for name, value in columns.items()}
        replaced = ", ".join(item for name, item in items.items() if fold(name) in known)
        added = [item for name, item in items.items() if fold(name) not in known]
        return self.project(", ".join([f"* REPLACE ({replaced})" if replaced else "*", *added]))

    def unnest(self, *columns: str) -> Relation:
        """Expand the lists in these columns into one row per element."""
        return self.with_columns(
            **{name: Expression(f"unnest({quote_identifier(name)})") for name in columns}
        )

    def describe(self) -> Relation:
        """Compute each column's count, mean, standard deviation, minimum, maximum and median."""
        items = [f"unnest([{', '.join(map(quote_string, _STATISTICS))}]) AS aggr"]
        for name, kind in zip(map(quote_identifier, self.columns), self.types, strict=True):
            if kind.id in _NUMBERS:
                values = [f"{function}({name})::DOUBLE" for function in _STATISTICS]
            else:
                values = [
                    "NULL" if statistic in _NUMERIC_STATISTICS else f"{statistic}({name})::VARCHAR"
                    for statistic in _STATISTICS
                ]
            items.append(f"unnest([{', '.join(values)}]) AS {name}")
        return self._derive_from_sql("PROJECTION", f"SELECT {', '.join(items)} FROM {self._as_table()}")

    # Joins and set operations.

    def join(self, other_rel: Relation, condition: Any, how: str = "inner") -> Relation:
        """Join with another relation on a condition, or using the columns that `condition` lists.

        `how` is `inner`, `left`, `right`, `outer` (or `full`), `semi` or `anti`.
        """
        kind = _JOINS.get(str(how).strip().lower())
        if kind is None:
            raise InvalidInputException(f"invalid join type {how!r}: valid types are {', '.join(_JOINS)}")
        text = _sql(condition, str)
        names = snippets.bare_names(text) if fold(text) not in ("true", "false") else None
        is_using = names is not None and not isinstance(condition, Expression)
        return self._joined("JOIN", f"{kind} JOIN", other_rel, f" {'USING' if is_using else 'ON'} ({text})")

    def cross(self, other_rel: Relation) -> Relation:
        """Return the cross product with another relation."""
        return self._joined("CROSS_PRODUCT", "CROSS JOIN", other_rel, "")

    def union(self, union_rel: Relation) -> Relation:
        """Combine with another relation by UNION ALL."""
        return self._set_operation("UNION ALL", union_rel)

    def union_by_name(self, other: Relation, all: bool = True) -> Relation:  # noqa: A002  (the name is DuckDB's)
        """Combine with another relation by UNION ALL BY NAME, or without `all` by UNION BY NAME."""
        return self._set_operation(f"UNION {'ALL ' * all}BY NAME", other)

    def except_(self, other_rel: Relation) -> Relation:
        """Subtract another relation by EXCEPT ALL."""
        return self._set_operation("EXCEPT ALL", other_rel)

    def intersect(self, other_rel: Relation) -> Relation:
        """Intersect with another relation by INTERSECT ALL."""
        return self._set_operation("INTERSECT ALL", other_rel)

    def query(self, virtual_table_name: str, sql_query: str) -> Relation:
        """Return a relation for SQL that reads this relation under the name `virtual_table_name`."""
        relation: Relation = self._connection._sql_over(sql_query, {virtual_table_name: self})
        return relation

    def map(self, map_function: Callable[[Any], Any], *, schema: Mapping[str, Any] | None = None) -> Relation:
        """Immediately apply a function to all rows as one DataFrame. `schema` gives the result's columns and types."""
        mapped: Relation = self._connection.from_df(map_function(self.df()))
        if schema is None:
            return mapped
        return mapped.project(
            *(ColumnExpression(name).cast(kind).alias(name) for name, kind in schema.items())
        )

    # Tables.

    def insert(self, values: Sequence[Any]) -> None:
        """Insert one row into the underlying table."""
        places = [str(value) if isinstance(value, Expression) else "?" for value in values]
        given = [value for value in values if not isinstance(value, Expression)]
        self._connection.execute(f"INSERT INTO {self._table('insert')} VALUES ({', '.join(places)})", given)

    def update(self, set: Mapping[str, Any], *, condition: str | Expression | None = None) -> None:  # noqa: A002
        """Update columns of the underlying table, in all rows or in those that satisfy `condition`."""
        changes = ", ".join(f"{quote_identifier(name)} = {operand(value)}" for name, value in set.items())
        where = "" if condition is None else f" WHERE ({_sql(condition, str)})"
        self._fetch_all(
            f"UPDATE {self._table('update')} AS {quote_identifier(self.alias)} SET {changes}{where}"
        )

    def _table(self, method: str) -> str:
        """Return the SQL name of the table to write. Raises InvalidInputException unless made by `table()`."""
        if self.type != "TABLE_RELATION":
            raise InvalidInputException(f"{method}() requires a relation returned by table()")
        return self._query.source

    # Building derived relations.

    def _query_to_extend(self, fragment: str, *, keeps_order: bool = True, keeps_cut: bool = False) -> Query:
        """Return the query to add a clause to: the relation's own if that is safe, else one with it as a subquery.

        `fragment` is the clause's SQL. `keeps_order` and `keeps_cut` say whether it commutes with ORDER BY and with
        LIMIT.
        """
        query, names = self._query, snippets.identifiers_in(fragment)
        fits = (
            query.keeps_rows
            and (keeps_order or not query.order)
            and (keeps_cut or not query.is_limited)
            and (query.alias == self.alias or fold(self.alias) not in names)
            and (query.items == "*" or self._can_bypass_projection(fragment))
        )
        return query if fits else query.nested(self.alias)

    def _can_bypass_projection(self, fragment: str) -> bool:
        """Return whether an SQL fragment means the same if it can also see the columns that a projection dropped."""
        shown = set(map(fold, self.columns))
        if len(shown) < len(self._columns) or snippets.depends_on_column_set(fragment) or self._parameters:
            return False
        hidden = {fold(column.name) for column in self._describe_columns(self._query.source_only())}
        return not snippets.identifiers_in(fragment) & {
            *(hidden | _VIRTUAL_COLUMNS) - shown,
            fold(self.alias),
        }

    def _as_table(self) -> str:
        """Return the relation's query as a FROM item under the relation's alias."""
        return self._query.as_table(self.alias)

    def _derive(self, kind: str, query: Query) -> Relation:
        """Return a new relation for a query, with this one's connection, alias, parameters and DataFrames."""
        return Relation(
            self._connection, query, self.alias, f"{kind}_RELATION", self._parameters, self._frames
        )

    def _derive_from_sql(self, kind: str, text: str) -> Relation:
        """Return a new relation for SQL text, which further steps read as a subquery instead of extending it."""
        return self._derive(kind, opaque(text, self.alias))

    def _joined(self, kind: str, words: str, other: Relation, condition: str) -> Relation:
        """Return the join of this relation and another. Raises InvalidInputException if their aliases match."""
        right = _relation(other)._without_parameters(self._connection).as_table(other.alias)
        if fold(self.alias) == fold(other.alias):
            raise InvalidInputException(
                f'both relations have the alias "{self.alias}"',
                hint="Use set_alias() to rename one of them.",
            )
        is_join = (
            self.type in ("JOIN_RELATION", "CROSS_PRODUCT_RELATION")
            and self._query == self._query.source_only()
        )
        is_open = is_join and fold(self.alias) not in snippets.identifiers_in(condition)
        left = self._query.source if is_open else self._as_table()
        return self._derive_binary(kind, Query(f"{left} {words} {right}{condition}"), new_alias(), other)

    def _set_operation(self, words: str, other: Relation) -> Relation:
        """Return a relation that applies a set operator, such as UNION ALL, to this relation and another."""
        right = _relation(other)._without_parameters(self._connection).text
        text = f"({self._query.text}) {words} ({right})"
        return self._derive_binary("SET_OPERATION", opaque(text, self.alias), self.alias, other)

    def _derive_binary(self, kind: str, query: Query, alias: str, other: Relation) -> Relation:
        """Return a new relation for a join or set operation, keeping the DataFrames that either side reads."""
        frames = {**self._frames, **other._frames}
        return Relation(self._connection, query, alias, f"{kind}_RELATION", self._parameters, frames)

    def _apply_function(
        self, function: str, expression: str | None, more: str, groups: str, window: str, projected: str
    ) -> Relation:
        """Return a relation that computes a function of each listed expression, per group or over a window.

        `more` is the SQL that follows the expression inside the call.
        """
        if groups and window:
            raise InvalidInputException("cannot specify both groups and window_spec")
        arguments = [""] if expression is None else snippets.split_list(snippets.checked_fragment(expression))
        over = f" {snippets.checked_fragment(window)}" if window else ""
        items = [snippets.checked_fragment(projected)] if projected else []
        items += [f"{function}({argument}{more}){over}" for argument in arguments]
        return self.project(", ".join(items)) if window else self.aggregate(", ".join(items), groups)

    def apply(
        self,
        function_name: str,
        function_aggr: str,
        group_expr: str = "",
        function_parameter: str = "",
        projected_columns: str = "",
    ) -> Relation:
        """Return a relation that computes a named SQL function of each listed expression, per group.

        `function_parameter` holds the function's further arguments.
        """
        extra_arguments = f", {snippets.checked_fragment(function_parameter)}" if function_parameter else ""
        return self._apply_function(
            snippets.checked_fragment(function_name),
            function_aggr,
            extra_arguments,
            group_expr,
            "",
            projected_columns,
        )

    def string_agg(
        self,
        expression: str,
        sep: str = ",",
        groups: str = "",
        window_spec: str = "",
        projected_columns: str = "",
    ) -> Relation:
        """Concatenate the values of each expression."""
        return self._apply_function(
            "string_agg", expression, f", {literal(sep)}", groups, window_spec, projected_columns
        )

    def bitstring_agg(
        self,
        expression: str,
        min: int | None = None,  # noqa: A002  (the name is DuckDB's)
        max: int | None = None,  # noqa: A002
        groups: str = "",
        window_spec: str = "",
        projected_columns: str = "",
    ) -> Relation:
        """Compute a bit string with one bit per number from `min` to `max`, set if the number occurs."""
        extra_arguments = "".join(f", {literal(bound)}" for bound in (min, max) if bound is not None)
        return self._apply_function(
            "bitstring_agg", expression, extra_arguments, groups, window_spec, projected_columns
        )

    def value_counts(self, expression: str, groups: str = "") -> Relation:
        """Count how often each value occurs."""
        return self._apply_function("count", expression, "", groups, "", expression)

    def n_tile(self, window_spec: str, num_buckets: int, projected_columns: str = "") -> Relation:
        """Assign each row to one of `num_buckets` equal parts of its window."""
        return self._apply_function("ntile", literal(num_buckets), "", "", window_spec, projected_columns)

    def nth_value(
        self,
        expression: str,
        window_spec: str,
        offset: int,
        ignore_nulls: bool = False,
        projected_columns: str = "",
    ) -> Relation:
        """Compute each expression for row number `offset` of the window."""
        extra_arguments = f", {literal(offset)}{' IGNORE NULLS' * ignore_nulls}"
        return self._apply_function(
            "nth_value", expression, extra_arguments, "", window_spec, projected_columns
        )

    any_value = shortcuts.aggregate("any_value")
    arg_max, arg_min = shortcuts.binary_aggregate("arg_max"), shortcuts.binary_aggregate("arg_min")
    avg = mean = shortcuts.aggregate("avg")
    bit_and, bit_or, bit_xor = (
        shortcuts.aggregate("bit_and"),
        shortcuts.aggregate("bit_or"),
        shortcuts.aggregate("bit_xor"),
    )
    bool_and, bool_or = shortcuts.aggregate("bool_and"), shortcuts.aggregate("bool_or")
    count, sum, product = (
        shortcuts.aggregate("count"),
        shortcuts.aggregate("sum"),
        shortcuts.aggregate("product"),
    )
    favg, fsum = shortcuts.aggregate("favg"), shortcuts.aggregate("fsum")
    first, last, geomean = (
        shortcuts.aggregate_without_window("first"),
        shortcuts.aggregate_without_window("last"),
        shortcuts.aggregate_without_window("geomean"),
    )
    histogram, list = shortcuts.aggregate("histogram"), shortcuts.aggregate("list")
    min, max, median, mode = (
        shortcuts.aggregate("min"),
        shortcuts.aggregate("max"),
        shortcuts.aggregate("median"),
        shortcuts.aggregate("mode"),
    )
    quantile = quantile_disc = shortcuts.quantile("quantile_disc")
    quantile_cont = shortcuts.quantile("quantile_cont")
    std = stddev = stddev_samp = shortcuts.aggregate("stddev_samp")
    var = variance = var_samp = shortcuts.aggregate("var_samp")
    stddev_pop, var_pop = shortcuts.aggregate("stddev_pop"), shortcuts.aggregate("var_pop")

    row_number, rank = shortcuts.ranking("row_number"), shortcuts.ranking("rank")
    dense_rank = rank_dense = shortcuts.ranking("dense_rank")
    percent_rank, cume_dist = shortcuts.ranking("percent_rank"), shortcuts.ranking("cume_dist")
    first_value, last_value = (
        shortcuts.first_or_last_value("first_value"),
        shortcuts.first_or_last_value("last_value"),
    )
    lag, lead = shortcuts.lag_or_lead("lag"), shortcuts.lag_or_lead("lead")


@dataclass(frozen=True, slots=True)
class Groups:
    """`Groups` is the result of `Relation.group_by`. `keys` is the select list of the grouping keys."""

    relation: Relation
    keys: str

    def agg(self, *aggregates: str | Expression) -> Relation:
        """Compute one row per group, with its keys and these aggregates."""
        positions = ", ".join(str(number + 1) for number in range(len(snippets.split_list(self.keys))))
        return self.relation.aggregate([self.keys, *aggregates], positions)


def _sql(given: Any, of_expression: Callable[[Expression], str]) -> str:
    """Convert SQL text, an `Expression`, or a list of those into one comma-separated SQL string."""
    several = given if isinstance(given, (list, tuple)) else [given]
    parts = [
        of_expression(item) if isinstance(item, Expression) else snippets.checked_fragment(item)
        for item in several
    ]
    return ", ".join(snippets.split_list(snippets.checked_fragment(", ".join(parts))))


def _items(given: Sequence[Any]) -> str:
    """Convert the arguments of `project` to a select list. A single string is SQL, and several are names."""
    return _sql(given[0] if len(given) == 1 else [_column(column) for column in given], Expression.as_select)


def _column(given: Any) -> Any:
    """Convert a string to a column reference, and return anything else unchanged."""
    return ColumnExpression(given) if isinstance(given, str) else given


def _non_negative_int(number: Any) -> int:
    """Return a non-negative integer argument as an int. Raises InvalidInputException for anything else."""
    if not hasattr(number, "__index__") or number < 0:
        raise InvalidInputException(f"expected a non-negative number, got {number!r}")
    return int(number)


def _relation(other: object) -> Relation:
    """Return the argument if it is a relation, and otherwise raise InvalidInputException."""
    if not isinstance(other, Relation):
        raise InvalidInputException(
            f"expected a relation, got {type(other).__name__}",
            hint="Use from_df() or from_arrow() to create a relation.",
        )
    return other
