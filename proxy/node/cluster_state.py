"""What the nodes of a cluster have agreed on, as this one last heard it: the members and the settings.

Promises: what was known last is known while the coordination store is away, also to a node that starts then, and while
it has lost something.
Leaves to others: changing it (`cluster.py`), the store (`coordination.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from duckraft.engine.consensus.coordination.cluster_settings import ClusterSettings, with_defaults
from duckraft.engine.consensus.coordination.configuration import ClusterConfiguration, Configuration
from duckraft.engine.consensus.coordination.membership import Member, Presence
from duckraft.engine.consensus.coordination.mirror_thread import KeptMirror
from duckraft.engine.settings import CLUSTER_SETTINGS

from .coordination import Coordination
from .events import Events


class ClusterState:
    """Of one node; it follows the store from `start` until `close`. Any thread may read the attributes.

    told: given the settings, by the thread that follows them; called again if it raises errors.Error.
    """

    def __init__(
        self, coordination: Coordination, configuration: ClusterConfiguration, events: Events
    ) -> None:
        self._coordination = coordination
        self._configuration = configuration
        self._events = events
        self._following: list[KeptMirror[tuple[Presence, ...]] | KeptMirror[Configuration]] = []
        self.members: Sequence[Member] = _members(coordination.members.members(serializable=True))
        known = configuration.read(serializable=True)
        self._version = known.version
        self.texts: Mapping[str, str] = known.settings
        """The settings that were set."""
        self.settings = ClusterSettings.of(self.texts)

    def start(self, told: Callable[[], object]) -> None:
        """Follow the store from now on."""

        def take(configuration: Configuration) -> None:
            self._use(configuration)
            told()

        self._following = [
            KeptMirror("members", self._coordination.members.follow, self._note_members),
            KeptMirror("settings", self._configuration.follow, take),
        ]

    def close(self) -> None:
        """Follow it no longer. Closing twice is fine."""
        for one in self._following:
            one.close()

    def values(self) -> dict[str, str]:
        """All settings of the cluster with their values, but for how nodes come back."""
        return with_defaults({name: text for name, text in self.texts.items() if name in CLUSTER_SETTINGS})

    def _use(self, configuration: Configuration) -> None:
        if configuration.version < self._version:
            self._coordination.check()  # The store may have lost changes, and get them back.
        self._version, self.texts = configuration.version, configuration.settings
        self.settings = ClusterSettings.of(self.texts)

    def _note_members(self, presences: tuple[Presence, ...]) -> None:
        members = _members(presences)
        names, known = {one.name for one in members}, {one.name for one in self.members}
        if known - names:
            self._coordination.check()  # As above.
        self.members = members
        for name in sorted(names - known) if known else ():
            self._events.note_node("joined", name, "joined the cluster")
        for name in sorted(known - names):
            self._events.note_node("removed", name, "left the cluster")


def _members(presences: Sequence[Presence]) -> Sequence[Member]:
    return tuple(one.member for one in presences)
