"""A node serves the following HTTP endpoints.

    /healthz, /readyz    probes for process supervisors and load balancers, without authentication
    /metrics             metrics for Prometheus
    /                    the monitoring page, which /changes keeps up to date
    /sessions/s7/plan    the plan of a session's statement
    /sessions/s7/cancel  cancels that statement; /sessions/s7/end disconnects the session

Slow work runs in threads, never in the event loop. The page is rendered once for all viewers. `authorization.py`
controls access, and `page/` renders the content.
"""

from __future__ import annotations

import asyncio
import json
import threading
import time
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import HTMLResponse, PlainTextResponse, Response, StreamingResponse
from starlette.routing import Route

from duckraft.engine.types import quote_string

from .authorization import Authorizer, RefusedError, Visitor, check_origin
from .connection import MAX_CONNECTIONS
from .history import STEP_S, History
from .html import Html
from .page.document import document
from .page.parts import parts_of, parts_of_operators
from .page.plans import plan_of
from .readiness import why_dead, why_not_ready
from .snapshot import Observer
from .throttle import Throttle

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Receive, Scope, Send

    from ..server import Server


INTERVAL_S = 1.0
"""The monitoring page is rendered at most this often, once for all viewers."""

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
"""Every response has these headers. They forbid external resources, foreign scripts and framing."""

MAX_STREAMS = MAX_CONNECTIONS * 3 // 4
"""At most this many monitoring pages get live updates, which leaves connections for probes and metrics."""

_STATIC = Path(__file__).parent / "static"
_TYPES = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}

_VERBS = {"cancel": "CANCEL", "end": "KILL"}
"""This maps the monitoring page's actions to SQL verbs."""


class Publisher:
    """A `Publisher` caches the rendered parts. It is used in one event loop."""

    def __init__(self, observer: Observer) -> None:
        self._observer = observer
        self._parts: Mapping[bool, Mapping[str, Html]] = {}
        """The key is whether the viewer has the OPERATE privilege."""
        self._rendered_at_s = float("-inf")
        self._render_lock = asyncio.Lock()
        self._refresh_task: asyncio.Task[None] | None = None

    async def parts(self, *, may_operate: bool) -> Mapping[str, Html]:
        """Return the monitoring page's HTML fragments by element ID, rendering them if older than `INTERVAL_S`."""
        async with self._render_lock:
            if time.monotonic() - self._rendered_at_s >= INTERVAL_S:
                self._start_refresh()
                self._parts = await asyncio.to_thread(self._render)
                self._rendered_at_s = time.monotonic()
            return self._parts[may_operate]

    def _render(self) -> Mapping[bool, Mapping[str, Html]]:
        """Take a snapshot and render the monitoring page's parts, keyed by whether the viewer is an operator."""
        snapshot = self._observer.take()
        parts = parts_of(snapshot)
        return {False: parts, True: parts_of_operators(snapshot, parts)}

    def _start_refresh(self) -> None:
        """Start a background refresh of the monitoring page's row counts, top statements and group status, if due."""
        is_refreshing = self._refresh_task is not None and not self._refresh_task.done()
        if not is_refreshing and self._observer.is_refresh_due:
            self._refresh_task = asyncio.create_task(asyncio.to_thread(self._observer.refresh_details))


class _Handlers:
    """These request handlers need access to the server."""

    def __init__(self, server: Server, host: str, is_closing: threading.Event) -> None:
        self._server = server
        self._authorizer = Authorizer(server, host)
        self._history = History(server.database.gateway)
        self._publisher = Publisher(Observer(server, self._history))
        self._is_closing = is_closing
        self._streams = 0

    @asynccontextmanager
    async def watch(self, _: Starlette) -> AsyncIterator[None]:
        """Sample statistics for the charts while the server runs."""

        async def note() -> None:
            while True:
                await asyncio.to_thread(self._history.note, time.time())
                await asyncio.sleep(STEP_S)

        sampler = asyncio.create_task(note())
        yield
        sampler.cancel()

    async def health(self, _: Request) -> Response:
        """Answer the liveness probe `/healthz` with 200, or with 503 and the reason."""
        why = await why_dead(self._server)
        return PlainTextResponse("ok\n" if why is None else f"{why}\n", 200 if why is None else 503)

    async def readiness(self, _: Request) -> Response:
        """Answer the readiness probe `/readyz` with 200, or with 503 and the reason."""
        why = why_not_ready(self._server)
        return PlainTextResponse("ready\n" if why is None else f"{why}\n", 200 if why is None else 503)

    async def metrics(self, request: Request) -> Response:
        """Authorize the request, and return the node's metrics in Prometheus's text format."""
        await asyncio.to_thread(self._authorizer.admit, request)
        text = await asyncio.to_thread(self._server.database.gateway.monitor.exposition)
        return Response(text, media_type="text/plain; version=0.0.4; charset=utf-8")

    async def page(self, request: Request) -> Response:
        """Authorize the request, and return the whole monitoring page as HTML."""
        visitor = await asyncio.to_thread(self._authorizer.admit, request)
        parts = await self._publisher.parts(may_operate=self._authorizer.may_operate(visitor))
        return HTMLResponse(document(parts))

    async def changes(self, request: Request) -> Response:
        """Authorize the request, and stream the page's updates. Answer 503 if too many streams are open."""
        visitor = await asyncio.to_thread(self._authorizer.admit, request)
        if self._streams >= MAX_STREAMS:
            raise RefusedError(503, "Too many monitoring pages are open on this node.")
        return StreamingResponse(self._events(visitor), media_type="text/event-stream")

    async def plan(self, request: Request) -> Response:
        """Authorize the request, and return the plan of a session's statement as HTML."""
        await asyncio.to_thread(self._authorizer.admit, request)
        name = request.path_params["session"]
        return HTMLResponse(await asyncio.to_thread(plan_of, self._server.database, name))

    async def stop(self, request: Request) -> Response:
        """Cancel a session's statement or kill the session, as the URL says, with the visitor's privileges."""
        check_origin(request)
        visitor = await asyncio.to_thread(self._authorizer.admit, request)
        verb = _VERBS[request.url.path.rpartition("/")[2]]
        sql = f"{verb} SESSION {quote_string(request.path_params['session'])}"
        await asyncio.to_thread(self._authorizer.run, visitor, sql)
        return Response(status_code=204)

    async def _events(self, visitor: Visitor) -> AsyncIterator[str]:
        """Stream the changed parts of the monitoring page as server-sent events. A slow browser skips updates."""
        sent: dict[str, str] = {}
        self._streams += 1
        try:
            while self._authorizer.is_still_authorized(visitor) and not self._is_closing.is_set():
                parts = await self._publisher.parts(may_operate=self._authorizer.may_operate(visitor))
                changed = {name: html for name, html in parts.items() if sent.get(name) != html}
                yield f"data: {json.dumps(changed, ensure_ascii=False)}\n\n"
                sent = dict(parts)
                await asyncio.sleep(INTERVAL_S)
        finally:
            self._streams -= 1


def application(server: Server, host: str, is_closing: threading.Event) -> ASGIApp:
    """Build the ASGI application for a listener on `host`. Setting `is_closing` ends its event streams."""
    handlers = _Handlers(server, host, is_closing)
    routes = [
        Route("/healthz", handlers.health),
        Route("/readyz", handlers.readiness),
        Route("/metrics", handlers.metrics),
        Route("/", handlers.page),
        Route("/changes", handlers.changes),
        Route("/sessions/{session}/plan", handlers.plan),
        *(Route(f"/sessions/{{session}}/{how}", handlers.stop, methods=["POST"]) for how in _VERBS),
        *(_static_route(file) for file in sorted(_STATIC.iterdir())),
    ]
    return _rate_limited(
        Starlette(routes=routes, lifespan=handlers.watch, exception_handlers={RefusedError: _refuse})
    )


def _static_route(file: Path) -> Route:
    """Return a route for a static file, which is read once and needs no authentication."""
    content = file.read_bytes()

    async def answer(_: Request) -> Response:
        return Response(content, media_type=_TYPES[file.suffix])

    return Route(f"/{file.name}", answer)


async def _refuse(_: Request, error: Exception) -> Response:
    """Convert a RefusedError to a plain-text HTTP response with its status and headers."""
    if not isinstance(error, RefusedError):
        raise error
    return PlainTextResponse(f"{error.message}\n", error.status, error.headers)


def _rate_limited(answer: ASGIApp) -> ASGIApp:
    """Wrap an application in a rate limit per client address."""
    throttle = Throttle()

    async def wait(scope: Scope, receive: Receive, send: Send) -> None:
        client = scope.get("client")
        wait_s = throttle.wait_s("" if client is None else client[0], time.monotonic())
        if wait_s:
            await asyncio.sleep(wait_s)
        await answer(scope, receive, send)

    return wait
