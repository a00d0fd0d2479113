"""A plan can be rendered in DuckDB's other EXPLAIN formats: YAML, Graphviz, Mermaid and HTML.

Each format has the same content and field names as the JSON from `explain.py`.
"""

from __future__ import annotations

import html
import json
from collections.abc import Callable, Iterator
from itertools import count
from typing import Any

from ..lazy import dataclass
from .explain import Values


@dataclass(frozen=True, slots=True)
class _Box:
    """A `_Box` is one plan node, whose lines are a title followed by its properties."""

    number: int
    lines: list[str]
    children: list[_Box]

    def walk(self) -> Iterator[_Box]:
        """Yield this plan node and all its descendants, parents first."""
        yield self
        for child in self.children:
            yield from child.walk()


def render_plan(values: Values, form: str) -> str:
    """Render a plan as `yaml`, `graphviz`, `mermaid` or `html`."""
    lines = _yaml(values) if form == "yaml" else _TREES[form](_box("plan", values, count()))
    return "".join(f"{line}\n" for line in lines)


def _children(value: Any) -> list[Values]:
    """Return the child plan nodes in a JSON value: the value itself if it is a dict, or the dicts in a list."""
    return [item for item in (value if isinstance(value, list) else [value]) if isinstance(item, dict)]


def _yaml(values: Values) -> Iterator[str]:
    """Yield the lines of a plan's JSON values as nested YAML."""
    for name, value in values.items():
        if not _children(value):
            yield f"{name}: {json.dumps(value)}"  # JSON is valid YAML.
            continue
        yield f"{name}:"
        for part in _children(value):
            for index, line in enumerate(_yaml(part)):
                yield f"{'- ' if index == 0 and isinstance(value, list) else '  '}{line}"


def _box(title: str, values: Values, numbers: Iterator[int]) -> _Box:
    """Convert a plan's JSON values to a tree of numbered boxes, with nested objects as children."""
    number = next(numbers)
    facts = [f"{name}: {value}" for name, value in values.items() if not _children(value)]
    children = [
        _box(name.removesuffix("s"), part, numbers)
        for name, value in values.items()
        for part in _children(value)
    ]
    return _Box(number, [title, *(line for fact in facts for line in fact.splitlines())], children)


def _graphviz(root: _Box) -> Iterator[str]:
    """Yield the lines of a Graphviz DOT graph of a plan tree."""
    yield "digraph G {"
    yield "    node [shape=box];"
    for box in root.walk():
        label = "".join(line.replace("\\", "\\\\").replace('"', '\\"') + "\\l" for line in box.lines)
        yield f'    node_{box.number} [label="{label}"];'
        yield from (f"    node_{box.number} -> node_{child.number};" for child in box.children)
    yield "}"


def _mermaid(root: _Box) -> Iterator[str]:
    """Yield the lines of a Mermaid flowchart of a plan tree."""
    entities = {ord(sign): f"#{ord(sign)};" for sign in '"#&<>`'}
    yield "flowchart TD"
    for box in root.walk():
        yield f'    node_{box.number}["{"<br>".join(line.translate(entities) for line in box.lines)}"]'
        yield from (f"    node_{box.number} --> node_{child.number}" for child in box.children)


def _html(root: _Box) -> Iterator[str]:
    """Yield the lines of an HTML page that shows a plan tree as nested lists."""

    def item(box: _Box) -> str:
        title, *facts = map(html.escape, box.lines)
        below = f"<ul>{''.join(map(item, box.children))}</ul>" if box.children else ""
        return f"<li>{'<br>'.join([f'<b>{title}</b>', *facts])}{below}</li>"

    yield "<!DOCTYPE html>"
    yield '<html lang="en"><head><meta charset="UTF-8"><title>Plan</title></head>'
    yield f"<body><ul>{item(root)}</ul></body></html>"


_TREES: dict[str, Callable[[_Box], Iterator[str]]] = {
    "graphviz": _graphviz,
    "mermaid": _mermaid,
    "html": _html,
}
