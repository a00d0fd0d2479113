"""Saves large key maps with each checkpoint, so that a restart need not read their tables again.

A shard's folder has a file for each sorted run, which never changes, and a manifest that lists them with checksums. The
manifest names a random *token*, which the same checkpoint has stored in the shard's file. Any later checkpoint of
changed rows removes that token, also in an earlier release. The WAL position would not do, since compaction moves rows
without logging it, and each replica has rowids of its own.

A wrong map would let duplicate keys in, so one that is in any doubt is ignored, and built again from the rows. Nothing
here is therefore fsynced, backed up or replicated, and the folder can be deleted while the database is closed.
"""

from __future__ import annotations

import json
import mmap
import os
import zlib
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import astuple
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from .. import crashpoints
from ..adapter import duck
from ..lazy import logger
from .key_map import KeyMap, Restorers
from .mapped_keys import MappedKey
from .write_set import TableKey

if TYPE_CHECKING:
    from .hash_runs import HashRuns, Run, Words

log = logger("duckraft.key_maps")

MANIFEST_NAME = "manifest"
_FORMAT = 1
_TOKEN_BYTES = 7
_MAPPED_BYTES = 8 << 20
"""Smaller runs are read into the heap, because every mapping holds a file descriptor."""


class _RunFile(NamedTuple):
    """A `_RunFile` describes the file of one sorted run."""

    segment: int
    name: str
    size_bytes: int
    checksum: int


def new_token() -> int:
    """Return a positive number that no other checkpoint has."""
    return 1 + int.from_bytes(os.urandom(_TOKEN_BYTES))


class SavedMaps:
    """`SavedMaps` reads and writes one shard's folder. Its methods never raise. Only one thread may write."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._files: dict[Run, _RunFile] = {}
        """These runs have a file."""

    @property
    def exists(self) -> bool:
        """Return whether there is a folder."""
        return self._folder.is_dir()

    def read(self, token: int | None) -> dict[TableKey, Restorers]:
        """Return the functions that restore each table's maps, if these were saved with the shard's `token`."""
        try:
            checksum, _, body = (self._folder / MANIFEST_NAME).read_bytes().partition(b"\n")
            manifest = json.loads(body) if checksum == b"%d" % zlib.crc32(body) else {}
        except OSError:
            manifest = {}
        if token is None or manifest.get("binding") != _binding(token):
            log.info('the key maps in "%s" do not belong to the last checkpoint', self._folder)
            return {}
        found: dict[TableKey, Restorers] = {}
        for entry in manifest["maps"]:
            columns, types, parts, *rest = entry["key"]
            key, files = MappedKey(tuple(columns), tuple(types), tuple(parts), *rest), entry["runs"]
            restore = partial(self._restore, [*map(_RunFile._make, files)], entry["covered"])
            found.setdefault(tuple(entry["table"]), {})[key] = restore
        return found

    def write(self, token: int, maps: Mapping[tuple[TableKey, MappedKey], KeyMap]) -> bool:
        """Replace the saved maps by those of the checkpoint with `token`, and return whether any are saved now."""
        files: dict[Run, _RunFile] = {}
        try:
            if maps:
                self._folder.mkdir(parents=True, exist_ok=True)
                entries = [self._entry(*name, known, files) for name, known in maps.items()]
                crashpoints.reach("key-runs-written")
                body = json.dumps({"binding": _binding(token), "maps": entries}).encode()
                (self._folder / MANIFEST_NAME).write_bytes(b"%d\n%s" % (zlib.crc32(body), body))
                crashpoints.reach("key-manifest-written")
        except OSError as error:
            log.warning('could not save the key maps in "%s": %s', self._folder, error.strerror)
            files = {}
        self._files = files
        self._remove_all_but({MANIFEST_NAME, *(file.name for file in files.values())} if files else set())
        return bool(files)

    def _entry(
        self, table: TableKey, key: MappedKey, known: KeyMap, files: dict[Run, _RunFile]
    ) -> dict[str, Any]:
        """Give each run of a map a file, add it to `files`, and return the map's part of the manifest."""
        listed = []
        for segment, runs in known.runs.segments.items():
            for run in runs:
                files[run] = self._files.get(run) or self._write_run(segment, run.words)
                listed.append(files[run])
        return {"table": table, "key": astuple(key), "covered": known.covered, "runs": listed}

    def _write_run(self, segment: int, words: Words) -> _RunFile:
        """Write a run to a new file. Raises OSError."""
        file = _RunFile(segment, f"{new_token():x}.run", words.nbytes, zlib.crc32(words.data))
        (self._folder / file.name).write_bytes(words.data)
        return file

    def _restore(self, files: Iterable[_RunFile], covered: int) -> tuple[HashRuns, int] | None:
        """Return the runs in some files and the rowids that they cover, or None if one is missing or damaged."""
        from .hash_runs import HashRuns, Run  # Imported lazily: it needs NumPy.

        segments: dict[int, tuple[Run, ...]] = {}
        for file in files:
            if (words := self._read_run(file)) is None:
                log.warning(
                    'rebuilding a key map, since "%s" is missing or damaged', self._folder / file.name
                )
                return None
            self._files[run := Run(words)] = file
            segments[file.segment] = (*segments.get(file.segment, ()), run)
        return HashRuns(segments), covered

    def _read_run(self, file: _RunFile) -> Words | None:
        """Return the words in a file, or None unless it is intact."""
        import numpy as np

        try:
            with (self._folder / file.name).open("rb") as opened:
                if os.fstat(opened.fileno()).st_size != file.size_bytes:
                    return None
                is_small = file.size_bytes < _MAPPED_BYTES
                data = opened.read() if is_small else mmap.mmap(opened.fileno(), 0, access=mmap.ACCESS_READ)
        except OSError:
            return None
        return np.frombuffer(data, np.uint64) if zlib.crc32(data) == file.checksum else None

    def _remove_all_but(self, names: set[str]) -> None:
        """Delete the other files of the folder, and the folder if it is then empty."""
        with suppress(OSError):
            for path in list(self._folder.iterdir()):
                if path.name not in names:
                    path.unlink()
            if not names:
                self._folder.rmdir()


def _binding(token: int) -> list[int | str]:
    """Return all that a manifest depends on. DuckDB's hash function may change with its version."""
    return [_FORMAT, duck.VERSION, token]
