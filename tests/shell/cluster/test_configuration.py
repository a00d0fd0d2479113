"""A node's configuration is read from a file and the command line, and validated."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.errors import Error, ProgrammingError
from duckraft.proxy.node.options import EtcdOptions
from duckraft.shell.cluster.configuration import node_options, read_file
from duckraft.shell.cluster.settings import SETTINGS
from duckraft.shell.cluster.start import start_command

MINIMAL = 'name = "n1"\ndata = "data"\n'


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "node.toml"
    path.write_text(MINIMAL)
    return path


def test_options_override_the_file_and_the_file_overrides_defaults(file: Path) -> None:
    file.write_text(f'{MINIMAL}zone = "a"\nrequire_tls = true\nlines = ["127.0.0.1:1"]\nthreads = 2\n')
    options = node_options({"zone": "b", "require_tls": False, "threads": None, "lines": ()}, file)
    assert (options.member.name, options.member.zone, options.member.threads) == ("n1", "b", 2)
    assert (options.clients.requires_tls, options.clients.lines) == (False, ("127.0.0.1:1",))
    assert (options.member.listen, options.clients.limits.drain_timeout_s) == ("127.0.0.1:5434", 30.0)


def test_paths_are_relative_to_the_configuration_file(file: Path) -> None:
    file.write_text(f'{MINIMAL}secret_file = "/etc/secret"\n')
    options = node_options({"tls_key": Path("key")}, file)
    assert options.member.data == file.parent / "data"
    assert (options.member.secret_file, options.clients.key) == (Path("/etc/secret"), Path("key"))


def test_without_listeners_both_protocols_have_their_usual_ports(file: Path) -> None:
    clients = node_options({}, file).clients
    assert (clients.postgres, clients.lines) == (("127.0.0.1:5432",), ("127.0.0.1:5433",))
    assert node_options({"lines": ("unix:a",)}, file).clients.postgres == ()


def test_all_etcd_settings_are_applied(file: Path) -> None:
    assert node_options({}, file).member.etcd is None
    file.write_text(
        f'{MINIMAL}etcd = ["http://a:1,http://b:2", "http://c:3"]\netcd_password_file = "password"\n'
    )
    assert node_options({"etcd_user": "duck"}, file).member.etcd == EtcdOptions(
        ("http://a:1", "http://b:2", "http://c:3"),
        "duckraft/",
        user="duck",
        password_file=file.parent / "password",
    )


def test_the_environment_overrides_the_file_and_options_override_both(
    file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file.write_text(f'{MINIMAL}zone = "file"\nshards = 1\n')
    for name, value in {"ZONE": "environment", "SHARDS": "2", "LINES": "a:1 b:2"}.items():
        monkeypatch.setenv(f"DUCKRAFT_{name}", value)
    with start_command.make_context("start", ["--shards", "3"]) as context:
        options = node_options({name: context.params[name] for name in SETTINGS}, file)
    assert (options.member.zone, options.member.shards) == ("environment", 3)
    assert options.clients.lines == ("a:1", "b:2")


def test_one_string_can_list_several_join_addresses(file: Path) -> None:
    assert node_options({"join": ("a:1,b:2", "c:3")}, file).member.join == ("a:1", "b:2", "c:3")


@pytest.mark.parametrize(
    ("text", "told", "hint"),
    [
        ("nmae = 'n1'", 'unrecognized setting "nmae"', 'Did you mean "name"?'),
        ("memory-limit = '1GB'", 'unrecognized setting "memory-limit"', 'Did you mean "memory_limit"?'),
        ("[server]\nport = 1", 'unrecognized setting "server"', "Available settings: name, data, "),
        ("threads = '2'", '"threads" must be a positive integer', None),
        ("threads = true", '"threads" must be a positive integer', None),
        ("threads = 0", '"threads" must be a positive integer: 0 is not in the range', None),
        ("join = 'a:1'", '"join" must be a list of "HOST:PORT" strings', None),
        ("join = ['a:1', 2]", '"join" must be a list of "HOST:PORT" strings', None),
        ("join = ['a']", '"join" must be a list of "HOST:PORT" strings: invalid address "a"', None),
        ("require_tls = 1", '"require_tls" must be true or false', None),
        ("name = ", "Invalid value", "See https://toml.io"),
    ],
)
def test_an_invalid_setting_is_reported_with_file_and_key(
    file: Path, text: str, told: str, hint: str | None
) -> None:
    file.write_text(text)
    with pytest.raises(Error) as caught:
        read_file(file)
    assert caught.value.message.startswith(f"{file}: ")
    assert told in caught.value.message
    assert (caught.value.hint or "").startswith(hint or "")


def test_an_unreadable_file_is_reported(tmp_path: Path) -> None:
    with pytest.raises(Error, match=r"nothing\.toml: No such file") as caught:
        read_file(tmp_path / "nothing.toml")
    assert caught.value.sqlstate == "58P01"


def test_a_missing_required_setting_is_reported() -> None:
    with pytest.raises(Error, match="--data is required") as caught:
        node_options({"name": "n1"}, None)
    assert 'data = "…"' in (caught.value.hint or "")


def test_an_incomplete_set_of_tls_files_is_reported(file: Path) -> None:
    with pytest.raises(Error, match="--node-tls-ca"):
        node_options({"node_tls_key": Path("key")}, file)


def test_a_byte_order_mark_makes_no_difference_and_another_encoding_is_named(tmp_path: Path) -> None:
    file = tmp_path / "node.toml"
    file.write_text('name = "n1"\nzone = "Köln"\n', encoding="utf-8-sig")
    assert read_file(file) == {"name": "n1", "zone": "Köln"}
    file.write_text('name = "n1"\nzone = "Köln"\n', encoding="utf-16")
    with pytest.raises(ProgrammingError, match=r"node\.toml is not UTF-8: it looks like UTF-16"):
        read_file(file)
