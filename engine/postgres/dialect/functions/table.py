"""A row of a function table has a signature and an SQL template, in which `{name}` stands for an argument.

    added("lpad(s text, n int, fill text = ' ') -> VARCHAR", "lpad({s}, {n}, {fill})")

Only this module puts arguments into templates, so each keeps its grouping, and a volatile one is evaluated once.
Arguments can be passed by name, and the keyword before one counts as its name, as in `substring(s FROM 2)`. A parameter
written as `name... kind` takes all remaining arguments, which are called `name1`, `name2` and so on.

`_KINDS` lists the kinds of parameters. Each accepts untyped arguments and some implicit casts, unless `=` precedes it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from enum import Enum, auto
from functools import cached_property, lru_cache

from ....lazy import dataclass
from ....parser.brackets import closing
from ....parser.edits import Edit, commas, edited
from ....parser.lexer import matching_parenthesis, significant
from ....types import quote_identifier
from ...values.inputs import TIMESTAMPTZ, TIMETZ
from ..operators.calls import INTEGERS, UNKNOWN, UNTYPED, Call, Family, Operand, string
from ..operators.datetimes import as_zone
from ..operators.texts import as_output, as_regex

Arguments = Mapping[str, Operand]
Template = str | Callable[[Call, Arguments], str | None]
"""A function can choose the template by the arguments' types and constants. None means that the row does not apply."""

_SIGNATURE = re.compile(r"(\w+)\((.*)\)(?: -> (rows of )?(.+?)(?: AS (\w+))?)?")
_PARAMETER = re.compile(r"(\w+)(\.\.\.)? (=?)(\w+)(?: = (.+))?")
_PLACEHOLDER = re.compile(r"('(?:[^']|'')*')(::)?|\{(\w+)\}")
_NUMBERS = rf"{INTEGERS}|DECIMAL.*|FLOAT|DOUBLE"
_TIMESTAMPS = r"TIMESTAMP(?:_\w+)?"
_MAX_REPEATED_CHARS, _CACHED_TEMPLATES = 600, 512


@dataclass(frozen=True, slots=True)
class _Kind:
    """A parameter of this kind takes the types in `exact`, and casts those in `implicit` and untyped ones to `type`."""

    type: str
    exact: str
    implicit: str = ""


_KINDS = {
    "any": _Kind("", ".*"),
    "array": _Kind("", r".*\]"),
    "bool": _Kind("BOOLEAN", "BOOLEAN"),
    "bytea": _Kind("bytea", "BLOB"),
    "char": _Kind("", "CHAR"),
    "date": _Kind("DATE", "DATE"),
    "float": _Kind("DOUBLE", "DOUBLE|FLOAT", _NUMBERS),
    "int": _Kind("INTEGER", "INTEGER|SMALLINT", _NUMBERS),
    "interval": _Kind("INTERVAL", "INTERVAL"),
    "json": _Kind("JSON", "JSON", ".*"),
    "number": _Kind("numeric", _NUMBERS),
    "numeric": _Kind("numeric", rf"DECIMAL.*|{INTEGERS}"),
    "output": _Kind("", ".*"),
    "regex": _Kind("", "VARCHAR"),
    "text": _Kind("", "VARCHAR|CHAR", "ENUM.*|JSON"),
    "time": _Kind("TIME", "TIME"),
    "timestamp": _Kind("TIMESTAMP", _TIMESTAMPS),
    "timestamptz": _Kind(TIMESTAMPTZ, f"{TIMESTAMPTZ}|TIMESTAMPTZ_NS", f"DATE|{_TIMESTAMPS}"),
    "timetz": _Kind(TIMETZ, TIMETZ),
    "zone": _Kind("", "VARCHAR"),
}
"""An `output` is a value of any type as the text that a client would get. A `regex` and a `zone` are converted."""


class Scope(Enum):
    """The scope of a row says where it applies."""

    CORRECTED = auto()
    """In PostgreSQL's dialect, if the types of the arguments are known. Elsewhere DuckDB's own function stays."""
    ADDED = auto()
    """In PostgreSQL's dialect, also in macros and indexes."""
    SHARED = auto()
    """Also for clients of PostgreSQL's protocol that use DuckDB's dialect."""


@dataclass(frozen=True, slots=True)
class _Parameter:
    """This is one parameter of a signature. `default` is an SQL literal."""

    name: str
    is_variadic: bool
    is_exact: bool
    kind: str
    default: str | None

    def accepts(self, operand: Operand, scope: Scope) -> bool:
        """Return whether an argument has a type that this parameter takes. A type that is not probed yet may."""
        if operand.type is None:
            return True
        if operand.type == UNKNOWN:
            return not self.is_exact and scope is not Scope.CORRECTED
        if operand.is_untyped:
            return not self.is_exact
        kind = _KINDS[self.kind]
        types = kind.exact if self.is_exact else f"{kind.exact}|{kind.implicit}"
        return re.fullmatch(types, "CHAR" if operand.family is Family.CHAR else operand.type) is not None

    def converted(self, call: Call, operand: Operand) -> Operand:
        """Return an argument with the implicit cast that it needs."""
        kind = _KINDS[self.kind]
        if self.kind == "zone":
            return as_zone(call, operand, is_posix=False)
        if self.kind == "regex":
            return as_regex(operand)
        if self.kind in ("output", "text", "char"):
            is_open = operand.type == UNTYPED and operand.literal is None
            return operand.cast("VARCHAR") if is_open else as_output(call, operand)
        is_kept = operand.type == UNKNOWN or (
            not operand.is_untyped and re.fullmatch(kind.exact, operand.type or "")
        )
        return operand if is_kept or not kind.type else operand.cast(kind.type)


@dataclass(frozen=True)
class Function:
    """A `Function` is one row of a table. `-> rows of TYPE` in its signature means that the template gives a list."""

    signature: str
    template: Template
    scope: Scope

    @property
    def name(self) -> str:
        """Return the function's name."""
        return self.signature.partition("(")[0]

    @cached_property
    def _parts(self) -> tuple[list[_Parameter], bool, str | None, str]:
        """Return the parameters, whether the result is a set, its type, and the name of its column if it has one."""
        _, listed, is_set, kind, column = (
            found.groups() if (found := _SIGNATURE.fullmatch(self.signature)) else ()
        )
        parameters = [
            _Parameter(part[1], bool(part[2]), bool(part[3]), part[4], part[5])
            for text in listed.split(", ")
            if (part := _PARAMETER.fullmatch(text))
        ]
        return parameters, bool(is_set), None if kind == "any" else kind, column or ""

    def accepts(self, call: Call) -> bool:
        """Return whether a call has arguments of this signature, as far as their types are known."""
        return (call.is_postgresql or self.scope is Scope.SHARED) and self._bound(call) is not None

    def translate(self, call: Call) -> Operand | None:
        """Return the translation of an accepted call, or None to leave it to a later row or to DuckDB.

        That includes what a table's definition cannot hold: a lambda, which also binds volatile arguments. Raises
        errors.Error for an invalid constant.
        """
        bound = self._bound(call) or {}
        arguments = {name: parameter.converted(call, operand) for name, (parameter, operand) in bound.items()}
        template = self.template if isinstance(self.template, str) else self.template(call, arguments)
        if template is None:
            return None
        sql = filled(call, template, arguments)
        if sql is None:
            return None
        _, is_set, kind, column = self._parts
        if call.clause in ("FROM", "JOIN") and not template.startswith(f"{self.name}("):
            return Operand(_as_relation(call, sql if is_set else f"[{sql}]", self.name, column))
        if kind in ("json", "jsonb"):
            return Operand(f"unnest({sql})" if is_set else sql, "JSON", kind)
        return Operand(f"unnest({sql})" if is_set else sql, kind)

    def _bound(self, call: Call) -> dict[str, tuple[_Parameter, Operand]] | None:
        """Match a call's arguments with the parameters by position and name, or return None if they do not fit."""
        parameters = self._parts[0]
        bound: dict[str, tuple[_Parameter, Operand]] = {}
        for at, (name, operand) in enumerate(
            zip(call.names or [""] * len(call.operands), call.operands, strict=True)
        ):
            if not name and parameters and parameters[-1].is_variadic and at >= len(parameters) - 1:
                bound[f"{parameters[-1].name}{at - len(parameters) + 2}"] = parameters[-1], operand
                continue
            found = [one for one in parameters if one.name == name] if name else parameters[at : at + 1]
            if not found or found[0].name in bound:
                return None
            bound[found[0].name] = found[0], operand
        if not all(parameter.accepts(operand, self.scope) for parameter, operand in bound.values()):
            return None
        for parameter in (one for one in parameters if one.name not in bound and not one.is_variadic):
            if parameter.default is None:
                return None
            bound[parameter.name] = parameter, _constant(parameter.default)
        return bound


def corrected(signature: str, template: Template) -> Function:
    """Return the row for a function that DuckDB has, with another answer for some arguments."""
    return Function(signature, template, Scope.CORRECTED)


def added(signature: str, template: Template) -> Function:
    """Return the row for a function that DuckDB lacks, or that means something else there."""
    return Function(signature, template, Scope.ADDED)


def shared(signature: str, template: Template) -> Function:
    """Return the row for a function that clients of PostgreSQL's protocol have in either dialect."""
    return Function(signature, template, Scope.SHARED)


def filled(call: Call, template: str, arguments: Arguments) -> str | None:
    """Return a template with its arguments, or None if it would need a lambda in a table's definition."""
    template = _without_if(template)
    mentions = [found[3] for found in _PLACEHOLDER.finditer(template) if found[3]]
    names = list(dict.fromkeys(mentions))

    def write(*texts: str) -> str:
        values = dict(zip(names, texts, strict=True))
        return _PLACEHOLDER.sub(lambda found: values[found[3]] if found[3] else _protected(found), template)

    has_lambda = "lambda" in template
    if call.is_stored and (
        has_lambda or any(arguments[name].is_volatile and mentions.count(name) > 1 for name in names)
    ):
        return None
    operands = [arguments[name] for name in names]
    if not has_lambda and all(_may_inline(arguments[name], mentions.count(name)) for name in names):
        operands = [replace(operand, is_simple=True) for operand in operands]
    sql = call.let(operands, write)
    lexemes = significant(sql)
    is_call = (
        lexemes[2].text == "(" and lexemes[1].upper and matching_parenthesis(lexemes, 2) == len(lexemes) - 2
    )
    return sql[1:-1] if is_call else sql


@lru_cache(maxsize=_CACHED_TEMPLATES)
def _without_if(template: str) -> str:
    """Spell each `if(a, b, c)` as CASE. The planner does not split a query whose syntax tree sqlglot would change."""
    lexemes, edits = significant(template), list[Edit]()
    for at in (at for at, lexeme in enumerate(lexemes) if lexeme.text == "if"):
        end = closing(lexemes, at + 1)
        parts = zip((*commas(lexemes, at + 1, end), lexemes[end]), (" THEN", " ELSE", " END)"), strict=True)
        edits += [Edit(lexemes[at].start, lexemes[at + 1].end, "(CASE WHEN ")]
        edits += [Edit(lexeme.start, lexeme.end, word) for lexeme, word in parts]
    return edited(template, edits)


def _protected(found: re.Match[str]) -> str:
    """Return a string of a template in a form that no later step mistakes for bytes or an array."""
    return found[0] if found[2] else string(found[1][1:-1].replace("''", "'"))


def _may_inline(operand: Operand, mentions: int) -> bool:
    """Return whether an argument can stand in the template itself. Binding it in a lambda is far slower.

    A volatile one is bound even for one mention, which DuckDB may repeat, as in a macro or `CASE x WHEN`.
    """
    return not operand.is_volatile and (mentions - 1) * len(operand.sql) <= _MAX_REPEATED_CHARS


def _constant(sql: str) -> Operand:
    """Return the operand for a parameter's default."""
    if sql.startswith("'"):
        return Operand(sql, UNTYPED, literal=sql[1:-1], is_simple=True)
    is_number = sql.isdecimal()
    return Operand(
        sql, "INTEGER" if is_number else UNTYPED, literal=sql if is_number else None, is_simple=True
    )


def _as_relation(call: Call, values: str, function: str, column: str) -> str:
    """Return a FROM item with a row for each element of a list, and PostgreSQL's names for it and its column."""
    if not call.place.alias:
        return f"unnest({values})" + (
            "" if call.place.has_ordinality else f" AS {function}({column or function})"
        )
    if call.place.has_ordinality or not column or not call.place.is_mentioned(column):
        return f"unnest({values})"
    # The alias alone also stands for the value.
    alias = (
        f", {column} AS {quote_identifier(call.place.alias)}"
        if call.place.is_mentioned(call.place.alias)
        else ""
    )
    return f"(SELECT unnest({values}) AS {column}{alias})"


def integer_of(operand: Operand) -> int | None:
    """Return the value of an integer literal, or None for any other argument."""
    return int(operand.literal) if operand.literal and re.fullmatch(r"-?\d{1,9}", operand.literal) else None


def variadic(arguments: Arguments, name: str) -> list[str]:
    """Return the placeholders of the arguments that a variadic parameter has taken."""
    return [f"{{{key}}}" for key in arguments if re.fullmatch(rf"{name}\d+", key)]
