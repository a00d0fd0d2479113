"""An *outline* holds the cluster state that belongs to a database but is stored outside it: settings and groups.

It names no node, so a cluster can be restored onto any nodes. The directory of a restored database contains:

    cluster.json            the outline, next to the database's files or, if groups store tables, next to
    home/, groups/<id>/     the database of the metadata group, and that of each such group

`backup/outlines.py` archives it, and `duckraft.proxy.node.bootstrap` bootstraps a cluster from it.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, field
from pathlib import Path

from ...disk.directory import file_error
from ...errors import LogDamagedError
from ...lazy import dataclass
from ...settings import CLUSTER_SETTINGS
from .configuration import PREFIX, decode_configuration
from .groups import Group, decode_groups
from .store import KeyValue

FORMAT = 1
OUTLINE_NAME, HOME_NAME, GROUPS_NAME = "cluster.json", "home", "groups"


@dataclass(frozen=True, slots=True)
class GroupOutline:
    """A `GroupOutline` describes a `Group` by its replica count. `id` distinguishes groups of the same name."""

    name: str
    id: str
    replicas: int
    is_formed: bool = False


@dataclass(frozen=True, slots=True)
class Outline:
    """An `Outline` holds the groups, and the settings that were changed with SET CLUSTER."""

    settings: Mapping[str, str] = field(default_factory=dict[str, str])
    groups: tuple[GroupOutline, ...] = ()

    @classmethod
    def of(cls, settings: Mapping[str, str], groups: Iterable[Group]) -> Outline:
        """Return the outline of a cluster with these explicit settings and replication groups."""
        return cls(
            {name: text for name, text in settings.items() if name in CLUSTER_SETTINGS},
            tuple(GroupOutline(group.name, group.id, len(group.nodes), group.is_formed) for group in groups),
        )

    @classmethod
    def in_store(cls, entries: Sequence[KeyValue]) -> Outline:
        """Return the outline of the cluster whose coordination store has these entries."""
        configuration = decode_configuration(entry for entry in entries if entry.key.startswith(PREFIX))
        return cls.of(configuration.settings, decode_groups(entries).groups)

    def encoded(self) -> bytes:
        """Serialize the cluster's settings and replication groups as JSON bytes, for a backup."""
        return json.dumps({"format": FORMAT, **asdict(self)}, indent=2).encode() + b"\n"

    @classmethod
    def decoded(cls, data: bytes, what: str) -> Outline:
        """Parse a backup's JSON of cluster settings and replication groups.

        Raises LogDamagedError, which names the source `what`.
        """
        try:
            fields = json.loads(data)
            if fields["format"] != FORMAT:
                raise ValueError(f"it has format {fields['format']}, and this version reads {FORMAT}")
            groups = tuple(GroupOutline(**group) for group in fields["groups"])
            if not all(group.id.isalnum() for group in groups):
                raise ValueError("group ID is not a valid directory name")
            return cls({str(name): str(value) for name, value in fields["settings"].items()}, groups)
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise LogDamagedError(
                f'could not read the cluster description in "{what}": {error}',
                hint="Use the version of duckraft that wrote it, or a later one.",
            ) from None

    @classmethod
    def in_directory(cls, path: Path) -> Outline:
        """Read the cluster settings and replication groups from a restored database's `cluster.json`.

        Without that file, the result is empty. Raises errors.Error.
        """
        file = path / OUTLINE_NAME
        try:
            return cls.decoded(file.read_bytes(), str(file))
        except FileNotFoundError, NotADirectoryError:
            return cls()
        except OSError as error:
            raise file_error(error, f'cannot read "{file}"') from None


def home_in(path: Path) -> Path:
    """Return the metadata group's directory: `path/home` if a restore has created it, and otherwise `path`."""
    return path / HOME_NAME if (path / OUTLINE_NAME).exists() and (path / HOME_NAME).exists() else path


def group_in(path: Path, group: GroupOutline) -> Path:
    """Return a group's directory within a restored database. It exists only if the group stores tables."""
    return path / GROUPS_NAME / group.id
