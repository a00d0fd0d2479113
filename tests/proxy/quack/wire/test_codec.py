"""The codec decodes and encodes captured messages, and rejects invalid ones."""

from __future__ import annotations

from dataclasses import replace

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.proxy.quack import wire
from duckraft.proxy.quack.wire import serial
from tests.proxy.quack.wire.capture_files import MESSAGES, Captured

HEADER = "0100{:02x} 030005 ffff"
CALLED = {
    "auth_string": "token",
    "quack_version": "version",
    "heartbeat_timeout_seconds": "lease_s",
    "result_names": "names",
    "schema_name": "schema",
    "table_name": "table",
    **{
        name: name
        for name in ("duckdb_version", "platform", "min_version", "max_version", "client_id", "sql")
    },
    **{name: name for name in ("needs_more_fetch", "batch_index", "ack_index", "total_batches", "stream_id")},
    **{name: name for name in ("query_uuid", "exception_type", "inline_rows")},
}
"""By what the captures call a field, what a message does."""


def by_name(name: str) -> Captured:
    return next(one for one in MESSAGES if one.name == name)


def in_capture_format(value: object) -> object:
    if isinstance(value, dict):
        return value["upper"] << 64 | value["lower"]
    return tuple(value) if isinstance(value, list) else value


def test_every_captured_message_decodes_as_recorded() -> None:
    assert len(MESSAGES) > 180
    for captured in MESSAGES:
        header, message, told = wire.read_header(captured.body), captured.decoded(), captured.told
        assert header.connection_id == told.get("connection_id", "")
        assert header.client_query_id == told.get("client_query_id")
        for name in CALLED.keys() & told.keys():
            assert getattr(message, CALLED[name]) == in_capture_format(told[name]), (captured.name, name)


def test_every_captured_request_is_reencoded_byte_for_byte() -> None:
    for captured in filter(lambda one: one.is_request, MESSAGES):
        header = wire.read_header(captured.body)
        again = wire.encode(
            captured.decoded(), captured.version, header.connection_id, header.client_query_id
        )
        assert again == captured.body, captured.name


def test_every_captured_response_is_rebuilt_from_its_values_byte_for_byte() -> None:
    chunks = 0
    for captured in filter(lambda one: not one.is_request, MESSAGES):
        message, version = captured.decoded(), captured.version
        if isinstance(message, wire.PrepareResponse | wire.FetchResponse):
            made = [new for one in message.chunks for new in wire.chunks_of(one.batch, one.types, version)]
            message, chunks = replace(message, chunks=made), chunks + len(made)
        again = wire.encode(message, version, wire.read_header(captured.body).connection_id)
        assert again == captured.body, captured.name
    assert chunks > 50


def test_vectors_of_every_encoding_decode_as_recorded() -> None:
    sent = by_name("send_data_compressed")
    (chunk,) = sent.decoded().chunks
    assert [column.to_pylist() for column in chunk.batch.columns] == sent.told["chunks"][0]["columns"]
    append = [one for one in MESSAGES if one.told.get("table_name") == "dicts2"][-1]
    columns = append.decoded().chunk.batch.columns
    assert [column.to_pylist()[:12] for column in columns] == append.told["chunks"][0]["columns"]


def test_the_chunks_of_a_stream_are_bounded_one_by_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(serial, "MAX_DECODED_BYTES", 100_000)
    chunks = wire.null_chunks(wire.logical_type("BIGINT"), 1_000_000)
    body = wire.encode(wire.SendDataRequest("s", chunks, 1), 3)
    assert sum(chunk.batch[0].null_count for chunk in wire.decode_request(body, 3).chunks) == 1_000_000
    with pytest.raises(OperationalError, match="1 bytes follow the last chunk"):
        list(wire.decode_request(body + b"\0", 3).chunks)


def test_version_1_is_sent_no_field_that_it_does_not_know() -> None:
    error = wire.ErrorResponse("no", "Catalog", (("sqlstate", "42P01"),))
    assert wire.decode_response(wire.encode(error, 1), 1) == wire.ErrorResponse("no")
    assert wire.decode_response(wire.encode(error, 3), 3) == error
    welcome = wire.ConnectionResponse("v", "p", 1, lease_s=60)
    assert wire.decode_response(wire.encode(welcome, 1), 1) == replace(welcome, lease_s=0)


@pytest.mark.parametrize(
    "message",
    [
        wire.PrepareRequest("FROM t", -(2**127), inline_rows=0),
        wire.PrepareRequest("FROM t", 2**127 - 1),
        wire.FetchRequest(-1, 2**64 - 1, 300),
        wire.SendDataRequest("s", total_batches=0),
        wire.CancelRequest(0),
    ],
)
def test_zeros_and_extremes_round_trip(message: wire.Request) -> None:
    assert wire.decode_request(wire.encode(message, 3), 3) == message


def test_a_request_for_a_session_is_read_before_its_version_is_known() -> None:
    assert wire.decode_request(by_name("connection_request").body, 1).lease_s == 60


def test_invalid_unicode_is_still_sent() -> None:
    assert wire.decode_response(wire.encode(wire.ErrorResponse("a\udcffb"), 1), 1).message == "a?b"


@pytest.mark.parametrize(
    ("version", "written", "said"),
    [
        (1, "", "expected field 1 of the header, but the message ends"),
        (1, "28b52ffd", "expected field 1 of the header, but found field 46376"),
        (1, "010003 ffff", "expected field 3 of the header, but found the end of the object"),
        (1, HEADER.format(5), "Unsupported message type for server: 5"),
        (1, HEADER.format(12) + "01000000 ffff", "Unsupported message type for server: CANCEL_REQUEST"),
        (3, HEADER.format(10) + "ffff", "Unsupported message type for server: SUCCESS_RESPONSE"),
        (1, HEADER.format(3) + "01000178 02000000 ffff", "the end of PrepareRequest, but found field 2"),
        (3, HEADER.format(3) + "01000178 ffff", "field 2 of PrepareRequest, but found the end of the object"),
        (3, HEADER.format(7) + "01000000 030001 020001 ffff", "the end of FetchRequest, but found field 2"),
        (1, HEADER.format(3) + "0100 01ff ffff", "not valid UTF-8"),
        (1, HEADER.format(3) + "0100 ffffff7f ffff", "expected 268435455 bytes, but 2 are left"),
        (3, HEADER.format(7) + "0100 00" + "ff" * 9 + "02 ffff", "more than 64 bits"),
        (3, HEADER.format(7) + "0100" + "ff" * 9 + "01 00 ffff", "more than 64 bits"),
        (3, HEADER.format(7) + "0100" + "80" * 11, "unterminated number"),
        (1, HEADER.format(11) + "ffff 00", "1 bytes follow the end of Disconnect"),
        (1, HEADER.format(9) + "0300 00 ffff", "a chunk is missing"),
        (3, HEADER.format(9) + "0200 ffffffff0f ffff", "expected 4294967295 chunks, but 0 bytes are left"),
    ],
)
def test_a_decode_error_names_the_unexpected_input(version: int, written: str, said: str) -> None:
    with pytest.raises(OperationalError, match=said) as raised:
        wire.decode_request(bytes.fromhex(written), version)
    assert raised.value.sqlstate == "08P01"
