"""The public API listing has duckraft's Python names, with the parameters of its functions and methods.

At each release, `python -m tests.released.public_names > tests/released/names-COMMIT.txt` records them. A line is a
module and a name in it, as in `duckraft.engine.session:Session.execute(sql, parameters=)`, where `=` marks a default.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from functools import cache, cached_property, reduce
from importlib import import_module
from inspect import Parameter
from typing import Any

_MODULES = ("duckraft", "duckraft.engine.dbapi", "duckraft.engine.errors")
"""The manual documents all that these export."""
_CLASSES = ("duckraft.engine.database:Database", "duckraft.engine.access.rights:Right")
_PREFIXES = {Parameter.VAR_POSITIONAL: "*", Parameter.VAR_KEYWORD: "**", Parameter.KEYWORD_ONLY: "keyword "}


def find(path: str) -> Any:
    """Return what a module and a dotted name stand for. Raises ImportError or AttributeError."""
    module, _, name = path.partition(":")
    return reduce(getattr, name.split("."), import_module(module))


def parameters(value: Any) -> list[str] | None:
    """Return the parameters of a function or class of duckraft; None for any other value."""
    is_ours = str(getattr(value, "__module__", "")).startswith("duckraft")
    if (
        not is_ours
        or not (inspect.isroutine(value) or inspect.isclass(value))
        or hasattr(value, "__members__")
    ):
        return None
    try:
        found = inspect.signature(value).parameters.values()
    except (
        ValueError,
        TypeError,
    ):  # It has the constructor of a built-in class, or only stands in for a method.
        return None
    return [
        f"{_PREFIXES.get(one.kind, '')}{one.name}{'' if one.default is Parameter.empty else '='}"
        for one in found
        if one.name != "self"
    ]


def _line(path: str) -> str:
    found = parameters(find(path))
    return path if found is None else f"{path}({', '.join(found)})"


def _members(path: str, value: type) -> Iterator[str]:
    own = {name for base in value.__mro__ if base.__module__.startswith("duckraft") for name in vars(base)}
    names = own | set(getattr(value, "__members__", ()))
    return (f"{path}.{name}" for name in sorted(names) if not name.startswith("_"))


def _exported(module: str) -> list[str]:
    imported = import_module(module)
    names = dir(imported) if module == "duckraft" else getattr(imported, "__all__", None)
    if names is None:
        names = [name for name, one in vars(imported).items() if getattr(one, "__module__", "") == module]
    return [f"{module}:{name}" for name in sorted(names) if not name.startswith("_")]


@cache
def _reached() -> dict[str, type]:
    """Return the classes whose objects the documented ones give, by the names that `test_public_names.py` knows."""
    with find("duckraft:connect")() as connection:
        database, session = connection.database, connection.session
        objects = {"connection": connection, "cursor": connection.cursor(), "session": session}
        objects |= {
            "result": session.execute("SELECT 1"),
            "relation": getattr(connection, "sql", str)("SELECT 1"),
        }
        for name, member in vars(type(database)).items():
            if isinstance(member, property | cached_property) and type(
                one := getattr(database, name)
            ).__module__.startswith("duckraft.engine.admin"):
                objects[f"database_{name}"] = one
        return {name: type(one) for name, one in objects.items()}


def __getattr__(name: str) -> type:
    """Give the classes of `_reached` a path, since the manual names no module for them."""
    if name.startswith("_") or name not in (classes := _reached()):
        raise AttributeError(name)
    return classes[name]


def main() -> None:
    """Print the list."""
    paths = [*(path for module in _MODULES for path in _exported(module)), *_CLASSES]
    classes = {value: path for path in reversed(paths) if inspect.isclass(value := find(path))}
    classes = {value: f"tests.released.public_names:{name}" for name, value in _reached().items()} | classes
    members = [member for value, path in classes.items() for member in _members(path, value)]
    print(*map(_line, sorted({*paths, *members})), sep="\n")


if __name__ == "__main__":
    main()
