"""The saved report has the parameters from which an omitted statement can be redone."""

from __future__ import annotations

import json
import math
from datetime import date

from duckraft.engine.backup.salvage import report


def test_values_that_json_lacks_are_saved_as_text(tmp_path):
    parameters = [1.5, b"\xff\0", [math.nan, -math.inf], {date(2026, 1, 31): None}]
    statement = report.LoggedStatement(0, "INSERT", "main.t", "", parameters, None)
    record = report.AffectedRecord("", 1, "", report.Outcome.OMITTED, "", (statement,))
    report.SalvageReport((record,), ()).save(tmp_path)
    saved = json.loads((tmp_path / report.REPORT_NAME).read_text())["records"][0]["statements"][0]
    assert saved["parameters"] == [1.5, r"\xFF\x00", ["nan", "-inf"], {"2026-01-31": None}]
