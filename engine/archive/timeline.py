"""A timeline is one history of a database, laid out as base backups and WAL segments.

    <timeline>/bases/<id>                           the manifest of a base backup, written last
    <timeline>/blocks/<id>/<number>                 the pieces of shard files that this backup uploaded
    <timeline>/log/<hour>/<until>-<after>-<last>    the records at the positions (after, last]

No object is ever rewritten with different content, so readers need no lock. Segments may overlap, as those of an old
and a new primary do, and agree wherever they overlap.

`objects.py` encodes objects, `records.py` encodes segments, and `retention.py` deletes them.
"""

from __future__ import annotations

import json
import logging
import re
import secrets
from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict
from datetime import UTC, datetime, timedelta

import msgspec

from ..errors import LogDamagedError, OperationalError
from ..lazy import dataclass
from .objects import Objects

log = logging.getLogger("duckraft.archive")

FORMAT = 1
"""This is the format version of manifests."""

BASES, BLOCKS, LOG = "bases", "blocks", "log"

_SEGMENT = re.compile(r"(\d{20})-(\d{20})-(\d{20})")
_NAME = re.compile(r"\d{8}T\d{12}-[0-9a-f]{6}")
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def to_datetime(time_us: int) -> datetime:
    """Convert an archive timestamp to a UTC datetime without rounding."""
    return _EPOCH + timedelta(microseconds=time_us)


def format_time(time_us: int) -> str:
    """Format an archive timestamp for messages, in a form that is also accepted as input."""
    return to_datetime(time_us).isoformat(" ", "microseconds")


def new_name(time_us: int) -> str:
    """Generate a name for a timeline or base backup. Names sort chronologically."""
    return f"{to_datetime(time_us):%Y%m%dT%H%M%S%f}-{secrets.token_hex(3)}"


@dataclass(frozen=True, slots=True, order=True)
class Segment:
    """A `Segment` identifies the WAL records at the positions (`after`, `last`].

    Together with the earlier segments, it contains every commit acknowledged before `until_us`.
    """

    after: int
    last: int
    until_us: int

    @classmethod
    def named(cls, name: str) -> Segment | None:
        """Parse a segment name. Return None if `name` is not one."""
        found = _SEGMENT.fullmatch(name)
        return None if found is None else cls(int(found[2]), int(found[3]), int(found[1]))

    @property
    def name(self) -> str:
        """Return the segment's name. Names sort by time, so a store can list just the new segments."""
        return f"{self.until_us:020}-{self.after:020}-{self.last:020}"

    def ends_after(self, other: Segment) -> bool:
        """Return whether this segment ends after `other`, comparing positions and then times."""
        return (self.last, self.until_us) > (other.last, other.until_us)

    @property
    def hour(self) -> str:
        """Return the name of the hourly folder that holds the segment."""
        return f"{to_datetime(self.until_us):%Y%m%dT%H}"


@dataclass(frozen=True, slots=True)
class Piece:
    """A `Piece` is a chunk of a shard file, stored as the object `key`. `digest` is its SHA-256."""

    key: str
    digest: str
    size_bytes: int


@dataclass(frozen=True, slots=True)
class ShardFile:
    """A `ShardFile` is a backed-up file that contains exactly its shard's commits up to `position`.

    `name` is its name in the data directory.
    """

    number: int
    name: str
    position: int
    pieces: tuple[Piece, ...]


@dataclass(frozen=True, slots=True)
class BaseBackup:
    """A `BaseBackup` is the manifest of shard files that were copied at different times.

    Replaying the WAL after `start` brings them to any point from position `end` (time `end_us`) onward. `version` is
    the duckraft version, and `catalog` is the catalog file as of `catalog_position`. `new_bytes` is the size of the
    pieces that the previous backup did not have.
    """

    id: str
    database_id: str
    version: str
    start: int
    end: int
    end_us: int
    catalog: bytes
    catalog_position: int
    files: tuple[ShardFile, ...]
    new_bytes: int

    @property
    def pieces(self) -> set[Piece]:
        """Return the set of archived chunks that make up the backup's shard files."""
        return {piece for file in self.files for piece in file.pieces}

    @property
    def size_bytes(self) -> int:
        """Return the total size of the shard files."""
        return sum(piece.size_bytes for file in self.files for piece in file.pieces)


@dataclass(frozen=True, slots=True)
class Timeline:
    """A `Timeline` accesses one history in an archive. Its methods raise errors.Error as `Objects` does."""

    objects: Objects
    name: str

    def with_retries(self, check: Callable[[], None]) -> Timeline:
        """Return a copy that retries failed requests (see `Objects.with_retries`)."""
        return Timeline(self.objects.with_retries(check), self.name)

    def key(self, segment: Segment) -> str:
        """Return the object key of a segment."""
        return f"{self.name}/{LOG}/{segment.hour}/{segment.name}"

    def base_ids(self) -> list[str]:
        """Return the IDs of the base backups, oldest first."""
        return list(filter(_NAME.fullmatch, self.objects.names(f"{self.name}/{BASES}")))

    def base(self, id_: str) -> BaseBackup:
        """Read the manifest of a base backup."""
        key = f"{self.name}/{BASES}/{id_}"
        return _decode_manifest(self.objects.get(key), key)

    def bases(self) -> list[BaseBackup]:
        """Return the base backups, oldest first. Skip damaged manifests, but raise if all are damaged."""
        ids = self.base_ids()
        return list(self._intact_manifests(ids)) or [self.base(id_) for id_ in ids[-1:]]

    def newest_base(self) -> BaseBackup | None:
        """Return the newest base backup with an intact manifest, or None."""
        return next(self._intact_manifests(reversed(self.base_ids())), None)

    def available_pieces(self, base: BaseBackup) -> set[Piece]:
        """Return the backup's file chunks that the store lists outside cold storage, without reading them."""
        folders = {piece.key.rpartition("/")[0] for piece in base.pieces}
        keys = {
            f"{folder}/{name}" for folder in folders for name in self.objects.names(folder, readable=True)
        }
        return {piece for piece in base.pieces if piece.key in keys}

    def add_base(self, base: BaseBackup) -> None:
        """Publish a base backup by writing its manifest. Its pieces and WAL must already be archived."""
        manifest = {"format": FORMAT, **asdict(base), "catalog": base.catalog.decode()}
        self.objects.put(f"{self.name}/{BASES}/{base.id}", json.dumps(manifest).encode())

    def segments(self, after: int = 0) -> list[Segment]:
        """Return the segments that end at or after position `after`, ordered by position."""
        hours = self.objects.names(f"{self.name}/{LOG}")

        def begins(hour: str) -> int:
            return min((segment.after for segment in self._list_segments([hour])), default=0)

        # Include one more hour: an old primary's segment may have a later time than the new primary's overlapping one.
        first = max(bisect_right(hours, after, key=begins) - 2, 0) if after and len(hours) > 2 else 0
        return sorted(segment for segment in self._list_segments(hours[first:]) if segment.last >= after)

    def newer_than(self, known: Segment) -> list[Segment]:
        """Return the segments with a later time than `known`, ordered by position. This suits polling."""
        hours = self.objects.names(f"{self.name}/{LOG}", after=known.hour)
        return sorted([*self._list_segments([known.hour], known.name), *self._list_segments(hours)])

    def reach(self, base: BaseBackup) -> Segment | None:
        """Return the last segment that is reachable from a base backup without a gap, or None."""
        reached, position = None, base.start
        for segment in self.segments(base.start):
            if segment.after > position:
                break
            if reached is None or segment.ends_after(reached):
                reached, position = segment, segment.last
        return reached

    def _intact_manifests(self, ids: Iterable[str]) -> Iterator[BaseBackup]:
        """Yield the manifests of these backups, logging and skipping corrupt, missing or cold-stored ones."""
        for id_ in ids:
            try:
                yield self.base(id_)
            except OperationalError as error:
                if error.sqlstate not in (
                    "XX001",
                    "58P01",
                    "55000",
                ):  # It may have expired since it was listed.
                    raise
                log.warning("skipping a base backup: %s", error.message)

    def _list_segments(self, hours: Iterable[str], after: str = "") -> list[Segment]:
        """Return the segments in these hourly folders whose names sort after `after`."""
        names = (name for hour in hours for name in self.objects.names(f"{self.name}/{LOG}/{hour}", after))
        return [segment for name in names if (segment := Segment.named(name)) is not None]


def timelines(objects: Objects) -> list[Timeline]:
    """Return the timelines of an archive, oldest first. Raises errors.Error."""
    return [Timeline(objects, name) for name in objects.names("") if _NAME.fullmatch(name)]


def _decode_manifest(data: bytes, key: str) -> BaseBackup:
    """Parse the JSON manifest of a base backup. Raises LogDamagedError."""
    try:
        fields = json.loads(data)
        if (found := fields.pop("format")) != FORMAT:
            raise ValueError(f"it has format {found}, and this version reads {FORMAT}")
        return msgspec.convert({**fields, "catalog": fields["catalog"].encode()}, BaseBackup)
    except (msgspec.ValidationError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise LogDamagedError(
            f'the base backup "{key}" cannot be read: {error}',
            hint="Use the version of duckraft that wrote the archive, or a later one.",
        ) from None
