"""Which end point is asked, what is asked again, and what is known when no answer comes."""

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
from tests.engine.consensus.coordination.wait import WAIT_TIMEOUT_S, until

NO_LEADER = {"error": "etcdserver: no leader", "message": "etcdserver: no leader", "code": 14}
TIMED_OUT = {"error": "x", "message": "etcdserver: request timed out", "code": 14}
GAVE_UP = {"error": "x", "message": "context deadline exceeded", "code": 2}
NO_LEASE = {"error": "x", "message": "etcdserver: requested lease not found", "code": 5}


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    @property
    def end_point(self) -> EndPoint:
        """Where it came to."""
        assert isinstance(self.server, EndPoint)
        return self.server

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.end_point.requests += 1
        self.end_point.behave(self)

    def answer(self, body: bytes, status: HTTPStatus = HTTPStatus.OK) -> None:
        """Send an answer."""
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002  (the name is fixed by the class above)
        """Say nothing."""


Behaviour = Callable[[_Handler], None]


class EndPoint(http.server.ThreadingHTTPServer):
    """Something that a gateway talks to. behave: what it does with a request."""

    def __init__(self, behave: Behaviour) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.behave = behave
        self.requests = 0
        self.connections = 0
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.stopping = threading.Event()

    def get_request(self) -> Any:
        """Count who connects."""
        self.connections += 1
        return super().get_request()


def serve(handler: _Handler) -> None:
    """Answer with the number of the request."""
    handler.answer(json.dumps({"request": handler.end_point.requests}).encode())


def hang(handler: _Handler) -> None:
    """Answer nothing, as a process that was stopped."""
    handler.end_point.stopping.wait(WAIT_TIMEOUT_S)
    handler.close_connection = True


def cut(handler: _Handler) -> None:
    """Break the connection after the request came."""
    handler.close_connection = True


def refuse(error: dict[str, Any]) -> Behaviour:
    """Answer with an error."""
    return lambda handler: handler.answer(json.dumps(error).encode(), HTTPStatus.SERVICE_UNAVAILABLE)


without_an_answer = pytest.mark.parametrize(
    "behave",
    [hang, cut, refuse(TIMED_OUT), refuse(GAVE_UP)],
    ids=["hang", "cut", "timed out", "gave up"],
)


@pytest.fixture
def start() -> Iterator[Callable[[Behaviour], EndPoint]]:
    """Starts end points, which end with the test."""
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
    """Makes gateways, which are closed with the test."""
    with ExitStack() as made:

        def make(*end_points: EndPoint | str) -> Gateway:
            gateway = Gateway([each if isinstance(each, str) else each.url for each in end_points])
            made.callback(gateway.close)
            return gateway

        yield make


Make = Callable[..., Gateway]


def nobody(start: Start) -> str:
    """The URL of an end point that is not there any more."""
    end_point = start(serve)
    end_point.shutdown()
    end_point.server_close()
    return end_point.url


def call(gateway: Gateway, *, repeatable: bool = False, timeout_s: float = WAIT_TIMEOUT_S) -> Any:
    """Call something."""
    return gateway.call("/v3/it", {}, repeatable=repeatable, timeout_s=timeout_s)


def test_a_connection_is_used_again(start: Start, gateway: Make) -> None:
    end_point = start(serve)
    to_it = gateway(end_point)
    assert [call(to_it)["request"] for _ in range(5)] == [1, 2, 3, 4, 5]
    assert end_point.connections == 1


def test_an_end_point_that_is_not_there_is_passed_over(start: Start, gateway: Make) -> None:
    alive = start(serve)
    to_both = gateway(nobody(start), alive)
    assert [call(to_both)["request"] for _ in range(3)] == [1, 2, 3]


def test_an_end_point_without_a_leader_is_passed_over(start: Start, gateway: Make) -> None:
    leaderless, alive = start(refuse(NO_LEADER)), start(serve)
    to_both = gateway(leaderless, alive)
    assert [call(to_both)["request"] for _ in range(3)] == [1, 2, 3]
    assert leaderless.requests == 1


@pytest.mark.parametrize("message", ["raft proposal dropped", "not a primary lessor"])
def test_a_change_that_had_no_effect_is_retried(start: Start, gateway: Make, message: str) -> None:
    deposed, alive = start(refuse({"error": message, "message": message, "code": 2})), start(serve)
    assert call(gateway(deposed, alive)) == {"request": 1}


@without_an_answer
def test_what_may_be_repeated_is_asked_elsewhere(
    start: Start, gateway: Make, monkeypatch: pytest.MonkeyPatch, behave: Behaviour
) -> None:
    monkeypatch.setattr(etcd_gateway, "RESPONSE_TIMEOUT_S", 0.2)
    bad, good = start(behave), start(serve)
    # On a slow machine the good one may take too long, and so have a second chance.
    assert call(gateway(bad, good), repeatable=True)["request"] >= 1
    assert bad.requests >= 1


@pytest.mark.slow
@without_an_answer
def test_what_may_not_be_repeated_is_sent_once(start: Start, gateway: Make, behave: Behaviour) -> None:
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


def test_when_nobody_is_there_it_says_so_in_time(start: Start, gateway: Make) -> None:
    with pytest.raises(StoreUnavailableError) as caught:
        # What may not be repeated could have been sent when the time is up.
        call(gateway(nobody(start), start(refuse(NO_LEADER))), repeatable=True, timeout_s=0.2)
    assert caught.value.outcome_known
    assert caught.value.retryable
    assert caught.value.sqlstate == "57P03"


def test_who_has_been_silent_for_long_is_given_up_soon(
    start: Start, gateway: Make, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(etcd_gateway, "FAIL_FAST_AFTER_S", 0.0)
    leaderless = start(refuse(NO_LEADER))
    with pytest.raises(StoreUnavailableError):
        call(gateway(leaderless, nobody(start)))
    assert leaderless.requests == 1


def test_what_does_not_speak_json_is_not_etcd(start: Start, gateway: Make) -> None:
    wrong = start(lambda handler: handler.answer(b"<html>"))
    assert call(gateway(wrong, start(serve)), repeatable=True) == {"request": 1}


def test_a_refusal_is_told(start: Start, gateway: Make) -> None:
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
def test_what_is_refused_has_an_error_of_its_own(code: int, sqlstate: str) -> None:
    error = translate_error(RefusedError(code, "because"))
    assert isinstance(error, OperationalError)
    assert error.sqlstate == sqlstate
    assert "because" in error.message


def test_while_one_thread_logs_in_the_others_are_no_strangers(
    start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    logging_in, answering = threading.Event(), threading.Event()

    def behave(handler: _Handler) -> None:
        if handler.path == "/v3/auth/authenticate":
            logging_in.set()
            answering.wait(WAIT_TIMEOUT_S)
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
            other.submit(gateway._log_in, gateway._endpoints[0], login, WAIT_TIMEOUT_S)
            assert logging_in.wait(WAIT_TIMEOUT_S)
            return connect(*whereto)

        monkeypatch.setattr(gateway, "_connect", connect_meanwhile)
        try:
            assert call(gateway)
        finally:
            answering.set()


def test_a_gateway_that_is_closed_says_so(start: Start, gateway: Make) -> None:
    to_it = gateway(start(serve))
    call(to_it)
    to_it.close()
    with pytest.raises(InterfaceError):
        call(to_it)


@pytest.mark.parametrize(
    "url", ["", "localhost:2379", "http://localhost", "ftp://localhost:1", "http://:1", "http://x:y"]
)
def test_what_is_no_end_point_is_refused(url: str) -> None:
    with pytest.raises(ProgrammingError):
        Gateway([url])


def test_there_must_be_an_end_point() -> None:
    with pytest.raises(ProgrammingError):
        Gateway([])
