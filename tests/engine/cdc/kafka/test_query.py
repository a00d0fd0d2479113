"""A source's query lends its privileges to no other role, and is known by the fields that it only passes on."""

import pytest

from duckraft.engine.cdc.kafka.query import SourceQuery
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client


@pytest.mark.parametrize(
    ("query", "computes"),
    [
        ("SELECT value.id, value->>'body' AS b FROM messages WHERE value.kind = 1", False),
        ("SELECT value.id FROM messages", False),
        ("SELECT value.id, coalesce(1, value.body, 2) AS b FROM messages", True),
        ("SELECT value.body AS b FROM messages WHERE b <> ''", True),
        ("SELECT value.body FROM messages WHERE (value->>'$.body') <> ''", True),
        ("SELECT value AS whole FROM messages", True),
        ("SELECT value->>key AS chosen FROM messages", True),
        ("SELECT * FROM messages", True),
        ("FROM messages SELECT value.body", True),
    ],
)
def test_a_field_that_is_not_only_passed_on_may_affect_the_result(query, computes):
    assert SourceQuery(query).computes_with("body") is computes


@pytest.fixture
def ada(feed, database):
    feed.ask(
        "CREATE USER root SUPERUSER PASSWORD 'p'",
        "CREATE USER ada PASSWORD 'p'",
        "GRANT DEFINE ON SYSTEM TO ada",
        "CREATE TABLE pay AS SELECT 'shown' AS v",
        "GRANT SELECT ON pay TO ada",
    )
    with database.session(Client("ada", "lines")) as session:
        yield session


@pytest.mark.slow
@pytest.mark.parametrize(
    ("definition", "use"),
    [("VIEW label AS FROM pay", "(FROM label)"), ("MACRO label() AS (FROM pay)", "label()")],
)
def test_a_view_or_macro_has_the_privileges_of_its_owner(feed, ada, definition, use):
    ada.execute(f"CREATE {definition}")
    feed.topic.send('{"id": 1}')
    feed.create("id INT, v TEXT", f"FORMAT JSON AS SELECT value.id, {use} AS v FROM messages")
    feed.wait_for(1)
    feed.ask("REVOKE SELECT ON pay FROM ada")
    feed.topic.send('{"id": 2}')
    feed.wait_for_status(state="retrying")
    assert feed.ask("SELECT error FROM duckraft.sources")[0][0].startswith("permission denied for table")
    assert feed.rows_at(1) == [(1, "shown")]
    feed.ask("GRANT SELECT ON pay TO ada")
    assert feed.rows_at(2) == [(1, "shown"), (2, "shown")]


def test_a_view_cannot_show_a_source_the_rows_that_policies_hide_from_its_owner(feed, ada):
    ada.execute("CREATE VIEW label AS FROM pay")
    feed.ask("ALTER TABLE pay ENABLE ROW LEVEL SECURITY")
    with pytest.raises(Error, match="may see only some rows"):
        feed.create("id INT, v TEXT", "FORMAT JSON AS SELECT value.id, (FROM label) AS v FROM messages")
