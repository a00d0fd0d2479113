"""A retry ends with a result, a final error, its time limit or a cancel."""

from unittest.mock import Mock

import pytest

from duckraft.engine.errors import DataError, QueryCanceledError, SerializationError
from duckraft.engine.interruption import Running
from duckraft.engine.retry import retried, until


def is_retryable(error):
    return error.retryable


def test_only_transient_errors_are_retried_and_only_in_time():
    conflict = SerializationError("conflict")
    assert retried(Mock(side_effect=[conflict, conflict, 7]), is_retryable, None, 0) == 7
    with pytest.raises(DataError):
        retried(Mock(side_effect=[conflict, DataError("wrong"), 7]), is_retryable, None, 0)
    with pytest.raises(SerializationError):
        retried(Mock(side_effect=[conflict, 7]), is_retryable, 0)


def test_a_zero_timeout_checks_the_condition_once():
    assert until(lambda: True, 0)
    assert not until(Mock(side_effect=[False, True]), 0)


def test_a_cancel_ends_the_wait():
    running = Running(lambda: None, None)
    running.enter()
    try:
        with pytest.raises(QueryCanceledError):
            until(running.cancel, None, 0)
    finally:
        running.end()
        running.leave()
