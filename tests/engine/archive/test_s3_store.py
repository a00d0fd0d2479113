"""The S3 store handles locations, credentials, network failures and paginated listings."""

from __future__ import annotations

import io
import os
import socket
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

import duckraft
from duckraft.engine.archive import s3_store
from duckraft.engine.archive.objects import Objects
from duckraft.engine.archive.s3_store import Address
from duckraft.engine.database import Database
from duckraft.engine.errors import DataError, NotSupportedError, OperationalError, QueryCanceledError
from tests.clients.programs import package
from tests.engine.archive.seaweed import ACCESS_KEY, BUCKET, SECRET_KEY, Seaweed, location_at
from tests.engine.backup.archive_support import archiver_of

pytestmark = pytest.mark.timed


def failure(objects: Objects) -> tuple[str, str]:
    """Return the SQLSTATE and the reason, which must be the same for every operation."""
    uses: list[Callable[[], object]] = [
        objects.create,
        lambda: objects.get("1/a"),
        lambda: objects.names("1"),
        lambda: objects.delete(["1/a"]),
    ]
    found = set()
    for use in uses:
        with pytest.raises(OperationalError) as caught:
            use()
        assert "made-up" not in repr(vars(caught.value))
        found.add((caught.value.sqlstate, caught.value.message.partition(f'"{objects.location}": ')[2]))
    (only,) = found
    return only


@pytest.mark.parametrize(
    ("location", "address"),
    [
        ("s3://bucket/", Address("bucket", "", "", "")),
        ("s3://bucket/a/b/?region=r-1", Address("bucket", "a/b", "", "r-1")),
        (
            "s3://bucket?region=r&endpoint=https%3A%2F%2F[::1]:9/",
            Address("bucket", "", "https://[::1]:9", "r"),
        ),
    ],
)
def test_a_location_is_parsed_and_formatted(location: str, address: Address) -> None:
    assert Address.parse(location) == Address.parse(str(address)) == address


@pytest.mark.parametrize(
    "rest",
    [
        "",
        "me:hidden@bucket/a",
        "me:hid/den@bucket/a",
        "bucket/a//b",
        "bucket/../b",
        "bucket?secret=hidden",
        "bucket?hidden",
        "bucket?region=a&region=b",
        "bucket?region=",
        "bucket?addressing=hidden",
        "bucket?endpoint=127.0.0.1:9",
        "bucket?endpoint=http://127.0.0.1:hidden",
        "bucket?endpoint=http://me:hidden%40127.0.0.1",
        "bucket?endpoint=http://127.0.0.1/?token=hidden",
    ],
)
def test_an_invalid_location_is_rejected_without_being_echoed(rest: str) -> None:
    with pytest.raises(DataError) as caught:
        Address.parse(f"s3://{rest}")
    assert caught.value.sqlstate == "22023"
    assert "hid" not in repr(vars(caught.value))


def test_a_missing_library_error_names_the_extra(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(s3_store, "find_spec", lambda name: None)
    with pytest.raises(NotSupportedError) as caught:
        Objects.open(location_at(9, "a"))
    assert caught.value.hint == "pip install 'duckraft[s3]'"


@pytest.mark.slow
def test_a_missing_bucket_is_not_treated_as_an_empty_archive(s3: Seaweed) -> None:
    objects = Objects.open(location_at(s3.port, "a", bucket="no-such"))
    for use in (objects.get, objects.names):
        with pytest.raises(OperationalError, match="404 NoSuchBucket") as caught:
            use("1/a")
        assert caught.value.sqlstate == "58030"


@pytest.mark.slow
def test_credentials_are_read_again_until_they_are_right(
    s3: Seaweed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file, objects = tmp_path / "credentials", Objects.open(s3.location(uuid.uuid4().hex))
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(file))
    assert failure(objects) == ("42501", "no credentials found")
    profile = f"[default]\naws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {SECRET_KEY}"
    file.write_text(f"{profile}-not")
    assert failure(objects) == ("42501", "the store returned 403 SignatureDoesNotMatch")
    file.write_text(profile)
    objects.put("1/a", b"at last")
    assert objects.get("1/a") == b"at last"


@pytest.mark.slow
def test_a_token_that_cannot_be_sent_is_not_quoted(s3: Seaweed, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(s3_store, "ATTEMPTS", 1)
    monkeypatch.setenv("AWS_SESSION_TOKEN", "made-up\ntoken")
    assert failure(Objects.open(s3.location("a")))[1].startswith("the request failed")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("listens", "reason"),
    [(False, "the store cannot be reached"), (True, "the request timed out")],
)
def test_an_unreachable_or_unresponsive_store_fails_promptly(
    listens: bool, reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(s3_store, "ATTEMPTS", 1)
    monkeypatch.setattr(s3_store, "READ_TIMEOUT_S", 0.05)
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        if listens:
            silent.listen()
        assert failure(Objects.open(location_at(silent.getsockname()[1], "a"))) == ("58030", reason)


@pytest.mark.slow
@pytest.mark.parametrize("deletes_together", [True, False])
def test_listings_and_deletions_are_paginated(
    s3: Seaweed, deletes_together: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(**_: object) -> None:
        raise client.exceptions.ClientError({"Error": {"Code": "NotImplemented"}}, "DeleteObjects")

    location, names = s3.location(uuid.uuid4().hex), [str(number) for number in range(8)]
    client = s3_store._connect(Address.parse(location))
    client.meta.events.register(
        "provide-client-params.s3.ListObjectsV2", lambda params, **_: params.update(MaxKeys=3)
    )
    if not deletes_together:
        client.meta.events.register("before-call.s3.DeleteObjects", refuse)
    monkeypatch.setattr(s3_store, "_connect", lambda address: client)
    monkeypatch.setattr(s3_store, "_DELETE_BATCH_SIZE", 3)
    objects = Objects.open(location)
    for name in names:
        objects.put(f"1/{name}", b"")
    assert objects.names("1", after="0") == names[1:]
    objects.delete(f"1/{name}" for name in names[:-1])
    assert objects.names("1") == names[-1:]


@pytest.fixture
def hooks(monkeypatch: pytest.MonkeyPatch) -> dict[str, Callable[..., Any]]:
    """Provide botocore event handlers for all clients. botocore's retries are disabled to keep tests fast."""
    handlers: dict[str, Callable[..., Any]] = {}
    connect = s3_store._connect

    def handle(event_name: str, **given: Any) -> Any:
        handler = handlers.get(event_name)
        return None if handler is None else handler(**given)

    def hooked(address: Address) -> Any:
        client = connect(address)
        client.meta.events.register("before-send", handle)
        client.meta.events.register("after-call", handle)
        return client

    monkeypatch.setattr(s3_store, "ATTEMPTS", 1)
    monkeypatch.setattr(s3_store, "_connect", hooked)
    return handlers


def answer(status: int, code: str = "") -> Any:
    """Build a fake S3 response."""
    body = f"<Error><Code>{code}</Code></Error>".encode() if code else b""
    raw = SimpleNamespace(stream=lambda: [body])
    return package("botocore.awsrequest").AWSResponse("", status, {}, raw)


@pytest.mark.parametrize(
    ("option", "url"),
    [("", "http://localhost:9/bucket/a/b"), ("&addressing=virtual", "http://bucket.localhost:9/a/b")],
)
def test_the_bucket_is_in_the_path_or_in_the_host_name(hooks: dict[str, Any], option: str, url: str) -> None:
    sent = []
    hooks["before-send.s3.PutObject"] = lambda request, **_: sent.append(request.url) or answer(200)
    location = f"s3://bucket/a?endpoint=http://localhost:9&region=r{option}"
    objects = Objects.open(location)
    objects.put("b", b"")
    assert (sent, objects.location) == ([url], location)


@pytest.mark.slow
def test_a_large_object_uses_multipart_upload(
    s3: Seaweed, hooks: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(s3_store, "PART_BYTES", 5 << 20)
    prefix, data = uuid.uuid4().hex, os.urandom(6 << 20)
    objects = Objects.open(s3.location(prefix))
    hooks["before-send.s3.PutObject"] = lambda **_: answer(400, "EntityTooLarge")
    objects.put("1/a", data)
    assert objects.get("1/a") == data
    hooks["before-send.s3.CompleteMultipartUpload"] = lambda **_: answer(500, "InternalError")
    with pytest.raises(OperationalError, match="500"):
        objects.put("1/b", data)
    assert objects.names("1") == ["a"]
    assert not s3.client.list_multipart_uploads(Bucket=BUCKET, Prefix=prefix).get("Uploads")


@pytest.fixture
def archived(s3: Seaweed, hooks: dict[str, Any], tmp_path: Path) -> Iterator[Database]:
    with Database.open(tmp_path / "db", shards=1, threads=1) as database, database.session() as session:
        session.execute("CREATE TABLE t AS SELECT 7 AS k")
        session.execute(f"SET GLOBAL archive = '{s3.location(uuid.uuid4().hex)}'")
        yield database


@pytest.mark.slow
def test_backup_and_restore_survive_failed_requests(
    archived: Database, hooks: dict[str, Any], tmp_path: Path
) -> None:
    refusals, breaks = [answer(503, "SlowDown")] * 3, [True] * 3

    def busy(request: Any, **_: Any) -> Any:
        return refusals.pop() if refusals and "/blocks/" in request.url else None

    def broken(parsed: dict[str, Any], http_response: Any, **_: Any) -> None:
        if breaks and "/blocks/" in http_response.url:
            breaks.pop()
            parsed["Body"].close()
            parsed["Body"] = package("botocore.response").StreamingBody(io.BytesIO(b"half"), 8)

    hooks.update({"before-send.s3.PutObject": busy, "after-call.s3.GetObject": broken})
    archiver_of(archived).back_up(is_whole=True)
    duckraft.restore(archived.gateway.catalog.archive.location, tmp_path / "restored")
    with duckraft.connect(tmp_path / "restored", threads=1) as restored:
        assert (restored.execute("FROM t").fetchall(), refusals, breaks) == ([(7,)], [], [])


@pytest.mark.slow
def test_nothing_builds_on_objects_in_cold_storage(archived: Database, hooks: dict[str, Any]) -> None:
    def frozen(parsed: dict[str, Any], **_: Any) -> None:
        for each in parsed.get("Contents", ()):
            each["StorageClass"] = "GLACIER" if "/blocks/" in each["Key"] else "STANDARD"

    hooks["after-call.s3.ListObjectsV2"] = frozen
    base = archiver_of(archived).back_up()
    assert base.new_bytes == base.size_bytes
    hooks["before-send.s3.GetObject"] = lambda **_: answer(403, "InvalidObjectState")
    with pytest.raises(OperationalError, match="cold storage") as caught:
        archiver_of(archived).timeline().objects.get(base.files[0].pieces[0].key)
    assert caught.value.sqlstate == "55000"


def test_retries_stop_on_cancel_and_are_skipped_for_a_wrong_address(hooks: dict[str, Any]) -> None:
    def cancelled() -> None:
        raise QueryCanceledError("cancelled")

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        objects = Objects.open(location_at(closed.getsockname()[1], "a")).with_retries(cancelled)
        with pytest.raises(OperationalError, match="cannot be reached"):
            objects.get("1/a")
        hooks["before-send.s3.GetObject"] = lambda **_: answer(503, "SlowDown")
        with pytest.raises(QueryCanceledError):
            objects.get("1/a")
