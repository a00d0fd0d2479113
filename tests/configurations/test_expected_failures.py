"""The list of expected failures names tests that exist, each once."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

from .expected_failures import KINDS

TESTS = Path(__file__).parent.parent
ENTRIES = [entry for kind in KINDS for entry in kind.tests]


def test_every_entry_names_a_test_function() -> None:
    functions = {tuple(entry.partition("[")[0].split("::")) for entry in ENTRIES}
    assert [
        (file, name) for file, name in functions if f"\ndef {name}(" not in (TESTS / file).read_text()
    ] == []


def test_no_case_is_listed_twice() -> None:
    assert [entry for entry, count in Counter(ENTRIES).items() if count > 1] == []
    assert [entry for entry in ENTRIES if "[" in entry and entry.partition("[")[0] in ENTRIES] == []
