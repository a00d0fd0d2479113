"""The user's config.toml is loaded and validated."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from duckraft.engine.errors import OperationalError, ProgrammingError
from duckraft.shell.cli import shell_command
from duckraft.shell.configuration.file import OPTIONS, read_options, service_url
from tests.shell.support import command_line, environment


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr("duckraft.shell.configuration.file.configuration_folder", lambda: tmp_path)
    return tmp_path / "config.toml"


def test_without_a_file_nothing_is_set(file: Path) -> None:
    assert read_options(shell_command.params) == {}


def test_options_have_their_long_names(file: Path) -> None:
    file.write_text('[shell]\nformat = "box"\nno-header = true\nnull = "-"\n')
    assert read_options(shell_command.params) == {"format_": "box", "no_header": True, "null": "-"}


def test_every_configurable_key_is_an_option(file: Path) -> None:
    known = {option for parameter in shell_command.params for option in parameter.opts}
    assert {f"--{name}" for name in OPTIONS} <= known


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("[shell]\nformt = 'csv'\n", "unrecognized setting shell.formt"),
        ("[shell]\ntiming = 'yes'\n", "shell.timing must be true or false"),
        ("[shell]\nnull = 1\n", "shell.null must be a quoted string"),
        ("[shel]\n", "unrecognized section shel"),
        ("shell = 1\n", "shell must be a section"),
        ("[shell\n", "Expected"),
    ],
)
def test_invalid_configuration_is_reported(file: Path, text: str, told: str) -> None:
    file.write_text(text)
    with pytest.raises(ProgrammingError) as caught:
        read_options(shell_command.params)
    assert told in str(caught.value)
    assert str(file) in str(caught.value)


def test_a_service_is_a_url_with_a_name(file: Path) -> None:
    file.write_text('[services]\nshop = "duckraft://ada@h"\n')
    assert service_url("shop") == "duckraft://ada@h"
    with pytest.raises(ProgrammingError, match="service other is not defined") as caught:
        service_url("other")
    assert caught.value.hint == "Defined under [services]: shop."


def test_a_file_with_a_password_must_be_private(file: Path) -> None:
    file.write_text('[services]\nshop = "duckraft://ada:secret@h"\n')
    file.chmod(0o644)
    with pytest.raises(OperationalError, match="is accessible to other users"):
        service_url("shop")
    file.chmod(0o600)
    assert service_url("shop") == "duckraft://ada:secret@h"


@pytest.mark.slow
def test_scripts_are_not_configured(tmp_path: Path) -> None:
    home = tmp_path / "duckraft"
    home.mkdir()
    (home / "config.toml").write_text(
        '[shell]\nformat = "csv"\n[services]\nnowhere = "duckraft://127.0.0.1:1"\n'
    )
    (home / "rc.sql").write_text("SELECT 'from rc.sql' AS a")
    clean = environment() | {"XDG_CONFIG_HOME": str(tmp_path)}
    done = subprocess.run(
        command_line("-c", "SELECT 1 AS a"), env=clean, capture_output=True, text=True, check=True
    )
    assert done.stdout == " a\n---\n 1\n"
    done = subprocess.run(
        command_line("service=nowhere"), env=clean, capture_output=True, text=True, check=False
    )
    assert done.returncode == 2
    assert "cannot connect to duckraft://" in done.stderr
