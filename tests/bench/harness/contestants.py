"""A contestant is a peer, or a layout of duckraft in the working tree or at an earlier commit.

It only describes what to run. `Bench` starts contestants, and any other system is a peer as soon as it has a label.
"""

from __future__ import annotations

import math
import os
import subprocess
from dataclasses import dataclass, replace
from pathlib import Path

import click

ROOT = Path(__file__).parents[3]
IMPORT_ROOT = Path("tests", "_importroot")


@dataclass(frozen=True)
class Commit:
    """The extracted source of a commit. `name` is its abbreviated hash."""

    name: str
    import_root: Path


@dataclass(frozen=True)
class Contestant:
    """duckraft is embedded if it has no `nodes`. `replicas` is the number of nodes in each of its `groups`."""

    label: str
    is_peer: bool = False
    nodes: int = 0
    groups: int = 0
    replicas: int = 1
    commit: Commit | None = None

    def __str__(self) -> str:
        return f"{self.label} @{self.commit.name}" if self.commit else self.label

    def variant(self, label: str) -> Contestant:
        """Return the same database under another label, to compare two ways of using it."""
        return replace(self, label=label)

    @property
    def environment(self) -> dict[str, str]:
        """Return the environment of a program that imports this contestant's duckraft."""
        import_root = self.commit.import_root if self.commit else ROOT / IMPORT_ROOT
        # Without cached bytecode, each start would compile the source.
        inherited = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
        return inherited | {"PYTHONPATH": str(import_root)}


DUCKDB = Contestant("DuckDB", is_peer=True)
POSTGRESQL = Contestant("PostgreSQL", is_peer=True)
EMBEDDED = Contestant("embedded")
SERVER = Contestant("server", nodes=1)
REPLICAS = Contestant("replicas", nodes=3)
GROUPS = Contestant("groups", nodes=2, groups=2)
LAYOUTS = {layout.label: layout for layout in (SERVER, REPLICAS, GROUPS)}


def in_groups(nodes: int, replicas: int = 1) -> Contestant:
    """Return a cluster with as few groups as leave no node unused."""
    groups = math.ceil(nodes / replicas)
    label = f"{groups} {'group' if groups == 1 else 'groups'} of {replicas}"
    return Contestant(label, nodes=nodes, groups=groups, replicas=replicas)


def check_out(revision: str, folder: Path) -> Commit:
    """Extract duckraft's source at a git revision into a folder. Raises click.ClickException."""

    def git(*arguments: str) -> bytes:
        done = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, check=False)
        if done.returncode:
            raise click.ClickException(f"git has no duckraft at {revision}: {done.stderr.decode().strip()}")
        return done.stdout

    name = git("rev-parse", "--short", "--verify", "--end-of-options", f"{revision}^0").decode().strip()
    archive = git("archive", name, "engine", "proxy", "shell", str(IMPORT_ROOT))
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return Commit(name, folder / IMPORT_ROOT)
