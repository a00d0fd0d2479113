"""A node's options come from its TOML file, the environment and the command line, which takes precedence.

The environment overrides the file. An unknown key or invalid value raises an error that names the file, the key and
what is expected. Paths in a file are relative to that file. `settings.py` lists the settings, and `duckraft.proxy`
checks the files that they name.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterable, Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from duckraft.engine.data_api import read_small
from duckraft.engine.errors import DataError, OperationalError, ProgrammingError

from ..messages import describe_os_error
from .settings import SETTINGS, Setting

if TYPE_CHECKING:
    from duckraft.proxy.node.links.identity import NodeTls
    from duckraft.proxy.node.options import EtcdOptions, NodeOptions


def read_file(path: Path) -> dict[str, Any]:
    """Read a node's TOML configuration file, and return its validated settings by name.

    Raises ProgrammingError (F0000), or OperationalError (58P01) if the file is unreadable.
    """
    try:
        text = read_small(path)
    except OSError as error:
        raise OperationalError(
            f"cannot read the configuration: {describe_os_error(error)}", sqlstate="58P01"
        ) from None
    except DataError as error:
        raise ProgrammingError(error.message, sqlstate="F0000", hint=error.hint) from None
    try:
        found = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise _config_error(path, str(error), "See https://toml.io for the TOML syntax.") from None
    return {key: _read_value(path, key, value) for key, value in found.items()}


def _read_value(path: Path, key: str, value: Any) -> Any:
    """Validate and convert one TOML setting, resolving a path against the file. Raises ProgrammingError."""
    setting = SETTINGS.get(key)
    if setting is None:
        close = get_close_matches(key.replace("-", "_"), SETTINGS, n=1)
        hint = f'Did you mean "{close[0]}"?' if close else f"Available settings: {', '.join(SETTINGS)}."
        raise _config_error(path, f'unrecognized setting "{key}"', hint)
    kind = setting.kind
    values = value if kind.is_list else [value]
    # Compare exact types, because `bool` is a subclass of `int`.
    if not isinstance(values, list) or any(type(item) not in kind.in_toml for item in values):
        raise _config_error(path, f'"{key}" must be {kind.expected}')
    try:
        converted = [kind.converter.convert(item, None, None) for item in values]
    except click.BadParameter as error:
        raise _config_error(path, f'"{key}" must be {kind.expected}: {error.message}') from None
    if kind.is_list:
        return tuple(converted)
    return path.parent / converted[0] if isinstance(converted[0], Path) else converted[0]


def node_options(given: Mapping[str, Any], file: Path | None) -> NodeOptions:
    """Build a node's options from `file` and the `given` command line and environment. Raises errors.Error."""
    from duckraft.proxy.lifecycle import ClientOptions
    from duckraft.proxy.limits import Limits
    from duckraft.proxy.node.options import MemberOptions, NodeOptions

    values: dict[str, Any] = {name: setting.default for name, setting in SETTINGS.items()}
    values |= {} if file is None else read_file(file)
    values |= {name: value for name, value in given.items() if value not in (None, ())}
    for setting in SETTINGS.values():
        if setting.is_needed and values[setting.name] is None:
            raise _missing(setting, file)
    if not (values["postgres"] or values["lines"] or values["shared_postgres"]):
        values |= {"postgres": ("127.0.0.1:5432",), "lines": ("127.0.0.1:5433",)}
    limits = Limits(
        connections=values["max_connections"],
        idle_timeout_s=values["idle_timeout"] or None,
        drain_timeout_s=values["drain_timeout"],
    )
    member = MemberOptions(
        name=values["name"],
        data=values["data"],
        listen=values["listen"],
        advertise=values["advertise"],
        join=_split_commas(values["join"]),
        zone=values["zone"] or "",
        secret_file=values["secret_file"],
        tls=_tls(values),
        etcd=_etcd(values),
        shards=values["shards"],
        threads=values["threads"],
        memory_limit=values["memory_limit"],
        source=values["from"],
        nodes_per_machine=values["nodes_per_machine"],
    )
    clients = ClientOptions(
        postgres=values["postgres"],
        lines=values["lines"],
        quack=values["quack"],
        api=values["api"],
        superuser=values["superuser"],
        superuser_password_file=values["superuser_password_file"],
        limits=limits,
        certificate=values["tls_certificate"],
        key=values["tls_key"],
        client_authority=values["tls_client_ca"],
        requires_tls=values["require_tls"],
        allow_anyone=values["allow_anyone"],
        allow_files=values["allow_files"],
        http=values["http"],
        dialect=values["dialect"],
        shared_postgres=values["shared_postgres"],
    )
    return NodeOptions(member, clients)


def _split_commas(texts: Iterable[str]) -> tuple[str, ...]:
    """Flatten comma-separated lists into their items."""
    return tuple(part for text in texts for part in text.split(","))


def _etcd(values: Mapping[str, Any]) -> EtcdOptions | None:
    """Return the etcd options, or None if the coordination store is not in etcd."""
    from duckraft.proxy.node.options import EtcdOptions

    if not values["etcd"]:
        return None
    return EtcdOptions(
        end_points=_split_commas(values["etcd"]),
        prefix=values["etcd_prefix"],
        authority=values["etcd_tls_ca"],
        certificate=values["etcd_tls_certificate"],
        key=values["etcd_tls_key"],
        user=values["etcd_user"],
        password_file=values["etcd_password_file"],
    )


def _tls(values: Mapping[str, Any]) -> NodeTls | None:
    """Return the TLS files for traffic between nodes, or None if it is unencrypted."""
    from duckraft.proxy.node.links.identity import NodeTls

    certificate, key, authority = (values[f"node_tls_{part}"] for part in ("certificate", "key", "ca"))
    if certificate and key and authority:
        return NodeTls(certificate, key, authority)
    if certificate or key or authority:
        raise ProgrammingError(
            "encryption between nodes requires --node-tls-certificate, --node-tls-key and --node-tls-ca",
            sqlstate="22023",
            hint="Each node presents its own certificate and verifies those of the other nodes against the CA.",
        )
    return None


def _missing(setting: Setting, file: Path | None) -> ProgrammingError:
    """Return the error (22023) for a required setting that was not given."""
    return ProgrammingError(
        f"{setting.option} is required",
        sqlstate="22023",
        hint=f"""Pass the option, or set {setting.name} = "…" in {file or "a --config file"}.""",
    )


def _config_error(path: Path, why: str, hint: str | None = None) -> ProgrammingError:
    """Return the error (F0000) for an invalid configuration file, prefixed with its path."""
    return ProgrammingError(f"{path}: {why}", sqlstate="F0000", hint=hint)
