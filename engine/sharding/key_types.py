"""A shard key type defines how its values compare and hash, in Python and in SQL.

A value's *canonical form* is a Python object that compares and sorts as the value does in DuckDB: an int for numbers,
timestamps and intervals, a Decimal for decimals, and UTF-8 bytes for text. Strategies use only canonical forms, so they
are independent of types.

`hash_sql` and `hash` agree for every value, including extremes and NULL. `coerce` never guesses: it returns UNDECIDED
unless a literal's meaning in DuckDB's comparison with the column is certain. Temporal types are in `temporal_types.py`,
and `keys.py` maps type names to these classes.
"""

from __future__ import annotations

import re
import struct
from decimal import Decimal
from enum import Enum
from typing import Any, Final
from uuid import UUID

from ..errors import DataError
from . import stable_hash
from .strategy import Value
from .values import sql_literal


class _Unknown(Enum):
    """This is the type of `UNDECIDED`."""

    UNDECIDED = "cannot tell"


UNDECIDED: Final = _Unknown.UNDECIDED
"""`coerce` returns this if a value's meaning for the column is uncertain, so the predicate must not prune."""


class KeyType:
    """A `KeyType` handles key columns of the DuckDB type `name`. Only `hash_sql` accepts NULL values.

    `ordered` means that canonical forms sort as the values do. `discrete` means that they are integers, so that a range
    can be enumerated.
    """

    ordered = True
    discrete = False

    def __init__(self, name: str) -> None:
        self.name = name

    def canonical(self, value: Value) -> Any:
        """Normalize a key value to an int, Decimal or bytes that compares as the value does in DuckDB.

        Raises DataError (42804) for a value of another type.
        """
        raise NotImplementedError

    def value_of(self, canonical: Any) -> Value:
        """Convert a normalized key back to a Python value of this type. Raises DataError if Python cannot hold it."""
        return canonical

    def is_shared(self, canonical: Any) -> bool:  # noqa: ARG002
        """Return whether distinct SQL values normalize to this same key, because Python cannot distinguish them."""
        return False

    def hash(self, canonical: Any) -> int:
        """Return the stable 32-bit hash of a normalized key value, by which its shard is chosen."""
        raise NotImplementedError

    def hash_sql(self, column: str) -> str:
        """Return UBIGINT SQL for the stable hash of an expression. NULL gives NULL_HASH."""
        raise NotImplementedError

    def comparable_sql(self, column: str) -> str:
        """Return SQL for a key column in the form in which it is compared with range bounds or directory values."""
        return column

    def literal(self, value: Value) -> str:
        """Return a range bound or directory value as an SQL constant that can be compared with the key column."""
        return f"CAST({sql_literal(value)} AS {self.name})"

    def coerce(self, value: Value) -> Value:
        """Return the value of this type that DuckDB considers equal to a literal or parameter, or UNDECIDED."""
        raise NotImplementedError

    def mismatch(self, value: Value) -> DataError:
        """Return the error for a value of the wrong type."""
        return DataError(f"{value!r} is not a valid {self.name} value for a shard key", sqlstate="42804")


class IntegerType(KeyType):
    """This type covers TINYINT to HUGEINT, signed or not, and BOOLEAN as 0 and 1."""

    discrete = True
    _TEXT = re.compile(r"-?[0-9]{1,18}")
    # A FLOAT holds every integer up to 2^24. Above it, several integers may equal one floating-point literal.
    _EXACT_IN_FLOAT = 1 << 24

    def canonical(self, value: Value) -> int:
        """Return an integer or Boolean as a plain int. Raises DataError for other types."""
        if isinstance(value, int):
            return value if type(value) is int else int(value)
        raise self.mismatch(value)

    def hash(self, canonical: int) -> int:
        """Return the stable 32-bit hash of an integer, which is the same for every column width."""
        return stable_hash.hash_integer(canonical)

    def hash_sql(self, column: str) -> str:
        """Return SQL for the stable hash of an integer or Boolean column, in the form that suits its width."""
        if self.name in ("HUGEINT", "UHUGEINT"):
            return stable_hash.hash_wide_sql(column, self.name)
        if self.name == "UBIGINT":
            return stable_hash.hash_unsigned_sql(column)
        return stable_hash.hash_integer_sql(column if self.name == "BIGINT" else f"{column}::BIGINT")

    def coerce(self, value: Value) -> Value:
        """Return the integer or Boolean that a literal certainly equals for this column, or UNDECIDED."""
        if isinstance(value, bool):
            return value if self.name == "BOOLEAN" else UNDECIDED
        if self.name == "BOOLEAN":
            return UNDECIDED
        if isinstance(value, Decimal) and value.is_finite() and value.adjusted() < 39 and value == int(value):
            value = int(value)
        if isinstance(value, int):
            return value if -(1 << 127) <= value < 1 << 128 else UNDECIDED
        if isinstance(value, float) and abs(value) < self._EXACT_IN_FLOAT and value.is_integer():
            return int(value)
        if isinstance(value, str) and self._TEXT.fullmatch(value):
            return int(value)
        return UNDECIDED


class DecimalType(KeyType):
    """This type covers DECIMAL. Integral values hash as integers, and others by their digits, whatever the scale."""

    _TEXT = re.compile(r"-?[0-9]{1,38}(\.[0-9]{1,38})?")

    def __init__(self, name: str, width: int, scale: int) -> None:
        super().__init__(name)
        self.width = width
        self.scale = scale

    def canonical(self, value: Value) -> Decimal:
        """Return a finite Decimal or an integer as a Decimal. Raises DataError for anything else."""
        if isinstance(value, Decimal) and value.is_finite():
            return value
        if isinstance(value, int):
            return Decimal(value)
        raise self.mismatch(value)

    def hash(self, canonical: Decimal) -> int:
        """Return a decimal's stable hash: as an integer if it is whole, or else of its unsigned digits."""
        integer = int(canonical)
        if integer == canonical:
            return stable_hash.hash_integer(integer)
        return stable_hash.hash_bytes(f"{canonical.copy_abs():f}".strip("0").encode())

    def hash_sql(self, column: str) -> str:
        """Return SQL for a DECIMAL column's stable hash: as an integer if whole, or else of its unsigned digits."""
        if self.width - self.scale <= 18:
            integral = stable_hash.hash_integer_sql(f"{column}::BIGINT")
        else:
            integral = stable_hash.hash_wide_sql(f"{column}::HUGEINT", "HUGEINT")
        if self.scale == 0:
            return integral
        # DuckDB writes a zero before the point for some widths only, so leading zeros are stripped, and the sign too.
        digits = f"system.main.rtrim(system.main.ltrim({column}::VARCHAR, '-0'), '0')"
        fractional = f"{column} <> system.main.trunc({column})"
        return f"CASE WHEN {fractional} THEN {stable_hash.hash_bytes_sql(digits)} ELSE {integral} END"

    def coerce(self, value: Value) -> Value:
        """Return a literal as a Decimal if it fits the column's precision and scale exactly, or else UNDECIDED."""
        if isinstance(value, str) and self._TEXT.fullmatch(value):
            value = Decimal(value)
        if isinstance(value, float):
            return self._coerce_float(value)
        if isinstance(value, bool) or not isinstance(value, (int, Decimal)):
            return UNDECIDED
        exact = Decimal(value)
        return exact if exact.is_finite() and self._fits(exact) else UNDECIDED

    def _fits(self, value: Decimal) -> bool:
        """Return whether `value` fits this width and scale without rounding."""
        _, digits, exponent = value.as_tuple()
        last = len(digits)
        while last > 1 and digits[last - 1] == 0:
            last -= 1
        lowest = int(exponent) + len(digits) - last
        return value == 0 or (lowest >= -self.scale and value.adjusted() < self.width - self.scale)

    def _coerce_float(self, value: float) -> Value:
        """Return a float as a Decimal if it fits exactly and the column has at most 6 digits, or else UNDECIDED.

        DuckDB casts the column to the float's type, and a FLOAT distinguishes only 6 decimal digits.
        """
        if self.width > 6 or value - value != 0.0:
            return UNDECIDED
        exact = Decimal(repr(value))
        return exact if self._fits(exact) else UNDECIDED


class FloatType(KeyType):
    """This type covers FLOAT and DOUBLE. −0.0 equals 0.0, and all NaNs are equal and sort above infinity."""

    discrete = True
    _SIGN = 1 << 63
    _NAN = 0x7FF8_0000_0000_0000

    def canonical(self, value: Value) -> int:
        """Return the bits of the double as an order-preserving integer."""
        if not isinstance(value, float):
            raise self.mismatch(value)
        if value != value:
            return self._NAN
        (bits,) = struct.unpack("<Q", struct.pack("<d", value))
        return int(bits if bits < self._SIGN else self._SIGN - bits)

    def value_of(self, canonical: int) -> Value:
        """Convert an order-preserving integer back to the float that it encodes."""
        return struct.unpack(
            "<d", struct.pack("<Q", canonical if canonical >= 0 else self._SIGN - canonical)
        )[0]

    def hash(self, canonical: int) -> int:
        """Return the stable hash of a float's IEEE 754 bits, given its order-preserving integer."""
        return stable_hash.hash_integer(canonical if canonical >= 0 else self._SIGN - canonical)

    def hash_sql(self, column: str) -> str:
        """Return SQL for the stable hash of a column's bits as a DOUBLE, with −0.0 and NaNs normalized."""
        # Adding zero turns −0.0 into 0.0.
        double = f"CASE WHEN system.main.isnan({column}) THEN 'nan'::DOUBLE ELSE {column}::DOUBLE + 0 END"
        return stable_hash.hash_unsigned_sql(f"({double})::BIT::UBIGINT")

    def coerce(self, value: Value) -> Value:
        """Return the float that a numeric literal certainly equals for this column, or UNDECIDED."""
        if isinstance(value, bool) or not isinstance(value, (int, float, Decimal)):
            return UNDECIDED
        try:
            double = float(value)
        except OverflowError:
            return UNDECIDED
        if isinstance(value, Decimal) and self.name == "DOUBLE":
            # Such a literal becomes the nearest double in DuckDB too: both sides of its division are exact.
            _, digits, exponent = value.as_tuple()
            return (
                double if value.is_finite() and len(digits) <= 15 and -22 <= int(exponent) <= 0 else UNDECIDED
            )
        if double != double:
            return UNDECIDED if isinstance(value, Decimal) else double
        return double if double == value and self._is_exact(double) else UNDECIDED

    def _is_exact(self, value: float) -> bool:
        """Return whether the column's type, FLOAT or DOUBLE, can store a value without rounding."""
        if self.name == "DOUBLE":
            return True
        try:
            return bool(struct.unpack("<f", struct.pack("<f", value))[0] == value)
        except OverflowError:
            return False


class TextType(KeyType):
    """This type covers VARCHAR, and ENUM and BIT by their text. Only VARCHAR sorts by its UTF-8 bytes."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.ordered = name == "VARCHAR"

    def canonical(self, value: Value) -> bytes:
        """Return a string's UTF-8 bytes. Raises DataError for any other value, or one that cannot be encoded."""
        if not isinstance(value, str):
            raise self.mismatch(value)
        try:
            return value.encode()
        except UnicodeEncodeError:
            raise self.mismatch(value) from None

    def value_of(self, canonical: bytes) -> Value:
        """Decode canonical UTF-8 bytes back to a string."""
        return canonical.decode()

    def hash(self, canonical: bytes) -> int:
        """Return the stable 32-bit hash of a string's UTF-8 bytes."""
        return stable_hash.hash_bytes(canonical)

    def hash_sql(self, column: str) -> str:
        """Return SQL for the stable hash of a column's text."""
        return stable_hash.hash_bytes_sql(self.comparable_sql(column))

    def comparable_sql(self, column: str) -> str:
        """Return SQL for a column as VARCHAR, casting an ENUM or BIT."""
        return column if self.name == "VARCHAR" else f"{column}::VARCHAR"

    def literal(self, value: Value) -> str:
        """Return a string as an SQL constant in parentheses, without a cast to the column's type."""
        return f"({sql_literal(value)})"

    def coerce(self, value: Value) -> Value:
        """Return a valid string unchanged, or else UNDECIDED. For BIT, it may contain only 0 and 1."""
        if not isinstance(value, str) or (self.name == "BIT" and not re.fullmatch("[01]+", value)):
            return UNDECIDED
        try:
            value.encode()
        except UnicodeEncodeError:
            return UNDECIDED
        return value


class BlobType(KeyType):
    """A BLOB sorts by its bytes, and hashes like a VARCHAR with the same bytes."""

    def canonical(self, value: Value) -> bytes:
        """Return a bytes-like value as bytes. Raises DataError for other types."""
        if isinstance(value, (bytes, bytearray, memoryview)):
            return bytes(value)
        raise self.mismatch(value)

    def hash(self, canonical: bytes) -> int:
        """Return the stable 32-bit hash of a BLOB's bytes."""
        return stable_hash.hash_bytes(canonical)

    def hash_sql(self, column: str) -> str:
        """Return SQL for the stable hash of a BLOB column's bytes."""
        return stable_hash.hash_bytes_sql(column)

    def coerce(self, value: Value) -> Value:
        """Return the bytes of a bytes-like value or of an ASCII string without escapes, or else UNDECIDED."""
        if isinstance(value, str) and value.isascii() and "\\" not in value:
            return value.encode()
        return bytes(value) if isinstance(value, (bytes, bytearray, memoryview)) else UNDECIDED


class UuidType(KeyType):
    """A UUID sorts and hashes as an unsigned 128-bit integer."""

    discrete = True
    _TEXT = re.compile(r"[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}|[0-9a-fA-F]{32}")

    def canonical(self, value: Value) -> int:
        """Return a UUID as an unsigned 128-bit integer. Raises DataError for other types."""
        if isinstance(value, UUID):
            return value.int
        raise self.mismatch(value)

    def value_of(self, canonical: int) -> Value:
        """Convert an unsigned 128-bit integer back to a UUID."""
        return UUID(int=canonical)

    def hash(self, canonical: int) -> int:
        """Return the stable 32-bit hash of a UUID's 128-bit integer."""
        return stable_hash.hash_integer(canonical)

    def hash_sql(self, column: str) -> str:
        """Return SQL for the stable hash of a UUID column, read as an unsigned 128-bit integer."""
        return stable_hash.hash_wide_sql(f"{column}::UHUGEINT", "UHUGEINT")

    def coerce(self, value: Value) -> Value:
        """Return a UUID, or its hexadecimal text parsed as one. Anything else gives UNDECIDED."""
        if isinstance(value, str) and self._TEXT.fullmatch(value):
            return UUID(value)
        return value if isinstance(value, UUID) else UNDECIDED
