"""Responses have the bytes that PostgreSQL documents, and valid framing for any content."""

from __future__ import annotations

import struct
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as some

from duckraft.engine.errors import DataError, ProgrammingError
from duckraft.proxy.postgres import writer
from duckraft.proxy.postgres.writer import MAX_COLUMNS, Field


def body(data: bytes, kind: bytes) -> bytes:
    """Return the body of the only message in these bytes."""
    assert data[:1] == kind
    assert struct.unpack("!I", data[1:5])[0] == len(data) - 1
    return data[5:]


@pytest.mark.parametrize(
    ("write", "kind"),
    [
        (writer.authentication_ok, b"R"),
        (writer.empty_query, b"I"),
        (writer.parse_complete, b"1"),
        (writer.bind_complete, b"2"),
        (writer.close_complete, b"3"),
        (writer.no_data, b"n"),
        (writer.portal_suspended, b"s"),
        (writer.copy_done, b"c"),
    ],
)
def test_constant_messages(write: Callable[[], bytes], kind: bytes) -> None:
    assert body(write(), kind) == (bytes(4) if kind == b"R" else b"")


def test_messages_of_one_text_or_number() -> None:
    assert body(writer.parameter_status("TimeZone", "UTC"), b"S") == b"TimeZone\0UTC\0"
    assert body(writer.command_complete("SELECT 3"), b"C") == b"SELECT 3\0"
    assert body(writer.ready_for_query(b"T"), b"Z") == b"T"
    assert body(writer.backend_key_data(-2, b"secretkey"), b"K") == b"\xff\xff\xff\xfesecretkey"
    assert body(writer.copy_data(b"1\n"), b"d") == b"1\n"
    assert body(writer.parameter_description((23, 25)), b"t") == b"\0\x02\0\0\0\x17\0\0\0\x19"
    assert body(writer.negotiate_protocol_version(2, ["_pq_.x"]), b"v") == b"\0\x03\0\x02\0\0\0\x01_pq_.x\0"


def test_authentication() -> None:
    mechanisms = writer.authentication_sasl(("SCRAM-SHA-256-PLUS", "SCRAM-SHA-256"))
    assert body(mechanisms, b"R") == b"\0\0\0\x0aSCRAM-SHA-256-PLUS\0SCRAM-SHA-256\0\0"
    assert body(writer.authentication_sasl_continue(b"r=1"), b"R") == b"\0\0\0\x0br=1"
    assert body(writer.authentication_sasl_final(b"v=1"), b"R") == b"\0\0\0\x0cv=1"


def test_columns() -> None:
    fields = [Field("a", 23, 4, format=1), Field("ü", 1700, type_modifier=655366, table_oid=16384, column=2)]
    assert body(writer.row_description(fields), b"T") == (
        b"\0\x02"
        b"a\0" + struct.pack("!IhIhih", 0, 0, 23, 4, -1, 1) + b"\xc3\xbc\0"
        b"" + struct.pack("!IhIhih", 16384, 2, 1700, -1, 655366, 0)
    )
    assert body(writer.row_description(()), b"T") == b"\0\0"


def test_too_many_columns_are_rejected() -> None:
    assert writer.row_description([Field("a", 25)] * MAX_COLUMNS)
    with pytest.raises(ProgrammingError) as caught:
        writer.row_description([Field("a", 25)] * (MAX_COLUMNS + 1))
    assert caught.value.sqlstate == "54011"


def test_copy_responses_have_overall_and_per_column_formats() -> None:
    assert body(writer.copy_in_response(0, 2), b"G") == b"\0\0\x02\0\0\0\0"
    assert body(writer.copy_out_response(1, 2), b"H") == b"\x01\0\x02\0\x01\0\x01"


def test_an_error_response_has_all_fields() -> None:
    error = DataError("bad", sqlstate="22P02", hint="do", detail="more", position=7)
    assert body(writer.error_response(error), b"E") == b"SERROR\0VERROR\0C22P02\0Mbad\0Dmore\0Hdo\0P7\0\0"
    assert body(writer.error_response(DataError("x"), "FATAL"), b"E") == b"SFATAL\0VFATAL\0C22000\0Mx\0\0"


def test_a_notice() -> None:
    notice = writer.notice_response("careful", "WARNING", "25001", hint="wait")
    assert body(notice, b"N") == b"SWARNING\0VWARNING\0C25001\0Mcareful\0Hwait\0\0"


@given(text=some.text(some.characters(), max_size=20))
def test_no_text_breaks_the_frame(text: str) -> None:
    message = body(writer.error_response(DataError(text, hint=text)), b"E")
    assert message.endswith(b"\0\0")
    assert [part[:1] for part in message[:-2].split(b"\0")] == [b"S", b"V", b"C", b"M", b"H"]


def test_half_a_surrogate_is_sent_as_a_question_mark() -> None:
    assert body(writer.command_complete("\ud800"), b"C") == b"?\0"
