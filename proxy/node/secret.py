"""A cluster's nodes authenticate each other with a shared secret, which is created in and read from a file.

A file that other users can access is rejected. `links/handshake.py` proves knowledge of the secret.
"""

from __future__ import annotations

import codecs
import os
import secrets
from pathlib import Path

from duckraft.engine.data_api import file_error, sync_directory
from duckraft.engine.errors import OperationalError

SECRET_NAME = "secret"


def read_secret(directory: Path, file: Path | None, *, makes: bool) -> bytes:
    """Read the cluster secret from `file`, or for None from the data directory. Raises OperationalError.

    With `makes`, a secret that is missing from the data directory is generated.
    """
    path = file or directory / SECRET_NAME
    if not path.exists():
        if not makes or file is not None:
            raise OperationalError(
                f'cluster secret file "{path}" does not exist',
                sqlstate="28000",
                hint="Copy it from a node of the cluster and specify it with --secret-file.",
            )
        try:
            make_secret(path)
        except OSError as error:
            raise file_error(error, f'cannot create the cluster secret file "{path}"') from None
    return read_private_file(path, "the cluster secret file")


def read_private_file(path: Path, what: str) -> bytes:
    """Read an owner-only file, stripping a byte order mark and outer whitespace. Raises OperationalError."""
    try:
        mode, content = path.stat().st_mode, path.read_bytes().removeprefix(codecs.BOM_UTF8).strip()
    except OSError as error:
        raise file_error(error, f'cannot read {what} "{path}"') from None
    if mode & 0o077:
        raise OperationalError(
            f'{what} "{path}" is accessible to other users', sqlstate="28000", hint=f"chmod 600 {path}"
        )
    return content


def make_secret(path: Path) -> None:
    """Atomically write a new secret to an owner-only file. Raises OSError."""
    new = path.with_name(f"{path.name}.new")
    new.unlink(missing_ok=True)
    descriptor = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        os.write(descriptor, f"{secrets.token_urlsafe(32)}\n".encode())
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
    new.rename(path)
    sync_directory(path.parent)
