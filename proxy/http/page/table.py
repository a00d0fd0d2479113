"""HTML tables scroll horizontally when they are too wide."""

from __future__ import annotations

from collections.abc import Sequence

from ..html import Child, Html, element


def table(titles: Sequence[str], rows: Sequence[Sequence[Child]], kind: str) -> Html:
    """Render a table. Empty `titles` omit the header, and `kind` is the table's class in `page.css`."""
    head = element("thead", element("tr", *(element("th", title, scope="col") for title in titles)))
    # A narrow screen cannot show columns, so each cell carries its own title.
    shown: Sequence[str | None] = titles or [None] * len(rows[0])
    body = [
        element(
            "tr", *(element("td", cell, data_title=title) for title, cell in zip(shown, row, strict=True))
        )
        for row in rows
    ]
    return element(
        "div", element("table", head if titles else None, element("tbody", *body), class_=kind), class_="wide"
    )
