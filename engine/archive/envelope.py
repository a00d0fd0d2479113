"""An envelope wraps a packed object, records its key and optionally encrypts it.

An object can be opened only under the key that it was written for. With a secret, only objects encrypted with that
secret are accepted, and plaintext objects are not. Write access to the store is therefore not enough to inject
statements into a restore. A wrong secret is distinguished from corruption, and no message reveals any of the secret.

Object keys and sizes are not hidden. `compression.py` checksums the payload.
"""

from __future__ import annotations

import hmac
import os
import struct
from dataclasses import field
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING
from zlib import crc32

from ..errors import NotSupportedError, OperationalError
from ..lazy import dataclass
from .compression import damaged, unsupported_format

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers import Cipher, modes

FORMAT = 1
_MAGIC = b"DRAO"
_HEAD = struct.Struct("<4sH8sH")
"""The header holds the magic number, format, secret fingerprint and key length. The key and `_CHECKSUM` follow."""
_CHECKSUM = struct.Struct("<I")
_PLAIN = bytes(8)
"""This fingerprint marks an unencrypted object."""
_NONCE_BYTES = 12
_TAG_BYTES = 16
_SECRET_BYTES = range(32, 4097)
_CREATE_KEY_HINT = (
    "Create one with: openssl rand -hex 32 > FILE. Keep a copy elsewhere: nothing can be restored without it."
)


@dataclass(frozen=True, slots=True)
class Secret:
    """A `Secret` is derived from a key file. Its `fingerprint` identifies it without revealing it."""

    path: str
    fingerprint: bytes
    aes_key: bytes = field(repr=False)

    @classmethod
    def read(cls, path: str) -> Secret:
        """Derive the archive's AES key and its fingerprint from a key file. Raises errors.Error.

        The file holds random bytes or text. Trailing newlines are ignored, as editors add and drop them.
        """
        if find_spec("cryptography") is None:
            raise NotSupportedError(
                "an encrypted archive requires the cryptography package",
                hint="pip install 'duckraft[encryption]'",
            )
        try:
            with Path(path).open("rb") as file:
                content = file.read(_SECRET_BYTES.stop + 1)
        except (OSError, ValueError) as error:
            reason = error.strerror if isinstance(error, OSError) else error
            raise OperationalError(
                f'cannot read the archive\'s key file "{path}": {reason}',
                sqlstate="F0000",
                hint="The file must exist at this path on every node and be readable by the server.",
            ) from None
        secret = content.rstrip(b"\r\n")
        if len(secret) < _SECRET_BYTES.start or len(content) >= _SECRET_BYTES.stop:
            raise OperationalError(
                f'the archive\'s key file "{path}" must have {_SECRET_BYTES[0]} to {_SECRET_BYTES[-1]} random bytes',
                sqlstate="F0000",
                hint=_CREATE_KEY_HINT,
            )
        fingerprint = hmac.digest(secret, b"duckraft archive fingerprint", "sha256")[: len(_PLAIN)]
        return cls(path, fingerprint, hmac.digest(secret, b"duckraft archive encryption", "sha256"))

    def encrypt(self, header: bytes, data: bytes) -> list[bytes]:
        """Return the nonce, the ciphertext, and the tag that authenticates them and the header."""
        nonce = os.urandom(_NONCE_BYTES)
        encryptor = self._cipher(nonce).encryptor()
        encryptor.authenticate_additional_data(header)
        return [nonce, encryptor.update(data), encryptor.finalize(), encryptor.tag]

    def decrypt(self, header: bytes, body: memoryview, what: str) -> bytes:
        """Authenticate and decrypt the output of `encrypt`."""
        from cryptography.exceptions import InvalidTag

        if len(body) < _NONCE_BYTES + _TAG_BYTES:
            raise damaged(what, "it is truncated")
        decryptor = self._cipher(bytes(body[:_NONCE_BYTES])).decryptor()
        decryptor.authenticate_additional_data(header)
        data = decryptor.update(body[_NONCE_BYTES:-_TAG_BYTES])
        try:
            return data + decryptor.finalize_with_tag(bytes(body[-_TAG_BYTES:]))
        except InvalidTag:
            raise damaged(what, "its integrity check failed") from None

    def _cipher(self, nonce: bytes) -> Cipher[modes.GCM]:
        """Return an AES-256-GCM cipher for this secret and a nonce."""
        # The AESGCM class is limited to 2 GiB, and a WAL record may be larger.
        from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

        return Cipher(algorithms.AES256(self.aes_key), modes.GCM(nonce))


def seal(key: str, packed: bytes, secret: Secret | None) -> bytes:
    """Return the bytes to store: a header with the object's key, then the data, encrypted given a secret."""
    name = key.encode()
    header = _HEAD.pack(_MAGIC, FORMAT, secret.fingerprint if secret else _PLAIN, len(name)) + name
    header += _CHECKSUM.pack(crc32(header))
    return b"".join([header, *secret.encrypt(header, packed)] if secret else [header, packed])


def unseal(key: str, stored: bytes, secret: Secret | None, what: str) -> bytes:
    """Check a stored object's header against `key`, and return its data, decrypted but still compressed.

    `what` names the object in errors.
    """
    if len(stored) < _HEAD.size:
        raise damaged(what, "it is truncated")
    magic, number, fingerprint, length = _HEAD.unpack_from(stored)
    checked = _HEAD.size + length
    header = stored[: checked + _CHECKSUM.size]
    if magic != _MAGIC or header[checked:] != _CHECKSUM.pack(crc32(header[:checked])):
        raise damaged(what, "its header is invalid")
    if number != FORMAT:
        raise unsupported_format(what, number)
    if (name := header[_HEAD.size : checked].decode(errors="replace")) != key:
        raise damaged(what, f'it was written as "{name}"')
    _check_secret(fingerprint, secret, what)
    return (
        secret.decrypt(header, memoryview(stored)[len(header) :], what) if secret else stored[len(header) :]
    )


def _check_secret(fingerprint: bytes, secret: Secret | None, what: str) -> None:
    """Raise OperationalError unless an object was encrypted with `secret`, or with none if that is None."""
    if fingerprint == (secret.fingerprint if secret else _PLAIN):
        return
    hint = "Specify the key file that it was written with."
    if secret is None:
        problem = "is encrypted, but no key file was specified"
    elif fingerprint == _PLAIN:
        problem = f'is not encrypted, but key file "{secret.path}" was specified'
        hint = (
            "If the archive was written without a key, do not specify one. Otherwise the object has been "
            "replaced."
        )
    else:
        problem = f'is encrypted with a different key than the one in "{secret.path}"'
    raise OperationalError(f"{what} {problem}", sqlstate="F0000", hint=hint)
