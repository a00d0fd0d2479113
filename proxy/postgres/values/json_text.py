"""Structs, maps, unions and nested lists are encoded as JSON without losing precision."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from .scalars import any_text


class Pairs(list[tuple[Any, Any]]):
    """`Pairs` represents a map whose keys need not be hashable."""


def json_text(value: Any) -> str:
    """Encode a Python value as JSON. Numbers keep all digits, and values that JSON lacks become strings."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int):
        return str(value)
    if isinstance(value, float):
        return any_text(value) if math.isfinite(value) else f'"{any_text(value)}"'
    if isinstance(value, Decimal):
        return any_text(value) if value.is_finite() else f'"{any_text(value)}"'
    if isinstance(value, Mapping | Pairs):
        pairs = value.items() if isinstance(value, Mapping) else value
        return "{" + ", ".join(f"{_key(key)}: {json_text(item)}" for key, item in pairs) + "}"
    if isinstance(value, list | tuple):
        return "[" + ", ".join(map(json_text, value)) + "]"
    return json.dumps(any_text(value), ensure_ascii=False)


def _key(key: Any) -> str:
    """Encode a map key of any type as a quoted JSON string."""
    if isinstance(key, str):
        return json.dumps(key, ensure_ascii=False)
    return json.dumps(json_text(key).strip('"'), ensure_ascii=False)
