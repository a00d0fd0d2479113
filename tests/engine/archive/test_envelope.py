"""Any modification of an object is detected, and key files are validated."""

from __future__ import annotations

import struct
from pathlib import Path
from zlib import crc32

import pytest

from duckraft.engine.archive import compression, envelope
from duckraft.engine.archive.compression import pack, unpack
from duckraft.engine.archive.envelope import Secret, seal, unseal
from duckraft.engine.errors import NotSupportedError, OperationalError


def secret_of(path: Path, content: bytes = b"k" * 32) -> Secret:
    path.write_bytes(content)
    return Secret.read(str(path))


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_any_bit_flip_or_length_change_is_detected_as_corruption(tmp_path: Path, is_encrypted: bool) -> None:
    secret = secret_of(tmp_path / "key") if is_encrypted else None
    stored = seal("1/a", pack(b"some bytes"), secret)
    assert unpack(unseal("1/a", stored, secret, "it")) == b"some bytes"
    flipped = [(int.from_bytes(stored) ^ 1 << bit).to_bytes(len(stored)) for bit in range(8 * len(stored))]
    for other in (*flipped, *(stored[:size] for size in range(len(stored))), stored + b"\0"):
        with pytest.raises(OperationalError, match=r"^it is damaged") as caught:
            unpack(unseal("1/a", other, secret, "it"), "it")
        assert caught.value.sqlstate == "XX001"


def test_an_encrypted_object_cannot_be_given_the_header_of_another(tmp_path: Path) -> None:
    secret = secret_of(tmp_path / "key")
    stored = seal("1/a", b"packed", secret)
    end = stored.index(b"1/a") + 3
    header = stored[:end].replace(b"1/a", b"1/b")
    with pytest.raises(OperationalError, match="integrity check failed"):
        unseal("1/b", header + struct.pack("<I", crc32(header)) + stored[end + 4 :], secret, "it")


def test_equal_plaintexts_give_different_ciphertexts(tmp_path: Path) -> None:
    secret = secret_of(tmp_path / "key")
    assert seal("1/a", b"packed", secret)[-22:] != seal("1/a", b"packed", secret)[-22:]


@pytest.mark.parametrize("module", [envelope, compression])
def test_a_newer_format_is_not_reported_as_corruption(
    module: object, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(module, "FORMAT", 2)
        stored = seal("1/a", pack(b""), None)
    with pytest.raises(OperationalError, match="it has format 2, which this version"):
        unpack(unseal("1/a", stored, None, "it"), "it")


def test_a_key_files_trailing_newline_is_ignored_and_the_key_is_hidden(tmp_path: Path) -> None:
    secret = secret_of(tmp_path / "key")
    assert secret_of(tmp_path / "key", b"k" * 32 + b"\r\n") == secret
    assert repr(secret.aes_key) not in repr(secret)


@pytest.mark.parametrize("content", [b"", b"password", b"k" * 31 + b"\n", b"k" * 4097])
def test_a_key_file_of_the_wrong_size_is_refused(tmp_path: Path, content: bytes) -> None:
    with pytest.raises(OperationalError, match="must have 32 to 4096 random bytes"):
        secret_of(tmp_path / "key", content)


@pytest.mark.parametrize("name", ["missing", ".", "a\0"])
def test_a_key_file_that_cannot_be_read_is_named(tmp_path: Path, name: str) -> None:
    with pytest.raises(OperationalError, match="cannot read the archive's key file") as caught:
        Secret.read(str(tmp_path / name))
    assert caught.value.sqlstate == "F0000"


def test_a_missing_library_error_names_the_extra(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(envelope, "find_spec", lambda name: None)
    with pytest.raises(NotSupportedError) as caught:
        secret_of(tmp_path / "key")
    assert caught.value.hint == "pip install 'duckraft[encryption]'"
