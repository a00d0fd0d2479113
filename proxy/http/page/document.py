"""The HTML document holds the monitoring page's static layout."""

from __future__ import annotations

from collections.abc import Mapping

from ..html import Html, element, join

_TITLE = "duckraft"


def document(parts: Mapping[str, Html]) -> str:
    """Render the whole monitoring page. `parts` has its dynamic content by element ID."""

    def part(name: str, tag: str = "div", **attributes: str) -> Html:
        return element(tag, parts[name], id=name, **attributes)

    head = element(
        "head",
        element("meta", charset="utf-8"),
        element("meta", name="viewport", content="width=device-width, initial-scale=1"),
        element("meta", name="color-scheme", content="light dark"),
        element("title", _TITLE),
        element("link", rel="icon", href="/icon.svg", type="image/svg+xml"),
        element("link", rel="stylesheet", href="/page.css"),
        element("script", src="/page.js", defer=True),
    )
    top = element(
        "header",
        element("a", element("img", src="/icon.svg", alt="", width="28", height="28"), _TITLE, href="/"),
        part("state"),
        element("p", "not live", id="live", role="status"),
        class_="top",
    )
    main = element(
        "main",
        part("findings", "section", aria_label="Problems"),
        _section("Nodes", part("nodes")),
        part("subscriptions", "section"),
        part("sources", "section"),
        _section("Activity on this node", part("charts")),
        _side_by_side(_section("Running", part("running")), _section("Lock waits", part("locks"))),
        _side_by_side(
            _section("Slow statements", part("slow")),
            _section("Top statements by total time", part("costly")),
        ),
        _side_by_side(_section("Events", part("events")), _section("Alerts", part("alerts"))),
        _section("Tables", part("tables")),
        _section("Configuration", part("configuration")),
    )
    return "<!doctype html>" + element(
        "html",
        join((head, element("body", top, main))),
        lang="en",
    )


def _section(title: str, *children: Html) -> Html:
    """Render an HTML section with a heading above its children."""
    return element("section", element("h2", title), *children)


def _side_by_side(*sections: Html) -> Html:
    """Place sections side by side if the screen is wide enough."""
    return element("div", *sections, class_="beside")
