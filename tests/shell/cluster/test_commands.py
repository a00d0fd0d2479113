"""`duckraft cluster` starts, disrupts and stops real processes."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import duckdb
import pytest

import duckraft
from duckraft.engine.errors import OperationalError
from duckraft.shell import cli, exit_codes
from duckraft.shell.cluster.commands import election_note
from duckraft.shell.cluster.local import find_node, find_nodes
from duckraft.shell.cluster.processes import ProcessState
from tests.shell.support import ask, environment
from tests.support.waiting import until

Capture = pytest.CaptureFixture[str]
Run = Callable[..., str]


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Provide a cluster directory, and stop its processes after the test."""
    for name, value in environment().items():
        monkeypatch.setenv(name, value)
    monkeypatch.chdir(tmp_path)
    folder = tmp_path / "duckraft-cluster"
    yield folder
    for path in folder.glob("*.toml"):
        node = find_node(folder, path.stem)
        print(node.read_log(30)[0])  # Shown if the test has failed.
        process = node.process
        if process is not None:
            process.send(signal.SIGKILL)
            assert process.wait(30)
            reap(process.id)


def reap(id_: int) -> None:
    """Reap an exited child of this process."""
    try:
        os.waitpid(id_, 0)
    except ChildProcessError:
        return


@pytest.fixture
def run(folder: Path, capsys: Capture) -> Run:
    """Run a command that must succeed, and return its output."""

    def run(*arguments: str) -> str:
        code = cli.run(["cluster", *arguments])
        printed = capsys.readouterr()
        assert code == exit_codes.SUCCESS, printed.err
        assert not printed.err or (arguments == ("status",) and printed.err.startswith("No primary"))
        return printed.out

    return run


def states(status: str) -> dict[str, str]:
    """Return the state of each node."""
    return {line.split()[0]: line.split()[1] for line in status.splitlines()[1:]}


@pytest.mark.slow
def test_cluster_lifecycle(run: Run, folder: Path, capsys: Capture) -> None:
    """A cluster keeps its addresses and data while its nodes are killed, paused, stopped and started."""
    said = run("up")
    addresses = {node.name: node.settings["lines"][0] for node in find_nodes(folder)}
    assert list(addresses) == ["n1", "n2", "n3"]
    assert all(f"duckraft duckraft://{address}\n" in said for address in addresses.values())
    ask(addresses["n2"], "CREATE TABLE t AS SELECT 1 AS a")
    assert ask(addresses["n3"], "SELECT a FROM t") == [[1]]
    assert states(run("status")) == dict.fromkeys(addresses, "running")
    until(lambda: run("status").count("primary") == 1)  # There may be an election just now.

    run("kill", "n1")
    run("pause", "n2")
    assert states(run("status")) == {"n1": "stopped", "n2": "paused", "n3": "running"}
    until(lambda: cli.run(["cluster", "status"]) == 0 and "1 of 3 nodes running" in capsys.readouterr().err)
    assert cli.run(["cluster", "start", "n2"]) == exit_codes.NO_DATABASE
    assert "node n2 is paused" in capsys.readouterr().err
    run("resume", "n2")
    ask(addresses["n2"], "INSERT INTO t VALUES (2)")
    assert run("start", "n1") == "n1 is ready\n"
    assert ask(addresses["n1"], "SELECT count(*) FROM t") == [[2]]

    run("pause", "n3")
    run("stop")
    assert states(run("status")) == dict.fromkeys(addresses, "stopped")
    assert "event=stopped" in run("logs", "n2")
    run("up")
    assert {node.name: node.settings["lines"][0] for node in find_nodes(folder)} == addresses
    assert ask(addresses["n3"], "SELECT count(*) FROM t") == [[2]]


@pytest.mark.slow
def test_a_node_that_was_removed_joins_again_with_a_new_directory(
    run: Run, folder: Path, capsys: Capture
) -> None:
    """This includes the bootstrap node, which would otherwise create a second cluster."""
    run("up", "--nodes", "2")
    first, second = (node.settings["lines"][0] for node in find_nodes(folder))
    ask(second, "DRAIN NODE n1")
    with pytest.raises(OperationalError, match="is drained"):
        ask(second, "FAILOVER TO n1")
    ask(second, "CREATE TABLE t AS SELECT 1 AS a")
    ask(second, "REMOVE NODE n1")
    assert "n1 was removed from the cluster. Delete" in run("up")
    assert states(run("status")) == {"n1": "removed", "n2": "running"}
    assert cli.run(["cluster", "start", "n1"]) == exit_codes.NO_DATABASE
    assert "node n1 was removed" in capsys.readouterr().err
    shutil.rmtree(folder / "n1")
    run("start", "n1")
    assert ask(first, "SELECT a FROM t") == [[1]]
    # Which of them is the primary may change while the machine has other things to do.
    assert ask(first, "SELECT node FROM duckraft.nodes WHERE role IN ('primary', 'replica')") == [
        ["n1"],
        ["n2"],
    ]


@pytest.mark.parametrize("command", ["up", "status", "start", "stop", "kill", "pause", "resume", "logs"])
def test_every_command_locates_the_cluster_the_same_way(command: str, capsys: Capture) -> None:
    cli.run(["cluster", command, "--help"])
    assert "--dir DIR" in capsys.readouterr().out


@pytest.mark.parametrize("command", ["kill", "pause", "resume"])
def test_a_node_that_does_not_run_cannot_be_signalled(command: str, folder: Path, capsys: Capture) -> None:
    assert cli.run(["cluster", command, "n1"]) == exit_codes.USAGE
    assert 'no cluster found in "duckraft-cluster"' in capsys.readouterr().err
    folder.mkdir()
    (folder / "n1.toml").touch()
    assert cli.run(["cluster", command, "n1"]) == exit_codes.NO_DATABASE
    assert "node n1 is not running" in capsys.readouterr().err


def test_up_takes_the_directory_as_an_argument_too(tmp_path: Path, capsys: Capture) -> None:
    (tmp_path / "letter.txt").write_text("Dear Ada")
    assert cli.run(["cluster", "up", str(tmp_path)]) == exit_codes.USAGE
    assert f'"{tmp_path}" is not empty and does not contain a cluster' in capsys.readouterr().err


@pytest.mark.slow
def test_nodes_form_groups_where_there_are_more_of_them_than_replicas(run: Run, folder: Path) -> None:
    """This also works with authentication, and with a file in the current directory that is named like a module."""
    assert cli.run(["source", "-qc", "CREATE USER ada PASSWORD 'sesame' SUPERUSER"]) == exit_codes.SUCCESS
    Path("uvloop.py").write_text("raise SystemExit('imported from the current directory')")
    said = run("up", "--nodes", "2", "--replicas", "1", "--from", "source")
    assert "distributed across g1 (n1), g2 (n2)\n" in said
    urls = [f"duckraft://ada:sesame@{node.settings['lines'][0]}" for node in find_nodes(folder)]
    with duckraft.connect(urls[0]) as first, duckraft.connect(urls[1]) as second:
        first.execute("CREATE TABLE t (id INTEGER) SHARD BY HASH (id)")
        second.execute("INSERT INTO t FROM range(100)")
        assert first.execute("SELECT count(*) FROM t").fetchall() == [(100,)]
        limit = "SELECT parse_formatted_bytes(current_setting('memory_limit'))"
        half = [(pytest.approx(duckdb.connect().execute(limit).fetchall()[0][0] / 2, rel=0.1),)]
        assert until(lambda: first.execute(limit).fetchall() == half)
        assert first.execute(f"{limit} FROM t WHERE id = 1").fetchall() == half

    node = find_node(folder, "n2")
    (group,) = node.group_processes
    run("pause", "n2")
    assert until(lambda: group.state is ProcessState.PAUSED)
    run("resume", "n2")
    assert "degraded" not in run("status")
    group.send(signal.SIGSTOP)
    assert until(lambda: node.groups_down == 1)
    assert "n2    degraded" in run("status")
    group.send(signal.SIGCONT)
    assert run("restart") == "Restarted n2, n1\n"
    assert group.state is ProcessState.STOPPED
    with duckraft.connect(urls[0]) as first:
        assert first.execute("SELECT count(*) FROM t").fetchall() == [(100,)]
    assert "node=n2 group=g2" in node.read_log(1000)[0]
    assert "n2.2" not in node.read_log(1000)[0]


@pytest.mark.slow
def test_a_cluster_begins_with_a_copy_of_a_database(run: Run, folder: Path, capsys: Capture) -> None:
    assert cli.run(["my shop", "-qc", "CREATE TABLE t AS FROM range(10)"]) == exit_codes.SUCCESS
    for arguments, told in (
        (["cluster", "up", "my shop"], "--from"),
        (["start", "--name", "n1", "--data", "my shop"], "--from"),
        (["cluster", "up", "--from", "missing"], "there is no database"),
    ):
        done = subprocess.run(
            [sys.executable, "-m", "duckraft.shell", *arguments], capture_output=True, text=True, check=False
        )
        assert (done.returncode != 0, told in done.stderr, folder.exists()) == (True, True, False)
    for _ in range(2):
        assert run("up", "--nodes", "2", "--from", "my shop").startswith("2 nodes ready")
    second = find_node(folder, "n2").settings["lines"][0]
    ask(second, "INSERT INTO t VALUES (100)")
    assert ask(second, "SELECT sum(range)::INTEGER FROM t") == [[145]]
    assert cli.run(["cluster", "up", "--from", "other"]) == exit_codes.USAGE
    assert "cannot use --from: a cluster already exists" in capsys.readouterr().err


@pytest.mark.slow
def test_a_cluster_with_a_first_superuser_requires_logins_but_shows_its_status(run, folder, monkeypatch):
    monkeypatch.setenv("DUCKRAFT_SUPERUSER_PASSWORD", "sesame")
    run("up", "--nodes", "1")
    (address,) = find_node(folder, "n1").settings["lines"]
    with duckraft.connect(f"duckraft://postgres:sesame@{address}") as connection:
        assert connection.execute("SHOW USERS").fetchone()[0] == "postgres"
    with pytest.raises(OperationalError, match="password authentication failed"):
        duckraft.connect(f"duckraft://postgres:wrong@{address}")
    until(lambda: "primary" in run("status"))


def test_the_status_explains_a_missing_primary() -> None:
    roles = {"n1": "primary", "n2": "replica", "n3": "replica"}
    assert election_note(roles, {"n1", "n2"}, roles) == election_note({}, set(), roles) == ""
    assert "an election is in progress" in election_note(roles, {"n2", "n3"}, roles)
    assert "needs a majority, with 1 of 3" in election_note(roles, {"n2"}, roles)
    assert "the nodes are starting" in election_note({}, {"n2", "n3"}, roles)
