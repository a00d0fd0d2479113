"""Expressions that are assigned to a column without a cast are converted as by an explicit cast.

    INSERT INTO events SELECT * FROM staged_as_text      text, for dates and timestamps
    UPDATE invoices SET total = total / 2                a quotient or a float, for exact numbers

DuckDB would apply its own cast, which misreads some dates and rounds 1.005 down. Whether a statement has such an
expression is asked of DuckDB's binder once per statement shape.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache, partial

from ....executor.context import Context
from ....lazy import dataclass, regex
from ....parser.brackets import find_word
from ....parser.classify import classify
from ....parser.edits import Edit, edited, with_parameters_replaced
from ....parser.fingerprint import number_parameters
from ....parser.insert import InsertParts, parse_insert
from ....parser.lexer import Lexeme, first_word, significant
from ....parser.reader import Reader
from ....parser.target import name_of_target
from ....parser.triggers import parse_trigger
from ....parser.value_rows import inserts_constants
from ....types import Column, fold
from ...assigned_values import WRITES, assigned_values, nested_writes, query_start
from ...values.casts import is_repeatable, normalized_sql
from ..column_names import select_items
from ..operators.calls import INTEGERS, bind
from ..operators.numerics import significant_digits
from ..operators.operand_types import probe, run_type_probe, shape_of
from ..operators.parser import Expressions, blanked
from .tables import altered_type, column_types, writable_columns

_MAY_WRITE = regex(r"(?i)\b(?:insert|update)\b")
_MAY_DIVIDE = regex(r"(?i)/|\bavg\b")
_COMPARES_ITEMS = regex(r"(?i)\b(?:distinct|order\s+by|having)\b|\bgroup\s+by\b.*/")
"""In such a query, a cast of a select item could change which rows there are."""
_EXACT_NUMBER = regex(rf"{INTEGERS}|DECIMAL\([\d,]+\)")
_NEEDS_NO_PROBE = regex(
    r"(?is)-?[\d.]+|default|(?:'[^']*'|\$\w+|\?|null|now\(\)|current_(?:date|timestamp))(?:::(?:date|timestamp)[\w ]*)?"
    r"|(?:date|timestamp)[\w ]* '[^']*'|cast\([^()]* as (?:date|timestamp)[\w ]*\)"
)


@dataclass(frozen=True, slots=True)
class _Source:
    """This is an expression or a query that is assigned to columns of the types `kinds`."""

    start: int
    text: str
    kinds: Sequence[str]
    is_query: bool = False

    @property
    def values(self) -> list[str]:
        """Return the SQL of the value for each column."""
        return [f"source.c{at}" for at in range(len(self.kinds))] if self.is_query else [f"({self.text})"]

    def replaced(self, values: Sequence[str]) -> Edit:
        """Return the edit that assigns other expressions, which may use `values`."""
        sql = ", ".join(values)
        if self.is_query:
            names = ", ".join(f"c{at}" for at in range(len(self.kinds)))
            # The star keeps surplus columns, so that DuckDB still reports them.
            sql = f"SELECT {sql}, * EXCLUDE ({names}) FROM ({self.text}\n) AS source({names}) WHERE true "
        return Edit(self.start, self.start + len(self.text), sql)


def with_assignment_casts(
    context: Context, sql: str, translate: Callable[[str], str], types: Mapping[str, str]
) -> str:
    """Return the SQL with the text converted that it assigns to dates and timestamps, and the floats to `numeric`.

    `translate` applies the subsequent translation steps, and `types` has the known types of parameters.
    """
    if not _MAY_WRITE.search(sql) or not (shape := shape_of(context, sql, types)).may_assign_text:
        return sql
    edits: list[Edit] = []
    known: dict[tuple[object, ...], dict[int, str]] = {}
    for source in () if inserts_constants(sql) else _sources(context, sql):
        key = (*source.kinds, *map(blanked, significant(source.text)))
        if key not in known:
            asked = probe(
                (at, value) for at, value in enumerate(source.values) if _is_converted(source.kinds[at])
            )
            text = with_parameters_replaced(
                number_parameters(edited(sql, [source.replaced([asked])])),
                lambda name: f"CAST(NULL AS {types[name]})" if name in types else "NULL",
            )
            known[key] = run_type_probe(context, text, translate)[0]
        values = [
            _converted(context, value, known[key].get(at, ""), source.kinds[at])
            for at, value in enumerate(source.values)
        ]
        if values != source.values:
            edits.append(source.replaced(values))
    if not edits and all(known.values()):
        shape.may_assign_text = False
        shape.remember(shape)
    return edited(sql, edits)


def with_quotients_cast(context: Context, sql: str) -> str:
    """Return the SQL with a cast on each division or average that it assigns to an exact number.

    The cast is then translated with the operators, which know all digits of a quotient.
    """
    if not (_MAY_DIVIDE.search(sql) and _MAY_WRITE.search(sql)) or inserts_constants(sql):
        return sql
    return edited(
        sql,
        (
            Edit(start, start + len(text), f"CAST({text} AS {kind})")
            for start, text, kind in _assigned(context, sql)
            if _EXACT_NUMBER.fullmatch(kind)
            and any(one.text == "/" or one.upper == "AVG" for one in significant(text))
        ),
    )


def _assigned(context: Context, sql: str) -> Iterator[tuple[int, str, str]]:
    """Yield the offset, text and column type of each assigned value, and of the select items of a simple query."""
    for offset, write, columns in _writes(context, sql, 0):
        parts = parse_insert(write)
        for names, values, start, _ in assigned_values(write, parts):
            for kind, value in zip(column_types(columns, names), values, strict=False):
                if value and value.offset is not None:
                    yield offset + start + value.offset, value.text, kind
        source = None if parts is None else _query(offset, parts, columns)
        if source is not None and not _COMPARES_ITEMS.search(source.text):
            for item, kind in zip(_items(source.text), source.kinds, strict=False):
                text = source.text[item[0].start : item[-1].end]
                if len(Expressions(text).roots) == 1:  # It has no alias without AS.
                    yield source.start + item[0].start, text, kind


def with_using(context: Context, sql: str) -> str:
    """Add a USING with an explicit cast to an ALTER TABLE that changes a text column to a date or timestamp."""
    reader = Reader(sql)
    at = next((at for at in range(reader.end - 2, 3, -1) if reader.word(at) == "TYPE"), None)
    if at is None or not _is_temporal(reader.word(at + 1)) or reader.find(0, "USING", "ADD", "RENAME"):
        return sql
    column, kind = (
        reader.lexemes[at - (3 if reader.word(at - 2) == "SET" else 1)],
        reader.piece(at + 1, reader.end),
    )
    if kind is None or altered_type(context, reader.lexemes, column.identifier) != "VARCHAR":
        return sql
    return f"{sql[: reader.lexemes[reader.end - 1].end]} USING CAST({column.text} AS {kind.text})"


def _converted(context: Context, value: str, kind: str, target: str) -> str:
    """Return SQL that converts a value of the type `kind` for a column, or the value if DuckDB's cast is right."""
    if kind == "VARCHAR" and _is_temporal(target):
        return _normalized(context, f"CAST({value} AS VARCHAR)", target)
    if kind in ("FLOAT", "DOUBLE") and target.startswith("DECIMAL"):
        # The binder may report the type of what the INSERT selects, and not that of `excluded`.
        return value if "excluded" in fold(value) else f"CAST({significant_digits(value, kind)} AS {target})"
    return value


def _is_converted(kind: str) -> bool:
    """Return whether a column of a DuckDB type may need a conversion of its values."""
    return _is_temporal(kind) or (kind.startswith("DECIMAL") and not kind.endswith("]"))


def _normalized(context: Context, value: str, kind: str) -> str:
    """Return SQL that casts a text expression as PostgreSQL does."""
    if is_repeatable(value):
        return f"CAST({normalized_sql(value, kind, context.settings.date_order)} AS {kind})"
    return bind(value, "__text", _normalized(context, "__text", kind))


def _is_temporal(kind: str) -> bool:
    """Return whether a DuckDB type is a date or timestamp."""
    return kind.startswith(("DATE", "TIMESTAMP")) and not kind.endswith("]")


def selected_values(context: Context, sql: str) -> Iterator[tuple[int, str]]:
    """Yield the offset and column type of each select item of an INSERT … SELECT that is a single lexeme."""
    for offset, write, columns in _writes(context, sql, 0):
        if (parts := parse_insert(write)) and (source := _query(offset, parts, columns)):
            for item, kind in zip(_items(source.text), source.kinds, strict=False):
                if len(item) == 1:
                    yield source.start + item[0].start, kind


def _writes(context: Context, sql: str, offset: int) -> Iterator[tuple[int, str, list[Column]]]:
    """Yield the offset, text and table columns of a statement if it is a write, and of the writes nested in it."""
    kind = classify(sql).kind
    trigger = parse_trigger(sql) if first_word(sql) == "CREATE" else None
    for start, end in [(trigger.body_start, len(sql))] if trigger else nested_writes(sql, kind):
        yield from _writes(context, sql[start:end], offset + start)
    if kind in WRITES and (name := name_of_target(sql)) is not None:
        yield offset, sql, writable_columns(context, name)


def _sources(context: Context, sql: str) -> Iterator[_Source]:
    """Yield what a statement assigns to dates, timestamps and `numeric`, unless it cannot need a conversion."""
    for offset, write, columns in _writes(context, sql, 0):
        if not any(_is_converted(column.type) for column in columns):
            continue
        parts, types_of = parse_insert(write), cache(partial(column_types, columns))
        typed = {f"excluded.{fold(column.name)}" for column in columns if column.type != "VARCHAR"}
        for names, values, start, _ in assigned_values(write, parts):
            for kind, value in zip(types_of(names), values, strict=False):
                if (
                    value
                    and value.offset is not None
                    and _is_converted(kind)
                    and not _NEEDS_NO_PROBE.fullmatch(value.text)
                    and fold(value.text).replace('"', "") not in typed
                ):
                    yield _Source(offset + start + value.offset, value.text, [kind])
        if parts is not None and (source := _query(offset, parts, columns)):
            items = enumerate(source.text[item[0].start : item[-1].end] for item in _items(source.text))
            constants = {at for at, item in items if _NEEDS_NO_PROBE.fullmatch(item)}
            kinds = ["" if at in constants else kind for at, kind in enumerate(source.kinds)]
            if any(map(_is_converted, kinds)):
                yield replace(source, kinds=kinds)


def _query(offset: int, parts: InsertParts, columns: list[Column]) -> _Source | None:
    """Return the query of an INSERT that fills its columns by position, if it has one."""
    if parts.by_name or (start := query_start(parts)) is None:
        return None
    kinds = column_types(columns, parts.columns)
    return _Source(offset + parts.body_start + start, parts.body[start:], kinds, is_query=True)


def _items(query: str) -> Iterator[list[Lexeme]]:
    """Yield the lexemes of a simple query's select items without their aliases, up to the first star."""
    lexemes = significant(query)
    begin = find_word(lexemes, "SELECT")
    if begin is None or find_word(lexemes, "UNION", "INTERSECT", "EXCEPT"):
        return
    for first, end in select_items(lexemes, begin + 1):
        item = lexemes[first : end - 2 * (lexemes[end - 2].upper == "AS")]
        if not item or "*" in (item[0].text, item[-1].text) or item[0].upper == "COLUMNS":
            return
        yield item
