"""Tests are distributed among pytest-xdist workers by file.

A file's tests run on one worker, since they share databases and servers. So do all tests of `tests/faults/cluster`: two
clusters at a time would starve each other until their nodes time out.
"""

from __future__ import annotations

import gc
import os

import pytest
from xdist.scheduler import LoadFileScheduling

from .allocator import drop_mimalloc_environment, mimalloc_environment
from .tiers import SLOW, selected_tiers

_CLUSTERS = "tests/faults/cluster/"
_SHORT_FILES = ("tests/engine/gateway/", "tests/engine/postgres/")
"""These keep the other workers busy while one finishes a file that takes minutes."""
_MAX_WORKERS = 8
_YOUNG_OBJECTS = 10_000
"""With Python's 700, collections take 6 % of the CPU time."""


class _Scheduling(LoadFileScheduling):
    def _split_scope(self, nodeid: str) -> str:
        return _CLUSTERS if nodeid.startswith(_CLUSTERS) else super()._split_scope(nodeid)


def pytest_xdist_setupnodes() -> None:
    os.environ.update(mimalloc_environment())


def pytest_configure() -> None:
    drop_mimalloc_environment()


def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> LoadFileScheduling:
    return _Scheduling(config, log)


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """Use one worker per CPU, one more for the slow tier, whose tests often wait, and none for a single file."""
    files = {argument.partition("::")[0] for argument in config.args}
    if len(files) == 1 and files.pop().endswith(".py"):
        return 0
    return min(len(os.sched_getaffinity(0)) + (SLOW in selected_tiers(config)), _MAX_WORKERS)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """The longest unit of work starts first, and short ones end the run. The order is otherwise random."""
    items.sort(key=lambda item: (not item.nodeid.startswith(_CLUSTERS), item.nodeid.startswith(_SHORT_FILES)))


def pytest_sessionstart() -> None:
    """Collect garbage less often, also while the tests are imported."""
    gc.set_threshold(_YOUNG_OBJECTS)


def pytest_collection_finish() -> None:
    """Keep the garbage collector from walking all modules and collected tests again and again."""
    gc.collect()
    gc.freeze()
