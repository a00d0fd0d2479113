"""Alert state is shared across a cluster: one node evaluates the rules and broadcasts the results.

Every node evaluates the rule for a missing primary itself, because there may be no node to broadcast it.

Every node can report the alert state. After a failover, the new evaluator continues from that state, so notifications
are not repeated, except perhaps those sent just before the failure. `duckraft.engine.monitoring.alerts` evaluates the
rules and sends the notifications.
"""

from __future__ import annotations

import logging

import msgspec

from duckraft.engine.api import Cluster
from duckraft.engine.consensus.api import webhook_url, with_defaults
from duckraft.engine.node_api import UNNAMED, AlertWatch, Origin, decode_alerts, encode_alerts

from .background_tasks import BackgroundTasks
from .links.links import Links

CHANNEL = 5

log = logging.getLogger("duckraft.node")


class SharedAlerts:
    """This class connects one node's alert watch to the other nodes."""

    def __init__(self, links: Links, watch: AlertWatch, tasks: BackgroundTasks, cluster: Cluster) -> None:
        self._links = links
        self._watch = watch
        self._tasks = tasks
        links.on_message(CHANNEL, self._receive)
        watch.share = self._send
        watch.webhook_url = lambda: webhook_url(with_defaults(tasks.state.texts)["alert_webhook"])
        watch.notifications.origin = self._origin
        watch.is_evaluator = lambda: is_alert_evaluator(cluster)

    def _origin(self) -> Origin:
        """Return the sender of alert notifications: the cluster's name or else its ID, and this node's name."""
        me = self._links.me
        name = with_defaults(self._tasks.state.texts)["cluster_name"]
        return Origin(me.cluster if name == UNNAMED else name, me.name)

    def _send(self) -> None:
        """Broadcast the alert state to the other members."""
        message = encode_alerts(self._watch.board.snapshot())
        for member in self._tasks.state.members:
            if member.number != self._links.me.number:
                self._links.send(member.number, CHANNEL, message)

    def _receive(self, sender: int, message: bytes) -> None:
        """Adopt the alert state that another node has broadcast, or log a warning if it is invalid."""
        try:
            self._watch.adopt(decode_alerts(message))
        except (ValueError, msgspec.ValidationError) as error:
            log.warning("invalid alert message from %s: %s", self._links.describe(sender), error)


def is_alert_evaluator(cluster: Cluster) -> bool:
    """Return whether this node evaluates the alert rules, which is normally the primary's job.

    Without a quorum or a successful election, it falls to the first reachable node by name.
    """
    if cluster.is_primary or (cluster.has_quorum and cluster.without_primary_s is None):
        return cluster.is_primary
    return cluster.node == min((node.name for node in cluster.nodes() if node.is_present), default="")
