"""The alerts of a cluster: one node looks at the rules, and the others know what it has found.

One rule, that there is no primary, each looks at for itself: nobody may be there to tell the others.

Promises: whoever looks next goes on where the last one was, so that nothing is told twice because of a failover; what
was told less than a moment before the node failed may be. Each node can tell how the alerts are.
Leaves to others: looking and telling (`duckraft.engine.monitoring.alerts`).
"""

from __future__ import annotations

import logging

import msgspec

from duckraft.engine.consensus.coordination.cluster_settings import webhook_url, with_defaults
from duckraft.engine.gateway.services.cluster import Cluster
from duckraft.engine.monitoring.alerts.snapshots import decode, encode
from duckraft.engine.monitoring.alerts.watch import AlertWatch
from duckraft.engine.monitoring.alerts.webhook import Origin
from duckraft.engine.settings import UNNAMED

from .duties import Duties
from .links.links import Links

CHANNEL = 5

log = logging.getLogger("duckraft.node")


class SharedAlerts:
    """Those of one node."""

    def __init__(self, links: Links, watch: AlertWatch, duties: Duties, cluster: Cluster) -> None:
        self._links = links
        self._watch = watch
        self._duties = duties
        links.on_message(CHANNEL, self._receive)
        watch.share = self._send
        watch.webhook_url = lambda: webhook_url(with_defaults(duties.state.texts)["alert_webhook"])
        watch.notifications.origin = self._origin
        watch.is_on_duty = lambda: is_on_duty(cluster)

    def _origin(self) -> Origin:
        me = self._links.me
        name = with_defaults(self._duties.state.texts)["cluster_name"]
        return Origin(me.cluster if name == UNNAMED else name, me.name)

    def _send(self) -> None:
        """Tell the others how the alerts are."""
        message = encode(self._watch.board.snapshot())
        for member in self._duties.state.members:
            if member.number != self._links.me.number:
                self._links.send(member.number, CHANNEL, message)

    def _receive(self, sender: int, message: bytes) -> None:
        try:
            self._watch.adopt(decode(message))
        except (ValueError, msgspec.ValidationError) as error:
            log.warning("invalid alert message from %s: %s", self._links.describe(sender), error)


def is_on_duty(cluster: Cluster) -> bool:
    """Whether it is this node that looks at the rules: the primary.

    Where there is none, as most nodes are gone or elect nobody, it is the first by name of those that are left.
    """
    if cluster.is_primary or (cluster.has_quorum and cluster.without_primary_s is None):
        return cluster.is_primary
    return cluster.node == min((node.name for node in cluster.nodes() if node.is_present), default="")
