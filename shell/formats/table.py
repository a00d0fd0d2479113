"""This is the default format: a table that fits the terminal or, without one, all rows in plain columns."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice

from duckraft.engine.types import Column

from .batch import Batch
from .format import Format, Style


def render(columns: Sequence[Column], batches: Iterable[Batch], style: Style) -> Iterator[str]:
    r"""Yield a result as a table cut to fit the terminal, or as plain aligned columns if there is no terminal.

    Live results are always plain. With `\x auto`, a table that is too wide gets one value per line instead.
    """
    if style.screen is None or style.is_live:
        from . import aligned

        return aligned.render(columns, batches, style, aligned.PLAIN)
    from . import fitted

    if style.screen.expands:
        remaining = iter(batches)
        first = list(islice(remaining, 1))
        batches = chain(first, remaining)
        if first and not fitted.fits_all_columns(columns, first[0], style, style.screen):
            from . import vertical

            return vertical.render(columns, batches, style)
    return fitted.render(columns, batches, style, style.screen)


FORMAT = Format(render, paints=True)
