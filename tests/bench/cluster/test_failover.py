"""A short run of the failover benchmark loses no acknowledged write."""

import pytest
from click.testing import CliRunner

from tests.bench.__main__ import main


@pytest.mark.slow
def test_nothing_acknowledged_is_lost_when_the_primary_is_killed():
    result = CliRunner().invoke(main, ["failover", "--rounds=2", "--clients=1"], catch_exceptions=False)
    assert result.exit_code == 0, result.output
    assert "write downtime" in result.output
