"""Lazily compiled objects behave like their standard library counterparts."""

from __future__ import annotations

import copy
import dataclasses
import inspect
import pickle
import re
import sys
from collections.abc import Callable
from typing import Any, ClassVar

import pytest

from duckraft.engine import lazy
from duckraft.engine.catalog.model import Catalog


def written() -> type:
    class Point:
        """A place."""

        kind: ClassVar[str] = "point"
        x: int
        y: int = 2
        tags: tuple[str, ...] = dataclasses.field(default_factory=tuple, compare=False, repr=False)
        seen: list[int] = dataclasses.field(default_factory=list, init=False, compare=False)
        unit: str = dataclasses.field(default="m", init=False)
        note: str = dataclasses.field(default="", kw_only=True)

        def __post_init__(self) -> None:
            if self.x < 0:
                raise ValueError(self.x)

    return Point


def matched(point: Any) -> tuple[int, int]:
    match point(1, 5):
        case point(x, y):
            return x, y
    raise AssertionError


def extended(point: Any) -> object:
    frozen = point.__dataclass_params__.frozen
    higher = dataclasses.make_dataclass("Higher", [("z", int, 3)], bases=(point,), frozen=frozen)
    return dataclasses.astuple(higher(1))


def is_one_of_two(point: Any) -> bool:
    return len({point(1), point(1, tags=("a",))}) == 1


USES: dict[str, Callable[[Any], object]] = {
    "repr": lambda point: repr(point(1)),
    "equal": lambda point: (point(1) == point(1, tags=("a",)), point(1) != point(2), point(1) == (1, 2)),
    "hash": is_one_of_two,
    "set": lambda point: setattr(point(1), "x", 2),
    "set another": lambda point: setattr(point(1), "z", 2),
    "delete": lambda point: delattr(point(1), "x"),
    "by name": lambda point: repr(point(x=1, note="a")),
    "too many": lambda point: point(1, 2, (), "a"),
    "own list": lambda point: point(1).seen is point(1).seen,
    "too few": lambda point: point(),
    "post init": lambda point: point(-1),
    "fields": lambda point: [(one.name, one.default) for one in dataclasses.fields(point)],
    "replace": lambda point: dataclasses.asdict(dataclasses.replace(point(1), y=7)),
    "copy": lambda point: dataclasses.astuple(copy.deepcopy(point(1, 4, ("a",)))),
    "signature": lambda point: str(inspect.signature(point)),
    "names": lambda point: (
        sorted(dir(point)),
        point.__slots__,
        point.kind,
        point.__doc__,
        point.__qualname__,
    ),
    "match": matched,
    "extend": extended,
    "inherit": lambda point: repr(type("Same", (point,), {})(1)),
}


def outcome(use: Callable[[Any], object], point: type) -> object:
    try:
        return use(point)
    except (AttributeError, TypeError, ValueError) as error:
        return type(error)


@pytest.mark.parametrize("use", USES.values(), ids=USES)
@pytest.mark.parametrize("frozen", [True, False])
@pytest.mark.parametrize("more", [{}, {"eq": False}, {"kw_only": True}, {"slots": False}], ids=str)
def test_a_lazy_dataclass_matches_the_standard_one_on_any_first_use(
    use: Callable[[Any], object], frozen: bool, more: dict[str, bool]
) -> None:
    options = {"frozen": frozen, "slots": True, **more}
    expected = outcome(use, dataclasses.dataclass(**options)(written()))
    point = lazy.dataclass(**options)(written())
    assert [outcome(use, point), outcome(use, point)] == [expected, expected]


def test_methods_are_compiled_when_they_are_needed_and_then_are_plain_functions() -> None:
    point = lazy.dataclass(frozen=True, slots=True)(written())

    def compiled() -> list[str]:
        return [name for name in ("__init__", "__eq__") if inspect.isfunction(vars(point)[name])]

    assert compiled() == []
    one = point(1)
    assert compiled() == ["__init__"]
    assert one == point(1)
    assert compiled() == ["__init__", "__eq__"]


def test_a_process_that_has_not_used_a_class_unpickles_it(monkeypatch: pytest.MonkeyPatch) -> None:
    def define() -> Any:
        point = lazy.dataclass(frozen=True, slots=True)(written())
        point.__qualname__ = "Point"
        monkeypatch.setitem(globals(), "Point", point)
        return point

    pickled = pickle.dumps(define()(1, 4))
    point = define()
    assert pickle.loads(pickled) == point(1, 4)


@pytest.mark.slow
def test_all_lazy_objects_in_imported_modules_compile() -> None:
    modules = [module for name, module in list(sys.modules.items()) if name.startswith("duckraft.")]
    values = [value for module in modules for value in list(vars(module).values())]
    classes = {value for value in values if isinstance(value, type) and "__dataclass_fields__" in vars(value)}
    assert Catalog in classes
    for one in classes:
        assert inspect.isfunction(one.__init__)
        assert inspect.isfunction(one.__repr__)
    for value in values:
        if type(value) is type(lazy.regex("")):
            assert hasattr(value, "match") or hasattr(value, "warning")


def test_a_pattern_is_compiled_when_it_is_used() -> None:
    wrong, right = lazy.regex("("), lazy.regex("(a+)b", re.IGNORECASE)
    assert (right.sub(r"\1", "xAAB"), right.findall("ab aab"), right.pattern) == ("xAA", ["a", "aa"], "(a+)b")
    with pytest.raises(re.error):
        wrong.match("")


def test_a_logger_records_its_name_and_the_calling_line(
    caplog: pytest.LogCaptureFixture,
) -> None:
    lazy.logger("duckraft.test").warning("%d of them", 2)
    assert [(one.name, one.message, one.pathname) for one in caplog.records] == [
        ("duckraft.test", "2 of them", __file__)
    ]
