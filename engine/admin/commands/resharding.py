"""Statements that give rows another place: their grammar, meaning and right, for help and the reference.

Leaves to others: reading and doing them (`sql/resharding.py`, `running/resharding`).
"""

from __future__ import annotations

from ...access.rights import Right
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
"""Of what all of them give: a row for each task."""

_GROUP = "Changing the sharding"
_HOW = "[CHECK | NOWAIT]"
_BY_RANGE = "CREATE TABLE {} (k INTEGER) SHARD BY RANGE (k) (VALUES LESS THAN (10), MAXVALUE)"


def _altering(name: str, notation: str, help_text: str, example: str, *prepares: str) -> Command:
    return Command(
        f"ALTER TABLE table {notation} {_HOW}",
        f"{help_text} For the table's owner.",
        example,
        _GROUP,
        prepares=prepares,
        columns=COLUMNS,
        name=f"ALTER TABLE {name}",
    )


def _moving(notation: str, help_text: str, example: str, *prepares: str, refused: str = "") -> Command:
    return Command(
        notation,
        help_text,
        example,
        _GROUP,
        Right.OPERATE,
        prepares=prepares,
        refused=refused,
        columns=COLUMNS,
    )


def _steering(verb: str, help_text: str) -> Command:
    notation = f"{verb} TASK n" if verb == "WAIT FOR" else f"{verb} TASK n [NOWAIT]"
    return _moving(notation, f"{help_text} Also for who owns its tables.", f"{verb} TASK 99", refused="42704")


COMMANDS = (
    _altering(
        "SHARD BY",
        "{SHARD BY … | SHARDS n | REFERENCE | COLOCATE WITH other | ON …} [AS NEW] [CASCADE] [REVERSIBLE FOR 'time']",
        "Give a table another key, strategy, number of shards or other groups while it is in use; the clauses are those"
        " of `CREATE TABLE`. `AS NEW` keeps columns and rows only, `CASCADE` takes co-located tables along. `CHECK`"
        " only tells rows, bytes and time.",
        "ALTER TABLE to_alter SHARD BY CONSISTENT HASH (k) SHARDS 2 REVERSIBLE FOR '0'",
        _BY_RANGE.format("to_alter"),
    ),
    _altering(
        "BOUND",
        "{ADD BOUND (value [, …]) | DROP BOUND (value [, …]) | MOVE BOUND (value [, …]) TO (value [, …])}",
        "Give ranges a bound more, one less, or another one.",
        "ALTER TABLE to_bound MOVE BOUND (10) TO (20)",
        _BY_RANGE.format("to_bound"),
    ),
    _altering(
        "VALUES",
        "{ADD | MOVE} VALUES (value [, …]) TO SHARD n",
        "Have a directory keep values on a shard, which may be the one behind its last.",
        "ALTER TABLE to_list ADD VALUES ('pt') TO SHARD 1",
        "CREATE TABLE to_list (k VARCHAR) SHARD BY DIRECTORY (k) (SHARD 0 VALUES ('de'))",
    ),
    _moving(
        f"SPLIT SHARD n OF table [AT (value [, …])] [TO {{node | GROUP name}}] {_HOW}",
        "Cut a range at a key or in the middle of its rows, take values of a directory out of a shard, or give half of"
        " a group's hash parts to another group.",
        "SPLIT SHARD 1 OF to_split AT (30)",
        _BY_RANGE.format("to_split"),
    ),
    _moving(
        f"MERGE SHARDS n, m OF table {_HOW}",
        "Give shard n all that shard m has: of ranges that touch, of a directory, or of two groups.",
        "MERGE SHARDS 0, 1 OF to_merge CHECK",
        _BY_RANGE.format("to_merge"),
    ),
    _moving(
        f"MOVE SHARD n OF table TO {{node | GROUP name}} {_HOW}",
        "Give what one group has of a table to another group, or to that of a node.",
        "MOVE SHARD 0 OF orders TO GROUP west",
        refused="55000",
    ),
    _moving(
        f"REBALANCE [table] {_HOW}",
        "Share tables out evenly among the groups that are not drained, but for those that an `ON` clause has placed.",
        "REBALANCE CHECK",
    ),
    _steering("WAIT FOR", "Wait until a task has switched."),
    _steering("PAUSE", "Have a task copy nothing for now."),
    _steering("RESUME", "Have it go on."),
    _steering("CANCEL", "End a task that has not switched, and leave its tables as they are."),
    _steering("CONFIRM", "Drop the old side of a task that has switched."),
    _steering("REVERSE", "Switch back to the old side, which has all that was written since."),
)
