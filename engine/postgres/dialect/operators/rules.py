"""The rule for an operator or function is selected by its name and operand types."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial

from ....lazy import dataclass
from ..functions import aggregates, documents, numbers, regexes, strings, time_formats
from ..functions import arrays as array_functions
from ..functions import datetimes as datetime_functions
from ..functions.table import Function, Scope
from . import arrays, datetimes, enums, json_conversion, json_operators, numerics, text_casts, texts
from .calls import INTEGERS, UNTYPED, Call, Family, Operand, Rewrite
from .parser import COMPARISONS


@dataclass(frozen=True, slots=True)
class Rule:
    """A rule applies `rewrite` to a call that satisfies `when` and has an operand in one of `families`.

    `when` runs before operand types are probed. A rule without families applies to all types, and gets them only if it
    `needs_types`. `is_addition` marks an operator that DuckDB lacks, whose rule also applies in DuckDB's dialect.
    Only a rule that `is_incremental` applies in an incremental view: others call functions that it cannot use.
    """

    operators: Iterable[str]
    rewrite: Rewrite
    families: tuple[Family, ...] = ()
    when: Callable[[Call], bool] = lambda _: True
    needs_types: bool = False
    is_addition: bool = False
    when_typed: Callable[[Call], bool] = lambda _: True
    is_incremental: bool = False

    def matches(self, call: Call) -> bool:
        """Return whether the rule applies to a call whose operand types are known."""
        has_family = not self.families or any(operand.family in self.families for operand in call.operands)
        return has_family and self.when_typed(call)


def _compare_rows(call: Call) -> str:
    """Return SQL for a row comparison such as `(a, b) < (c, d)`, expanded into comparisons of the fields.

    As in PostgreSQL, a NULL in the deciding pair gives NULL, whereas DuckDB treats NULL as greatest.
    """
    count = len(call.operands) // 2
    operands = list(call.operands)
    for index in range(count):
        left, right = operands[index], operands[count + index]
        for operand, other, at in ((left, right, index), (right, left, count + index)):
            if operand.is_untyped and other.family is Family.ENUM:
                operands[at] = operand.cast(other.type or "")
    pairs = [f"{{{index}}} %s {{{count + index}}}" for index in range(count)]
    if call.detail in ("=", "<>", "!="):
        joined = (" AND " if call.detail == "=" else " OR ").join(pair % call.detail for pair in pairs)
        return f"({joined.format(*(f'({operand.sql})' for operand in operands))})"
    template = pairs[-1] % call.detail
    for pair in reversed(pairs[:-1]):
        template = f"{pair % call.detail[0]} OR ({pair % '='} AND ({template}))"
    return call.let(operands, template.format)


def _between_symmetric(call: Call) -> str | None:
    """Translate BETWEEN SYMMETRIC, whose bounds may be in either order."""
    if len(call.operands) != 3:
        return None
    negation = "NOT " * call.place.has_negated_operator
    return call.let(
        call.operands, f"{negation}({{0}} BETWEEN {{1}} AND {{2}} OR {{0}} BETWEEN {{2}} AND {{1}})".format
    )


def _of_function(function: Function) -> Rule:
    """Return the rule for a row of a function table."""
    return Rule(
        (f"{function.name}()",),
        function.translate,
        when=function.accepts,
        needs_types=True,
        is_addition=function.scope is Scope.SHARED,
        when_typed=function.accepts,
        is_incremental=True,
    )


def _cast_extracted(call: Call) -> Operand | str | None:
    """Skip the formatting of an extracted JSON value that is cast to a number, date or the like."""
    if call.detail == "JSONB" and call.operands[0].declared == "jsonb":
        return call.operands[0]  # The cast is a no-op, and the next operator may not need formatting.
    return None if any(word in call.detail for word in ("JSON", "CHAR", "TEXT")) else _unformatted(call)


def _unformatted(call: Call) -> str:
    """Return a call's SQL without the costly PostgreSQL-style printing of its `->` or `->>` operand."""
    return call.with_operands([json_operators.unformatted(call.operands[0])])


def _jsonb_literal(call: Call) -> Operand:
    """Translate `jsonb '…'` into a cast."""
    return replace(call.operands[0].cast("JSON"), declared="jsonb")


def _extract_path(call: Call) -> Operand | None:
    """Translate `jsonb_extract_path(document, step, …)` as `#>`."""
    if len(call.operands) < 2:
        return None
    document, *steps = call.operands
    is_json = call.operator.startswith("json_")
    if is_json and len(steps) == 1 and (steps[0].literal or "").startswith(("$.", "$[", "/")):
        return None  # DuckDB's function of this name takes a path.
    document = replace(document, declared="json") if is_json else document
    path = Operand(f"[{', '.join(step.cast('VARCHAR').sql for step in steps)}]", "VARCHAR[]")
    operator = "#>>" if call.operator.endswith("_text()") else "#>"
    return json_operators.extract(replace(call, operator=operator, operands=(document, path)))


def _cast_numeric_parameter(call: Call) -> str | None:
    """Cast an untyped parameter in numeric arithmetic, which would otherwise be an integer and reject fractions.

    The cast adds decimals. It is therefore omitted in queries, which would show them, and in products that would
    overflow.
    """
    if call.operator in "*/" and any(
        (operand.type or "").startswith("DECIMAL(38") for operand in call.operands
    ):
        return None
    return call.with_operands(
        [operand.cast("numeric") if operand.type == UNTYPED else operand for operand in call.operands]
    )


def _has_untyped_number(call: Call) -> bool:
    """Return whether arithmetic has a string beside a number, or a parameter beside a float.

    DuckDB would find the first ambiguous or take it for a float, and take the parameter for an integer.
    """
    untyped, other = sorted(call.operands, key=lambda operand: operand.type != UNTYPED)
    is_exact = other.family is Family.NUMERIC or re.fullmatch(INTEGERS, other.type or "") is not None
    is_float = other.family is Family.FLOAT and not numerics.is_quotient(other)
    return untyped.type == UNTYPED and (is_float or (is_exact and untyped.literal is not None))


def _cast_untyped_number(call: Call) -> str:
    """Give the untyped operand of arithmetic the type of the other. A `numeric` keeps all its digits."""
    kind = max(operand.type or "" for operand in call.operands)

    def typed(operand: Operand) -> Operand:
        if kind.startswith("DECIMAL") and _PLAIN_NUMBER.fullmatch(operand.literal or ""):
            return Operand(f"({operand.literal})")
        return operand.cast("numeric" if kind.startswith("DECIMAL") else kind)

    return call.with_operands([typed(one) if one.type == UNTYPED else one for one in call.operands])


def _writes_untyped_parameter(call: Call) -> bool:
    """Return whether a call is in DML and has an untyped parameter as an operand."""
    return call.is_write and any(
        operand.type == UNTYPED and operand.has_parameter for operand in call.operands
    )


def _has_untyped(call: Call) -> bool:
    """Return whether an operand is a string literal or parameter that takes its type from the context."""
    return any(
        operand.is_untyped and (operand.literal is not None or operand.has_parameter)
        for operand in call.operands
    )


def _has_no_number(call: Call) -> bool:
    """Return whether no operand is already known to be an INTEGER or DECIMAL, as number literals are."""
    return not any(operand.type in ("INTEGER", "DECIMAL") for operand in call.operands)


def _may_be_negative(call: Call) -> bool:
    """Return whether any subscript is something other than an unsigned integer literal."""
    return not all(operand.type == "INTEGER" and operand.sql.isdecimal() for operand in call.operands[1:])


def _is_binary(call: Call) -> bool:
    """Return whether a call has two operands."""
    return len(call.operands) == 2


def _has_types(*kinds: str) -> Callable[[Call], bool]:
    """Return a predicate that tests whether a call's operands have exactly these types."""
    return lambda call: tuple(operand.type for operand in call.operands) == kinds


def _may_be_divided(call: Call) -> bool:
    """Return whether a call's statement divides. `origins.py` then needs the type of what it sums."""
    return "/" in call.place.expressions.words


def _cast_quotient_to_text(call: Call) -> Operand | None:
    """Translate a cast of a quotient to text, without its binary error."""
    return texts.cast(replace(call, operands=(numerics.as_column(call, call.operands[0]),)))


def _is_declared(name: str) -> Callable[[Call], bool]:
    """Return a predicate that tests whether a call has an operand declared as the PostgreSQL type `name`."""
    return lambda call: any(operand.declared.startswith(name) for operand in call.operands)


def _orders_literal(call: Call) -> bool:
    """Return whether an ANY or ALL applies `<`, `<=`, `>` or `>=` to an untyped array literal.

    Equality later becomes IN, which can be routed.
    """
    is_literal = (
        len(call.operands) == 2 and call.operands[1].type == UNTYPED and call.operands[1].literal is not None
    )
    return is_literal and call.detail in ("<", "<=", ">", ">=")


def _has_extraction(call: Call) -> bool:
    """Return whether any operand is a value read from a JSON document, as by `->`."""
    return any(operand.extraction is not None for operand in call.operands)


def _compares_as_jsonb(call: Call) -> bool:
    """Return whether to compare as `jsonb`. In DuckDB's dialect, that requires a cast to `jsonb`."""
    is_cast = any(
        operand.type == "JSON" and operand.declared == "jsonb" and operand.extraction is None
        for operand in call.operands
    )
    return _has_no_number(call) and (call.is_postgresql or is_cast)


_PLAIN_NUMBER = re.compile(r"-?\d{1,18}(?:[.]\d{1,18})?")
_EQUALITIES = ("=", "<>", "!=", "IN")
_COMPARING = (*COMPARISONS, "BETWEEN", "IN", "IS DISTINCT FROM", "IS NOT DISTINCT FROM")
_UNIFYING = ("CASE", "ARRAY", "coalesce()", "greatest()", "least()", "nullif()")
_EACH = ("jsonb_each()", "jsonb_each_text()", "json_each()", "json_each_text()")
_BUILDERS = tuple(f"{kind}_build_{name}()" for kind in ("json", "jsonb") for name in ("object", "array"))
_MATCHING = ("LIKE", "ILIKE", "~~", "~~*", "!~~", "!~~*", "~", "~*", "!~", "!~*")
FUNCTIONS = (
    *regexes.FUNCTIONS,
    *strings.FUNCTIONS,
    *numbers.FUNCTIONS,
    *array_functions.FUNCTIONS,
    *datetime_functions.FUNCTIONS,
    *time_formats.FUNCTIONS,
    *documents.FUNCTIONS,
)
_typed = partial(Rule, needs_types=True, is_incremental=True)
_JSON, _ARRAY, _ENUM, _DATETIME = (Family.JSON,), (Family.ARRAY,), (Family.ENUM,), (Family.DATETIME,)
_RULES = (
    Rule(("->", "->>"), json_operators.extract, needs_types=True),
    Rule(("#>", "#>>"), json_operators.extract, needs_types=True, is_addition=True),
    Rule(
        ("jsonb_extract_path()", "jsonb_extract_path_text()"),
        _extract_path,
        needs_types=True,
        is_addition=True,
    ),
    Rule(
        json_operators.KEY_TESTS, json_operators.has_key, when=_is_binary, needs_types=True, is_addition=True
    ),
    Rule(("jsonb_insert()",), json_operators.insert_at_path),
    Rule(("#-",), json_operators.delete_path, needs_types=True, is_addition=True),
    Rule(("jsonb_set()",), json_operators.set_path, is_addition=True),
    Rule(_EACH, json_operators.each, is_addition=True),
    Rule(("json_extract_path()", "json_extract_path_text()"), _extract_path, needs_types=True),
    _typed(("to_json()", "row_to_json()", "array_to_json()"), json_conversion.build),
    _typed(("to_jsonb()", *_BUILDERS), json_conversion.build, is_addition=True),
    _typed(
        ("json_agg()", "jsonb_agg()"), aggregates.json_agg, when=aggregates.has_one_argument, is_addition=True
    ),
    _typed(("json_object_agg()", "jsonb_object_agg()"), aggregates.json_object_agg, is_addition=True),
    Rule(("LITERAL",), _jsonb_literal, when=lambda call: call.detail == "JSONB", is_addition=True),
    Rule(("@>", "<@"), json_operators.contains, _JSON, is_addition=True),
    Rule(_COMPARING, json_operators.compare, _JSON, _compares_as_jsonb, is_addition=True),
    Rule(("ORDER",), json_operators.sort_key, _JSON, _is_declared("jsonb")),
    Rule(("-",), json_operators.delete, _JSON),
    Rule(("[]",), json_operators.subscript, _JSON, lambda call: not call.is_stored),
    Rule(
        ("CAST",),
        _cast_quotient_to_text,
        when=lambda call: texts.is_cast_to_text(call.detail) and numerics.has_quotient(call),
    ),
    Rule(("CAST",), texts.cast, when=lambda call: texts.is_cast_to_text(call.detail), needs_types=True),
    _typed(("CAST",), text_casts.cast, when=text_casts.may_apply, when_typed=text_casts.applies),
    Rule(
        ("CAST",),
        numerics.cast_float,
        (Family.FLOAT,),
        numerics.may_cast_float,
        when_typed=numerics.may_cast_float,
        is_incremental=True,
    ),
    Rule(("CAST",), _cast_extracted, when=_has_extraction),
    Rule(("||", "array_cat()"), arrays.concatenate, _ARRAY, _is_binary),
    Rule(("||",), json_operators.concatenate, _JSON),
    Rule(("||",), texts.concatenate, needs_types=True),
    Rule(("@>", "<@"), arrays.contains, _ARRAY),
    Rule((*COMPARISONS, "&&"), arrays.compare, _ARRAY, _has_untyped),
    Rule(("[]",), arrays.subscript, _ARRAY, _may_be_negative),
    Rule((*_COMPARING, *_UNIFYING), enums.unify, _ENUM, _has_untyped),
    Rule(("ANY",), texts.match_array, when=lambda call: call.detail in _MATCHING and len(call.operands) == 2),
    Rule(("ANY",), enums.quantified, (Family.ENUM, Family.ARRAY), _has_untyped),
    Rule(("ANY",), arrays.quantified, when=_orders_literal, needs_types=True),
    Rule(("ANY",), arrays.with_null, when=arrays.may_miss_null, needs_types=True),
    Rule(("BETWEEN SYMMETRIC",), _between_symmetric),
    Rule(("ROWS",), _compare_rows, needs_types=True),
    Rule(("IN ROWS",), datetimes.in_rows, _DATETIME, _has_untyped),
    Rule(("+", "-"), datetimes.add_days, _DATETIME, _has_no_number, when_typed=datetimes.has_date_and_bigint),
    Rule(("+",), datetimes.add, _DATETIME, _has_no_number),
    Rule(("-",), datetimes.subtract, _DATETIME, _has_no_number),
    Rule(("*", "/"), datetimes.scale, _DATETIME),
    Rule(("+", "-", "*", "/"), _cast_numeric_parameter, (Family.NUMERIC,), _writes_untyped_parameter),
    _typed(
        ("+", "-", "*", "/", "%"), _cast_untyped_number, when=_has_untyped, when_typed=_has_untyped_number
    ),
    _typed(("/",), numerics.divide, when_typed=numerics.divides_numerics),
    _typed(("div()",), numerics.divide_to_integer),
    _typed(("^", "power()", "pow()"), numerics.power),
    _typed(
        numerics.ROUNDINGS,
        numerics.round_float,
        when=lambda call: bool(call.operands),
        when_typed=numerics.rounds_float,
    ),
    _typed(("%", "mod()"), numerics.remainder, when=numerics.has_quotient, when_typed=numerics.is_numeric),
    _typed(numerics.KEEPING, numerics.keep, when=numerics.has_quotient, when_typed=numerics.is_numeric),
    _typed(_COMPARING, numerics.compare, when=numerics.has_quotient, when_typed=numerics.is_numeric),
    _typed(("avg()",), aggregates.average, when=aggregates.has_one_argument, when_typed=numerics.is_numeric),
    _typed(("sum()",), lambda _: None, when=_may_be_divided, when_typed=lambda _: False),
    Rule(
        ("sum()", "avg()"),
        aggregates.of_intervals,
        _DATETIME,
        when_typed=_has_types("INTERVAL"),
        is_incremental=True,
    ),
    Rule(("every()",), aggregates.every, when=aggregates.has_one_argument, is_incremental=True),
    Rule(
        ("array_agg()", "string_agg()"), aggregates.in_order, when=aggregates.is_distinct, is_incremental=True
    ),
    _typed(("percentile_cont()",), aggregates.percentile_cont, when=_is_binary),
    Rule(("corr()", "regr_slope()"), aggregates.undefined_as_null, is_incremental=True),
    Rule(("AT TIME ZONE",), datetimes.at_time_zone),
    Rule(
        ("date_trunc()",),
        datetimes.truncate,
        when=lambda call: len(call.operands) == 3,
        needs_types=True,
        is_addition=True,
    ),
    _typed(("date_bin()",), datetimes.date_bin, when=lambda call: len(call.operands) == 3, is_addition=True),
    Rule(
        ("timezone()",),
        datetimes.timezone,
        when=lambda call: _is_binary(call) and call.operands[0].type in (None, UNTYPED, "VARCHAR"),
        needs_types=True,
    ),
    Rule(_COMPARING, texts.compare_padded, (Family.CHAR,), _is_declared("bpchar")),
    Rule(_EQUALITIES, texts.compare_extracted, when=_has_extraction),
    Rule(("~", "~*", "!~", "!~*"), texts.match),
    Rule(("LIKE", "ILIKE", "~~", "~~*", "!~~", "!~~*"), texts.match, (Family.CHAR,)),
    *map(_of_function, FUNCTIONS),
)
RULES: dict[str, list[Rule]] = defaultdict(list)
"""This maps each operator to its rules. The first rule that returns a result wins."""
for _rule in _RULES:
    for _operator in _rule.operators:
        RULES[_operator].append(_rule)
