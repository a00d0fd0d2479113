"""The resharding statements are registered for HELP and the reference.

`parser/resharding.py` parses them, and `cluster/resharding` executes them.
"""

from __future__ import annotations

from ...access.privileges import Privilege
from ...types import Column
from ..command import Command

COLUMNS = (
    Column("task", "BIGINT"),
    Column("tables", "VARCHAR"),
    Column("layout", "VARCHAR"),
    Column("rows", "BIGINT"),
    Column("rows_moved", "BIGINT"),
    Column("bytes", "BIGINT"),
    Column("seconds", "DOUBLE"),
)
"""Every resharding statement returns these columns, with one row per task."""

_GROUP = "Resharding"
_RUN_OPTIONS = "[CHECK | NOWAIT]"
_BY_RANGE = "CREATE TABLE {} (k INTEGER) SHARD BY RANGE (k) (VALUES LESS THAN (10), MAXVALUE)"


def _alter_command(name: str, notation: str, help_text: str, example: str, *prepares: str) -> Command:
    """Return the HELP entry of a resharding form of ALTER TABLE."""
    return Command(
        f"ALTER TABLE table {notation} {_RUN_OPTIONS}",
        f"{help_text} For the table's owner.",
        example,
        _GROUP,
        prepares=prepares,
        columns=COLUMNS,
        name=f"ALTER TABLE {name}",
    )


def _operator_command(
    notation: str, help_text: str, example: str, *prepares: str, refused: str = ""
) -> Command:
    """Return the HELP entry of a resharding statement that needs the OPERATE privilege."""
    return Command(
        notation,
        help_text,
        example,
        _GROUP,
        Privilege.OPERATE,
        prepares=prepares,
        refused=refused,
        columns=COLUMNS,
    )


def _task_command(verb: str, help_text: str) -> Command:
    """Return the HELP entry of a statement that controls a resharding task, such as PAUSE TASK."""
    notation = f"{verb} TASK n" if verb == "WAIT FOR" else f"{verb} TASK n [NOWAIT]"
    return _operator_command(
        notation, f"{help_text} Also for the table owner.", f"{verb} TASK 99", refused="42704"
    )


COMMANDS = (
    _alter_command(
        "SHARD BY",
        "{SHARD BY … | SHARDS n | REFERENCE | COLOCATE WITH other | ON …} [AS NEW] [CASCADE] [REVERSIBLE FOR 'time']",
        "Change a table's shard key, strategy, shard count or groups online, using `CREATE TABLE` clauses. "
        "`AS NEW` keeps only columns and rows, `CASCADE` includes co-located tables, and `CHECK` only "
        "estimates rows, bytes and time.",
        "ALTER TABLE to_alter SHARD BY CONSISTENT HASH (k) SHARDS 2 REVERSIBLE FOR '0'",
        _BY_RANGE.format("to_alter"),
    ),
    _alter_command(
        "BOUND",
        "{ADD BOUND (value [, …]) | DROP BOUND (value [, …]) | MOVE BOUND (value [, …]) TO (value [, …])}",
        "Add, drop or move a range bound.",
        "ALTER TABLE to_bound MOVE BOUND (10) TO (20)",
        _BY_RANGE.format("to_bound"),
    ),
    _alter_command(
        "VALUES",
        "{ADD | MOVE} VALUES (value [, …]) TO SHARD n",
        "Assign directory values to a shard, or to a new one after the last.",
        "ALTER TABLE to_list ADD VALUES ('pt') TO SHARD 1",
        "CREATE TABLE to_list (k VARCHAR) SHARD BY DIRECTORY (k) (SHARD 0 VALUES ('de'))",
    ),
    _operator_command(
        f"SPLIT SHARD n OF table [AT (value [, …])] [TO {{node | GROUP name}}] {_RUN_OPTIONS}",
        "Split a range at a key or its median, split values off a directory shard, or move half of a group's "
        "hash parts to another group.",
        "SPLIT SHARD 1 OF to_split AT (30)",
        _BY_RANGE.format("to_split"),
    ),
    _operator_command(
        f"MERGE SHARDS n, m OF table {_RUN_OPTIONS}",
        "Merge shard m into shard n: adjacent ranges, directory shards or two groups.",
        "MERGE SHARDS 0, 1 OF to_merge CHECK",
        _BY_RANGE.format("to_merge"),
    ),
    _operator_command(
        f"MOVE SHARD n OF table TO {{node | GROUP name}} {_RUN_OPTIONS}",
        "Move a group's shard of a table to another group, or to a node's group.",
        "MOVE SHARD 0 OF orders TO GROUP west",
        refused="55000",
    ),
    _operator_command(
        f"REBALANCE [table] {_RUN_OPTIONS}",
        "Spread tables evenly over the undrained groups, except tables placed with `ON`.",
        "REBALANCE CHECK",
    ),
    _operator_command(
        f"REWRITE [table] {_RUN_OPTIONS}",
        "Rewrite tables of earlier versions, so that their keys and indexes need not fit in memory.",
        "REWRITE CHECK",
    ),
    _task_command("WAIT FOR", "Wait until a task has switched to the new layout."),
    _task_command("PAUSE", "Pause a task's copying."),
    _task_command("RESUME", "Resume a paused task."),
    _task_command("CANCEL", "Cancel a task before its switch, leaving its tables unchanged."),
    _task_command("CONFIRM", "Drop the old layout after a task's switch."),
    _task_command("REVERSE", "Switch back to the old layout, keeping all writes made since."),
)
