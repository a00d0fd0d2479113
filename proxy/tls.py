"""What clients encrypt with, ours and those of our server."""

from __future__ import annotations

import re
import ssl
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from duckraft.engine.access.certificates import Certificate
from duckraft.engine.errors import OperationalError

ALPN = "postgresql"
"""What clients of PostgreSQL's protocol call it, who insist on that if they begin with TLS. Others need no name."""


def server_context(certificate: Path, key: Path, client_authority: Path | None = None) -> ssl.SSLContext:
    """A context for servers, TLS 1.2 at least. Raises OperationalError for files that cannot be used.

    certificate: PEM, with the chain behind it. key: its private key, PEM, not encrypted. client_authority: whoever
    connects must have a certificate that one of these (PEM) has signed.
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
    """A context for clients, which look whom they talk to. Raises OperationalError for files that cannot be used.

    authority: has signed the server's certificate; None: whom the system trusts. certificate, key: the client's own.
    """
    try:
        context = ssl.create_default_context(cafile=authority)
        # Python 3.13 turns it on. It refuses the CA that `openssl req -x509` makes, which libpq and nodes accept.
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
    """Those of PEM files that a context was made of, which are given by their purposes.

    Of several with one subject only the one that ends last counts: an authority's old one may stay beside its new one.
    """
    from asn1crypto import x509

    found: list[Certificate] = []
    for purpose, file in files.items():
        with suppress(OSError, ValueError):  # OpenSSL has taken it, and what we cannot read must stop nobody.
            text = "" if file is None else file.read_text(errors="replace")
            for pem in re.findall(f"{ssl.PEM_HEADER}.*?{ssl.PEM_FOOTER}", text, re.DOTALL):
                one = x509.Certificate.load(ssl.PEM_cert_to_DER_cert(pem))
                subject = one.subject.human_friendly
                found.append(Certificate(purpose, subject, one.not_valid_before, one.not_valid_after))
    found.sort(key=lambda one: one.valid_until)
    return tuple({(one.purpose, one.subject): one for one in found}.values())


class _EncryptedKey(Exception):  # noqa: N818
    def __str__(self) -> str:
        return "the key is encrypted"


def _no_password() -> str:
    """OpenSSL would ask for one at the terminal."""
    raise _EncryptedKey
