"""Parameters are normalized if they are given as strings where a statement needs another type.

`duckraft.proxy.postgres.values` decodes the parameters whose types are declared or were reported to the client.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any

from ....commands.describe import infer_parameter_types
from ....executor.context import Context
from ....lazy import regex
from ....parser.fingerprint import number_parameters
from ...values.options import InputOptions
from ..operators.operand_types import shape_of
from .literals import DOUBTFUL, exact_numbers, is_binary_or_nested, may_use_complex_types, normalized_for_all
from .target_types import TargetTypes

_CAST_TO_TEXT = regex(r"(?i)CAST\((\$\w+) AS VARCHAR\)|(\$\w+)::(?:varchar|text)\b(?!\s*[(\[])")

Targets = Mapping[str, frozenset[str]]
"""This maps the number or name of a parameter to its target types."""


def normalized_parameters(
    values: Mapping[str, Any], find: Callable[[Collection[str]], Targets], options: InputOptions
) -> dict[str, Any]:
    """Return those parameters that normalization changes, with their new values. Raises errors.Error.

    `find` returns the target types of parameters, and is called only if some are doubtful.
    """
    names = [name for name, value in values.items() if _is_doubtful(value)]
    targets = find(names) if names else {}
    pairs = ((name, normalized_for_all(values[name], targets[name], options)) for name in names)
    exact = ((name, exact_numbers(value, min(targets[name], default="")) or value) for name, value in pairs)
    return {name: value for name, value in exact if value != values[name]}


def parameter_targets(
    context: Context, sql: str, types: Mapping[str, str], names: Collection[str]
) -> Targets:
    """Return the target types of some parameters of a translated statement, given the known `types` of the others."""
    shape = shape_of(context, sql, types)
    if missing := {name for name in names if name not in shape.targets}:
        bare = _CAST_TO_TEXT.sub(r"\1\2", number_parameters(sql))  # Such a cast would hide the next one.
        shape.targets.update(TargetTypes(context, bare, str, types).of_parameters(missing).items())
        shape.remember(shape)
    return {name: shape.targets.get(name, frozenset()) for name in names}


def complex_parameter_types(context: Context, sql: str) -> dict[int, str]:
    """Return the inferred types of parameters used as bytes, lists or JSON, whatever the client declared."""
    if not may_use_complex_types(context, sql):
        return {}
    return {
        number: kind
        for number, kind in infer_parameter_types(context, sql).items()
        if kind == "JSON" or is_binary_or_nested(kind)
    }


def _is_doubtful(value: object) -> bool:
    """Return whether a value is a string that may need normalization, or a list of strings."""
    if isinstance(value, str):
        return DOUBTFUL.match(value) is not None
    return isinstance(value, list | tuple) and isinstance(next(filter(None, value), None), str | list)
