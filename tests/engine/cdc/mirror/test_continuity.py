"""A publisher whose history diverges from the mirror's stops the subscription until a refresh."""

from __future__ import annotations

import shutil
import subprocess

import pytest

from duckraft.engine.cdc.mirror.connection import Connection
from duckraft.engine.errors import NotSupportedError

from .publisher import BOTH_VERSIONS

pytestmark = [pytest.mark.slow, pytest.mark.timed, pytest.mark.sql("embedded"), BOTH_VERSIONS]


@pytest.mark.parametrize("more_rows", [0, 50_000], ids=["shorter WAL", "longer WAL"])
def test_a_restored_publisher(mirror, postgresql, more_rows):
    mirror.subscribe("CREATE TABLE t (id int PRIMARY KEY)", "TABLE t")
    mirror.wait()
    postgresql.stop("fast")
    subprocess.run(["cp", "-a", postgresql.data, image := postgresql.data.with_name("image")], check=True)
    postgresql.start()
    mirror.publisher.run("INSERT INTO t SELECT generate_series(1, 5000)")
    mirror.wait()
    mirror.subscriptions.disable("s")
    postgresql.stop()
    shutil.rmtree(postgresql.data)
    image.rename(postgresql.data)
    postgresql.start()
    mirror.publisher.run(
        f"CREATE TABLE other AS SELECT generate_series(1, {more_rows}); INSERT INTO t VALUES (0)"
    )
    mirror.subscriptions.enable("s")
    assert "restored to an earlier state" in mirror.stopped().error
    assert mirror.rows("SELECT count(*) FROM t") == [(5000,)]
    mirror.subscriptions.refresh("s")
    mirror.check("t")


def test_a_two_phase_slot_is_refused(mirror):
    mirror.publisher.run("SELECT pg_create_logical_replication_slot('mine', 'pgoutput', false, true)")
    with pytest.raises(NotSupportedError, match="two-phase"):
        mirror.subscribe(options="WITH (create_slot = false, slot_name = 'mine')")


def test_the_features_of_later_versions(mirror):
    if mirror.publisher.run("SELECT current_setting('server_version_num')::int < 170000") == [(True,)]:
        with pytest.raises(NotSupportedError, match="17 or later"):
            mirror.subscribe(options="WITH (failover = true)")
        return
    mirror.subscribe(options="WITH (failover = true)")
    assert mirror.publisher.run("SELECT failover FROM pg_replication_slots") == [(True,)]
    connection = Connection(f"{mirror.publisher.address} options='-c transaction_timeout=1h'", lambda: None)
    assert connection.query("SHOW transaction_timeout") == [["0"]]
    connection.close()
