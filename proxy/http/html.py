"""The HTML builder escapes all text that it has not produced itself.

element("a", "Ada & Bo", href="/x")      <a href="/x">Ada &amp; Bo</a>
"""

from __future__ import annotations

from collections.abc import Iterable
from html import escape

_VOID = frozenset({"br", "hr", "img", "input", "link", "meta"})


class Html(str):
    """An `Html` is a string that needs no escaping. Combining it with `+` or an f-string gives a plain string."""

    __slots__ = ()


Child = str | None
"""A child is a string, which is escaped, `Html`, which is not, or None, which is omitted."""


def element(tag: str, *children: Child, **attributes: str | float | bool | None) -> Html:
    """Build an HTML element.

    In attribute names, `_` becomes `-`, and a trailing `_` is dropped (`class_`). An attribute that is None or False is
    omitted, and one that is True has no value.
    """
    parts = [f"<{tag}"]
    for name, value in attributes.items():
        if value is None or value is False:
            continue
        shown = name.rstrip("_").replace("_", "-")
        parts.append(f" {shown}" if value is True else f' {shown}="{escape(str(value))}"')
    parts.append(">")
    if tag not in _VOID:
        parts += [*map(_escaped, children), f"</{tag}>"]
    return Html("".join(parts))


def join(children: Iterable[Child]) -> Html:
    """Concatenate HTML fragments, escaping plain strings and omitting None."""
    return Html("".join(map(_escaped, children)))


def _escaped(child: Child) -> str:
    """Return a child as markup: plain text escaped, `Html` unchanged, and None as ""."""
    if child is None:
        return ""
    return child if isinstance(child, Html) else escape(child)
