"""This format prints JSON Lines, with one object per row and line."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from json.encoder import encode_basestring as quote_json

from duckraft.engine.types import Column

from .batch import Batch
from .format import Format, Style
from .value_types import parse_type

_RAW = re.compile("[\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")
"""JSON leaves these line-break and terminal control characters unescaped. They can only occur inside strings."""


def render(columns: Sequence[Column], batches: Iterable[Batch], style: Style) -> Iterator[str]:  # noqa: ARG001
    """Yield one line with a JSON object for each row."""
    names = [_escaped(quote_json(name)) for name in distinct_names([column.name for column in columns])]
    between = [f"{{{names[0]}: ", *(f", {name}: " for name in names[1:]), "}\n"]
    is_plain = [parse_type(column.type).is_number for column in columns]
    for batch in batches:
        values = [
            (texts if plain else texts.changed(_RAW, _escaped)).filled("null")
            for texts, plain in zip(batch.texts(), is_plain, strict=True)
        ]
        yield batch.joined(values, between)


def _escaped(text: str) -> str:
    """Replace the control characters that JSON leaves raw with their Unicode escapes."""
    return _RAW.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def distinct_names(names: Sequence[str]) -> list[str]:
    """Return `names` with numeric suffixes on duplicates, since an object's keys must be unique."""
    taken: set[str] = set(names)
    seen: set[str] = set()
    result: list[str] = []
    for name in names:
        candidate, number = name, 0
        while candidate in seen or (number and candidate in taken):
            number += 1
            candidate = f"{name}_{number}"
        seen.add(candidate)
        result.append(candidate)
    return result


FORMAT = Format(render, takes_json=True)
