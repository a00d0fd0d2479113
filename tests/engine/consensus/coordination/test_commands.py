"""Commands and results round-trip through their binary encoding."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from duckraft.engine.consensus.coordination.commands import (
    FORMAT,
    Action,
    Commit,
    Grant,
    KeepAlive,
    Number,
    OpenSession,
    Refused,
    Result,
    Retry,
    Revoke,
    Tick,
    decode_command,
    decode_result,
    encode_command,
    encode_result,
    expect_result,
)
from duckraft.engine.consensus.coordination.store import (
    Aspect,
    Compare,
    Delete,
    Get,
    KeyValue,
    Operation,
    Outcome,
    Put,
    Relation,
    Response,
    Transaction,
)
from duckraft.engine.errors import InternalError, LeaseExpiredError

numbers = st.integers(0, 2**63 - 1)
data = st.binary(max_size=20)
relations = st.sampled_from(Relation)
compares = st.builds(Compare, data, st.just(Aspect.VALUE), relations, data) | st.builds(
    Compare, data, st.sampled_from([Aspect.MOD_REVISION, Aspect.VERSION]), relations, numbers
)
operations: st.SearchStrategy[Operation] = st.one_of(
    st.builds(Put, data, data, numbers),
    st.builds(Delete, data, st.booleans()),
    st.builds(Get, data, st.booleans()),
)
branches = st.lists(operations, max_size=3).map(tuple)
actions: st.SearchStrategy[Action] = st.one_of(
    st.builds(Commit, st.builds(Transaction, st.lists(compares, max_size=3).map(tuple), branches, branches)),
    st.builds(Grant, numbers),
    st.builds(KeepAlive, numbers),
    st.builds(Revoke, numbers),
    st.builds(Tick, numbers, numbers, numbers),
    st.builds(OpenSession),
)
retries = st.none() | st.builds(Retry, numbers, numbers, numbers)
entries = st.builds(KeyValue, data, data, numbers, numbers, numbers, numbers)
responses = st.builds(Response, st.lists(entries, max_size=3).map(tuple), numbers)
results: st.SearchStrategy[Result] = st.one_of(
    st.builds(Outcome, st.booleans(), numbers, st.lists(responses, max_size=3).map(tuple)),
    st.builds(Number, numbers),
    st.builds(Refused, numbers, numbers),
)


@pytest.mark.slow
@given(actions, retries)
def test_a_command_round_trips(action: Action, retry: Retry | None) -> None:
    assert decode_command(encode_command(action, retry)) == (action, retry)


@pytest.mark.slow
@given(results)
def test_a_result_round_trips(result: Result) -> None:
    assert decode_result(encode_result(result)) == result


@pytest.mark.parametrize(
    "command",
    [
        b"",
        b"\xff",
        b"[]",
        b"7",
        encode_command(OpenSession()).replace(b"%d" % FORMAT, b"%d" % (FORMAT + 1), 1),
        b'[1,null,["unknown",1]]',
        b'[1,null,["grant"]]',
        b'[1,null,["commit",[],[["put","k"]],[]]]',
        b'[1,null,["commit",[["k","size","=",1]],[],[]]]',
        b'[1,[1],["open-session"]]',
    ],
)
def test_a_command_that_is_not_understood_stops_the_replica(command: bytes) -> None:
    with pytest.raises(InternalError, match="cannot be read"):
        decode_command(command)


@pytest.mark.parametrize("result", [b'["other"]', b"7", b'["number"]'])
def test_a_result_that_is_not_understood_is_an_error(result: bytes) -> None:
    with pytest.raises(InternalError, match="cannot be read"):
        decode_result(result)


def test_a_result_must_have_the_expected_type() -> None:
    assert expect_result(Number(7), Number) == Number(7)
    with pytest.raises(LeaseExpiredError, match="lease 3"):
        expect_result(Refused(lease=3), Number)
    with pytest.raises(InternalError):
        expect_result(Number(7), Outcome)
