"""Applications send these statements by primary key through psycopg, and all should take the fast path."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any
from uuid import UUID, uuid4

from psycopg.types.json import Jsonb

_KEY = UUID("6f1c2a9e-8d3b-4c57-9a10-5e7b3d2f4c68")
_DOCUMENT = {"a": {"b": [1, 2]}, "name": "Zoë", "price": 9.5, "tags": ["x", "y"]}

SETUP = (
    "SET dialect = 'postgresql'",
    "CREATE TABLE users (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), n int)",
    "CREATE TABLE orders (id bigserial PRIMARY KEY, n int)",
    "CREATE TABLE items (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n int)",
    "CREATE TABLE docs (id int PRIMARY KEY, doc jsonb NOT NULL DEFAULT '{}'::jsonb)",
    f"INSERT INTO users VALUES ('{_KEY}', 0)",
)


def statements() -> dict[str, Callable[[int], Sequence[Any]]]:
    """Return each statement with a function that gives its parameters for the number of a run."""
    upsert = "INSERT INTO users VALUES (%s, %s) ON CONFLICT (id) DO"
    return {
        "SELECT n FROM users WHERE id = %b": lambda _: [_KEY],
        "SELECT n FROM users WHERE id = %t::uuid": lambda _: [str(_KEY)],
        "UPDATE users SET n = %s WHERE id = %s": lambda n: [n, _KEY],
        "INSERT INTO users VALUES (%s, %s)": lambda n: [uuid4(), n],
        "INSERT INTO users (n) VALUES (%s) RETURNING id": lambda n: [n],
        "INSERT INTO orders (n) VALUES (%s) RETURNING id": lambda n: [n],
        "INSERT INTO items (n) VALUES (%s) RETURNING id": lambda n: [n],
        f"{upsert} UPDATE SET n = excluded.n": lambda n: [_KEY, n],
        f"{upsert} NOTHING": lambda n: [_KEY, n],
        "INSERT INTO docs VALUES (%s, %s)": lambda n: [n, Jsonb(_DOCUMENT)],
        "UPDATE docs SET doc = %s::jsonb WHERE id = %s": lambda _: [Jsonb(_DOCUMENT), 1],
        "SELECT doc FROM docs WHERE id = %s": lambda _: [1],
        "SELECT doc->'a' FROM docs WHERE id = %s": lambda _: [1],
        "SELECT doc->>'name' FROM docs WHERE id = %s": lambda _: [1],
        "SELECT doc #> '{a,b}', doc #>> '{a,b,0}' FROM docs WHERE id = %s": lambda _: [1],
        "SELECT id FROM docs WHERE id = %s AND doc->>'name' = %s": lambda _: [1, "Zoë"],
        "SELECT id FROM docs WHERE id = %s AND doc ? 'a'": lambda _: [1],
        "SELECT id FROM docs WHERE id = %s AND doc @> %s": lambda _: [1, Jsonb({"tags": ["x"]})],
        "UPDATE docs SET doc = doc || %s WHERE id = %s": lambda n: [Jsonb({"k": n}), 1],
        "UPDATE docs SET doc = doc - 'k' WHERE id = %s": lambda _: [1],
        "UPDATE docs SET doc = jsonb_set(doc, '{a,c}', %s) WHERE id = %s": lambda n: [Jsonb(n), 1],
    }
