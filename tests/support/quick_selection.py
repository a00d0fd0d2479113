"""`python -m tests.support.quick_selection` chooses the files of the quick tier by line coverage per second.

    measure FOLDER [pytest's arguments]    run tests, record each file's lines and CPU time, and print the line coverage
    choose FOLDER                          rewrite the last part of `tests/quick.txt` from that record

The choice needs a measurement of `--tier quick --tier standard`, which takes about 25 minutes on two cores. This module
is also the pytest plugin that measures. It sees the workers, but not the processes that tests start.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections import Counter, defaultdict
from pathlib import Path

import click
import coverage
import pytest

ROOT = Path(__file__).parents[2]
SOURCES = [str(ROOT / name) for name in ("engine", "proxy", "shell")]

_QUICK_LIST = ROOT / "tests" / "quick.txt"
_CHOSEN = "# Chosen by `python -m tests.support.quick_selection`, which rewrites the lines below.\n"
_FOLDER_VARIABLE = "DUCKRAFT_MEASUREMENTS"
_UNIT_TEST_S = 0.025
"""A file whose tests take less on average has unit tests, and is chosen whatever it covers."""


class _Recorder:
    """This plugin records the lines, the time and the number of tests of each file that a worker runs."""

    def __init__(self, folder):
        self._folder, self._file = folder, ""
        self._seconds, self._tests = Counter(), Counter()
        self._coverage = coverage.Coverage(
            folder / "lines", data_suffix=True, config_file=False, source=SOURCES
        )
        self._coverage.start()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item):
        if (file := item.nodeid.partition("::")[0]) != self._file:
            self._file = file
            self._coverage.switch_context(file)
        began_s = _cpu_s()
        result = yield
        self._seconds[file] += _cpu_s() - began_s
        self._tests[file] += 1
        return result

    def pytest_sessionfinish(self):
        self._coverage.stop()
        self._coverage.save()
        costs = {file: (seconds, self._tests[file]) for file, seconds in self._seconds.items()}
        (self._folder / f"costs.{os.getpid()}").write_text(json.dumps(costs))


def _cpu_s():
    """Return the CPU time of this process and its finished children, which a busy machine changes little."""
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


def pytest_load_initial_conftests(early_config):
    """Start before the first module of duckraft is imported."""
    if "PYTEST_XDIST_WORKER" in os.environ:
        early_config.pluginmanager.register(_Recorder(Path(os.environ[_FOLDER_VARIABLE])))


def choose_files(lines, seconds, required, budget_s):
    """Return the required files, and those that add the most lines per second until the budget is spent."""
    chosen = set(required)
    covered = set().union(*(lines[file] for file in chosen))
    left_s = budget_s - sum(seconds[file] for file in chosen)
    gains = {file: lines[file] - covered for file in sorted(seconds.keys() - chosen)}
    while gains := {file: gain for file, gain in gains.items() if gain and seconds[file] <= left_s}:
        best = max(gains, key=lambda file: len(gains[file]) / seconds[file])
        chosen.add(best)
        left_s -= seconds[best]
        added = gains.pop(best)
        for gain in gains.values():
            gain -= added
    return chosen


def _lines_by_test_file(folder):
    data, lines = coverage.CoverageData(folder / "lines"), defaultdict(set)
    data.read()
    for source in data.measured_files():
        for number, files in data.contexts_by_lineno(source).items():
            if "" not in files:  # Otherwise it runs on import.
                line = source, number
                for file in files:
                    lines[file].add(line)
    return lines


@click.group()
def main():
    """Measure the tests, and choose the quick tier."""


@main.command(context_settings={"ignore_unknown_options": True})
@click.argument("folder", type=Path)
@click.argument("arguments", nargs=-1)
def measure(folder, arguments):
    """Run pytest, record the lines and the time of each file in a new folder, and print the line coverage."""
    folder.mkdir()
    command = [sys.executable, "-m", "pytest", "-p", __spec__.name, *arguments]
    done = subprocess.run(command, cwd=ROOT, env=os.environ | {_FOLDER_VARIABLE: str(folder.resolve())})
    measured = coverage.Coverage(folder / "lines", config_file=False, source=SOURCES)
    measured.combine()
    measured.save()
    with (folder / "report.txt").open("w") as report:
        click.echo(f"line coverage: {measured.report(file=report):.1f} %")
    raise SystemExit(done.returncode)


@main.command()
@click.argument("folder", type=Path)
@click.option("--share", default=0.17, show_default=True, help="Of the time of all measured tests.")
def choose(folder, share):
    """Choose the unit tests, and then the files that cover the most lines per second."""
    costs = {
        file: cost for path in folder.glob("costs.*") for file, cost in json.loads(path.read_text()).items()
    }
    budget_s = share * sum(seconds for seconds, _ in costs.values())
    by_hand = _QUICK_LIST.read_text().partition(_CHOSEN)[0]
    listed = set(by_hand.splitlines())
    excluded = tuple(line[1:] for line in listed if line.startswith("!"))
    seconds = {
        file: costs[file][0] for file in costs if not file.startswith(excluded) and (ROOT / file).exists()
    }
    required = {file for file in seconds if file in listed or seconds[file] / costs[file][1] < _UNIT_TEST_S}
    chosen = choose_files(_lines_by_test_file(folder), seconds, required, budget_s)
    _QUICK_LIST.write_text(by_hand + _CHOSEN + "".join(f"{file}\n" for file in sorted(chosen - listed)))
    click.echo(f"{len(chosen)} of {len(costs)} files, with {sum(costs[file][1] for file in chosen)} tests")


if __name__ == "__main__":
    main(prog_name="python -m tests.support.quick_selection")
