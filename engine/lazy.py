"""Dataclasses, regular expressions, loggers and interfaces are built on first use, not at import time.

`dataclasses` compiles six methods for each class, which takes as long as loading three modules; a pattern takes about
as long as one. A program uses few of the hundreds that it loads.

The objects behave like those of the standard library. They are thread-safe without a lock: two threads that race build
the same thing twice. Mistakes that eager compilation would have found are caught by mypy and
`tests/engine/test_lazy.py`.
"""

from __future__ import annotations

import ast
import dataclasses
import re
import sys
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, cast, dataclass_transform

if TYPE_CHECKING:
    import logging


def regex(pattern: str, flags: int = 0) -> re.Pattern[str]:
    """Return a pattern that compiles on first use. It has the usual methods, but cannot be passed to `re` functions."""
    return cast("re.Pattern[str]", _Deferred(lambda: re.compile(pattern, flags)))


def logger(name: str) -> logging.Logger:
    """Return a proxy for a logger's methods, which imports `logging` on first use."""

    def make() -> logging.Logger:
        import logging

        return logging.getLogger(name)

    return cast("logging.Logger", _Deferred(make))


def interface(name: str) -> Callable[[str], object]:
    """Return the `__getattr__` of a module that exports what it imports under `if TYPE_CHECKING`.

    A name is imported when it is used, so that a client does not load what only a server needs.
    """
    namespace = vars(sys.modules[name])
    source = ast.parse(namespace["__spec__"].loader.get_source(name))
    block = next(node for node in source.body if isinstance(node, ast.If))
    origins = {
        alias.asname or alias.name: (node.module or "", alias.name, node.level)
        for node in block.body
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }

    def exported(wanted: str) -> object:
        if wanted not in origins:
            raise AttributeError(f"module {name!r} has no attribute {wanted!r}")
        module, attribute, level = origins[wanted]
        return getattr(__import__(module, namespace, None, [attribute], level), attribute)

    return exported


class _Deferred:
    """This proxy forwards to the object that `make` returns, and caches each method on first lookup."""

    def __init__(self, make: Callable[[], object]) -> None:
        self._make = make

    def __getattr__(self, name: str) -> object:
        if name.startswith("_"):
            raise AttributeError(name)
        found = getattr(self._make(), name)
        if callable(found):
            setattr(self, name, found)
        return found


@dataclass_transform(field_specifiers=(dataclasses.field,))
def dataclass[T](
    *, frozen: bool = False, slots: bool = False, **options: bool
) -> Callable[[type[T]], type[T]]:
    """Decorate a class like `dataclasses.dataclass`, without support for `InitVar` and `KW_ONLY`.

    Only the common case is deferred: a class with slots and without inherited fields.
    """

    def make(written: type[T]) -> type[T]:
        is_special = options.keys() - {"eq"} or "__eq__" in vars(written) or dataclasses.is_dataclass(written)
        if is_special or not slots:
            return dataclasses.dataclass(frozen=frozen, slots=slots, **options)(written)
        return cast("type[T]", _Blueprint(written, frozen=frozen, eq=options.get("eq", True)).made)

    return make


_COMMON_ATTRIBUTES = (
    "__init__",
    "__repr__",
    "__replace__",
    "__match_args__",
    "__dataclass_fields__",
    "__dataclass_params__",
)
_FROZEN_ATTRIBUTES = ("__setattr__", "__delattr__", "__getstate__", "__setstate__")


class _Blueprint:
    """A blueprint builds `made`, a slotted copy of a class with stand-ins for what `dataclasses` would add."""

    def __init__(self, original: type, *, frozen: bool, eq: bool) -> None:
        self._original, self._frozen, self._eq = original, frozen, eq
        self._body = {k: v for k, v in vars(original).items() if k not in ("__dict__", "__weakref__")}
        self._body["__qualname__"] = original.__qualname__
        # Without a docstring, `dataclasses` would inspect the class's signature to generate one.
        self._body["__doc__"] = original.__doc__ or original.__name__
        fields = tuple(name for name, kind in original.__annotations__.items() if not _is_class_var(kind))
        self._added = [*_COMMON_ATTRIBUTES, *(_FROZEN_ATTRIBUTES if frozen else ())]
        if eq:
            self._added += ["__eq__", "__hash__"] if frozen else ["__eq__"]
        placeholders = {name: _Placeholder(self, name) for name in self._added}
        own = {name: value for name, value in self._body.items() if name not in fields}
        self.made = self._class({**placeholders, **own, "__slots__": fields})

    def complete(self, wanted: str) -> None:
        """Generate a deferred dataclass method, and install it on the class in place of its placeholder.

        `__init__` is generated alone, since most classes need nothing else. All others are generated together.
        """
        found: dict[str, object]
        if wanted == "__init__":
            found = {wanted: _compile_init(self.made, self._fields(), frozen=self._frozen)}
        else:
            options = {"init": False, "frozen": self._frozen, "eq": self._eq, "slots": True}
            twin = dataclasses.dataclass(**options)(self._class(self._body))
            found = {name: vars(twin)[name] for name in self._added if name != "__init__"}
            # `dataclasses` binds the methods of a frozen class to its slotted copy.
            for name in found.keys() & {"__setattr__", "__delattr__"}:
                for cell in vars(twin)[name].__closure__:
                    if cell.cell_contents is twin:
                        cell.cell_contents = self.made
        for name, value in found.items():
            if isinstance(vars(self.made)[name], _Placeholder):
                setattr(self.made, name, value)

    def _fields(self) -> dict[str, dataclasses.Field[Any]]:
        """Return a `dataclasses.Field` for each slot by name, with the default from the class body."""
        values = {name: self._body.get(name, dataclasses.MISSING) for name in self.made.__slots__}
        return {
            name: value if isinstance(value, dataclasses.Field) else dataclasses.field(default=value)
            for name, value in values.items()
        }

    def _class(self, body: dict[str, Any]) -> Any:
        """Create a class from `body`, with the original's name, bases and metaclass."""
        return type(self._original)(self._original.__name__, self._original.__bases__, body)


class _Placeholder:
    """This descriptor replaces itself with the real class attribute on first lookup."""

    def __init__(self, blueprint: _Blueprint, name: str) -> None:
        self._blueprint, self._name = blueprint, name

    def __get__(self, instance: object, owner: type) -> Any:
        self._blueprint.complete(self._name)
        real = vars(self._blueprint.made)[self._name]
        return real.__get__(instance, owner) if callable(real) else real


def _is_class_var(annotation: object) -> bool:
    """Return whether an annotation is `ClassVar`, and so declares no dataclass field."""
    return str(annotation).removeprefix("typing.").startswith("ClassVar")


class _FromFactory:
    """This sentinel is the default of a parameter whose field has a factory."""

    def __repr__(self) -> str:
        return "<factory>"


def _compile_init(made: type, fields: Mapping[str, dataclasses.Field[Any]], *, frozen: bool) -> object:
    """Compile the `__init__` of a class with slots.

    `dataclasses` generates it only together with the other methods of a frozen class. This version also avoids looking
    up the slots on each call, so instances take a third less time to create.
    """
    namespace: dict[str, Any] = {"_from_factory": _FromFactory(), "__name__": made.__module__}
    positional, lines = ["_self"], []
    keyword_only: list[str] = []
    for name, field in fields.items():
        value = parameter = name
        if field.default_factory is not dataclasses.MISSING:
            namespace[f"_make_{name}"], parameter = field.default_factory, f"{name}=_from_factory"
            value = f"_make_{name}()" + (f" if {name} is _from_factory else {name}" if field.init else "")
        elif field.default is not dataclasses.MISSING:
            namespace[f"_default_{name}"], parameter = field.default, f"{name}=_default_{name}"
            value = name if field.init else f"_default_{name}"
        elif not field.init:
            continue
        if field.init:
            (keyword_only if field.kw_only is True else positional).append(parameter)
        namespace[f"_set_{name}"] = vars(made)[name].__set__
        lines.append(f"_set_{name}(_self, {value})" if frozen else f"_self.{name} = {value}")
    lines.append("_self.__post_init__()" if hasattr(made, "__post_init__") else "pass")
    parameters = [*positional, "*", *keyword_only] if keyword_only else positional
    exec(f"def __init__({', '.join(parameters)}): {'; '.join(lines)}", namespace)
    function = namespace["__init__"]
    function.__qualname__ = f"{made.__qualname__}.__init__"
    types = {name: made.__annotations__[name] for name, field in fields.items() if field.init}
    function.__annotations__ = {**types, "return": None}
    return function
