"""One history of a database in an archive: its base backups, and the segments of its log.

    <timeline>/bases/<id>                           the manifest of a base backup, written last
    <timeline>/blocks/<id>/<number>                 the pieces of shard files that this backup has brought
    <timeline>/log/<hour>/<until>-<after>-<last>    the records behind one position, up to another

Promises: nothing is ever written twice with other content, so readers need no lock. Segments may overlap, as those of
an old and a new primary do: they agree where they do.
Leaves to others: the bytes of objects (`objects.py`) and segments (`records.py`), removing them (`retention.py`).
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

from ...errors import LogDamagedError, OperationalError
from ...lazy import dataclass
from .objects import Objects

log = logging.getLogger("duckraft.archive")

FORMAT = 1
"""Of manifests."""

BASES, BLOCKS, LOG = "bases", "blocks", "log"

_SEGMENT = re.compile(r"(\d{20})-(\d{20})-(\d{20})")
_NAME = re.compile(r"\d{8}T\d{12}-[0-9a-f]{6}")
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def moment(time_us: int) -> datetime:
    """A time of the archive, exactly."""
    return _EPOCH + timedelta(microseconds=time_us)


def shown(time_us: int) -> str:
    """A time of the archive as messages give it, and as it can be given back."""
    return moment(time_us).isoformat(" ", "microseconds")


def new_name(time_us: int) -> str:
    """One for a timeline or a base backup. Names sort by their times."""
    return f"{moment(time_us):%Y%m%dT%H%M%S%f}-{secrets.token_hex(3)}"


@dataclass(frozen=True, slots=True, order=True)
class Segment:
    """Has the records behind `after` up to `last`; with those before, all that was acknowledged before `until_us`."""

    after: int
    last: int
    until_us: int

    @classmethod
    def named(cls, name: str) -> Segment | None:
        """The one of this name; None for a name of anything else."""
        found = _SEGMENT.fullmatch(name)
        return None if found is None else cls(int(found[2]), int(found[3]), int(found[1]))

    @property
    def name(self) -> str:
        """Names sort by time, so that a store can tell what is new."""
        return f"{self.until_us:020}-{self.after:020}-{self.last:020}"

    def goes_further_than(self, other: Segment) -> bool:
        """Whether it ends later, by position or, at the same, by time."""
        return (self.last, self.until_us) > (other.last, other.until_us)

    @property
    def hour(self) -> str:
        """The folder in which it lies."""
        return f"{moment(self.until_us):%Y%m%dT%H}"


@dataclass(frozen=True, slots=True)
class Piece:
    """A part of a shard's file. key: of its object. digest: SHA-256 of its content."""

    key: str
    digest: str
    size_bytes: int


@dataclass(frozen=True, slots=True)
class ShardFile:
    """name: in the data directory. position: it has the commits of its shard up to here, and no others."""

    number: int
    name: str
    position: int
    pieces: tuple[Piece, ...]


@dataclass(frozen=True, slots=True)
class BaseBackup:
    """Files of different moments, which the log behind `start` brings to any one from `end`, or `end_us`, on.

    version: of duckraft. catalog: the catalog file as of `catalog_position`. new_bytes: of the pieces that the backup
    before it did not have.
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
        """Those of all its files."""
        return {piece for file in self.files for piece in file.pieces}

    @property
    def size_bytes(self) -> int:
        """Of the shards' files."""
        return sum(piece.size_bytes for file in self.files for piece in file.pieces)


@dataclass(frozen=True, slots=True)
class Timeline:
    """All methods raise errors.Error as `Objects` does."""

    objects: Objects
    name: str

    def patient(self, check: Callable[[], None]) -> Timeline:
        """The same with `Objects.patient`."""
        return Timeline(self.objects.patient(check), self.name)

    def key(self, segment: Segment) -> str:
        """That of a segment's object."""
        return f"{self.name}/{LOG}/{segment.hour}/{segment.name}"

    def base_ids(self) -> list[str]:
        """Those of its base backups, oldest first."""
        return list(filter(_NAME.fullmatch, self.objects.names(f"{self.name}/{BASES}")))

    def base(self, id_: str) -> BaseBackup:
        """The base backup of this id."""
        key = f"{self.name}/{BASES}/{id_}"
        return _decoded(self.objects.get(key), key)

    def bases(self) -> list[BaseBackup]:
        """Its base backups, oldest first. One whose manifest is damaged is left out, unless all are."""
        ids = self.base_ids()
        return list(self._undamaged(ids)) or [self.base(id_) for id_ in ids[-1:]]

    def newest_base(self) -> BaseBackup | None:
        """The last of them whose manifest is not damaged, if there is any."""
        return next(self._undamaged(reversed(self.base_ids())), None)

    def pieces_there(self, base: BaseBackup) -> set[Piece]:
        """Those of a base backup that the store lists, and not in cold storage. They are not read."""
        folders = {piece.key.rpartition("/")[0] for piece in base.pieces}
        keys = {
            f"{folder}/{name}" for folder in folders for name in self.objects.names(folder, readable=True)
        }
        return {piece for piece in base.pieces if piece.key in keys}

    def add_base(self, base: BaseBackup) -> None:
        """Have a base backup count, whose pieces and log are there."""
        manifest = {"format": FORMAT, **asdict(base), "catalog": base.catalog.decode()}
        self.objects.put(f"{self.name}/{BASES}/{base.id}", json.dumps(manifest).encode())

    def segments(self, after: int = 0) -> list[Segment]:
        """Those that end at a position or behind it, by their positions."""
        hours = self.objects.names(f"{self.name}/{LOG}")

        def begins(hour: str) -> int:
            return min((one.after for one in self._in([hour])), default=0)

        # One hour more: an old primary's segment may be of a later time than the new one's that overlaps it.
        first = max(bisect_right(hours, after, key=begins) - 2, 0) if after and len(hours) > 2 else 0
        return sorted(one for one in self._in(hours[first:]) if one.last >= after)

    def newer_than(self, known: Segment) -> list[Segment]:
        """Those of later times than one, by their positions: for who asks again and again."""
        hours = self.objects.names(f"{self.name}/{LOG}", after=known.hour)
        return sorted([*self._in([known.hour], known.name), *self._in(hours)])

    def reach(self, base: BaseBackup) -> Segment | None:
        """The last segment to which the log goes on from a base backup without a gap."""
        reached, position = None, base.start
        for segment in self.segments(base.start):
            if segment.after > position:
                break
            if reached is None or segment.goes_further_than(reached):
                reached, position = segment, segment.last
        return reached

    def _undamaged(self, ids: Iterable[str]) -> Iterator[BaseBackup]:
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

    def _in(self, hours: Iterable[str], after: str = "") -> list[Segment]:
        names = (name for hour in hours for name in self.objects.names(f"{self.name}/{LOG}/{hour}", after))
        return [segment for name in names if (segment := Segment.named(name)) is not None]


def timelines(objects: Objects) -> list[Timeline]:
    """Those of an archive, oldest first. Raises errors.Error."""
    return [Timeline(objects, name) for name in objects.names("") if _NAME.fullmatch(name)]


def _decoded(data: bytes, key: str) -> BaseBackup:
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
