"""The cluster's members and settings are cached from the coordination store.

The last known state stays available while the store is unreachable or has lost keys, even to a node that starts then.
`cluster.py` changes the state, and `coordination.py` provides the store.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from duckraft.engine.consensus.api import (
    ClusterConfiguration,
    ClusterSettings,
    Configuration,
    Member,
    MirrorThread,
    Presence,
    with_defaults,
)
from duckraft.engine.node_api import CLUSTER_SETTINGS

from .coordination import Coordination
from .events import Events


class ClusterState:
    """A `ClusterState` follows the store from `start` until `close`. Any thread may read its attributes."""

    def __init__(
        self, coordination: Coordination, configuration: ClusterConfiguration, events: Events
    ) -> None:
        self._coordination = coordination
        self._configuration = configuration
        self._events = events
        self._mirrors: list[MirrorThread[tuple[Presence, ...]] | MirrorThread[Configuration]] = []
        self.members: Sequence[Member] = _members(coordination.members.members(serializable=True))
        known = configuration.read(serializable=True)
        self._version = known.version
        self.texts: Mapping[str, str] = known.settings
        """These are the explicitly configured settings."""
        self.settings = ClusterSettings.of(self.texts)

    def start(self, on_settings: Callable[[], object]) -> None:
        """Start the threads that mirror the cluster's members and settings from the coordination store.

        The callback runs on such a thread after each settings update, and is retried if it raises errors.Error.
        """

        def take(configuration: Configuration) -> None:
            self._update_settings(configuration)
            on_settings()

        self._mirrors = [
            MirrorThread("members", self._coordination.members.follow, self._update_members),
            MirrorThread("settings", self._configuration.follow, take),
        ]

    def close(self) -> None:
        """Stop mirroring the members and settings from the coordination store. This is idempotent."""
        for mirror in self._mirrors:
            mirror.close()

    def values(self) -> dict[str, str]:
        """Return all cluster settings with their values, except the nodes' recovery strategies."""
        return with_defaults({name: text for name, text in self.texts.items() if name in CLUSTER_SETTINGS})

    def _update_settings(self, configuration: Configuration) -> None:
        """Adopt the store's cluster settings. If their version went back, first check the store for data loss."""
        if configuration.version < self._version:
            self._coordination.check()  # The store may have lost changes that will be restored.
        self._version, self.texts = configuration.version, configuration.settings
        self.settings = ClusterSettings.of(self.texts)

    def _update_members(self, presences: tuple[Presence, ...]) -> None:
        """Adopt the store's member list, and record an event for each node that has joined or left."""
        members = _members(presences)
        names, known = {member.name for member in members}, {member.name for member in self.members}
        if known - names:
            self._coordination.check()  # The store may have lost members that will be restored.
        self.members = members
        for name in sorted(names - known) if known else ():
            self._events.record_node_event("joined", name, "joined the cluster")
        for name in sorted(known - names):
            self._events.record_node_event("removed", name, "left the cluster")


def _members(presences: Sequence[Presence]) -> Sequence[Member]:
    """Return the members from the store's presence records, whether present or not."""
    return tuple(presence.member for presence in presences)
