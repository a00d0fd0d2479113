"""What PostgreSQL's tools write, at a node that is not the primary."""

from __future__ import annotations

from pathlib import Path

import psycopg
import pytest

from .processes import Cluster


def test_identities_work_and_databases_are_refused(tmp_path: Path) -> None:
    with Cluster(tmp_path) as cluster:
        primary = cluster.primary()
        other = next(one for one in cluster.nodes.values() if one is not primary)
        host, _, port = other.place.postgres.rpartition(":")
        with psycopg.connect(host=host, port=port, user="ada", dbname="duckraft", autocommit=True) as client:
            client.execute(
                "CREATE TABLE t (id INT GENERATED ALWAYS AS IDENTITY PRIMARY KEY, k SERIAL, n INT)"
            )
            client.execute("SELECT setval(pg_get_serial_sequence('t', 'id'), 50)")
            with pytest.raises(psycopg.errors.GeneratedAlways):
                client.execute("INSERT INTO t (id) VALUES (1)")
            with pytest.raises(psycopg.errors.UndefinedObject):
                client.execute("ALTER TABLE t DROP COLUMN n, ADD COLUMN x NOSUCHTYPE")
            client.execute("ALTER TABLE t DROP COLUMN k")
            assert client.execute("INSERT INTO t (n) VALUES (7) RETURNING *").fetchall() == [(51, 7)]
            assert client.execute("SELECT sequencename FROM pg_sequences").fetchall() == [("t_id_seq",)]
            with pytest.raises(psycopg.errors.FeatureNotSupported, match="in a cluster"):
                client.execute("CREATE DATABASE other")
