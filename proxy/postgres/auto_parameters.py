"""A repeated simple query is run as a prepared statement, whose parameters are the literals that have varied.

Translating a query from PostgreSQL's dialect takes longer than running it for one tenant, and many clients put their
values into the text. Only a literal that a WHERE clause compares with a column becomes a parameter, since it means the
same there. The client gets the same rows, and monitoring shows its own text. An error has no position in that text.

Any doubt leaves a query to the ordinary path, as does an open transaction, which a failed attempt could abort.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Any, NamedTuple

from duckraft.engine.cache import BoundedCache
from duckraft.engine.errors import Error, QueryCanceledError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import (
    GENERATORS,
    Dialect,
    Kind,
    Lexeme,
    Statement,
    cte_names,
    fingerprint,
    literal_value,
    row_sources,
    significant,
)
from duckraft.engine.postgres.api import INT8, Preparer, table_named

from .messages import Bind
from .prepared_statements import Prepared, decode_parameters
from .state import ClientState

_MAX_SHAPES = 128
_MAX_DIGITS = 18
_COMPARISONS = frozenset({"=", "<>", "!=", "<", "<=", ">", ">="})
_AFTER_CONDITION = frozenset({")", ";", "AND", "OR", "GROUP", "ORDER", "LIMIT", "HAVING", "UNION"})
_CLAUSES = frozenset({"SELECT", "FROM", "WHERE", "GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT"})
_CASTS = frozenset({"DATE", "TIMESTAMP", "TIMESTAMPTZ", "UUID"})
"""Drivers add one of these casts to the strings that they make of such values."""


class Parameterized(NamedTuple):
    """A query runs as `statement` with `values`. `template` caches the description of its rows."""

    statement: Prepared
    values: list[Any] | None
    template: Prepared


@dataclass(frozen=True, slots=True)
class _Shape:
    """A `_Shape` has the `literals` of a query that has succeeded, of which those at `varied` are parameters.

    `template` is None before the query is repeated, and if it cannot be prepared with these parameters.
    """

    literals: Sequence[str]
    varied: Sequence[int] | None = None
    template: Prepared | None = None


class AutoParameters:
    """`AutoParameters` belong to one client. Shapes are those of `engine/parser/fingerprint.py`."""

    def __init__(self, state: ClientState, preparer: Preparer[Prepared]) -> None:
        self._state = state
        self._preparer = preparer
        self._shapes: BoundedCache[str, _Shape] = BoundedCache(_MAX_SHAPES)

    def note_success(self, prepared: Prepared) -> None:
        """Remember a query that has run on the ordinary path."""
        if prepared.query and self._applies and (found := fingerprint(prepared.source)):
            shape, literals = found
            if shape not in self._shapes:
                never = None if self._reads_only_tables(prepared) else range(len(literals))
                self._shapes[shape] = _Shape(literals, never)

    def find(self, sql: str) -> Parameterized | None:
        """Return a query as a prepared statement, or None if it needs the ordinary path. Raises QueryCanceledError."""
        if not (self._shapes and self._applies and (found := fingerprint(sql))):
            return None
        shape, literals = found
        if (known := self._shapes.get(shape)) is None:
            return None
        varied = {at for at, literal in enumerate(literals) if literal != known.literals[at]}
        try:
            if known.varied is None or not varied.issubset(known.varied):
                known = self._shapes[shape] = _Shape(known.literals, sorted(varied.union(known.varied or ())))
                known = self._shapes[shape] = replace(known, template=self._template(sql, known))
            if known.template is None:
                return None
            if self._preparer.revalidate(known.template) is not known.template:
                del self._shapes[shape]
                return None
            return self._bound(sql, known.template, [literals[at] for at in known.varied or ()])
        except QueryCanceledError:
            raise
        except Error:
            return None

    @property
    def _applies(self) -> bool:
        """Return whether the session's next query would be translated, and run outside a transaction."""
        dialect = self._state.session.context.settings.dialect
        return dialect is Dialect.POSTGRESQL and not self._state.in_transaction

    def _reads_only_tables(self, prepared: Prepared) -> bool:
        """Return whether a query's translation cannot depend on anything outside the catalog, such as a file."""
        context, sources = self._state.session.context, row_sources(Statement(prepared.sql).reader)
        others = {*GENERATORS, *cte_names(prepared.sql)}
        are_tables = [
            table_named(context, name) is not None for name in sources if name[1:] or name[0] not in others
        ]
        return bool(are_tables) and all(are_tables)

    def _template(self, sql: str, shape: _Shape) -> Prepared | None:
        """Prepare a query with parameters for its varied literals, or return None if one of them cannot be."""
        lexemes, varied = significant(sql), shape.varied or ()
        places = [at for at, lexeme in enumerate(lexemes) if lexeme.kind in (Kind.STRING, Kind.NUMBER)]
        if len(places) != len(shape.literals) or not all(_is_compared(lexemes, places[at]) for at in varied):
            return None
        chosen = [lexemes[places[at]] for at in varied]
        for number, lexeme in reversed(list(enumerate(chosen, 1))):
            sql = f"{sql[: lexeme.start]} ${number} {sql[lexeme.end :]}"
        template = self._preparer.prepare(sql, [INT8 if one.kind is Kind.NUMBER else 0 for one in chosen])
        return template if template.is_value_independent and len(template.types) == len(chosen) else None

    def _bound(self, sql: str, template: Prepared, literals: Sequence[str]) -> Parameterized | None:
        """Give a template the values of some literals, or return None if a number is no bigint."""
        if not all(one[0] == "'" or (one.isdigit() and len(one) <= _MAX_DIGITS) for one in literals):
            return None
        bind = Bind("", "", (), tuple(str(literal_value(one)).encode() for one in literals), ())
        statement = replace(template, sql=sql, described=None, has_positions=False)
        return Parameterized(statement, decode_parameters(self._state, template, bind) or None, template)


def _is_compared(lexemes: Sequence[Lexeme], at: int) -> bool:
    """Return whether a literal is a whole operand in a comparison of a column in a WHERE clause."""
    words = [*(lexeme.upper or lexeme.text for lexeme in lexemes), ";", ";", ";"]
    clauses = _clauses_around(words, at)
    # GROUP BY and ORDER BY repeat expressions, whose copies would differ in the numbers of their parameters.
    if clauses[-1] != "WHERE" or "GROUP" in clauses or "ORDER" in clauses:
        return False
    first, end = at, _after_literal(lexemes, words, at)
    while words[first - 1] == "," and (first := _literal_before(lexemes, words, first - 1)):
        pass
    if words[first - 2 : first] == ["IN", "("]:
        operator, is_whole = first - 2 - (words[first - 3] == "NOT"), words[end] in (",", ")")
    else:
        lower = _literal_before(lexemes, words, at - 1) if words[at - 1] == "AND" else 0
        operator = lower - 1 if lower and words[lower - 1] == "BETWEEN" else at - 1
        is_whole = words[end] in _AFTER_CONDITION and words[operator] in (*_COMPARISONS, "BETWEEN")
    return is_whole and lexemes[operator - 1].kind in (Kind.WORD, Kind.QUOTED)


def _clauses_around(words: Sequence[str], at: int) -> list[str]:
    """Return the first word of the clause at each level of parentheses around a position, from the outermost."""
    clauses = [""]
    for before, word in pairwise(["", *words[:at]]):
        if word == "(":
            clauses.append(clauses[-1])
        elif word == ")" and clauses[1:]:
            clauses.pop()
        elif word in _CLAUSES and before not in (".", "DISTINCT"):
            clauses[-1] = word
    return clauses


def _after_literal(lexemes: Sequence[Lexeme], words: Sequence[str], at: int) -> int:
    """Return the position after a literal and any cast by a driver."""
    is_cast = lexemes[at].kind is Kind.STRING and words[at + 1] == "::" and words[at + 2] in _CASTS
    return at + 3 if is_cast else at + 1


def _literal_before(lexemes: Sequence[Lexeme], words: Sequence[str], end: int) -> int:
    """Return the position of the literal that ends at another one, with any cast by a driver, or 0 if none does."""
    starts = (at for at in (end - 1, end - 3) if at > 0 and lexemes[at].kind in (Kind.STRING, Kind.NUMBER))
    return next((at for at in starts if _after_literal(lexemes, words, at) == end), 0)
