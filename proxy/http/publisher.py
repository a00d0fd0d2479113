"""This module renders the dashboard's parts on demand, once for all viewers."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping

from .html import Html
from .page.parts import parts_of, parts_of_operators
from .snapshot import Observer

INTERVAL_S = 1.0


class Publisher:
    """A `Publisher` caches the rendered parts. It is used in one event loop."""

    def __init__(self, observer: Observer) -> None:
        self._observer = observer
        self._parts: Mapping[bool, Mapping[str, Html]] = {}
        """The key is whether the viewer has the OPERATE privilege."""
        self._rendered_at_s = float("-inf")
        self._render_lock = asyncio.Lock()
        self._refresh_task: asyncio.Task[None] | None = None

    async def parts(self, *, may_operate: bool) -> Mapping[str, Html]:
        """Return the dashboard's HTML fragments by element ID, rendering them if older than `INTERVAL_S`."""
        async with self._render_lock:
            if time.monotonic() - self._rendered_at_s >= INTERVAL_S:
                self._start_refresh()
                self._parts = await asyncio.to_thread(self._render)
                self._rendered_at_s = time.monotonic()
            return self._parts[may_operate]

    def _render(self) -> Mapping[bool, Mapping[str, Html]]:
        """Take a snapshot and render the dashboard's parts, keyed by whether the viewer is an operator."""
        snapshot = self._observer.take()
        parts = parts_of(snapshot)
        return {False: parts, True: parts_of_operators(snapshot, parts)}

    def _start_refresh(self) -> None:
        """Start a background refresh of the dashboard's row counts, top statements and group status, if due."""
        is_refreshing = self._refresh_task is not None and not self._refresh_task.done()
        if not is_refreshing and self._observer.is_refresh_due:
            self._refresh_task = asyncio.create_task(asyncio.to_thread(self._observer.refresh_details))
