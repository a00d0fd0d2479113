"""The compiler accepts point statements: SELECT, UPDATE or DELETE by the whole primary key, and INSERT … VALUES.

A SELECT may name several keys, by IN or BETWEEN on one column of the key. Any unrecognized clause makes a statement
unsupported. The compiler does not check that DuckDB accepts the statement.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from datetime import MAXYEAR, MINYEAR
from functools import partial
from typing import Any
from uuid import uuid4

from sqlglot import exp

from ...catalog.objects import KeyKind
from ...errors import DataError, ProgrammingError
from ...gateway.constraints.enforced_keys import BoundForeignKey
from ...gateway.results.exact import are_exact
from ...lazy import dataclass
from ...parser.fingerprint import number_parameters, with_literals
from ...parser.reader import Reader
from ...planner.analysis import conjuncts
from ...planner.literal_slots import markers_of
from ...storage.failures import UnsupportedError
from ...types import Column, Row, fold
from ..generated_keys import RANDOM_UUIDS
from ..shapes import parameter_count
from .calls import StatementCompiler
from .expressions import IS_UTC, NULL, Arguments, Compiler, Evaluate
from .row_sets import RowSet, aggregate_of, comparable
from .syntax import CALL_PREFIX, parsed
from .tables import PointTable, scope_of
from .values import SIGNED, UTC, checked

Values = Callable[[Arguments], Sequence[Any]]
Describe = Callable[[str], list[Column]]
"""This callback returns the result columns of a query."""

MAX_READ_KEYS = 256
"""DuckDB is faster for a query of more keys than this."""
_MAX_JSON_ROWS = 8
"""DuckDB is faster at applying JSON operators to more rows than this."""

_CLAUSES: dict[type, tuple[str, ...]] = {
    exp.Select: ("expressions", "from_", "where", "limit", "offset", "order", "distinct"),
    exp.Update: ("this", "expressions", "where", "returning"),
    exp.Delete: ("this", "where", "returning"),
    exp.Insert: ("this", "expression", "conflict", "returning"),
}
_NO_POINT = "it does not name single rows of one table by their primary key"


@dataclass(slots=True, eq=False)
class PointPlan:
    """A `PointPlan` is the compiled form of all statements of one shape.

    - `rows` computes each inserted row or, for other verbs, the single primary key.
    - `filters` are further conditions on an existing row, and `assigned` computes its new values by position. In an
      upsert, both see the proposed row appended to the existing one.
    - `columns` describes the result, and `output` has the positions of its values.
    - `computed` evaluates the result expressions, whose positions follow those of the row.
    - `has_plain_output` says that converting the result's values to Arrow gives the same as DuckDB would.
    - `returns_instants` says that the result has a TIMESTAMPTZ.
    - `fixed` has the literals, by index, that must be unchanged for the plan to apply.
    - `is_zoned` means that the plan is correct only in UTC, and `is_random` that it generates a UUID.
    - `parents` are the foreign keys to check, each with the positions of its columns. `checks_keys` means that an
      INSERT can violate other or deferrable constraints, so that its `WriteShape` checks them all.
    - In a query of several keys, `key_set` has the position of the varying column and the function that gives its
      values, and `row_set` builds the result.
    """

    table: PointTable
    verb: str
    parameter_count: int
    rows: list[list[Evaluate]] = field(default_factory=list)
    filters: list[Evaluate] = field(default_factory=list)
    assigned: dict[int, Evaluate] = field(default_factory=dict)
    resolves_conflicts: bool = False
    columns: list[Column] = field(default_factory=list)
    output: list[int] = field(default_factory=list)
    has_plain_output: bool = True
    returns_instants: bool = False
    fixed: dict[int, str] = field(default_factory=dict)
    is_zoned: bool = False
    parents: list[tuple[BoundForeignKey, list[int]]] = field(default_factory=list)
    checks_keys: bool = False
    key_set: tuple[int, Values] | None = None
    row_set: RowSet = field(default_factory=RowSet)
    computed: list[Evaluate] = field(default_factory=list)
    is_random: bool = False

    def with_computed_columns(self, arguments: Arguments, row: Row) -> Row:
        """Return a row followed by its computed result columns. Raises UnsupportedError."""
        return (*row, *[value(arguments, row) for value in self.computed]) if self.computed else row


def compile_shape(
    shape: str, literals: Sequence[str], find: Callable[[tuple[str, ...]], PointTable], describe: Describe
) -> PointPlan:
    """Compile SQL whose literals are masked into a `PointPlan`, which runs it by primary key without DuckDB.

    `find` resolves a table name. Raises UnsupportedError.
    """
    markers = markers_of(shape, literals)
    if markers is None:
        raise UnsupportedError(_NO_POINT)
    text = number_parameters(with_literals(shape, markers))
    root, count = parsed(text), parameter_count(text)
    _require(root, type(root), *_CLAUSES.get(type(root), ()))
    target = (root.args.get("from_") or root).this
    listed = target.expressions if isinstance(target, exp.Schema) else None
    target = _require(target if listed is None else target.this, exp.Table, "this", "db", "catalog", "alias")
    if not isinstance(target.this, exp.Identifier) or target.alias_column_names:
        raise UnsupportedError(_NO_POINT)
    table = find(tuple(filter(None, (target.text("catalog"), target.text("db"), target.name))))
    slots = {marker.strip("'"): at for at, marker in enumerate(markers, count)}
    compiler = StatementCompiler({}, slots, dict(zip(markers, literals, strict=True)))
    plan, scope = PointPlan(table, root.key.upper(), count), scope_of(table.columns, "", target.alias_or_name)
    if isinstance(root, exp.Insert):
        _insert(plan, compiler, listed, _require(root.expression, exp.Values, "expressions"))
        compiler.columns = scope | scope_of(table.columns, "excluded", first=len(table.columns))
        _conflict(plan, compiler, root.args.get("conflict"))
    compiler.columns = scope
    if not isinstance(root, exp.Insert):
        _where(plan, compiler, root)
    if isinstance(root, exp.Update):
        _assignments(plan, compiler, root)
    if plan.key_set is not None and any(item.find(exp.AggFunc) for item in root.expressions):
        _aggregates(plan, compiler, root, describe)
    else:
        name = partial(_column_name, describe, with_literals(shape, literals), compiler.written(target))
        _output(plan, compiler, root, name)
    if isinstance(root, exp.Select):
        _order_and_limit(plan, compiler, root)
    if plan.key_set is not None and root.find(exp.Lambda, exp.JSONExtract, exp.JSONExtractScalar):
        at, keys = plan.key_set
        plan.key_set = at, lambda arguments: checked(found := keys(arguments), len(found) <= _MAX_JSON_ROWS)
    if compiler.constants:
        plan.rows[0][0] = partial(_after_constants, compiler.constants, plan.rows[0][0])
    plan.has_plain_output = are_exact(plan.columns, [])
    plan.returns_instants = any("TIME ZONE" in column.type for column in plan.columns)
    plan.fixed = {at: literal for at, literal in enumerate(literals) if at + count not in compiler.used}
    plan.is_zoned |= compiler.is_zoned
    return plan


def _after_constants(constants: Sequence[Evaluate], value: Evaluate, arguments: Arguments, row: Row) -> Any:
    """Evaluate all constants, so that an invalid one raises, and then return the result of `value`.

    This wraps the first value of the key, which every execution evaluates.
    """
    for constant in constants:
        constant(arguments, row)
    return value(arguments, row)


def _require(node: object, kind: type[exp.Expr], *parts: str) -> exp.Expr:
    """Return `node` if it is of this kind and has only these parts. Otherwise raise UnsupportedError."""
    if not isinstance(node, kind) or any(value and name not in parts for name, value in node.args.items()):
        raise UnsupportedError(_NO_POINT)
    return node


def _insert(plan: PointPlan, compiler: Compiler, listed: Sequence[exp.Expr] | None, values: exp.Expr) -> None:
    """Compile the rows of a VALUES list into `plan.rows`, with defaults for omitted columns."""
    table = plan.table
    names = (
        [fold(_require(name, exp.Identifier, "this", "quoted").name) for name in listed]
        if listed
        else [fold(column.name) for column in table.table.columns]
    )
    held = {fold(column.name) for column in table.columns}
    if not table.takes_inserts or not held.issuperset(names):
        raise UnsupportedError("a column has a type that only DuckDB can hold")
    for row in values.expressions:
        given = dict(zip(names, row.expressions, strict=False))
        if not len(given) == len(names) == len(row.expressions):
            raise UnsupportedError(_NO_POINT)
        plan.rows.append(
            [
                _value(plan, compiler, at, given.get(fold(column.name)))
                for at, column in enumerate(table.columns)
            ]
        )


def _value(plan: PointPlan, compiler: Compiler, at: int, node: exp.Expr | None) -> Evaluate:
    """Compile the value that an INSERT or UPDATE gives a column. DEFAULT, or a `node` of None, gives its default."""
    kind = plan.table.layout.fields[at][1]
    is_word = isinstance(node, exp.Var) or (
        isinstance(node, exp.Column) and not node.table and not node.this.quoted
    )
    if node is None or (is_word and node.name.upper() == "DEFAULT"):
        if (default := plan.table.defaults.get(plan.table.columns[at].name)) is None:
            return NULL.evaluate
        compiler, node = Compiler({}), parsed(default)
    is_call = isinstance(node, exp.Anonymous) and not node.expressions
    if is_call and kind == "UUID" and fold(node.name.removeprefix(CALL_PREFIX)) in RANDOM_UUIDS:
        plan.is_random = True
        return lambda _arguments, _row: uuid4()
    value = compiler.value(node, kind)
    plan.is_zoned |= compiler.is_zoned
    if kind == "TIMESTAMPTZ" and isinstance(node, exp.Literal | exp.Placeholder | exp.Parameter):
        return partial(_instant, value, compiler.value(node, "TIMESTAMP"))
    return value


def _instant(zoned: Evaluate, local: Evaluate, arguments: Arguments, row: Row) -> Any:
    """Evaluate a timestamp with an offset or, if the session's time zone is UTC, one without."""
    try:
        return zoned(arguments, row)
    except UnsupportedError:
        moment = checked(local(arguments, row), arguments[IS_UTC])
    return checked(moment, MINYEAR + 1 < moment.year < MAXYEAR - 1).replace(tzinfo=UTC)


def _conflict(plan: PointPlan, compiler: Compiler, node: exp.Expr | None) -> None:
    """Compile an ON CONFLICT clause on the primary key into the plan's filters and assignments."""
    if node is None:
        return
    _require(node, exp.OnConflict, "action", "conflict_keys", "constraint", "expressions", "where")
    named = {compiler.column(key.find(exp.Identifier))[0] for key in node.args.get("conflict_keys") or ()}
    key = set(range(len(plan.table.layout.key)))
    primary = {fold(unique.name) for unique in plan.table.table.unique_keys if unique.kind is KeyKind.PRIMARY}
    constraint = fold(node.text("constraint"))
    if not key or (named and named != key) or (constraint and constraint not in primary):
        raise UnsupportedError("the conflict target is not the primary key")
    plan.resolves_conflicts = True
    plan.filters = [compiler.condition(condition) for condition in _conditions(node)]
    _assignments(plan, compiler, node)


def _conditions(node: exp.Expr) -> list[exp.Expr]:
    """Return the conjuncts of a node's WHERE clause, or none if it has no such clause."""
    where = node.args.get("where")
    return conjuncts(where and where.this)


def _where(plan: PointPlan, compiler: Compiler, root: exp.Expr) -> None:
    """Compile WHERE into the plan's key and filters. Raises UnsupportedError unless it gives the whole primary key."""
    width, key = len(plan.table.layout.key), dict[int, Evaluate]()
    for condition in _conditions(root):
        sides = sorted(condition.iter_expressions(), key=lambda side: not isinstance(side, exp.Column))
        is_equality = isinstance(condition, exp.EQ) and isinstance(sides[0], exp.Column)
        if is_equality and not sides[1].find(exp.Column, exp.Predicate):
            at, kind = compiler.column(sides[0])
            if at < width and at not in key:
                key[at] = compiler.operand(sides[1], kind)
                continue
        is_set = isinstance(condition, exp.In | exp.Between) and isinstance(condition.this, exp.Column)
        if is_set and plan.verb == "SELECT" and plan.key_set is None:
            at, kind = compiler.column(condition.this)
            if at < width and at not in key:
                key[at], plan.key_set = NULL.evaluate, (at, _key_values(compiler, condition, kind))
                continue
        plan.filters.append(compiler.condition(condition))
    if not key or len(key) < width:
        raise UnsupportedError(_NO_POINT)
    plan.rows = [[key[at] for at in range(width)]]


def _key_values(compiler: Compiler, condition: exp.Expr, kind: str) -> Values:
    """Compile the distinct values that IN or BETWEEN allows for a primary key column."""
    _require(condition, type(condition), "this", "expressions", "low", "high")
    nodes = condition.expressions or [condition.args.get("low"), condition.args.get("high")]
    if not all(node and not node.find(exp.Column, exp.Predicate) for node in nodes):
        raise UnsupportedError(_NO_POINT)
    operands = [compiler.operand(node, kind) for node in nodes]
    if isinstance(condition, exp.In) and len(operands) <= MAX_READ_KEYS:
        return lambda arguments: list(dict.fromkeys([value(arguments, ()) for value in operands]))
    if isinstance(condition, exp.In) or kind.removeprefix("U") not in SIGNED:
        raise UnsupportedError(_NO_POINT)

    def between(arguments: Arguments) -> range:
        low, high = (value(arguments, ()) for value in operands)
        if low is None or high is None or high - low >= MAX_READ_KEYS:
            raise UnsupportedError(_NO_POINT)
        return range(low, high + 1)

    return between


def _aggregates(plan: PointPlan, compiler: Compiler, root: exp.Expr, describe: Describe) -> None:
    """Compile a select list of aggregates into the plan, asking DuckDB for the result's names and types."""
    if any(item.alias.isdigit() for item in root.expressions):  # The alias may be a literal's marker.
        raise UnsupportedError("an alias is a string")
    plan.row_set.aggregates = [aggregate_of(compiler, item.unalias()) for item in root.expressions]
    listed = ", ".join(map(compiler.written, root.expressions))
    plan.columns = describe(f"SELECT {listed} {compiler.written(root.args['from_'])}")


def _order_and_limit(plan: PointPlan, compiler: Compiler, root: exp.Expr) -> None:
    """Compile DISTINCT and ORDER BY over plain columns, and LIMIT and OFFSET."""
    row_set, order, distinct = plan.row_set, root.args.get("order"), root.args.get("distinct")
    row_set.limit, row_set.offset = (
        _row_count(compiler, root.args.get(name)) for name in ("limit", "offset")
    )
    if (order or distinct) and (row_set.aggregates or any(item.alias for item in root.expressions)):
        raise UnsupportedError("only DuckDB can sort by aliases or aggregates")
    for ordered in _require(order, exp.Order, "expressions").expressions if order else ():
        _require(ordered, exp.Ordered, "this", "desc", "nulls_first")
        row_set.order.append((comparable(compiler, ordered.this), bool(ordered.args.get("desc"))))
    if distinct is not None:
        _require(distinct, exp.Distinct)
        selected = {comparable(compiler, item) for item in root.expressions}
        if not selected.issuperset(at for at, _ in row_set.order):
            raise UnsupportedError("it sorts by a column that DISTINCT has removed")
        row_set.is_distinct = True


def _row_count(compiler: Compiler, clause: exp.Expr | None) -> Evaluate | None:
    """Compile the literal or parameter of a LIMIT or OFFSET, if there is one."""
    if clause is None:
        return None
    count = _require(
        clause, exp.Offset if isinstance(clause, exp.Offset) else exp.Limit, "expression"
    ).expression
    if not isinstance(count, exp.Literal | exp.Placeholder | exp.Parameter):
        raise UnsupportedError(_NO_POINT)
    return compiler.value(count, "UINTEGER")


def _assignments(plan: PointPlan, compiler: Compiler, node: exp.Expr) -> None:
    """Compile a SET list into `plan.assigned`. Raises UnsupportedError if it changes a primary key column."""
    for assignment in node.expressions:
        at, _ = compiler.column(_require(assignment, exp.EQ, "this", "expression").this)
        value = assignment.expression
        if at >= len(plan.table.layout.key):
            plan.assigned[at] = _value(plan, compiler, at, value)
        # Tools assign every column of an upsert from the proposed row, whose key is that of the existing one.
        elif not isinstance(value, exp.Column) or compiler.column(value)[0] != len(plan.table.columns) + at:
            raise UnsupportedError("it changes the primary key")
    if node.expressions and not plan.assigned:
        raise UnsupportedError("it assigns only the primary key")


def _column_name(describe: Describe, sql: str, table: str, number: int) -> str:
    """Ask DuckDB for the name of a query's column that has no alias."""
    reader = Reader(sql)
    spans = reader.listed(1, reader.find(0, "FROM") or reader.end)
    if number >= len(spans) or (item := reader.piece(*spans[number])) is None:
        raise UnsupportedError(_NO_POINT)
    try:
        return describe(f"SELECT {item.text} FROM {table}")[0].name
    except DataError, ProgrammingError:
        raise UnsupportedError("DuckDB rejects a result column") from None


def _add_computed_column(
    plan: PointPlan, compiler: StatementCompiler, item: exp.Expr, name: Callable[[], str]
) -> None:
    """Compile a result expression that is not a plain column, and append it to the plan's output."""
    used = set(compiler.used)
    value, kind = compiler.output(item.unalias())
    if not item.alias:
        # DuckDB names a column of RETURNING after the bound expression, unlike that of a query.
        if plan.verb != "SELECT" or item.find(exp.Placeholder, exp.Parameter):
            raise UnsupportedError("a computed result column has no alias")
        compiler.used = used  # The name contains the literals, so the plan is valid only for these.
    plan.output.append(len(plan.table.columns) + len(plan.computed))
    plan.computed.append(value)
    plan.columns.append(Column(item.alias or name(), kind))


def _output(plan: PointPlan, compiler: StatementCompiler, root: exp.Expr, name: Callable[[int], str]) -> None:
    """Compile the select list or RETURNING clause into the plan's result columns, expanding `*`."""
    listed = root if isinstance(root, exp.Select) else root.args.get("returning")
    for number, item in enumerate(listed.expressions if listed else ()):
        if item.alias.isdigit():  # The alias may be a literal's marker.
            raise UnsupportedError("an alias is a string")
        if not isinstance(item.unalias(), exp.Star | exp.Column):
            _add_computed_column(plan, compiler, item, partial(name, number))
            continue
        is_of_table = (
            isinstance(item, exp.Column)
            and not item.db
            and ((fold(item.table), fold(plan.table.columns[0].name)) in compiler.columns)
        )
        star = item.this if is_of_table else item
        is_star = isinstance(star, exp.Star) and not any(star.args.values())
        for output in [exp.column(column.name) for column in plan.table.table.columns] if is_star else [item]:
            at, _ = compiler.column(output.unalias())
            plan.output.append(at)
            plan.columns.append(
                Column(output.alias or plan.table.columns[at].name, plan.table.columns[at].type)
            )
