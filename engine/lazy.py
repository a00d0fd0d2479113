"""Dataclasses and regular expressions that are compiled when they are first used, and not when their module loads.

`dataclasses` compiles six methods for each class, which takes as long as loading three modules; a pattern takes about
as long as one. A program uses few of the hundreds that it loads.
Promises: they behave as those of the standard library do, and are as fast from their first use on. Any thread may be
the first. No lock is taken: two that come at once make the same twice.
Leaves to others: finding the mistakes that compiling would have found (`tests/engine/test_lazy.py` compiles all).
"""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable
from typing import Any, TypeVar, cast, dataclass_transform

_T = TypeVar("_T")

_OF_ALL = ("__init__", "__dataclass_fields__", "__match_args__")
_OF_FROZEN = ("__setattr__", "__delattr__", "__getstate__", "__setstate__")
_OF_THIS_PYTHON = ("__replace__",) if sys.version_info >= (3, 13) else ()


@dataclass_transform(field_specifiers=(dataclasses.field,))
def dataclass(
    *, frozen: bool = False, slots: bool = False, **options: bool
) -> Callable[[type[_T]], type[_T]]:
    """As `dataclasses.dataclass`. Only the usual class waits: one with slots and without inherited fields."""

    def make(written: type[_T]) -> type[_T]:
        is_special = options.keys() - {"eq"} or "__eq__" in vars(written) or dataclasses.is_dataclass(written)
        if is_special or not slots:
            return dataclasses.dataclass(frozen=frozen, slots=slots, **options)(written)
        return cast("type[_T]", _Blueprint(written, frozen=frozen, eq=options.get("eq", True)).made)

    return make


class _Blueprint:
    """A class as it was written, and `made` of it: one with slots, and stand-ins for what `dataclasses` would add."""

    def __init__(self, written: type, *, frozen: bool, eq: bool) -> None:
        self._written, self._frozen, self._eq = written, frozen, eq
        self._body = {k: v for k, v in vars(written).items() if k not in ("__dict__", "__weakref__")}
        self._body["__qualname__"] = written.__qualname__
        # Without one, `dataclasses` would read the signature of the class for it.
        self._body["__doc__"] = written.__doc__ or written.__name__
        fields = tuple(name for name, kind in written.__annotations__.items() if not _is_of_class(kind))
        self._for_use = [*_OF_ALL, *_OF_THIS_PYTHON, *(_OF_FROZEN if frozen else ())]
        self._rest = ["__dataclass_params__", "__repr__", *(("__eq__",) if eq else ())]
        if eq and frozen:
            self._rest.append("__hash__")
        stand_ins = {name: _StandIn(self, name) for name in (*self._for_use, *self._rest)}
        own = {name: value for name, value in self._body.items() if name not in fields}
        self.made = self._class({**stand_ins, **own, "__slots__": fields})

    def complete(self, wanted: str) -> None:
        """Put what `dataclasses` makes in the place of a stand-in. Most classes are never compared or printed."""
        is_whole = wanted in self._rest
        options = {"frozen": self._frozen, "slots": True, "eq": self._eq and is_whole, "repr": is_whole}
        twin = dataclasses.dataclass(**options)(self._class(self._body))
        for name in self._rest if is_whole else self._for_use:
            if isinstance(vars(self.made)[name], _StandIn):
                setattr(self.made, name, vars(twin)[name])

    def _class(self, body: dict[str, Any]) -> Any:
        return type(self._written)(self._written.__name__, self._written.__bases__, body)


class _StandIn:
    """An attribute of a class that has the real one put in its place when it is looked up."""

    def __init__(self, blueprint: _Blueprint, name: str) -> None:
        self._blueprint, self._name = blueprint, name

    def __get__(self, instance: object, owner: type) -> Any:
        self._blueprint.complete(self._name)
        real = vars(self._blueprint.made)[self._name]
        return real.__get__(instance, owner) if callable(real) else real


def _is_of_class(annotation: object) -> bool:
    return str(annotation).removeprefix("typing.").startswith("ClassVar")
