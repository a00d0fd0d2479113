"""The fast path compiles function calls, CASE, lambdas, lists and structs, which make up the `jsonb` operators.

No argument is cast implicitly: it has the type that its place requires, or the statement is left to DuckDB. A struct is
a tuple, and its type is the JSON text of its fields' types. The variables of a lambda are appended to the row.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from functools import reduce
from operator import eq, itemgetter, ne
from typing import Any

from sqlglot import exp

from ...storage.failures import UnsupportedError
from ...types import Row, fold
from .expressions import NULL, Arguments, Compiler, Evaluate, Term, binary, unary
from .functions import CONVERSIONS, PARAMETER_CHECKS, SIGNATURES, WILDCARDS, Signature
from .syntax import CALL_PREFIX
from .values import checked, double_of, text_of

_PARAMETER = "parameter"
"""This is the type of a statement's parameter, also after it has passed through a struct."""
_MAX_ITERATIONS = 1024
"""This bounds how often a lambda runs, nested ones included. Python cannot be canceled, and DuckDB is faster then."""
_ARROWS = (exp.JSONExtract, exp.JSONExtractScalar)


class StatementCompiler(Compiler):
    """This compiles the expressions of a statement, which may use more than those of constraints and defaults."""

    _variables: tuple[tuple[str, str], ...] = ()
    """These are the names and types of the values after the row. One without a name counts iterations."""

    def value(self, node: exp.Expr, kind: str) -> Evaluate:
        """Compile an expression into a function that computes a column's new value, cast to the type `kind`.

        A computed text is checked, since it may be too long for a write set.
        """
        value = super().value(node, kind)
        return (
            unary(text_of, Term(value), kind).evaluate
            if self.is_lazy and kind in ("VARCHAR", "JSON")
            else value
        )

    def output(self, node: exp.Expr) -> tuple[Evaluate, str]:
        """Compile a result column and return it with its type, which must be certain."""
        self.is_lazy = True
        term = self._term(node)
        is_cast = isinstance(node.unnest(), exp.Cast) and term.type in ("INTEGER", "BIGINT", "DOUBLE", "UUID")
        if term.type is None or not (is_cast or term.type in ("VARCHAR", "JSON", "BOOLEAN")):
            raise self._unsupported(node)
        return term.evaluate, term.type

    def _term(self, node: exp.Expr) -> Term:
        """Compile any expression, passing all but variables and the kinds in `_NODES` to the base compiler."""
        if self._variables and (variable := self._variable(node)) is not None:
            return variable
        compile_node = _NODES.get(type(node))
        if compile_node is None or (isinstance(node, exp.Anonymous) and not _function_name(node)):
            return super()._term(node)
        self.is_lazy = True
        return compile_node(self, node)

    def _typed_argument(self, node: exp.Expr) -> Term:
        """Compile a function argument, typing a bare literal as INTEGER or VARCHAR. NULL and `error()` stay untyped."""
        term, inner = self._term(node), node.unnest()
        if term.type is not None or term is NULL or term.evaluate is _decline:
            return term
        if inner.is_number:
            return self._cast(term, "INTEGER")
        if inner.is_string:
            return self._cast(term, "VARCHAR")
        return Term(term.evaluate, _PARAMETER, term.slot, is_constant=True)

    def _convert_argument(self, term: Term, parameter: str) -> Term:
        """Return a compiled argument converted for a function's parameter.

        Raises UnsupportedError if it needs a cast.
        """
        if not _fits(term, parameter):
            raise UnsupportedError("an argument needs an implicit cast")
        if term.type == _PARAMETER:
            term = self._converted(PARAMETER_CHECKS[parameter], term, parameter)
        _, convert = CONVERSIONS.get(parameter, ((), None))
        return term if convert is None else self._converted(convert, term, parameter)

    def _compile_same_type(self, nodes: Sequence[exp.Expr]) -> tuple[list[Evaluate], str]:
        """Compile expressions that must have the same type, and return them with that type."""
        terms = [*map(self._typed_argument, nodes)]
        kinds = {term.type for term in terms if term.type and term.type != _PARAMETER}
        if kinds == {"UBIGINT", "INTEGER"} and nodes[-1].is_number and len(nodes) == len(kinds):
            return [self._cast(term, "UBIGINT").evaluate for term in terms], "UBIGINT"
        if len(kinds) != 1:
            raise UnsupportedError("the types of two operands differ, or are unknown")
        kind = kinds.pop()
        return [(self._convert_argument(term, kind) if term.type else term).evaluate for term in terms], kind

    def _function(self, node: exp.Expr) -> Term:
        """Compile a function call, with special handling for `if`, `error` and the functions that take a lambda."""
        match _function_name(node), node.expressions:
            case "if", [condition, *results] if len(results) == 2:
                return self._choice([self.condition(condition)], results)
            case "list_transform" | "list_filter" as name, [values, function]:
                return self._iteration(name, values, function, NULL)
            case "list_reduce", [values, function, initial]:
                return self._iteration("list_reduce", values, function, self._typed_argument(initial))
            case "error", [exp.Literal()]:
                return Term(_decline)
            # Only a number with an exponent reaches the next two, and it is left to DuckDB.
            case "rtrim", _ if self._variables and not node.find(exp.Placeholder):
                return Term(_decline, "VARCHAR")
            case "regexp_extract", [exp.Identifier(), exp.Literal(), exp.Array() as names]:
                return Term(_decline, json.dumps({self._name(name): "VARCHAR" for name in names.expressions}))
        return self._call(node, _function_name(node), node.expressions)

    def _call(self, node: exp.Expr, name: str, operands: Sequence[exp.Expr]) -> Term:
        """Compile a call of the first overload in `SIGNATURES` that fits the operands, or raise UnsupportedError."""
        overloads = SIGNATURES.get(name, [])
        if (
            name == "json_extract"
            and operands
            and (wildcard := WILDCARDS.get(self._literal_text(operands[-1])))
        ):
            overloads, operands = [Signature("text", "JSON[]", wildcard)], operands[:-1]
        terms = [*map(self._typed_argument, operands)]
        for signature in overloads:
            parameters = signature.parameters.split()
            if len(parameters) == len(terms) and all(map(_fits, terms, parameters, strict=True)):
                return _call_term(signature, [*map(self._convert_argument, terms, parameters, strict=True)])
        raise self._unsupported(node)

    def _arrow(self, node: exp.Expr) -> Term:
        """Compile the JSON operator `->` or `->>` as a call of its extraction function."""
        is_text = isinstance(node, exp.JSONExtractScalar)
        if not (is_text or _is_delimited(node)):
            raise self._unsupported(node)
        return self._call(
            node, "json_extract_string" if is_text else "json_extract", [node.this, node.expression]
        )

    def _case(self, node: exp.Expr) -> Term:
        """Compile a CASE expression. Its subject, if it has one, must be a VARCHAR."""
        branches = node.args["ifs"]
        results = [*(branch.args["true"] for branch in branches), node.args.get("default") or exp.Null()]
        if node.this is None:
            return self._choice([self.condition(branch.this) for branch in branches], results)
        (subject, *labels), kind = self._compile_same_type([node.this, *(branch.this for branch in branches)])
        if kind != "VARCHAR":
            raise self._unsupported(node)
        return self._choice(labels, results, subject)

    def _choice(
        self, labels: Sequence[Evaluate], results: Sequence[exp.Expr], subject: Evaluate = lambda *_: True
    ) -> Term:
        """Compile the branches of a CASE or `if`: the first label equal to the subject wins, or else the last
        result."""
        (*values, default), kind = self._compile_same_type(results)
        branches = [*zip(labels, values, strict=True)]

        def evaluate(arguments: Arguments, row: Row) -> Any:
            wanted = subject(arguments, row)
            for label, value in branches:
                if label(arguments, row) == wanted and wanted is not None:
                    return value(arguments, row)
            return default(arguments, row)

        return Term(evaluate, kind)

    def _first_value(self, node: exp.Expr) -> Term:
        """Compile COALESCE. `COALESCE(x, error(…))` falls back to DuckDB when x is NULL."""
        if [*map(_function_name, node.expressions)] != ["error"]:
            return super()._term(node)
        (value, _), kind = self._compile_same_type([node.this, *node.expressions])
        return Term(lambda arguments, row: checked(result := value(arguments, row), result is not None), kind)

    def _is_distinct(self, node: exp.Expr) -> Term:
        """Compile IS DISTINCT FROM or IS NOT DISTINCT FROM."""
        left, right = (term.evaluate for term in self._unified(node.this, node.expression))
        compare = eq if isinstance(node, exp.NullSafeEQ) else ne
        return Term(lambda arguments, row: compare(left(arguments, row), right(arguments, row)), "BOOLEAN")

    def _try_cast(self, node: Any) -> Term:
        """Compile a TRY_CAST of JSON text to DOUBLE. Any other raises UnsupportedError."""
        if not node.to.is_type("double"):
            raise self._unsupported(node)
        return unary(
            _json_number, self._convert_argument(self._typed_argument(node.this), "VARCHAR"), "DOUBLE"
        )

    def _iteration(self, name: str, values: exp.Expr, function: exp.Expr, initial: Term) -> Term:
        """Compile `list_transform`, `list_filter` or `list_reduce` into a bounded loop over the list."""
        source, outer = self._typed_argument(values), self._variables
        if source.type is None or not source.type.endswith("[]"):
            raise self._unsupported(values)
        body = self._lambda(function, [initial.type or ""] * (name == "list_reduce") + [source.type[:-2]])
        required, kind = {
            "list_transform": (body.type, f"{body.type}[]"),
            "list_filter": ("BOOLEAN", source.type),
            "list_reduce": (initial.type, initial.type),
        }[name]
        if body.type is None or body.type != required:
            raise self._unsupported(function)
        run = body.evaluate

        def evaluate(arguments: Arguments, row: Row) -> Any:
            first, items = initial.evaluate(arguments, row), source.evaluate(arguments, row)
            if items is None:
                return None
            count = len(items) * (row[-1] if outer else 1)
            checked(items, count <= _MAX_ITERATIONS)
            if name == "list_transform":
                return [run(arguments, (*row, item, count)) for item in items]
            if name == "list_filter":
                return [item for item in items if run(arguments, (*row, item, count))]
            return reduce(lambda *pair: run(arguments, (*row, *pair, count)), items, first)

        return Term(evaluate, kind)

    def _lambda(self, node: exp.Expr, kinds: Sequence[str]) -> Term:
        """Compile the body of a lambda whose parameters have the types `kinds`."""
        names, outer = [fold(parameter.name) for parameter in node.expressions], self._variables
        is_ambiguous = any(name in column for name in names for column in self.columns)
        if not isinstance(node, exp.Lambda) or len(names) != len(kinds) or is_ambiguous:
            raise self._unsupported(node)
        self._variables = (*outer, *zip(names, kinds, strict=True), ("", ""))
        body = self._typed_argument(node.this)
        self._variables = outer
        return body

    def _variable(self, node: exp.Expr) -> Term | None:
        """Compile a reference to a lambda's variable, or return None if the node is not one."""
        names = [name for name, _ in reversed(self._variables)]
        if not isinstance(node, exp.Identifier) or fold(node.name) not in names:
            return None
        at = -1 - names.index(fold(node.name))
        return Term(lambda _, row: row[at], self._variables[at][1])

    def _list(self, node: exp.Expr) -> Term:
        """Compile a list literal, whose elements must have the same type."""
        values, kind = self._compile_same_type(node.expressions)
        return Term(lambda arguments, row: [value(arguments, row) for value in values], f"{kind}[]")

    def _struct(self, node: exp.Expr) -> Term:
        """Compile a struct literal into a term that evaluates to the tuple of its fields."""
        if not all(isinstance(field, exp.PropertyEQ) for field in node.expressions):
            raise self._unsupported(node)
        fields = {
            self._name(field.this): self._typed_argument(field.expression) for field in node.expressions
        }
        values = [term.evaluate for term in fields.values()]
        for term in fields.values():
            if term.type == _PARAMETER:  # Its uses may all be skipped, but DuckDB would still bind them.
                self._convert_argument(term, "JSON")
        return Term(
            lambda arguments, row: tuple([value(arguments, row) for value in values]),
            json.dumps({name: term.type for name, term in fields.items()}),
        )

    def _field(self, node: exp.Expr, struct: Term, name: str) -> Term:
        """Compile the access to a struct's field. Raises UnsupportedError if it is unknown."""
        fields = json.loads(struct.type) if struct.type and struct.type.endswith("}") else {}
        if not fields.get(name):
            raise self._unsupported(node)
        return unary(itemgetter([*fields].index(name)), struct, fields[name])

    def _subscript(self, node: exp.Expr) -> Term:
        """Compile `x[…]`: a string slice in `_SLICES`, a list's first element, or a numbered struct field."""
        term, index = self._typed_argument(node.this), ",".join(map(self.written, node.expressions))
        if term.type == "VARCHAR" and index in _SLICES:
            return unary(itemgetter(_SLICES[index]), term, "VARCHAR")
        if term.type and term.type.endswith("[]") and index == "1":
            return unary(lambda items: items[0] if items else None, term, term.type[:-2])
        return self._field(node, term, index if index.isdigit() else "")

    def _literal_text(self, node: exp.Expr) -> str:
        """Return the quoted string literal that a marker node stands for, or "" for any other node."""
        return (
            self._written.get(f"'{node.name}'", "") if isinstance(node, exp.Literal | exp.Identifier) else ""
        )

    def _name(self, node: exp.Expr) -> str:
        """Return the name of a field, which is written as a string."""
        if not (name := self._literal_text(node)[1:-1]).isidentifier():
            raise self._unsupported(node)
        return name


def _function_name(node: exp.Expr) -> str:
    """Return the lowercase name of the function that a node calls, or "" unless it is a call with `CALL_PREFIX`."""
    is_call = isinstance(node, exp.Anonymous) and node.name.startswith(CALL_PREFIX)
    return fold(node.name.removeprefix(CALL_PREFIX)) if is_call else ""


def _fits(term: Term, parameter: str) -> bool:
    """Return whether a term's type is acceptable for a parameter of a `Signature`."""
    if term.type == _PARAMETER:
        return parameter in PARAMETER_CHECKS
    if parameter == "list":
        return term.type is not None and term.type.endswith("[]")
    return term.type in CONVERSIONS[parameter][0] if parameter in CONVERSIONS else term.type == parameter


def _call_term(signature: Signature, terms: Sequence[Term]) -> Term:
    """Return a term that calls a signature's function on the operands.

    A NULL operand gives NULL if the function is strict, and otherwise falls back to DuckDB.
    """
    _, kind, function, is_strict = signature
    if is_strict and len(terms) <= 2:
        return binary(function, terms, kind) if terms[1:] else unary(function, terms[0], kind)
    operands = [term.evaluate for term in terms]

    def evaluate(arguments: Arguments, row: Row) -> Any:
        values = [operand(arguments, row) for operand in operands]
        return checked(None, is_strict) if None in values else function(*values)

    return Term(evaluate, kind)


def _is_delimited(arrow: exp.Expr) -> bool:
    """Return whether DuckDB groups a `->` as sqlglot does. DuckDB reads `a -> b IS NULL` as `a -> (b IS NULL)`."""
    while isinstance(arrow.parent, _ARROWS) and arrow.arg_key == "this":
        arrow = arrow.parent
    if isinstance(arrow, exp.JSONExtractScalar) and isinstance(arrow.parent, exp.EQ):
        return arrow.arg_key == "this" and not isinstance(arrow.parent.parent, exp.Not)
    return isinstance(arrow.parent, exp.Paren | exp.Alias | exp.Select | exp.Returning)


def _json_number(text: str) -> Any:
    """Convert the JSON text of a number to a float, or return None for any other JSON value."""
    return None if text.startswith(('"', "[", "{")) or text in ("true", "false", "null") else double_of(text)


def _decline(_arguments: Arguments, _row: Row) -> Any:
    """Raise UnsupportedError, so that a statement which reaches this branch falls back to DuckDB."""
    raise UnsupportedError("only DuckDB can evaluate this branch")


_SLICES = {"2:": slice(1, None), ":-2": slice(-1)}
_NODES: dict[type, Callable[[StatementCompiler, Any], Term]] = {
    exp.Anonymous: StatementCompiler._function,
    exp.Case: StatementCompiler._case,
    exp.Coalesce: StatementCompiler._first_value,
    exp.NullSafeEQ: StatementCompiler._is_distinct,
    exp.NullSafeNEQ: StatementCompiler._is_distinct,
    exp.TryCast: StatementCompiler._try_cast,
    exp.Array: StatementCompiler._list,
    exp.Struct: StatementCompiler._struct,
    exp.Bracket: StatementCompiler._subscript,
    exp.Dot: lambda self, node: self._field(
        node, self._term(node.this), node.name if isinstance(node.expression, exp.Identifier) else ""
    ),
    exp.DPipe: lambda self, node: self._call(node, "||", [node.left, node.right]),
    **dict.fromkeys(_ARROWS, StatementCompiler._arrow),
}
