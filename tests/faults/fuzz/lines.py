"""The line protocol is fuzzed with generated valid conversations and malformed messages."""

from __future__ import annotations

import json
import socket
from random import Random
from typing import Any

from scramp import ScramClient

from .cases import Dialect
from .statements import statement

_STRANGE: tuple[Any, ...] = (
    None,
    True,
    -1,
    0,
    1 << 70,
    1.5e300,
    "",
    "\0",
    "\ud800",
    "x" * 1000,
    [],
    {},
    [[[]]],
    {"id": {"id": 1}},
    {"type": "DECIMAL(5,2)", "value": "1.25"},
    {"type": "BLOB", "value": "no base64!"},
    {"type": "NO SUCH TYPE", "value": 1},
)
_TEXTS = ("n,,n=,r=abcdefgh", "c=biws,r=abcdefgh,p=AAAA", "", "wrong password", "\ud800", "é")
_KEYS = (
    "id",
    "sql",
    "params",
    "rows_per_line",
    "cancel",
    "ping",
    "login",
    "response",
    "starttls",
    "protocol",
)


def conversation(random: Random) -> list[bytes]:
    """Return all messages of a random client session."""
    lines: list[bytes] = []
    if random.random() < 0.3:
        lines.append(
            _line({"login": {"user": "fuzz", "application": "fuzz", "protocol": random.choice((1, 1, 2))}})
        )
    if random.random() < 0.1:
        lines.append(
            _line({"login": {"user": "fuzz", random.choice(("scram", "password")): random.choice(_TEXTS)}})
        )
        lines.append(_line({"response": random.choice(_TEXTS)}))
    return [*lines, *(_request(random, number) for number in range(random.randrange(1, 7)))]


def _request(random: Random, number: int) -> bytes:
    match random.randrange(7):
        case 0:
            return statement(random).replace("\n", " ").encode() + b"\n"
        case 1 | 2:
            return _line(
                {"id": number, "sql": statement(random), "rows_per_line": random.choice((1, 10, 5000))}
            )
        case 3:
            values: Any = random.choice(
                ([1, "x"], [None, None], [1], {"a": 1, "b": 2}, [random.choice(_STRANGE)] * 2)
            )
            sql = random.choice(("SELECT $1, $2", "SELECT $a + $b", "INSERT INTO fuzz VALUES ($1, $2, 0)"))
            return _line({"id": str(number), "sql": sql, "params": values})
        case 4:
            return _line({"cancel": random.choice((number - 1, True, "nothing"))})
        case 5:
            return _line({"ping": number})
        case _:
            return _line({"id": number, "sql": "SELECT i FROM range(3000) t(i)"}) + _line({"cancel": number})


def noise(random: Random) -> bytes:
    """Return a line of valid JSON with the wrong structure or value types."""
    keys = random.sample(_KEYS, random.randrange(1, 4))
    depth = random.choice((1, 100, 100_000))
    if random.random() < 0.1:
        return b'{"sql": ' + b"[" * depth + b"]" * depth + b"}\n"
    return _line({key: random.choice(_STRANGE) for key in keys})


def corrupted(random: Random, message: bytes) -> bytes:
    """Return a line with stray bytes inserted at a random position."""
    wrong = random.choice(
        (b"\0", b"\n", b"\r", b"\xff\xfe", b'"', b"{", b"}", b"\\u", b"1e999999", b"9" * 5000, b"NaN")
    )
    at = random.randrange(len(message) + 1)
    return message[:at] + wrong + message[at:]


def _line(request: dict[str, Any]) -> bytes:
    return json.dumps(request, ensure_ascii=bool(len(request) % 2)).encode(errors="surrogatepass") + b"\n"


class LinesWitness:
    """This well-behaved line protocol client runs reads and writes whose results are known."""

    def __init__(self, host: str, port: int, password: str) -> None:
        self._socket = socket.create_connection((host, port), timeout=30)
        self._lines = self._socket.makefile("rb")
        assert json.loads(self._lines.readline())["protocol"] == 1
        self._number = 0
        if password:
            self._log_in(password)
        ((self._rows,),) = self._query("SELECT count(*) FROM witness")

    def check(self, random: Random) -> None:
        """Run a query, an insert and an aggregate, and raise AssertionError if a result is wrong."""
        number = random.randrange(1 << 40)
        assert self._query("SELECT $1 + 1, $2", [number, f"é {number}"]) == [[number + 1, f"é {number}"]]
        self._query("INSERT INTO witness VALUES ($1, $2)", [self._rows, self._rows**2])
        self._rows += 1
        expected = [[self._rows, sum(one * one for one in range(self._rows))]]
        assert self._query("SELECT count(*), sum(square)::BIGINT FROM witness") == expected

    def close(self) -> None:
        """Close the connection."""
        self._lines.close()
        self._socket.close()

    def _log_in(self, password: str) -> None:
        client = ScramClient(["SCRAM-SHA-256"], "witness", password)
        self._socket.sendall(_line({"login": {"user": "witness", "scram": client.get_client_first()}}))
        client.set_server_first(json.loads(self._lines.readline())["challenge"])
        self._socket.sendall(_line({"response": client.get_client_final()}))
        client.set_server_final(json.loads(self._lines.readline())["welcome"]["scram"])

    def _query(self, sql: str, parameters: list[Any] | None = None) -> list[list[Any]]:
        """Send a statement, assert that it succeeds, and return its rows."""
        self._number += 1
        self._socket.sendall(_line({"id": self._number, "sql": sql, "params": parameters}))
        rows: list[list[Any]] = []
        while line := self._lines.readline():
            reply = json.loads(line)
            if isinstance(reply, list):
                rows.append(reply)
                continue
            assert reply["id"] == self._number, reply
            assert "error" not in reply, reply
            if "end" in reply:
                return rows
        raise AssertionError("the server has hung up")


LINES = Dialect("lines", conversation, b'{"ping": 1}\n', noise, corrupted, LinesWitness)
