"""Replicas are compared with their primary, for the database and for its replication groups.

A check compares the nodes' data at one log position, while writes continue. Each group has its own log and primary, so
the groups check themselves in parallel, and a group without a primary blocks no other. `measurements/checksums.py`
computes the checksums.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING

from ..adapter.checksum import Checksum, TablePart
from ..consensus.coordination.groups import node_of_member
from ..errors import Error, InternalError, OperationalError
from ..gateway.services.group_queries import query_groups
from ..lazy import dataclass
from ..types import Row, quote_identifier

if TYPE_CHECKING:
    from ..gateway.services.cluster import Cluster, ReplicaChecksums
    from ..gateway.services.groups import Groups, GroupState

_NO_PRIMARY = "57P03"
_DECISIONS = ("main", "group_decisions")
_NO_TABLE = "no table"
_CHECKSUM = rf"(?:{_NO_TABLE}|(\d+) rows, ([0-9a-f]+))"
_DIFFERENCE = re.compile(
    rf"""(?:"((?:[^"]|"")*)"|([^."]*))\.(.*) on shard (-?\d+): {_CHECKSUM}, where the primary has {_CHECKSUM}""",
    re.DOTALL,
)


@dataclass(frozen=True, slots=True)
class Difference:
    """This holds a replica's and the primary's checksum of a table on one shard. None means a missing table."""

    part: TablePart
    found: Checksum | None
    expected: Checksum | None

    def __str__(self) -> str:
        schema, table, shard = self.part
        if "." in schema or '"' in schema:
            schema = quote_identifier(schema)
        found, expected = self.found or _NO_TABLE, self.expected or _NO_TABLE
        return f"{schema}.{table} on shard {shard}: {found}, where the primary has {expected}"

    @classmethod
    def read(cls, text: str) -> Difference:
        """Parse a replica's checksum mismatch from the text that CHECK REPLICAS prints. Raises InternalError."""
        matched = _DIFFERENCE.fullmatch(text)
        if matched is None:
            raise InternalError(f"could not parse a replica difference reported by a group: {text}")
        quoted, plain, table, shard, *sums = matched.groups()
        schema = plain if quoted is None else quoted.replace('""', '"')
        found, expected = (
            None if rows is None else Checksum(int(rows), int(value, 16))
            for rows, value in (sums[:2], sums[2:])
        )
        return cls(TablePart(schema, table, int(shard)), found, expected)


@dataclass(frozen=True, slots=True)
class ReplicaCheck:
    """This is the result of comparing a replica with the primary at the log position `position`.

    `tables` and `rows` are the replica's counts. `differences` is sorted by table and shard, or None if the node was
    unreachable or its group had no primary. `group` is None for the database's own replica, which every node has.
    """

    node: str
    position: int
    tables: int
    rows: int
    differences: list[Difference] | None
    group: str | None = None

    @property
    def result(self) -> str:
        """Return `same` or `different` for the replica against its primary, or `absent` if it was not checked."""
        if self.differences is None:
            return "absent"
        return "different" if self.differences else "same"


def check_database(cluster: Cluster, timeout_s: float, *, is_group: bool) -> list[ReplicaCheck]:
    """Compare each replica's table checksums with the primary's, and return a result per replica.

    With `is_group`, the database is a replication group, whose commit decision table is compared but not counted.
    Raises OperationalError (57P03) without a primary.
    """
    found = {checksum.node: checksum for checksum in cluster.checksums(timeout_s)}
    nodes = cluster.nodes()
    primary = next((found[node.name] for node in nodes if node.is_primary and node.name in found), None)
    if primary is None:
        raise OperationalError(
            "cannot check replicas: there is no primary",
            sqlstate=_NO_PRIMARY,
            hint="Retry once SHOW NODES lists a primary.",
            retryable=True,
        )
    return [
        _compare_replica(node.name, found.get(node.name), primary, is_group=is_group)
        for node in nodes
        if node.name != primary.node
    ]


def check_groups(groups: Groups, timeout_s: float) -> list[ReplicaCheck]:
    """Run CHECK REPLICAS in every replication group, and return each replica's comparison with its primary.

    Raises errors.Error, which names the group that failed.
    """
    states = groups.states()
    with_primary = [state.name for state in states if state.primary is not None]
    answers = query_groups(groups, with_primary, "CHECK REPLICAS", timeout_s)
    return [check for state in states for check in _group_checks(state, answers.get(state.name))]


def _group_checks(state: GroupState, answer: Sequence[Row] | Error | None) -> list[ReplicaCheck]:
    """Convert a group's answer to CHECK REPLICAS into results. `answer` is None if the group has no primary."""
    if answer is None:
        return [ReplicaCheck(node, 0, 0, 0, None, state.name) for node in sorted(state.nodes)]
    if isinstance(answer, Error):
        answer.detail = f'The error occurred while checking the replicas of group "{state.name}".'
        raise answer
    return [
        ReplicaCheck(
            node_of_member(member),
            position,
            tables,
            rows,
            None if differences is None else [Difference.read(text) for text in differences],
            state.name,
        )
        for member, _, position, tables, rows, differences, *_ in answer
    ]


def _compare_replica(
    node: str, replica: ReplicaChecksums | None, primary: ReplicaChecksums, *, is_group: bool
) -> ReplicaCheck:
    """Compare a replica's checksums with the primary's, and return its differences and counts.

    A replica of None is reported as absent.
    """
    if replica is None:
        return ReplicaCheck(node, primary.position, 0, 0, None)
    found, expected = replica.checksums, primary.checksums
    differences = [
        Difference(part, found.get(part), expected.get(part))
        for part in sorted({*found, *expected})
        if found.get(part) != expected.get(part)
    ]
    counted = [part for part in found if not is_group or (part.schema, part.table) != _DECISIONS]
    tables = {(part.schema, part.table) for part in counted}
    rows = sum(found[part].rows for part in counted)
    return ReplicaCheck(node, replica.position, len(tables), rows, differences)
