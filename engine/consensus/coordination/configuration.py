"""A cluster's configuration is stored as named text settings, with a version that counts the changes.

Each setting is a key. Every change also writes a counter key, whose `version` is that of the configuration. A reader
always gets the configuration as of one version. A change that names the version it is based on succeeds only if that is
still the latest. Names and values are not validated here.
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
    """This holds all settings that have been set. `version` counts the changes so far."""

    version: int
    settings: Mapping[str, str]


class ClusterConfiguration:
    """This class reads and changes the cluster configuration in a coordination store."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def read(self, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> Configuration:
        """Return the current configuration. Raises StoreUnavailableError."""
        return decode_configuration(
            self._store.list(PREFIX, serializable=serializable, timeout_s=timeout_s).entries
        )

    def set(
        self, name: str, value: str, *, based_on: int | None = None, timeout_s: float = TIMEOUT_S
    ) -> Configuration:
        """Change a setting, and return the new configuration. Raises StoreUnavailableError.

        If `based_on` is given and is no longer the latest version, this raises SerializationError.
        """
        return self._change(Put(_SETTING + name.encode(), value.encode()), based_on, timeout_s)

    def reset(self, name: str, *, based_on: int | None = None, timeout_s: float = TIMEOUT_S) -> Configuration:
        """Reset a setting to its default, and return the new configuration. Raises StoreUnavailableError.

        If `based_on` is given and is no longer the latest version, this raises SerializationError.
        """
        return self._change(Delete(_SETTING + name.encode()), based_on, timeout_s)

    def follow(self) -> Mirror[Configuration]:
        """Return a local copy of the configuration that its `poll` updates. Raises StoreUnavailableError."""
        return Mirror(self._store, PREFIX, decode_configuration)

    def _change(self, operation: Operation, based_on: int | None, timeout_s: float) -> Configuration:
        """Apply a put or delete, increment the version, and return the new configuration.

        Raises SerializationError if `based_on` is given and is no longer the latest version.
        """
        is_latest = () if based_on is None else (Compare(_CHANGES, Aspect.VERSION, Relation.EQUAL, based_on),)
        changing = Transaction(is_latest, (operation, Put(_CHANGES, b""), Get(PREFIX, prefix=True)))
        outcome = self._store.commit(changing, timeout_s=timeout_s)
        if not outcome.succeeded:
            raise SerializationError(
                f"the cluster's configuration has changed since version {based_on}",
                hint="Reload the configuration and retry.",
            )
        return decode_configuration(outcome.responses[-1].entries)


def decode_configuration(entries: Iterable[KeyValue]) -> Configuration:
    """Build a `Configuration` from the store's setting keys and its change counter."""
    by_key = {entry.key: entry for entry in entries}
    changes = by_key.pop(_CHANGES, None)
    return Configuration(
        0 if changes is None else changes.version,
        {key.removeprefix(_SETTING).decode(): by_key[key].value.decode() for key in sorted(by_key)},
    )
