"""A group's condition is reported to the metadata group, so that an idle group needs no queries.

`recovery.py` and `duckraft.engine.admin.measurements.inactive_alerts` act on it.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, fields

from duckraft.engine.api import Gateway
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.node_api import is_healthy, no_primary_error

from ..links.links import Links
from .group_client import GroupClient

_SERVICE = "condition"
_REQUEST_TIMEOUT_S = 1.0


@dataclass(frozen=True, slots=True)
class Condition:
    """A `Condition` summarizes a group. The defaults are the safe assumptions for a group that cannot report.

    `is_untroubled` means that no built-in alert can apply to it. See `PreparedTransactions.orphans` for `orphans`.
    """

    is_untroubled: bool = False
    has_prepared: bool = True
    orphans: Sequence[str] = ()


def condition_of(gateway: Gateway) -> Condition:
    """Report whether a primary has prepared transactions, and which of them have lost their session."""
    prepared = gateway.transactions.prepared
    orphans = prepared.orphans({session.name for session in gateway.sessions.members()})
    return Condition(has_prepared=bool(prepared.names), orphans=orphans)


def serve_condition(links: Links, gateway: Gateway) -> None:
    """Register the service that reports this group's health and prepared transactions to other nodes."""

    def answer(*_: object) -> Iterable[bytes]:
        if not gateway.accepts_writes:
            raise no_primary_error("this node is not the primary")
        found = condition_of(gateway)
        return [json.dumps([is_healthy(gateway), found.has_prepared, found.orphans]).encode()]

    links.serve(_SERVICE, answer)


def ask_condition(group_client: GroupClient) -> Condition:
    """Ask a group's primary for its health and prepared transactions. Raises errors.Error if it has none."""
    try:
        payload = json.loads(b"".join(group_client.ask(_SERVICE, b"", _REQUEST_TIMEOUT_S)))
    except ProgrammingError:  # The group runs an earlier version.
        return Condition()
    return Condition(*payload[: len(fields(Condition))])
