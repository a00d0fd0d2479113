"""A sample of `perf` counts for exactly one category."""

import click
import pytest

from tests.bench.live.profiles import account, check_perf

CLIENTS = 7


@pytest.mark.parametrize(
    ("thread", "process", "file", "category"),
    [
        ("swapper", 0, "[kernel.kallsyms]", "idle"),
        ("duckraft-worker", 9, "[kernel.kallsyms]", "kernel"),
        ("duckraft-worker", 9, "/env/site-packages/_duckdb.abi3.so", "query engine"),
        ("duckraft-worker", 9, "/duckdb/env/bin/python3.14", "Python"),
        ("duckraft-worker", 9, "/env/site-packages/pyarrow/libarrow.so.2700", "Arrow and NumPy"),
        ("a name with 2", 9, "/usr/lib/libc.so.6", "allocator and C library"),
        ("duckraft-flushe", 9, "/env/site-packages/_duckdb.abi3.so", "flushes and compaction"),
        ("duckraft-compac", 9, "[kernel.kallsyms]", "flushes and compaction"),
        ("ThreadPoolExecu", CLIENTS, "/env/bin/python3.14", "clients"),
    ],
)
def test_a_sample_counts_for_its_thread_or_else_for_its_library(thread, process, file, category):
    sample = f"{thread:>16} {process:>5}    2500000      7f0c0786cb59 ({file})"
    spent_ms = account([sample, sample], clients=CLIENTS)
    assert {name: took_ms for name, took_ms in spent_ms.items() if took_ms} == {category: 5.0}


def test_a_profile_is_refused_without_perf(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(click.ClickException, match="needs Linux's perf"):
        check_perf()
