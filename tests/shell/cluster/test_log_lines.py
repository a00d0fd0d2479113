"""Logs have one line per event."""

from __future__ import annotations

import logging
import threading
import warnings

import pytest

from duckraft.shell.cluster.log_lines import KeyValueFormatter, PlainFormatter, log_to_standard_error


def record(message: str, *args: object, **extra: object) -> logging.LogRecord:
    return logging.getLogger("duckraft.x").makeRecord(
        "duckraft.x", logging.INFO, "x.py", 1, message, args, None, extra=extra
    )


def test_a_line_has_time_level_node_logger_event_and_extra_fields() -> None:
    one = record("joined %s", "n2", peer=3, zone="rack 7")
    one.created, one.msecs = 1_797_606_133.482, 482.0
    assert KeyValueFormatter("n1").format(one) == (
        'time=2026-12-18T15:02:13.482Z level=info node=n1 logger=duckraft.x event="joined n2" peer=3 zone="rack 7"'
    )


@pytest.mark.parametrize(
    "text", ["", "two\nlines", 'a "quote"', "a=b", "\x1b[31m", "a\x85b\u2028c", "\x9b2J\u202e"]
)
def test_any_message_stays_one_value_on_one_line(text: str) -> None:
    line = KeyValueFormatter("n1").format(record("%s", text))
    assert len(line.splitlines()) == 1
    assert line.isprintable()
    assert line.partition(" event=")[2].startswith('"')


def test_a_traceback_is_a_value_like_others() -> None:
    try:
        raise ValueError("what")
    except ValueError as error:
        one = record("failed")
        one.exc_info = (ValueError, error, error.__traceback__)
    line = KeyValueFormatter("n1").format(one)
    assert " event=failed traceback=" in line
    assert "ValueError: what" in line
    assert len(line.splitlines()) == 1


def test_the_plain_format_escapes_control_characters_unambiguously() -> None:
    line = PlainFormatter().format(record("1000 ms: %s", "SELECT '\\n'\r\nFROM t\x1b[2J\x9b\u2028"))
    assert line.endswith(r" INFO duckraft.x: 1000 ms: SELECT '\\n'\r\nFROM t\x1b[2J\x9b\u2028")
    assert line.isprintable()


def test_warnings_and_thread_failures_use_the_log_format(
    capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail() -> None:
        raise ValueError("two\nlines")

    monkeypatch.setattr(threading, "excepthook", threading.excepthook)
    handlers, level = logging.root.handlers[:], logging.root.level
    try:
        with warnings.catch_warnings():
            log_to_standard_error(PlainFormatter())
            warnings.simplefilter("always")
            warnings.warn("old\nways", stacklevel=1)
            thread = threading.Thread(target=fail, name="worker")
            thread.start()
            thread.join()
            logging.captureWarnings(False)
    finally:
        logging.root.handlers[:] = handlers
        logging.root.setLevel(level)
    first, second = capfd.readouterr().err.splitlines()
    assert " WARNING py.warnings: " in first
    assert r"old\nways" in first
    assert r" ERROR duckraft.threads: thread worker failed\nTraceback " in second
    assert second.endswith(r"ValueError: two\nlines")
