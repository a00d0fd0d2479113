"""The suite has three tiers, and the option `--tier` selects some of them.

    quick      what `tests/quick.txt` lists. Plain `pytest` runs it, and needs only the extra `test`.
    standard   all other tests that are not slow. `pytest PATH` runs it together with the quick tier.
    slow       real programs, clusters of processes, long runs of faults, and most cases of large matrices.

    @pytest.mark.slow
    @pytest.mark.not_slow          # an exception in a slow file or folder
    @pytest.mark.slow_except(3)    # a large matrix: all but three fixed cases are slow

`--sample N` thins out the large matrices of the slow tier, with other cases for each `--randomly-seed`.

Every test is in exactly one tier, and only a slow test may ask for an external program. A sample has every test
function in each of its configurations, and every case of `SLOW_FOLDERS`.
"""

from __future__ import annotations

import os
import random
import shutil
import zlib
from collections import defaultdict
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from tests.clients import programs
from tests.support.configurations.plugin import configuration_of

TIERS = QUICK, STANDARD, SLOW = "quick", "standard", "slow"
ALL = "all"

QUICK_LIST = "tests/quick.txt"
SLOW_FOLDERS = ("tests/clients/", "tests/faults/cluster/")

_NOT_SLOW = "not_slow"
_MIN_SAMPLED = 2

_MEMORY, _MIN_FREE_BYTES = "/dev/shm", 4 << 30


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--tier",
        action="append",
        choices=(*TIERS, ALL),
        help="may be repeated. Default: quick; also standard for paths; all for FILE::TEST, with --configuration,"
        " or when rewriting",
    )
    parser.addoption(
        "--sample", type=int, default=1, metavar="N", help="run one in N cases of each slow matrix"
    )


def selected_tiers(config: pytest.Config) -> tuple[str, ...]:
    if named := config.getoption("--tier"):
        return tuple(tier for tier in TIERS if tier in named or ALL in named)
    is_specific = config.getoption("--configuration") or all("::" in argument for argument in config.args)
    # Otherwise the expected output of slow tests would silently stay as it was.
    is_rewriting = config.getoption("--rewrite", False) or os.environ.get("DUCKRAFT_REWRITE_DOCS")
    if is_specific or is_rewriting:
        return TIERS
    has_paths = config.args_source is pytest.Config.ArgsSource.ARGS or config.getoption("keyword")
    return (QUICK, STANDARD) if has_paths else (QUICK,)


@cache
def quick_entries(root: Path) -> frozenset[str]:
    """Return the files, test functions and cases of the quick tier, as pytest names them."""
    lines = (root / QUICK_LIST).read_text().splitlines()
    return frozenset(line for line in lines if line and not line.startswith(("#", "!")))


@cache
def _quick_paths(root: Path) -> frozenset[Path]:
    """Return the files that have quick tests, and their folders."""
    files = [root / entry.partition("::")[0] for entry in quick_entries(root)]
    return frozenset(path for file in files for path in (file, *file.parents))


def is_slow(item: pytest.Item) -> bool:
    """Return whether the closest of a test's marks says that it is slow."""
    return next((mark.name for mark in item.iter_markers() if mark.name in (_NOT_SLOW, SLOW)), None) == SLOW


def tier_of(item: pytest.Item) -> str:
    """Return a test's tier. A slow test is quick only if the list names it, not merely its file."""
    entries = quick_entries(item.config.rootpath)
    if item.nodeid in entries or item.nodeid.partition("[")[0] in entries:
        return QUICK
    if is_slow(item):
        return SLOW
    return QUICK if item.nodeid.partition("::")[0] in entries else STANDARD


def pytest_configure() -> None:
    """Tests keep their files in memory if enough is free, so they do not wait for fsync."""
    if os.access(_MEMORY, os.W_OK) and shutil.disk_usage(_MEMORY).free > _MIN_FREE_BYTES:
        os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", _MEMORY)


def pytest_report_header(config: pytest.Config) -> str:
    one_in = config.getoption("--sample")
    sample = f"; one in {one_in} cases of each slow matrix" if one_in > 1 else ""
    return f"tiers: {', '.join(selected_tiers(config))} (--tier {', '.join(TIERS)} or {ALL}){sample}"


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """The quick tier imports only its own files, which saves time, and the packages that the others need."""
    if selected_tiers(config) == (QUICK,) and collection_path not in _quick_paths(config.rootpath):
        return True
    return None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    matrices: dict[str, list[pytest.Item]] = defaultdict(list)
    for item in items:
        if item.nodeid.startswith(SLOW_FOLDERS):
            item.add_marker(SLOW)
        if item.get_closest_marker("slow_except") and not is_slow(item):
            matrices[item.nodeid.partition("[")[0]].append(item)
    for cases in matrices.values():
        (count,) = cases[0].get_closest_marker("slow_except").args
        # By a hash, since every nth case of a product of parameters may have the same value of one.
        for item in sorted(cases, key=lambda case: zlib.crc32(case.nodeid.encode()))[count:]:
            item.add_marker(SLOW, append=False)
    tiers = selected_tiers(config)
    omitted = {item for item in items if tier_of(item) not in tiers}
    if (one_in := config.getoption("--sample")) > 1:
        omitted |= outside_sample(items, one_in, config.getoption("randomly_seed", 0))
    config.hook.pytest_deselected(items=list(omitted))
    items[:] = [item for item in items if item not in omitted]


def outside_sample(items: list[pytest.Item], one_in: int, seed: int) -> set[pytest.Item]:
    """Return the cases that a sample omits, which are the same on every worker."""
    matrices: dict[tuple[str, object], list[pytest.Item]] = defaultdict(list)
    for item in sorted(items, key=lambda item: item.nodeid):
        if tier_of(item) == SLOW and not item.nodeid.startswith(SLOW_FOLDERS):
            matrices[item.nodeid.partition("[")[0], configuration_of(item)].append(item)
    omitted = set()
    for (name, configuration), cases in matrices.items():
        random.Random(f"{seed} {name} {configuration}").shuffle(cases)
        omitted.update(cases[max(_MIN_SAMPLED if configuration is None else 1, len(cases) // one_in) :])
    return omitted


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(programs, "are_allowed", tier_of(item) == SLOW)
        return (yield)
