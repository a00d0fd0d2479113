"""The protocol state decides whether a message is accepted, skipped or fatal."""

from __future__ import annotations

import os
import re
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as some

from duckraft.engine.errors import DataError, Error, OperationalError
from duckraft.proxy.postgres import messages as m
from duckraft.proxy.postgres.states import ACCEPTED, SKIPPED, Cause, Event, ProtocolStateMachine, State
from tests.docs.test_manual import REWRITE
from tests.proxy.postgres import frames

PAGE = Path(__file__).parents[3] / "docs" / "specifications" / "postgresql-messages.md"

ONE_OF_EACH: list[m.Message] = [
    m.SslRequest(),
    m.GssRequest(),
    m.CancelRequest(1, b"key"),
    m.StartupMessage(3, 0, {}),
    m.PasswordMessage(b""),
    m.Query(""),
    m.Parse("", "", ()),
    m.Bind("", "", (), (), ()),
    m.Describe("S", ""),
    m.Execute("", 0),
    m.Close("S", ""),
    m.FunctionCall(1),
    m.CopyData(b""),
    m.CopyFail(""),
    m.CopyDone(),
    m.Flush(),
    m.Sync(),
    m.Terminate(),
]
PARSE, BIND, EXECUTE, SYNC, QUERY = (
    ONE_OF_EACH[6],
    ONE_OF_EACH[7],
    ONE_OF_EACH[9],
    ONE_OF_EACH[16],
    ONE_OF_EACH[5],
)
COPY_DATA = m.CopyData(b"1\n")


def logged_in() -> ProtocolStateMachine:
    """Return a conversation that is ready for queries."""
    conversation = ProtocolStateMachine()
    (message,) = conversation.receive(frames.startup())
    assert conversation.take(message)
    conversation.started()
    return conversation


def taken(conversation: ProtocolStateMachine, *messages: m.Message) -> list[bool]:
    return [conversation.take(message) for message in messages]


def diagram() -> str:
    """Render the state table as a diagram."""
    lines = ["stateDiagram-v2", f"    [*] --> {State.START.name}"]
    for state, moves in ACCEPTED.items():
        ways: dict[State, list[str]] = {}
        for cause, following in moves.items():
            ways.setdefault(following, []).append(label(cause))
        for following, labels in ways.items():
            lines.append(f"    {state.name} --> {following.name}: {', '.join(labels)}")
        if skipped := SKIPPED.get(state):
            lines.append(
                f"    note right of {state.name}: passes over {', '.join(sorted(map(label, skipped)))}"
            )
    return "\n".join([*lines, f"    {State.CLOSED.name} --> [*]"])


def label(cause: Cause) -> str:
    return f"({cause.value})" if isinstance(cause, Event) else cause.__name__


def test_the_documented_diagram_matches_the_state_table() -> None:
    page = PAGE.read_text()
    shown = re.sub(r"(?<=```mermaid\n).*?(?=\n```)", lambda _: diagram(), page, count=1, flags=re.DOTALL)
    if os.environ.get(REWRITE):
        PAGE.write_text(shown)
    assert PAGE.read_text() == shown


def test_the_rest_of_a_series_is_skipped_after_an_error() -> None:
    conversation = logged_in()
    assert taken(conversation, PARSE, BIND) == [True, True]
    conversation.failed()
    assert taken(conversation, EXECUTE, m.Flush(), PARSE, QUERY, COPY_DATA) == [False] * 5
    assert conversation.state is State.SKIPPING
    assert taken(conversation, SYNC, PARSE) == [True, True]


def test_an_error_in_a_simple_query_or_sync_skips_nothing() -> None:
    conversation = logged_in()
    for message in (QUERY, SYNC):
        assert conversation.take(message)
        conversation.failed()
        assert conversation.state is State.READY
    assert conversation.take(PARSE)


def test_a_malformed_message_is_sequenced_by_its_type() -> None:
    conversation = logged_in()
    bad_bind = m.Malformed(DataError("bad"), m.Bind)
    assert taken(conversation, PARSE, bad_bind) == [True, True]
    conversation.failed()
    assert taken(conversation, bad_bind, SYNC) == [False, True]
    assert conversation.take(m.Malformed(DataError("bad"), m.Query))
    assert conversation.state is State.READY


def test_broken_framing_ends_the_connection_in_any_state() -> None:
    conversation = logged_in()
    conversation.take(PARSE)
    conversation.failed()
    with pytest.raises(DataError, match="broken"):
        conversation.take(m.Malformed(DataError("broken"), None))
    assert conversation.state is State.CLOSED


def test_simple_query_copy_accepts_data_and_returns_to_ready() -> None:
    conversation = logged_in()
    conversation.take(QUERY)
    conversation.copy_in()
    assert taken(conversation, COPY_DATA, m.Sync(), m.Flush(), m.CopyDone()) == [True, False, False, True]
    conversation.copied()
    assert conversation.state is State.READY


def test_data_after_a_failed_copy_is_skipped() -> None:
    conversation = logged_in()
    conversation.take(QUERY)
    conversation.copy_in()
    conversation.take(COPY_DATA)
    conversation.copied()
    conversation.failed()
    assert taken(conversation, COPY_DATA, m.CopyDone(), QUERY) == [False, False, True]


def test_a_failed_extended_query_copy_skips_to_the_next_sync() -> None:
    conversation = logged_in()
    taken(conversation, PARSE, BIND, EXECUTE)
    conversation.copy_in()
    assert taken(conversation, SYNC, COPY_DATA, m.CopyFail("no")) == [False, True, True]
    conversation.copied()
    conversation.failed()
    assert taken(conversation, EXECUTE, SYNC) == [False, True]


@pytest.mark.parametrize(
    ("state", "message"),
    [
        (State.AUTHENTICATING, QUERY),
        (State.AUTHENTICATING, m.StartupMessage(3, 0, {})),
        (State.READY, m.PasswordMessage(b"")),
        (State.COPY_IN, QUERY),
        (State.EXTENDED_COPY_IN, PARSE),
        (State.SKIPPING, m.PasswordMessage(b"")),
        (State.CLOSED, SYNC),
    ],
)
def test_an_unexpected_message_ends_the_connection(state: State, message: m.Message) -> None:
    conversation = ProtocolStateMachine()
    conversation.state = state
    with pytest.raises(OperationalError, match=state.value) as caught:
        conversation.take(message)
    assert caught.value.sqlstate == "08P01"
    assert conversation.state is State.CLOSED


@pytest.mark.slow
@given(course=some.lists(some.sampled_from([*ONE_OF_EACH, *Event]), max_size=40))
def test_any_sequence_of_messages_and_events_stays_in_the_state_table(
    course: list[m.Message | Event],
) -> None:
    conversation = ProtocolStateMachine()
    for step in course:
        before = conversation.state
        if isinstance(step, Event):
            conversation.state = ACCEPTED[before].get(step, before)
            continue
        try:
            acted = conversation.take(step)
        except Error:
            assert conversation.state is State.CLOSED
            return
        expected = ACCEPTED[before][type(step)] if acted else before
        assert conversation.state is expected
        assert acted == (type(step) not in SKIPPED.get(before, ()))


def test_no_message_is_both_accepted_and_skipped() -> None:
    assert all(not SKIPPED[state] & set(ACCEPTED[state]) for state in SKIPPED)


def test_every_state_but_the_last_can_be_left() -> None:
    assert [state for state in State if not ACCEPTED[state]] == [State.CLOSED]


@pytest.mark.parametrize(
    ("minor", "options", "answer", "key_bytes"),
    [
        (0, {}, b"", 4),
        (2, {}, b"", 32),
        (1, {}, b"v\0\0\0\x0c\0\x03\0\0\0\0\0\0", 4),
        (9999, {}, b"v\0\0\0\x0c\0\x03\0\x02\0\0\0\0", 32),
        (0, {"_pq_.a": "1"}, b"v\0\0\0\x13\0\x03\0\0\0\0\0\x01_pq_.a\0", 4),
    ],
)
def test_version_and_options_are_negotiated(
    minor: int, options: dict[str, str], answer: bytes, key_bytes: int
) -> None:
    conversation = ProtocolStateMachine()
    assert conversation.negotiate(m.StartupMessage(3, minor, {"user": "ada", **options})) == answer
    assert conversation.cancel_key_bytes == key_bytes


def test_longer_messages_may_come_after_the_log_in() -> None:
    long_query = frames.query("x" * 100_000)
    assert logged_in().receive(long_query) == [m.Query("x" * 100_000)]
    conversation = ProtocolStateMachine()
    conversation.receive(frames.startup())
    (bad,) = conversation.receive(long_query)
    assert isinstance(bad, m.Malformed)
