"""The expression reader parses the fully parenthesized expressions in DuckDB's exported SQL.

Calls that are constant within a statement, such as `now()`, become literals, so that all groups use one value.
`reader.py` parses clauses and relations.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import field
from itertools import pairwise

from ...lazy import dataclass
from ...types import fold
from ..mergeable import AGGREGATES
from .environment import Environment
from .expressions import (
    BOOLEAN,
    COMPARISONS,
    NOT_DISTINCT,
    Column,
    ColumnFactory,
    Expr,
    Term,
    Trait,
    cast,
    combine_conditions,
    compare,
    is_not_null,
    separated,
    term,
    type_probe_sql,
)
from .operators import Call, UnsupportedError
from .tokens import Span, Tokens, unquoted

CLOCK_FUNCTIONS = frozenset(
    {
        *("now", "get_current_timestamp", "transaction_timestamp", "current_date", "today"),
        *("get_current_time", "current_localtime", "current_localtimestamp"),
    }
)
"""These functions return the statement's timestamp, date or time."""
SYSTEM = '"system"'

_STABLE = CLOCK_FUNCTIONS | {"current_setting", "current_database", "current_schema", "getvariable"}
_RANDOM = frozenset({"random", "uuid", "uuidv4", "uuidv7", "gen_random_uuid", "sleep_ms"})
_PARSERS = frozenset(
    {
        *("strptime", "make_date", "make_time", "make_timestamp", "make_timestamptz"),
        *("chr", "decode", "from_base64", "from_hex", "unhex", "from_binary", "unbin", "url_decode"),
    }
)
_JSON_READERS = re.compile(r"->>?|from_json.*|json_(?!valid|object|array$|quote).*")
"""These functions fail on invalid JSON."""
_DIVISIONS = frozenset({"//", "%", "divide", "mod"})
"""Unlike `/`, these fail if the divisor is zero."""
_INFIX = frozenset({"+", "-", "*"})
_BEFORE_OPERAND = frozenset({"AND", "OR", "NOT", "WHEN", "THEN", "ELSE", "FROM", "BETWEEN", "WHERE", "BY"})
_BINARY_COLLATIONS = frozenset({"c", "posix", "binary"})
_LITERAL = re.compile(r"[0-9]|[eEB]?'|(?:TRUE|FALSE|NULL)$")
_SPELLINGS = {'"JSON"': "JSON", "TIMESTAMPTZ": "TIMESTAMP WITH TIME ZONE"}

Item = str | Expr


@dataclass(slots=True)
class Extracted:
    """These are the calls in a select list that need their own operator, keyed by the columns that replace them."""

    aggregates: dict[Column, Call] = field(default_factory=dict)
    windows: dict[tuple[Expr, ...], dict[Column, Expr]] = field(default_factory=dict)
    unnests: dict[Column, Expr] = field(default_factory=dict)


class ExpressionReader:
    """An `ExpressionReader` parses the expressions of one exported query.

    `scope` has the columns of each alias, and `mark` the result of the last mark join. `extracted` accumulates
    extracted calls until the caller replaces it.
    """

    def __init__(self, tokens: Tokens, environment: Environment, columns: ColumnFactory) -> None:
        self._tokens = tokens
        self._environment = environment
        self._functions = environment.functions()
        self._columns = columns
        self.scope: dict[str, dict[str, Column]] = {}
        self.mark: Column | None = None
        self.extracted = Extracted()

    def read(self, span: Span) -> Expr:
        """Parse the expression in a span."""
        return _combined(self._items(span), is_enclosed=False)

    def read_list(self, span: Span) -> tuple[Expr, ...]:
        """Parse a comma-separated list of expressions."""
        return tuple(self.read(item) for item in self._tokens.split(span))

    def type_of(self, expression: Expr) -> str:
        """Return an expression's type, asking DuckDB if the text does not show it."""
        return expression.type or self._environment.types(type_probe_sql(expression))[0]

    def function_name(self, token: str) -> str:
        """Return a built-in function's name, qualified if a macro shadows it."""
        known = self._functions.get(unquoted(token))
        return f"{SYSTEM}.main.{token}" if known is not None and known.kind == "macro" else token

    def _items(self, span: Span) -> list[Item]:
        """Split a span into operands and the tokens between them."""
        at, end = span
        items: list[Item] = []
        while at < end:
            at = self._next_item(at, items)
        return items

    def _next_item(self, at: int, items: list[Item]) -> int:
        """Parse the column, call, literal, bracket or other token at `at` into `items`, and return the next index."""
        tokens = self._tokens
        token, following = tokens[at], tokens[at + 1]
        if following == "." and token in self.scope:
            if (column := self.scope[token].get(tokens[at + 2])) is None:
                raise tokens.unexpected(at + 2)
            items.append(column)
            return at + 3
        if token == SYSTEM and tokens[at + 5] == "(":
            call, at = self._call(at + 4)
            items.append(call)
            return at
        if following == "(" and token in ("CAST", "TRY_CAST", "unnest", "GROUPING"):
            items.append(self._special(token, tokens.inside(at + 1)))
            return tokens.after(at + 1)
        if token == "COLLATE":
            return self._collated(at + 1, items)
        if token == "(":
            self._parenthesis(at, items)
        elif token == "CASE":
            items.append(term("CASE", "(CASE ", *_spaced(self._items(tokens.inside(at))), " END)"))
        elif token in ("[", "{"):
            inner = _spaced(self._items(tokens.inside(at)))
            subject = [items.pop()] if items and not isinstance(items[-1], str) else []
            items.append(term("", *subject, token, *inner, tokens[tokens.after(at) - 1]))
        elif token == "__mark_join_marker" and self.mark is not None:
            items.append(self.mark)
        elif _LITERAL.match(token) and "IS" not in (tokens[at - 1], tokens[at - 2]):
            items.append(term("literal", token))
        else:
            items.append(token)
        return tokens.after(at)

    def _parenthesis(self, at: int, items: list[Item]) -> None:
        """Parse the parentheses at `at` into `items`, as an IN list, a call's arguments or a subexpression.

        A subquery raises UnsupportedError.
        """
        tokens = self._tokens
        inside, before = tokens.inside(at), items[-1] if items else None
        if tokens[at + 1] in ("SELECT", "WITH"):
            raise tokens.unexpected(at + 1)
        if before == "IN" and len(items) > 1 and not isinstance(subject := items[-2], str):
            listed = separated(", ", self.read_list(inside))
            items[-2:] = [term("IN", "(", subject, " IN (", *listed, "))", sql_type=BOOLEAN)]
        elif isinstance(before, str) and before.isidentifier() and before not in _BEFORE_OPERAND:
            items[-1] = term("", f"{before}(", *_spaced(self._items(inside)), ")")
        else:
            items.append(_combined(self._items(inside), is_enclosed=True))

    def _collated(self, at: int, items: list[Item]) -> int:
        """Wrap the last item in the COLLATE whose name starts at `at`, and return the index after the name."""
        end = at + 1
        while self._tokens[end] == ".":
            end += 2
        name = self._tokens.text((at, end))
        collation = "" if fold(unquoted(name)) in _BINARY_COLLATIONS else name
        subject = items.pop()
        sql_type = "" if isinstance(subject, str) else subject.type
        items.append(term("COLLATE", subject, f" COLLATE {name}", sql_type=sql_type, collation=collation))
        return end

    def _special(self, word: str, inside: Span) -> Expr:
        """Parse a CAST, TRY_CAST, GROUPING or `unnest`. The last two are extracted and replaced by a column."""
        if word == "GROUPING":
            return self._aggregate(Call("grouping", word, self.read_list(inside)))
        if word == "unnest":
            call = term(word, "unnest(", self.read(inside), ")")
            column = self._columns.new(word, self.type_of(call))
            self.extracted.unnests[column] = call
            return column
        middle = next(self._tokens.find(inside, ("AS",)))
        value = self.read((inside[0], middle))
        sql_type = self._tokens.text((middle + 1, inside[1]))
        sql_type = (
            sql_type.replace(" ", "")
            if sql_type.startswith("DECIMAL")
            else _SPELLINGS.get(sql_type, sql_type)
        )
        return (
            cast(value, sql_type)
            if word == "CAST"
            else term(word, "TRY_CAST(", value, f" AS {sql_type})", sql_type=sql_type)
        )

    def _call(self, at: int) -> tuple[Expr, int]:
        """Parse the call whose function name is at `at`, and return it with the next index."""
        tokens = self._tokens
        name, function = unquoted(tokens[at]), self.function_name(tokens[at])
        end, condition = tokens.after(at + 1), None
        if tokens[end] == "FILTER":
            start, stop = tokens.inside(end + 1)
            condition, end = (start + 1, stop), stop + 1
        if tokens[end] == "OVER":
            return self._window(name, function, at + 1, end + 1), tokens.after(end + 1)
        known = self._functions.get(name)
        if name in AGGREGATES or (known is not None and known.kind == "aggregate"):
            suffix = " EXPORT_STATE" if tokens[end] == "EXPORT_STATE" else ""
            start, stop = tokens.inside(at + 1)
            is_distinct = tokens[start] == "DISTINCT"
            order = next(tokens.find((start, stop), ("ORDER",)), stop)
            arguments, keys = self.read_list((start + is_distinct, order)), self.read_list((order + 2, stop))
            only = None if condition is None else self.read(condition)
            return self._aggregate(
                Call(name, function, arguments, is_distinct, keys, only, suffix)
            ), end + bool(suffix)
        arguments = self.read_list(tokens.inside(at + 1))
        return self._scalar(name, function, arguments, is_consistent=known is None or known.consistent), end

    def _scalar(self, name: str, function: str, arguments: Sequence[Expr], *, is_consistent: bool) -> Expr:
        """Build a scalar function call, marking it if it can fail, is volatile or needs the session.

        A call that is constant within the statement, such as `now()`, is evaluated to a literal.
        """
        if name in _INFIX and len(arguments) == 2 and not function.startswith(SYSTEM):
            return term(name, "(", arguments[0], f" {name} ", arguments[1], ")")
        if _can_fail(name, arguments):
            traits = Trait.FALLIBLE
        elif is_consistent:
            traits = Trait.NONE
        else:
            traits = Trait.VOLATILE if name in _RANDOM else Trait.VOLATILE | Trait.PINNED
        call = term(name, f"{function}(", *separated(", ", arguments), ")", traits=traits)
        if name in _STABLE and not call.columns:
            text, sql_type = self._environment.literal(type_probe_sql(call, "{}"))
            return cast(term("literal", text), sql_type)
        return call

    def _aggregate(self, call: Call) -> Column:
        """Extract an aggregate call from its expression, and return the typed column that stands for its result.

        Raises UnsupportedError for `bitstring_agg` without bounds.
        """
        if call.name == "bitstring_agg" and len(call.arguments) == 1:
            raise UnsupportedError("bitstring_agg without bounds needs the statistics of a whole column")
        if call.name in ("count", "count_star", "grouping") and not call.suffix:
            sql_type = "BIGINT"
        else:
            bare = Call(call.name, call.function, call.arguments, order=call.order, suffix=call.suffix)
            sql_type = self.type_of(bare.expression)
        sample = f"({type_probe_sql(call.expression)})" if call.suffix else ""
        column = self._columns.new(call.name, sql_type, sample=sample)
        self.extracted.aggregates[column] = call
        return column

    def _window(self, name: str, function: str, arguments: int, over: int) -> Column:
        """Extract a window call and return its column. `arguments` and `over` index its opening parentheses."""
        tokens = self._tokens
        start, stop = tokens.inside(over)
        partition: tuple[Expr, ...] = ()
        if tokens[start] == "PARTITION":
            end = next(tokens.find((start, stop), ("ORDER", "ROWS", "RANGE", "GROUPS")), stop)
            partition = self.read_list((start + 2, end))
        pieces = [f"{function}(", *_spaced(self._items(tokens.inside(arguments))), ") "]
        call = term(name, *pieces, *_spaced(self._items((tokens.after(arguments), stop + 1))))
        is_number = name in ("row_number", "rank", "dense_rank", "count")
        column = self._columns.new(name, "BIGINT" if is_number else self.type_of(call))
        self.extracted.windows.setdefault(partition, {})[column] = call
        return column


def _can_fail(name: str, arguments: Sequence[Expr]) -> bool:
    """Return whether a call may raise on some rows: a division by a column, a parse of text or JSON, or `error()`.

    `can_overflow` covers overflows.
    """
    if name in _DIVISIONS:
        return bool(arguments[-1].columns)
    if _JSON_READERS.fullmatch(name):
        return any(argument.columns and argument.type == "VARCHAR" for argument in arguments)
    return name == "error" or (name in _PARSERS and any(argument.columns for argument in arguments))


def _combined(items: Sequence[Item], *, is_enclosed: bool) -> Expr:
    """Combine operands and tokens into one expression. `is_enclosed` means that they were in parentheses."""
    operands = [item for item in items if not isinstance(item, str)]
    shape = " ".join(item if isinstance(item, str) else "_" for item in items)
    if shape == "_":
        return operands[0]
    if len(operands) == 2 and (op := shape[2:-2]) in COMPARISONS | {NOT_DISTINCT}:
        return compare(operands[0], op, operands[1])
    for op in ("AND", "OR"):
        if operands and shape == f" {op} ".join("_" * len(operands)):
            return combine_conditions(op, operands)
    if shape == "_ IS NOT NULL":
        return is_not_null(operands[0])
    known = {"NOT _": "NOT", "_ BETWEEN _ AND _": "BETWEEN", "_ IS NULL": "IS NULL"}.get(shape)
    if known is not None:
        return term(known, "(", *_spaced(items), ")", sql_type=BOOLEAN)
    return _generic(items, is_enclosed=is_enclosed)


def _generic(items: Sequence[Item], *, is_enclosed: bool) -> Term:
    """Join operands and tokens into an opaque expression, in parentheses if `is_enclosed`."""
    return term("", "(", *_spaced(items), ")") if is_enclosed else term("", *_spaced(items))


def _spaced(items: Sequence[Item]) -> list[Item]:
    """Insert spaces between items."""
    pieces = list(items[:1])
    for _, item in pairwise(items):
        pieces += [item] if item == "," else [" ", item]
    return pieces
