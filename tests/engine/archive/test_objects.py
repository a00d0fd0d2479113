"""A directory store and a real S3-compatible store give the same guarantees."""

from __future__ import annotations

import os
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from duckraft.engine.archive.directory_store import DirectoryStore
from duckraft.engine.archive.objects import Objects, Store, pack
from duckraft.engine.archive.s3_store import Address, S3Store
from duckraft.engine.errors import DataError, InternalError, OperationalError


@pytest.fixture(params=["directory", pytest.param("s3", marks=[pytest.mark.slow, pytest.mark.timed])])
def store(request: pytest.FixtureRequest, tmp_path: Path) -> Store:
    if request.param == "directory":
        return DirectoryStore(tmp_path / "in" / "here")
    return S3Store(Address.parse(request.getfixturevalue("s3").location(f"in/{uuid.uuid4().hex}")))


@pytest.fixture
def objects(store: Store) -> Objects:
    objects = Objects.open(store.location)
    objects.create()
    return objects


def refusal(objects: Objects, key: str) -> tuple[str, str]:
    """Return the SQLSTATE, and the part of the message after the object's name."""
    with pytest.raises(OperationalError) as caught:
        objects.get(key)
    named = f'"{key}" in the archive "{objects.location}" '
    assert caught.value.message.startswith(named)
    return caught.value.sqlstate, caught.value.message.removeprefix(named)


def test_get_returns_the_last_value_put(objects: Objects) -> None:
    contents = {"empty": b"", "1/a b+ü%2F": b"odd", "1/blocks/2/3": os.urandom(3 << 20)}
    for key, data in contents.items():
        objects.put(key, b"before")
        objects.put(key, data)
    objects.put_packed("1/packed", pack(b"spooled"))
    again = Objects.open(objects.location)
    again.create()
    assert {key: again.get(key) for key in contents} == contents
    assert again.get("1/packed") == b"spooled"
    assert again.names("1") == ["a b+ü%2F", "blocks", "packed"]


def test_listing_returns_direct_children_in_order(objects: Objects) -> None:
    assert objects.names("") == []
    for key in ("1/log/10/b", "1/log/10/a", "1/log/10-1", "1/log/09/z", "1/log/11/c", "1/logs/x", "2/y"):
        objects.put(key, b"")
    assert objects.names("") == ["1", "2"]
    assert objects.names("1/log") == ["09", "10", "10-1", "11"]
    assert objects.names("1/log", after="1") == ["10", "10-1", "11"]
    assert objects.names("1/log", after="10") == ["10-1", "11"]
    assert objects.names("1/log/10", after="a") == ["b"]
    assert objects.names("1/log/10", after="b") == objects.names("1/lo") == objects.names("2/y") == []


def test_a_deleted_object_is_missing(objects: Objects) -> None:
    for key in ("1/a/b/c", "1/a/d", "1/e", "2/f/g"):
        objects.put(key, b"x")
    objects.delete(iter(["1/a/b/c", "1/a/d", "2/f/g", "3/never/there"]))
    objects.delete([])
    assert refusal(objects, "1/a/d") == ("58P01", "is missing")
    assert objects.get("1/e") == b"x"
    assert objects.names("1/a/b") == objects.names("2/f") == []


def test_threads_put_and_delete_in_the_same_folders(objects: Objects) -> None:
    def work(number: int) -> None:
        for turn in range(10):
            key = f"1/{turn % 2}/{number}"
            objects.put(key, key.encode())
            assert objects.get(key) == key.encode()
            objects.delete([key])

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(work, range(4)))


def test_a_damaged_or_swapped_object_is_named(store: Store, objects: Objects) -> None:
    objects.put("1/a", b"some bytes")
    stored = store.read("1/a")
    store.write("1/b", stored)
    assert refusal(objects, "1/b") == ("XX001", 'is damaged: it was written as "1/a"')
    store.write("1/a", stored[:-1])
    assert refusal(objects, "1/a") == ("XX001", "is damaged: its checksum is wrong")


def test_data_corrupted_before_a_put_is_not_stored(objects: Objects) -> None:
    with pytest.raises(OperationalError, match='to archive as "1/a" is damaged'):
        objects.put_packed("1/a", pack(b"some bytes")[:-1])
    assert objects.names("1") == []


def test_objects_are_encrypted_and_readable_only_with_the_same_key(
    store: Store, objects: Objects, tmp_path: Path
) -> None:
    right, wrong, data = tmp_path / "right", tmp_path / "wrong", os.urandom(32)
    right.write_text("r" * 32)
    wrong.write_text("w" * 32)
    encrypted = Objects.open(store.location, str(right))
    encrypted.put("1/secret", data)
    objects.put("1/plain", data)
    assert data in store.read("1/plain")
    assert data not in store.read("1/secret")
    assert encrypted.get("1/secret") == data
    assert refusal(objects, "1/secret") == ("F0000", "is encrypted, but no key file was specified")
    assert refusal(encrypted, "1/plain") == (
        "F0000",
        f'is not encrypted, but key file "{right}" was specified',
    )
    assert refusal(Objects.open(store.location, str(wrong)), "1/secret") == (
        "F0000",
        f'is encrypted with a different key than the one in "{wrong}"',
    )


@pytest.mark.parametrize("key", ["", "/a", "a/", "a//b", "../a", "a/../../b", ".incoming/a", "a\0"])
def test_an_object_key_cannot_escape_the_archive(tmp_path: Path, key: str) -> None:
    objects = Objects.open(str(tmp_path))
    for use in (objects.get, lambda key: objects.put(key, b""), lambda key: objects.delete([key])):
        with pytest.raises(InternalError, match="no key of an archive"):
            use(key)


@pytest.mark.parametrize(
    "location", ["", "a\0", "s3:/bucket", "gs://bucket", "https://me:hidden@127.0.0.1/a"]
)
def test_unsupported_locations_are_rejected_without_being_echoed(location: str) -> None:
    with pytest.raises(DataError, match=r"^archive location must be a directory or s3://bucket/prefix$"):
        Objects.open(location)
