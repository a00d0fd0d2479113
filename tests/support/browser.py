"""Browser tests drive Debian's headless Chromium with Playwright."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from tests.clients.programs import program

if TYPE_CHECKING:
    from playwright.sync_api import Browser

PATIENCE_MS = 60_000
"""How long `expect` waits for what must come to be so."""


@contextmanager
def browsing() -> Iterator[Browser]:
    """Yield a browser and close it afterwards, or skip the test if none is installed."""
    path = program("chromium")
    from playwright.sync_api import expect, sync_playwright

    expect.set_options(timeout=PATIENCE_MS)
    with sync_playwright() as playwright:
        # Its sandbox does not work for root, nor in most containers; it sees no page but ours.
        browser = playwright.chromium.launch(executable_path=path, args=["--no-sandbox"])
        try:
            yield browser
        finally:
            browser.close()
