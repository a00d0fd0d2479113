"""A verifier is the stored form of a password for SCRAM-SHA-256 (RFC 5802, RFC 7677).

It suffices to check a login but not to log in, and the password itself is not retained. The text form is PostgreSQL's,
so a verifier from PostgreSQL can be passed to `CREATE USER … PASSWORD '…'` unchanged.

`proxy/authentication.py` implements the message exchange, and `catalog` stores the verifiers.
"""

from __future__ import annotations

import hashlib
import hmac
import secrets
import stringprep
import unicodedata
from base64 import b64decode, b64encode
from dataclasses import field

from ..lazy import dataclass, regex

ITERATIONS = 4096
"""This is the PBKDF2 iteration count that PostgreSQL and its clients expect."""

_MAX_ITERATIONS = 10_000_000
"""This many iterations already take a client seconds, and more could be used to hang it."""

_SALT_BYTES = 16
_KEY_BYTES = 32
_TEXT = regex(r"SCRAM-SHA-256\$(\d{1,8}):([A-Za-z0-9+/=]+)\$([A-Za-z0-9+/=]+):([A-Za-z0-9+/=]+)")

_PROHIBITED = (
    stringprep.in_table_c12,
    stringprep.in_table_c21_c22,
    stringprep.in_table_c3,
    stringprep.in_table_c4,
    stringprep.in_table_c5,
    stringprep.in_table_c6,
    stringprep.in_table_c7,
    stringprep.in_table_c8,
    stringprep.in_table_c9,
    stringprep.in_table_a1,
)


@dataclass(frozen=True, slots=True)
class Verifier:
    """This is a SCRAM-SHA-256 verifier.

    `iterations` and `salt` are the PBKDF2 parameters. `stored_key` and `server_key` are the 32-byte keys of RFC 5802,
    which `repr` omits.
    """

    iterations: int
    salt: bytes
    stored_key: bytes = field(repr=False)
    server_key: bytes = field(repr=False)

    @classmethod
    def of(cls, password: str, iterations: int = ITERATIONS, salt: bytes | None = None) -> Verifier:
        """Derive the verifier of a password, with a random salt unless one is given."""
        salt = secrets.token_bytes(_SALT_BYTES) if salt is None else salt
        salted = hashlib.pbkdf2_hmac("sha256", saslprep(password).encode(), salt, iterations)
        client_key = hmac.digest(salted, b"Client Key", "sha256")
        stored_key = hashlib.sha256(client_key).digest()
        return cls(iterations, salt, stored_key, hmac.digest(salted, b"Server Key", "sha256"))

    @classmethod
    def parse(cls, text: str) -> Verifier | None:
        """Parse a verifier, or return None if the text is not one and so may be a password."""
        found = _TEXT.fullmatch(text)
        if found is None:
            return None
        iterations = int(found[1])
        try:
            salt, stored_key, server_key = (b64decode(found[part], validate=True) for part in (2, 3, 4))
        except ValueError:
            return None
        is_valid = (
            0 < iterations <= _MAX_ITERATIONS and salt and len(stored_key) == len(server_key) == _KEY_BYTES
        )
        return cls(iterations, salt, stored_key, server_key) if is_valid else None

    def __str__(self) -> str:
        """Return PostgreSQL's format, `SCRAM-SHA-256$iterations:salt$stored key:server key`, with bytes in base64."""
        salt, stored, server = (
            b64encode(part).decode() for part in (self.salt, self.stored_key, self.server_key)
        )
        return f"SCRAM-SHA-256${self.iterations}:{salt}${stored}:{server}"

    def accepts(self, password: str) -> bool:
        """Return whether a password is correct, using a constant-time comparison."""
        other = Verifier.of(password, self.iterations, self.salt)
        return hmac.compare_digest(self.stored_key, other.stored_key)


def saslprep(text: str) -> str:
    """Normalize a password according to RFC 4013, so that Unicode composition does not matter.

    A password that RFC 4013 prohibits is used unchanged, as in PostgreSQL and its clients.
    """
    mapped = "".join(
        " " if stringprep.in_table_c12(char) else char for char in text if not stringprep.in_table_b1(char)
    )
    prepared = unicodedata.ucd_3_2_0.normalize("NFKC", mapped)
    if not prepared or any(prohibited(char) for char in prepared for prohibited in _PROHIBITED):
        return text
    if any(map(stringprep.in_table_d1, prepared)):
        ends_right_to_left = stringprep.in_table_d1(prepared[0]) and stringprep.in_table_d1(prepared[-1])
        if not ends_right_to_left or any(map(stringprep.in_table_d2, prepared)):
            return text
    return prepared
