r"""Connection parameters are resolved from a URL, the environment and the password file.

    duckraft://[USER[:PASSWORD]@][HOST[:PORT][,…]][/DATABASE][?OPTION=VALUE&…]

Several hosts name the nodes of a cluster, any of which may be used. `OPTIONS` lists the options. Values missing from
the URL come from `DUCKRAFT_USER` and from variables named after the options, such as `DUCKRAFT_SSLMODE`, and then from
defaults. The default user is the operating system user.

A security option is either honored or rejected. A TLS file implies the `sslmode` that uses it.

A PostgreSQL URL refers to the same server. Its line protocol is expected on the next port, as 5433 follows 5432.

The password comes from the URL, then `DUCKRAFT_PASSWORD`, then the file `DUCKRAFT_PASSFILE` or `~/.duckraftpass`. That
file has lines `HOST:PORT:USER:PASSWORD`, where the first three fields may be `*`, and `\` escapes a literal `:` or `\`.
The first matching line wins. A file that other users can read is rejected.

`wire.py` connects, and `shell` prompts for passwords.
"""

from __future__ import annotations

import getpass
import os
import re
import stat
from collections.abc import Iterator
from dataclasses import field, replace
from pathlib import Path
from urllib.parse import parse_qsl, quote, unquote, urlsplit

from duckraft.engine.data_api import read_small
from duckraft.engine.errors import DataError, OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass

SCHEME = "duckraft://"
DEFAULT_PORT = 5433
POSTGRES_SCHEMES = ("postgresql://", "postgres://")
SSL_MODES = ("disable", "prefer", "require", "verify-ca", "verify-full")

_AROUND_HOSTS = re.compile(r"\A((?:[^/?#]*//(?:[^/?#]*@)?)?)([^/?#]*)(.*)", re.DOTALL)
_FIELD = re.compile(r"((?:[^:\\]|\\.)*)(?::|$)")


@dataclass(frozen=True, slots=True)
class Target:
    """A `Target` holds the address of a server and the credentials for it.

    - `socket` is the path of a Unix socket, used instead of `host` and `port`.
    - `sslmode` is `disable`, `prefer` (TLS if available), `require`, `verify-ca` or `verify-full`. `verify-ca` checks
      the certificate against `sslrootcert` (PEM, or the system's CAs if empty), and `verify-full` also checks the host
      name.
    - `sslcert` and `sslkey` are the client's own certificate and key (PEM).
    - `connect_timeout_s` applies until the login is complete.
    - `others` has the (host, port) of further servers with the same database.
    """

    host: str = "127.0.0.1"
    port: int = DEFAULT_PORT
    user: str = ""
    password: str | None = field(default=None, repr=False)
    database: str = ""
    socket: str = ""
    sslmode: str = "prefer"
    sslrootcert: str = ""
    application: str = ""
    connect_timeout_s: float = 30.0
    others: tuple[tuple[str, int], ...] = ()
    sslcert: str = ""
    sslkey: str = ""
    is_user_named: bool = field(default=False, compare=False)

    @classmethod
    def parse(cls, url: str) -> Target:
        """Parse a URL. Raises ProgrammingError (22023)."""
        try:
            # `urlsplit` handles only one host, and rejects an IPv6 address in a list.
            start, servers, end = _AROUND_HOSTS.split(url)[1:4]
            first, *others = servers.split(",")
            parts = urlsplit(start + first + end)
            port_offset = 0 if url.startswith(SCHEME) else 1
            port = _port(parts.port, port_offset)
            further = tuple(_host_and_port(other, port_offset) for other in others)
        except ValueError as error:
            raise _malformed(str(error)) from None
        if not is_url(url):
            raise _malformed(f"it must begin with {SCHEME}")
        if parts.fragment:
            raise _malformed("it must not contain #")
        given = _options(parts.query)
        environment = _options_of_environment()
        options = environment | given
        socket = options.get("socket", "")
        mode = _resolve_sslmode(given, {} if socket else environment)
        if socket and mode not in ("disable", "prefer"):
            raise _malformed(f"sslmode={mode} requires encryption, which is not available on a Unix socket")
        return cls(
            host=unquote(parts.hostname or "127.0.0.1"),
            port=port,
            is_user_named=bool(parts.username or os.environ.get("DUCKRAFT_USER")),
            user=unquote(parts.username)
            if parts.username
            else os.environ.get("DUCKRAFT_USER") or _system_user(),
            password=None if parts.password is None else unquote(parts.password),
            database=unquote(parts.path.removeprefix("/")),
            socket=socket,
            sslmode=mode,
            sslrootcert=options.get("sslrootcert", ""),
            application=options.get("application_name", ""),
            connect_timeout_s=_seconds(options.get("connect_timeout", "30")),
            others=further,
            sslcert=options.get("sslcert", ""),
            sslkey=options.get("sslkey", ""),
        )

    def each(self) -> Iterator[Target]:
        """Yield this target, and then a copy with each of the other servers first."""
        servers = self._servers
        for index, (host, port) in enumerate(servers):
            yield replace(self, host=host, port=port, others=(*servers[index + 1 :], *servers[:index]))

    def at(self, address: str) -> Target:
        """Return the target for the node at `HOST:PORT`, with the same credentials and TLS options."""
        host, _, port = address.rpartition(":")
        # The password file knows the server by its name in the URL.
        return replace(self, host=host.strip("[]"), port=int(port), others=(), password=self.find_password())

    def encrypted(self) -> Target:
        """Return the target with TLS required where it was only preferred."""
        return replace(self, sslmode="require") if self.sslmode == "prefer" else self

    def __str__(self) -> str:
        """Return the URL without the password, for messages."""
        user = f"{quote(self.user, safe='')}@" if self.user else ""
        database = f"/{quote(self.database, safe='')}" if self.database else ""
        if self.socket:
            return f"{SCHEME}{user}{database or '/'}?socket={self.socket}"
        servers = (f"[{host}]:{port}" if ":" in host else f"{host}:{port}" for host, port in self._servers)
        return f"{SCHEME}{user}{','.join(servers)}{database}"

    @property
    def _servers(self) -> tuple[tuple[str, int], ...]:
        """Return the (host, port) of every server, in the order in which they are tried."""
        return ((self.host, self.port), *self.others)

    def find_password(self) -> str | None:
        """Return the password from the URL, environment or password file, or None. Raises OperationalError."""
        if self.password is not None:
            return self.password
        given = os.environ.get("DUCKRAFT_PASSWORD")
        return given if given is not None else self._password_in_file()

    def _password_in_file(self) -> str | None:
        """Return the password file's first match for this host, port and user, or None."""
        configured = os.environ.get("DUCKRAFT_PASSFILE")
        path = Path(configured) if configured else Path.home() / ".duckraftpass"
        try:
            check_private(path, "the password file")
            lines = read_small(path).splitlines()
        except FileNotFoundError:
            return None
        except DataError as error:
            raise OperationalError(
                f"cannot read the password file: {error.message}", sqlstate="58030", hint=error.hint
            ) from None
        except OSError as error:
            raise OperationalError(
                f"cannot read the password file {path}: {error}", sqlstate="58030"
            ) from None
        wanted = ("localhost" if self.socket else self.host, str(self.port), self.user)
        return next(
            (password for line in lines if (password := _password_in(line, wanted)) is not None), None
        )


OPTIONS = frozenset(
    {"sslmode", "sslrootcert", "sslcert", "sslkey", "socket", "connect_timeout", "application_name", "direct"}
)
"""A URL's query string may have these options, which `Target` and `allows_direct` describe."""


def allows_direct(url: str) -> bool:
    """Return whether statements and sinks may go to the owners of their keys. Raises ProgrammingError.

    This is no field of `Target`, whose pickles must stay compatible with earlier releases.
    """
    value = (_options_of_environment() | _options(url.partition("?")[2])).get("direct", "on")
    if value not in ("on", "off"):
        raise _malformed("direct must be on or off")
    return value == "on"


def is_url(text: str) -> bool:
    """Return whether a text is a server URL rather than a directory."""
    return text.startswith((SCHEME, *POSTGRES_SCHEMES))


def check_private(path: Path, what: str) -> None:
    """Raise OperationalError (28000) if other users can access a secret file, or OSError if it is missing."""
    mode = path.stat().st_mode
    if stat.S_ISREG(mode) and mode & 0o077:
        raise OperationalError(
            f"{what} {path} is accessible to other users", sqlstate="28000", hint=f"chmod 600 {path}"
        )


def _options(query: str) -> dict[str, str]:
    """Parse and validate a URL's query string. Raises ProgrammingError."""
    pairs = parse_qsl(query, keep_blank_values=True)
    given = dict(pairs)
    unknown = sorted(given.keys() - OPTIONS)
    if unknown:
        raise _malformed(f'unrecognized option "{unknown[0]}"')
    if len(pairs) > len(given):
        raise _malformed("an option is specified more than once")
    return given


def _resolve_sslmode(given: dict[str, str], environment: dict[str, str]) -> str:
    """Return the `sslmode` implied by the URL's options (`given`) and the environment.

    As with PostgreSQL clients, a TLS file implies the weakest mode that uses it. If the URL sets a mode, files from the
    environment may remain unused. Raises ProgrammingError if the options conflict.
    """
    options = environment | given
    mode, authority, certificate = (options.get(name) for name in ("sslmode", "sslrootcert", "sslcert"))
    if mode is not None and mode not in SSL_MODES:
        raise _malformed(f"sslmode must be one of {', '.join(SSL_MODES)}")
    if options.get("sslkey") and not certificate:
        raise _malformed("sslkey requires sslcert")
    if authority and mode in (None, "require"):
        mode = "verify-ca"
    elif mode is None:
        mode = "require" if certificate else "prefer"
    files = given if "sslmode" in given else options
    for name in _UNUSED_FILES.get(mode, ()):
        if files.get(name):
            raise _malformed(f"{name} has no effect with sslmode={mode}")
    return mode


_UNUSED_FILES = {"disable": ("sslrootcert", "sslcert"), "prefer": ("sslrootcert",)}


def _options_of_environment() -> dict[str, str]:
    """Return the connection options that variables such as `DUCKRAFT_SSLMODE` set, by option name."""
    names = {f"DUCKRAFT_{name.upper()}": name for name in OPTIONS}
    return {names[name]: value for name, value in os.environ.items() if name in names}


def _password_in(line: str, wanted: tuple[str, ...]) -> str | None:
    """Return the password in a line of the password file, or None if the line does not match."""
    if line.startswith("#"):
        return None
    fields, at = [], 0
    for _ in wanted:
        found = _FIELD.match(line, at)
        if found is None or found.end() >= len(line):
            return None
        fields.append(found[1])
        at = found.end()
    fits = all(
        given == "*" or _unescape(given) == expected for given, expected in zip(fields, wanted, strict=True)
    )
    return _unescape(line[at:]) if fits else None


def _unescape(text: str) -> str:
    """Remove the backslash escapes from a field of the password file."""
    return re.sub(r"\\(.)", r"\1", text)


def _port(given: int | None, port_offset: int) -> int:
    """Return the line protocol's port: the default, or the given port plus an offset. Raises ValueError."""
    port = DEFAULT_PORT if given is None else given + port_offset
    if port > 65_535:
        raise ValueError(f"there is no valid port after {given}")
    return port


def _host_and_port(server: str, port_offset: int) -> tuple[str, int]:
    """Parse `HOST[:PORT]`. Raises ValueError."""
    parts = urlsplit(f"//{server}")
    if not parts.hostname:
        raise ValueError("the host list has an empty entry")
    return unquote(parts.hostname), _port(parts.port, port_offset)


def _system_user() -> str:
    """Return the name of the operating system user, or "" if there is none."""
    try:
        return getpass.getuser()
    except KeyError, OSError:
        return ""


def _seconds(text: str) -> float:
    """Parse `connect_timeout` as a positive number of seconds. Raises ProgrammingError."""
    try:
        seconds = float(text)
    except ValueError:
        seconds = 0.0
    if not 0 < seconds < 1e6:
        raise _malformed("connect_timeout must be a number of seconds")
    return seconds


def _malformed(why: str) -> ProgrammingError:
    """Return the error for an invalid server URL, with this reason."""
    return ProgrammingError(
        f"invalid server URL: {why}",
        sqlstate="22023",
        hint="Use duckraft://USER@HOST:PORT, and percent-encode special characters.",
    )
