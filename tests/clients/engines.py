"""The recipes of docs/partitions.md run verbatim, in an isolated network namespace.

Ray and Spark listen on many ports and probe for cloud services. In the namespace they find only loopback.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
PYTHON = os.environ.get("DUCKRAFT_ENGINES_PYTHON", sys.executable)
"""This interpreter has the engines installed."""

_RECIPE = re.compile(r"^### ([^\n]+)\n+```python\n(.*?)^```$", re.MULTILINE | re.DOTALL)
RECIPES = dict(_RECIPE.findall((ROOT / "docs" / "partitions.md").read_text()))

_UNSHARE = (
    "unshare",
    "--user",
    "--map-root-user",
    "--net",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
)
"""Any processes that the program leaves running are killed when it exits."""
_SETTINGS = {
    "RAY_USAGE_STATS_ENABLED": "0",
    "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0",  # This restricts Ray to loopback on every system.
    # A short job ends before the JVM's optimizing compiler has paid for itself.
    "JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1",
    "SPARK_LOCAL_IP": "127.0.0.1",
    "SPARK_LOCAL_HOSTNAME": "localhost",
    "PYSPARK_PYTHON": PYTHON,
    "PYSPARK_SUBMIT_ARGS": "--master local[2] --conf spark.ui.enabled=false pyspark-shell",
    "PYTHONPATH": f"{ROOT / 'tests' / '_importroot'}{os.pathsep}{ROOT}",
}


def can_isolate() -> bool:
    """Return whether this system allows creating a network namespace."""
    has_programs = shutil.which("unshare") and shutil.which("ip")
    return bool(has_programs) and subprocess.run([*_UNSHARE, "true"], capture_output=True).returncode == 0


def has_module(module: str) -> bool:
    """Return whether the engines' interpreter can find a module."""
    code = f"import importlib.util, sys; sys.exit(importlib.util.find_spec({module!r}) is None)"
    return subprocess.run([PYTHON, "-c", code], capture_output=True).returncode == 0


def run_isolated(arguments: list[str], folder: Path, timeout_s: float) -> subprocess.CompletedProcess[str]:
    """Run Python with these arguments in a new network namespace, and return the completed process."""
    return subprocess.run(
        [*_UNSHARE, "sh", "-c", 'ip link set lo up && "$@"', "sh", PYTHON, *arguments],
        cwd=folder,
        env={**os.environ, **_SETTINGS},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=timeout_s,
    )
