"""The gateway chooses an endpoint, retries safe requests, and reports whether an outcome is known."""

from __future__ import annotations

import http.server
import json
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http import HTTPStatus
from typing import Any

import pytest

from duckraft.engine.consensus.coordination import etcd_gateway
from duckraft.engine.consensus.coordination.etcd_gateway import Gateway, Login
from duckraft.engine.consensus.coordination.etcd_responses import Code, RefusedError, translate_error
from duckraft.engine.errors import InterfaceError, OperationalError, ProgrammingError, StoreUnavailableError
from tests.support.waiting import TIMEOUT_S, until

NO_LEADER = {"error": "etcdserver: no leader", "message": "etcdserver: no leader", "code": 14}
TIMED_OUT = {"error": "x", "message": "etcdserver: request timed out", "code": 14}
GAVE_UP = {"error": "x", "message": "context deadline exceeded", "code": 2}
NO_LEASE = {"error": "x", "message": "etcdserver: requested lease not found", "code": 5}


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    @property
    def end_point(self) -> EndPoint:
        """Return the endpoint that received the request."""
        assert isinstance(self.server, EndPoint)
        return self.server

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.end_point.requests += 1
        self.end_point.behave(self)

    def answer(self, body: bytes, status: HTTPStatus = HTTPStatus.OK) -> None:
        """Send a response."""
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002  (the name is fixed by the class above)
        """Suppress logging."""


Behaviour = Callable[[_Handler], None]


class EndPoint(http.server.ThreadingHTTPServer):
    """This is a fake etcd endpoint. `behave` handles each request."""

    def __init__(self, behave: Behaviour) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.behave = behave
        self.requests = 0
        self.connections = 0
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.stopping = threading.Event()

    def get_request(self) -> Any:
        """Count connections."""
        self.connections += 1
        return super().get_request()


def serve(handler: _Handler) -> None:
    """Respond with the number of the request."""
    handler.answer(json.dumps({"request": handler.end_point.requests}).encode())


def hang(handler: _Handler) -> None:
    """Never respond, like a stopped process."""
    handler.end_point.stopping.wait(TIMEOUT_S)
    handler.close_connection = True


def cut(handler: _Handler) -> None:
    """Close the connection after receiving the request."""
    handler.close_connection = True


def refuse(error: dict[str, Any]) -> Behaviour:
    """Respond with an error."""
    return lambda handler: handler.answer(json.dumps(error).encode(), HTTPStatus.SERVICE_UNAVAILABLE)


without_an_answer = pytest.mark.parametrize(
    "behave",
    [hang, cut, refuse(TIMED_OUT), refuse(GAVE_UP)],
    ids=["hang", "cut", "timed out", "gave up"],
)


@pytest.fixture
def start() -> Iterator[Callable[[Behaviour], EndPoint]]:
    """Yield a function that starts endpoints, which stop when the test ends."""
    with ExitStack() as running:

        def start(behave: Behaviour) -> EndPoint:
            end_point = EndPoint(behave)
            thread = threading.Thread(target=end_point.serve_forever, args=(0.01,))
            thread.start()
            running.callback(end_point.server_close)
            running.callback(thread.join)
            running.callback(end_point.shutdown)
            running.callback(end_point.stopping.set)
            return end_point

        yield start


Start = Callable[[Behaviour], EndPoint]


@pytest.fixture
def gateway() -> Iterator[Callable[..., Gateway]]:
    """Yield a function that creates gateways, which are closed when the test ends."""
    with ExitStack() as made:

        def make(*end_points: EndPoint | str) -> Gateway:
            gateway = Gateway([each if isinstance(each, str) else each.url for each in end_points])
            made.callback(gateway.close)
            return gateway

        yield make


Make = Callable[..., Gateway]


def dead_url(start: Start) -> str:
    """Return the URL of an endpoint that has stopped."""
    end_point = start(serve)
    end_point.shutdown()
    end_point.server_close()
    return end_point.url


def call(gateway: Gateway, *, repeatable: bool = False, timeout_s: float = TIMEOUT_S) -> Any:
    """Send an arbitrary request."""
    return gateway.call("/v3/it", {}, repeatable=repeatable, timeout_s=timeout_s)


def test_a_connection_is_reused(start: Start, gateway: Make) -> None:
    end_point = start(serve)
    to_it = gateway(end_point)
    assert [call(to_it)["request"] for _ in range(5)] == [1, 2, 3, 4, 5]
    assert end_point.connections == 1


def test_an_unreachable_endpoint_is_skipped(start: Start, gateway: Make) -> None:
    alive = start(serve)
    to_both = gateway(dead_url(start), alive)
    assert [call(to_both)["request"] for _ in range(3)] == [1, 2, 3]


def test_an_endpoint_without_a_leader_is_skipped(start: Start, gateway: Make) -> None:
    leaderless, alive = start(refuse(NO_LEADER)), start(serve)
    to_both = gateway(leaderless, alive)
    assert [call(to_both)["request"] for _ in range(3)] == [1, 2, 3]
    assert leaderless.requests == 1


@pytest.mark.parametrize("message", ["raft proposal dropped", "not a primary lessor"])
def test_a_change_that_had_no_effect_is_retried(start: Start, gateway: Make, message: str) -> None:
    deposed, alive = start(refuse({"error": message, "message": message, "code": 2})), start(serve)
    assert call(gateway(deposed, alive)) == {"request": 1}


@without_an_answer
def test_an_idempotent_request_is_retried_on_another_endpoint(
    start: Start, gateway: Make, monkeypatch: pytest.MonkeyPatch, behave: Behaviour
) -> None:
    monkeypatch.setattr(etcd_gateway, "RESPONSE_TIMEOUT_S", 0.2)
    bad, good = start(behave), start(serve)
    # On a slow machine the good one may take too long, and so have a second chance.
    assert call(gateway(bad, good), repeatable=True)["request"] >= 1
    assert bad.requests >= 1


@pytest.mark.slow
@without_an_answer
def test_a_non_idempotent_request_is_sent_once(start: Start, gateway: Make, behave: Behaviour) -> None:
    bad, good = start(behave), start(serve)
    to_both = gateway(bad, good)
    with pytest.raises(StoreUnavailableError) as caught:
        call(to_both, timeout_s=1)
    assert not caught.value.outcome_known
    assert not caught.value.retryable
    assert caught.value.sqlstate == "40003"
    assert (bad.requests, good.requests) == (1, 0)
    assert call(to_both)["request"] == 1


def test_a_connection_that_was_closed_meanwhile_is_not_used(start: Start, gateway: Make) -> None:
    def serve_once(handler: _Handler) -> None:
        serve(handler)
        handler.close_connection = True  # Without having said so.

    end_point = start(serve_once)
    to_it = gateway(end_point)
    for number in (1, 2, 3):
        assert call(to_it)["request"] == number
        (kept,) = to_it._endpoints[0].idle
        until(lambda kept=kept: not etcd_gateway._is_still_open(kept))  # type: ignore[misc]
    assert end_point.connections == 3


def test_a_call_fails_in_time_when_no_endpoint_is_reachable(start: Start, gateway: Make) -> None:
    with pytest.raises(StoreUnavailableError) as caught:
        # What may not be repeated could have been sent when the time is up.
        call(gateway(dead_url(start), start(refuse(NO_LEADER))), repeatable=True, timeout_s=0.2)
    assert caught.value.outcome_known
    assert caught.value.retryable
    assert caught.value.sqlstate == "57P03"


def test_calls_fail_fast_after_a_long_silence(
    start: Start, gateway: Make, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(etcd_gateway, "FAIL_FAST_AFTER_S", 0.0)
    leaderless = start(refuse(NO_LEADER))
    with pytest.raises(StoreUnavailableError):
        call(gateway(leaderless, dead_url(start)))
    assert leaderless.requests == 1


def test_a_non_json_endpoint_is_not_accepted_as_etcd(start: Start, gateway: Make) -> None:
    wrong = start(lambda handler: handler.answer(b"<html>"))
    assert call(gateway(wrong, start(serve)), repeatable=True) == {"request": 1}


def test_a_rejection_is_reported(start: Start, gateway: Make) -> None:
    with pytest.raises(RefusedError) as caught:
        call(gateway(start(refuse(NO_LEASE)), start(serve)))
    assert caught.value.code == Code.NOT_FOUND


@pytest.mark.parametrize(
    ("code", "sqlstate"),
    [
        (Code.PERMISSION_DENIED, "28000"),
        (Code.UNAUTHENTICATED, "28000"),
        (Code.RESOURCE_EXHAUSTED, "53100"),
        (2, "58000"),
    ],
)
def test_each_rejection_has_a_specific_error(code: int, sqlstate: str) -> None:
    error = translate_error(RefusedError(code, "because"))
    assert isinstance(error, OperationalError)
    assert error.sqlstate == sqlstate
    assert "because" in error.message


def test_other_threads_stay_authenticated_while_one_logs_in(
    start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    logging_in, answering = threading.Event(), threading.Event()

    def behave(handler: _Handler) -> None:
        if handler.path == "/v3/auth/authenticate":
            logging_in.set()
            answering.wait(TIMEOUT_S)
            handler.answer(b'{"token": "new"}')
        elif handler.headers.get("Authorization"):
            serve(handler)
        else:
            refuse({"message": "etcdserver: user name is empty", "code": 3})(handler)

    login = Login("duck", "quack")
    with closing(Gateway([start(behave).url], login=login)) as gateway, ThreadPoolExecutor(1) as other:
        connect, gateway._token = gateway._connect, "good"

        def connect_meanwhile(*whereto: Any) -> Any:
            monkeypatch.setattr(gateway, "_connect", connect)
            other.submit(gateway._log_in, gateway._endpoints[0], login, TIMEOUT_S)
            assert logging_in.wait(TIMEOUT_S)
            return connect(*whereto)

        monkeypatch.setattr(gateway, "_connect", connect_meanwhile)
        try:
            assert call(gateway)
        finally:
            answering.set()


def test_a_closed_gateway_raises_an_error(start: Start, gateway: Make) -> None:
    to_it = gateway(start(serve))
    call(to_it)
    to_it.close()
    with pytest.raises(InterfaceError):
        call(to_it)


@pytest.mark.parametrize(
    "url", ["", "localhost:2379", "http://localhost", "ftp://localhost:1", "http://:1", "http://x:y"]
)
def test_an_invalid_endpoint_is_rejected(url: str) -> None:
    with pytest.raises(ProgrammingError):
        Gateway([url])


def test_an_endpoint_is_required() -> None:
    with pytest.raises(ProgrammingError):
        Gateway([])
