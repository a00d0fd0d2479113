"""The settings of a node: one table, of which the options of `duckraft start`, the keys of its file and their
reference (`tests/pages/settings.py`) are made.

Promises: option and key take the same values, refused with the same words.
Leaves to others: reading the file, and what follows from the values (`configuration.py`).
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from duckraft.engine.lazy import dataclass
from duckraft.engine.sql.dialect import Dialect

_NAME = re.compile(r"[A-Za-z0-9](?:[\w.-]{0,61}[A-Za-z0-9])?", re.ASCII)

if TYPE_CHECKING:
    _TextType = click.ParamType[str]
    _AnyType = click.ParamType[Any]
else:
    _TextType = _AnyType = click.ParamType  # Older versions of click cannot be told what a type gives.

Value = str | int | float | bool | Path | tuple[str, ...]


class _NodeName(_TextType):
    name = "name"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Names stand in SQL, in file names and in logs."""
        if not _NAME.fullmatch(value):
            self.fail(f'"{value}" is no name: up to 63 letters, digits, ".", "-" and "_"', param, ctx)
        return str(value)


class _Address(_TextType):
    """HOST:PORT, and `unix:PATH` if takes_path is true. takes_several: with commas between them."""

    name = "address"

    def __init__(self, *, takes_path: bool = False, takes_several: bool = False) -> None:
        self._takes_path = takes_path
        self._takes_several = takes_several

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        several = value.split(",") if self._takes_several else [value]
        return ",".join(self._convert_one(one.strip(), param, ctx) for one in several)

    def _convert_one(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        from duckraft.engine.errors import ProgrammingError
        from duckraft.proxy.address import Address

        try:
            address = Address.parse(value)
        except ProgrammingError as error:
            self.fail(error.message, param, ctx)
        if address.path and not self._takes_path:
            self.fail(f'"{value}" is no HOST:PORT', param, ctx)
        return str(address)


class _EndPoints(_TextType):
    """URLs of an etcd, with commas between them."""

    name = "URL"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        from duckraft.engine.coordination.etcd_gateway import check_url
        from duckraft.engine.errors import ProgrammingError

        urls = [one.strip() for one in value.split(",")]
        try:
            for url in urls:
                check_url(url)
        except ProgrammingError as error:
            self.fail(f"{error.message}: write it as http://HOST:PORT", param, ctx)
        return ",".join(urls)


@dataclass(frozen=True, slots=True)
class Kind:
    """What values a setting takes.

    expected: in words. placeholder: in the help. in_toml: the types that a file may give. is_list: it takes several.
    """

    expected: str
    placeholder: str
    converter: _AnyType
    in_toml: tuple[type, ...] = (str,)
    is_list: bool = False


NAME = Kind("a text", "NAME", _NodeName())
TEXT = Kind("a text", "TEXT", click.STRING)
ADDRESS = Kind('a text "HOST:PORT"', "HOST:PORT", _Address())
ADDRESSES = Kind('a list of texts "HOST:PORT"', "HOST:PORT", _Address(takes_several=True), is_list=True)
LISTENERS = Kind(
    'a list of texts "HOST:PORT" or "unix:PATH"', "ADDRESS", _Address(takes_path=True), is_list=True
)
END_POINTS = Kind('a list of texts "http://HOST:PORT"', "URL", _EndPoints(), is_list=True)
FILE = Kind("a text, the path of a file", "FILE", click.Path(path_type=Path))
DIRECTORY = Kind("a text, the path of a directory", "DIR", click.Path(path_type=Path))
DIALECT = Kind('"duckdb" or "postgresql"', "duckdb/postgresql", click.Choice([one.value for one in Dialect]))
COUNT = Kind("a whole number from 1", "N", click.IntRange(min=1), (int,))
SECONDS = Kind("a number of seconds", "SECONDS", click.FloatRange(min=0), (int, float))
SWITCH = Kind("true or false", "", click.BOOL, (bool,))


@dataclass(frozen=True, slots=True)
class Setting:
    """One thing that a user can choose for a node.

    name: the key in a file; the option has `-` for `_`. help: a sentence or two. default: None if there is none, which
    `unless_given` then puts into words.
    """

    name: str
    kind: Kind
    help: str
    default: Value | None = None
    unless_given: str = ""
    is_needed: bool = False

    @property
    def option(self) -> str:
        """As it stands on the command line."""
        return f"--{self.name.replace('_', '-')}"

    @property
    def shown_default(self) -> str:
        """What holds if nothing is given."""
        return "needed" if self.is_needed else self.unless_given or _in_words(self.default)

    @property
    def variable(self) -> str:
        """As it stands in the environment."""
        return f"DUCKRAFT_{self.name.upper()}"


GROUPS: dict[str, tuple[Setting, ...]] = {
    "The node": (
        Setting("name", NAME, "The name of the node, unique in the cluster.", is_needed=True),
        Setting(
            "data", DIRECTORY, "The directory of its data, which is made if it is not there.", is_needed=True
        ),
        Setting(
            "from",
            DIRECTORY,
            "A database, such as a restored one, with a copy of which a new node founds its cluster. A node that "
            "joins, or has data, ignores it.",
            unless_given="an empty database",
        ),
        Setting("zone", TEXT, "Where it stands: a data centre, a rack.", unless_given="none"),
        Setting("shards", COUNT, "Shards of the tables of a new database that name none.", unless_given="4"),
        Setting("threads", COUNT, "Threads of DuckDB.", unless_given="one for each core"),
        Setting(
            "memory_limit",
            TEXT,
            "Memory of DuckDB, such as 4GB, shared with the processes of its groups.",
            unless_given="80 % of the machine's memory",
        ),
    ),
    "The cluster": (
        Setting("listen", ADDRESS, "Where the other nodes connect.", "127.0.0.1:5434"),
        Setting(
            "advertise",
            ADDRESS,
            "Where the others reach it, if that is another address.",
            unless_given="as `listen`",
        ),
        Setting(
            "join",
            ADDRESSES,
            "Nodes of the cluster that a new node joins; one that can be reached is enough. Without any, it founds a "
            "cluster.",
            (),
            "none",
        ),
        Setting(
            "secret_file",
            FILE,
            "The secret that the nodes share: at least 16 characters, readable by the owner alone. Without one, the "
            "node that founds a cluster makes one.",
            unless_given="`secret` in the data directory",
        ),
        Setting(
            "node_tls_certificate",
            FILE,
            "Encrypts the links between nodes. PEM, with its chain.",
            unless_given="not encrypted",
        ),
        Setting("node_tls_key", FILE, "Its key. PEM, readable by the owner alone.", unless_given="none"),
        Setting("node_tls_ca", FILE, "Who signs the certificates of nodes. PEM.", unless_given="none"),
    ),
    "etcd": (
        Setting(
            "etcd",
            END_POINTS,
            "The members of an etcd, version 3.4 or later, that keeps the coordination store.",
            (),
            "the nodes keep it themselves",
        ),
        Setting(
            "etcd_prefix",
            TEXT,
            "What its keys begin with; each cluster has its own.",
            "duckraft/",
        ),
        Setting("etcd_user", TEXT, "The user who logs in there.", unless_given="nobody"),
        Setting(
            "etcd_password_file",
            FILE,
            "The user's password, readable by the owner alone.",
            unless_given="none",
        ),
        Setting(
            "etcd_tls_ca",
            FILE,
            "Who signs the certificates of etcd. PEM.",
            unless_given="whom the system trusts",
        ),
        Setting(
            "etcd_tls_certificate",
            FILE,
            "Shown to an etcd that asks for one. PEM, with its chain.",
            unless_given="none",
        ),
        Setting("etcd_tls_key", FILE, "Its key. PEM.", unless_given="none"),
    ),
    "Clients": (
        Setting(
            "postgres", LISTENERS, "Where clients of PostgreSQL connect.", (), "127.0.0.1:5432, if no `lines`"
        ),
        Setting(
            "lines",
            LISTENERS,
            "Where clients of the line protocol connect.",
            (),
            "127.0.0.1:5433, if no `postgres`",
        ),
        Setting("quack", LISTENERS, "Where DuckDBs attach, by Quack.", (), "nowhere"),
        Setting(
            "http",
            ADDRESS,
            "Where the page for browsers, metrics and health are.",
            unless_given="nowhere",
        ),
        Setting(
            "dialect",
            DIALECT,
            "The SQL of clients that set none.",
            Dialect.DUCKDB.value,
        ),
        Setting("max_connections", COUNT, "Clients at a time.", 1000),
        Setting("idle_timeout", SECONDS, "Ends connections that are idle for longer.", unless_given="never"),
        Setting("drain_timeout", SECONDS, "How long a stop waits for running statements.", 30.0),
        Setting("tls_certificate", FILE, "Offers encryption. PEM, with its chain.", unless_given="none"),
        Setting("tls_key", FILE, "Its key. PEM, readable by the owner alone.", unless_given="none"),
        Setting(
            "tls_client_ca", FILE, "Clients need a certificate that one of these signed.", unless_given="none"
        ),
        Setting("require_tls", SWITCH, "Refuses clients that come over TCP without TLS.", False),
        Setting("allow_anyone", SWITCH, "Listens beyond this machine without users.", False),
        Setting("allow_files", SWITCH, "Lets clients read and write files of this machine.", False),
    ),
}
"""All settings, by what they are about."""

SETTINGS = {setting.name: setting for group in GROUPS.values() for setting in group}


def options() -> list[click.Option]:
    """The options of the command line. One that is not given is None, or empty where it takes several."""
    return [_option(setting) for setting in SETTINGS.values()]


def _option(setting: Setting) -> click.Option:
    note = setting.shown_default if setting.is_needed else f"default: {setting.shown_default}"
    text = f"{setting.help}  [{note}]".replace("`", "")
    if setting.kind is SWITCH:
        return click.Option(
            [f"{setting.option}/--no-{setting.option[2:]}", setting.name],
            default=None,
            help=text,
            envvar=setting.variable,
        )
    return click.Option(
        [setting.option, setting.name],
        type=setting.kind.converter,
        multiple=setting.kind.is_list,
        help=text,
        metavar=setting.kind.placeholder,
        envvar=setting.variable,
    )


def _in_words(value: Value | None) -> str:
    return (
        str(value).lower()
        if isinstance(value, bool)
        else f"{value:g}"
        if isinstance(value, float)
        else str(value)
    )
