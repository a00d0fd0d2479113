"""Where a server is and who logs in there: the URL, the environment, the password file.

    duckraft://[USER[:PASSWORD]@][HOST[:PORT][,…]][/DATABASE][?OPTION=VALUE&…]

Several hosts are the nodes of a cluster, any of which will do.
The options are those of `OPTIONS`. What the URL does not say comes from the environment: `DUCKRAFT_USER`, and for each
option its name in capitals, such as `DUCKRAFT_SSLMODE`; else it has a default. The user is whoever runs this process.
Promises: what asks for safety is heeded or refused. A file for encryption asks for the `sslmode` that uses it.

A URL of PostgreSQL's clients means the same server: its line protocol is looked for at the port behind the one that is
named, as 5433 is behind 5432.

A password comes from the URL, else from `DUCKRAFT_PASSWORD`, else from the password file: `DUCKRAFT_PASSFILE`, or
`~/.duckraftpass`. That has lines `HOST:PORT:USER:PASSWORD`, where each of the first three may be `*`, and `\\` stands
before a `:` or `\\` that is meant. The first line that fits counts. A file that others may read is refused.
Leaves to others: connecting (`wire.py`), asking a person for the password (`shell`).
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

from duckraft.engine.errors import DataError, OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.storage.text_files.small import read_small

SCHEME = "duckraft://"
DEFAULT_PORT = 5433
POSTGRES_SCHEMES = ("postgresql://", "postgres://")
SSL_MODES = ("disable", "prefer", "require", "verify-ca", "verify-full")

_AROUND_HOSTS = re.compile(r"\A((?:[^/?#]*//(?:[^/?#]*@)?)?)([^/?#]*)(.*)", re.DOTALL)
_FIELD = re.compile(r"((?:[^:\\]|\\.)*)(?::|$)")


@dataclass(frozen=True, slots=True)
class Target:
    """A server, and who logs in.

    socket: the path of a unix socket, in place of host and port. sslmode: `disable`; `prefer`, which encrypts if the
    server can; `require`, which goes no further without; `verify-ca`, which moreover wants a certificate that is signed
    by one of sslrootcert (PEM; the system's if it is empty); `verify-full`, which wants it to be for this host, too.
    sslcert, sslkey: the client's own certificate and its key (PEM). connect_timeout_s: until it has logged in.
    others: (host, port) of further servers that have the same database.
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

    @classmethod
    def parse(cls, url: str) -> Target:
        """The target of a URL. Raises ProgrammingError (22023)."""
        try:
            # `urlsplit` takes one host only: it refuses an IPv6 address beside others.
            start, places, end = _AROUND_HOSTS.split(url)[1:4]
            first, *others = places.split(",")
            parts = urlsplit(start + first + end)
            behind = 0 if url.startswith(SCHEME) else 1
            port = _port(parts.port, behind)
            further = tuple(_host_and_port(other, behind) for other in others)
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
        mode = _encryption(given, {} if socket else environment)
        if socket and mode not in ("disable", "prefer"):
            raise _malformed(f"sslmode={mode} requires encryption, which is not available on a Unix socket")
        return cls(
            host=unquote(parts.hostname or "127.0.0.1"),
            port=port,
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
        """This target, and then the same with each of the other servers in its place."""
        places = self._places
        for index, (host, port) in enumerate(places):
            yield replace(self, host=host, port=port, others=(*places[index + 1 :], *places[:index]))

    def __str__(self) -> str:
        """The URL without the password, for messages."""
        user = f"{quote(self.user, safe='')}@" if self.user else ""
        database = f"/{quote(self.database, safe='')}" if self.database else ""
        if self.socket:
            return f"{SCHEME}{user}{database or '/'}?socket={self.socket}"
        places = (f"[{host}]:{port}" if ":" in host else f"{host}:{port}" for host, port in self._places)
        return f"{SCHEME}{user}{','.join(places)}{database}"

    @property
    def _places(self) -> tuple[tuple[str, int], ...]:
        return ((self.host, self.port), *self.others)

    def find_password(self) -> str | None:
        """The password that is to be had without asking a person; None if there is none. Raises OperationalError."""
        if self.password is not None:
            return self.password
        given = os.environ.get("DUCKRAFT_PASSWORD")
        return given if given is not None else self._password_in_file()

    def _password_in_file(self) -> str | None:
        told = os.environ.get("DUCKRAFT_PASSFILE")
        path = Path(told) if told else Path.home() / ".duckraftpass"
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
    {"sslmode", "sslrootcert", "sslcert", "sslkey", "socket", "connect_timeout", "application_name"}
)
"""What a URL may have behind its `?`. `Target` says what they mean."""


def is_url(text: str) -> bool:
    """Whether a text means a server, and not a directory."""
    return text.startswith((SCHEME, *POSTGRES_SCHEMES))


def check_private(path: Path, what: str) -> None:
    """Raise OperationalError (28000) if others may read a file that has a secret; OSError if there is none."""
    mode = path.stat().st_mode
    if stat.S_ISREG(mode) and mode & 0o077:
        raise OperationalError(
            f"{what} {path} is accessible to other users", sqlstate="28000", hint=f"chmod 600 {path}"
        )


def _options(query: str) -> dict[str, str]:
    """What stands behind the `?` of a URL. Raises ProgrammingError."""
    pairs = parse_qsl(query, keep_blank_values=True)
    given = dict(pairs)
    unknown = sorted(given.keys() - OPTIONS)
    if unknown:
        raise _malformed(f'unrecognized option "{unknown[0]}"')
    if len(pairs) > len(given):
        raise _malformed("an option is specified more than once")
    return given


def _encryption(given: dict[str, str], environment: dict[str, str]) -> str:
    """The `sslmode` that options ask for, `given` by the URL or by others. Raises ProgrammingError if none can do that.

    A file asks for the least that uses it, as for PostgreSQL's clients; but if the URL has a mode, files of the
    environment may remain unused.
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
    names = {f"DUCKRAFT_{name.upper()}": name for name in OPTIONS}
    return {names[name]: value for name, value in os.environ.items() if name in names}


def _password_in(line: str, wanted: tuple[str, ...]) -> str | None:
    """The password in a line of the password file, if the line is meant."""
    if line.startswith("#"):
        return None
    fields, at = [], 0
    for _ in wanted:
        found = _FIELD.match(line, at)
        if found is None or found.end() >= len(line):
            return None
        fields.append(found[1])
        at = found.end()
    fits = all(given == "*" or _plain(given) == one for given, one in zip(fields, wanted, strict=True))
    return _plain(line[at:]) if fits else None


def _plain(text: str) -> str:
    return re.sub(r"\\(.)", r"\1", text)


def _port(given: int | None, behind: int) -> int:
    """The port of the line protocol. behind: how far it is from the one that was given. Raises ValueError."""
    port = DEFAULT_PORT if given is None else given + behind
    if port > 65_535:
        raise ValueError(f"there is no valid port after {given}")
    return port


def _host_and_port(place: str, behind: int) -> tuple[str, int]:
    """The parts of `HOST[:PORT]`. Raises ValueError."""
    parts = urlsplit(f"//{place}")
    if not parts.hostname:
        raise ValueError("the host list has an empty entry")
    return unquote(parts.hostname), _port(parts.port, behind)


def _system_user() -> str:
    """Who runs this process; empty if the system has no name for it."""
    try:
        return getpass.getuser()
    except (KeyError, OSError):
        return ""


def _seconds(text: str) -> float:
    try:
        seconds = float(text)
    except ValueError:
        seconds = 0.0
    if not 0 < seconds < 1e6:
        raise _malformed("connect_timeout must be a number of seconds")
    return seconds


def _malformed(why: str) -> ProgrammingError:
    return ProgrammingError(
        f"invalid server URL: {why}",
        sqlstate="22023",
        hint="Use duckraft://USER@HOST:PORT, and percent-encode special characters.",
    )
