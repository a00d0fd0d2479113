"""What a node answers by HTTP.

    /healthz, /readyz    for whoever starts nodes anew, and whoever sends them clients; nobody logs in there
    /metrics             for Prometheus
    /                    the page, and /changes, by which it stays as things are
    /sessions/s7/plan    how the statement of a session is run
    /sessions/s7/cancel  stops it; /sessions/s7/end hangs up

Promises: what is slow waits in threads of its own, never in the event loop; the page is made once for all who look.
Leaves to others: who may look (`visitors.py`), what they see (`page/`).
"""

from __future__ import annotations

import asyncio
import json
import threading
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import HTMLResponse, PlainTextResponse, Response, StreamingResponse
from starlette.routing import Route

from duckraft.engine.types import quote_string

from .connection import MOST_CONNECTIONS
from .history import STEP_S, History
from .pace import Pace
from .page.document import document
from .page.plans import plan_of
from .publisher import INTERVAL_S, Publisher
from .readiness import why_dead, why_not_ready
from .snapshot import Observer
from .visitors import RefusedError, Visitor, Visitors, check_origin

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Receive, Scope, Send

    from ..server import Server

HEADERS = [
    (
        "Content-Security-Policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    ("Cross-Origin-Resource-Policy", "same-origin"),
    ("Referrer-Policy", "no-referrer"),
    ("X-Content-Type-Options", "nosniff"),
    ("Cache-Control", "no-store"),
]
"""Of every answer: the page loads nothing from elsewhere, runs no script but its own, and stands in no frame."""

MOST_STREAMS = MOST_CONNECTIONS * 3 // 4
"""So many pages are kept as things are; there is room left for those who probe and measure."""

_STATIC = Path(__file__).parent / "static"
_TYPES = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}

_VERBS = {"cancel": "CANCEL", "end": "KILL"}
"""What the page calls them, and what SQL does."""


class _Answers:
    """The answers that need something of the server."""

    def __init__(self, server: Server, host: str, is_closing: threading.Event) -> None:
        self._server = server
        self._visitors = Visitors(server, host)
        self._history = History(server.database.gateway)
        self._publisher = Publisher(Observer(server, self._history))
        self._is_closing = is_closing
        self._streams = 0

    @asynccontextmanager
    async def watch(self, _: Starlette) -> AsyncIterator[None]:
        """Note figures for the charts, while the server runs."""

        async def note() -> None:
            while True:
                await asyncio.to_thread(self._history.note, time.time())
                await asyncio.sleep(STEP_S)

        noting = asyncio.create_task(note())
        yield
        noting.cancel()

    async def health(self, _: Request) -> Response:
        why = await why_dead(self._server)
        return PlainTextResponse("ok\n" if why is None else f"{why}\n", 200 if why is None else 503)

    async def readiness(self, _: Request) -> Response:
        why = why_not_ready(self._server)
        return PlainTextResponse("ready\n" if why is None else f"{why}\n", 200 if why is None else 503)

    async def metrics(self, request: Request) -> Response:
        await asyncio.to_thread(self._visitors.admit, request)
        text = await asyncio.to_thread(self._server.database.gateway.monitor.exposition)
        return Response(text, media_type="text/plain; version=0.0.4; charset=utf-8")

    async def page(self, request: Request) -> Response:
        visitor = await asyncio.to_thread(self._visitors.admit, request)
        parts = await self._publisher.parts(may_operate=self._visitors.may_operate(visitor))
        return HTMLResponse(document(parts))

    async def changes(self, request: Request) -> Response:
        visitor = await asyncio.to_thread(self._visitors.admit, request)
        if self._streams >= MOST_STREAMS:
            raise RefusedError(503, "Too many dashboard connections to this node.")
        return StreamingResponse(self._events(visitor), media_type="text/event-stream")

    async def plan(self, request: Request) -> Response:
        await asyncio.to_thread(self._visitors.admit, request)
        name = request.path_params["session"]
        return HTMLResponse(await asyncio.to_thread(plan_of, self._server.database, name))

    async def stop(self, request: Request) -> Response:
        check_origin(request)
        visitor = await asyncio.to_thread(self._visitors.admit, request)
        verb = _VERBS[request.url.path.rpartition("/")[2]]
        sql = f"{verb} SESSION {quote_string(request.path_params['session'])}"
        await asyncio.to_thread(self._visitors.run, visitor, sql)
        return Response(status_code=204)

    async def _events(self, visitor: Visitor) -> AsyncIterator[str]:
        """The parts of the page that have changed, whenever some have. A slow browser skips what it has missed."""
        sent: dict[str, str] = {}
        self._streams += 1
        try:
            while self._visitors.may_stay(visitor) and not self._is_closing.is_set():
                parts = await self._publisher.parts(may_operate=self._visitors.may_operate(visitor))
                changed = {name: html for name, html in parts.items() if sent.get(name) != html}
                yield f"data: {json.dumps(changed, ensure_ascii=False)}\n\n"
                sent = dict(parts)
                await asyncio.sleep(INTERVAL_S)
        finally:
            self._streams -= 1


def application(server: Server, host: str, is_closing: threading.Event) -> ASGIApp:
    """What uvicorn runs. host: where it listens. is_closing: ends what would go on for ever."""
    answers = _Answers(server, host, is_closing)
    routes = [
        Route("/healthz", answers.health),
        Route("/readyz", answers.readiness),
        Route("/metrics", answers.metrics),
        Route("/", answers.page),
        Route("/changes", answers.changes),
        Route("/sessions/{session}/plan", answers.plan),
        *(Route(f"/sessions/{{session}}/{how}", answers.stop, methods=["POST"]) for how in _VERBS),
        *(_static_route(file) for file in sorted(_STATIC.iterdir())),
    ]
    return _paced(
        Starlette(routes=routes, lifespan=answers.watch, exception_handlers={RefusedError: _refuse})
    )


def _static_route(file: Path) -> Route:
    """A file of the page: read once, and no secret."""
    content = file.read_bytes()

    async def answer(_: Request) -> Response:
        return Response(content, media_type=_TYPES[file.suffix])

    return Route(f"/{file.name}", answer)


async def _refuse(_: Request, error: Exception) -> Response:
    if not isinstance(error, RefusedError):
        raise error
    return PlainTextResponse(f"{error.message}\n", error.status, error.headers)


def _paced(answer: ASGIApp) -> ASGIApp:
    """The same, but no faster than one address may ask."""
    pace = Pace()

    async def wait(scope: Scope, receive: Receive, send: Send) -> None:
        client = scope.get("client")
        wait_s = pace.wait_s("" if client is None else client[0], time.monotonic())
        if wait_s:
            await asyncio.sleep(wait_s)
        await answer(scope, receive, send)

    return wait
