"""TLS contexts are built for the server and for duckraft's own client."""

from __future__ import annotations

import re
import ssl
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from duckraft.engine.api import Certificate
from duckraft.engine.errors import OperationalError

ALPN = "postgresql"
"""PostgreSQL clients require this ALPN name for direct TLS connections. Other clients need none."""


def server_context(certificate: Path, key: Path, client_authority: Path | None = None) -> ssl.SSLContext:
    """Create a server context for TLS 1.2 or later. Raises OperationalError if a file is unusable.

    All files are PEM. `certificate` is followed by its chain, and `key` must be unencrypted. With `client_authority`,
    every client needs a certificate signed by one of the CAs in it.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.set_alpn_protocols([ALPN])
    if key.is_file() and key.stat().st_mode & 0o077:
        raise OperationalError(
            f'private key file "{key}" is accessible to other users',
            sqlstate="F0000",
            hint=f"chmod 600 {key}",
        )
    try:
        context.load_cert_chain(certificate, key, password=_no_password)
        if client_authority is not None:
            context.load_verify_locations(client_authority)
            context.verify_mode = ssl.CERT_REQUIRED
    except (OSError, ssl.SSLError, _EncryptedKey) as error:
        raise OperationalError(
            f'cannot use the certificate "{certificate}" with the key "{key}": {error}',
            sqlstate="F0000",
            hint="Both must be PEM files, and the key must match the certificate and have no passphrase.",
        ) from None
    return context


def client_context(
    authority: Path | None = None, certificate: Path | None = None, key: Path | None = None
) -> ssl.SSLContext:
    """Create a client context that verifies the server. Raises OperationalError if a file is unusable.

    `authority` is the server's CA, or None for the system's trust store. `certificate` and `key` are the client's own.
    """
    try:
        context = ssl.create_default_context(cafile=authority)
        # This default flag rejects CAs from `openssl req -x509`, which libpq and nodes accept.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if certificate is not None:
            context.load_cert_chain(certificate, key, password=_no_password)
    except (OSError, ssl.SSLError, _EncryptedKey) as error:
        files = ", ".join(f'"{file}"' for file in (authority, certificate, key) if file is not None)
        raise OperationalError(
            f"cannot set up TLS with {files}: {error}",
            sqlstate="F0000",
            hint="All must be PEM files, and the key must match the certificate and have no passphrase.",
        ) from None
    return context


def certificates_in(files: Mapping[str, Path | None]) -> tuple[Certificate, ...]:
    """Return the purpose, subject and validity period of the certificates in PEM files, keyed by purpose.

    For each subject, only the certificate that expires last counts, since a CA's old one may remain in the file.
    """
    from asn1crypto import x509

    found: list[Certificate] = []
    for purpose, file in files.items():
        with suppress(OSError, ValueError):  # OpenSSL accepted the file, so a parse error is not fatal.
            text = "" if file is None else file.read_text(errors="replace")
            for pem in re.findall(f"{ssl.PEM_HEADER}.*?{ssl.PEM_FOOTER}", text, re.DOTALL):
                parsed = x509.Certificate.load(ssl.PEM_cert_to_DER_cert(pem))
                subject = parsed.subject.human_friendly
                found.append(Certificate(purpose, subject, parsed.not_valid_before, parsed.not_valid_after))
    found.sort(key=lambda certificate: certificate.valid_until)
    return tuple({(certificate.purpose, certificate.subject): certificate for certificate in found}.values())


class _EncryptedKey(Exception):  # noqa: N818
    """This exception aborts the loading of a private key that needs a passphrase."""

    def __str__(self) -> str:
        return "the key is encrypted"


def _no_password() -> str:
    """Reject an encrypted key, for which OpenSSL would otherwise prompt on the terminal."""
    raise _EncryptedKey
