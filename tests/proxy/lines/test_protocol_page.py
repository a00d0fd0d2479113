"""The transcripts and the client in docs/specifications/line-protocol.md run against a real server.

In a `transcript` block, a line `> …` is sent and a line `< …` is expected; `…` matches anything. Each block has its own
connection, and starts after the greeting unless it shows one. All blocks share a database. `transcript users` runs on a
server with a user, and `transcript tls` on one with TLS. `DUCKRAFT_REWRITE_DOCS=1` writes the actual replies into the
page.
"""

from __future__ import annotations

import json
import os
import re
import socket
import ssl
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from scramp import ScramClient

from duckraft.engine.database import Database
from duckraft.proxy.lines import states
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.tls import server_context
from tests.proxy.certificates import make_certificate
from tests.proxy.server_thread import serving

PAGE = Path(__file__).parents[3] / "docs" / "specifications" / "line-protocol.md"
_BLOCK = re.compile(r"^```transcript ?(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@pytest.fixture(scope="module")
def ports(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, int]]:
    """Provide the servers' ports, keyed by the word after `transcript`."""
    tls = server_context(*make_certificate(tmp_path_factory.mktemp("tls")))
    with ExitStack() as stack:
        plain, guarded = (stack.enter_context(Database.open(shards=2)) for _ in range(2))
        with guarded.session() as session:
            session.execute("CREATE USER ada PASSWORD 'secret' SUPERUSER")
        yield {
            "": stack.enter_context(serving(plain, LinesConnection)).port,
            "tls": stack.enter_context(serving(plain, LinesConnection, tls=tls)).port,
            "users": stack.enter_context(serving(guarded, LinesConnection)).port,
        }


class Transcript:
    """This class runs one transcript block."""

    def __init__(self, port: int, lines: list[str]) -> None:
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=30)
        self._file = self._socket.makefile("rb")
        self._scram = ScramClient(["SCRAM-SHA-256"], "user", "secret")
        self._lines = lines

    def run(self, rewrite: bool) -> list[str]:
        """Run the block, and return the actual transcript. With `rewrite`, add the replies that it lacks."""
        if not self._lines[0].startswith("< "):
            self._read()
        found: list[str] = []
        for index, line in enumerate(self._lines):
            kind, text = line[:2], line[2:]
            if kind == "> ":
                found.append(line)
                self._send(text)
                following = self._lines[index + 1] if index + 1 < len(self._lines) else ""
                if rewrite and not following.startswith("> "):
                    found += self._written_anew(index + 1)
            elif kind == "= ":
                found.append(line)
                self._encrypt()
            elif not rewrite or not found or not self._is_answer(index):
                found.append(self._as_written(text))
        return found

    def close(self) -> str:
        """Disconnect, and return the replies that the block does not show."""
        try:
            self._socket.shutdown(socket.SHUT_WR)
            return "".join(line.decode() for line in self._file if line.strip())
        except OSError:
            return ""
        finally:
            self._file.close()
            self._socket.close()

    def _is_answer(self, index: int) -> bool:
        """Return whether a reply follows a request rather than the start of TLS."""
        return next(line for line in reversed(self._lines[:index]) if line[:2] != "< ").startswith("> ")

    def _written_anew(self, index: int) -> list[str]:
        """Return all pending replies, keeping the page's line wherever it matches."""
        found: list[str] = []
        self._socket.settimeout(0.5)
        while True:
            try:
                text = self._read()
            except OSError, AssertionError:
                break
            written = self._lines[index] if index < len(self._lines) else ""
            found.append(written if written and _fits(written[2:], text) else f"< {text}")
            index += 1
        self._file = self._socket.makefile("rb")  # One that has timed out reads no more.
        self._socket.settimeout(30)
        return found

    def _as_written(self, expected: str) -> str:
        text = self._read()
        return f"< {expected if _fits(expected, text) else text}"

    def _read(self) -> str:
        while line := self._file.readline():
            if line.strip():
                reply = json.loads(line)
                if isinstance(reply, dict) and "challenge" in reply:
                    self._scram.set_server_first(reply["challenge"])
                return line.decode().rstrip("\n")
        raise AssertionError("the server has hung up")

    def _send(self, text: str) -> None:
        if "…" in text and "login" in text:
            text = text.replace("n,,n=user,r=…", self._scram.get_client_first())
        elif "…" in text:
            text = text.replace("c=biws,r=…,p=…", self._scram.get_client_final())
        assert "…" not in text
        self._socket.sendall(f"{text}\n".encode())

    def _encrypt(self) -> None:
        self._file.close()
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        self._socket = context.wrap_socket(self._socket)
        self._file = self._socket.makefile("rb")


def _fits(expected: str, text: str) -> bool:
    pattern = ".+".join(re.escape(part) for part in expected.split("…"))
    return re.fullmatch(pattern, text) is not None


@pytest.mark.slow
def test_the_documented_transcripts_match_the_server(ports: dict[str, int]) -> None:
    rewrite = bool(os.environ.get("DUCKRAFT_REWRITE_DOCS"))
    written = PAGE.read_text()
    assert len(_BLOCK.findall(written)) > 10

    def renewed(block: re.Match[str]) -> str:
        transcript = Transcript(ports[block[1]], block[2].splitlines())
        try:
            lines = transcript.run(rewrite)
        finally:
            left = transcript.close()
        head = f"```transcript {block[1]}".rstrip()
        return "\n".join([head, *lines, *(f"< {line}" for line in left.splitlines()), "```"])

    runs = _BLOCK.sub(renewed, written)
    if rewrite:
        PAGE.write_text(runs)
    assert runs.splitlines() == written.splitlines() or rewrite
    client = re.search(r"^```python\n(.*?)^```\n\n```text\n(.*?)^```$", written, re.MULTILINE | re.DOTALL)
    assert client is not None
    assert _printed(client[1].replace("5433", str(ports[""]))) == client[2]


def _printed(code: str) -> str:
    said: list[str] = []
    exec(compile(code, PAGE.name, "exec"), {"print": lambda value: said.append(f"{value}\n")})
    return "".join(said)


def test_the_documented_state_table_matches_the_code() -> None:
    names = {"starttls": "StartTls", "login": "Login", "response": "Response", "statements": "Statements"}
    names |= {"rows": "Rows", "undefined": "Undefined", "fetch": "Fetch"}
    rows = re.findall(
        r"^\| ([A-Z]{4,})(?:: ([^|]+?))? \| `?(\w+)`? \| ([A-Z]+)[^|]* \|$", PAGE.read_text(), re.MULTILINE
    )
    written = {(state, names[request], after) for state, _, request, after in rows}
    known = {(state.name, kind.__name__, after.name) for (state, kind), after in states.TRANSITIONS.items()}
    assert written == known
    assert {state: told for state, told, _, _ in rows if told} == {
        state.name: state.value for state in states.State
    }
