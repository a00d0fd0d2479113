"""This runs JSON operators on generated documents with the fast path on and off, and compares the outcomes.

python -m tests.comparisons.differential.json_points --runs 50
"""

from __future__ import annotations

import json
import random
import re
from collections import Counter
from contextlib import contextmanager
from unittest.mock import patch

import click

from duckraft.engine.adapter.duck import typed_value
from duckraft.engine.database import Database
from duckraft.engine.dml.point import execution
from duckraft.engine.errors import Error
from duckraft.engine.types import quote_string

_KEYS = ["a"] * 8 + ["b"] * 4 + ["0", "é", "a b", "long", "a/b", "~", "", "-", "*", 'q"', "$x", "a.b", "🦆"]
_SCALARS = r'0 1 -7 1.0 1.50 0.001 true false null "a" "b" "1" "" "é" "\u00e9\n\/" "\ud83e\udd86" "\":,\\"'
_ODD = r'-0 -0.0 1e2 1E-7 0.00001 1e999 NaN 18446744073709551616 0.1234567890123456789 "\u001f" "\u0000" "\ud800" [1,]'
_PLAIN = '{"a": {"b": [1, 2.50]}, "b": "x"}'

STATEMENTS = {
    "postgresql": [
        "SELECT doc->{key}, doc->>{key} FROM t WHERE id = {id}",
        "SELECT id FROM t WHERE id = {id} AND doc ? {key}",
        "SELECT doc @> {$json} FROM t WHERE id = {id}",
        "UPDATE t SET doc = doc || {$json} WHERE id = {id} RETURNING t.doc",
        "UPDATE t SET doc = doc - {$key} WHERE id = {id}",
        "UPDATE t SET doc = jsonb_set(doc, {path}, {$json}) WHERE id = {id}",
        "SELECT doc #> {path}, doc #>> {path} FROM t WHERE id = {id}",
        "SELECT doc->>{$key}, doc->{index}, (doc->'a'->'b'->>0)::int FROM t WHERE id = {id}",
        "SELECT doc ?| {path}, doc ?& {path}, doc = {$json}, doc::text FROM t WHERE id IN ({id}, 1)",
        """SELECT doc @> '{"a": 1}', doc @> '["a", null]' FROM t WHERE id = {id}""",
        "DELETE FROM t WHERE id = {id} AND doc->>'a' <> {$key} RETURNING doc->'b'",
        "UPDATE t SET doc = coalesce(doc, '{}'::jsonb) #- {path} WHERE id = {id}",
        "INSERT INTO t VALUES ({id}, {$json}) ON CONFLICT (id) DO UPDATE SET doc = t.doc || excluded.doc",
    ],
    "duckdb": [
        "SELECT doc->'a', DOC->>'$.a.b[0]', t.doc->0 FROM t WHERE id = {id}",
        "SELECT doc->{key} AS x, doc->>{$key} AS y, doc->>{index} AS z FROM t WHERE id = {id}",
        "SELECT id FROM t WHERE id = {id} AND doc->'a'->>'a' = {key}",
        "SELECT json_normalize(doc), json_pretty(doc), json_type(doc), json_array(doc) FROM t WHERE id = {id}",
        "UPDATE t SET doc = json_set(doc, '/a', {$json}) WHERE id = {id} RETURNING doc->>'a' AS a",
        "DELETE FROM t WHERE id = {id} RETURNING t.doc->'a'",
        "SELECT json_remove(doc, '$.a'), json_replace(doc, '/0', doc), json_exists(doc, '/a') FROM t WHERE id = {id}",
        "SELECT json_extract(doc, doc->>'b') AS x, replace(doc::VARCHAR, 'a', 'b') FROM t WHERE id = {id}",
    ],
}


def document(rng, depth=3):
    """Return the text of a document, which may have duplicate keys or be invalid."""
    kind = rng.random() * depth
    if kind < 0.6:
        return rng.choice((_SCALARS if rng.random() < 0.95 else _ODD).split())
    values = [document(rng, depth - 1) for _ in range(rng.randrange(4))]
    if kind < 1.1:
        return f"[{', '.join(values)}]"
    keys = rng.choices(_KEYS, k=len(values))
    members = zip(keys if rng.random() < 0.1 else dict.fromkeys(keys), values, strict=False)
    return "{" + ",".join(f"{json.dumps(key)}: {value}" for key, value in members) + "}"


def _fill_template(rng, template, is_plain):
    """Fill a template with fixed or random values, and return its SQL and parameters."""
    parameters = []

    def fill(found):
        steps = rng.choices(["a", "a", "b", "0", "5", "-1", "a/b"], k=rng.randint(1, 2))
        usual, generated = {
            "id": (1, rng.choice([1] * 9 + [2])),
            "index": (0, rng.randint(-1, 2)),
            "key": ("a", rng.choice(_KEYS)),
            "path": ("{a,b}", "{" + ",".join(steps) + "}"),
            "json": ('{"b": "x"}', document(rng, 2)),
        }[found[2]]
        value = usual if is_plain else generated
        if not found[1]:
            return quote_string(value) if isinstance(value, str) else f" {value}"
        value = typed_value(value, "JSON") if found[2] == "json" else value
        parameters.append(value if is_plain or rng.random() < 0.95 else None)
        return f"${len(parameters)}"

    return re.sub(r"\{(\$?)(\w+)\}", fill, template), parameters


@contextmanager
def point_runs():
    """Yield a list that gets the verb of each statement that the fast path completes, in any session."""
    verbs, result = [], execution.Result

    def recorded(columns, tag, **options):
        verbs.append(tag.split()[0])
        return result(columns, tag, **options)

    with patch.object(execution, "Result", recorded):
        yield verbs


def _outcome(session, start, sql, parameters):
    """Run SQL on a table reset to one document, and return its outcome and whether it took the fast path.

    The outcome of a write includes the table's rows afterwards.
    """
    with point_runs() as verbs:
        try:
            session.execute(
                "INSERT INTO t VALUES (1, $1) ON CONFLICT (id) DO UPDATE SET doc = excluded.doc", [start]
            )
            session.execute("DELETE FROM t WHERE id = 2")
            verbs.clear()
            result = session.execute(sql, parameters or None)
            found = result.tag, result.columns, repr(result.fetchall())
        except Error as error:
            found = error.sqlstate, error.message
    return (found, sql.startswith("SELECT") or session.execute("FROM t ORDER BY id").fetchall()), bool(verbs)


def compare(database, dialect, templates, runs, seed=0):
    """Run each template with the fast path on and off, and return how often each took the fast path.

    Raises AssertionError if the outcomes differ.
    """
    rng, taken, fast, slow = random.Random(seed), Counter(), database.session(), database.session()
    for session in (fast, slow):
        session.execute(f"SET dialect = '{dialect}'")
    slow.execute("SET fast_path = off")
    fast.execute(f"CREATE TABLE t (id INT PRIMARY KEY, doc {'JSON' if dialect == 'duckdb' else 'jsonb'})")
    for template in templates:
        for run in range(runs):
            is_plain = run < 2
            start = _PLAIN if is_plain else document(rng) if rng.random() < 0.95 else None
            case = start, *_fill_template(rng, template, is_plain)
            (expected, _), (found, is_point) = _outcome(slow, *case), _outcome(fast, *case)
            assert found == expected, f"{case}: {found} instead of {expected}"
            taken[template] += is_point
    return taken


@click.command(help=__doc__)
@click.option("--seed", default=0, show_default=True)
@click.option("--runs", default=20, show_default=True)
def main(seed, runs):
    for dialect, templates in STATEMENTS.items():
        with Database.open(shards=2, threads=1) as database:
            for template, count in compare(database, dialect, templates, runs, seed).items():
                click.echo(f"{count} of {runs} on the fast path, no difference: {template}")


if __name__ == "__main__":
    main()
