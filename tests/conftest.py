"""All tests share the tiers, configurations, workers, Hypothesis settings, retries and `--rewrite`."""

from __future__ import annotations

import os
import traceback
from collections.abc import Iterator

import pytest
from hypothesis import settings

pytest_plugins = ["tests.support.configurations.plugin", "tests.support.tiers", "tests.support.workers"]

# Each of the many processes that tests start would compile every module again: for a node, that is half of its start.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
# Importing NumPy would start threads that spin for a while, in each of these processes.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
# DuckDB's parser and binder make thousands of small allocations, of which glibc caches seven for each size and thread.
# A larger cache saves about a fifth of a small statement's time, and transparent huge pages about 5 % more.
# Both apply to workers and to the processes that they start.
os.environ.setdefault("GLIBC_TUNABLES", "glibc.malloc.tcache_count=1000:glibc.malloc.hugetlb=1")

# Other workers compete for the processors, so the time one example takes says nothing. Failures print how to replay.
settings.register_profile("duckraft", deadline=None, print_blob=True)
settings.load_profile("duckraft")

UNMEASURED = ("comparisons/differential/", "faults/isolation/", "faults/simulation/")
"""Folders of tests that run what the tests of single modules run as well, many thousand times. Coverage is not measured
in them: a simulation would take three times as long."""

TIMED = (
    "clients/",
    "faults/cluster/",
    "faults/isolation/test_bank.py",
    "engine/monitoring/alerts/test_watch.py",
    "engine/consensus/coordination/test_etcd.py",
    "engine/consensus/coordination/test_lease_keeper.py",
    "engine/consensus/coordination/test_raft_store.py",
    "proxy/node/",
    "shell/prompt/test_in_a_terminal.py",
    "shell/test_serve.py",
    "shell/test_server.py",
)
"""Folders and files whose tests wait for other programs or nodes: a machine that stands still fails them. Single tests
elsewhere carry the mark `timed` themselves."""

TIMED_LIMIT_S = 400
"""A timed test that waits this long fails with its traceback, before `faulthandler_timeout` kills its worker."""

HAS_SECOND_TRY = os.environ.get("DUCKRAFT_SECOND_TRY") == "1"
"""Whether a timed test that fails may run once more. The summary names it all the same."""


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Disable coverage in some directories, and mark the tests that depend on the machine's speed."""
    unmeasured = UNMEASURED if config.pluginmanager.hasplugin("pytest_cov") else ()
    for item in items:
        place = item.nodeid.removeprefix("tests/")
        if place.startswith(unmeasured):
            item.add_marker("no_cover")
        if place.startswith(TIMED):
            item.add_marker("timed")
        if item.get_closest_marker("timed") is not None:
            item.add_marker(pytest.mark.timeout(TIMED_LIMIT_S, func_only=True))
            if HAS_SECOND_TRY:
                item.add_marker(pytest.mark.flaky(reruns=1))


_FAILED = pytest.StashKey[bool]()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    """Record a failure, and keep its traceback for the retry's report."""
    item.stash[_FAILED] = False
    try:
        return (yield)
    except Exception, pytest.fail.Exception:
        if item.get_closest_marker("flaky") is not None:
            item.stash[_FAILED] = True
            item.add_report_section("call", "failure", traceback.format_exc(-4))
        raise


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item):
    """Give a retry new module fixtures, since a shared cluster still has what the first attempt created."""
    if item.stash.get(_FAILED, False):
        for definitions in item._fixtureinfo.name2fixturedefs.values():
            if definitions[-1].scope == "module":
                definitions[-1].finish(item._request)


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add `--rewrite`, which updates golden files with the current output."""
    parser.addoption(
        "--rewrite", action="store_true", help="write the present output into the golden scripts"
    )


@pytest.fixture
def rewrite(request: pytest.FixtureRequest) -> bool:
    """Return whether golden files are to be rewritten."""
    return bool(request.config.getoption("--rewrite"))


@pytest.fixture
def legacy() -> Iterator[None]:
    """Give the tables that a test creates in this process DuckDB's keys and indexes, as earlier releases did."""
    from tests.engine.legacy_tables import legacy_tables

    with legacy_tables():
        yield


@pytest.fixture
def rows_stay_pending() -> Iterator[None]:
    """Keep committed rows in the memtables until a statement needs them flushed."""
    from tests.support.pending_rows import no_timed_flushes

    with no_timed_flushes():
        yield
