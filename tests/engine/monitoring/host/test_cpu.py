"""Idle CPU is measured inside and outside a container."""

from __future__ import annotations

import time

import psutil
import pytest

from duckraft.engine.monitoring.host import cgroups
from duckraft.engine.monitoring.host.cpu import CpuHeadroom, usage


def test_the_tightest_limit_applies_and_unknown_usage_counts_as_busy():
    now_s, used = 0.0, {"machine": (100.0, 8), "pod": (5.0, 2)}
    room = CpuHeadroom(lambda: used, lambda: now_s)
    assert room.idle_share() == 0
    now_s, used = 2.0, {"machine": (104.0, 8), "pod": (8.0, 2)}
    assert room.idle_share() == 0.25
    now_s, used = 2.1, {"machine": (104.0, 8), "pod": (8.0, 2)}
    assert room.idle_share() == 0.25
    now_s = 3.0
    assert room.idle_share() == 1
    now_s = 3600.0
    assert room.idle_share() == 0


@pytest.mark.parametrize(
    ("membership", "files", "quotas"),
    [
        ("0::/\n", {}, []),
        ("0::/\n", {"cpu.max": "max 100000\n", "cpu.stat": "usage_usec 7000000\n"}, []),
        (
            "0::/pod/inner\n",
            {"pod/cpu.max": "50000 100000\n", "pod/cpu.stat": "usage_usec 7000000"},
            [(7, 0.5)],
        ),
        *(
            (
                "4:cpu,cpuacct:/docker/1\n",
                {
                    "cpu/cpu.cfs_quota_us": quota,
                    "cpu/cpu.cfs_period_us": "1000",
                    "cpu/cpuacct.usage": "3000000000",
                },
                quotas,
            )
            for quota, quotas in (("2000\n", [(3, 2)]), ("-1\n", []))
        ),
    ],
)
def test_quotas_of_containers_are_found(tmp_path, monkeypatch, membership, files, quotas):
    for name, text in {"membership": membership, **files}.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(cgroups, "_MEMBERSHIP", tmp_path / "membership")
    monkeypatch.setattr(cgroups, "_GROUPS", tmp_path)
    assert [found for name, found in usage().items() if name != "machine"] == quotas


@pytest.mark.slow
def test_process_cpu_time_counts_toward_machine_usage():
    before_s, ends_s = usage()["machine"][0], time.process_time() + 0.5
    while time.process_time() < ends_s:
        pass
    assert usage()["machine"][0] - before_s > 0.3


def test_a_machine_without_cpu_times_counts_as_busy(monkeypatch):
    def hidden(**_):
        raise PermissionError

    monkeypatch.setattr(psutil, "cpu_times", hidden)
    now_s = 0.0
    room = CpuHeadroom(clock=lambda: now_s)
    room.idle_share()
    now_s = 1.0
    assert room.idle_share() == 0
