"""The server authenticates clients by SCRAM-SHA-256 (RFC 5802, RFC 7677) with channel binding (RFC 5929).

It uses the standard library because scramp, which our client uses, rejects an empty user name in the first message.
libpq always sends an empty one, since the name is already in the startup message.

A SCRAM exchange never reveals the password, and a stored verifier cannot be used to log in. A wrong password, an
unknown user and a user without a password get the same responses, after the same computations.

`postgres` and `lines` transport the messages, `engine/access` stores the verifiers, and `rate_limit.py` throttles
repeated failures.
"""

from __future__ import annotations

import hashlib
import hmac
import re
import secrets
import ssl
from base64 import b64decode, b64encode
from collections.abc import Callable
from pathlib import Path

from duckraft.engine.api import ITERATIONS, Verifier
from duckraft.engine.errors import NotSupportedError, OperationalError

SCRAM = "SCRAM-SHA-256"
SCRAM_PLUS = "SCRAM-SHA-256-PLUS"
"""This mechanism uses channel binding, so it fails if a man in the middle re-encrypts the connection."""

_BINDING = b"tls-server-end-point"
_NONCE_BYTES = 18
_SALT_BYTES = 16

_CLIENT_FIRST = re.compile(
    rb"(?P<header>(?P<flag>[ny]|p=(?P<binding>[A-Za-z0-9.-]+)),(?P<authzid>a=[^,]*)?,)"
    rb"(?P<bare>n=[^,]*,r=(?P<nonce>[!-+\--~]{1,1000})(?:,[A-Za-z]=[^,]*)*)"
)
_CLIENT_FINAL = re.compile(
    rb"(?P<bare>c=(?P<binding>[^,]+),r=(?P<nonce>[^,]+)(?:,[A-Za-z]=[^,]*)*),p=(?P<proof>[^,]+)"
)


class Authentication:
    """An `Authentication` verifies logins for one server.

    `lookup` returns a user's verifier, or None. Mock verifiers for unknown users are derived from `secret`, so they are
    as stable as real ones while it is unchanged. `certificate_hash` is the server certificate's channel binding hash,
    or None.
    """

    def __init__(
        self, lookup: Callable[[str], Verifier | None], secret: bytes, certificate_hash: bytes | None = None
    ) -> None:
        self._lookup = lookup
        self._secret = secret
        self.certificate_hash = certificate_hash

    def exchange(self, user: str, *, is_encrypted: bool = False) -> Exchange:
        """Begin a SCRAM exchange for a user. Channel binding is offered only on an encrypted connection."""
        found = self._lookup(user)
        mock = self._mock_verifier(user)
        return Exchange(
            user,
            mock if found is None else found,
            is_known=found is not None,
            certificate_hash=self.certificate_hash if is_encrypted else None,
        )

    def check(self, user: str, password: str) -> None:
        """Check a cleartext password. Raises OperationalError."""
        found = self._lookup(user)
        mock = self._mock_verifier(user)
        is_right = (mock if found is None else found).accepts(password)
        if found is None or not is_right:
            raise _failed(user)

    def _mock_verifier(self, user: str) -> Verifier:
        """Return a mock verifier that matches no password, and is always the same for a given name."""
        salt, stored_key, server_key = (
            hmac.digest(self._secret, f"{part} {user}".encode(errors="surrogatepass"), "sha256")
            for part in ("salt", "stored key", "server key")
        )
        return Verifier(ITERATIONS, salt[:_SALT_BYTES], stored_key, server_key)


class Exchange:
    """An `Exchange` is one SCRAM login. `first` answers the client's first message, and `final` its last."""

    def __init__(
        self, user: str, verifier: Verifier, *, is_known: bool, certificate_hash: bytes | None
    ) -> None:
        self._user = user
        self._verifier = verifier
        self._is_known = is_known
        self._certificate_hash = certificate_hash
        self._bound_to = b""
        self._nonce = b""
        self._auth_message = b""

    @property
    def mechanisms(self) -> tuple[str, ...]:
        """Return the SASL mechanisms to offer, strongest first."""
        return (SCRAM,) if self._certificate_hash is None else (SCRAM_PLUS, SCRAM)

    def first(self, mechanism: str, data: bytes) -> bytes:
        """Validate the client's first SCRAM message, and return the nonce, salt and iteration count to send.

        The user name in the message is ignored in favor of the one that the exchange was created for. Raises
        OperationalError or NotSupportedError.
        """
        found = _CLIENT_FIRST.fullmatch(data)
        if mechanism not in self.mechanisms:
            raise _violation("client selected an invalid SASL authentication mechanism")
        if found is None:
            raise _violation("malformed SCRAM client-first-message")
        if found["authzid"] is not None:
            raise NotSupportedError("authorization identity (authzid) is not supported")
        self._bound_to = self._binding(mechanism, found["header"], found["flag"], found["binding"])
        self._nonce = found["nonce"] + b64encode(secrets.token_bytes(_NONCE_BYTES))
        answer = b"r=%b,s=%b,i=%d" % (self._nonce, b64encode(self._verifier.salt), self._verifier.iterations)
        self._auth_message = found["bare"] + b"," + answer
        return answer

    def final(self, data: bytes) -> bytes:
        """Verify the proof in the client's final message, and return the server's signature.

        Raises OperationalError: 28P01 for a wrong password, 08P01 if the message does not match the first.
        """
        found = _CLIENT_FINAL.fullmatch(data)
        if found is None or not self._auth_message:
            raise _violation("malformed SCRAM client-final-message")
        try:
            bound_to = b64decode(found["binding"], validate=True)
            proof = b64decode(found["proof"], validate=True)
        except ValueError:
            raise _violation("malformed SCRAM client-final-message") from None
        if len(proof) != hashlib.sha256().digest_size:
            raise _violation("invalid SCRAM proof length")
        if not hmac.compare_digest(bound_to, self._bound_to):
            raise OperationalError("SCRAM channel binding check failed", sqlstate="28000")
        if not hmac.compare_digest(found["nonce"], self._nonce):
            raise _violation("SCRAM client-final-message belongs to a different exchange")
        auth_message = self._auth_message + b"," + found["bare"]
        self._auth_message = b""
        signature = hmac.digest(self._verifier.stored_key, auth_message, "sha256")
        client_key = bytes(byte ^ other for byte, other in zip(proof, signature, strict=True))
        is_right = hmac.compare_digest(hashlib.sha256(client_key).digest(), self._verifier.stored_key)
        server_signature = hmac.digest(self._verifier.server_key, auth_message, "sha256")
        if not (is_right and self._is_known):
            raise _failed(self._user)
        return b"v=" + b64encode(server_signature)

    def _binding(self, mechanism: str, header: bytes, flag: bytes, kind: bytes | None) -> bytes:
        """Return the channel binding data that the client must send in its final message."""
        if mechanism == SCRAM_PLUS:
            if kind != _BINDING or self._certificate_hash is None:
                raise _violation("only the channel binding type tls-server-end-point is supported")
            return header + self._certificate_hash
        if kind is not None:
            raise _violation("channel binding requires the SCRAM-SHA-256-PLUS mechanism")
        if flag == b"y" and self._certificate_hash is not None:
            # The client supports binding but believes that the server does not, so the offer was tampered with.
            raise OperationalError("SCRAM channel binding negotiation error", sqlstate="28000")
        return header


def certificate_hash(certificate: Path) -> bytes | None:
    """Return the channel binding hash (RFC 5929) of the first certificate in a PEM file.

    Return None if the RFC defines no hash, as for Ed25519. Channel binding is then unavailable.
    """
    from asn1crypto.x509 import Certificate

    found = re.search(
        r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", certificate.read_text(), re.DOTALL
    )
    if found is None:
        return None
    der = ssl.PEM_cert_to_DER_cert(found[0])
    parsed = Certificate.load(der)
    try:
        signature, algorithm = parsed.signature_algo, parsed.hash_algo
    except ValueError:
        return None
    if signature in ("ed25519", "ed448"):
        return None
    return hashlib.new("sha256" if algorithm in ("md5", "sha1") else algorithm, der).digest()


def _failed(user: str) -> OperationalError:
    """Return the error for a wrong password or an unknown user (28P01)."""
    return OperationalError(f'password authentication failed for user "{user}"', sqlstate="28P01")


def _violation(message: str) -> OperationalError:
    """Return a protocol violation error (08P01) with this message."""
    return OperationalError(message, sqlstate="08P01")
