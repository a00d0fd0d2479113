"""The privilege fuzzer runs briefly. `python -m tests.faults.privileges` runs any number of statements."""

from __future__ import annotations

import pytest

from .runner import run, run_alone
from .statements import Series, Step, make_series


@pytest.mark.slow
def test_no_data_is_visible_without_a_grant() -> None:
    report = run(seed=3, numbers=range(1000), statements=1000)
    assert not report.findings, str(report)
    for outcome in ("succeeded", "refused", "failed otherwise"):
        assert report.outcomes[outcome] > report.statements / 10, str(report)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("guard", "secret", "statements"),
    [
        ("files", "zqfiletempcsv", ["FROM temp.csv"]),
        (
            "names",
            "zqsalaries",
            [
                "CREATE TEMP TABLE salaries (id INTEGER, v VARCHAR, n INTEGER)",
                "CREATE TEMP VIEW pub1 AS FROM salaries",
                "DROP TABLE salaries",
                "FROM v",
            ],
        ),
    ],
)
def test_a_disabled_security_check_is_detected(guard: str, secret: str, statements: list[str]) -> None:
    series = Series(0, 0, "reader", tuple(map(Step, statements)), is_granted=False)
    assert run_alone(series) is None
    shown = run_alone(series, [guard])
    assert shown is not None
    assert secret in shown.what


def test_a_series_depends_on_its_seed_and_number_alone() -> None:
    assert [make_series(1, number) for number in range(20)] == [
        make_series(1, number) for number in range(20)
    ]
    assert make_series(1, 7) != make_series(2, 7)
