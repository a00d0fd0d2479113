"""The memory size is detected inside and outside a container."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.monitoring.host import cgroups, memory
from duckraft.engine.monitoring.host.memory import free_fraction

_MACHINE = "MemTotal: 1000 kB\nMemFree: 5 kB\nMemAvailable: 500 kB\n"
_V1 = {"memory.usage_in_bytes": "90000", "memory.stat": "inactive_file 0\ntotal_inactive_file 10000"}
_V2 = {"memory.current": "99000", "memory.stat": "anon 98000\ninactive_file 500\nactive_file 500"}
_NO_LIMIT_V1 = "9223372036854771712"


@pytest.mark.parametrize(
    ("membership", "files", "share"),
    [
        ("0::/\n", {}, 0.5),
        ("0::/\n", {"memory.max": "max\n", **_V2}, 0.5),
        ("0::/\n", {"memory.max": "100000\n", **_V2}, 0.02),
        (
            "0::/pod/inner\n",
            {"pod/memory.max": "100000", **{f"pod/{name}": text for name, text in _V2.items()}},
            0.02,
        ),
        ("0::/outside/name\n", {"memory.max": "100000", **_V2}, 0.02),
        (
            "4:cpu,memory:/docker/1\n0::/\n",
            {
                "memory/memory.limit_in_bytes": "100000",
                **{f"memory/{name}": text for name, text in _V1.items()},
            },
            0.2,
        ),
        (
            "4:memory:/\n",
            {
                "memory/memory.limit_in_bytes": _NO_LIMIT_V1,
                **{f"memory/{name}": text for name, text in _V1.items()},
            },
            0.5,
        ),
    ],
    ids=["none", "v2 without limit", "v2", "v2 above", "v2 seen from inside", "v1", "v1 without limit"],
)
def test_the_limit_of_the_container_counts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, membership: str, files: dict[str, str], share: float
) -> None:
    monkeypatch.setattr(memory, "_PROC", tmp_path / "proc")
    monkeypatch.setattr(cgroups, "_MEMBERSHIP", tmp_path / "proc/self/cgroup")
    monkeypatch.setattr(cgroups, "_GROUPS", tmp_path / "groups")
    written = {"proc/meminfo": _MACHINE, "proc/self/cgroup": membership}
    for name, text in {**written, **{f"groups/{name}": text for name, text in files.items()}}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert free_fraction() == pytest.approx(share)


def test_missing_memory_information_is_tolerated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(memory, "_PROC", tmp_path)
    assert free_fraction() is None


@pytest.mark.parametrize(
    ("total_mb", "processes", "limit_mb"), [(4350, 1, 3000), (8700, 2, 3000), (750, 1, 300), (400, 1, 100)]
)
def test_the_default_limit_leaves_room_for_the_rest(monkeypatch, total_mb, processes, limit_mb) -> None:
    monkeypatch.setattr(memory, "total_memory_bytes", lambda: total_mb * 10**6)
    assert memory.default_memory_limit(processes) == f"{limit_mb * 10**6} bytes"
