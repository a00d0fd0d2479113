"""In a real browser, expanded dashboard elements stay open across updates."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from duckraft.engine.database import Database
from tests.proxy.http.dashboard_client import serve_dashboard
from tests.support.browser import browsing

pytestmark = pytest.mark.slow


def test_an_open_plan_stays_open_on_a_phone_while_others_come_and_go() -> None:
    with Database.open(shards=2) as database, serve_dashboard(database) as node, browsing() as browser:
        first, second = database.session(), database.session()
        first.execute("CREATE TABLE t (a INTEGER) SHARD BY HASH (a)")
        first.execute("BEGIN")
        first.execute("SELECT count(*) FROM t").fetchall()
        page = browser.new_page(viewport={"width": 360, "height": 640})
        complaints: list[str] = []
        page.on("console", lambda message: complaints.append(message.text))
        page.on("pageerror", lambda error: complaints.append(error.message))
        page.goto(f"http://{node.page.address}")
        running = page.locator("#running > ul > li")
        opened = running.filter(has_text="count(*)").first  # To find out its plan is a statement, too.
        opened.locator("summary").click()
        expect(opened.locator("details")).to_contain_text("fragment_1")
        second.execute("BEGIN")
        second.execute("SELECT 7").fetchall()
        expect(running.filter(has_text="SELECT 7")).to_be_visible()
        second.close()
        expect(running.filter(has_text="SELECT 7")).to_have_count(0)
        expect(opened.locator("details")).to_contain_text("fragment_1")
        assert page.evaluate("document.documentElement.scrollWidth") <= 360
        expect(page).to_have_title(f"{page.locator('h1').inner_text()} · duckraft")
        assert complaints == []


def test_the_dashboard_reports_a_silent_stream_and_reconnects() -> None:
    with Database.open(shards=1) as database, serve_dashboard(database) as node, browsing() as browser:
        page = browser.new_page()
        page.clock.install()
        page.goto(f"http://{node.page.address}")
        live = page.locator("#live")
        expect(live).to_have_text("live")
        page.route("**/changes", lambda _: None)  # Nobody answers, and nobody hangs up.
        page.clock.fast_forward(10_000)
        expect(live).to_contain_text("no response since")
        page.unroute("**/changes")
        page.route("**/changes", lambda route: route.fulfill(status=503), times=1)
        page.clock.fast_forward(10_000)
        page.clock.fast_forward(10_000)
        expect(live).to_have_text("live")
