"""The user's `config.toml`, and where it lies.

    [shell]                     # options of the command line, by their long names
    format = "box"
    timing = true

    [services]                  # short names of servers: duckraft service=shop
    shop = "duckraft://ada@db.example.org?sslmode=verify-full"

Promises: what is in the file and means nothing is an error that names it; a file with a password in it is refused if
others may read it.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import click
from platformdirs import user_config_path

from duckraft.engine.errors import DataError, Error, ProgrammingError
from duckraft.engine.storage.text_files.small import read_small

OPTIONS = ("color", "format", "no-header", "null", "quiet", "theme", "timing")
"""What the section `shell` may have. All of it is about looks, so that no statement does something else by it."""


def configuration_folder() -> Path:
    """The platform's place for it, such as `~/.config/duckraft`."""
    return user_config_path("duckraft", appauthor=False)


def startup_script() -> Path:
    """What the interactive shell runs before its first prompt, if there is such a file."""
    return configuration_folder() / "rc.sql"


def read_options(parameters: Iterable[click.Parameter]) -> dict[str, Any]:
    """The options in the file, by the names that click gives their parameters. Raises ProgrammingError."""
    path, section = _section("shell")
    named = {option.lstrip("-"): one for one in parameters for option in one.opts if option.startswith("--")}
    found = {}
    for key, value in section.items():
        name = key.replace("_", "-")
        if name not in OPTIONS:
            raise _wrong(
                path, f"unrecognized setting shell.{key}", f"Available settings: {', '.join(OPTIONS)}."
            )
        parameter = named[name]
        kind = bool if isinstance(parameter, click.Option) and parameter.is_flag else str
        if not isinstance(value, kind):
            raise _wrong(
                path, f"shell.{key} must be {('true or false' if kind is bool else 'a quoted string')}"
            )
        found[str(parameter.name)] = value
    return found


def service_url(name: str) -> str:
    """The URL that the file gives a service. Raises ProgrammingError, OperationalError."""
    from duckraft.proxy.client.target import Target, check_private

    path, services = _section("services")
    url = services.get(name)
    if not isinstance(url, str):
        known = ", ".join(services) or "none"
        raise _wrong(path, f"service {name} is not defined", f"Defined under [services]: {known}.")
    if Target.parse(url).password is not None:
        check_private(path, "the configuration file, which contains a password,")
    return url


def _section(name: str) -> tuple[Path, dict[str, Any]]:
    """The file, and one section of it, which is empty if there is none."""
    path = configuration_folder() / "config.toml"
    try:
        content = tomllib.loads(read_small(path))
    except FileNotFoundError:
        return path, {}
    except DataError as error:
        raise ProgrammingError(error.message, sqlstate="F0000", hint=error.hint) from None
    except (OSError, ValueError) as error:
        raise _wrong(path, str(error)) from None
    unknown = sorted(content.keys() - {"shell", "services"})
    if unknown:
        raise _wrong(path, f"unrecognized section {unknown[0]}", "Valid sections are [shell] and [services].")
    section = content.get(name, {})
    if not isinstance(section, dict):
        raise _wrong(path, f"{name} must be a section: [{name}]")
    return path, section


def _wrong(path: Path, what: str, hint: str = "") -> Error:
    return ProgrammingError(f"{path}: {what}", sqlstate="F0000", hint=hint or None)
