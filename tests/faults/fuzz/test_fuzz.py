"""A few fuzz cases run with their own seed. `python -m tests.faults.fuzz` runs any number of them."""

from __future__ import annotations

from pathlib import Path

import pytest

from .cases import Dialect, make_case
from .dialects import DIALECTS
from .runner import run, server_process

each_dialect = pytest.mark.parametrize("dialect", DIALECTS.values(), ids=list(DIALECTS))


@pytest.mark.slow
@each_dialect
@pytest.mark.parametrize("guarded", [False, True], ids=["for everybody", "for users"])
def test_bad_input_does_not_affect_the_server_or_other_clients(
    dialect: Dialect, guarded: bool, tmp_path: Path
) -> None:
    with server_process(dialect.name, tmp_path, guarded=guarded) as server:
        report = run(dialect, seed=5, numbers=range(40), clients=8, server=server, patient=False)
    assert not report.findings, str(report)
    assert report.witnessed > 0


@each_dialect
def test_a_case_depends_on_its_seed_and_number_alone(dialect: Dialect) -> None:
    assert [make_case(dialect, 1, number) for number in range(20)] == [
        make_case(dialect, 1, number) for number in range(20)
    ]
    assert make_case(dialect, 1, 7) != make_case(dialect, 2, 7)
