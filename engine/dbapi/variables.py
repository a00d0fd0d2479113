"""A statement's table names may refer to the caller's Python variables.

A statement that names no such variable costs only a cache lookup or a text scan, and is not parsed. Only DB-API
connections use this module, so a server never inspects its own variables. `frame_registry.py` gives precedence to a
table of the same name.
"""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Collection, Iterable
from functools import lru_cache
from types import FrameType
from typing import Any

from ..parser.classify import DML, StatementKind, classify
from ..parser.lexer import significant
from ..parser.references import ReferenceKind, references
from ..parser.target import name_of_target
from ..types import fold

_BEFORE_TABLES = ("from", "using", "table", "pivot", "desc", "summarize", "show", "copy")
_PLAIN_ROWS = re.compile(
    r"(?i)(?P<head>\s*insert\s[^']*?\bvalues\b)(?>[\s\d.,+()?$;-]++(?<!--)|'[^'\\]*+'|null|true|false)*+"
)
_NAME = re.compile(r"[^\W\d]\w*")
_SHORT_CHARACTERS = 1024
_READ_NOTHING = frozenset(
    {StatementKind.DROP, StatementKind.ALTER, StatementKind.COMMENT, StatementKind.ACCESS, StatementKind.LOCK}
)
_REREADABLE_TYPES = (
    *(("pandas", "DataFrame"), ("polars", "DataFrame"), ("polars", "LazyFrame")),
    *(("pyarrow", "Table"), ("pyarrow", "RecordBatch"), ("pyarrow.dataset", "Dataset")),
)
_NEVER_FRAMES = frozenset({type(None), bool, int, float, str, bytes, type, type(sys), type(len)})


def referenced_variables(sql: str) -> dict[str, Any]:
    """Return the calling code's DataFrame and relation variables that `sql` names as tables, by name."""
    words = _words(sql) if len(sql) <= _SHORT_CHARACTERS else _variables_in(sql)
    found = caller_variables(words) if words else {}
    return {name: found[name] for name in sources(sql) if name in found} if found else found


def caller_variables(names: Iterable[str]) -> dict[str, Any]:
    """Return the caller's variables with these names that are DataFrames or relations. Locals shadow globals."""
    frame = _caller()
    if frame is None:
        return {}
    own, shared, found = _local_names(frame), frame.f_globals, {}
    for name in names:
        if name not in own and name not in shared:
            continue
        scope = frame.f_locals if name in own else shared
        value = scope[name] if name in scope else shared.get(name)
        if _is_source(value):
            found[name] = value
    return found


def sources(sql: str) -> tuple[str, ...]:
    """Return the unqualified table names that a statement reads, as written."""
    return _sources(sql) if len(sql) <= _SHORT_CHARACTERS else _sources.__wrapped__(sql)


@lru_cache(maxsize=256)
def _sources(sql: str) -> tuple[str, ...]:
    """Scan a statement for the distinct unqualified table names that it reads, leaving out its target."""
    kind = classify(sql).kind
    if kind in _READ_NOTHING:
        return ()
    lexemes = significant(sql)
    names = [
        reference
        for reference in references(lexemes).names
        if reference.sort is ReferenceKind.RELATION and len(reference.name) == 1 and not reference.is_parent
    ]
    target = name_of_target(sql) or ("",)
    if kind in DML:
        names = [reference for reference in names if (fold(reference.name[0]),) != tuple(map(fold, target))]
    elif kind is StatementKind.CREATE_TABLE and names and names[0].name == target:
        names = names[1:]
    return tuple(dict.fromkeys(reference.name[0] for reference in names))


def is_relation(value: object) -> bool:
    """Return whether `value` is one of duckraft's lazy relations."""
    return hasattr(type(value), "_as_query")


def is_frame(value: object) -> bool:
    """Return whether DuckDB can read `value` as a table."""
    return (
        can_be_read_again(value)
        or _is_a(value, "pyarrow.dataset", "Scanner")
        or (hasattr(type(value), "__arrow_c_stream__") and not is_relation(value))
    )


def can_be_read_again(value: object) -> bool:
    """Return whether `value` is a DataFrame, Arrow table or NumPy data that, unlike a stream, can be reread."""
    if isinstance(value, dict | list):
        columns = value.values() if isinstance(value, dict) else value
        return bool(columns) and all(_is_a(column, "numpy", "ndarray") for column in columns)
    return _is_a(value, "numpy", "ndarray") or any(_is_a(value, *kind) for kind in _REREADABLE_TYPES)


def _is_source(value: object) -> bool:
    """Return whether `value` is a DataFrame, Arrow or NumPy data, or a relation, but no cursor or connection."""
    if type(value) in _NEVER_FRAMES:
        return False
    return is_relation(value) or (not hasattr(type(value), "executemany") and is_frame(value))


def _is_a(value: object, module: str, name: str) -> bool:
    """Check `isinstance` without importing `module`, since a class that is not loaded has no instances."""
    kind = getattr(sys.modules.get(module), name, None)
    return kind is not None and isinstance(value, kind)


@lru_cache(maxsize=1024)
def _words(sql: str) -> frozenset[str]:
    """Return a superset of the words in `sql` that may be table names."""
    lowered = fold(sql)
    starts = [lowered.find(word) for word in _BEFORE_TABLES if word in lowered]
    if not starts:
        return frozenset()
    return frozenset(_NAME.findall(sql, min(starts) if len(lowered) == len(sql) else 0))


def _variables_in(sql: str) -> list[str]:
    """Return the names of the caller's DataFrame and relation variables that occur in long SQL.

    Such SQL is mostly VALUES rows, so this searches for the few variables instead of parsing it.
    """
    frame = _caller()
    if frame is None:
        return []
    names = [name for name in caller_variables([*_local_names(frame), *frame.f_globals]) if name in sql]
    rows = _PLAIN_ROWS.match(sql) if names else None
    if rows is None:
        return names
    around = _words.__wrapped__(f"{rows['head']} {sql[rows.end() :]}")
    return [name for name in names if name in around]


def _local_names(frame: FrameType) -> Collection[str]:
    """Return a stack frame's local names, avoiding a function's `f_locals`, which copies all values."""
    code = frame.f_code
    is_function = code.co_flags & inspect.CO_OPTIMIZED
    return code.co_varnames + code.co_cellvars + code.co_freevars if is_function else frame.f_locals


def _caller() -> FrameType | None:
    """Return the innermost stack frame outside duckraft, or None."""
    frame: FrameType | None = sys._getframe(2)  # Skip this module's two frames, since each takes time.
    while frame is not None and _is_duckraft_module(frame.f_globals.get("__name__")):
        frame = frame.f_back
    return frame


@lru_cache(maxsize=256)
def _is_duckraft_module(module: str | None) -> bool:
    """Return whether a module name belongs to the `duckraft` package."""
    return str(module).partition(".")[0] == "duckraft"
