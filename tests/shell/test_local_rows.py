"""Local files are read by the client for a database that cannot access them."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.types import Column
from duckraft.shell.local_rows import LocalFile


def test_strings_are_batched_by_character_count(tmp_path: Path) -> None:
    file = tmp_path / "in.csv"
    file.write_text("1\n2\n" + "3" * 30 + "\n4\n")
    batches = list(LocalFile(str(file), "(HEADER false)").texts([Column("a", "VARCHAR")], 12))
    assert batches == [['["1"]', '["2"]'], [f'["{"3" * 30}"]'], ['["4"]']]


@pytest.mark.slow
def test_a_guessed_date_format_gives_a_notice(tmp_path: Path) -> None:
    file = tmp_path / "in.csv"
    file.write_text("day\n03/04/2026\n", encoding="utf-16")
    local = LocalFile(str(file), "(ENCODING 'utf-16')")
    assert [str(row[0]) for rows in local.rows([Column("day", "DATE")], 10) for row in rows] == ["2026-04-03"]
    assert len(local.notices) == 1
