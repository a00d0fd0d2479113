"""The runner sends fuzz cases to a server process, while a well-behaved client, the witness, uses the server too.

It reports internal errors (XX000), tracebacks in the server's log, connections that the server leaves open after the
client has closed them, wrong or late results for the witness, leaks of memory, threads or sockets, and server crashes.
"""

from __future__ import annotations

import asyncio
import re
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from duckraft.engine.database import Database

from .cases import Case, Dialect, Ending, Witness, make_case
from .statements import GUARD, PASSWORD, SETUP

_DEADLINE_S = 30.0
"""This timeout is for operations that should take milliseconds. It allows for a busy machine."""
_QUIET_S = 0.02
_POOLED_THREADS = 8
"""This many threads may remain in pools once they have been started."""
_HELD_S = 2.0
"""An idle client disconnects after this long, since it may hold a lock that other clients wait for."""
_TAIL_BYTES = 1 << 16
_MAX_FINDINGS = 20
_GROWTH_BYTES = 200 << 20
_PEAK_BYTES = 2 << 30
_HOST = "127.0.0.1"
_BUG = re.compile(rb"XX000[^\0]*\0?M?[^\0\n]{0,200}")
_RESET = struct.pack("ii", 1, 0)


@dataclass
class Report:
    """A `Report` holds the findings and statistics of a run.

    `memory` is the server's resident size in bytes after each tenth of the cases, and `peak` its maximum.
    `slowest_case` is (seconds, case number).
    """

    cases: int = 0
    elapsed_s: float = 0.0
    findings: list[str] = field(default_factory=list)
    witnessed: int = 0
    slowest_witness_s: float = 0.0
    slowest_case: tuple[float, int] = (0.0, 0)
    memory: list[int] = field(default_factory=list)
    peak: int = 0

    def found(self, what: str) -> None:
        """Record a finding, unless the maximum number has been reached."""
        if len(self.findings) < _MAX_FINDINGS:
            self.findings.append(what)

    def __str__(self) -> str:
        sizes = " ".join(str(size >> 20) for size in self.memory)
        return "\n".join(
            [
                f"{self.cases} cases in {self.elapsed_s:.1f} s, {len(self.findings)} findings",
                f"witness: {self.witnessed} right answers, the slowest after {self.slowest_witness_s * 1000:.0f} ms",
                f"slowest case: {self.slowest_case[1]}, {self.slowest_case[0] * 1000:.0f} ms",
                f"memory of the server, tenth by tenth: {sizes} MB, {self.peak >> 20} MB at most",
                *self.findings,
            ]
        )


@dataclass(frozen=True, slots=True)
class ServerProcess:
    """This is a running `duckraft serve`. `password` is the witness's, or empty if no login is required."""

    process: subprocess.Popen[str]
    port: int
    log: Path
    password: str

    def status(self, name: str) -> int:
        """Read a field of the server's /proc/PID/status, such as Threads, or VmRSS and VmHWM in bytes."""
        text = Path(f"/proc/{self.process.pid}/status").read_text()
        found = re.search(rf"^{name}:\s+(\d+)( kB)?", text, re.MULTILINE)
        assert found, name
        return int(found[1]) * (1024 if found[2] else 1)

    def sockets(self) -> int:
        """Return the number of sockets that the server has open."""
        count = 0
        for descriptor in Path(f"/proc/{self.process.pid}/fd").iterdir():
            with suppress(FileNotFoundError):
                count += descriptor.readlink().name.startswith("socket:")
        return count


@contextmanager
def server_process(protocol: str, folder: Path, *, guarded: bool) -> Iterator[ServerProcess]:
    """Serve a new database over one protocol until the block ends. With `guarded`, clients must log in.

    The protocol between nodes has no database, and always requires authentication.
    """
    log = folder / "server.log"
    if protocol == "nodes":
        command = [sys.executable, "-m", "tests.faults.fuzz.nodes"]
    else:
        command = _prepare_serve_command(protocol, folder / "data", guarded=guarded)
    with log.open("w") as errors:
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors, text=True)
    with process:
        assert process.stdout is not None
        line = process.stdout.readline()
        if not line:
            raise RuntimeError(f"the server did not start: {log.read_text()}")
        try:
            yield ServerProcess(process, int(line.rpartition(":")[2]), log, PASSWORD if guarded else "")
        finally:
            process.terminate()


def _prepare_serve_command(protocol: str, data: Path, *, guarded: bool) -> list[str]:
    """Create the test database, and return the command line that serves it."""
    with Database.open(data) as database:
        session = database.session()
        for sql in (*SETUP, GUARD) if guarded else SETUP:
            session.execute(sql)
    return [
        *(sys.executable, "-m", "duckraft.shell", "serve", str(data), f"--{protocol}", f"{_HOST}:0"),
        *("--memory-limit", "500MB", "--threads", "2", "--drain-timeout", "5"),
    ]


def run(
    dialect: Dialect,
    seed: int,
    numbers: range,
    clients: int,
    server: ServerProcess,
    *,
    patient: bool,
) -> Report:
    """Run the numbered fuzz cases on `clients` concurrent connections, and return the findings.

    With `patient`, also wait for the server's idle threads to exit, which is slow.
    """
    report = Report(cases=len(numbers))
    begin = time.perf_counter()
    stop = threading.Event()
    sockets = server.sockets()
    witness = dialect.witness(_HOST, server.port, server.password)
    threads = server.status("Threads")
    watching = threading.Thread(target=_watch, args=(witness, seed, stop, report))
    watching.start()
    try:
        asyncio.run(_run_all(dialect, seed, numbers, clients, server, report))
    finally:
        stop.set()
        watching.join(_DEADLINE_S)
    if watching.is_alive():
        report.found("the witness gets no answer")
    _check_server(dialect, server, report)
    if not report.findings:
        _check_for_leak(report, "sockets", server.sockets, sockets)
        if patient:
            _check_for_leak(report, "threads", lambda: server.status("Threads"), threads + _POOLED_THREADS)
    report.elapsed_s = time.perf_counter() - begin
    return report


def _watch(witness: Witness, seed: int, stop: threading.Event, report: Report) -> None:
    """Run the well-behaved client's checks until `stop` is set, recording their latency and any failure."""
    random = Random(seed)
    try:
        while not stop.is_set():
            begin = time.perf_counter()
            witness.check(random)
            report.witnessed += 1
            report.slowest_witness_s = max(report.slowest_witness_s, time.perf_counter() - begin)
            stop.wait(0.01)
        witness.close()
    except Exception as error:
        report.found(f"the witness was harmed: {type(error).__name__}: {error}")


async def _run_all(
    dialect: Dialect, seed: int, numbers: range, clients: int, server: ServerProcess, report: Report
) -> None:
    waiting = iter(numbers)
    held = _IdleConnections()
    tenth = max(1, len(numbers) // 10)

    async def work() -> None:
        for number in waiting:
            if server.process.poll() is not None or len(report.findings) >= _MAX_FINDINGS:
                return
            if number > numbers.start and (number - numbers.start) % tenth == 0:
                report.memory.append(server.status("VmRSS"))
            begin = time.perf_counter()
            await _run_case(make_case(dialect, seed, number), server.port, held, report)
            report.slowest_case = max(report.slowest_case, (time.perf_counter() - begin, number))

    await asyncio.gather(*(work() for _ in range(clients)))
    held.close()
    if server.process.poll() is None:
        report.memory.append(server.status("VmRSS"))
        report.peak = server.status("VmHWM")


async def _run_case(case: Case, port: int, held: _IdleConnections, report: Report) -> None:
    try:
        reader, writer = await asyncio.wait_for(
            asyncio.open_connection(_HOST, port, local_addr=(case.address, 0)), _DEADLINE_S
        )
    except (OSError, TimeoutError) as error:
        report.found(f"case {case.number}: no connection: {error!r}")
        return
    answers = _Responses()
    reading = asyncio.create_task(answers.read(reader))
    try:
        with suppress(OSError):
            for piece in case.pieces:
                writer.write(piece)
                await asyncio.wait_for(writer.drain(), _DEADLINE_S)
                if case.pause_s:
                    await asyncio.sleep(case.pause_s)
            if case.ending is Ending.HOLD:
                held.keep(writer, reading)
                return
            if case.ending is Ending.RESET:
                _reset(writer)
                return
            if case.ending is Ending.WAIT:
                await answers.until_quiet()
            if writer.can_write_eof() and not writer.is_closing():
                writer.write_eof()
        await answers.until_end(reading)
    except TimeoutError:
        report.found(f"case {case.number}: the server does not end the connection ({case.ending.value})")
    finally:
        if case.ending is not Ending.HOLD:
            reading.cancel()
            writer.close()
        if bug := _BUG.search(answers.kept):
            report.found(f"case {case.number}: {bug[0].decode(errors='replace')}")


class _IdleConnections:
    """This class keeps the connections of idle clients open for a while."""

    def __init__(self) -> None:
        self._clients: dict[asyncio.StreamWriter, asyncio.Task[None]] = {}

    def keep(self, writer: asyncio.StreamWriter, reading: asyncio.Task[None]) -> None:
        """Schedule a connection to be closed later. The task `reading` consumes its responses until then."""
        self._clients[writer] = reading
        asyncio.get_running_loop().call_later(_HELD_S, self._drop, writer)

    def close(self) -> None:
        """Close all remaining connections."""
        for writer in list(self._clients):
            self._drop(writer)

    def _drop(self, writer: asyncio.StreamWriter) -> None:
        if (reading := self._clients.pop(writer, None)) is not None:
            reading.cancel()
            writer.close()


class _Responses:
    """This class reads the server's responses on one connection, and retains the last 64 KiB."""

    def __init__(self) -> None:
        self.kept = b""
        self.size = 0
        self._last_at = 0.0
        """Data last arrived at this time. Empty lines do not count, since they are only keepalives."""

    async def read(self, reader: asyncio.StreamReader) -> None:
        """Read until the server ends the connection."""
        with suppress(OSError):
            while piece := await reader.read(_TAIL_BYTES):
                self.size += len(piece)
                if piece.strip(b"\n"):
                    self._last_at = time.monotonic()
                self.kept = (self.kept + piece)[-_TAIL_BYTES:]

    async def until_quiet(self) -> None:
        """Wait until the server has sent nothing for 20 ms."""
        size = -1
        while size != self.size:
            size = self.size
            await asyncio.sleep(_QUIET_S)

    async def until_end(self, reading: asyncio.Task[None]) -> None:
        """Wait until the server closes the connection. Raises TimeoutError.

        Each response restarts the timeout, since each statement may have waited for another client's locks.
        """
        begin = time.monotonic()
        while not reading.done():
            left_s = max(begin, self._last_at) + _DEADLINE_S - time.monotonic()
            if left_s <= 0:
                raise TimeoutError
            await asyncio.wait({reading}, timeout=left_s)


def _reset(writer: asyncio.StreamWriter) -> None:
    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
    writer.transport.abort()


def _check_server(dialect: Dialect, server: ServerProcess, report: Report) -> None:
    """After a run, check that the server is alive, responsive, within its memory limits and has logged no traceback."""
    if server.process.poll() is not None:
        report.found(f"the server is gone: {server.process.returncode}\n{server.log.read_text()[-2000:]}")
        return
    if "Traceback" in (log := server.log.read_text()):
        report.found(f"a traceback in the log:\n{log[log.index('Traceback') :][:3000]}")
    half = len(report.memory) // 2
    if report.peak > _PEAK_BYTES or report.memory[-1] - report.memory[half] > _GROWTH_BYTES:
        report.found("the server takes too much memory")
    late = dialect.witness(_HOST, server.port, server.password)
    late.check(Random(0))
    late.close()


def _check_for_leak(report: Report, what: str, count: Callable[[], int], before: int) -> None:
    """Wait until a resource's `count` has fallen back to `before`, and report a leak on timeout."""
    deadline = time.monotonic() + _DEADLINE_S
    while (now := count()) > before:
        if time.monotonic() > deadline:
            report.found(f"left behind: {now} {what}, where {before} were before")
            return
        time.sleep(0.02)
