"""The interface gives at run time exactly what the type checker sees in it."""

import ast
import inspect
from importlib import import_module

import pytest

from duckraft.engine import api


def test_every_name_is_the_one_that_the_type_checker_sees():
    imports = [
        one
        for one in ast.walk(ast.parse(inspect.getsource(api)))
        if isinstance(one, ast.ImportFrom) and one.level
    ]
    declared = {alias.name: one.module for one in imports for alias in one.names}
    assert sorted(declared) == sorted(api.__all__)
    for name, module in declared.items():
        assert getattr(api, name) is getattr(import_module(f"duckraft.engine.{module}"), name)


def test_other_names_are_refused():
    with pytest.raises(ImportError):
        from duckraft.engine.api import Lifecycle  # noqa: F401
