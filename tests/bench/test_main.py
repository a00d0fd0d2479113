"""Every benchmark can be imported, and the manual's commands exist. Nothing here runs a benchmark."""

import re
import shlex

import click
import pytest

from tests.bench.__main__ import BENCHMARKS, main
from tests.bench.harness.contestants import ROOT

pytestmark = pytest.mark.slow


def test_every_benchmark_is_a_command():
    assert [name for name in BENCHMARKS if not isinstance(main.get_command(None, name), click.Command)] == []


def test_the_commands_of_the_manual_are_valid():
    page = (ROOT / "docs" / "performance.md").read_text(encoding="utf-8")
    quoted = [shlex.split(text) for text in re.findall(rf"`((?:{'|'.join(BENCHMARKS)})(?: [^`]+)?)`", page)]
    assert len(quoted) > 20
    for words in quoted:
        command = main
        while words and isinstance(command, click.Group) and not words[0].startswith("-"):
            command = command.get_command(None, words.pop(0))
        command.make_context("bench", words)
