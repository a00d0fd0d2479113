"""The pages that are generated from the code are up to date.

`DUCKRAFT_REWRITE_DOCS=1 pytest tests/docs/generated` regenerates them.
"""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from duckraft.shell.cli import shell_command
from tests.clients.programs import program

from . import admin, metrics, settings
from .manual import manual

DOCS = Path(__file__).parents[3] / "docs"


def check(name: str, made: str) -> None:
    """Assert that a page is up to date."""
    if os.environ.get("DUCKRAFT_REWRITE_DOCS"):
        (DOCS / name).write_text(made)
    assert (DOCS / name).read_text() == made


@pytest.mark.parametrize(
    ("name", "made"),
    [
        ("admin.md", admin.commands_page),
        ("system-tables.md", admin.system_tables_page),
        ("metrics.md", metrics.page),
        ("settings.md", settings.page),
        ("duckraft.1", manual),
    ],
)
def test_a_generated_page_is_up_to_date(name: str, made: Callable[[], str]) -> None:
    check(name, made())


def test_every_option_of_the_shell_is_on_the_manual_page() -> None:
    text = manual().replace("\\-", "-")
    assert all(
        option in text for parameter in shell_command.params for option in parameter.opts if "-" in option
    )


@pytest.mark.slow
def test_man_can_read_the_manual_page() -> None:
    done = subprocess.run(
        [program("groff"), "-man", "-Tutf8", "-ww", "-z"],
        input=manual(),
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stderr == ""


def test_systemd_leaves_it_to_a_node_to_stop_its_groups() -> None:
    """By default systemd signals all processes of a service at once, and groups would end under the node's clients."""
    (unit,) = re.findall(
        r"^\[Service\]\n(.*?)\n\n", (DOCS / "install.md").read_text(), re.MULTILINE | re.DOTALL
    )
    assert "KillMode=mixed" in unit.splitlines()
