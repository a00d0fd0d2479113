"""A retried command is not executed twice."""

from __future__ import annotations

import pytest

from duckraft.engine.consensus.coordination import sessions
from duckraft.engine.consensus.coordination.commands import Refused, Retry, encode_result
from duckraft.engine.consensus.coordination.sessions import Sessions


class CountingCommand:
    """This command counts its executions, and returns the count."""

    def __init__(self) -> None:
        self.count = 0

    def __call__(self) -> bytes:
        self.count += 1
        return b"%d" % self.count


def test_a_retry_gets_the_original_result() -> None:
    table, do = Sessions(), CountingCommand()
    session = table.open()
    assert [table.once(Retry(session, number, 0), do) for number in (0, 1, 0, 1, 2)] == [
        b"1",
        b"2",
        b"1",
        b"2",
        b"3",
    ]


def test_sessions_do_not_share_their_numbers() -> None:
    table, do = Sessions(), CountingCommand()
    first, second = table.open(), table.open()
    assert table.once(Retry(first, 0, 0), do) == b"1"
    assert table.once(Retry(second, 0, 0), do) == b"2"


def test_a_straggler_is_refused() -> None:
    table, do = Sessions(), CountingCommand()
    session = table.open()
    table.once(Retry(session, 0, 0), do)
    table.once(Retry(session, 1, 1), do)
    assert table.once(Retry(session, 0, 0), do) == encode_result(Refused(session=session))
    assert do.count == 2


def test_the_least_recently_used_session_is_evicted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sessions, "SESSIONS_MAX", 2)
    table, do = Sessions(), CountingCommand()
    first, second = table.open(), table.open()
    table.once(Retry(first, 0, 0), do)
    table.open()
    assert table.once(Retry(first, 0, 0), do) == b"1"
    assert table.once(Retry(second, 0, 0), do) == encode_result(Refused(session=second))
    assert table.once(Retry(999, 0, 0), do) == encode_result(Refused(session=999))
    assert do.count == 1


def test_session_state_survives_a_snapshot() -> None:
    table, do = Sessions(), CountingCommand()
    session = table.open()
    table.once(Retry(session, 4, 3), do)
    again = Sessions.from_fields(table.fields())
    assert again.fields() == table.fields()
    assert again.once(Retry(session, 4, 3), do) == b"1"
    assert again.once(Retry(session, 2, 0), do) == encode_result(Refused(session=session))
    assert again.open() != session
