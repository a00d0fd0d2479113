"""The API has the logins, privileges, policies and limits of the other protocols."""

import json
import re
import socket
import ssl
import subprocess
from contextlib import closing
from uuid import uuid4

import pytest

from duckraft.engine.catalog.sources import ANSWER_REQUEST, CLAIM_REQUEST, READ_REQUEST
from duckraft.proxy.api.connection import ApiConnection
from duckraft.proxy.tls import server_context
from tests.clients.programs import program
from tests.docs.test_manual import ROOT, page_named
from tests.proxy.certificates import make_certificate
from tests.proxy.server_thread import serving

from .client import Api


def test_each_request_has_the_privileges_and_policies_of_its_own_user(api, session):
    for sql in [
        "CREATE USER root SUPERUSER PASSWORD 'p'",
        " CREATE USER ann PASSWORD 'a' CONNECTION LIMIT 1",
        "CREATE USER bob PASSWORD 'b'",
        " CREATE TABLE t (owner TEXT)",
        " CREATE TABLE hidden (v INT)",
        "GRANT SELECT, INSERT ON t TO ann, bob",
        " ALTER TABLE t ENABLE ROW LEVEL SECURITY",
        "CREATE POLICY own ON t USING (owner = current_user)",
    ]:
        session.execute(sql)
    for name in ("ann", "bob"):
        assert api.post(
            "tables/t", f'{{"owner": "{name}"}}', login=f"{name}:{name[0]}", idempotency_key="k"
        ).body == {"count": 1}
    assert api.rows("FROM t", login="ann:a") == [["ann"]]
    assert api.query("FROM t").error == api.query("FROM t", login="ann:b").error == (401, "28P01")
    for refused in (
        api.post("tables/t", '{"owner": "bob"}', login="ann:a"),
        api.post("tables/hidden", '{"w": 1}', login="ann:a"),
        api.query("FROM pg_ingest.requests", login="ann:a"),
        api.query(CLAIM_REQUEST, [key := str(uuid4()), key], login="ann:a"),
        api.query(CLAIM_REQUEST.replace(" ", "  ").lower() + ";", [key, key], login="ann:a"),
        api.query(READ_REQUEST, [key], login="ann:a"),
        api.query(ANSWER_REQUEST, [key, 1], login="ann:a", idempotency_key="other"),
    ):
        assert refused.error == (403, "42501")
    with closing(Api(api.host, api.port)) as other:
        assert other.query("FROM t", login="ann:a").error == (503, "53300")


def test_web_pages_and_invalid_requests_are_refused(api):
    api.rows("CREATE TABLE t (v INT)")
    assert api.query("SELECT 1", origin="null").status == 403
    assert api.query("SELECT 1", host="rebound.example").status == 421
    assert api.post("tables/t", "v=1", "text/plain").status == 415
    statuses = {
        "tables/u": 404,
        "tables/t?database=u": 404,
        "tables/t?x=1": 400,
        "tables/t;": 400,
        "x": 404,
        "openapi.json": 405,
    }
    assert {path: api.post(path, "").status for path in statuses} == statuses
    api.request("GET", "/v1/openapi.json")
    assert list(json.load(api.getresponse())["paths"]) == ["/v1/tables/{name}", "/v1/query"]
    with socket.create_connection((api.host, api.port)) as raw:
        raw.sendall(b"SELECT 1\r\n\r\n")
        assert raw.recv(12) == b"HTTP/1.1 400"


def test_head_and_the_absolute_form_of_a_target_are_accepted(api):
    for host, method, path, status in (
        ("localhost", "HEAD", "openapi.json", 200),
        ("localhost", "POST", "query", 200),
        ("rebound.example", "POST", "query", 421),
    ):
        headers = {"content-type": "application/json", "host": "localhost"}
        api.request(method, f"http://{host}/v1/{path}", '{"sql": "SELECT 1"}' * (method == "POST"), headers)
        with api.getresponse() as response:
            assert (response.status, bool(response.read())) == (status, method == "POST")


def test_a_server_can_require_tls(database, tmp_path):
    certificate, key = make_certificate(tmp_path)
    with serving(database, ApiConnection, tls=server_context(certificate, key), requires_tls=True) as server:
        with closing(Api("127.0.0.1", server.port)) as api:
            assert api.query("SELECT 1").error == (403, "28000")
        with closing(api):
            api.connect()
            api.sock = ssl.create_default_context(cafile=certificate).wrap_socket(
                api.sock, server_hostname=api.host
            )
            assert api.rows("SELECT 1") == [[1]]


@pytest.mark.slow
@pytest.mark.parametrize("page", [ROOT / "README.md", page_named("ingestion.md")], ids=["README", "guide"])
def test_the_curl_commands_of_the_manual_succeed(api, page):
    program("curl")
    api.rows(re.search(r"(?s)CREATE TABLE.*?;", page.read_text())[0])
    commands = re.findall(r"(?m)^curl (?:localhost|127\.0\.0\.1):8000((?:.*\\\n)*.*)", page.read_text())
    assert commands
    for command in commands:
        subprocess.run(f"curl -fsS --noproxy '*' localhost:{api.port}{command}", shell=True, check=True)
    assert api.rows("SELECT sum(rows) FROM duckraft.tables WHERE table_schema = 'main'") == [[1]]
