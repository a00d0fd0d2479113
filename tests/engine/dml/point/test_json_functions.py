"""The JSON functions in Python return what DuckDB's return, or decline."""

import random
from contextlib import suppress

import pytest

from duckraft.engine.dml.point import json_functions as json
from duckraft.engine.storage.failures import UnsupportedError
from tests.comparisons.differential.json_points import document

POINTERS = '$ $.a $.0 $[0] $.a[1] $."a.b" $."é" $.é $[01] $. / /a /a/a /a/ /0 /01 /-1 /- /a/0 /a~1b /~0 /~ /*'
PATHS = [*POINTERS.split(), "a", "a b", "a ", "é", "0", "", "*", "a.b"]
CALLS = {
    "json_extract(d, p)": (json.extract, PATHS),
    "(d -> p)": (json.extract, [0, 1, -1, -2, -9]),
    "(d ->> p)": (json.extract_string, PATHS),
    "json_type(d, p)": (json.type_of, POINTERS.split()),
    "json_exists(d, p)": (json.exists, POINTERS.split()),
    "json_array_length(d, p)": (json.array_length, POINTERS.split()),
    "json_remove(d, p)": (json.replace, POINTERS.split()),
    "json_replace(d, p, d)": (lambda text, path: json.replace(text, path, text), POINTERS.split()),
    "json_set(d, p, d)": (lambda text, path: json.set_member(text, path, text), POINTERS.split()),
    "json_keys(d)": (lambda text, _: json.keys(text), [0]),
    "json_pretty(d)": (lambda text, _: json.pretty(text), [0]),
    "json_normalize(d)": (lambda text, _: json.normalize(text), [0]),
    "json_extract(d, '$.*')": (lambda text, _: json.members(text), [0]),
    "json_extract(d, '$[*]')": (lambda text, _: json.elements(text), [0]),
    "to_json([d, NULL])": (lambda text, _: json.array([text, None]), [0]),
}


@pytest.mark.parametrize("call", CALLS)
def test_a_function_agrees_with_duckdb(plain_cursor, call):
    (function, paths), pick, cases = CALLS[call], random.Random(1), []
    for _ in range(1500):
        text, path = document(pick), pick.choice(paths)
        with suppress(UnsupportedError):
            cases.append((text, path, function(text, json.path_of(path))))
    assert len(cases) > 10
    query = f"SELECT d, p, {call} FROM (SELECT unnest($1)::JSON AS d, unnest($2) AS p)"
    assert cases == plain_cursor.execute(query, [[case[at] for case in cases] for at in (0, 1)]).fetchall()
