"""Each interface gives at run time exactly what the type checker sees in it, and has no name that is unused."""

import ast
import inspect
from importlib import import_module
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
INTERFACES = ["api", "node_api", "data_api", "consensus.api", "parser.api", "postgres.api"]


def declared_names(interface):
    (block,) = (node for node in ast.parse(inspect.getsource(interface)).body if isinstance(node, ast.If))
    names = {}
    exec(ast.unparse(block.body), {"__package__": interface.__package__}, names)
    return names


@pytest.fixture(scope="module")
def imported():
    files = [*ROOT.glob("proxy/**/*.py"), *ROOT.glob("shell/**/*.py")]
    nodes = (node for file in files for node in ast.walk(ast.parse(file.read_text())))
    return {
        (node.module, alias.name)
        for node in nodes
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }


@pytest.mark.parametrize("name", INTERFACES)
def test_an_interface_has_exactly_the_names_that_are_used(name, imported):
    interface = import_module(f"duckraft.engine.{name}")
    declared = declared_names(interface)
    assert set(declared) == {used for module, used in imported if module == interface.__name__}
    assert [name for name, value in declared.items() if getattr(interface, name) is not value] == []


def test_other_names_are_refused():
    with pytest.raises(ImportError):
        from duckraft.engine.api import Lifecycle  # noqa: F401
