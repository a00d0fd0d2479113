"""An index without a name gets PostgreSQL's."""

from __future__ import annotations

from .client import Client


def test_it_is_called_by_its_table_and_columns(client: Client) -> None:
    client.run("CREATE TABLE a (id INT, n TEXT)")
    for sql in ("INDEX ON a (id, n)", "INDEX ON public.a (id, n)", "UNIQUE INDEX ON a (n) WHERE id > 0"):
        assert client.tag(f"CREATE {sql}") == "CREATE INDEX"
    assert client.rows("SELECT indexname, split_part(indexdef, 'btree ', 2) FROM pg_indexes ORDER BY 1") == [
        ("a_id_n_idx", "(id, n)"),
        ("a_id_n_idx1", "(id, n)"),
        ("a_n_idx", "(n) WHERE (id > 0)"),
    ]
