"""A webhook receiver for alerts runs on a free local port."""

from __future__ import annotations

import json
import queue
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


@contextmanager
def receiver(answers: list[int]) -> Iterator[tuple[str, queue.Queue[Any]]]:
    """Run a webhook server, and yield its URL and a queue of the JSON bodies that it receives.

    `answers` are the status codes of successive responses, and the last one repeats. A code of 0 means no response.
    """
    received: queue.Queue[Any] = queue.Queue()
    hangs = threading.Event()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            received.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            status = answers.pop(0) if len(answers) > 1 else answers[0]
            if status == 0:
                hangs.wait()
                return
            self.send_response(status)
            self.send_header("Location", "/elsewhere")
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None:  # noqa: A002
            pass

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    serving = threading.Thread(target=server.serve_forever, args=(0.01,))
    serving.start()
    try:
        yield f"http://127.0.0.1:{server.server_port}/secret", received
    finally:
        hangs.set()
        server.shutdown()
        serving.join()
        server.server_close()
