"""PostgreSQL client messages are decoded, and malformed ones are reported."""

from __future__ import annotations

import struct
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as some

from duckraft.engine.errors import OperationalError
from duckraft.proxy.postgres import messages as m
from duckraft.proxy.postgres.reader import MAX_LOGIN_BYTES, Reader, merge_copy_data, sasl_initial_response
from tests.proxy.postgres import frames

EVERYTHING = b"".join(
    (
        frames.startup(application_name="prüfer"),
        frames.password(b"secret\0"),
        frames.query("SELECT 'ä'"),
        frames.parse("SELECT $1, $2", name="s", types=(23, 0)),
        frames.bind((b"1", None, b""), statement="s", portal="p", formats=(0, 1, 0), result_formats=(1,)),
        frames.bind(),
        frames.describe("S", "s"),
        frames.describe("P"),
        frames.execute("p", 100),
        frames.execute(),
        frames.close("P", "p"),
        frames.FLUSH,
        frames.SYNC,
        frames.copy_data(b"1\t2\n"),
        frames.copy_data(b""),
        frames.COPY_DONE,
        frames.copy_fail("no more"),
        frames.message(b"F", struct.pack("!I", 7) + b"whatever follows"),
        frames.message(b"Q", b"no NUL"),
        frames.TERMINATE,
    )
)


def started(max_message_bytes: int = 1 << 20) -> Reader:
    """Return a reader that is past startup and login."""
    reader = Reader(max_message_bytes)
    assert reader.feed(frames.startup()) == [m.StartupMessage(3, 0, {"user": "ada"})]
    reader.authenticated()
    return reader


def malformed(read: list[m.Message]) -> m.Malformed:
    """Return the only message, which must be malformed."""
    (message,) = read
    assert isinstance(message, m.Malformed)
    return message


def shown(read: list[m.Message]) -> list[object]:
    """Convert messages to a comparable form, since exceptions compare by identity."""
    return [
        (one.error.sqlstate, one.error.message, one.of) if isinstance(one, m.Malformed) else one
        for one in read
    ]


def test_every_message_is_decoded() -> None:
    read = shown(Reader().feed(EVERYTHING))
    assert read == [
        m.StartupMessage(3, 0, {"user": "ada", "application_name": "prüfer"}),
        m.PasswordMessage(b"secret\0"),
        m.Query("SELECT 'ä'"),
        m.Parse("s", "SELECT $1, $2", (23, 0)),
        m.Bind("p", "s", (0, 1, 0), (b"1", None, b""), (1,)),
        m.Bind("", "", (), (), ()),
        m.Describe("S", "s"),
        m.Describe("P", ""),
        m.Execute("p", 100),
        m.Execute("", 0),
        m.Close("P", "p"),
        m.Flush(),
        m.Sync(),
        m.CopyData(b"1\t2\n"),
        m.CopyData(b""),
        m.CopyDone(),
        m.CopyFail("no more"),
        m.FunctionCall(7),
        ("08P01", "message of type 'Q' is truncated", m.Query),
        m.Terminate(),
    ]


@pytest.mark.slow
@given(cuts=some.lists(some.integers(0, len(EVERYTHING)), max_size=30))
def test_any_split_of_the_bytes_gives_the_same_messages(cuts: list[int]) -> None:
    edges = [0, *sorted(cuts), len(EVERYTHING)]
    reader = Reader()
    read = [one for begin, end in pairwise(edges) for one in reader.feed(EVERYTHING[begin:end])]
    assert shown(read) == shown(Reader().feed(EVERYTHING))


def test_bytes_that_come_one_by_one_give_the_same_messages() -> None:
    reader = Reader()
    read = [one for at in range(len(EVERYTHING)) for one in reader.feed(EVERYTHING[at : at + 1])]
    assert shown(read) == shown(Reader().feed(EVERYTHING))


def test_consecutive_copy_data_is_merged() -> None:
    one, two, end = m.CopyData(b"1\t"), m.CopyData(b"2\n"), m.CopyDone()
    assert merge_copy_data([one, two, end, m.Sync(), two]) == [m.CopyData(b"1\t2\n"), end, m.Sync(), two]


@given(data=some.binary(max_size=200), has_started=some.booleans())
def test_random_bytes_raise_nothing(data: bytes, has_started: bool) -> None:
    reader = started() if has_started else Reader()
    for one in reader.feed(data):
        if isinstance(one, m.Malformed):
            assert one.error.sqlstate in ("08P01", "22021", "0A000")


@given(kind=some.sampled_from(b"pQPBDECFdfSHcX"), body=some.binary(max_size=60))
def test_random_bodies_spoil_only_their_own_message(kind: int, body: bytes) -> None:
    read = started().feed(frames.message(bytes((kind,)), body) + frames.SYNC)
    if kind in b"SHcX" and body:
        assert malformed(read).of is None
    else:
        assert len(read) == 2
        assert read[1] == m.Sync()


@given(at=some.integers(0, len(EVERYTHING) - 1), bit=some.integers(0, 7))
def test_a_flipped_bit_raises_nothing(at: int, bit: int) -> None:
    flipped = bytearray(EVERYTHING)
    flipped[at] ^= 1 << bit
    assert Reader().feed(bytes(flipped)) != [] or at < 4


@pytest.mark.parametrize(
    ("data", "of", "sqlstate"),
    [
        pytest.param(frames.message(b"Q", b"no NUL"), m.Query, "08P01", id="no NUL"),
        pytest.param(frames.message(b"Q", b"a\0b\0"), m.Query, "08P01", id="two texts"),
        pytest.param(frames.message(b"Q", b"\xff\0"), m.Query, "22021", id="not UTF-8"),
        pytest.param(frames.message(b"Q"), m.Query, "08P01", id="empty"),
        pytest.param(frames.message(b"P", b"\0\xc3\0\0\0"), m.Parse, "22021", id="cut UTF-8"),
        pytest.param(frames.message(b"P", b"\0\0\0\x02\0\0\0\x17"), m.Parse, "08P01", id="too few types"),
        pytest.param(frames.message(b"P", b"\0\0\0\0more"), m.Parse, "08P01", id="more behind the types"),
        pytest.param(frames.message(b"B", b"\0\0\0\0\xff\xff"), m.Bind, "08P01", id="65,535 values"),
        pytest.param(
            frames.message(b"B", b"\0\0\0\0\0\x01\x7f\xff\xff\xff"), m.Bind, "08P01", id="a value of 2 GB"
        ),
        pytest.param(
            frames.message(b"B", b"\0\0\0\0\0\x01\xff\xff\xff\xfe\0\0"), m.Bind, "08P01", id="length −2"
        ),
        pytest.param(frames.bind((b"1",), formats=(0, 1)), m.Bind, "08P01", id="more formats than values"),
        pytest.param(frames.message(b"B", b"\0\0\0\0\0\0\0\0more"), m.Bind, "08P01", id="more behind Bind"),
        pytest.param(frames.message(b"B", b"\xfe\0\0\0\0\0\0\0\0"), m.Bind, "22021", id="name of a portal"),
        pytest.param(frames.message(b"D", b"X\0"), m.Describe, "08P01", id="describes neither"),
        pytest.param(frames.message(b"D"), m.Describe, "08P01", id="describes nothing"),
        pytest.param(frames.message(b"C", b"Sname"), m.Close, "08P01", id="closes without NUL"),
        pytest.param(frames.message(b"E", b"\0\0\0\0"), m.Execute, "08P01", id="half a count of rows"),
        pytest.param(frames.message(b"E", b"\0\0\0\0\0\0"), m.Execute, "08P01", id="more behind the rows"),
        pytest.param(frames.message(b"F", b"\0"), m.FunctionCall, "08P01", id="half an OID"),
        pytest.param(frames.message(b"f", b"why"), m.CopyFail, "08P01", id="a reason without NUL"),
    ],
)
def test_a_bad_body_is_reported_in_order_and_the_next_message_is_read(
    data: bytes, of: type[m.Message], sqlstate: str
) -> None:
    first, bad, last = started().feed(frames.FLUSH + data + frames.SYNC)
    assert (first, last) == (m.Flush(), m.Sync())
    assert isinstance(bad, m.Malformed)
    assert (bad.of, bad.error.sqlstate) == (of, sqlstate)


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(b"?\0\0\0\x04", id="unknown type"),
        pytest.param(b"Q\0\0\0\x03", id="shorter than its length"),
        pytest.param(b"Q\xff\xff\xff\xff", id="4 GB"),
        pytest.param(b"Q" + struct.pack("!I", (1 << 20) + 1), id="longer than is allowed"),
        pytest.param(b"E" + struct.pack("!I", 10_001), id="a name of 10,000 bytes"),
        pytest.param(b"S\0\0\0\x05", id="Sync with a body"),
    ],
)
def test_a_bad_frame_ends_the_connection_before_its_body_is_there(data: bytes) -> None:
    reader = started()
    read = reader.feed(frames.SYNC + data)
    assert read[0] == m.Sync()
    bad = malformed(read[1:])
    assert (bad.of, bad.error.sqlstate) == (None, "08P01")
    assert reader.feed(frames.SYNC) == []


def test_messages_are_short_until_the_client_has_logged_in() -> None:
    long_password = b"p" + struct.pack("!I", MAX_LOGIN_BYTES + 1)
    reader = Reader()
    reader.feed(frames.startup())
    assert malformed(reader.feed(long_password)).of is None
    assert started().feed(long_password) == []


def test_a_long_message_in_many_pieces_is_read() -> None:
    sql = "x" * 1_000_000
    data = frames.query(sql)
    reader = started()
    read = [one for at in range(0, len(data), 999) for one in reader.feed(data[at : at + 999])]
    assert read == [m.Query(sql)]


@pytest.mark.parametrize(
    ("data", "sqlstate"),
    [
        pytest.param(b"GET / HTTP/1.1\r\n\r\n", "08P01", id="HTTP"),
        pytest.param(b"\x16\x03\x01\x02\x00\x01\x00\x01", "08P01", id="TLS at once"),
        pytest.param(struct.pack("!II", 10_001, 3 << 16), "08P01", id="too long"),
        pytest.param(struct.pack("!II", 7, 3 << 16), "08P01", id="too short"),
        pytest.param(frames.startup(2 << 16), "0A000", id="version 2"),
        pytest.param(frames.startup(4 << 16), "0A000", id="version 4"),
        pytest.param(struct.pack("!II", 8, 3 << 16), "08P01", id="no end"),
        pytest.param(struct.pack("!II", 13, 3 << 16) + b"user\0", "08P01", id="no value"),
        pytest.param(struct.pack("!II", 15, 3 << 16) + b"user\0\0a", "08P01", id="not ended"),
        pytest.param(struct.pack("!II", 14, 3 << 16) + b"u\0\xff\0\0\0", "08P01", id="an empty name"),
        pytest.param(struct.pack("!II", 13, 3 << 16) + b"u\0\xff\0\0", "22021", id="not UTF-8"),
        pytest.param(struct.pack("!IIi", 12, 80877102, 1), "08P01", id="cancel without key"),
        pytest.param(frames.cancel(1, b"k" * 257), "08P01", id="a long key"),
        pytest.param(frames.SSL_REQUEST + frames.startup(), "08P01", id="no wait for TLS"),
        pytest.param(struct.pack("!II", 9, 80877103) + b"x", "08P01", id="SSL with a body"),
    ],
)
def test_an_invalid_startup_is_rejected(data: bytes, sqlstate: str) -> None:
    bad = malformed(Reader().feed(data))
    assert (bad.of, bad.error.sqlstate) == (None, sqlstate)


def test_each_kind_of_encryption_can_be_requested_once() -> None:
    reader = Reader()
    assert reader.feed(frames.GSS_REQUEST) == [m.GssRequest()]
    assert reader.feed(frames.SSL_REQUEST) == [m.SslRequest()]
    assert malformed(reader.feed(frames.SSL_REQUEST)).of is None


def test_a_request_to_cancel_ends_the_connection() -> None:
    reader = Reader()
    assert reader.feed(frames.cancel(-7, b"12345678")) == [m.CancelRequest(-7, b"12345678")]
    assert reader.feed(frames.startup()) == []


def test_newer_minor_versions_and_options_are_read() -> None:
    (message,) = Reader().feed(frames.startup((3 << 16) + 2, **{"_pq_.fast": "on"}))
    assert message == m.StartupMessage(3, 2, {"user": "ada", "_pq_.fast": "on"})


def test_a_negative_count_of_rows_means_all() -> None:
    assert started().feed(frames.execute("p", -1)) == [m.Execute("p", 0)]


def test_the_initial_sasl_message_is_parsed() -> None:
    assert sasl_initial_response(b"SCRAM-SHA-256\0\0\0\0\x03abc") == ("SCRAM-SHA-256", b"abc")
    assert sasl_initial_response(b"PLAIN\0\xff\xff\xff\xff") == ("PLAIN", b"")


@given(data=some.binary(max_size=40))
def test_random_first_messages_of_sasl_give_a_protocol_violation(data: bytes) -> None:
    try:
        mechanism, first = sasl_initial_response(data)
    except OperationalError as raised:
        sqlstate = raised.sqlstate
    else:
        sqlstate = "08P01" if data.startswith(mechanism.encode() + b"\0") and data.endswith(first) else ""
    assert sqlstate == "08P01"
