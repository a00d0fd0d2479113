"""The README's chart has a panel of bars for each mix of `bench live`, and is drawn in a light and a dark theme."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from .reports import NAMES, Report, rounded

_PANELS = {"live.any": "Any tenant", "live.busy": "A busy tenant", "live.all": "All tenants"}
_CONTESTANTS = ("server", "groups", "ClickHouse", "PostgreSQL")
_TITLE = "Dashboard queries a second on 10 million rows, while 5,000 rows a second are upserted"
_FOOTNOTE = (
    "Longer is better, and each panel has its own scale. Bars are medians, and lines the range of the runs."
)
_LABEL_PX, _PANEL_PX, _LONGEST_BAR_PX = 165, 220, 160
_TOP_PX, _ROW_PX, _BAR_PX = 66, 28, 18


@dataclass(frozen=True)
class Theme:
    """A theme has the colors for one page background."""

    text: str
    faint: str
    ours: str
    peer: str


THEMES = {
    "light": Theme("#1f2328", "#59636e", "#e3a008", "#b6bec8"),
    "dark": Theme("#f0f6fc", "#9198a1", "#c98a06", "#525c69"),
}


def chart(live: Report, theme: Theme) -> str:
    """Return the chart as SVG with a transparent background."""
    width, height = _LABEL_PX + len(_PANELS) * _PANEL_PX, _TOP_PX + len(_CONTESTANTS) * _ROW_PX + 28
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
        f' font-family="Helvetica, Arial, sans-serif" font-size="14" fill="{theme.text}">',
        f'<text y="18" font-size="16" font-weight="bold">{_TITLE}</text>',
        *(
            f'<text y="{_TOP_PX + row * _ROW_PX + 14}">{NAMES.get(one, one)}</text>'
            for row, one in enumerate(_CONTESTANTS)
        ),
        *(
            line
            for number, phase in enumerate(_PANELS)
            for line in _panel(live, phase, _LABEL_PX + number * _PANEL_PX, theme)
        ),
        f'<text y="{height - 8}" font-size="12" fill="{theme.faint}">{_FOOTNOTE}</text>',
        "</svg>",
    ]
    return "\n".join(lines) + "\n"


def _panel(live: Report, phase: str, left: int, theme: Theme) -> Iterator[str]:
    figures = {one: live.figure(phase, one) for one in _CONTESTANTS}
    scale = _LONGEST_BAR_PX / max(figure.highest for figure in figures.values())
    yield f'<text x="{left}" y="{_TOP_PX - 12}" font-weight="bold">{_PANELS[phase]}</text>'
    for row, (one, figure) in enumerate(figures.items()):
        top, color = _TOP_PX + row * _ROW_PX, theme.ours if one in NAMES else theme.peer
        start, end = left + figure.lowest * scale, left + figure.highest * scale
        yield f'<rect x="{left}" y="{top}" width="{figure.median * scale:.1f}" height="{_BAR_PX}" fill="{color}"/>'
        yield f'<path d="M{start:.1f} {top + _BAR_PX // 2}H{end:.1f}" stroke="{theme.text}" stroke-width="1.5"/>'
        yield f'<text x="{end + 6:.1f}" y="{top + 14}">{rounded(figure.median)}</text>'
