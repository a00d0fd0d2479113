"""The round-trip runner distinguishes unchanged, rejected and altered values."""

from __future__ import annotations

import pytest

from duckraft.engine.errors import DataError

from .data_types import BY_NAME
from .paths import Refusal, Transfer, by_copy
from .runner import round_trip


@pytest.mark.slow
def test_values_are_equal_refused_or_wrong() -> None:
    def careless(journey: Transfer) -> None:
        by_copy("FORMAT csv", "FORMAT csv")(journey)
        with journey.target.session() as session:
            if session.execute("SELECT bool_or(v = 7) FROM t").fetchall() == [(True,)]:
                raise DataError("no sevens", sqlstate="22003")
        journey.arrive("UPDATE t SET v = -v WHERE v > 8")

    outcome = round_trip(BY_NAME["INTEGER"], ["1", "NULL", "7", "9", "8"], careless)
    assert (outcome.equal, dict(outcome.refused), outcome.wrong) == (3, {"22003": 1}, [("9", "9", "-9")])
    assert str(round_trip(BY_NAME["INTEGER"], ["1", "7"], careless)) == "refused 22003 (1)"


def test_a_transfer_method_can_report_its_rejected_rows() -> None:
    def choosy(journey: Transfer) -> None:
        by_copy("FORMAT parquet", "FORMAT parquet")(journey)
        journey.arrive("DELETE FROM t WHERE v > 8")
        journey.refused[1] = Refusal("driver", "no nines")

    outcome = round_trip(BY_NAME["INTEGER"], ["1", "9", "10"], choosy)
    assert (outcome.equal, dict(outcome.refused), outcome.wrong) == (
        1,
        {"driver": 1},
        [("10", "10", "no row")],
    )
