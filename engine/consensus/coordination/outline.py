"""What of a cluster belongs to its database, and is not in it: its settings, and which groups it has.

Nothing in it names a node, so a restored cluster may have any. It lies in the directory of a restored database:

    cluster.json                    the outline, beside the database's own files; or, if groups keep tables, beside
    home/, groups/<id>/             the database that has the catalog, and that of each such group

Leaves to others: archiving it (`backup/outlines.py`), founding a cluster by it (`duckraft.proxy.node.founding`).
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, field
from pathlib import Path

from ...errors import LogDamagedError
from ...lazy import dataclass
from ...storage.directory import file_error

FORMAT = 1
OUTLINE_NAME, HOME_NAME, GROUPS_NAME = "cluster.json", "home", "groups"


@dataclass(frozen=True, slots=True)
class GroupOutline:
    """id: tells it from earlier groups of its name. replicas: how many nodes keep it. is_formed: as `Group` has it."""

    name: str
    id: str
    replicas: int
    is_formed: bool = False


@dataclass(frozen=True, slots=True)
class Outline:
    """settings: those of SET CLUSTER that were set."""

    settings: Mapping[str, str] = field(default_factory=dict[str, str])
    groups: tuple[GroupOutline, ...] = ()

    def encoded(self) -> bytes:
        """As it is kept."""
        return json.dumps({"format": FORMAT, **asdict(self)}, indent=2).encode() + b"\n"

    @classmethod
    def decoded(cls, data: bytes, what: str) -> Outline:
        """what: where the bytes are from. Raises LogDamagedError."""
        try:
            told = json.loads(data)
            if told["format"] != FORMAT:
                raise ValueError(f"it has format {told['format']}, and this version reads {FORMAT}")
            groups = tuple(GroupOutline(**one) for one in told["groups"])
            if not all(group.id.isalnum() for group in groups):
                raise ValueError("group ID is not a valid directory name")
            return cls({str(name): str(value) for name, value in told["settings"].items()}, groups)
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise LogDamagedError(
                f'could not read the cluster description in "{what}": {error}',
                hint="Use the version of duckraft that wrote it, or a later one.",
            ) from None

    @classmethod
    def in_directory(cls, path: Path) -> Outline:
        """That of a restored database; an empty one for any other. Raises errors.Error."""
        file = path / OUTLINE_NAME
        try:
            return cls.decoded(file.read_bytes(), str(file))
        except (FileNotFoundError, NotADirectoryError):
            return cls()
        except OSError as error:
            raise file_error(error, f'cannot read "{file}"') from None


def home_in(path: Path) -> Path:
    """The database that has the catalog, in the directory of a restored one, or of any other."""
    return path / HOME_NAME if (path / OUTLINE_NAME).exists() and (path / HOME_NAME).exists() else path


def group_in(path: Path, group: GroupOutline) -> Path:
    """Where the database of a group is in the directory of a restored one, if it keeps tables."""
    return path / GROUPS_NAME / group.id
