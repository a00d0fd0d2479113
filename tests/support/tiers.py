"""The suite has two tiers, and the option `--tier` selects one.

    @pytest.mark.slow              # a real program, a cluster of processes, a long run of faults
    @pytest.mark.quick             # an exception in a slow file or folder
    @pytest.mark.quick_cases(3)    # a large matrix: three fixed cases are quick, the others slow

`--sample N` thins out the large matrices of the slow tier, with other cases for each `--randomly-seed`.

Every test is in exactly one tier, and a test of the quick tier fails if it asks for an external program. A sample has
every test function in each of its configurations, and every case of `SLOW_FOLDERS`.
"""

from __future__ import annotations

import os
import random
import shutil
import zlib
from collections import defaultdict
from collections.abc import Iterator

import pytest

from tests.clients import programs
from tests.support.configurations.plugin import configuration_of

QUICK, SLOW, ALL = "quick", "slow", "all"

SLOW_FOLDERS = ("tests/clients/", "tests/faults/cluster/")

_MIN_SAMPLED = 2

_MEMORY, _MIN_FREE_BYTES = "/dev/shm", 4 << 30


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--tier",
        choices=(QUICK, SLOW, ALL),
        help="default: quick; all with --configuration, when rewriting, or for tests named as FILE::TEST",
    )
    parser.addoption(
        "--sample", type=int, default=1, metavar="N", help="run one in N cases of each slow matrix"
    )


def selected_tier(config: pytest.Config) -> str:
    is_specific = config.getoption("--configuration") or all("::" in argument for argument in config.args)
    # Otherwise the expected output of slow tests would silently stay as it was.
    is_rewriting = config.getoption("--rewrite", False) or os.environ.get("DUCKRAFT_REWRITE_DOCS")
    return config.getoption("--tier") or (ALL if is_specific or is_rewriting else QUICK)


def pytest_configure(config: pytest.Config) -> None:
    """The quick tier keeps its files in memory if enough is free, so it does not wait for fsync."""
    if (
        selected_tier(config) == QUICK
        and os.access(_MEMORY, os.W_OK)
        and shutil.disk_usage(_MEMORY).free > _MIN_FREE_BYTES
    ):
        os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", _MEMORY)


def pytest_report_header(config: pytest.Config) -> str:
    one_in = config.getoption("--sample")
    sample = f"; one in {one_in} cases of each slow matrix" if one_in > 1 else ""
    return f"tier: {selected_tier(config)} (--tier {QUICK}, {SLOW} or {ALL}){sample}"


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    matrices: dict[str, list[pytest.Item]] = defaultdict(list)
    for item in items:
        if item.nodeid.startswith(SLOW_FOLDERS):
            item.add_marker(SLOW)
        if item.get_closest_marker("quick_cases") and not is_slow(item):
            matrices[item.nodeid.partition("[")[0]].append(item)
    for cases in matrices.values():
        (count,) = cases[0].get_closest_marker("quick_cases").args
        # By a hash, since every nth case of a product of parameters may have the same value of one.
        for item in sorted(cases, key=lambda case: zlib.crc32(case.nodeid.encode()))[count:]:
            item.add_marker(SLOW, append=False)
    if (tier := selected_tier(config)) != ALL:
        config.hook.pytest_deselected(items=[item for item in items if is_slow(item) != (tier == SLOW)])
        items[:] = [item for item in items if is_slow(item) == (tier == SLOW)]
    if (one_in := config.getoption("--sample")) > 1:
        omitted = outside_sample(items, one_in, config.getoption("randomly_seed", 0))
        config.hook.pytest_deselected(items=list(omitted))
        items[:] = [item for item in items if item not in omitted]


def outside_sample(items: list[pytest.Item], one_in: int, seed: int) -> set[pytest.Item]:
    """Return the cases that a sample omits, which are the same on every worker."""
    matrices: dict[tuple[str, object], list[pytest.Item]] = defaultdict(list)
    for item in sorted(items, key=lambda item: item.nodeid):
        if is_slow(item) and not item.nodeid.startswith(SLOW_FOLDERS):
            matrices[item.nodeid.partition("[")[0], configuration_of(item)].append(item)
    omitted = set()
    for (name, configuration), cases in matrices.items():
        random.Random(f"{seed} {name} {configuration}").shuffle(cases)
        omitted.update(cases[max(_MIN_SAMPLED if configuration is None else 1, len(cases) // one_in) :])
    return omitted


def is_slow(item: pytest.Item) -> bool:
    """Return whether a test is slow, according to its closest mark."""
    return next((mark.name for mark in item.iter_markers() if mark.name in (QUICK, SLOW)), QUICK) == SLOW


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(programs, "are_allowed", is_slow(item))
        return (yield)
