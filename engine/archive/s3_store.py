"""An S3 store holds an archive in an S3-compatible bucket: `s3://bucket/prefix?endpoint=URL&region=NAME`.

Every request has a timeout, and transient errors are `retryable`. An object may exceed the size of one PUT. As with
Amazon's tools, credentials come from the environment, the AWS files or the machine's role. They are reloaded after a
rejection, and never appear in the location or in a message.

The bucket must already exist. botocore implements the protocol, and `objects.py` encodes the objects.
"""

from __future__ import annotations

import base64
import hashlib
import re
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from importlib.util import find_spec
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from ..errors import DataError, NotSupportedError, OperationalError
from ..lazy import dataclass
from .directory_store import MARKER_FILE

CONNECT_TIMEOUT_S = 5.0
READ_TIMEOUT_S = 20.0
ATTEMPTS = 3
PART_BYTES = 64 << 20
"""Larger objects are uploaded in parts of this size. Amazon allows 5 GB per PUT, and 10,000 parts."""
_CONNECTIONS = 16
_COLD = {"GLACIER", "DEEP_ARCHIVE"}
"""Objects in these storage classes are listed, but cannot be read until they are restored."""
_TRANSIENT_STATUSES = {408, 429, 500, 502, 503, 504}
_ADDRESSING_STYLES = ("path", "virtual")
_DELETE_BATCH_SIZE = 1000
_FULL = {"QuotaExceeded", "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded"}
_CREDENTIALS_HINT = (
    "The process needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, ~/.aws/credentials or a role, with "
    "permission to list the bucket and to get, put and delete objects."
)


@dataclass(frozen=True, slots=True)
class Address:
    """An `Address` is a parsed S3 location.

    `prefix` has no leading or trailing slash. An empty option means botocore's default.
    """

    bucket: str
    prefix: str
    endpoint: str
    region: str
    addressing: str = ""

    @classmethod
    def parse(cls, location: str) -> Address:
        """Parse an `s3://` location. Errors do not quote the location, because it may contain a secret."""
        path, _, query = location.removeprefix("s3://").partition("?")
        bucket, _, prefix = path.rstrip("/").partition("/")
        pairs = parse_qsl(query, keep_blank_values=True)
        options = dict(pairs)
        if (
            "@" in location
            or options.keys() - {"endpoint", "region", "addressing"}
            or len(options) < len(pairs)
        ):
            raise _invalid_location(
                "accepts only the options endpoint, region and addressing, once each, and no credentials"
            )
        if not re.fullmatch(r"[\w.-]{3,255}", bucket, re.ASCII):
            raise _invalid_location("must begin with a bucket name")
        if prefix and not all(name.strip(".") and name.isprintable() for name in prefix.split("/")):
            raise _invalid_location(
                "cannot have an empty segment, a dot segment or a control character in its prefix"
            )
        if "endpoint" in options and not _is_endpoint(options["endpoint"]):
            raise _invalid_location("must have an endpoint like https://host or http://host:port")
        if "region" in options and not re.fullmatch(r"[A-Za-z0-9-]{1,63}", options["region"]):
            raise _invalid_location("must have a region like eu-west-1")
        if "addressing" in options and options["addressing"] not in _ADDRESSING_STYLES:
            raise _invalid_location("must have addressing=path or addressing=virtual")
        endpoint = options.get("endpoint", "").rstrip("/")
        return cls(bucket, prefix, endpoint, options.get("region", ""), options.get("addressing", ""))

    def __str__(self) -> str:
        options = {"endpoint": self.endpoint, "region": self.region, "addressing": self.addressing}
        query = "&".join(f"{name}={value}" for name, value in options.items() if value)
        return f"s3://{self.bucket}/{self.prefix}".rstrip("/") + (query and f"?{query}")


def _is_endpoint(url: str) -> bool:
    """Return whether a URL is HTTP or HTTPS with a valid host and port, and no credentials or query."""
    if not re.fullmatch(r"https?://[\w.:\[\]-]+(/[\w./-]*)?", url, re.ASCII):
        return False
    try:
        parts = urlsplit(url)
        return bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False


def _invalid_location(rule: str) -> DataError:
    """Return the error for an S3 location that violates `rule`."""
    return DataError(
        f"S3 archive location {rule}",
        sqlstate="22023",
        hint=f"Write s3://bucket/prefix?endpoint=https://host:port&region=name. {_CREDENTIALS_HINT}",
    )


class S3Store:
    """This class implements `objects.Store` on an S3 bucket."""

    def __init__(self, address: Address) -> None:
        if find_spec("botocore") is None:
            raise NotSupportedError(
                "an S3 archive requires the botocore package", hint="pip install 'duckraft[s3]'"
            )
        self.location = str(address)
        self._address = address
        self._prefix = address.prefix and f"{address.prefix}/"
        self._lock = threading.Lock()
        self._client: Any = None
        self._was_reached = False

    def create(self) -> None:
        """Write the archive's marker object. The bucket must already exist."""
        self.write(MARKER_FILE, b"")

    def write(self, key: str, content: bytes) -> None:
        """Upload an object atomically, in parts if it exceeds `PART_BYTES`."""
        target = {"Bucket": self._address.bucket, "Key": self._prefix + key}
        with self._request(f'write "{key}" to') as client:
            if len(content) <= PART_BYTES:
                client.put_object(**target, **_body(content))
            else:
                _upload_in_parts(client, target, content)

    def read(self, key: str) -> bytes | None:
        """Download an object, or return None if the key does not exist."""
        with self._request(f'read "{key}" from') as client:
            try:
                answer = client.get_object(Bucket=self._address.bucket, Key=self._prefix + key)
            except client.exceptions.NoSuchKey:
                return None
            self._was_reached = True
            with answer["Body"]:
                content: bytes = answer["Body"].read()
            return content

    def names(self, folder: str, after: str, *, readable: bool = False) -> list[str]:
        """List the entries of `folder` that sort after `after`. `readable` omits those in cold storage."""
        prefix = self._prefix + (folder and f"{folder}/")
        start = {"StartAfter": prefix + after} if after else {}
        keys: list[str] = []
        with self._request(f'list "{folder}" in' if folder else "list") as client:
            pages = client.get_paginator("list_objects_v2")
            for page in pages.paginate(Bucket=self._address.bucket, Prefix=prefix, Delimiter="/", **start):
                found = page.get("Contents", ())
                keys += [
                    each["Key"] for each in found if not (readable and each.get("StorageClass") in _COLD)
                ]
                keys += [each["Prefix"] for each in page.get("CommonPrefixes", ())]
        names = (key.removeprefix(prefix).rstrip("/") for key in keys)
        return [name for name in names if name > after and (folder or name != MARKER_FILE)]

    def delete(self, keys: Sequence[str]) -> None:
        """Delete objects in bulk, and then one by one where the bulk request failed."""
        with self._request("delete in") as client:
            for start in range(0, len(keys), _DELETE_BATCH_SIZE):
                batch = [self._prefix + key for key in keys[start : start + _DELETE_BATCH_SIZE]]
                for key in self._bulk_delete(client, batch):
                    client.delete_object(Bucket=self._address.bucket, Key=key)

    def _bulk_delete(self, client: Any, keys: list[str]) -> list[str]:
        """Delete keys with one bulk request, and return the keys that remain.

        Some stores do not support this request, or the checksum that it is sent with.
        """
        request = {"Objects": [{"Key": key} for key in keys], "Quiet": True}
        try:
            answer = client.delete_objects(Bucket=self._address.bucket, Delete=request)
        except client.exceptions.ClientError:
            return keys
        return [each["Key"] for each in answer.get("Errors", ())]

    @contextmanager
    def _request(self, what: str) -> Iterator[Any]:
        """Yield the S3 client, and convert any failure to OperationalError."""
        try:
            with self._lock:
                client = self._client = self._client or _connect(self._address)
            yield client
            self._was_reached = True
        except Exception as error:  # Errors come from botocore, urllib3 and credential providers.
            sqlstate, reason, hint = _explain(error)
            if sqlstate == "42501":
                self._client = None
            raise OperationalError(
                f'cannot {what} the archive "{self.location}": {reason}',
                sqlstate=sqlstate,
                hint=hint,
                retryable=sqlstate == "58030" and self._is_transient(error),
            ) from None

    def _is_transient(self, error: Exception) -> bool:
        """Return whether a retry may succeed. If the store has never responded, its address is presumed wrong."""
        from botocore.exceptions import ClientError

        if not isinstance(error, ClientError):
            return self._was_reached
        status = error.response.get("ResponseMetadata", {}).get("HTTPStatusCode")
        return (
            status in _TRANSIENT_STATUSES or error.response.get("Error", {}).get("Code") == "RequestTimeout"
        )


def _body(content: bytes) -> dict[str, Any]:
    """Return the arguments of an upload request that carry the content and its MD5 checksum."""
    # MD5 is the only checksum against corruption in transit that all stores support.
    md5 = hashlib.md5(content, usedforsecurity=False).digest()
    return {"Body": content, "ContentMD5": base64.b64encode(md5).decode()}


def _upload_in_parts(client: Any, target: dict[str, str], content: bytes) -> None:
    """Write an object atomically by multipart upload. Abort on failure, as stores charge for leftover parts."""
    upload = {**target, "UploadId": client.create_multipart_upload(**target)["UploadId"]}
    try:
        parts = []
        for number, start in enumerate(range(0, len(content), PART_BYTES), 1):
            answer = client.upload_part(
                **upload, PartNumber=number, **_body(content[start : start + PART_BYTES])
            )
            parts.append({"PartNumber": number, "ETag": answer["ETag"]})
        client.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    except BaseException:
        with suppress(Exception):
            client.abort_multipart_upload(**upload)
        raise


def _connect(address: Address) -> Any:
    """Create a botocore S3 client for the address, with timeouts and retries."""
    from botocore.config import Config
    from botocore.session import Session

    config = Config(
        connect_timeout=CONNECT_TIMEOUT_S,
        read_timeout=READ_TIMEOUT_S,
        retries={"mode": "standard", "total_max_attempts": ATTEMPTS},
        max_pool_connections=_CONNECTIONS,
        s3={"addressing_style": address.addressing} if address.addressing else None,
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
    )
    return Session().create_client(
        "s3", region_name=address.region or None, endpoint_url=address.endpoint or None, config=config
    )


def _explain(error: Exception) -> tuple[str, str, str]:
    """Return the SQLSTATE, reason and hint for an error, omitting its text, which may quote a request's token."""
    from botocore import exceptions

    reachable = "Check the endpoint, the network, and that the store is running."
    match error:
        case exceptions.ClientError():
            return _explain_response(error.response)
        case exceptions.NoCredentialsError() | exceptions.PartialCredentialsError():
            return "42501", "no credentials found", _CREDENTIALS_HINT
        case (
            exceptions.CredentialRetrievalError()
            | exceptions.ProfileNotFound()
            | exceptions.ConfigParseError()
        ):
            return "42501", f"the credentials cannot be read ({type(error).__name__})", _CREDENTIALS_HINT
        case exceptions.SSLError():
            return (
                "58030",
                "TLS connection failed",
                "Check the store's certificate. Set AWS_CA_BUNDLE to use your own certificate authority.",
            )
        case exceptions.ConnectTimeoutError() | exceptions.ReadTimeoutError():
            return "58030", "the request timed out", reachable
        case exceptions.ConnectionError():
            return "58030", "the store cannot be reached", reachable
    return "58030", f"the request failed ({type(error).__name__})", reachable


def _explain_response(response: dict[str, Any]) -> tuple[str, str, str]:
    """Return the SQLSTATE, reason and hint for an error response from the store."""
    status = response.get("ResponseMetadata", {}).get("HTTPStatusCode")
    code = response.get("Error", {}).get("Code")
    reason = (
        f"the store returned {status} {code}"
        if code and code != str(status)
        else f"the store returned {status}"
    )
    if status == 507 or code in _FULL:
        return "53100", reason, "Free some space in the store."
    if code == "RequestTimeTooSkewed":
        return "58030", reason, "Correct this machine's clock."
    if code == "InvalidObjectState":
        return (
            "55000",
            f"it is in cold storage ({reason})",
            "Restore it in the store first, and keep lifecycle rules from moving the archive there.",
        )
    if status in (401, 403) or code in ("ExpiredToken", "InvalidToken"):
        return "42501", reason, _CREDENTIALS_HINT
    if code == "NoSuchBucket":
        return "58030", reason, "Check the bucket name, or create the bucket."
    return "58030", reason, "Check the endpoint, the region and the store's log."
