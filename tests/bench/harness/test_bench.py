"""The harness alternates contestants, summarizes their samples, writes JSON, and runs an earlier commit."""

import json
import shutil
import subprocess
import threading
from dataclasses import replace
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from tests.bench.harness.bench import Bench, benchmark
from tests.bench.harness.contestants import DUCKDB, EMBEDDED, ROOT, SERVER, Commit
from tests.bench.harness.meters import Loop, running
from tests.bench.harness.results import Results
from tests.bench.harness.worker import WorkerError


def has_history():
    command = ["git", "cat-file", "-e", "HEAD:./engine"]
    return shutil.which("git") and not subprocess.run(command, cwd=ROOT, capture_output=True).returncode


needs_history = pytest.mark.skipif(not has_history(), reason="the source has no git history")


def run(function, *arguments):
    return CliRunner().invoke(benchmark(runs=3)(function), arguments)


def sample(bench):
    seconds = {DUCKDB: iter([1, 2, 9]), EMBEDDED: iter([6, 4, 5])}
    for one in bench.turns(bench.contestants(DUCKDB, EMBEDDED)):
        bench.record("load", one, next(seconds[one]), "s")


def test_contestants_alternate_and_take_turns_to_go_first():
    assert "".join(Bench(runs=3).turns("abc")) == "abccbaabc"


def test_the_table_has_the_median_the_spread_and_the_ratio():
    result = run(sample)
    assert result.exit_code == 0
    assert [" ".join(line.split()) for line in result.output.splitlines()[-2:]] == [
        "load DuckDB 2 s 1 to 9",
        "embedded 5 s 4 to 6 2.5 × DuckDB",
    ]


def test_json_has_the_setup_and_all_samples(tmp_path):
    run(sample, "--runs", "2", "--json", str(tmp_path / "out.json"))
    document = json.loads((tmp_path / "out.json").read_text())
    assert document["parameters"] == {"runs": 2, "commit": None}
    assert document["hardware"]["cores"] >= 1
    assert document["versions"].keys() == {"duckraft", "DuckDB", "Python"}
    assert [(one["contestant"], one["samples"], one["median"]) for one in document["results"]] == [
        ("DuckDB", [1, 2], 1.5),
        ("embedded", [6, 4], 5),
    ]


@pytest.mark.parametrize(
    "fail", [lambda bench: bench.check(EMBEDDED, False, "wrong"), lambda _: 1 / 0], ids=["check", "exception"]
)
def test_a_failed_benchmark_still_reports_its_samples(tmp_path, fail):
    def failing(bench):
        sample(bench)
        fail(bench)

    assert run(failing, "--json", str(tmp_path / "out.json")).exit_code == 1
    document = json.loads((tmp_path / "out.json").read_text())
    assert (len(document["results"]), len(document["faults"])) == (2, 1)


def test_without_a_peer_each_version_is_its_own_baseline():
    results, commit = Results(), Commit("old", Path())
    plain, keyed = EMBEDDED.variant("plain"), EMBEDDED.variant("keyed")
    earlier = replace(plain, commit=commit), replace(keyed, commit=commit)
    for one, seconds in zip((plain, keyed, *earlier), (1, 2, 2, 8), strict=True):
        results.record("insert", one, seconds, "s")
    assert [one["ratios"] for one in results.as_json()] == [
        {"plain @old": 0.5},
        {"plain": 2, "keyed @old": 0.25},
        {},
        {"plain @old": 4},
    ]


def test_loops_run_concurrently_and_their_exceptions_are_raised():
    everyone = threading.Barrier(3, timeout=30)

    def fail():
        everyone.wait()
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError), running([Loop(fail), paced := Loop(everyone.wait, period_s=3600)]):
        everyone.wait()
    assert len(paced.latencies_s) == 1


@needs_history
def test_an_unknown_revision_is_refused():
    with pytest.raises(click.ClickException, match="git has no duckraft at no-such-revision"):
        Bench(1, "no-such-revision")


@pytest.mark.slow
@needs_history
def test_an_earlier_commit_runs_its_own_source_embedded_and_as_a_server(tmp_path):
    with Bench(1, "HEAD") as bench:
        *current, embedded, server = bench.contestants(DUCKDB, EMBEDDED, SERVER)
        assert current == [DUCKDB, EMBEDDED, SERVER]
        imports = tmp_path / "imports"
        with (bench.commit.import_root / "duckraft" / "__init__.py").open("a") as source:
            source.write(f"\nwith open({str(imports)!r}, 'a') as log: log.write('x')\n")
        with bench.embed(embedded) as worker:
            assert worker.execute("SELECT 1") == [(1,)]
            with pytest.raises(WorkerError, match="missing"):
                worker.execute("FROM missing")
        assert imports.read_text() == "x"
        with bench.serve(server) as deployment:
            assert deployment.target.query("SELECT 1") == [(1,)]
        assert imports.read_text().startswith("xx")
