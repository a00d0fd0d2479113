"""The *target types* of a statement's strings and parameters are the types to which they are cast.

A cast, a column's definition or the columns of an INSERT give them directly. For all other places, DuckDB
binds the statement once. `literals.py` and `parameters.py` cache the answers, and convert the texts.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from itertools import count
from operator import attrgetter

from ....commands.describe import bound_plans, infer_parameter_types
from ....commands.prepared_statements import executed_by
from ....errors import Error, NotSupportedError, ProgrammingError, QueryCanceledError
from ....executor.context import Context
from ....parser.brackets import arguments, outermost
from ....parser.classify import classify
from ....parser.declared_types import typed_columns
from ....parser.edits import Edit, edited, text_at
from ....parser.lexer import Kind, Lexeme, significant
from ....parser.value_rows import insert_head
from ....types import fold, quote_string
from ...values.casts import type_named
from ...values.inputs import TIMESTAMPTZ, is_plain
from ...values.intervals import UNITS
from ..operands import end_of_type
from ..operators.operand_types import Names, as_query, probe, run_type_probe
from ..operators.parser import COMPARISONS, Expressions
from ..operators.rewriter import KINDS_WITH_EXPRESSIONS
from .assignments import selected_values
from .plan_casts import TEXT, constant_types
from .tables import altered_type, column_types, writable_columns

_BEFORE_PARENTHESES = frozenset({"SELECT", "WHERE", "AND", "OR", "WHEN", "THEN", "ELSE", "DEFAULT"})
_TEMPORAL_WORDS = frozenset({"DATE", "TIMESTAMP", "TIMESTAMPTZ", "INTERVAL", "NOW"})
_MAX_TYPE_LEXEMES = 7
"""The longest type is `timestamp(3) without time zone`."""


class TargetTypes:
    """This class finds target types in one statement, by lexeme index.

    `translate` finishes the statement's translation, and `types` has the known types of parameters by name.
    """

    def __init__(
        self, context: Context, sql: str, translate: Callable[[str], str], types: Mapping[str, str]
    ) -> None:
        self._context, self._sql, self._translate, self._types = context, sql, translate, types
        self.lexemes = significant(sql)

    def evident(self, wanted: Collection[int]) -> dict[int, frozenset[str]]:
        """Return the target types that can be found without binding the statement."""
        verb = self.lexemes[0].upper
        found = dict(
            self._inserted() if verb == "INSERT" else self._defaults() if verb in ("CREATE", "ALTER") else ()
        )
        found.update(self._series_arguments())
        kinds = {at: found.get(at) or self._cast(at) for at in wanted}
        if verb != "SELECT" and not all(kinds.values()):
            selected = dict(selected_values(self._context, self._sql))
            kinds = {at: kind or selected.get(self.lexemes[at].start) for at, kind in kinds.items()}
        return {at: frozenset({kind}) for at, kind in kinds.items() if kind}

    def bound(self, wanted: Collection[int]) -> dict[int, frozenset[str]]:
        """Return the target types that DuckDB's binder chooses, or nothing if it rejects the statement."""
        if not wanted or classify(self._sql).kind not in KINDS_WITH_EXPRESSIONS:
            return {}
        if self._context.session.prepared and (prepared := executed_by(self._context, self._sql)):
            return self._executed(prepared.sql, wanted)
        self._context.nodes.catch_up()
        if "pg_" in self._sql and Names(self._context, Expressions(self._sql)).reads_only_pg_catalog:
            return dict.fromkeys(wanted, frozenset())
        texts = {at: self.lexemes[at].string or "" for at in wanted}
        counts = Counter(lexeme.string for lexeme in self.lexemes)
        # The plan identifies a constant only by its text. Equal ones are made distinct, unless DuckDB needs their
        # values, or needs them to be equal, as in GROUP BY.
        distinct = {at: text if counts[text] == 1 else _marker(at) for at, text in texts.items()}
        found = self._bind(distinct)
        if len(found) < len(texts) and distinct != texts:
            found = self._bind(texts) | found
        return found | self._compared(texts.keys() - found.keys())

    def of_parameters(self, names: Collection[str]) -> dict[str, frozenset[str]]:
        """Return the target types of parameters that are given as text, by name. Unknown ones are omitted."""
        places = {
            at: lexeme.text[1:]
            for at, lexeme in enumerate(self.lexemes)
            if lexeme.kind is Kind.PARAMETER and lexeme.text[1:] in names
        }
        found = {at: kinds for at, kinds in self.evident(places).items() if kinds != {f"{TEXT}[]"}}
        if others := places.keys() - found.keys():
            markers = {name: _marker(at) for at, name in places.items()}
            found |= self._bind({at: markers[places[at]] for at in others}) or (
                self._inferred(others) | self._compared(others)
            )
        result: dict[str, frozenset[str]] = {}
        for at, kinds in found.items():
            result[places[at]] = kinds.union(result.get(places[at], ()))
        return result

    def is_quantified(self, at: int) -> bool:
        """Return whether a lexeme is the argument of ANY or ALL."""
        around = "".join(text_at(self.lexemes, index).upper() for index in (at - 2, at - 1, at + 1))
        return around in ("ANY()", "ALL()")

    def _bind(self, texts: Mapping[int, str]) -> dict[int, frozenset[str]]:
        """Bind the statement with these strings in place of some lexemes, and NULL for the other parameters."""
        edits: list[Edit] = []
        numbers = count(1)
        arrays = {at for at in texts if self.is_quantified(at)}
        for at, lexeme in enumerate(self.lexemes):
            name = str(next(numbers)) if lexeme.text == "?" else lexeme.text[1:]
            kind = self._types.get(name, "") if lexeme.kind is Kind.PARAMETER else None
            if at in arrays:  # As a scalar, it gets the type of the elements.
                edits.append(Edit(self.lexemes[at - 2].start, lexeme.end, f"('{_marker(at)}'"))
            elif at in texts:
                edits.append(Edit(lexeme.start, lexeme.end, quote_string(texts[at])))
            elif kind in ("", TEXT) and "||" in (
                text_at(self.lexemes, at - 1),
                text_at(self.lexemes, at + 1),
            ):
                edits.append(Edit(lexeme.start, lexeme.end, "''"))  # A NULL would erase the concatenation.
            elif kind is not None:
                edits.append(
                    Edit(
                        lexeme.start, lexeme.end, f"CAST(NULL AS {kind})" if kind and kind != TEXT else "NULL"
                    )
                )
        try:
            query = self._context.frontend.to_bind(self._translate(as_query(edited(self._sql, edits))))
            plans = list(bound_plans(self._context, query))
            found = constant_types([plan for plan in plans if plan is not None])
        except QueryCanceledError:
            raise
        except Error:
            return {}  # Running the statement reports the error.
        except RecursionError:
            return {}  # The plan is nested too deeply to read.
        result = {
            at: frozenset(f"{kind}[]" for kind in found[_marker(at)])
            if at in arrays
            else frozenset(found[text])
            for at, text in texts.items()
        }
        return {at: kinds for at, kinds in result.items() if kinds or None not in plans}

    def _compared(self, wanted: Collection[int]) -> dict[int, frozenset[str]]:
        """Return the types of what these lexemes are compared with.

        This needs no plan, which DuckDB cannot export for a query of a CSV file or a data frame.
        """
        if not wanted:
            return {}
        expressions, places = Expressions(self._sql), {self.lexemes[at].start: at for at in wanted}
        found: dict[int, frozenset[str]] = {}
        for node in (node for node in expressions.nodes if node.operator in (*COMPARISONS, "BETWEEN", "IN")):
            starts = {
                expressions.span(value)[0] for value in node.operands if value.operator == "VALUE"
            } & places.keys()
            other = next((operand for operand in node.operands if operand.operator != "VALUE"), None)
            if starts and other is not None:
                start, end = expressions.span(other)
                sql = edited(self._sql, [Edit(start, end, probe([(0, self._sql[start:end])]))])
                kinds = run_type_probe(self._context, sql, self._translate)[0]
                if not kinds:
                    break
                found.update((places[start], frozenset(kinds.values())) for start in starts)
        return found

    def _inferred(self, wanted: Collection[int]) -> dict[int, frozenset[str]]:
        """Return the types of parameters in a statement that DuckDB does not bind with strings in their place."""
        numbers = {lexeme.text: at for at, lexeme in enumerate(self.lexemes) if lexeme.kind is Kind.PARAMETER}
        edits = (
            Edit(lexeme.start, lexeme.end, f"${numbers[lexeme.text]}")
            for lexeme in self.lexemes
            if lexeme.text in numbers
        )
        inferred: dict[int, str] = {}
        with suppress(NotSupportedError, ProgrammingError):  # Running the statement reports the error.
            inferred = infer_parameter_types(
                self._context, self._context.frontend.to_bind(edited(self._sql, edits))
            )
        return {
            at: frozenset({inferred.get(numbers[self.lexemes[at].text], TEXT)}) for at in wanted if inferred
        }

    def _executed(self, prepared: str, wanted: Collection[int]) -> dict[int, frozenset[str]]:
        """Return the target types of an EXECUTE's arguments, which are those of the prepared parameters."""
        opening = 2 + next(at for at, lexeme in enumerate(self.lexemes) if lexeme.upper == "EXECUTE")
        spans = enumerate(arguments(self.lexemes, opening), start=1)
        places = {
            str(number): first for number, (first, end) in spans if first in wanted and end == first + 1
        }
        found = TargetTypes(self._context, prepared, str, {}).of_parameters(places)
        return {places[name]: kinds for name, kinds in found.items()}

    def _cast(self, at: int) -> str | None:
        """Return the type that a cast or a type name gives to a lexeme, which may be an element of an array."""
        lexemes, first, end, is_element = self.lexemes, at, at + 1, False
        while True:
            before, after = text_at(lexemes, first - 1), text_at(lexemes, end).upper()
            if after == "::" or (after == "AS" and before == "(" and lexemes[first - 2].upper == "CAST"):
                kind = self._type_at(end + 1, lexemes[at])
                return kind and (kind.partition("[")[0] if is_element else kind)
            if (before, after) == ("(", ")") and self._begins_operand(first - 1):
                first, end = first - 1, end + 1
            elif before in ("[", ",") and after in ("]", ",") and first in self._arrays:
                (first, end), is_element = self._arrays[first], True
            else:
                return self._type_before(at)

    @cached_property
    def _arrays(self) -> dict[int, tuple[int, int]]:
        """Map the first lexeme of each element of an array constructor to the constructor's span."""
        found = {}
        for at, lexeme in enumerate(self.lexemes):
            if lexeme.text == "[" and (
                (has_word := self.lexemes[at - 1].upper == "ARRAY") or self._begins_operand(at)
            ):
                elements = arguments(self.lexemes, at)
                found.update({first: (at - has_word, elements[-1][1] + 1) for first, _ in elements})
        return found

    def _begins_operand(self, at: int) -> bool:
        """Return whether a bracket is certain not to belong to a call or a subscript."""
        before = self.lexemes[at - 1]
        return (before.kind is Kind.SYMBOL and before.text not in ")]") or before.upper in _BEFORE_PARENTHESES

    def type_start(self, at: int) -> int | None:
        """Return where the type of a literal such as `date '2026-01-01'` begins, or None for other literals."""
        if self.lexemes[at - 1].kind is not Kind.WORD and self.lexemes[at - 1].text != ")":
            return None
        starts = range(max(at - _MAX_TYPE_LEXEMES, 0), at)
        return next(
            (
                start
                for start in starts
                if end_of_type(self.lexemes, start) == at and self._type_at(start, self.lexemes[at])
            ),
            None,
        )

    def _type_before(self, at: int) -> str | None:
        """Return the type of a literal such as `date '2026-01-01'`. DuckDB reads `interval '1' day` as a number."""
        start = self.type_start(at)
        kind = None if start is None else self._type_at(start, self.lexemes[at])
        has_field = text_at(self.lexemes, at + 1).lower() in UNITS
        return (
            TEXT if kind == "INTERVAL" and has_field and is_plain(self.lexemes[at].value, "DECIMAL") else kind
        )

    def _type_at(self, start: int, value: Lexeme) -> str | None:
        """Return the built-in type that is named at `start`, as the target of `value`.

        `bytea.py` converts the literals that are cast to `bytea`, and a cast to BLOB keeps DuckDB's escapes.
        """
        words = " ".join(
            lexeme.text for lexeme in self.lexemes[start : end_of_type(self.lexemes, start)]
        ).upper()
        kind = type_named(words)
        is_bytes = kind is not None and kind.startswith("BLOB")
        return TEXT if is_bytes and (value.kind is Kind.STRING or "BYTEA" not in words) else kind

    def _inserted(self) -> Iterator[tuple[int, str]]:
        """Yield the index and column type of each value of an INSERT … VALUES that is a single lexeme."""
        offset, kinds = inserted_types(self._context, self._sql)
        lexemes = self.lexemes
        for at in outermost(lexemes, bisect_left(lexemes, offset, key=attrgetter("start"))) if kinds else ():
            if lexemes[at].text == "(":
                spans = zip(arguments(lexemes, at), kinds, strict=False)
                yield from ((first, kind) for (first, end), kind in spans if end == first + 1)
            elif lexemes[at].text not in (")", ","):
                return

    def _series_arguments(self) -> Iterator[tuple[int, str]]:
        """Yield the strings and their types in a series of timestamps, which DuckDB evaluates while it binds."""
        lexemes = self.lexemes if "generate_series" in fold(self._sql) else []
        for at in (at for at, lexeme in enumerate(lexemes[:-1]) if lexeme.upper == "GENERATE_SERIES"):
            spans = arguments(lexemes, at + 1) if lexemes[at + 1].text == "(" else []
            inner = lexemes[at : spans[-1][1]] if len(spans) == 3 else []
            if any(part.upper in _TEMPORAL_WORDS for part in inner) or any(
                end == first + 1 and not is_plain(lexemes[first].string or "0", "DECIMAL")
                for first, end in spans
            ):
                for (first, end), kind in zip(spans, (TIMESTAMPTZ, TIMESTAMPTZ, "INTERVAL"), strict=False):
                    if end == first + 1 and not is_plain(lexemes[first].value, "DECIMAL"):
                        yield first, kind

    def _defaults(self) -> Iterator[tuple[int, str | None]]:
        """Yield the index and column type of each DEFAULT in a CREATE or ALTER TABLE that is a single string."""
        lexemes = self.lexemes
        for word in (at for at, lexeme in enumerate(lexemes[:-1]) if lexeme.upper == "DEFAULT"):
            at = word + 1 + (text_at(lexemes, word + 1) + text_at(lexemes, word + 3) == "()")
            after = text_at(lexemes, 2 * at - word)
            if lexemes[at].kind is not Kind.STRING or not (after in ",);" or after.isalpha()):
                continue
            if lexemes[word - 1].upper == "SET":
                yield at, altered_type(self._context, lexemes, lexemes[word - 2].identifier)
            elif starts := [start for _, start in typed_columns(lexemes) if start < word]:
                yield at, self._type_at(starts[-1], lexemes[at])


def inserted_types(context: Context, sql: str) -> tuple[int, Sequence[str]]:
    """Return the offset of the rows of an INSERT … VALUES and their column types, or no types if they are unknown."""
    head = insert_head(sql)
    if head is None or not (columns := writable_columns(context, head[1].name)):
        return 0, ()
    return len(head[0]), column_types(columns, head[1].columns)


def _marker(at: int) -> str:
    """Return a string that stands for one lexeme. It is a number, so that LIMIT and the like accept it."""
    return f"{at:020d}"
