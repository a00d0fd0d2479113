"""These commands manage a cluster's settings, primary, nodes and replicas."""

from __future__ import annotations

from ...access.privileges import Privilege
from ...errors import ProgrammingError
from ...gateway.results.result import Result
from ...parser.words import Words
from ...types import Column
from ..command import Call, Command, rows_result
from ..coordination import Coordination
from ..failover import Failover
from ..replication import Replication

_GROUP = "Cluster"
_NO_CLUSTER = "55000"
_PRIMARY = (Column("primary_node", "VARCHAR"),)
_RESTARTED = (Column("node", "VARCHAR"),)
_CHECKS = (
    Column("node", "VARCHAR"),
    Column("result", "VARCHAR"),
    Column("position", "BIGINT"),
    Column("tables", "BIGINT"),
    Column("rows", "BIGINT"),
    Column("differences", "VARCHAR[]"),
    Column("group_name", "VARCHAR"),
)


def _node(call: Call) -> str:
    """Return the node name that was given in the command."""
    return ".".join(call.arguments.names["node"])


def _set(call: Call) -> Result:
    """Run SET CLUSTER, which changes a setting on all nodes. DEFAULT resets it."""
    value = call.arguments.strings["value"]
    name = ".".join(call.arguments.names["name"])
    Coordination(call.gateway, call.execute).set_cluster_setting(
        name, None if value.upper() == "DEFAULT" else value
    )
    return Result((), "SET")


def _reset(call: Call) -> Result:
    """Run RESET CLUSTER, which restores a setting's default on all nodes."""
    name = ".".join(call.arguments.names["name"])
    Coordination(call.gateway, call.execute).set_cluster_setting(name, None)
    return Result((), "RESET")


def _fail_over(call: Call) -> Result:
    """Run FAILOVER to the named or best node, and return the new primary's name as one row."""
    to = _node(call) if "node" in call.arguments.names else None
    return rows_result(_PRIMARY, [(Failover(call.gateway).fail_over(to),)], "FAILOVER")


def _drain(call: Call) -> Result:
    """Run DRAIN NODE, which moves all leadership away from a node."""
    Failover(call.gateway).drain(_node(call))
    return Result((), "DRAIN")


def _resume(call: Call) -> Result:
    """Run RESUME NODE, which returns a node to service after a drain or failure."""
    Failover(call.gateway).resume(_node(call))
    return Result((), "RESUME")


def _restart(call: Call) -> Result:
    """Run RESTART NODE or RESTART CLUSTER, and return the nodes in the order of their restarts."""
    order = Failover(call.gateway).restart(_node(call) if "node" in call.arguments.names else None)
    return rows_result(_RESTARTED, [(node,) for node in order], "RESTART")


def _remove(call: Call) -> Result:
    """Run REMOVE NODE, which takes a node out of the cluster and its groups."""
    Failover(call.gateway).remove(_node(call))
    return Result((), "REMOVE")


def _set_recovery(call: Call) -> Result:
    """Run ALTER NODE … SET RECOVERY, which sets when a node rejoins after a failure."""
    strategy = " ".join([call.arguments.words[-1], *call.arguments.strings.values()])
    Failover(call.gateway).set_recovery(_node(call), strategy)
    return Result((), "ALTER NODE")


def _check(call: Call) -> Result:
    """Run CHECK REPLICAS, and return a row per replica with its differences from the primary."""
    rows = [
        (
            check.node,
            check.result,
            check.position,
            check.tables,
            check.rows,
            None if check.differences is None else [str(difference) for difference in check.differences],
            check.group,
        )
        for check in Replication(call.gateway, call.execute).check()
    ]
    return rows_result(_CHECKS, rows, "CHECK")


def _repair(call: Call) -> Result:
    """Run REPAIR REPLICA, which replaces a node's replica with a copy of the primary's."""
    group = _group(call) if "group" in call.arguments.names else None
    Replication(call.gateway, call.execute).repair(_node(call), group=group)
    return Result((), "REPAIR")


def _create_group(call: Call) -> Result:
    """Run CREATE REPLICATION GROUP, and wait until the listed nodes have joined."""
    nodes = [_identifier(text) for text in call.arguments.values["node"]]
    Replication(call.gateway, call.execute).create_group(_group(call), nodes)
    return Result((), "CREATE REPLICATION GROUP")


def _place_group(call: Call) -> Result:
    """Run ALTER REPLICATION GROUP, which moves a group to the listed nodes."""
    nodes = [_identifier(text) for text in call.arguments.values["node"]]
    Replication(call.gateway, call.execute).place_group(_group(call), nodes)
    return Result((), "ALTER REPLICATION GROUP")


def _drop_group(call: Call) -> Result:
    """Run DROP REPLICATION GROUP, which deletes a group that no table uses."""
    Replication(call.gateway, call.execute).drop_group(_group(call))
    return Result((), "DROP REPLICATION GROUP")


def _group(call: Call) -> str:
    """Return the command's replication group name. Raises ProgrammingError if it is schema-qualified."""
    *schema, name = call.arguments.names["group"]
    if schema:
        raise ProgrammingError("replication group name cannot be schema-qualified", sqlstate="42601")
    return name


def _identifier(text: str) -> str:
    """Parse an expression that must be a single identifier. Raises ProgrammingError."""
    words = Words(text, "Use a node name from SHOW NODES, in double quotes if it is not a plain identifier.")
    name = words.name()
    words.finish()
    return name


COMMANDS = (
    Command(
        "SET CLUSTER name = value",
        "Change a cluster-wide setting; `DEFAULT` resets it. See `SHOW CLUSTER`.",
        "SET CLUSTER replication_mode = 'semi sync (2)'",
        _GROUP,
        Privilege.OPERATE,
        _set,
        refused=_NO_CLUSTER,
    ),
    Command(
        "RESET CLUSTER name",
        "Reset a cluster setting to its default.",
        "RESET CLUSTER replication_mode",
        _GROUP,
        Privilege.OPERATE,
        _reset,
        refused=_NO_CLUSTER,
    ),
    Command(
        "FAILOVER [TO node]",
        "Switch the primary to the given or best node without failing statements. Returns the new primary.",
        "FAILOVER TO n2",
        _GROUP,
        Privilege.OPERATE,
        _fail_over,
        refused=_NO_CLUSTER,
        columns=_PRIMARY,
    ),
    Command(
        "DRAIN NODE node",
        "Move all of a node's roles to other nodes and assign it no new ones, so that it can stop without a "
        "failover.",
        "DRAIN NODE n3",
        _GROUP,
        Privilege.OPERATE,
        _drain,
        refused=_NO_CLUSTER,
    ),
    Command(
        "RESUME NODE node",
        "Return a node to service after a drain or a failure.",
        "RESUME NODE n3",
        _GROUP,
        Privilege.OPERATE,
        _resume,
        refused=_NO_CLUSTER,
    ),
    Command(
        "RESTART {CLUSTER | NODE node}",
        "Restart nodes one by one with the installed version, each when all replicas have caught up. The client's "
        "node restarts last, after the statement has returned.",
        "RESTART CLUSTER",
        _GROUP,
        Privilege.OPERATE,
        _restart,
        refused=_NO_CLUSTER,
        columns=_RESTARTED,
    ),
    Command(
        "REMOVE NODE node",
        "Remove a drained or down node from the cluster and its groups, and stop its process. With "
        "`balancing = 'on'`, it is first drained and its groups are moved.",
        "REMOVE NODE n3",
        _GROUP,
        Privilege.OPERATE,
        _remove,
        refused=_NO_CLUSTER,
    ),
    Command(
        "ALTER NODE node SET RECOVERY {IMMEDIATE | DELAYED 'time' | MANUAL}",
        "Set when a node rejoins after a failure: immediately, after a delay, or on `RESUME NODE`.",
        "ALTER NODE n3 SET RECOVERY DELAYED '30s'",
        _GROUP,
        Privilege.OPERATE,
        _set_recovery,
        refused=_NO_CLUSTER,
    ),
    Command(
        "CREATE REPLICATION GROUP group ON NODES (node [, …])",
        "Create a [replication group](cluster.md), a set of nodes with its own shards.",
        "CREATE REPLICATION GROUP g1 ON NODES (n1, n2, n3)",
        _GROUP,
        Privilege.OPERATE,
        _create_group,
        refused=_NO_CLUSTER,
    ),
    Command(
        "ALTER REPLICATION GROUP group ON NODES (node [, …])",
        "Move a group to other nodes, which copy its data first.",
        "ALTER REPLICATION GROUP g1 ON NODES (n2, n3, n4)",
        _GROUP,
        Privilege.OPERATE,
        _place_group,
        refused=_NO_CLUSTER,
    ),
    Command(
        "DROP REPLICATION GROUP group",
        "Drop a group that no table uses.",
        "DROP REPLICATION GROUP g1",
        _GROUP,
        Privilege.OPERATE,
        _drop_group,
        refused=_NO_CLUSTER,
    ),
    Command(
        "CHECK REPLICAS",
        "Compare table checksums on all replicas, including groups, with the primary's at one snapshot. "
        "Reads all rows, but does not block writes.",
        "CHECK REPLICAS",
        _GROUP,
        Privilege.OPERATE,
        _check,
        refused=_NO_CLUSTER,
        columns=_CHECKS,
    ),
    Command(
        "REPAIR REPLICA node [IN GROUP group]",
        "Rebuild a node's replica from the primary. Returns when replication has resumed.",
        "REPAIR REPLICA n3",
        _GROUP,
        Privilege.OPERATE,
        _repair,
        refused=_NO_CLUSTER,
    ),
)
