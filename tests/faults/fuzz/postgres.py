"""PostgreSQL's wire protocol is fuzzed with generated valid conversations and malformed messages."""

from __future__ import annotations

import struct
from random import Random

import psycopg

from tests.proxy.postgres import frames

from .cases import Dialect
from .statements import statement

_KINDS = b"pQPBDECFdfcHSX"
_LENGTHS = (0, 1, 3, 4, 5, 0xFFFF, 10_001, 1 << 24, (256 << 20) + 5, 0x7FFFFFFF, 0xFFFFFFFF)
_NAMES = ("", "", "s", "other", "x" * 300, "ä")
_COPY = (
    "COPY fuzz FROM STDIN",
    "COPY fuzz (id, text) FROM STDIN (FORMAT csv)",
    "COPY fuzz FROM STDIN (FORMAT binary)",
)


def conversation(random: Random) -> list[bytes]:
    """Return all messages of a random client session."""
    messages: list[bytes] = []
    if random.random() < 0.05:
        messages.append(random.choice((frames.SSL_REQUEST, frames.GSS_REQUEST)))
    if random.random() < 0.03:
        return [*messages, frames.cancel(random.getrandbits(10), random.randbytes(random.choice((4, 4, 32))))]
    minor = random.choice((0, 0, 0, 0, 2, 9))
    messages.append(frames.startup((3 << 16) + minor, user="fuzz", database="fuzz", application_name="fuzz"))
    if random.random() < 0.1:
        messages += _log_in(random)
    for _ in range(random.randrange(1, 5)):
        messages += random.choice((_simple, _simple, _extended, _extended, _extended, _copy_in, _copy_out))(
            random
        )
    if random.random() < 0.5:
        messages.append(frames.TERMINATE)
    return messages


def _log_in(random: Random) -> list[bytes]:
    """Return SCRAM login messages, which cannot succeed because they ignore the server's challenge."""
    mechanism = random.choice((b"SCRAM-SHA-256", b"SCRAM-SHA-256", b"SCRAM-SHA-256-PLUS", b"PLAIN", b""))
    first = random.choice(
        (b"n,,n=,r=abcdefgh", b"y,,n=fuzz,r=abc", b"p=tls-unique,,n=,r=abc", b"n,,", b"\xff")
    )
    final = random.choice((b"c=biws,r=abcdefgh,p=AAAA", b"c=biws,r=abc", b"wrong password\0", b""))
    length = struct.pack("!i", random.choice((len(first), len(first), -1, 1 << 30)))
    return [frames.password(mechanism + b"\0" + length + first), frames.password(final)]


def _simple(random: Random) -> list[bytes]:
    return [frames.query(statement(random))]


def _extended(random: Random) -> list[bytes]:
    name = random.choice(_NAMES)
    portal = random.choice(_NAMES)
    values = [_value(random) for _ in range(random.choice((0, 0, 1, 2)))]
    sql = statement(random)
    if values:
        sql = random.choice(
            (
                "SELECT $1::BIGINT + 1, $2",
                "SELECT * FROM fuzz WHERE id = $1",
                "INSERT INTO fuzz VALUES ($1, $2, 0)",
            )
        )
    messages = [
        frames.parse(sql, name, [random.choice((0, 20, 23, 25, 1700, 99999)) for _ in values]),
        frames.describe("S", name),
        frames.bind(values, name, portal, random.choice(((), (0,), (1,))), random.choice(((), (0,), (1,)))),
        frames.describe("P", portal),
        frames.execute(portal, random.choice((0, 0, 1, 7))),
        frames.execute(portal, 2),
        random.choice((frames.close("S", name), frames.close("P", portal), frames.FLUSH)),
    ]
    if random.random() < 0.5:
        messages = [one for one in messages if random.random() < 0.8]
    return [*messages, frames.SYNC]


def _copy_in(random: Random) -> list[bytes]:
    sql = random.choice(_COPY)
    rows = random.choice(
        (
            b"3000\ttext\t1.5\n",
            b"3000,text\n",
            b"PGCOPY\n\xff\r\n\0" + bytes(8) + b"\0\x03\0\0\0\x08" + bytes(8) + b"\xff" * 8 + b"\xff\xff",
            b"\\.\n",
            b"no\tnumber\n",
            random.randbytes(50),
        )
    )
    data = [frames.copy_data(rows) for _ in range(random.randrange(4))]
    end = random.choice((frames.COPY_DONE, frames.COPY_DONE, frames.copy_fail("enough"), b""))
    if random.random() < 0.3:
        return [frames.parse(sql), frames.bind(), frames.execute(), frames.SYNC, *data, end, frames.SYNC]
    return [frames.query(sql), *data, end]


def _copy_out(random: Random) -> list[bytes]:
    form = random.choice(("text", "csv", "binary"))
    return [frames.query(f"COPY (SELECT * FROM fuzz ORDER BY id LIMIT 50) TO STDOUT (FORMAT {form})")]


def _value(random: Random) -> bytes | None:
    return random.choice(
        (
            None,
            b"",
            b"1",
            b"-5",
            b"text",
            bytes(8),
            b"\xff\xfe",
            random.randbytes(random.choice((4, 8, 1000))),
        )
    )


def noise(random: Random) -> bytes:
    """Return a correctly framed message with a random type and payload."""
    kind = random.choice(_KINDS) if random.random() < 0.9 else random.randrange(256)
    return frames.message(bytes((kind,)), random.randbytes(random.choice((0, 0, 1, 2, 5, 12, 50, 1000))))


def corrupted(random: Random, message: bytes) -> bytes:
    """Return a message with a wrong length, or with a wrong 16-bit number in its body."""
    if len(message) < 8:
        return message + struct.pack("!I", random.choice(_LENGTHS))
    changed = bytearray(message)
    if random.random() < 0.5:
        struct.pack_into("!I", changed, random.choice((0, 1)), random.choice(_LENGTHS))
    else:
        number = random.choice((b"\xff\xff", b"\x7f\xff", b"\x80\0", b"\0\0", b"\0\x01"))
        at = random.randrange(5, len(changed) - 1)
        changed[at : at + 2] = number
    return bytes(changed)


class PostgresWitness:
    """This well-behaved psycopg client runs reads and writes whose results are known."""

    def __init__(self, host: str, port: int, password: str) -> None:
        self._connection = psycopg.connect(
            host=host,
            port=port,
            user="witness",
            password=password,
            dbname="witness",
            autocommit=True,
            connect_timeout=30,
        )
        self._rows = self._connection.execute("SELECT count(*) FROM witness").fetchall()[0][0]

    def check(self, random: Random) -> None:
        """Run a query, an insert and an aggregate, and raise AssertionError if a result is wrong."""
        number = random.randrange(1 << 40)
        binary = random.random() < 0.5
        answer = self._connection.execute(
            "SELECT %s::BIGINT + 1, %s::VARCHAR", (number, f"é {number}"), binary=binary
        )
        assert answer.fetchall() == [(number + 1, f"é {number}")]
        with self._connection.transaction():
            self._connection.execute("INSERT INTO witness VALUES (%s, %s)", (self._rows, self._rows**2))
        self._rows += 1
        answer = self._connection.execute("SELECT count(*), sum(square)::BIGINT FROM witness")
        assert answer.fetchall() == [(self._rows, sum(one * one for one in range(self._rows)))]

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()


POSTGRES = Dialect("postgres", conversation, frames.SYNC, noise, corrupted, PostgresWitness)
