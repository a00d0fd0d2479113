"""A batch of partial, late and deleting messages has the effect of its messages one by one."""

import json
import random

import pytest

pytestmark = pytest.mark.sql("embedded", "distributed")

_COLUMNS = "id INT PRIMARY KEY, version INT, a INT DEFAULT 7, b TEXT"
_UPSERT = "FORMAT JSON ENVELOPE UPSERT"
_FILTER = " AS SELECT value.id, value.version, value.a, value.b FROM messages WHERE value.gone IS NULL"


def _apply(rows, id_, fields, *, is_partial, is_versioned):
    if fields is not None and is_versioned and fields["version"] < rows.get(id_, fields)["version"]:
        return
    if fields is None or "gone" in fields:
        rows.pop(id_, None)
    else:
        rows[id_] = (
            {"id": id_, "version": None, "a": 7, "b": None}
            | (rows.get(id_, {}) if is_partial else {})
            | fields
        )


@pytest.mark.slow_except(2)
@pytest.mark.parametrize(
    ("is_partial", "is_versioned", "query"),
    [(True, True, ""), (False, True, _FILTER), (True, False, ""), (False, True, ""), (False, False, _FILTER)],
    ids=["both", "versions and a filter", "partial", "versions", "filter"],
)
def test_batches_equal_a_model(feed, is_partial, is_versioned, query):
    options = ", on_conflict = 'update'" * is_partial + ", version_column = 'Version'" * is_versioned
    feed.create(_COLUMNS, _UPSERT + query, options)
    rng, rows = random.Random(1), {}
    for count in (600, 1200, 1800):
        messages = []
        for id_ in rng.choices(range(150), k=600):
            optional = {"a": rng.choice([None, rng.getrandbits(9)]), "b": str(rng.random())}
            fields = {
                "version": rng.randrange(12),
                **dict(rng.sample(list(optional.items()), rng.randrange(3))),
            }
            fields = (
                None
                if rng.random() < 0.05
                else fields | ({"gone": 1} if query and rng.random() < 0.3 else {})
            )
            messages.append((str(id_), fields and json.dumps({"id": id_} | fields)))
            _apply(rows, id_, fields, is_partial=is_partial, is_versioned=is_versioned)
        feed.topic.send(*messages)
        assert feed.rows_at(count) == [tuple(rows[id_].values()) for id_ in sorted(rows)]
    assert feed.rejects() == {}


@pytest.mark.slow
def test_a_partial_message_needs_a_version_and_for_a_new_row_all_required_columns(feed):
    feed.topic.send(
        '{"id": 1, "version": 1, "name": "a"}',
        '{"id": 1, "version": 2, "n": 5}',
        '{"id": 2, "version": 1, "n": 5}',
        '{"id": 1, "n": 6}',
        '{"id": 1, "version": 9, "n": -1}',
        '{"id": 1, "version": 9, "name": null}',
        '{"id": 1, "version": 3}',
    )
    feed.create(
        "id INT PRIMARY KEY, version INT, name TEXT NOT NULL, n INT CHECK (n > 0)",
        _UPSERT,
        ", on_conflict = 'update', version_column = 'version'",
    )
    assert feed.rows_at(7) == [(1, 3, "a", 5)]
    assert feed.rejects() == {2: "23502", 3: "23502", 4: "23514", 5: "23502"}
