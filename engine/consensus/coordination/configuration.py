"""The configuration of a cluster: settings by name, changed one at a time, with a version that counts the changes.

The values are texts; each setting is a key, and one more key counts: every change puts it, so its `version` is that of
the configuration, and nobody can change a setting without its being counted.

Promises: what a reader gets is the configuration as it was at one version. A change that names the version it was based
on is made only if that is still the latest.
Leaves to others: which settings there are, and what they may be.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ...errors import SerializationError
from ...lazy import dataclass
from .mirror import Mirror
from .store import (
    TIMEOUT_S,
    Aspect,
    Compare,
    Delete,
    Get,
    KeyValue,
    Operation,
    Put,
    Relation,
    Store,
    Transaction,
)

PREFIX = b"configuration/"
_SETTING = PREFIX + b"setting/"
_CHANGES = PREFIX + b"changes"


@dataclass(frozen=True, slots=True)
class Configuration:
    """All settings that were set. version: how many changes there have been."""

    version: int
    settings: Mapping[str, str]


class ClusterConfiguration:
    """The configuration in a store."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def read(self, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> Configuration:
        """The configuration now. Raises StoreUnavailableError."""
        return _configuration(
            self._store.list(PREFIX, serializable=serializable, timeout_s=timeout_s).entries
        )

    def set(
        self, name: str, value: str, *, based_on: int | None = None, timeout_s: float = TIMEOUT_S
    ) -> Configuration:
        """Set a setting; the configuration after it.

        based_on: the version that the caller has seen, if the change is good for that one only; SerializationError if
        there is another by now. Raises StoreUnavailableError.
        """
        return self._change(Put(_SETTING + name.encode(), value.encode()), based_on, timeout_s)

    def reset(self, name: str, *, based_on: int | None = None, timeout_s: float = TIMEOUT_S) -> Configuration:
        """Unset a setting, if it is set, so that its default holds; the configuration after it. As `set`."""
        return self._change(Delete(_SETTING + name.encode()), based_on, timeout_s)

    def follow(self) -> Mirror[Configuration]:
        """The configuration, and how it changes from now on. Raises StoreUnavailableError."""
        return Mirror(self._store, PREFIX, _configuration)

    def _change(self, operation: Operation, based_on: int | None, timeout_s: float) -> Configuration:
        is_latest = () if based_on is None else (Compare(_CHANGES, Aspect.VERSION, Relation.EQUAL, based_on),)
        changing = Transaction(is_latest, (operation, Put(_CHANGES, b""), Get(PREFIX, prefix=True)))
        outcome = self._store.commit(changing, timeout_s=timeout_s)
        if not outcome.succeeded:
            raise SerializationError(
                f"the cluster's configuration has changed since version {based_on}",
                hint="Reload the configuration and retry.",
            )
        return _configuration(outcome.responses[-1].entries)


def _configuration(entries: Iterable[KeyValue]) -> Configuration:
    by_key = {entry.key: entry for entry in entries}
    changes = by_key.pop(_CHANGES, None)
    return Configuration(
        0 if changes is None else changes.version,
        {key.removeprefix(_SETTING).decode(): by_key[key].value.decode() for key in sorted(by_key)},
    )
