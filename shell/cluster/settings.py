"""All settings of a node are defined in one table.

The options of `duckraft start`, the keys of its configuration file and their reference
(`tests/docs/generated/settings.py`) are generated from it, so an option and its key accept the same values and give the
same errors. `configuration.py` reads the file and applies the values.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Dialect

_NAME = re.compile(r"[A-Za-z0-9](?:[\w.-]{0,61}[A-Za-z0-9])?", re.ASCII)

if TYPE_CHECKING:
    _TextType = click.ParamType[str]
    _AnyType = click.ParamType[Any]
else:
    _TextType = _AnyType = click.ParamType  # `ParamType` is not generic in older versions of click.

Value = str | int | float | bool | Path | tuple[str, ...]


class _NodeName(_TextType):
    """This option type accepts a node name of up to 63 letters, digits, dots, hyphens and underscores."""

    name = "name"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Validate a node name, which must be usable in SQL, file names and logs."""
        if not _NAME.fullmatch(value):
            self.fail(f'invalid name "{value}": use up to 63 letters, digits, ".", "-" and "_"', param, ctx)
        return str(value)


class _Address(_TextType):
    """This type accepts HOST:PORT, `unix:PATH` with `takes_path`, and comma-separated lists with `takes_several`."""

    name = "address"

    def __init__(self, *, takes_path: bool = False, takes_several: bool = False) -> None:
        self._takes_path = takes_path
        self._takes_several = takes_several

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Validate an address, or each of a comma-separated list, and return the text in canonical form."""
        several = value.split(",") if self._takes_several else [value]
        return ",".join(self._convert_one(part.strip(), param, ctx) for part in several)

    def _convert_one(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Return one address in canonical form, or fail with click's usage error if it is invalid."""
        from duckraft.engine.errors import ProgrammingError
        from duckraft.proxy.address import Address

        try:
            address = Address.parse(value)
        except ProgrammingError as error:
            self.fail(error.message, param, ctx)
        if address.path and not self._takes_path:
            self.fail(f'invalid address "{value}": expected HOST:PORT', param, ctx)
        return str(address)


class _EndPoints(_TextType):
    """This type accepts comma-separated etcd URLs."""

    name = "URL"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Validate comma-separated etcd URLs and return them trimmed, or fail with click's usage error."""
        from duckraft.engine.consensus.api import check_url
        from duckraft.engine.errors import ProgrammingError

        urls = [part.strip() for part in value.split(",")]
        try:
            for url in urls:
                check_url(url)
        except ProgrammingError as error:
            self.fail(f"{error.message}: expected http://HOST:PORT", param, ctx)
        return ",".join(urls)


@dataclass(frozen=True, slots=True)
class Kind:
    """A `Kind` is the value type of a setting.

    `expected` describes it in errors, and `placeholder` in the help. `in_toml` lists the accepted TOML types, and
    `is_list` allows several values.
    """

    expected: str
    placeholder: str
    converter: _AnyType
    in_toml: tuple[type, ...] = (str,)
    is_list: bool = False


NAME = Kind("a string", "NAME", _NodeName())
TEXT = Kind("a string", "TEXT", click.STRING)
ADDRESS = Kind('a "HOST:PORT" string', "HOST:PORT", _Address())
ADDRESSES = Kind('a list of "HOST:PORT" strings', "HOST:PORT", _Address(takes_several=True), is_list=True)
LISTENERS = Kind(
    'a list of "HOST:PORT" or "unix:PATH" strings', "ADDRESS", _Address(takes_path=True), is_list=True
)
END_POINTS = Kind('a list of "http://HOST:PORT" strings', "URL", _EndPoints(), is_list=True)
FILE = Kind("a file path", "FILE", click.Path(path_type=Path))
DIRECTORY = Kind("a directory path", "DIR", click.Path(path_type=Path))
DIALECT = Kind(
    '"duckdb" or "postgresql"', "duckdb/postgresql", click.Choice([dialect.value for dialect in Dialect])
)
COUNT = Kind("a positive integer", "N", click.IntRange(min=1), (int,))
SECONDS = Kind("a number of seconds", "SECONDS", click.FloatRange(min=0), (int, float))
SWITCH = Kind("true or false", "", click.BOOL, (bool,))


@dataclass(frozen=True, slots=True)
class Setting:
    """A `Setting` is one configurable property of a node.

    `name` is its key in a file; the option has `-` for `_`. `default` is None if there is no default value, and
    `unless_given` then describes the default behavior.
    """

    name: str
    kind: Kind
    help: str
    default: Value | None = None
    unless_given: str = ""
    is_needed: bool = False

    @property
    def option(self) -> str:
        """Return the name of the command-line option."""
        return f"--{self.name.replace('_', '-')}"

    @property
    def shown_default(self) -> str:
        """Return the default as it is shown in the help."""
        return "required" if self.is_needed else self.unless_given or _format_default(self.default)

    @property
    def variable(self) -> str:
        """Return the name of the environment variable."""
        return f"DUCKRAFT_{self.name.upper()}"


GROUPS: dict[str, tuple[Setting, ...]] = {
    "Node": (
        Setting("name", NAME, "Node name, unique within the cluster.", is_needed=True),
        Setting("data", DIRECTORY, "Data directory. Created if it does not exist.", is_needed=True),
        Setting(
            "from",
            DIRECTORY,
            "Database to copy when this node creates a new cluster, such as a restored backup. Ignored if "
            "the node joins a cluster or already has data.",
            unless_given="an empty database",
        ),
        Setting("zone", TEXT, "Location of the node, such as a data center or rack.", unless_given="none"),
        Setting("shards", COUNT, "Default shard count for tables in a new database.", unless_given="4"),
        Setting("threads", COUNT, "Number of DuckDB threads.", unless_given="one per core"),
        Setting(
            "memory_limit",
            TEXT,
            "DuckDB memory limit, such as 4GB. Shared with the node's replication group processes.",
            unless_given="at most 75% of the machine's memory",
        ),
        Setting("nodes_per_machine", COUNT, "Divides the default threads and memory limit.", 1),
    ),
    "Cluster": (
        Setting("listen", ADDRESS, "Address to listen on for other nodes.", "127.0.0.1:5434"),
        Setting(
            "advertise",
            ADDRESS,
            "Address that other nodes use to reach this node.",
            unless_given="same as `listen`",
        ),
        Setting(
            "join",
            ADDRESSES,
            "Addresses of existing nodes through which a new node joins the cluster; one reachable node is "
            "enough. If omitted, a new node creates a cluster.",
            (),
            "none",
        ),
        Setting(
            "secret_file",
            FILE,
            "File with the secret shared by all nodes: at least 16 characters, readable only by its owner. "
            "If omitted, the node that creates the cluster generates one.",
            unless_given="`secret` in the data directory",
        ),
        Setting(
            "node_tls_certificate",
            FILE,
            "TLS certificate for connections between nodes (PEM, with its chain).",
            unless_given="not encrypted",
        ),
        Setting(
            "node_tls_key",
            FILE,
            "Private key for the node certificate (PEM, readable only by its owner).",
            unless_given="none",
        ),
        Setting("node_tls_ca", FILE, "CA certificate for verifying other nodes (PEM).", unless_given="none"),
    ),
    "etcd": (
        Setting(
            "etcd",
            END_POINTS,
            "Endpoints of an etcd cluster (3.4 or later) to use as the coordination store.",
            (),
            "the built-in store",
        ),
        Setting(
            "etcd_prefix",
            TEXT,
            "Prefix for etcd keys. Each cluster needs its own.",
            "duckraft/",
        ),
        Setting("etcd_user", TEXT, "User name for etcd.", unless_given="none"),
        Setting(
            "etcd_password_file",
            FILE,
            "File with the etcd password, readable only by its owner.",
            unless_given="none",
        ),
        Setting(
            "etcd_tls_ca",
            FILE,
            "CA certificate for verifying etcd (PEM).",
            unless_given="the system's trusted CAs",
        ),
        Setting(
            "etcd_tls_certificate",
            FILE,
            "Client certificate for etcd (PEM, with its chain).",
            unless_given="none",
        ),
        Setting(
            "etcd_tls_key", FILE, "Private key for the etcd client certificate (PEM).", unless_given="none"
        ),
    ),
    "Clients": (
        Setting(
            "postgres",
            LISTENERS,
            "Addresses to listen on for PostgreSQL clients.",
            (),
            "127.0.0.1:5432, unless `lines` is set",
        ),
        Setting(
            "shared_postgres",
            ADDRESS,
            "PostgreSQL address shared by this machine's nodes (Linux).",
            unless_given="none",
        ),
        Setting(
            "lines",
            LISTENERS,
            "Addresses to listen on for line protocol clients.",
            (),
            "127.0.0.1:5433, unless `postgres` is set",
        ),
        Setting(
            "quack", LISTENERS, "Addresses to listen on for DuckDB clients (Quack protocol).", (), "disabled"
        ),
        Setting("api", LISTENERS, "Addresses to serve the HTTP API at.", (), "disabled"),
        Setting(
            "http",
            ADDRESS,
            "Address for the monitoring page, metrics and health checks.",
            unless_given="disabled",
        ),
        Setting(
            "superuser",
            TEXT,
            "Name of the superuser that is created if no user exists.",
            unless_given="postgres",
        ),
        Setting(
            "superuser_password_file",
            FILE,
            "File with that user's password, in place of DUCKRAFT_SUPERUSER_PASSWORD.",
            unless_given="none",
        ),
        Setting(
            "dialect",
            DIALECT,
            "Default SQL dialect for clients.",
            Dialect.DUCKDB.value,
        ),
        Setting("max_connections", COUNT, "Maximum number of concurrent client connections.", 1000),
        Setting(
            "idle_timeout",
            SECONDS,
            "Close connections that are idle for longer than this.",
            unless_given="never",
        ),
        Setting("drain_timeout", SECONDS, "How long a shutdown waits for running statements.", 30.0),
        Setting(
            "tls_certificate",
            FILE,
            "TLS certificate for client connections (PEM, with its chain).",
            unless_given="none",
        ),
        Setting(
            "tls_key",
            FILE,
            "Private key for the TLS certificate (PEM, readable only by its owner).",
            unless_given="none",
        ),
        Setting(
            "tls_client_ca",
            FILE,
            "Require client certificates signed by one of these CAs.",
            unless_given="none",
        ),
        Setting("require_tls", SWITCH, "Reject TCP connections that do not use TLS.", False),
        Setting("allow_anyone", SWITCH, "Allow listening on non-local addresses when no users exist.", False),
        Setting("allow_files", SWITCH, "Allow clients to read and write files on this machine.", False),
    ),
}
"""This lists all settings by topic."""

SETTINGS = {setting.name: setting for group in GROUPS.values() for setting in group}


def options() -> list[click.Option]:
    """Return the click options of all settings. An omitted option is None, or empty if it takes a list."""
    return [_option(setting) for setting in SETTINGS.values()]


def _option(setting: Setting) -> click.Option:
    """Build a setting's click option, with its help and environment variable. A switch also gets `--no-…`."""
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


def _format_default(value: Value | None) -> str:
    """Format a default value for the help, with lowercase booleans and no trailing `.0`."""
    return (
        str(value).lower()
        if isinstance(value, bool)
        else f"{value:g}"
        if isinstance(value, float)
        else str(value)
    )
