"""Server URLs are parsed, and passwords are read from the environment or a file."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.errors import OperationalError, ProgrammingError
from duckraft.proxy.client.target import Target


def test_a_full_url_is_parsed() -> None:
    target = Target.parse(
        "duckraft://ada%40x:p%3Aw@[::1]:7000/duckraft?sslmode=verify-full&sslrootcert=/ca.pem&connect_timeout=2.5"
        "&application_name=etl"
    )
    assert target == Target("::1", 7000, "ada@x", "p:w", "duckraft", "", "verify-full", "/ca.pem", "etl", 2.5)
    assert str(target) == "duckraft://ada%40x@[::1]:7000/duckraft"


def test_omitted_url_parts_have_defaults(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("getpass.getuser", lambda: "someone")
    assert Target.parse("duckraft://") == Target("127.0.0.1", 5433, "someone")


@pytest.mark.parametrize(
    ("url", "port"),
    [("postgresql://h", 5433), ("postgres://h:6000/", 6001), ("postgres://h,other:6000", 5433)],
)
def test_a_postgresql_url_maps_to_the_next_port(url: str, port: int) -> None:
    target = Target.parse(url)
    assert (target.host, target.port) == ("h", port)


def test_the_environment_supplies_omitted_url_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DUCKRAFT_USER", "eve")
    monkeypatch.setenv("DUCKRAFT_SSLMODE", "require")
    monkeypatch.setenv("DUCKRAFT_SSLCERT", "/me.pem")
    target = Target.parse("duckraft://h?sslcert=/other.pem")
    assert (target.user, target.sslmode, target.sslcert) == ("eve", "require", "/other.pem")
    assert Target.parse("duckraft://ada@h?sslmode=disable").user == "ada"


@pytest.mark.parametrize(
    ("options", "mode"),
    [
        ("sslrootcert=/ca", "verify-ca"),
        ("sslmode=require&sslrootcert=/ca", "verify-ca"),
        ("sslmode=verify-full&sslrootcert=/ca", "verify-full"),
        ("sslcert=/me&sslkey=/k", "require"),
        ("sslmode=prefer&sslcert=/me", "prefer"),
    ],
)
def test_certificate_files_imply_an_sslmode(options: str, mode: str) -> None:
    assert Target.parse(f"duckraft://h?{options}").sslmode == mode


def test_a_mode_of_the_url_may_leave_files_of_the_environment_unused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DUCKRAFT_SSLROOTCERT", "/ca")
    assert Target.parse("duckraft://h").sslmode == "verify-ca"
    assert Target.parse("duckraft://h?sslmode=disable").sslmode == "disable"
    assert Target.parse("duckraft:///?socket=/s").sslmode == "prefer"
    monkeypatch.setenv("DUCKRAFT_SSLMODE", "prefer")
    with pytest.raises(ProgrammingError, match="sslrootcert has no effect"):
        Target.parse("duckraft://h")


def test_a_url_can_name_a_unix_socket() -> None:
    target = Target.parse("duckraft://ada@/?socket=/run/duckraft.sock")
    assert target.socket == "/run/duckraft.sock"
    assert str(target) == "duckraft://ada@/?socket=/run/duckraft.sock"


def test_a_url_can_name_the_nodes_of_a_cluster() -> None:
    target = Target.parse("duckraft://ada@db1:7000,db2,[::1]:7001/duckraft")
    assert str(target) == "duckraft://ada@db1:7000,db2:5433,[::1]:7001/duckraft"
    assert [(one.host, one.port) for one in target.each()] == [("db1", 7000), ("db2", 5433), ("::1", 7001)]
    assert str([*target.each()][1]) == "duckraft://ada@db2:5433,[::1]:7001,db1:7000/duckraft"


@pytest.mark.parametrize(
    "url",
    ["duckraft://h:x", "duckraft://h,:1", "duckraft://h:99999", "duckraft://h?sslmode=maybe", "duckraft://h?nosuch=1", "duckraft://h#x",
     "mysql://h", "postgresql://h:65535", "duckraft://[::1", "duckraft://h?connect_timeout=soon", "duckraft://h?connect_timeout=0",
     "duckraft://h?sslmode=disable&sslmode=verify-full", "duckraft://h?sslkey=/k",
     "duckraft://h?sslmode=prefer&sslrootcert=/ca", "duckraft://h?sslmode=disable&sslcert=/me",
     "duckraft:///?socket=/s&sslmode=require", "duckraft:///?socket=/s&sslrootcert=/ca"],
)  # fmt: skip
def test_a_url_that_cannot_be_read_is_refused(url: str) -> None:
    with pytest.raises(ProgrammingError) as caught:
        Target.parse(url)
    assert caught.value.sqlstate == "22023"


@pytest.fixture
def passwords(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "passwords"
    monkeypatch.setenv("DUCKRAFT_PASSFILE", str(path))
    monkeypatch.delenv("DUCKRAFT_PASSWORD", raising=False)
    path.touch(mode=0o600)
    path.write_text(
        "# host:port:user:password\nshort:line\n"
        "h:1:ada:one\nh:*:ada:t\\:wo\n*:*:b\\:ob:three\nlocalhost:5433:eve:four\n"
    )
    return path


@pytest.mark.parametrize(
    ("target", "password"),
    [
        (Target("h", 1, "ada"), "one"),
        (Target("h", 2, "ada"), "t:wo"),
        (Target("x", 2, "b:ob"), "three"),
        (Target("x", 2, "ada"), None),
        (Target("127.0.0.1", 5433, "eve", socket="/s"), "four"),
        (Target("h", 1, "ada", password="own"), "own"),
    ],
)
def test_the_first_matching_line_supplies_the_password(
    passwords: Path, target: Target, password: str | None
) -> None:
    assert target.find_password() == password


def test_the_environment_overrides_the_password_file(
    passwords: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DUCKRAFT_PASSWORD", "env")
    assert Target("h", 1, "ada").find_password() == "env"


def test_a_password_file_that_others_may_read_is_refused(passwords: Path) -> None:
    passwords.chmod(0o644)
    with pytest.raises(OperationalError, match="is accessible to other users"):
        Target("h", 1, "ada").find_password()


def test_a_missing_password_file_gives_no_password(passwords: Path) -> None:
    passwords.unlink()
    assert Target("h", 1, "ada").find_password() is None


def test_a_password_is_not_shown() -> None:
    target = Target("h", 1, "ada", password="secret")
    assert "secret" not in f"{target} {target!r}"


def test_a_password_file_may_begin_with_a_byte_order_mark(passwords: Path) -> None:
    text = passwords.read_text()
    target = Target("h", 1, "ada")
    passwords.write_text(text.split("\n", 2)[2], encoding="utf-8-sig")
    assert target.find_password() == "one"
    passwords.write_text(text, encoding="utf-16")
    with pytest.raises(OperationalError, match="looks like UTF-16"):
        target.find_password()
