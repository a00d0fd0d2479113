"""Statements from PostgreSQL tools work on a node that is not the primary."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import psycopg
import pytest
from psycopg.types.json import Jsonb

from .processes import Cluster


def test_identities_and_ddl_work_and_databases_are_refused(tmp_path: Path) -> None:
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
            _check_ddl_from_another_node(client, primary.place.postgres)
            with pytest.raises(psycopg.errors.FeatureNotSupported, match="in a cluster"):
                client.execute("CREATE DATABASE other")


def _check_ddl_from_another_node(client: psycopg.Connection, address: str) -> None:
    """The client's prepared INSERT follows each change at once, although its node applies them asynchronously."""
    client.execute("CREATE TYPE mood AS ENUM ('sad')")
    client.execute("CREATE TABLE u (id SERIAL PRIMARY KEY, w VARCHAR(9), m mood DEFAULT 'sad', j JSONB)")
    insert = partial(
        client.execute, "INSERT INTO u (w, j) VALUES (%s, %s)", ("abc", Jsonb([1])), prepare=True
    )
    insert()
    host, _, port = address.rpartition(":")
    with psycopg.connect(host=host, port=port, user="ada", dbname="duckraft", autocommit=True) as other:
        for _ in range(3):
            other.execute("DELETE FROM u; ALTER TABLE u ALTER w TYPE VARCHAR(2)")
            with pytest.raises(psycopg.errors.StringDataRightTruncation):
                insert()
            other.execute("ALTER TABLE u ALTER w TYPE VARCHAR(3)")
            insert()
        other.execute("SELECT nextval('u_id_seq')")
    assert client.execute("SELECT id = lastval() FROM u").fetchall() == [(True,)]
    with client.transaction():
        client.execute("ALTER TYPE mood ADD VALUE 'ok' BEFORE 'sad'")
        client.execute("ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'")
    client.execute("ALTER TYPE mood RENAME TO temper")
    client.execute("INSERT INTO u (m) VALUES ('ok'::temper), (DEFAULT)")
    assert client.execute("SELECT m FROM u ORDER BY m").fetchall() == [("ok",), ("blue",), ("blue",)]
