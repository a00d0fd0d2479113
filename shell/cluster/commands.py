"""`duckraft cluster` starts, stops and injects faults into a cluster on this machine.

It signals only processes that it has started. `local.py` manages the directory and processes, and `start.py` runs a
node of a cluster on several machines.
"""

from __future__ import annotations

import math
import signal
import sys
import time
from collections.abc import Callable, Collection, Mapping, Sequence, Set
from functools import wraps
from pathlib import Path
from typing import Any

import click

from duckraft.engine.errors import Error, OperationalError, ProgrammingError

from .. import exit_codes
from ..messages import describe, escape_controls, print_table
from .local import LocalNode, find_node, find_nodes, make_nodes, shared_address, wait_until_ready
from .probe import LOG_IN_NEEDED, ROLES, query_node
from .processes import ProcessState
from .settings import ADDRESS

_FOLDER = Path("duckraft-cluster")
_START_TIMEOUT_S = 60.0
_STOP_TIMEOUT_S = 60.0
_KILL_TIMEOUT_S = 10.0
_QUERY_TIMEOUT_S = 2.0
_POLL_S = 0.2
_SETTINGS = {"help_option_names": ["-h", "--help"], "max_content_width": 100}

_folder_option = click.option(
    "--dir",
    "folder",
    metavar="DIR",
    default=_FOLDER,
    show_default=True,
    type=click.Path(path_type=Path),
    help="Cluster directory.",
)
_name_argument = click.argument("name")


@click.group("cluster", context_settings=_SETTINGS)
def cluster_command() -> None:
    """Run a multi-node cluster in the background on this machine.

    The data, logs and settings of all nodes are stored in one directory, duckraft-cluster by default.
    """


def _report_errors[**P](command: Callable[P, None]) -> Callable[P, int]:
    """Wrap a command so that it prints errors to standard error and returns an exit code."""

    @wraps(command)
    def run(*args: P.args, **kwargs: P.kwargs) -> int:
        try:
            command(*args, **kwargs)
        except Error as error:
            print(describe(error), file=sys.stderr)
            return exit_codes.USAGE if isinstance(error, ProgrammingError) else exit_codes.NO_DATABASE
        return exit_codes.SUCCESS

    return run


@cluster_command.command("up")
@click.argument("place", metavar="[DIR]", required=False, type=click.Path(path_type=Path))
@_folder_option
@click.option(
    "--nodes",
    type=click.IntRange(1, 99),
    metavar="N",
    help="Minimum number of nodes.  [default: 3 in a new cluster]",
)
@click.option(
    "--replicas",
    type=click.IntRange(1, 99),
    metavar="N",
    help="Number of nodes that store each shard.  [default: all, or the previous value]",
)
@click.option(
    "--groups",
    "group_count",
    type=click.IntRange(1, 99),
    metavar="N",
    help="Divide this machine among N nodes, each with one unreplicated group, behind one PostgreSQL port.",
)
@click.option(
    "--postgres",
    type=ADDRESS.converter,
    metavar=ADDRESS.placeholder,
    help="PostgreSQL address that all nodes of a new cluster share.  [default: a free port, with --groups]",
)
@click.option(
    "--http",
    type=ADDRESS.converter,
    metavar=ADDRESS.placeholder,
    help="Address of the first node's monitoring page; the other nodes use the following ports.  "
    "[default: any free ports]",
)
@click.option(
    "--allow-files", is_flag=True, help="Allow SQL on new nodes to read and write files on this machine."
)
@click.option(
    "--from",
    "source",
    type=click.Path(path_type=Path),
    metavar="DIR",
    help="Initialize a new cluster with a copy of this database, such as a restored backup.",
)
@_report_errors
def _up(
    place: Path | None,
    folder: Path,
    nodes: int | None,
    replicas: int | None,
    group_count: int | None,
    postgres: str | None,
    http: str | None,
    allow_files: bool,
    source: Path | None,
) -> None:
    """Start a cluster, or its stopped nodes.

    Creates the cluster if it does not exist, and waits until it accepts connections. DIR is short for --dir DIR.
    """
    started_at = time.monotonic()
    if group_count is not None:
        if nodes is not None or replicas is not None:
            raise ProgrammingError(
                "cannot combine --groups with --nodes or --replicas",
                sqlstate="22023",
                hint="For replicated groups behind one port, use --nodes, --replicas and --postgres.",
            )
        nodes, replicas = group_count, 1
    found = make_nodes(
        place or folder,
        nodes,
        http,
        allow_files=allow_files,
        source=source,
        shares_machine=bool(group_count or postgres),
        postgres=postgres,
    )
    for node in found:
        if not node.was_removed:
            node.start()
    # Copying a source database has no timeout, since its duration depends on the size.
    wait_until_ready(found, _START_TIMEOUT_S if source is None else math.inf)
    removed = [node for node in found if node.was_removed]
    found = [node for node in found if node not in removed]
    groups = []
    if replicas is not None:
        from .statements import form_groups  # Imported lazily: it is slow to load.

        groups = form_groups(found, replicas, _START_TIMEOUT_S)
    count = "1 node ready" if len(found) == 1 else f"{len(found)} nodes ready"
    print(f"{count} after {time.monotonic() - started_at:.1f} s. Connect to any of them:")
    print_table(
        (node.name, _psql(node.settings.get("postgres", ())), _duckraft(node.settings)) for node in found
    )
    if (shared := shared_address(found)) is not None:
        print(f"All nodes share one port: {_psql([shared])}")
    if groups:
        print(f"Tables with SHARD BY are distributed across {', '.join(groups)}")
    if found and (dashboard := found[0].settings.get("http")):
        print(f"Dashboard: http://{dashboard}")
    for node in removed:
        removal = _removed_error(node)
        print(f"{removal.message}. {removal.hint}")


@cluster_command.command("status")
@_folder_option
@_report_errors
def _status(folder: Path) -> None:
    """Show the status of the nodes.

    Lists the state, role and client addresses of each node. A node is degraded while the process of one of its
    replication groups is not running.
    """
    nodes = find_nodes(folder)
    roles = _roles(nodes)
    rows = [("node", "state", "role", "pid", "postgres", "lines")]
    for node in nodes:
        state, settings = node.state, node.settings
        is_alive = state is not ProcessState.STOPPED and node.process is not None
        rows.append(
            (
                node.name,
                _state_of(node),
                roles.get(node.name, "") if state is ProcessState.RUNNING else "",
                str(node.process.id) if is_alive and node.process is not None else "",
                ",".join(settings.get("postgres", ())),
                ",".join(settings.get("lines", ())),
            )
        )
    print_table(rows)
    running = {node.name for node in nodes if node.state is ProcessState.RUNNING}
    if note := election_note(roles, running, [node.name for node in nodes if not node.was_removed]):
        click.echo(note, err=True)  # Scripts read the table.


def election_note(roles: Mapping[str, str], running: Set[str], members: Collection[str]) -> str:
    """Explain why no running node is the primary. Return "" if one is, or if the cluster is stopped."""
    if not running or any(roles.get(name) == "primary" for name in running):
        return ""
    if (count := len(running & {*members})) <= len(members) // 2:
        return (
            f"No primary: an election needs a majority, with {count} of {len(members)} nodes running. "
            "Use `duckraft cluster start` or `resume`."
        )
    if not roles:
        return "No primary has answered: the nodes are starting, or an election is in progress."
    return "No primary: an election is in progress. Writes wait for it."


def _state_of(node: LocalNode) -> str:
    """Return a node's status: removed, degraded if a group's process is down, or else its process state."""
    if node.was_removed:
        return "removed"
    return "degraded" if node.state is ProcessState.RUNNING and node.groups_down else node.state.value


@cluster_command.command("restart")
@_folder_option
@_report_errors
def _restart(folder: Path) -> None:
    """Restart all nodes one by one, without downtime.

    Each node then runs the installed version of duckraft. On several machines, use the statement RESTART CLUSTER.
    """
    from .statements import restart_cluster  # Imported lazily: it is slow to load.

    nodes = [node for node in find_nodes(folder) if not node.was_removed]
    order = restart_cluster(nodes, _START_TIMEOUT_S)
    wait_until_ready(nodes, _START_TIMEOUT_S)
    print(f"Restarted {', '.join(order)}")


@cluster_command.command("start")
@_name_argument
@_folder_option
@_report_errors
def _start(name: str, folder: Path) -> None:
    """Start a stopped or killed node.

    Waits until the node accepts connections.
    """
    node = find_node(folder, name)
    if not node.was_removed:
        node.start()
        wait_until_ready([node], _START_TIMEOUT_S)
    if node.was_removed:
        raise _removed_error(node)
    print(f"{name} is ready")


@cluster_command.command("stop")
@click.argument("name", required=False)
@_folder_option
@_report_errors
def _stop(name: str | None, folder: Path) -> None:
    """Shut down all nodes, or the named node, gracefully."""
    nodes = find_nodes(folder) if name is None else [find_node(folder, name)]
    for node in nodes:
        _signal_node(node, signal.SIGCONT)  # A paused node would not handle SIGTERM.
        _signal_node(node, signal.SIGTERM)
    _wait_for_exit(nodes, _STOP_TIMEOUT_S)


@cluster_command.command("kill")
@_name_argument
@_folder_option
@_report_errors
def _kill(name: str, folder: Path) -> None:
    """Kill a node to simulate a crash (SIGKILL)."""
    node = find_node(folder, name)
    _signal_running_node(node, signal.SIGKILL)
    _wait_for_exit([node], _KILL_TIMEOUT_S)


@cluster_command.command("pause")
@_name_argument
@_folder_option
@_report_errors
def _pause(name: str, folder: Path) -> None:
    """Pause a node to simulate a hang.

    Its processes are suspended (SIGSTOP) until the node is resumed.
    """
    _signal_running_node(find_node(folder, name), signal.SIGSTOP)


@cluster_command.command("resume")
@_name_argument
@_folder_option
@_report_errors
def _resume(name: str, folder: Path) -> None:
    """Resume a paused node."""
    _signal_running_node(find_node(folder, name), signal.SIGCONT)


@cluster_command.command("logs")
@_name_argument
@_folder_option
@click.option(
    "-n", "--lines", "count", default=50, show_default=True, type=click.IntRange(min=0), metavar="N"
)
@click.option("-f", "--follow", is_flag=True, help="Keep printing new log lines until Ctrl-C.")
@_report_errors
def _logs(name: str, folder: Path, count: int, follow: bool) -> None:
    """Show the last lines of a node's log."""
    node = find_node(folder, name)
    text, end = node.read_log(count)
    _print_log(text)
    while follow:
        time.sleep(_POLL_S)
        text, end = node.read_log_from(end)
        _print_log(text)


def _print_log(text: str) -> None:
    """Print log text, escaping control characters in a terminal, since a log may contain foreign output."""
    print(escape_controls(text) if sys.stdout.isatty() else text, end="", flush=True)


def _removed_error(node: LocalNode) -> OperationalError:
    """Wait for a removed node's process to exit, and return the error that explains the removal."""
    _wait_for_exit([node], _STOP_TIMEOUT_S)
    return OperationalError(
        f"node {node.name} was removed from the cluster",
        sqlstate="55000",
        hint=f"Delete {node.settings['data']} to let it join as a new node. To drop the node for good, also "
        f"delete {node.configuration_path}.",
    )


def _signal_node(node: LocalNode, number: signal.Signals) -> bool:
    """Signal a node's main process and, except for SIGTERM, its group processes. Return False if it is stopped."""
    # On SIGTERM, the node shuts down its group processes itself.
    others = [] if number is signal.SIGTERM else node.group_processes
    was_running = node.process is not None and node.process.send(number)
    for process in others:
        process.send(number)
    return was_running


def _signal_running_node(node: LocalNode, number: signal.Signals) -> None:
    """Send a signal to a node's processes. Raises OperationalError (55000) if the node is not running."""
    if not _signal_node(node, number):
        raise OperationalError(
            f"node {node.name} is not running",
            sqlstate="55000",
            hint=f"Start it with `duckraft cluster start {node.name}`.",
        )


def _wait_for_exit(nodes: Sequence[LocalNode], timeout_s: float) -> None:
    """Wait for the nodes' processes to exit. Raises OperationalError (57014) after `timeout_s` in total."""
    deadline = time.monotonic() + timeout_s
    for node in nodes:
        if node.process is not None and not node.process.wait(max(0.0, deadline - time.monotonic())):
            raise OperationalError(
                f"node {node.name} is still running after {timeout_s:g} s",
                sqlstate="57014",
                hint=f"Use `duckraft cluster kill {node.name}` to stop it immediately.",
            )


def _roles(nodes: Sequence[LocalNode]) -> dict[str, str]:
    """Return each node's role, as reported by the first running node that answers."""
    for node in nodes:
        for address in node.settings.get("lines", ())[:1]:
            if node.state is ProcessState.RUNNING:
                try:
                    return dict(query_node(address, ROLES, _QUERY_TIMEOUT_S))
                except OperationalError as error:
                    if error.sqlstate == LOG_IN_NEEDED:
                        from .statements import roles_from_primary  # Imported lazily: it loads the engine.

                        return roles_from_primary([other for other in nodes if other.state is node.state])
    return {}


def _psql(addresses: Sequence[str]) -> str:
    """Return the psql command that connects to the first of these addresses, or "" if there is none."""
    host, _, port = next(iter(addresses), "").rpartition(":")
    return f"psql -h {host} -p {port} -d duckraft" if port else ""


def _duckraft(settings: dict[str, Any]) -> str:
    """Return the duckraft command that connects to a node, or "" if it has no line protocol address."""
    address = next(iter(settings.get("lines", ())), "")
    return f"duckraft duckraft://{address}" if address else ""
