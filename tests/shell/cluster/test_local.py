"""A local cluster is stored in one directory."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.errors import OperationalError, ProgrammingError
from duckraft.proxy.node import ports
from duckraft.shell.cluster.configuration import node_options
from duckraft.shell.cluster.local import (
    LocalNode,
    find_node,
    find_nodes,
    make_nodes,
    wait_until_ready,
)
from duckraft.shell.cluster.processes import ProcessState


def names(nodes: list[LocalNode]) -> list[str]:
    return [node.name for node in nodes]


def test_a_new_cluster_has_three_nodes_that_share_a_secret_and_join_the_first(tmp_path: Path) -> None:
    nodes = make_nodes(tmp_path / "c", None)
    chosen = [node_options({}, node.configuration_path) for node in nodes]
    first, second, third = (options.member for options in chosen)
    assert (first.join, second.join) == ((), (first.listen,))
    assert third.join == (first.listen, second.listen)
    assert {first.secret_file, second.secret_file, third.secret_file} == {tmp_path / "c" / "secret"}
    assert (tmp_path / "c" / "secret").stat().st_mode & 0o777 == 0o600
    assert first.data == tmp_path / "c" / "n1"
    assert len({first.listen, *chosen[0].clients.lines, *chosen[0].clients.postgres}) == 3


def test_a_cluster_keeps_its_nodes_and_grows_on_request(tmp_path: Path) -> None:
    written = make_nodes(tmp_path, 2)[1].configuration_path.read_text()
    assert names(make_nodes(tmp_path, None)) == ["n1", "n2"]
    assert names(make_nodes(tmp_path, 1)) == ["n1", "n2"]
    (tmp_path / "n1.toml").unlink()
    assert names(make_nodes(tmp_path, 11))[-2:] == ["n10", "n11"]
    assert names(find_nodes(tmp_path))[:3] == ["n1", "n2", "n3"]
    assert (tmp_path / "n2.toml").read_text() == written


def test_no_port_is_given_to_two_nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The random choice returns the same ports each time, and none is in use yet."""
    monkeypatch.setattr("duckraft.proxy.node.ports.random.sample", lambda ports, _: list(ports))
    first = ports.LOWEST
    make_nodes(tmp_path, 2, f"127.0.0.1:{first}")
    nodes = make_nodes(tmp_path, 4)
    found = [port for node in nodes for port in node.ports]
    assert len(set(found)) == len(found) == 4 * 4


def test_dashboard_ports_count_up_from_the_given_port(tmp_path: Path) -> None:
    nodes = make_nodes(tmp_path, 2, "127.0.0.1:8080")
    assert [node.settings["http"] for node in nodes] == ["127.0.0.1:8080", "127.0.0.1:8081"]
    assert make_nodes(tmp_path, 3)[2].settings["http"].startswith("127.0.0.1:")
    with pytest.raises(ProgrammingError, match="cannot change the settings of existing nodes"):
        make_nodes(tmp_path, None, "127.0.0.1:9090")
    with pytest.raises(ProgrammingError, match="cannot change the settings of existing nodes"):
        make_nodes(tmp_path, 3, allow_files=True)


def test_a_directory_with_something_else_is_left_alone(tmp_path: Path) -> None:
    (tmp_path / "letter").write_text("dear Ada")
    with pytest.raises(ProgrammingError, match="does not contain a cluster"):
        make_nodes(tmp_path, None)
    with pytest.raises(ProgrammingError, match="no cluster found"):
        find_nodes(tmp_path)
    with pytest.raises(ProgrammingError, match="does not contain a cluster"):
        make_nodes(tmp_path / "letter", None)
    assert [path.name for path in tmp_path.iterdir()] == ["letter"]


def test_an_unknown_node_error_lists_the_existing_nodes(tmp_path: Path) -> None:
    make_nodes(tmp_path, 2)
    with pytest.raises(ProgrammingError, match='node "n3" does not exist') as caught:
        find_node(tmp_path, "n3")
    assert caught.value.hint == "Available nodes: n1, n2."


def test_a_startup_failure_shows_the_tail_of_the_nodes_log(tmp_path: Path) -> None:
    (node,) = make_nodes(tmp_path, 1)
    assert (node.state, node.process) == (ProcessState.STOPPED, None)
    node.log_path.write_text("first\n" * 9 + "last\n")
    with pytest.raises(OperationalError, match="node n1 has stopped") as caught:
        wait_until_ready([node], 10)
    assert (caught.value.detail or "").endswith("first\nlast")


def test_a_log_can_be_tailed_and_followed(tmp_path: Path) -> None:
    node = LocalNode("n1", tmp_path)
    assert node.read_log(5) == ("", 0)
    node.log_path.write_text("a\nb\nc\n")
    assert node.read_log(2) == ("b\nc\n", 6)
    assert node.read_log(0) == ("", 6)
    assert node.read_log_from(4) == ("c\n", 6)
