"""The tiers divide the suite: each test runs in exactly one."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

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


def outcomes(folder: Path, *arguments: str) -> dict[str, str]:
    """Return the outcomes of the tests in SUITE that run."""
    (folder / "test_suite.py").write_text(SUITE)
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
    quick, slow = outcomes(tmp_path), outcomes(tmp_path, "--tier=slow")
    assert outcomes(tmp_path, "--tier=all") == quick | slow
    assert (len(quick), len(slow), len(quick | slow)) == (5, 4, 9)
    assert (quick["test_plain"], quick["test_unmarked"], slow["test_marked"]) == (
        "PASSED",
        "FAILED",
        "PASSED",
    )
    assert outcomes(tmp_path, "test_suite.py::test_marked") == {"test_marked": "PASSED"}


@pytest.mark.slow
def test_a_sample_omits_only_cases_of_slow_matrices(tmp_path: Path) -> None:
    omitted = outcomes(tmp_path, "--tier=all").keys() - outcomes(tmp_path, "--tier=all", "--sample=4").keys()
    (case,) = omitted  # Two of its three slow cases stay.
    assert case.startswith("test_matrix[")
    assert case in outcomes(tmp_path, "--tier=slow")
