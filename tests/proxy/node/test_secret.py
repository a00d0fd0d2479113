"""Only its owner may read the cluster secret."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.proxy.node.secret import SECRET_NAME, make_secret, read_secret


def test_bootstrap_generates_a_persistent_secret(tmp_path: Path) -> None:
    secret = read_secret(tmp_path, None, makes=True)
    assert len(secret) >= 32
    assert read_secret(tmp_path, None, makes=True) == secret
    assert (tmp_path / SECRET_NAME).stat().st_mode & 0o777 == 0o600


def test_joining_without_the_secret_explains_how_to_get_it(tmp_path: Path) -> None:
    with pytest.raises(OperationalError, match=r"cluster secret file .* does not exist") as caught:
        read_secret(tmp_path, None, makes=False)
    assert "--secret-file" in (caught.value.hint or "")
    make_secret(tmp_path / "given")
    assert read_secret(tmp_path, tmp_path / "given", makes=False) == (tmp_path / "given").read_bytes().strip()


def test_a_secret_that_others_may_read_is_refused(tmp_path: Path) -> None:
    make_secret(tmp_path / "secret")
    (tmp_path / "secret").chmod(0o640)
    with pytest.raises(OperationalError, match="is accessible to other users"):
        read_secret(tmp_path, None, makes=True)
