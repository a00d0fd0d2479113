"""A short run of the read benchmark has no client errors."""

from __future__ import annotations

import pytest

from . import reads


@pytest.mark.slow
@pytest.mark.parametrize(("rounds", "kills"), [(3, False), (1, True)])
def test_clients_that_only_read_get_no_error_when_the_primary_changes(
    capsys: pytest.CaptureFixture[str], rounds: int, kills: bool
) -> None:
    assert reads.run(rounds, kills=kills), capsys.readouterr().out
