"""The list of tests that fail on distributed tables, read from `expected_failures.toml`."""

from __future__ import annotations

import tomllib
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class Kind:
    """One table of the file, which describes the fields."""

    name: str
    reason: str
    tests: list[str]
    strict: bool = True
    run: bool = True


KINDS = [
    Kind(name, **fields)
    for name, fields in tomllib.loads(Path(__file__).with_suffix(".toml").read_text()).items()
]

_KIND_BY_ENTRY = {f"tests/{entry}": kind for kind in KINDS for entry in kind.tests}


def kind_of(node_id: str) -> Kind | None:
    """The kind that lists a case, or its whole test function; None if the case must pass."""
    return _KIND_BY_ENTRY.get(node_id) or _KIND_BY_ENTRY.get(node_id.partition("[")[0])
