"""The rewriter translates the operators of one statement.

If no rule applies, the same object is returned, within microseconds if the statement's shape is cached. The rest of the
dialect translation is applied to the result.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from itertools import pairwise

from .... import interruption
from ....errors import ProgrammingError
from ....executor.context import Context
from ....parser.classify import ROW_WRITES, StatementKind, classify
from ....parser.determinism import STABLE_FUNCTIONS
from ....parser.dialect import Dialect
from ....parser.lexer import Kind, significant
from ....planner.mergeable import AGGREGATES
from ....types import fold
from ...values.casts import type_named
from ..column_names import implicit_aliases
from ..functions.aggregates import guarded
from . import numerics
from .calls import QUOTIENT, UNKNOWN, UNTYPED, Call, Modifiers, Operand
from .json_operators import unformatted
from .operand_types import Names, Shape, probe, run_type_probe, shape_of
from .origins import Origins
from .parser import COLUMN_LIST, COMPARISONS, Expressions, Node
from .places import Place
from .rules import RULES, Rule

_FUNCTIONS = {name[:-2]: rules for name, rules in RULES.items() if name.endswith("()")}
_SHARED_FUNCTIONS = [name for name, rules in _FUNCTIONS.items() if any(rule.is_addition for rule in rules)]
_ADDITIONS = re.compile(rf"@>|<@|#[->]|\?|jsonb|{'|'.join(_SHARED_FUNCTIONS)}", re.IGNORECASE)
"""In DuckDB's dialect, a statement that does not match this pattern needs no rule."""
_STABLE = (STABLE_FUNCTIONS | _FUNCTIONS.keys() | {"now", "try_cast", "date"}) - {"uuid_generate_v4"}
KINDS_WITH_EXPRESSIONS = ROW_WRITES | {
    StatementKind.QUERY,
    StatementKind.ROW_LOCKS,
    StatementKind.EXPLAIN,
    StatementKind.EXPLAIN_ROUTE,
    StatementKind.CREATE_TABLE,
    StatementKind.CREATE_DEFINITION,
    StatementKind.CREATE_INDEX,
    StatementKind.ALTER,
    StatementKind.PREPARED,
    StatementKind.COPY_TO,
    StatementKind.MATERIALIZED,
}
_CAST_TYPES = {
    "JSON": ("JSON", "json"),
    "JSONB": ("JSON", "jsonb"),
    "TEXT": ("VARCHAR", ""),
    "VARCHAR": ("VARCHAR", ""),
    **{name: (kind, "") for name, kind in (("INT", "INTEGER"), ("INT4", "INTEGER"), ("INT8", "BIGINT"))},
    **{name: (name, "") for name in ("INTEGER", "BIGINT", "SMALLINT", "BOOLEAN", "UUID")},
}
_MAX_PROBED_CHARS = 5_000_000
"""Probing binds at most this many characters per statement, which takes about ten seconds."""
_RETURNS_JSON = re.compile(r"(?:json_\w+|\w*to_json)\(\)")
_NEVER_TEXT = COMPARISONS | {
    *(
        "SIGN",
        "+",
        "-",
        "*",
        "/",
        "%",
        "AT TIME ZONE",
        "count()",
        "sum()",
        "avg()",
        "round()",
        "floor()",
        "ceil()",
    ),
    *("now()", "extract()", "date_part()", "date_trunc()", "length()"),
}
_REPEATABLE = frozenset({"()", "SIGN", "CAST", "LITERAL", "ARRAY", "+", "-", "*"})


def with_operators(
    context: Context,
    sql: str,
    translate: Callable[[str], str],
    types: Mapping[str, str],
    values: Mapping[str, object],
) -> str:
    """Translate PostgreSQL's operators in a statement into DuckDB's SQL. Raises errors.Error.

    `translate` applies the subsequent translation steps. `types` holds the known DuckDB types of parameters, by number
    or name. `values` holds their values if the result is used for only one run.
    """
    is_postgresql = context.settings.dialect is Dialect.POSTGRESQL
    if not is_postgresql and _ADDITIONS.search(sql) is None:
        return sql
    shape = shape_of(context, sql, types)
    if shape.is_plain:
        return sql
    if classify(sql).kind not in KINDS_WITH_EXPRESSIONS:
        shape.keep(is_plain=True)
        return sql
    statement = _Statement(context, Expressions(sql), shape, types, values)
    if not statement.pending() or _find_types(
        statement, shape, partial(run_type_probe, context, translate=translate)
    ):
        shape.keep(is_plain=not statement.has_rules)
    return statement.text()


def _find_types(
    statement: _Statement, shape: Shape, ask: Callable[[str], tuple[dict[int, str], str]]
) -> bool:
    """Ask DuckDB's binder for a statement's unknown operand types, and return whether all were found.

    The types are stored in `shape`. Raises errors.Error.
    """
    if statement.names.reads_only_pg_catalog:
        return False
    budget = _MAX_PROBED_CHARS

    def learn(only: str | None) -> tuple[bool, str]:
        nonlocal budget
        text = statement.probe_sql(only)
        budget -= len(text)
        if budget < 0:
            raise ProgrammingError(
                "statement is too complex: finding the types of its operands takes too long",
                sqlstate="54001",
                hint="Split it, or cast the operands of its operators.",
            )
        interruption.allow_cancel()
        found, binder_error = ask(text)
        shape.types.update((statement.probed[number], kind) for number, kind in found.items())
        return bool(found), binder_error

    while pending := statement.pending():
        is_found, binder_error = learn(None)
        if is_found:
            continue
        # If one probe caused the error rather than the statement itself, the other operands must still be typed.
        own_error = learn("")[1]
        if binder_error and binder_error == own_error:
            return False
        if not any(learn(key)[0] for key in pending):
            if own_error:
                return False
            shape.types.update(dict.fromkeys(pending, UNKNOWN))  # Asking again for each run would not help.
    return True


def _may_be_text(node: Node, operands: Sequence[Operand]) -> bool:
    """Return whether an expression may compute text or a list of texts, judging by its syntax."""
    if node.operator in ("CAST", "LITERAL"):
        return (type_named(node.detail) or "VARCHAR").startswith("VARCHAR")
    if node.operator == "ARRAY":
        return any(
            item.may_be_text and item.type in (None, "VARCHAR") and not item.is_untyped for item in operands
        )
    return node.operator not in _NEVER_TEXT


def _reads_column(node: Node) -> bool:
    """Return whether an expression has a name in it, and so is no constant."""
    return node.operator == "NAME" or any(map(_reads_column, node.children))


class _Statement:
    """This class translates a statement using the types that its shape has so far.

    `probed` lists the keys of the operands probed in the last pass. `has_rules` is set once a rule has been applied.
    """

    def __init__(
        self,
        context: Context,
        expressions: Expressions,
        shape: Shape,
        types: Mapping[str, str],
        values: Mapping[str, object],
    ) -> None:
        self._expressions = expressions
        self._shape = shape
        self._types = types
        self._values = values
        self.names = Names(context, expressions)
        self._origins = Origins(expressions, self.names, types)
        self._is_postgresql = context.settings.dialect is Dialect.POSTGRESQL
        self._date_order = context.settings.date_order
        self._time_zone = context.connections.time_zone
        self._is_index = "INDEX" in expressions.words[:3]
        self._has_filter = self._is_postgresql and "FILTER" in expressions.words
        self._has_macro = context.gateway.has_macro
        self._is_stored = expressions.defines_table
        self._is_incremental_view = ("INCREMENTAL", "MATERIALIZED") in pairwise(expressions.words[:5])
        marks = sorted(
            node.first
            for node in expressions.nodes
            if node.operator == "VALUE" and expressions.words[node.first] == "?"
        )
        self._numbers = {index: str(number) for number, index in enumerate(marks, start=1)}
        self._spellings: dict[tuple[str, ...], list[tuple[str, ...]]] = defaultdict(list)
        for node in expressions.nodes if "GROUP" in expressions.words else ():
            if node.operator in ("->", "->>", "#>", "#>>", "[]"):
                self._spellings[self._unqualified(node)].append(self._words(node))
        self._aliases = dict(implicit_aliases(significant(expressions.sql)))
        self._done: dict[Node, Operand] = {}
        self._changed: set[Node] = set()
        self._only: str | None = None
        self._with_nulls = False
        self._written = expressions.sql
        self.probed: list[str] = []
        self.has_rules = False

    def pending(self) -> list[str]:
        """Translate the statement with the types known so far, and return the keys of the operands that still need
        one."""
        self._written = self._rewritten(None, with_nulls=False)
        return list(dict.fromkeys(self.probed))

    def probe_sql(self, only: str | None) -> str:
        """Return the SQL with calls inserted that make DuckDB's binder fail and report the unknown operand types.

        `only` is the key of the single operand to ask about, or None for all.
        """
        return self._rewritten(only, with_nulls=True)

    def text(self) -> str:
        """Return the statement's SQL with its operators translated, treating operands without a type as UNKNOWN."""
        return self._rewritten("", with_nulls=False) if self.probed or self._with_nulls else self._written

    def _rewritten(self, only: str | None, *, with_nulls: bool) -> str:
        """Translate all expressions bottom-up and return the statement's text, with probes for missing types.

        `only` limits probing to one key: None probes all, and "" none. `with_nulls` replaces parameters by NULLs.
        """
        self._only, self._with_nulls = only, with_nulls
        self._done, self._changed, self.probed = {}, set(), []
        for node in self._expressions.nodes:
            self._done[node] = self._translated(node)
        sql = self._expressions.sql
        return self._spliced(0, len(sql), self._expressions.roots, {}) if self._changed else sql

    def _spliced(self, start: int, end: int, children: Iterable[Node], others: Mapping[Node, Operand]) -> str:
        """Return a span of the user's text with its expressions translated."""
        sql, pieces = self._expressions.sql, []
        for child in children:
            first, last = self._expressions.span(child)
            is_item = child.clause in ("SELECT", "RETURNING") and child in self._changed
            alias = self._aliases.get(last, "") if is_item else ""
            text = (others.get(child) or self._done[child]).sql
            if is_item and not alias and text.startswith("CAST("):
                text = f"({text})"  # The column must not be named after a cast that the user did not write.
            # A translation may begin or end with a word where the user had a symbol.
            pieces += [sql[start:first], f" {text}{alias} " if text != sql[first:last] else text]
            start = last
        return "".join(pieces) + sql[start:end]

    def _with_operands(self, node: Node, operands: Sequence[Operand]) -> str:
        """Return a node's text with `operands` in place of its own, and its other children translated."""
        others = dict(zip(node.operands, operands, strict=False))
        return self._spliced(*self._expressions.span(node), node.children, others)

    def _translated(self, node: Node) -> Operand:
        """Translate one node whose children are done, by a rule if one applies, and record whether it changed."""
        is_guarded = self._guard_arguments(node)
        operands = tuple(self._done[operand] for operand in node.operands)
        plain = self._as_written(node, operands)
        has_rules = (
            node.operator in RULES and node.detail != COLUMN_LIST and not self._is_macro(node.operator)
        )
        result = self._apply_rules(node, operands) if has_rules else None
        if isinstance(result, str):
            result = plain if result == plain.sql else Operand(result, plain.type, plain.declared)
        if result is not None and result.extraction is not None:
            result = self._as_grouped(node, result)
        result = replace(result or plain, has_parameter=plain.has_parameter, is_volatile=plain.is_volatile)
        if node.clause in ("SELECT", "RETURNING") and numerics.is_quotient(result):
            result = numerics.as_column(self._call(node, operands), result)
        if result.sql != plain.sql or is_guarded or not self._changed.isdisjoint(node.children):
            self._changed.add(node)
        return result

    def _guard_arguments(self, node: Node) -> bool:
        """Keep the rows that an aggregate's FILTER excludes from its arguments. Return whether any has changed."""
        if not (
            self._has_filter and node.operands and node.operator.endswith("()") and node.operator != "()"
        ):
            return False
        modifiers = self._modifiers(node)
        arguments = {
            operand: argument
            for operand in node.operands
            if _reads_column(operand) and (argument := guarded(self._done[operand], modifiers))
        }
        self._done.update(arguments)
        self.has_rules |= bool(arguments)
        return bool(arguments)

    def _is_volatile(self, node: Node) -> bool:
        """Return whether an expression has a subquery, or calls a function that is not known to be stable."""
        if node.operator.endswith("()") and node.operator != "()":
            is_own = node.operator[:-2] not in _STABLE or self._is_macro(node.operator)
        else:  # The parser has not understood it, or it is a subquery or a call of a qualified name.
            words = self._expressions.words[node.first : node.last] if not node.operator else []
            is_own = "(" in words and not {"SELECT", "FROM", "."}.isdisjoint(words)
        return is_own or any(self._done[child].is_volatile for child in node.children)

    def _is_macro(self, operator: str) -> bool:
        """Return whether a user's macro defines the function, which takes precedence over the rules."""
        return operator.endswith("()") and self._has_macro(operator.removesuffix("()"))

    def _as_grouped(self, node: Node, value: Operand) -> Operand:
        """Make all occurrences of a JSON extraction such as `d->>'k'` translate alike, so that GROUP BY matches
        them."""
        spellings = self._spellings.get(self._unqualified(node), [])
        if len(set(spellings)) > 1:
            return unformatted(value)  # DuckDB compares calls with lambdas without resolving their names.
        return replace(value, extraction=None) if len(spellings) > 1 else value

    def _unqualified(self, node: Node) -> tuple[str, ...]:
        """Return an expression's lowercase tokens without qualifiers, so that `t.a` and `a` compare equal."""
        expressions = self._expressions
        kept = (
            at
            for at in range(node.first, node.last)
            if "." not in (expressions.word(at), expressions.word(at + 1))
        )
        return tuple(fold(expressions.lexemes[at].identifier) for at in kept)

    def _as_written(self, node: Node, operands: tuple[Operand, ...]) -> Operand:
        """Return an expression as an operand with only its children translated, and its type if that is evident."""
        if node.operator == "VALUE":
            return self._value(node)
        text = self._with_operands(node, ())
        if node.operator == "FIELD":
            return Operand(
                text, UNTYPED, literal=self._expressions.lexemes[node.first].identifier, is_simple=True
            )
        if node.operator == "NAME":
            *_, qualifier, name = (
                "",
                *(lexeme.identifier for lexeme in self._expressions.lexemes[node.first : node.last : 2]),
            )
            if self._expressions.is_in_conflict_target(node):
                qualifier = self._expressions.inserted_table(node)
            return replace(self.names.column(qualifier, name), sql=text)
        whole = Operand(
            text,
            declared="json" if _RETURNS_JSON.fullmatch(node.operator) else "",
            is_simple=node.operator in _REPEATABLE
            and node.operands == node.children
            and all(operand.is_simple for operand in operands),
            has_parameter=any(self._done[child].has_parameter for child in node.children),
            may_be_text=_may_be_text(node, operands),
            is_volatile=self._is_volatile(node),
        )
        match node.operator, operands:
            case "()", [inner]:
                return replace(inner, sql=text)
            case "coalesce()" | "CASE", [first, *_] if first.declared == "json":
                return replace(whole, declared="json")
            case "SIGN", [Operand(type="INTEGER" | "DECIMAL", literal=str()) as number]:
                return replace(whole, type=number.type, literal="".join(self._words(node)))
            case "CAST" | "LITERAL", [inner]:
                kind, declared = _CAST_TYPES.get(node.detail.removeprefix("PG_CATALOG . "), (None, ""))
                literal = inner.literal if inner.type == UNTYPED else None
                return replace(whole, type=kind, declared=declared, literal=literal, value=inner.value)
        return whole

    def _value(self, node: Node) -> Operand:
        """Return the operand for a literal or parameter. While probing, a parameter becomes a NULL of its type."""
        lexeme = self._expressions.lexemes[node.first]
        if lexeme.kind is Kind.NUMBER:
            return Operand(
                self._number(node),
                "INTEGER" if lexeme.text.isdecimal() else "DECIMAL",
                literal=lexeme.text,
                is_simple=True,
            )
        if lexeme.kind is not Kind.PARAMETER:
            return Operand(lexeme.text, UNTYPED, literal=lexeme.string, is_simple=True)
        name = self._numbers.get(node.first, lexeme.text[1:])
        kind = self._types.get(name, UNTYPED)
        null = f"CAST(NULL AS {kind})" if kind else "NULL"
        return Operand(
            null if self._with_nulls else f"${name}",
            kind,
            "jsonb" if kind == "JSON" else "parameter",
            value=self._values.get(name),
            is_simple=True,
            has_parameter=True,
        )

    def _number(self, node: Node) -> str:
        """Return the SQL of a number. One with an exponent is a `numeric`, and would make its neighbours DOUBLE.

        As a factor or an inserted value it stays a DOUBLE, which is how drivers mean it.
        """
        expressions, text = self._expressions, self._expressions.lexemes[node.first].text
        neighbours = {expressions.word(node.first - 1), expressions.word(node.last), expressions.word(0)}
        if (
            not self._is_postgresql
            or "e" not in fold(text)
            or not neighbours.isdisjoint(("*", "/", "^", "INSERT"))
        ):
            return text
        self.has_rules = True
        self._changed.add(node)
        return numerics.exact_literal(text) or text

    def _call(self, node: Node, operands: tuple[Operand, ...]) -> Call:
        """Describe an operator or function call for its rules."""
        expressions = self._expressions
        return Call(
            node.operator,
            operands,
            node.detail,
            node.clause,
            node.names,
            Place(expressions, node),
            partial(self._with_operands, node),
            partial(self._modifiers, node),
            self._time_zone,
            self._is_postgresql,
            self._is_stored or expressions.is_in_conflict_target(node),
            expressions.word(0) in ("INSERT", "UPDATE", "DELETE", "MERGE"),
            self._date_order,
            node.operator == "CAST" and operands[0].type != UNTYPED and self._is_cast_often(node.operands[0]),
        )

    def _modifiers(self, node: Node) -> Modifiers:
        """Return the translated clauses of an aggregate call that has arguments."""
        expressions, lexemes = self._expressions, self._expressions.lexemes
        opening = expressions.words.index("(", node.first)
        closing = expressions.closing(opening)
        after_arguments = min(node.operands[-1].last, closing)

        def between(first: int, last: int) -> str:
            inside = [child for child in node.children if first <= child.first < last]
            return self._spliced(lexemes[first - 1].end, lexemes[last - 1].end, inside, {})

        conditions = [
            self._done[child]
            for child in node.children
            if expressions.words[child.first - 3 : child.first] == ["FILTER", "(", "WHERE"]
        ]
        return Modifiers(
            expressions.word(opening + 1) == "DISTINCT",
            between(after_arguments, closing).strip(),
            next(iter(conditions), None),
            between(closing + 1, node.last),
        )

    def _apply_rules(self, node: Node, operands: tuple[Operand, ...]) -> Operand | str | None:
        """Translate an operator or function call by the first matching rule, or return None to leave it unchanged.

        If operand types are still unknown, return a call that makes DuckDB's binder report them.
        """
        call = self._call(node, operands)
        rules = [rule for rule in RULES[node.operator] if self._may_apply(rule, call)]
        if any(rule.families or rule.needs_types for rule in rules):
            call = replace(call, operands=self._typed_operands(node))
            to_probe = {
                key: operand.sql
                for key, operand in zip(map(self._key, node.operands), call.operands, strict=True)
                if operand.type is None
            }
            if to_probe:
                self.probed += to_probe
                asked = probe(enumerate(to_probe.values(), start=len(self.probed) - len(to_probe)))
                return self._in_place_of(node, asked)
        for rule in rules:
            if rule.matches(call):
                self.has_rules = True
                if (result := rule.rewrite(call)) is not None:
                    return result
        return None

    def _in_place_of(self, node: Node, asked: str) -> str:
        """Return SQL with a probe that is valid where a call stands, and sees the columns that its arguments see."""
        if (
            node.operator[:-2] in AGGREGATES
            or node.operator.endswith("_agg()")
            or node.operator == "percentile_cont()"
        ):
            tail = self._modifiers(node).tail
            return f"max({asked}){'' if 'WITHIN' in tail.upper() else tail}"
        return f"unnest({asked})" if node.clause in ("FROM", "JOIN") else asked

    def _is_cast_often(self, operand: Node) -> bool:
        """Return whether an expression is cast more than twice, and always with the same qualifiers."""
        spellings = self._cast_operands[self._unqualified(operand)]
        return len(spellings) == 1 and spellings.total() > 2

    @cached_property
    def _cast_operands(self) -> dict[tuple[str, ...], Counter[tuple[str, ...]]]:
        """Count the spellings of each expression that is cast."""
        found: dict[tuple[str, ...], Counter[tuple[str, ...]]] = defaultdict(Counter)
        for node in self._expressions.nodes:
            if node.operator == "CAST" and node.operands[0].operator != "VALUE":
                found[self._unqualified(node.operands[0])][self._words(node.operands[0])] += 1
        return found

    def _may_apply(self, rule: Rule, call: Call) -> bool:
        """Return whether a rule could match a call, judging by the dialect, its condition and the types known so
        far."""
        if not (self._is_postgresql or rule.is_addition) or not rule.when(call):
            return False
        if self._is_incremental_view and not rule.is_incremental:
            return False
        is_seen = any(operand.family in rule.families for operand in call.operands)
        is_open = any(operand.type is None for operand in call.operands)
        return not rule.families or is_seen or (is_open and not self.names.families.isdisjoint(rule.families))

    def _typed_operands(self, node: Node) -> tuple[Operand, ...]:
        """Return a node's operands with their types.

        A function in an index gets none: an upsert must name the index alike, and the binder tells no types there.
        """
        operands = tuple(map(self._typed, node.operands))
        if node.operator.endswith("()") and (self._is_index or self._expressions.is_in_conflict_target(node)):
            return tuple(one if one.literal is not None else replace(one, type=UNKNOWN) for one in operands)
        return operands

    def _typed(self, node: Node) -> Operand:
        """Return a translated operand with the type that DuckDB's binder reported.

        The type is None until it is probed.
        """
        operand = self._done[node]
        if operand.type is not None:
            is_numeric = (
                operand.type == "DOUBLE" and not operand.declared and self._is_numeric(node, "DOUBLE")
            )
            return replace(operand, declared=QUOTIENT) if is_numeric else operand
        kind = self._shape.types.get(key := self._key(node), None if self._only in (None, key) else UNKNOWN)
        if self._expressions.is_in_conflict_target(node):
            kind = UNKNOWN  # The binder sees neither this nor the index that it names.
        if kind == "JSON":
            return replace(operand, type=kind, declared="json" if operand.declared == "json" else "jsonb")
        if self._is_numeric(node, kind):
            return replace(operand, type=kind, declared=QUOTIENT)
        return replace(operand, type=kind, declared=operand.declared if kind == "VARCHAR" else "")

    def _is_numeric(self, node: Node, kind: str | None) -> bool:
        """Return whether an expression of this DuckDB type, which is no DECIMAL, is a `numeric` in PostgreSQL."""
        if kind != "HUGEINT" or not self._is_postgresql:
            return self._is_postgresql and kind == "DOUBLE" and not self._origins.is_float(node)
        return any(
            self._type_so_far(summed) in ("BIGINT", "HUGEINT") and self._origins.is_bigint(summed)
            for summed in self._origins.summed(node)
        )

    def _type_so_far(self, node: Node) -> str | None:
        """Return the type of an expression that may not have been translated yet, if it is known."""
        kind = self._as_written(node, ()).type if node.operator == "NAME" else None
        done = self._done.get(node)
        return kind or (done and done.type) or self._shape.types.get(self._key(node))

    def _words(self, node: Node) -> tuple[str, ...]:
        """Return the tokens of an expression, with bare words in uppercase."""
        return tuple(self._expressions.words[node.first : node.last])

    def _key(self, node: Node) -> str:
        """Return the cache key for an operand's type: its query block, and its text without literals."""
        while node.operator == "()":
            node = node.operands[0]
        shape = (self._shape_at(index) for index in range(node.first, node.last))
        return " ".join((str(self._expressions.blocks[node.first]), *shape))

    def _shape_at(self, index: int) -> str:
        """Return a lexeme as it appears in a cache key, with a literal or parameter reduced to its type."""
        lexeme = self._expressions.lexemes[index]
        if lexeme.kind is not Kind.PARAMETER:
            return self._expressions.shape[index]
        return f"${self._types.get(self._numbers.get(index, lexeme.text[1:]), UNTYPED)}"
