"""The tiers divide the suite: each test runs in exactly one."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from .tiers import QUICK_LIST

ROOT = Path(__file__).parents[2]

SUITE = """
import pytest
from tests.clients.programs import program

def test_plain(): ...

@pytest.mark.slow
def test_marked():
    program("sh")

def test_unmarked():
    program("sh")

@pytest.mark.slow
class TestSlow:
    @pytest.mark.not_slow
    def test_exception(self): ...

@pytest.mark.slow_except(2)
@pytest.mark.parametrize("number", range(5))
def test_matrix(number): ...
"""

LISTED = """
import pytest

def test_listed(): ...

@pytest.mark.slow
def test_named(): ...

@pytest.mark.slow
def test_not_named(): ...
"""


def outcomes(folder: Path, *arguments: str) -> dict[str, str]:
    """Return the outcomes of the tests in SUITE and LISTED that run."""
    (folder / "test_suite.py").write_text(SUITE)
    (folder / "test_listed.py").write_text(LISTED)
    (folder / "tests").mkdir(exist_ok=True)
    (folder / QUICK_LIST).write_text("# A comment\ntest_listed.py\ntest_listed.py::test_named\n")
    paths = os.pathsep.join([str(ROOT), str(ROOT / "tests" / "_importroot")])
    done = subprocess.run(
        [
            sys.executable,
            "-m",
            "pytest",
            "-p",
            "tests.support.configurations.plugin",
            "-p",
            "tests.support.tiers",
            "-rA",
            *arguments,
        ],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": paths, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""},
        capture_output=True,
        text=True,
    )
    lines = [line.split() for line in done.stdout.splitlines() if line.startswith(("PASSED ", "FAILED "))]
    return {words[1].partition("::")[2]: words[0] for words in lines}


@pytest.mark.slow
def test_each_test_is_in_one_tier_and_only_slow_ones_get_programs(tmp_path: Path) -> None:
    quick, standard, slow = (outcomes(tmp_path, f"--tier={tier}") for tier in ("quick", "standard", "slow"))
    assert outcomes(tmp_path, "--tier=all") == quick | standard | slow
    assert quick.keys() == {"test_listed", "test_named"}
    assert (len(standard), len(slow), len(quick | standard | slow)) == (5, 5, 12)
    assert (standard["test_plain"], standard["test_unmarked"], slow["test_marked"]) == (
        "PASSED",
        "FAILED",
        "PASSED",
    )


@pytest.mark.slow
def test_the_default_tiers_depend_on_the_arguments(tmp_path: Path) -> None:
    (tmp_path / "test_unlisted.py").write_text("import a_package_that_is_not_installed")
    assert outcomes(tmp_path).keys() == {"test_listed", "test_named"}
    assert len(outcomes(tmp_path, "test_suite.py", "test_listed.py")) == 7
    assert outcomes(tmp_path, "test_suite.py::test_marked") == {"test_marked": "PASSED"}


@pytest.mark.slow
def test_a_sample_omits_only_cases_of_slow_matrices(tmp_path: Path) -> None:
    omitted = outcomes(tmp_path, "--tier=all").keys() - outcomes(tmp_path, "--tier=all", "--sample=4").keys()
    (case,) = omitted  # Two of its three slow cases stay.
    assert case.startswith("test_matrix[")
    assert case in outcomes(tmp_path, "--tier=slow")


def test_the_quick_list_names_tests_that_exist() -> None:
    """A renamed test would silently move to another tier."""
    for line in (ROOT / QUICK_LIST).read_text().splitlines():
        if line and not line.startswith("#"):
            path, _, name = line.removeprefix("!").partition("::")
            assert (ROOT / path).exists(), line
            assert not name or f"def {name.partition('[')[0]}(" in (ROOT / path).read_text(), line
