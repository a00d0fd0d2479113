"""The SQL that `EXPLAIN (SQL)` exports for a bound plan is parsed into operators.

DuckDB has already expanded stars, views and macros, resolved types and parameters, and turned subqueries into joins,
which leaves a small, uniform language. An unknown construct raises UnsupportedError; nothing is guessed.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import pairwise

from .environment import Environment
from .expression_reader import SYSTEM, ExpressionReader, Extracted
from .expressions import (
    BOOLEAN,
    NOT_DISTINCT,
    Column,
    ColumnFactory,
    Expr,
    Term,
    Trait,
    can_overflow,
    compare,
    operands,
    separated,
    term,
    type_probe_sql,
)
from .operators import (
    UNION_ALL,
    Aggregate,
    Clause,
    Distinct,
    Extend,
    Join,
    JoinKind,
    Lateral,
    Limit,
    Node,
    Query,
    Reference,
    Scan,
    SetOperation,
    Site,
    Sort,
    Source,
    Unnest,
    UnsupportedError,
    Window,
    filtered,
)
from .tokens import Span, Tokens, unquoted

DOMAIN = "domain_"
"""This prefix marks a CTE with the distinct values for which a correlated subquery is evaluated."""

_CLAUSES = frozenset({"FROM", "WHERE", "GROUP", "HAVING", "QUALIFY", "USING", "ORDER", "LIMIT", "OFFSET"})
_PURE_TABLE_FUNCTIONS = frozenset({"unnest", "range", "generate_series", "json_each", "json_tree", "repeat"})
_NUMBER = re.compile(r"(?:CAST\()*(\d+)(?: AS \w+\))*")
_NO_LIMIT = 2**63 - 1

Relation = tuple[Node, tuple[Column, ...]]
"""A relation is an operator with the columns that a query selects from it."""


def read_query(text: str, environment: Environment, columns: ColumnFactory) -> Query:
    """Parse the SQL that `EXPLAIN (SQL)` gives for a bound plan into a tree of operators. Raises UnsupportedError."""
    if "\0" in text:
        raise UnsupportedError("a string has a NUL character")
    return _Reader(Tokens(text), environment, columns).read()


class _Reader:
    """This recursive descent parser turns the SQL of one exported plan into relational operators."""

    def __init__(self, tokens: Tokens, environment: Environment, columns: ColumnFactory) -> None:
        self._tokens = tokens
        self._environment = environment
        self._columns = columns
        self._expressions = ExpressionReader(tokens, environment, columns)
        self._ctes: dict[str, Node] = {}
        self._visible: dict[str, tuple[str, tuple[Column, ...]]] = {}
        """This maps each visible CTE's name in the text to its unique name and columns."""
        self._names: list[str] = []
        """These are the column names of the last parsed select list."""
        texts = tokens.texts
        self._rowid_aliases = {
            texts[at - 2] for at, text in enumerate(texts) if text == "rowid" and texts[at - 1] == "."
        }
        """These are the aliases of the tables whose rowid is read."""
        self._branches_to_skip = 0
        """This many more branches of the current UNION ALL belong to the table just parsed."""

    def read(self) -> Query:
        """Parse the whole exported text into a `Query` with its output columns and CTEs. Raises UnsupportedError."""
        root, outputs = self._query((0, self._tokens.count))
        if self._branches_to_skip:
            raise UnsupportedError("the query reads a single shard by its name")
        return Query(root, outputs, tuple(self._names), self._ctes)

    def _query(self, span: Span) -> Relation:
        """Parse a WITH, SELECT, VALUES or set operation, and return its operator tree and output columns."""
        tokens, (at, end) = self._tokens, span
        if tokens[at] == "WITH":
            outer = dict(self._visible)
            at += 1 + (tokens[at + 1] == "RECURSIVE")
            while tokens[at := self._cte(at)] == ",":
                at += 1
            relation = self._query((at, end))
            self._visible = outer
            return relation
        if tokens[at] == "SELECT":
            return self._select(span)
        if tokens[at] == "VALUES":
            return self._values((at + 1, end))
        starts = [*tokens.find(span, ("LIMIT", "OFFSET")), end]
        node, outputs = self._set_operation((at, starts[0]))
        return self._limited(node, {tokens[at]: (at + 1, end) for at, end in pairwise(starts)}), outputs

    def _cte(self, at: int) -> int:
        """Parse the CTE definition at `at`, and return the next index."""
        tokens = self._tokens
        written, head = tokens[at], at + 1
        at = next(tokens.find((at, tokens.count), ("AS",)))
        body = next(tokens.find((at, tokens.count), ("(",)))
        stem = DOMAIN if written.startswith("__duckdb_delim_dedup") else "cte_"
        name = f"{stem}{self._columns.new('', '').number}"
        start, stop = tokens.inside(body)
        if tokens[start] == "(" and self._is_recursive(written, (start, stop)):
            node, outputs = self._recursion(written, name, tokens.text((head, at)), (start, stop))
        else:
            node, outputs = self._query((start, stop))
            if any(
                isinstance(below, Source) and below.site is Site.RECURSION
                for below in _outside_recursions(node)
            ):
                raise UnsupportedError("a subquery reads the working table of a recursive CTE")
        if stem == DOMAIN and any(column.collation for column in outputs):
            raise UnsupportedError("a subquery is correlated by a column with a collation")
        self._ctes[name], self._visible[written] = node, (name, outputs)
        return stop + 1

    def _is_recursive(self, written: str, span: Span) -> bool:
        """Return whether a CTE's body reads the CTE's own name, which makes it recursive."""
        texts = self._tokens.texts
        return any(texts[at] == written and texts[at + 1] == "AS" for at in range(*span))

    def _recursion(self, written: str, name: str, head: str, span: Span) -> Relation:
        """Parse the anchor and the recursive step of a CTE into a recursive `SetOperation` with its columns."""
        tokens = self._tokens
        anchor = self._query(tokens.inside(span[0]))
        step = next(tokens.find((tokens.after(span[0]), span[1]), ("(",)))
        if tokens.after(step) != span[1]:
            raise tokens.unexpected(tokens.after(step))
        self._visible[written] = name, anchor[1]
        branches = anchor, self._query(tokens.inside(step))
        outputs = tuple(map(self._columns.like, anchor[1]))
        operation = tokens.text((tokens.after(span[0]), step))
        return SetOperation(operation, outputs, branches, f"WITH RECURSIVE {name}{head} AS", name), outputs

    def _set_operation(self, span: Span) -> Relation:
        """Parse a UNION, INTERSECT or EXCEPT into an operator with its output columns.

        The branches of one sharded table collapse into one scan. A two-way INTERSECT or EXCEPT without collations
        becomes a semi or anti join.
        """
        tokens = self._tokens
        starts = list(tokens.find(span, ("(",)))
        words = {tokens.text((tokens.after(start), other)) for start, other in pairwise(starts)}
        if starts[:1] != [span[0]] or tokens.after(starts[-1]) != span[1] or len(words) > 1:
            raise tokens.unexpected(span[0])
        operation, branches = words.pop() if words else UNION_ALL, []
        while starts:
            branches.append(self._query(tokens.inside(starts.pop(0))))
            if operation == UNION_ALL and self._branches_to_skip <= len(starts):
                starts, self._branches_to_skip = starts[self._branches_to_skip :], 0
        if len(branches) == 1:
            return branches[0]
        if operation in ("INTERSECT", "EXCEPT") and len(branches) == 2:
            (left, keys), (right, others) = branches
            if not any(column.collation for column in (*keys, *others)):
                conditions = tuple(compare(a, NOT_DISTINCT, b) for a, b in zip(keys, others, strict=True))
                kind = JoinKind.SEMI if operation == "INTERSECT" else JoinKind.ANTI
                return Join(kind, Aggregate(left, keys, {}), right, conditions), keys
        outputs = tuple(
            self._columns.like(max(same, key=lambda column: bool(column.collation)))
            for same in zip(*(own for _, own in branches), strict=True)
        )
        return SetOperation(operation, outputs, tuple(branches)), outputs

    def _values(self, span: Span) -> Relation:
        """Parse the rows of a VALUES list into a source whose columns have the types of the first row."""
        rows = [self._expressions.read_list(self._tokens.inside(at)) for at, _ in self._tokens.split(span)]
        outputs = tuple(
            self._columns.new("value", self._expressions.type_of(value), value.collation) for value in rows[0]
        )
        listed = (term("", "(", *separated(", ", row), ")") for row in rows)
        return _source(term("", "(VALUES ", *separated(", ", listed), ")"), outputs, len(rows)), outputs

    def _select(self, span: Span) -> Relation:
        """Parse one SELECT into operators in evaluation order, from FROM to LIMIT; also return its output columns."""
        tokens, expressions = self._tokens, self._expressions
        starts = [span[0], *tokens.find(span, _CLAUSES), span[1]]
        clauses = {tokens[at]: (at + 1 + (tokens[at + 1] == "BY"), end) for at, end in pairwise(starts)}
        if unknown := clauses.keys() & {"HAVING", "QUALIFY"}:
            raise tokens.unexpected(clauses[unknown.pop()][0] - 1)
        node = self._from(clauses.get("FROM"))
        if "USING" in clauses:
            text = f"USING {tokens.text(clauses['USING'])}"
            node = Clause(node, text, is_local="%" in text and "reservoir" not in text.lower())
        if "WHERE" in clauses:
            conditions = operands("AND", expressions.read(clauses["WHERE"]))
            node = filtered(node, [_with_overflow(condition, node) for condition in conditions])
        at, end = clauses["SELECT"]
        keys = None
        expressions.extracted = extracted = Extracted()
        if tokens[at] == "DISTINCT":
            if tokens[at + 1] != "ON":
                raise tokens.unexpected(at)
            keys, at = expressions.read_list(tokens.inside(at + 2)), tokens.after(at + 2)
        order = expressions.read_list(clauses["ORDER"]) if "ORDER" in clauses else ()
        values, outputs = self._select_list((at, end))
        if "GROUP" in clauses or extracted.aggregates:
            node = self._aggregate(node, extracted, clauses.get("GROUP"))
        for partition, calls in extracted.windows.items():
            node = Window(node, calls, partition)
        if extracted.unnests:
            node = Unnest(node, extracted.unnests)
        node = Extend(node, values)
        if not node.required_columns(frozenset(outputs)) <= node.columns:
            raise UnsupportedError("DuckDB's plan reads a column that its input does not have")
        if keys is not None:
            node = _distinct(node, keys, order, outputs)
        elif order:
            node = Sort(node, order)
        return self._limited(node, clauses), outputs

    def _select_list(self, span: Span) -> tuple[dict[Column, Expr], tuple[Column, ...]]:
        """Return a select list's computed columns, and its output columns, which are all distinct objects."""
        tokens = self._tokens
        values: dict[Column, Expr] = {}
        outputs: dict[Column, None] = {}
        self._names = []
        for start, end in tokens.split(span):
            self._names.append(unquoted(tokens[end - 1]))
            value = self._expressions.read((start, end - 2 if tokens[end - 2] == "AS" else end))
            if not isinstance(value, Column) or value in outputs:
                name = value.name if isinstance(value, Column) else _name_of(value)
                column = self._columns.new(name, self._expressions.type_of(value), value.collation)
                values[column], value = value, column
            outputs[value] = None
        return values, tuple(outputs)

    def _aggregate(self, node: Node, extracted: Extracted, span: Span | None) -> Node:
        """Parse a GROUP BY list or its grouping sets, and put an `Aggregate` with the extracted calls over `node`."""
        tokens = self._tokens
        at, end = span or (0, 0)
        sets: list[tuple[Column, ...]] = []
        if span is not None and tokens[at] == "GROUPING":
            sets = [self._keys(tokens.inside(start)) for start, _ in tokens.split(tokens.inside(at + 2))]
            keys = tuple(key for grouping in sets for key in grouping)
        else:
            keys = () if span is None or tokens.text((at, end)) == "()" else self._keys((at, end))
        return Aggregate(node, tuple(dict.fromkeys(keys)), extracted.aggregates, tuple(sets))

    def _keys(self, span: Span) -> tuple[Column, ...]:
        """Parse a list of grouping keys. Raises UnsupportedError unless each is a plain column."""
        found = self._expressions.read_list(span)
        keys = tuple(key for key in found if isinstance(key, Column))
        if len(keys) != len(found):
            raise self._tokens.unexpected(span[0])
        return keys

    def _limited(self, node: Node, clauses: Mapping[str, Span]) -> Node:
        """Put a query's LIMIT and OFFSET, if any, over `node`. Raises UnsupportedError if either is a subquery."""
        spans = {word: clauses[word] for word in ("LIMIT", "OFFSET") if word in clauses}
        if not spans:
            return node
        texts = {word: self._tokens.text(span) for word, span in spans.items()}
        numbers = {word: int(found[1]) for word, text in texts.items() if (found := _NUMBER.fullmatch(text))}
        if len(numbers) == len(texts):
            return Limit(node, numbers.get("LIMIT", _NO_LIMIT), numbers.get("OFFSET", 0))
        if any("SELECT" in self._tokens.texts[start:end] for start, end in spans.values()):
            raise UnsupportedError("LIMIT or OFFSET is a subquery")
        return Clause(node, " ".join(f"{word} {text}" for word, text in texts.items()))

    def _from(self, span: Span | None) -> Node:
        """Parse a FROM clause into a tree of joins. Without a FROM clause, return a source of one row."""
        if span is None:
            return Source(term("", "(VALUES (1))"), (self._columns.new("one", "INTEGER"),), Site.ANYWHERE, 1)
        node, at = self._relation(span[0])
        while at < span[1]:
            node, at = self._join(node, at, span[1])
        return node

    def _join(self, left: Node, at: int, end: int) -> tuple[Node, int]:
        """Parse the next join onto `left`, and return it with the next index.

        A RIGHT JOIN becomes a LEFT JOIN, and a correlated table function a `Lateral`.
        """
        tokens = self._tokens
        word = next(tokens.find((at, end), ("JOIN",)), None)
        if word is None:
            raise tokens.unexpected(at)
        right_start = tokens.after(word + 2) if tokens[word + 1] == "BY" else word + 1
        words = tokens.text((at, right_start)).replace("BY(", "BY (").replace("CROSS", "INNER")
        if words not in {*JoinKind, "RIGHT JOIN"}:
            raise tokens.unexpected(at)
        right, at = self._relation(right_start)
        conditions: tuple[Expr, ...] = ()
        if tokens[at] == "ON":
            if words == JoinKind.ANTI and tokens.text(tokens.inside(at + 1)) == "CAST(NULL AS BOOLEAN)":
                return left, tokens.after(at + 1)  # This is a join barrier. Each fragment gets its own.
            found = operands("AND", self._expressions.read(tokens.inside(at + 1)))
            conditions, at = (
                tuple(condition for condition in found if condition != term("literal", "TRUE")),
                tokens.after(at + 1),
            )
        if isinstance(right, Source) and right.relation.columns:
            if words != JoinKind.INNER or not right.relation.columns <= left.columns:
                raise tokens.unexpected(word)
            return filtered(Lateral(left, right.relation, right.outputs), conditions), at
        if words == "RIGHT JOIN":
            return Join(JoinKind.LEFT, right, left, conditions), at
        mark = None
        if words == JoinKind.MARK:
            mark = self._expressions.mark = self._columns.new("found", BOOLEAN)
        return Join(JoinKind(words), left, right, conditions, mark), at

    def _relation(self, at: int) -> tuple[Node, int]:
        """Parse the relation at `at`, bring its alias into scope, and return it with the next index."""
        tokens = self._tokens
        if tokens[at] == "(" and tokens[tokens.after(at)] != "AS":
            return self._from(tokens.inside(at)), tokens.after(at)
        alias = next(tokens.find((at, tokens.count), ("AS",))) + 1
        names = [tokens[start] for start, _ in tokens.split(tokens.inside(alias + 1))]
        if tokens[at] == "(":
            node, outputs = self._query(tokens.inside(at))
        elif tokens[at] == SYSTEM and tokens[at + 5] == "(":
            node, outputs = self._table_function(at + 4, alias - 1, len(names))
        else:
            has_rowid = tokens[alias] in self._rowid_aliases
            node, outputs = self._named_relation(tokens.texts[at : alias - 1 : 2], has_rowid=has_rowid)
            names += ["rowid"] * has_rowid
        if len(names) != len(outputs):
            raise tokens.unexpected(alias)
        self._expressions.scope[tokens[alias]] = dict(zip(names, outputs, strict=True))
        return node, tokens.after(alias + 1)

    def _table_function(self, at: int, end: int, count: int) -> Relation:
        """Parse a table function call into a source with typed columns. Unless pure, it runs at the coordinator."""
        tokens = self._tokens
        name = unquoted(tokens[at])
        is_pure = name in _PURE_TABLE_FUNCTIONS
        call = term(
            name,
            f"{SYSTEM}.main.{tokens[at]}(",
            *separated(", ", self._expressions.read_list(tokens.inside(at + 1))),
            f") {tokens.text((tokens.after(at + 1), end))}".rstrip(),
            traits=Trait.NONE if is_pure else Trait.PINNED,
        )
        types = self._environment.types(type_probe_sql(call, "FROM {1}, {0}"), is_constant=is_pure)[-count:]
        outputs = tuple(self._columns.new(name, sql_type) for sql_type in types)
        return _source(call, outputs, None), outputs

    def _named_relation(self, parts: Sequence[str], *, has_rowid: bool) -> Relation:
        """Resolve a name in FROM to a CTE, a recursion's working table, a table scan or a coordinator-only relation."""
        if len(parts) < 3:
            if parts[-1] not in self._visible:
                raise UnsupportedError(f"DuckDB's plan reads {parts[-1]}, which it does not define")
            name, columns = self._visible[parts[-1]]
            outputs = tuple(map(self._columns.like, columns))
            if name in self._ctes:
                return Reference(name, dict(zip(outputs, columns, strict=True))), outputs
            return Source(term("", ".".join([*parts[:-1], name])), outputs, Site.RECURSION, 1000), outputs
        bound = self._environment.table([unquoted(part) for part in parts], has_rowid=has_rowid)
        if bound is None:
            name = ".".join(parts)
            types = self._environment.types(f"FROM {name}", is_constant=False)
            outputs = tuple(self._columns.new("column", sql_type) for sql_type in types)
            return Source(term("", name), outputs, Site.COORDINATOR), outputs
        if self._branches_to_skip:
            raise UnsupportedError("the query reads a single shard by its name")
        self._branches_to_skip = bound.other_branches
        names = {
            self._columns.new(column.name, column.type, bound.collations.get(column.name, "")): column.name
            for column in bound.table.columns
        }
        return Scan(bound.table, names), tuple(names)


def _source(relation: Term, outputs: tuple[Column, ...], rows: int | None) -> Source:
    """Build a `Source` that runs at the coordinator if it needs the session, and otherwise anywhere."""
    return Source(
        relation, outputs, Site.COORDINATOR if relation.traits & Trait.PINNED else Site.ANYWHERE, rows
    )


def _name_of(value: Term) -> str:
    """Name an expression's column after the first column that it reads."""
    return min(value.columns, key=hash).name if value.columns else "constant"


def _distinct(node: Extend, keys: Sequence[Expr], order: tuple[Expr, ...], outputs: Sequence[Column]) -> Node:
    """Build a DISTINCT ON, or an aggregate if it is a plain DISTINCT."""
    if not node.values and set(keys) == set(outputs) and not any(column.collation for column in outputs):
        return Aggregate(node, tuple(outputs), {})
    return Distinct(node, tuple(keys), order)


def _outside_recursions(node: Node) -> list[Node]:
    """Return the operators of a tree, except recursive CTEs and everything inside them."""
    if isinstance(node, SetOperation) and node.recursion:
        return []
    return [node, *(below for child in node.inputs for below in _outside_recursions(child))]


def _with_overflow(condition: Expr, below: Node) -> Expr:
    """Mark a filter as fallible if it can overflow, except a join condition, which must be free to move."""
    if isinstance(condition, Column) or not can_overflow(condition):
        return condition
    joins = (node for node in below.walk() if isinstance(node, Join))
    if any(all(condition.columns & side.columns for side in join.inputs) for join in joins):
        return condition
    return replace(condition, traits=condition.traits | Trait.FALLIBLE)
