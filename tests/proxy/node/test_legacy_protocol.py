"""Requests are spelled as release 4ef8a8df spells them, and that of a client never becomes a coordinator's."""

import pytest

from duckraft.engine.errors import ProgrammingError, Reason, SerializationError
from duckraft.engine.node_requests import Call, Execute, Handover, HasWaiters, Hint
from duckraft.proxy.node.legacy_protocol import add_reason, request_of, statement_of

LOCKED = "DELETE /* rows locked */ FROM t"


@pytest.mark.parametrize(
    ("typed", "sql", "parameters"),
    [
        (Execute("SELECT $1", [1]), "SELECT $1", [1]),
        (Execute("DELETE FROM t", None, Hint.ROWS_LOCKED), LOCKED, None),
        (
            Execute("SELECT 1", None, Hint.PLANNED | Hint.BOUND | Hint.PLAIN_TYPES),
            "SELECT /* planned */ /* bound */ /* plain types */ 1",
            None,
        ),
        (
            Execute("CREATE x", None, Hint.MOVED_ROWS | Hint.BROADCAST),
            "CREATE /* moved rows */ x /* broadcast */",
            None,
        ),
        (Call(b"x"), "CALL duckraft_participant(?)", [b"x"]),
        (Handover(b"x"), "CALL duckraft_handover(?)", [b"x"]),
        (HasWaiters(), "CALL duckraft_has_waiters()", None),
    ],
)
def test_a_request_is_translated_in_both_directions(typed, sql, parameters):
    assert statement_of(typed) == (sql, parameters)
    assert request_of(sql, parameters, is_from_coordinator=True) == typed


def test_client_sql_cannot_become_a_coordinator_request():
    assert request_of(LOCKED, None, is_from_coordinator=False) == Execute(LOCKED)
    assert not request_of(*statement_of(Execute(LOCKED)), is_from_coordinator=True).hints
    with pytest.raises(ProgrammingError, match="only nodes"):
        statement_of(Execute(Handover.sql, [b"x"]))


def test_an_error_gets_its_reason_from_its_text():
    add_reason(
        error := SerializationError("definitions have changed", detail="The version of the catalog is 7")
    )
    assert (error.reason_code, error.catalog_version) == (Reason.CATALOG_CHANGED, 7)
