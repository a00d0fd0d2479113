"""Floating-point numbers are encoded as PostgreSQL's text, and `numeric` as text and binary.

A floating-point number gets the fewest digits that round-trip. A decimal keeps all its digits.
"""

from __future__ import annotations

import math
import struct
from decimal import Context, Decimal, InvalidOperation

_float4 = struct.Struct("!f")
_DOUBLE_DIGITS, _FLOAT_DIGITS = 15, 6
"""A number with more digits than this before the decimal point is written with an exponent."""

_BASE_DIGITS = 4
_NEGATIVE, _NAN, _INFINITE, _MINUS_INFINITE = 0x4000, 0xC000, 0xD000, 0xF000
_MAX_GROUPS = 32_768 + 4_096
"""A PostgreSQL numeric has at most 131,072 digits before the decimal point and 16,383 after it."""
_EXACT = Context(prec=200_000, Emax=999_999, Emin=-999_999)


def double_text(value: float) -> str:
    """Format a 64-bit float, for example as `1`, `0.1`, `1e+20`, `NaN` or `-Infinity`."""
    text = repr(value)
    if text.endswith(".0") and len(text) <= _DOUBLE_DIGITS + 2:
        return text[:-2]
    return _format_digits(value, text, _DOUBLE_DIGITS)


def float_text(value: float) -> str:
    """Format a 32-bit float that Python has widened to 64 bits."""
    if not math.isfinite(value):
        return _format_digits(value, "", _FLOAT_DIGITS)
    for digits in range(6, 9):
        text = f"{value:.{digits - 1}e}"
        if _float4.unpack(_float4.pack(_parse_float4(text)))[0] == value:
            break
    else:
        text = f"{value:.8e}"
    return _format_digits(value, text, _FLOAT_DIGITS)


def numeric_text(value: Decimal | int | str) -> str:
    """Format a decimal without an exponent."""
    return format(value, "f") if isinstance(value, Decimal) else str(value)


def without_padding(value: Decimal) -> Decimal:
    """Return the decimal without trailing zeros after the decimal point."""
    sign, digits, exponent = value.as_tuple()
    if not isinstance(exponent, int) or exponent >= 0:
        return value
    kept = len(digits)
    while exponent < 0 and kept and not digits[kept - 1]:
        kept, exponent = kept - 1, exponent + 1
    return Decimal((sign, digits[:kept], exponent)) if kept else Decimal(0)


def numeric_binary(value: Decimal | int | str) -> bytes:
    """Encode a decimal in the binary `numeric` format, which uses groups of four digits."""
    text = numeric_text(value)
    sign = _NEGATIVE if text.startswith("-") else 0
    whole, _, part = text.lstrip("-").partition(".")
    if not whole.isdigit():  # DuckDB has no non-finite decimals, but an extension's type may.
        return struct.pack("!hhHh", 0, 0, _NAN, 0)
    scale = len(part)
    whole = whole.zfill(-(-len(whole) // _BASE_DIGITS) * _BASE_DIGITS)
    text = whole + part + "0" * (-scale % _BASE_DIGITS)
    groups = [int(text[at : at + _BASE_DIGITS]) for at in range(0, len(text), _BASE_DIGITS)]
    weight = len(whole) // _BASE_DIGITS - 1
    first = next((at for at, group in enumerate(groups) if group), len(groups))
    while groups and not groups[-1]:
        groups.pop()
    if not groups:
        return struct.pack("!hhHH", 0, 0, 0, scale)
    groups = groups[first:]
    return struct.pack(f"!hhHH{len(groups)}H", len(groups), weight - first, sign, scale, *groups)


def parse_numeric_binary(data: bytes) -> Decimal:
    """Decode a binary `numeric`, which may be NaN or infinite. Raises ValueError, struct.error."""
    count, weight, sign, scale = struct.unpack_from("!HhHH", data)
    if sign == _NAN:
        return Decimal("NaN")
    if sign in (_INFINITE, _MINUS_INFINITE):
        return Decimal("Infinity" if sign == _INFINITE else "-Infinity")
    if sign not in (0, _NEGATIVE) or count > _MAX_GROUPS or len(data) != 8 + 2 * count or scale > 16_383:
        raise ValueError("invalid numeric header")
    groups = struct.unpack_from(f"!{count}H", data, 8)
    if any(group > 9999 for group in groups):
        raise ValueError("invalid digit in numeric value")
    digits = "".join(f"{group:04d}" for group in groups) or "0"
    value = Decimal(f"{'-' if sign else ''}{digits}E{(weight + 1 - count) * _BASE_DIGITS if count else 0}")
    try:
        return value.quantize(Decimal((0, (1,), -scale)), context=_EXACT)
    except InvalidOperation as error:
        raise ValueError("the number is out of range") from error


def _parse_float4(text: str) -> float:
    """Parse a float, returning infinity, which equals no finite value, if it would overflow 32 bits."""
    value = float(text)
    return value if abs(value) <= 3.4028235677973366e38 else math.inf


def _format_digits(value: float, text: str, limit: int) -> str:
    """Format `value` from its digits in `text`, using an exponent where PostgreSQL does."""
    if math.isnan(value):
        return "NaN"
    if math.isinf(value):
        return "Infinity" if value > 0 else "-Infinity"
    sign, digits, exponent = Decimal(text).as_tuple()
    shown = "".join(map(str, digits)).rstrip("0") or "0"
    power = 0 if not value else len(digits) + int(exponent) - 1
    minus = "-" if sign else ""
    if power < -4 or power >= limit:
        return f"{minus}{shown[0]}{'.' if shown[1:] else ''}{shown[1:]}e{'-' if power < 0 else '+'}{abs(power):02d}"
    if power < 0:
        return f"{minus}0.{'0' * (-power - 1)}{shown}"
    whole, part = shown[: power + 1].ljust(power + 1, "0"), shown[power + 1 :]
    return f"{minus}{whole}{'.' if part else ''}{part}"
