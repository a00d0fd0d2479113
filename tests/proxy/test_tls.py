"""A client validates server certificates."""

from __future__ import annotations

import ssl
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from duckraft.proxy.tls import client_context, server_context

from .certificates import make_certificate


def shake_hands(client: ssl.SSLContext, server: ssl.SSLContext, name: str) -> None:
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = [client.wrap_bio(down, up, server_hostname=name), server.wrap_bio(up, down, server_side=True)]
    for end in ends:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    ends[0].do_handshake()


def test_a_ca_needs_no_key_usage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    create = ssl.create_default_context

    def as_in_python_3_13(**given: Any) -> ssl.SSLContext:
        context = create(**given)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", as_in_python_3_13)
    (tmp_path / "ca").mkdir()
    authority = make_certificate(tmp_path / "ca")
    server = server_context(*make_certificate(tmp_path, authority=authority))
    shake_hands(client_context(authority[0]), server, "localhost")
    with pytest.raises(ssl.SSLCertVerificationError, match="mismatch"):
        shake_hands(client_context(authority[0]), server, "other.localhost")
