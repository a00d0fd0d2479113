"""The report checks results against goals, continues after a failure, and rewrites only the measured rows."""

from __future__ import annotations

from pathlib import Path

import click
import pytest

from .report import page, run
from .report.rows import ROWS, Measurement


@pytest.mark.parametrize(
    ("name", "now", "before", "expected"),
    [
        ("cluster", Measurement(0.9, "", worst=1.3), None, "reached"),
        ("cluster", Measurement(0.9, "", worst=1.4), None, "missed"),
        ("load", Measurement(1.5, ""), Measurement(1.3, ""), "missed, worse"),
        ("route", Measurement(25.5, ""), Measurement(25, ""), ""),
        ("route", Measurement(30, ""), Measurement(25, ""), "worse"),
    ],
)
def test_the_verdict_on_a_benchmark_result(
    name: str, now: Measurement, before: Measurement | None, expected: str
) -> None:
    assert run.verdict(ROWS[name], now, before) == expected


def test_a_new_result_replaces_the_previous_row(tmp_path: Path) -> None:
    file = tmp_path / "performance.md"
    file.write_text((run.ROOT / "docs" / "performance.md").read_text())
    for name in reversed(ROWS):
        page.write(file, ROWS[name], Measurement(1, f"old {name}"))
    old = file.read_text()
    assert sorted(ROWS, key=lambda name: old.index(f"| old {name} |")) == list(ROWS)
    page.write(file, ROWS["load"], Measurement(2, "new"))
    assert file.read_text() == old.replace("old load", "new")


@pytest.mark.slow
def test_a_failure_on_the_earlier_revision_does_not_stop_the_report(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    package = tmp_path / "tests" / "_importroot" / "duckraft"
    package.mkdir(parents=True)
    (package / "__init__.py").write_text("raise ImportError('the old one')")
    measure = run.measure
    monkeypatch.setattr(run, "check_out", lambda *_: tmp_path)
    monkeypatch.setattr(
        run,
        "measure",
        lambda name, product, **how: (
            Measurement(1, "fine") if product == run.ROOT else measure(name, product, **how)
        ),
    )
    assert not run.run(["route", "point"], "old", write=False, verbose=False)
    printed = capsys.readouterr()
    assert printed.out.count("| failed | fine |") == printed.err.count("ImportError: the old one") == 2


def test_an_unknown_revision_is_refused(tmp_path: Path) -> None:
    with pytest.raises(click.ClickException, match="git has no product at no-such-revision"):
        run.check_out("no-such-revision", tmp_path)
