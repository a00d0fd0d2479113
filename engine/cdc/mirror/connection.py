"""The PostgreSQL client uses psycopg's libpq binding, since psycopg's DB-API cannot stream a slot.

Once connected, it calls `check` frequently during every wait. Values arrive as text in fixed formats, whatever the
source's defaults are. No error contains the password.
"""

from __future__ import annotations

import select
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

from ...errors import NotSupportedError, OperationalError, ProgrammingError, QueryCanceledError

if TYPE_CHECKING:
    from psycopg.pq.abc import PGresult

_WAIT_MS = 50
_CANCEL_S = 2.0
_DEFAULTS = {
    "fallback_application_name": "duckraft",
    "connect_timeout": 5,
    "keepalives_idle": 10,
    "keepalives_interval": 5,
    "keepalives_count": 3,
    "tcp_user_timeout": 30_000,
}
_SETTINGS = """
    SET search_path = pg_catalog; SET standard_conforming_strings = on; SET row_security = off;
    SET DateStyle = ISO; SET IntervalStyle = postgres; SET TimeZone = UTC; SET extra_float_digits = 3;
    SET bytea_output = hex; SET statement_timeout = 0; SET lock_timeout = 0;
    SET idle_in_transaction_session_timeout = 0; SET jit = off;
    SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('transaction_timeout', 'idle_session_timeout')
"""


class SourceError(OperationalError):
    """The source has refused something, with its own SQLSTATE, or cannot be reached (class 08)."""


def address_of(conninfo: str) -> str:
    """Return a connection string's `host:port/dbname`, which is safe to show. Raises errors.Error if invalid."""
    options = _parse(conninfo)
    port = f":{options['port']}" if "port" in options else ""
    return (
        f"{options.get('host') or options.get('hostaddr') or 'localhost'}{port}/{options.get('dbname', '')}"
    )


class Connection:
    """A connection is for one thread. `check` raises when the caller must stop. All methods raise SourceError."""

    def __init__(self, conninfo: str, check: Callable[[], None], *, is_replication: bool = False) -> None:
        self._psycopg, self._check = _driver(), check
        mode = "database" if is_replication else "false"
        options = {**_DEFAULTS, **_parse(conninfo), "client_encoding": "UTF8", "replication": mode}
        with self._translate_errors("could not connect to the publisher", "08001"):
            self._owner = self._psycopg.connect(autocommit=True, **options)
        self._pq = self._owner.pgconn
        try:
            self.query(_SETTINGS)
        except BaseException:
            self.close()
            raise

    @property
    def server_version(self) -> int:
        """Return the server's version number, such as 150004."""
        return int(self._pq.server_version)

    def query(self, sql: str) -> list[list[Any]]:
        """Run SQL, and return the rows of its last statement as strings and None."""
        with self._translate_errors():
            self._send(sql)
            try:
                last = self._finish()
            except QueryCanceledError:
                # The source would not notice a closed connection, and might still create a slot.
                with suppress(self._psycopg.Error):
                    self._owner.cancel_safe(timeout=_CANCEL_S)
                raise
        rows = range(0 if last is None else last.ntuples)
        return [[_text(last.get_value(row, at)) for at in range(last.nfields)] for row in rows if last]

    def copy_out(self, sql: str) -> Iterator[list[bytes]]:
        """Yield the messages of COPY TO or START_REPLICATION as they arrive, and an empty list before each wait."""
        with self._translate_errors():
            self._send(sql)
            _raise_if_failed(self._result())
            get = self._pq.get_copy_data
            while True:
                messages = []
                size, data = get(1)
                while size > 0:
                    messages.append(data)
                    size, data = get(1)
                yield messages
                if size < 0:
                    break
                self._receive(0 if messages else _WAIT_MS)
            self._finish()

    def put(self, message: bytes) -> None:
        """Send a message during START_REPLICATION."""
        with self._translate_errors():
            self._pq.put_copy_data(message)
            self._flush()

    def close(self) -> None:
        """Close the connection, which also ends a COPY and drops temporary slots."""
        self._owner.close()

    def _send(self, sql: str) -> None:
        """Send SQL to the publisher without waiting for its result."""
        self._pq.send_query(sql.encode())
        self._flush()

    def _flush(self) -> None:
        """Wait until libpq has sent all buffered output, reading input meanwhile."""
        while self._pq.flush():
            self._receive(1)

    def _receive(self, timeout_ms: int) -> None:
        """Check for a stop request, wait up to `timeout_ms` for the socket, and let libpq read its input."""
        self._check()
        if timeout_ms:
            poll = select.poll()
            poll.register(self._pq.socket, select.POLLIN)
            poll.poll(timeout_ms)
        # Read even after a timeout: TLS may hold bytes that the socket no longer shows.
        self._pq.consume_input()

    def _result(self) -> PGresult | None:
        """Wait for the next result of the sent SQL, or return None if there are no more."""
        while self._pq.is_busy():
            self._receive(_WAIT_MS)
        result: PGresult | None = self._pq.get_result()
        return result

    def _finish(self) -> PGresult | None:
        """Wait for all sent statements to finish, and return the last result."""
        last = None
        try:
            while (result := self._result()) is not None:
                last = result
                if result.status == self._psycopg.pq.ExecStatus.COPY_IN:
                    raise SourceError("the publisher has ended the replication stream", sqlstate="08006")
        finally:
            # This error is more informative than a connection loss that may follow it.
            _raise_if_failed(last)
        return last

    @contextmanager
    def _translate_errors(
        self, what: str = "lost the connection to the publisher", sqlstate: str = "08006"
    ) -> Iterator[None]:
        """Convert the block's psycopg errors to a SourceError with this message prefix and SQLSTATE."""
        try:
            yield
        except self._psycopg.Error as error:
            reason = str(error).partition("\n")[0].removeprefix("connection failed: ")
            raise SourceError(f"{what}: {reason}", sqlstate=sqlstate) from None


def _raise_if_failed(result: PGresult | None) -> None:
    """Raise SourceError with the publisher's SQLSTATE and message if a libpq result is an error."""
    if result is None or not result.error_message:
        return
    sqlstate, message, detail, hint = (_text(result.error_field(code)) for code in b"CMDH")
    message = message or result.error_message.decode(errors="replace").partition("\n")[0]
    raise SourceError(f"on the publisher: {message}", sqlstate=sqlstate or "08006", detail=detail, hint=hint)


def _text(value: bytes | None) -> str | None:
    """Decode UTF-8, replacing invalid bytes. None stays None."""
    return None if value is None else value.decode(errors="replace")


def _parse(conninfo: str) -> dict[str, str]:
    """Parse a libpq connection string into its options.

    Raises ProgrammingError, without quoting the string, if it is invalid or a password may be in another option.
    """
    psycopg = _driver()
    try:
        options: dict[str, str] = psycopg.conninfo.conninfo_to_dict(conninfo)
    except psycopg.Error:
        options = {"port": "?"}
    # An unescaped @ or / turns the rest of a URL's password into a host, port or database, which errors would show.
    is_misread = "@" in options.get("host", "")[1:] or (
        "://" in conninfo and "@" in options.get("dbname", "")
    )
    is_misread |= any("password=" in value for name, value in options.items() if name != "password")
    if is_misread or options.get("port", "").strip("0123456789,"):
        raise ProgrammingError(
            "invalid connection string",
            sqlstate="42601",
            hint="Write 'host=… port=… dbname=… user=… password=…', or a postgresql:// URL with special"
            " characters percent-encoded.",
        )
    return options


def _driver() -> Any:
    """Import and return psycopg. Raises NotSupportedError if it is not installed."""
    try:
        import psycopg
    except ImportError:
        raise NotSupportedError(
            "subscriptions require the psycopg package", hint="pip install 'duckraft[postgresql]'"
        ) from None
    return psycopg
