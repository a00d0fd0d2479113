"""A role's policies are combined into conditions, as in PostgreSQL, and supplied with their session values.

Session values become parameters, so that all tenants share one text and one plan. In `tenant = f(session value)` the
whole right side does, which lets the planner route and prune by it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import count
from uuid import UUID

from ..access.policies import RowSecurity
from ..access.roles import NO_USER
from ..adapter import duck
from ..cache import BoundedCache
from ..errors import ProgrammingError
from ..gateway.gateway import Gateway
from ..lazy import dataclass, regex
from ..parser.conjuncts import conjuncts, unwrapped
from ..parser.edits import with_parameters_replaced
from ..parser.lexer import Kind
from ..parser.policies import ALL
from ..parser.reader import Reader
from ..parser.session_functions import CURRENT_USER, SESSION_USER, SessionValue, with_session_values
from ..types import fold, quote_string

PREFIX = "duckraft_session_"
"""The names of the parameters begin with this."""

_CACHED_VALUES = 50_000
_PURE_WORDS = frozenset({"AS", "NULL", "CASE", "WHEN", "THEN", "ELSE", "END"})
_TEXT_CHECKS = frozenset({"TRANSLATE", "REGEXP_FULL_MATCH", "REGEXP_MATCHES", "REGEXP_REPLACE"})
"""The `postgresql` dialect passes a text through these functions before it casts it."""
_PURE_FUNCTIONS = _TEXT_CHECKS | {"CAST", "TRY_CAST", "NULLIF", "COALESCE", "LOWER", "UPPER", "TRIM"}
_PURE_SYMBOLS = frozenset({"(", ")", ",", "::", "||", "->", "->>"})
_PLAIN_TYPES = frozenset({"SMALLINT", "INTEGER", "BIGINT", "VARCHAR", "UUID"})
_TYPE_WORDS = _PLAIN_TYPES | {"INT", "INT2", "INT4", "INT8", "TEXT", "JSON"}
_VALUE, _INTEGER = r"CAST\(\$\w+ AS VARCHAR\)", "(?:INT|INT4|INT8|INTEGER|BIGINT)"
_TEXT = rf"\s*(?:{_VALUE}|translate\({_VALUE}, '[a-z._]+', '\?+'\))\s*"
_INTEGER_CAST = regex(rf"(?i){_TEXT}\s*::\s*{_INTEGER}|CAST\({_TEXT} AS {_INTEGER}\)")
_SHORT_INTEGER = regex(r"-?[0-9]{1,9}")

Value = str | int | UUID | None


@dataclass(frozen=True, slots=True)
class Condition:
    """A row must satisfy this condition. `policy` names the restrictive policy that it comes from, if any."""

    sql: str
    policy: str = ""
    equality: tuple[str, str] | None = None
    """If the condition only compares a column to a parameter, these are their names."""


def applicable_conditions(
    security: RowSecurity, roles: frozenset[str], command: str, *, is_new: bool
) -> list[Condition]:
    """Return the USING or WITH CHECK conditions of the policies that apply to these roles and this command.

    Permissive policies are joined by OR, and without one no row passes.
    """
    found = [
        (policy, sql)
        for policy in security.policies
        if policy.command in (ALL, command)
        and not roles.isdisjoint(policy.roles)
        and (sql := (is_new and policy.check) or policy.using)
    ]
    permissive = [sql for policy, sql in found if policy.is_permissive]
    if not permissive:
        return [Condition("false")]
    restrictive = [Condition(sql, policy.name) for policy, sql in found if not policy.is_permissive]
    if any(fold(sql) == "true" for sql in permissive):
        return restrictive
    return [Condition(" OR ".join(f"({sql})" for sql in permissive)), *restrictive]


def all_of(conditions: Iterable[Condition]) -> str:
    """Return the conjunction of conditions as SQL."""
    parts = (condition.sql if condition.equality else f"({condition.sql})" for condition in conditions)
    return " AND ".join(dict.fromkeys(parts)) or "true"


def literal(value: Value) -> str:
    """Return an integer, string, UUID or None as an SQL literal."""
    if value is None or isinstance(value, int):
        return "NULL" if value is None else f"({value})"
    return quote_string(value) if isinstance(value, str) else f"CAST('{value}' AS UUID)"


@dataclass(frozen=True, slots=True)
class _Computed:
    """This expression depends only on the session parameters in `inputs`."""

    sql: str
    inputs: tuple[str, ...]
    is_integer_cast: bool


class SessionParameters:
    """This class names the parameters of a database's policies and computes their values. It is thread-safe."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._numbers = count()
        self._names: dict[SessionValue | _Computed, str] = {}
        self._sources: dict[str, SessionValue | _Computed] = {}
        self._values: BoundedCache[tuple[Value, ...], tuple[Value]] = BoundedCache(_CACHED_VALUES)

    def parameterized(self, stored: Condition) -> list[Condition]:
        """Split a policy's condition at AND, with parameters for the settings and user names that it reads.

        Raises errors.Error.
        """
        sql = with_session_values(stored.sql, lambda value, _: f"CAST(${self._name(value)} AS VARCHAR)")
        return [
            self._equality(conjunct, stored.policy) or Condition(conjunct, stored.policy)
            for conjunct in conjuncts(sql)
        ]

    def value(self, name: str, setting: Callable[[str], str | None]) -> Value:
        """Compute a policy's parameter, such as a tenant id, from the session's settings. Raises errors.Error."""
        source = self._sources.get(name)
        if source is None:
            raise ProgrammingError(f"there is no parameter ${name}", sqlstate="42P02")
        if isinstance(source, SessionValue):
            return _read(source, setting(source.name))
        inputs = {input_name: self.value(input_name, setting) for input_name in source.inputs}
        if source.is_integer_cast and _SHORT_INTEGER.fullmatch(text := str(inputs[source.inputs[0]])):
            return int(text)  # A query for each new tenant would cost as much as its dashboard.
        if (known := self._values.get(key := (name, *inputs.values()))) is None:
            known = self._values[key] = (self._evaluate(source.sql, inputs),)
        return known[0]

    def _name(self, source: SessionValue | _Computed) -> str:
        """Return the parameter name for a session value or an expression of such values, assigning one if it is new."""
        name = self._names.setdefault(source, f"{PREFIX}{next(self._numbers)}")
        self._sources[name] = source
        return name

    def _equality(self, sql: str, policy: str) -> Condition | None:
        """Rewrite `column = f(session values)` to compare with one parameter, or return None for any other form."""
        reader = Reader(sql)
        signs = [
            lexeme
            for lexeme, depth in zip(reader.lexemes, reader.depths, strict=True)
            if (lexeme.text, depth) == ("=", 0)
        ]
        if len(signs) != 1:
            return None
        sides = unwrapped(sql[: signs[0].start]), unwrapped(sql[signs[0].end :])
        for column, other in (sides, sides[::-1]):
            name = Reader(column)
            if name.end == 1 and (names := name.names(0, 1)) and (computed := self._computed(other)):
                parameter = self._name(computed)
                return Condition(f"{column} = ${parameter}", policy, (fold(names[0]), parameter))
        return None

    def _computed(self, sql: str) -> _Computed | None:
        """Describe a policy's expression as one that can be computed in advance, or return None if it cannot.

        It may use only the session's settings and pure functions, and Python must be able to represent its result.
        """
        reader = Reader(sql)
        for at, lexeme in enumerate(reader.lexemes):
            is_type = lexeme.upper in _TYPE_WORDS and (
                reader.word(at - 1) == "AS" or reader.symbol(at - 1) == "::"
            )
            is_pure = lexeme.upper in _PURE_WORDS or (
                lexeme.upper in _PURE_FUNCTIONS and reader.symbol(at + 1) == "("
            )
            is_value = lexeme.kind in (Kind.STRING, Kind.NUMBER, Kind.PARAMETER)
            if not (is_type or is_pure or is_value or lexeme.text in _PURE_SYMBOLS):
                return None
        inputs = tuple(lexeme.text[1:] for lexeme in reader.lexemes if lexeme.kind is Kind.PARAMETER)
        is_plain = (
            inputs and self._evaluate(f"system.main.typeof({sql})", dict.fromkeys(inputs)) in _PLAIN_TYPES
        )
        return _Computed(sql, inputs, bool(_INTEGER_CAST.fullmatch(sql))) if is_plain else None

    def _evaluate(self, sql: str, inputs: dict[str, Value]) -> Value:
        """Evaluate an expression in DuckDB, with the values of `inputs` in place of its parameters."""
        query = f"SELECT {with_parameters_replaced(sql, lambda name: literal(inputs[name]))}"
        with self._gateway.internal_connection() as connection:
            value: Value = duck.rows(connection, query)[0][0]
        return value


def _read(source: SessionValue, value: str | None) -> str | None:
    """Return a setting's value as a policy sees it. Raises ProgrammingError if it is required but not set."""
    if value is None and source.is_required:
        raise ProgrammingError(
            f'unrecognized configuration parameter "{source.name}"',
            sqlstate="42704",
            hint=f"A row-level security policy reads it. Run SET {source.name} = '…' first.",
        )
    return NO_USER if value is None and source.name in (CURRENT_USER, SESSION_USER) else value
