"""This module converts COPY FROM STDIN values to spool columns, and builds the SQL that casts them for the table.

Most text means the same to DuckDB as to PostgreSQL, and is simply cast. Integers (DuckDB would round `1.5`), `bytea`
and arrays are checked or rewritten first. An invalid value is reported with its line number, before or while the spool
is loaded.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from duckraft.engine.errors import DataError
from duckraft.engine.lazy import dataclass
from duckraft.engine.postgres.column_bounds import bound_of
from duckraft.engine.postgres.pg_catalog.types import BYTEA, VARBIT
from duckraft.engine.types import Column

from ..values.arrays import parse_array_text
from ..values.decoding import decode
from .copy_rows import LINE, bad_line, column_name

if TYPE_CHECKING:
    import pyarrow as pa

_INTEGERS = frozenset(
    {
        "TINYINT",
        "SMALLINT",
        "INTEGER",
        "BIGINT",
        "UTINYINT",
        "USMALLINT",
        "UINTEGER",
        "UBIGINT",
        "HUGEINT",
        "UHUGEINT",
    }
)
_POSTGRES_TYPE_NAMES = {
    "DOUBLE": "double precision",
    "FLOAT": "real",
    "VARCHAR": "text",
    "BLOB": "bytea",
    "TIMESTAMP WITH TIME ZONE": "timestamp with time zone",
    "HUGEINT": "numeric",
    "UHUGEINT": "numeric",
}
_MAX_SHOWN_CHARS = 100
_MANY_DIGITS = r"[.]\d{11}|\d{29}|[eE]"
_INTEGER_TEXT = re.compile(r"\s*[+-]?\d+\s*", re.ASCII)


@dataclass(frozen=True, slots=True)
class Target:
    """A `Target` is a column that COPY fills. `table` is the name used in error messages."""

    table: str
    column: Column

    @property
    def type_name(self) -> str:
        """Return the PostgreSQL name of the column's type."""
        kind = self.column.type
        return _POSTGRES_TYPE_NAMES.get(kind, "numeric" if kind.startswith("DECIMAL") else kind.lower())

    def sql(self, index: int) -> str:
        """Return the SQL expression that casts buffered COPY column `index` to this column's type and length."""
        value, bound = self._converted(column_name(index)), bound_of(self.column)
        return value if bound is None or not bound.length else bound.cut(value)

    def _converted(self, name: str) -> str:
        """Return SQL that casts buffered COPY column `name` to the target type, accepting PostgreSQL's spellings."""
        kind = self.column.type
        if kind in ("VARCHAR", "BLOB"):
            return name
        if kind == "BOOLEAN":
            word = f"system.main.lower(system.main.trim({name}))"
            return f"CASE {word} WHEN 'on' THEN true WHEN 'off' THEN false ELSE CAST({word} AS BOOLEAN) END"
        if kind == "INTERVAL":
            return f"CAST(system.main.replace({name}, '+', '') AS INTERVAL)"
        if kind == "DATE" or kind.startswith("TIMESTAMP"):
            swapped = f"system.main.regexp_replace({name}, '^(\\S+)(.*) BC$', '\\1 (BC)\\2')"
            is_bc = f"system.main.ends_with({name}, ' BC')"
            return f"CASE WHEN {is_bc} THEN CAST({swapped} AS {kind}) ELSE CAST({name} AS {kind}) END"
        if _is_bytea_array(kind):
            dimensions = kind.count("[")
            texts = f"CAST(CAST({name} AS JSON) AS VARCHAR{'[]' * dimensions})"
            return f"CAST({_unhexed(texts, dimensions)} AS {kind})"
        # Each element is a string that contains JSON text, not a JSON string value.
        if kind.startswith("JSON["):
            return f"CAST(CAST(CAST({name} AS JSON) AS VARCHAR{kind.removeprefix('JSON')}) AS {kind})"
        if _is_nested(kind):
            return f"CAST(CAST({name} AS JSON) AS {kind})"
        return f"CAST({name} AS {kind})"

    def prepared(self, texts: pa.Array, lines: pa.Array) -> pa.Array:
        """Return an Arrow column of COPY text in a form that DuckDB can cast to the target column's type.

        Integers and bit strings are validated, bytea is decoded, and arrays become JSON. Raises DataError with the line
        of an invalid value.
        """
        kind = self.column.type
        if kind in _INTEGERS:
            return self._check_integers(texts, lines)
        if kind == "BLOB":
            import pyarrow as pa

            return self._convert_each(texts, lines, _bytes, pa.binary())
        if kind == "BIT":
            import pyarrow as pa

            return self._convert_each(texts, lines, _checked_bits, pa.string())
        if is_array(kind):
            import pyarrow as pa

            convert = _array_of_bytes if _is_bytea_array(kind) else _array
            return self._convert_each(texts, lines, convert, pa.string())
        return texts

    def wrong(self, text: str, line: int) -> DataError:
        """Return the error for text that is not a valid value of the column."""
        shown = text if len(text) <= _MAX_SHOWN_CHARS else f"{text[:_MAX_SHOWN_CHARS]}..."
        message, state = f'invalid input syntax for type {self.type_name}: "{shown}"', "22P02"
        if self.column.type in _INTEGERS and _INTEGER_TEXT.fullmatch(text):
            message, state = f'value "{shown}" is out of range for type {self.type_name}', "22003"
        return bad_line(self.table, line, message, column=self.column.name, sqlstate=state)

    def _check_integers(self, texts: pa.Array, lines: pa.Array) -> pa.Array:
        """Return the texts unchanged if all are integers. Raises DataError with the line of one that is not."""
        import pyarrow as pa
        import pyarrow.compute as compute

        try:
            compute.cast(texts, pa.int64())
            return texts
        except pa.ArrowInvalid:
            pass  # Some values have a sign, spaces or many digits, or are invalid.
        for text, line in zip(texts.to_pylist(), lines.to_pylist(), strict=True):
            if text is not None and _INTEGER_TEXT.fullmatch(text) is None:
                raise self.wrong(text, line)
        return texts

    def _convert_each(
        self, texts: pa.Array, lines: pa.Array, convert: Callable[[str], Any], kind: pa.DataType
    ) -> pa.Array:
        """Apply `convert` to each non-NULL text and return an Arrow array. Raises DataError with the failing line."""
        import pyarrow as pa

        converted: list[Any] = []
        for text, line in zip(texts.to_pylist(), lines.to_pylist(), strict=True):
            try:
                converted.append(None if text is None else convert(text))
            except (ValueError, DataError):
                raise self.wrong(str(text), line) from None
        return pa.array(converted, kind)


def prepared_batch(batch: pa.RecordBatch, targets: Sequence[Target]) -> pa.RecordBatch:
    """Return an Arrow batch of COPY text with bytea decoded and arrays as JSON, ready for DuckDB's casts.

    Integers and bit strings are validated. Raises DataError.
    """
    import pyarrow as pa

    lines = batch.column(LINE)
    arrays = [target.prepared(batch.column(index), lines) for index, target in enumerate(targets)]
    return pa.RecordBatch.from_arrays([*arrays, lines], names=[*map(column_name, range(len(targets))), LINE])


def check_bounds(batch: pa.RecordBatch, targets: Sequence[Target], *, rounds: bool) -> None:
    """Raise DataError for a value that its column would truncate, such as a number with too many decimals."""
    for index, target in enumerate(targets):
        bound = bound_of(target.column, rounds=rounds) if target.column.declared else None
        if bound is None:
            continue
        import pyarrow.compute

        compute: Any = (
            pyarrow.compute
        )  # Its functions are generated on import, so type checkers cannot see them.
        texts = batch.column(index)
        if bound.length:
            doubtful = compute.greater(compute.utf8_length(texts), bound.length)
        else:
            doubtful = compute.match_substring_regex(texts, _MANY_DIGITS)
        if not compute.any(doubtful).as_py():
            continue
        lines = compute.filter(batch.column(LINE), doubtful).to_pylist()
        for text, line in zip(compute.filter(texts, doubtful).to_pylist(), lines, strict=True):
            try:
                bound.fits(text)
            except DataError as error:
                line_error = bad_line(
                    target.table, line, error.message, column=target.column.name, sqlstate=error.sqlstate
                )
                line_error.hint = error.hint
                raise line_error from None


def is_array(kind: str) -> bool:
    """Return whether a type maps to a PostgreSQL array, as lists and fixed-length arrays do."""
    return kind.endswith("]")


def _is_nested(kind: str) -> bool:
    """Return whether a DuckDB type is a list, array, struct, map or union."""
    return is_array(kind) or kind.startswith(("STRUCT", "MAP", "UNION"))


def _is_bytea_array(kind: str) -> bool:
    """Return whether a type is an array of bytea, whose elements must be hex-encoded in JSON."""
    return kind.startswith("BLOB[")


def _unhexed(texts: str, dimensions: int) -> str:
    """Return SQL that hex-decodes the elements of the nested list expression `texts`."""
    if not dimensions:
        return f"system.main.unhex({texts})"
    name = f"x{dimensions}"
    return f"system.main.list_transform({texts}, lambda {name}: {_unhexed(name, dimensions - 1)})"


def _bytes(text: str) -> bytes:
    """Decode a bytea value from PostgreSQL's text format. Raises DataError."""
    value: bytes = decode(text.encode(), BYTEA, 0)
    return value


def _checked_bits(text: str) -> str:
    """Return `text` unchanged if it is a valid bit string. Raises DataError otherwise."""
    decode(text.encode(), VARBIT, 0)
    return text


def _array(text: str) -> str:
    """Convert a PostgreSQL array literal to a JSON array of strings. JSON passes unchanged. Raises ValueError."""
    # An array with explicit bounds, such as `[1:2]={1,2}`, also starts with a bracket.
    if text.rstrip().endswith("]") and isinstance(json.loads(text), list):
        return text
    return json.dumps(parse_array_text(text.encode()), default=bytes.decode)


def _array_of_bytes(text: str) -> str:
    """Convert a bytea array literal to a JSON array of hexadecimal strings."""
    return json.dumps(parse_array_text(text.encode()), default=lambda item: _bytes(item.decode()).hex())
