"""SeaweedFS, a real S3-compatible store, runs on the loopback interface with fake credentials."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from duckraft.proxy.node.ports import free_ports
from tests.clients.programs import package, program
from tests.support.waiting import TIMEOUT_S

BUCKET = "backups"
REGION = "test-1"
ACCESS_KEY = "made-up-access-key"
SECRET_KEY = "made-up-secret-key"
_ATTEMPTS = 3
"""Startup is tried this many times, because another program may take a port after it was found free."""


def use_fake_credentials(patch: pytest.MonkeyPatch) -> None:
    """Set fake AWS credentials for this process and its children.

    The user's AWS configuration and proxies are ignored, and the instance metadata service is disabled.
    """
    for name in list(os.environ):
        if name.startswith("AWS_") or name.lower().endswith("_proxy"):
            patch.delenv(name)
    for name in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "AWS_CREDENTIAL_FILE", "BOTO_CONFIG"):
        patch.setenv(name, os.devnull)
    patch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    patch.setenv("AWS_ACCESS_KEY_ID", ACCESS_KEY)
    patch.setenv("AWS_SECRET_ACCESS_KEY", SECRET_KEY)


def location_at(port: int, prefix: str, bucket: str = BUCKET) -> str:
    """Return the `s3://` location of an archive in a store on a local port."""
    return f"s3://{bucket}/{prefix}?endpoint=http://127.0.0.1:{port}&region={REGION}"


@dataclass(frozen=True)
class Seaweed:
    """This is a running SeaweedFS. `client` is a botocore client that accesses it without going through duckraft."""

    port: int
    client: Any
    process: subprocess.Popen[bytes]

    def location(self, prefix: str) -> str:
        return location_at(self.port, prefix)


@contextmanager
def seaweed(folder: Path) -> Iterator[Seaweed]:
    """Start SeaweedFS, and yield it once `BUCKET` accepts writes. Skip the test if it is not installed."""
    weed = program("weed")
    for attempt in range(_ATTEMPTS):
        ports = free_ports(8)
        with _started(weed, folder / str(attempt), ports) as process, closing(_client(ports[-1])) as client:
            if _wait_until_writable(client, process):
                yield Seaweed(ports[-1], client, process)
                return
    raise AssertionError(f"SeaweedFS does not start; see {folder}")


@contextmanager
def _started(weed: str, folder: Path, ports: list[int]) -> Iterator[subprocess.Popen[bytes]]:
    folder.mkdir()
    credentials = [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]
    identity = {"name": "duck", "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]}
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    names = [
        f"{part}.{port}" for part in ("master", "volume", "filer", "s3") for port in ("port.grpc", "port")
    ]
    options = dict(zip(names, ports, strict=True)) | {
        "dir": ".",
        "ip": "127.0.0.1",
        "ip.bind": "127.0.0.1",
        "master.telemetry": "false",
        "master.peers": "none",
        "master.volumeSizeLimitMB": 512,
        "volume.max": 32,
        "volume.minFreeSpace": "10MiB",
        "filer.localSocket": "filer.sock",
        "s3": "true",
        "s3.config": "s3.json",
        "s3.localSocket": "s3.sock",
        "s3.port.iceberg": 0,
    }
    command = [weed, "server", *(f"-{name}={value}" for name, value in options.items())]
    with (
        (folder / "log").open("wb") as log,
        subprocess.Popen(command, cwd=folder, env={"HOME": str(folder)}, stdout=log, stderr=log) as process,
    ):
        try:
            yield process
        finally:
            process.kill()
            for port in ports:  # SeaweedFS has no option for the location of these sockets.
                for socket in Path("/tmp").glob(f"seaweedfs-*-grpc-{port}.sock"):
                    socket.unlink(missing_ok=True)


def _client(port: int) -> Any:
    with pytest.MonkeyPatch.context() as patch:
        use_fake_credentials(patch)
        config = package("botocore.config").Config(retries={"total_max_attempts": 1})
        session = package("botocore.session").Session()
        return session.create_client("s3", REGION, endpoint_url=f"http://127.0.0.1:{port}", config=config)


def _wait_until_writable(client: Any, process: subprocess.Popen[bytes]) -> bool:
    exceptions = package("botocore.exceptions")
    deadline = time.monotonic() + TIMEOUT_S
    while process.poll() is None and time.monotonic() < deadline:
        try:
            if not client.list_buckets()["Buckets"]:
                client.create_bucket(Bucket=BUCKET)
            for _ in range(3):  # Once it has a volume, it delays or fails writes until it has run for 15 s.
                client.put_object(Bucket=BUCKET, Key="ready", Body=b"yes")
                time.sleep(0.1)
        except exceptions.BotoCoreError, exceptions.ClientError:
            time.sleep(0.05)
        else:
            return True
    return False
