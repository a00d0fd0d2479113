"""The shell locates and reads the user's `config.toml`.

    [shell]                     # command-line options, by their long names
    format = "box"
    timing = true

    [services]                  # short names of servers: duckraft service=shop
    shop = "duckraft://ada@db.example.org?sslmode=verify-full"

An unrecognized entry raises an error that names it. A password is rejected if other users can read the file.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import click
from platformdirs import user_config_path

from duckraft.engine.data_api import read_small
from duckraft.engine.errors import DataError, Error, ProgrammingError

OPTIONS = ("color", "format", "no-header", "null", "quiet", "theme", "timing")
"""The `shell` section allows only these display options, so it cannot change what a statement does."""


def configuration_folder() -> Path:
    """Return the platform's configuration directory, such as `~/.config/duckraft`."""
    return user_config_path("duckraft", appauthor=False)


def startup_script() -> Path:
    """Return the path of the optional script that the interactive shell runs before its first prompt."""
    return configuration_folder() / "rc.sql"


def read_options(parameters: Iterable[click.Parameter]) -> dict[str, Any]:
    """Read the `[shell]` options of `config.toml`, keyed by click's parameter names. Raises ProgrammingError."""
    path, section = _section("shell")
    named = {
        option.lstrip("-"): parameter
        for parameter in parameters
        for option in parameter.opts
        if option.startswith("--")
    }
    found = {}
    for key, value in section.items():
        name = key.replace("_", "-")
        if name not in OPTIONS:
            raise _config_error(
                path, f"unrecognized setting shell.{key}", f"Available settings: {', '.join(OPTIONS)}."
            )
        parameter = named[name]
        kind = bool if isinstance(parameter, click.Option) and parameter.is_flag else str
        if not isinstance(value, kind):
            raise _config_error(
                path, f"shell.{key} must be {('true or false' if kind is bool else 'a quoted string')}"
            )
        found[str(parameter.name)] = value
    return found


def service_url(name: str) -> str:
    """Return the URL configured for a service. Raises ProgrammingError, OperationalError."""
    from duckraft.proxy.client.target import Target, check_private

    path, services = _section("services")
    url = services.get(name)
    if not isinstance(url, str):
        known = ", ".join(services) or "none"
        raise _config_error(path, f"service {name} is not defined", f"Defined under [services]: {known}.")
    if Target.parse(url).password is not None:
        check_private(path, "the configuration file, which contains a password,")
    return url


def _section(name: str) -> tuple[Path, dict[str, Any]]:
    """Read `config.toml`, and return its path and the named section, which is empty if it is missing.

    Raises ProgrammingError if the file is invalid.
    """
    path = configuration_folder() / "config.toml"
    try:
        content = tomllib.loads(read_small(path))
    except FileNotFoundError:
        return path, {}
    except DataError as error:
        raise ProgrammingError(error.message, sqlstate="F0000", hint=error.hint) from None
    except (OSError, ValueError) as error:
        raise _config_error(path, str(error)) from None
    unknown = sorted(content.keys() - {"shell", "services"})
    if unknown:
        raise _config_error(
            path, f"unrecognized section {unknown[0]}", "Valid sections are [shell] and [services]."
        )
    section = content.get(name, {})
    if not isinstance(section, dict):
        raise _config_error(path, f"{name} must be a section: [{name}]")
    return path, section


def _config_error(path: Path, what: str, hint: str = "") -> Error:
    """Return the error (F0000) for an invalid `config.toml`, prefixed with its path."""
    return ProgrammingError(f"{path}: {what}", sqlstate="F0000", hint=hint or None)
