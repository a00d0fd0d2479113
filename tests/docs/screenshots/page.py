"""The dashboard screenshots show a busy cluster that has lost a node."""

from __future__ import annotations

import random
import tempfile
import threading
import time
from contextlib import suppress
from pathlib import Path

from duckraft.engine.errors import Error
from duckraft.proxy.client import connect_remote
from tests.faults.cluster.dashboards import Dashboards
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, Cluster, Node
from tests.support.browser import browsing

IMAGES = Path(__file__).parents[3] / "docs" / "images"
_WORK_S = 120.0
TABLES = (
    "CREATE TABLE customers (id BIGINT PRIMARY KEY, name VARCHAR) SHARD BY HASH (id)",
    "CREATE TABLE orders (customer BIGINT, amount INTEGER) SHARD BY HASH (customer) COLOCATE WITH customers",
    "CREATE TABLE visits (country VARCHAR, page VARCHAR) SHARD BY HASH (country)",
    "INSERT INTO customers SELECT i, 'customer ' || i FROM range(20000) AS r (i)",
    "INSERT INTO orders SELECT i % 20000, i % 90 FROM range(80000) AS r (i)",
    "INSERT INTO visits SELECT ['de', 'fr', 'it', 'at'][1 + i % 4], '/' FROM range(30000) AS r (i)",
)


def take() -> None:
    """Capture the dashboard with a failed node and a held lock, in light and dark mode."""
    pages = Dashboards()
    with tempfile.TemporaryDirectory() as folder, Cluster(Path(folder), program=pages) as cluster:
        watched = cluster.primary()
        for sql in TABLES:
            watched.ask(sql)
        stop = threading.Event()
        threads = [threading.Thread(target=run_workload, args=(watched, stop, seed)) for seed in range(3)]
        threads += [threading.Thread(target=hold_lock, args=(watched, stop)) for _ in range(2)]
        for thread in threads:
            thread.start()
        time.sleep(_WORK_S)
        lost = next(node for node in cluster.nodes.values() if node is not watched)
        lost.kill()
        try:
            _take_screenshots(pages.url(watched.name), lost.name)
        finally:
            stop.set()
            watched.kill()
            for thread in threads:
                thread.join()


def _take_screenshots(url: str, lost: str) -> None:
    IMAGES.mkdir(exist_ok=True)
    with browsing() as browser:
        for scheme in ("light", "dark"):
            page = browser.new_page(viewport={"width": 1024, "height": 720}, color_scheme=scheme)
            page.goto(url)
            page.locator("html[data-live=yes]").wait_for()
            finding = page.locator("#findings", has_text=f"Node {lost} is down")
            finding.wait_for(timeout=WAIT_TIMEOUT_S * 1000)
            page.screenshot(path=IMAGES / f"page-{scheme}.png")
            page.close()


def run_workload(node: Node, stop: threading.Event, seed: int) -> None:
    """Run random queries and inserts on the sample shop's tables until the event `stop` is set."""
    rng = random.Random(seed)
    with suppress(Error), connect_remote(node.place.url) as database, database.session() as session:
        while not stop.wait(rng.random() / 10):
            customer = rng.randrange(20000)
            with suppress(Error):
                session.execute(
                    rng.choice(
                        (
                            f"SELECT name FROM customers WHERE id = {customer}",
                            f"SELECT sum(amount) FROM orders WHERE customer = {customer}",
                            "SELECT country, count(*) FROM visits GROUP BY country",
                            f"INSERT INTO orders VALUES ({customer}, 7)",
                            "SELECT a FROM customers" if rng.random() < 0.1 else "SELECT 1",
                        )
                    )
                ).fetchall()


def hold_lock(node: Node, stop: threading.Event) -> None:
    """Lock one fixed row in an open transaction until `stop` is set, so that a second caller has to wait."""
    with suppress(Error), connect_remote(node.place.url) as database, database.session() as session:
        session.execute("BEGIN")
        session.execute("UPDATE customers SET name = 'Ada' WHERE id = 7")
        stop.wait()
