r"""Logs have exactly one line per event, even if the event contains client input.

A cluster node writes space-separated `key=value` pairs, followed by any `extra` fields of the call. Values with spaces,
quotes or `=` are quoted as in JSON:

    time=2026-12-18T15:02:13.482Z level=info node=n1 logger=duckraft.serve event="stopping: 3 clients"

A standalone server writes the same event as plain text, with the escapes `\n`, `\x1b` and `\\`:

    2026-12-18 15:02:13,482 INFO duckraft.serve: stopping: 3 clients
"""

from __future__ import annotations

import json
import logging
import re
import sys
import threading
import time

from ..formats.cells import show_controls

log = logging.getLogger("duckraft.threads")

_PLAIN = re.compile(r'[^\s"=]+')
_NO_EXTRA = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}


class KeyValueFormatter(logging.Formatter):
    """This formatter writes a node's `key=value` lines. `group` is set in a replication group's process."""

    def __init__(self, node: str, group: str = "") -> None:
        super().__init__()
        self._source = {"node": node, "group": group} if group else {"node": node}

    def format(self, record: logging.LogRecord) -> str:
        """Format a log record as one line of `key=value` pairs, including its extra fields and any traceback."""
        moment = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(record.created))
        fields = {
            "time": f"{moment}.{int(record.msecs):03}Z",
            "level": record.levelname.lower(),
            **self._source,
            "logger": record.name,
            "event": record.getMessage(),
        }
        fields |= {key: str(value) for key, value in vars(record).items() if key not in _NO_EXTRA}
        if record.exc_info:
            fields["traceback"] = self.formatException(record.exc_info)
        return " ".join(f"{key}={_quote_value(value)}" for key, value in fields.items())


class PlainFormatter(logging.Formatter):
    """This formatter writes the plain-text lines of a standalone server."""

    def __init__(self) -> None:
        super().__init__("%(asctime)s %(levelname)s %(name)s: %(message)s")

    def format(self, record: logging.LogRecord) -> str:
        """Format a log record as one plain line, with backslashes and control characters escaped."""
        return show_controls(super().format(record).replace("\\", "\\\\"))


def log_to_standard_error(lines: logging.Formatter) -> None:
    """Log to standard error from level `info` up, including warnings and uncaught exceptions in threads."""
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(lines)
    logging.basicConfig(level=logging.INFO, handlers=[handler], force=True)
    logging.captureWarnings(True)
    threading.excepthook = _log_thread_exception


def _log_thread_exception(about: threading.ExceptHookArgs) -> None:
    """Log a thread's uncaught exception with its traceback, unless it is SystemExit."""
    if about.exc_value is None or isinstance(about.exc_value, SystemExit):
        return
    name = "" if about.thread is None else about.thread.name
    log.error("thread %s failed", name, exc_info=(about.exc_type, about.exc_value, about.exc_traceback))


def _quote_value(value: str) -> str:
    """Return a log value as it is if it is one plain word, or else quoted as a JSON string."""
    is_printable = value.isprintable()
    if is_printable and _PLAIN.fullmatch(value):
        return value
    return json.dumps(value, ensure_ascii=not is_printable)
