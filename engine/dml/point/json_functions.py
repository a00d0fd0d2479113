"""Reimplements DuckDB's JSON functions for the documents that Python reads and writes as DuckDB does.

Any other document, such as one with a duplicate key or a very large number, raises UnsupportedError.
"""

from __future__ import annotations

import json
import re
from functools import lru_cache
from typing import Any

from ...storage.failures import UnsupportedError
from .values import checked, has_lone_surrogate

Step = tuple[str | None, int | None]
"""A step of a path selects this key in an object, and this index in an array."""
Path = tuple[Step, ...]

_MISSING: Any = object()
_MAX_PATH_STEPS = 32
_KEY = re.compile(r"[^\W\d][\w -]*")
_STEP = re.compile(r'\.(\w+)|\."([^"\\*]+)"|\[(0|[1-9][0-9]{0,8})\]')
_PATH = re.compile(rf"\$(?:{_STEP.pattern})*")
_POINTER = re.compile(r"(?:/(?!-(?:/|\Z))(?:[^/~]|~[01])*)+")
_INDEX = re.compile(r"0|[1-9][0-9]{0,8}")
_ESCAPE_WITH_LETTER = re.compile(r"\\u00[01][a-f]")
"""DuckDB writes these in upper case."""
_TYPES = {dict: "OBJECT", list: "ARRAY", str: "VARCHAR", bool: "BOOLEAN", float: "DOUBLE", type(None): "NULL"}


def _object(members: list[tuple[str, Any]]) -> Any:
    """Build a dict from a JSON object's members. Raises UnsupportedError for a duplicate key."""
    found = dict(members)
    return checked(found, len(found) == len(members))


def _integer(text: str) -> Any:
    """Parse a JSON integer. Raises UnsupportedError for `-0`, or a magnitude of 2**63 or more."""
    return checked(value := int(text), abs(value) < 2**63 and text != "-0")


def _parse_float(text: str) -> Any:
    """Parse a float, if it is in the range that both Python and DuckDB write without an exponent."""
    return checked(value := float(text), 1e-4 <= abs(value) < 1e15 or not text.strip("0."))


_DECODER = json.JSONDecoder(
    object_pairs_hook=_object, parse_int=_integer, parse_float=_parse_float, parse_constant=_parse_float
)
_COMPACT = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"))
_SORTED = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), sort_keys=True)
_PRETTY = json.JSONEncoder(ensure_ascii=False, indent=4)


@lru_cache(64)
def _load(document: str) -> Any:
    """Parse a document. One operator reads it many times, so the value is shared and must not be modified."""
    try:
        return checked(_DECODER.decode(document), not has_lone_surrogate(document))
    except ValueError, RecursionError:
        raise UnsupportedError("only DuckDB can parse a document") from None


def _dump(value: Any, encoder: json.JSONEncoder = _COMPACT) -> str:
    """Serialize a value as JSON text. Raises UnsupportedError if DuckDB would write it differently."""
    try:
        text = encoder.encode(value)
    except RecursionError:
        raise UnsupportedError("a document is nested too deeply") from None
    checked(text, _ESCAPE_WITH_LETTER.search(text) is None)
    return text


def path_of(path: Any) -> Path:
    """Parse an array index, a key, a JSON pointer or a JSONPath into (key, index) steps. Raises UnsupportedError."""
    if type(path) is int and abs(path) < 2**31:
        return ((None, path),)
    return _steps(checked(path, type(path) is str))


@lru_cache(256)
def _steps(path: str) -> Path:
    """Parse a JSON pointer, a JSONPath or a plain key into steps. Raises UnsupportedError."""
    checked(path, path.isprintable() and sum(map(path.count, "/.[")) <= _MAX_PATH_STEPS)
    if _POINTER.fullmatch(path):
        keys = [part.replace("~1", "/").replace("~0", "~") for part in path.split("/")[1:]]
        return tuple((key, int(key) if _INDEX.fullmatch(key) else None) for key in keys)
    if _PATH.fullmatch(path):
        return tuple(
            (None, int(at)) if at else (key or quoted, None) for key, quoted, at in _STEP.findall(path)
        )
    return ((checked(path, _KEY.fullmatch(path) is not None), None),)


def _find(value: Any, path: Path) -> Any:
    """Return the value at a path in a parsed document, or `_MISSING` if there is none."""
    for key, index in path:
        if type(value) is dict and key in value:
            value = value[key]
        elif type(value) is list and index is not None and -len(value) <= index < len(value):
            value = value[index]
        else:
            return _MISSING
    return value


def _copy_with(value: Any, path: Path, new: Any) -> Any:
    """Copy a parsed JSON value with `new` at a path whose parent exists. `_MISSING` removes the value there."""
    (key, index), copy = path[0], value.copy()
    at = key if type(value) is dict else index
    copy[at] = _copy_with(value[at], path[1:], new) if path[1:] else new
    if copy[at] is _MISSING:
        del copy[at]
    return copy


def extract(document: str, path: Path) -> str | None:
    """Return the JSON text at a path, or None if the path is missing, like `json_extract` or `->`."""
    value = _find(_load(document), path)
    return None if value is _MISSING else _dump(value)


def extract_string(document: str, path: Path) -> str | None:
    """Return the value at a path as unquoted text, or None if it is missing or null, like `->>`."""
    value = _find(_load(document), path)
    return None if value is _MISSING or value is None else value if type(value) is str else _dump(value)


def elements(document: str) -> list[str]:
    """Return the JSON text of each element of an array (the path `$[*]`), or [] for any other document."""
    return [*map(_dump, value)] if type(value := _load(document)) is list else []


def members(document: str) -> list[str]:
    """Return the JSON text of each value of an object (the path `$.*`), or [] for any other document."""
    return [*map(_dump, value.values())] if type(value := _load(document)) is dict else []


def keys(document: str) -> list[str]:
    """Return an object's top-level keys, or [] for any other document, like `json_keys`."""
    return [*value] if type(value := _load(document)) is dict else []


def type_of(document: str, path: Path = ()) -> str | None:
    """Return the type name of the value at a path, or None if it is missing, like `json_type`."""
    value = _find(_load(document), path)
    return ("BIGINT" if value < 0 else "UBIGINT") if type(value) is int else _TYPES.get(type(value))


def exists(document: str, path: Path) -> bool:
    """Return whether a document has a value at a path, like `json_exists`."""
    return _find(_load(document), path) is not _MISSING


def array_length(document: str, path: Path = ()) -> int:
    """Return the length of the array at a path. Raises UnsupportedError if no array is there."""
    value = _find(_load(document), path)
    return len(checked(value, type(value) is list))


def array(documents: list[str | None]) -> str:
    """Return the text of a JSON array of these documents, like `to_json` of a list."""
    return _dump([None if document is None else _load(document) for document in documents])


def normalize(document: str) -> str:
    """Return a document as compact text with sorted keys, like `json_normalize`."""
    return _dump(_load(document), _SORTED)


def pretty(document: str) -> str:
    """Return a document indented by four spaces, like `json_pretty`."""
    return _dump(_load(document), _PRETTY)


def set_member(document: str, path: Path, new: str) -> str:
    """Return a document with a member added or replaced, like `json_set`. Its parent object must exist."""
    value = _load(document)
    checked(path, bool(path) and path[-1][0] is not None and type(_find(value, path[:-1])) is dict)
    return _dump(_copy_with(value, path, _load(new)))


def replace(document: str, path: Path, new: str | None = None) -> str:
    """Return a document with the value at a path replaced, or removed if `new` is None.

    A missing path changes nothing, as in `json_replace` and `json_remove`.
    """
    value, replacement = _load(document), _MISSING if new is None else _load(new)
    is_there = _find(value, checked(path, bool(path))) is not _MISSING
    return _dump(_copy_with(value, path, replacement) if is_there else value)
