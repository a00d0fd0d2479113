"""A real browser shows a node's dashboard while another node dies."""

from __future__ import annotations

from pathlib import Path

from playwright.sync_api import expect

from tests.support.browser import browsing

from .dashboards import Dashboards
from .processes import WAIT_TIMEOUT_S, Cluster


def test_a_browser_sees_a_node_die_and_an_alert_fire(tmp_path: Path) -> None:
    pages = Dashboards()
    expect.set_options(timeout=WAIT_TIMEOUT_S * 1000)
    with Cluster(tmp_path, program=pages) as cluster, browsing() as browser:
        watched = cluster.primary()
        lost = next(node for node in cluster.nodes.values() if node is not watched)
        watched.ask("SET CLUSTER absence_timeout = '1s'")
        page = browser.new_page()
        complaints: list[str] = []
        page.on("console", lambda message: complaints.append(message.text))
        page.on("pageerror", lambda error: complaints.append(error.message))
        page.goto(pages.url(watched.name))
        findings, alert = page.locator("#findings"), page.locator("#alerts tr", has_text="node_down")
        expect(page.locator("#live")).to_have_text("live")
        expect(findings).not_to_contain_text("is down")
        expect(alert).to_be_hidden()
        lost.kill()
        expect(findings).to_contain_text(f"Node {lost.name} is down")
        expect(page.locator(".node.down h3")).to_have_text([lost.name])
        expect(alert).to_contain_text("firing")
        assert complaints == []
        watched.kill()
        expect(page.locator("#live")).to_contain_text("no response since")
