"""Plans are rendered as YAML and as trees."""

from __future__ import annotations

import pytest

from duckraft.engine.planner.explain_formats import render_plan

PLAN = {
    "tier": "split",
    "merge": {"sql": 'a < "b"\nc'},
    "tables": [{"name": "t", "shards": [0, 1]}, {"name": "u"}],
}


def test_yaml() -> None:
    assert render_plan(PLAN, "yaml").splitlines() == [
        'tier: "split"',
        "merge:",
        '  sql: "a < \\"b\\"\\nc"',
        "tables:",
        '- name: "t"',
        "  shards: [0, 1]",
        '- name: "u"',
    ]


@pytest.mark.parametrize(
    ("form", "merge", "edge"),
    [
        ("graphviz", r'node_1 [label="merge\lsql: a < \"b\"\lc\l"];', "node_0 -> node_3;"),
        ("mermaid", 'node_1["merge<br>sql: a #60; #34;b#34;<br>c"]', "node_0 --> node_3"),
        (
            "html",
            "<b>merge</b><br>sql: a &lt; &quot;b&quot;<br>c",
            "<li><b>table</b><br>name: u</li></ul></li>",
        ),
    ],
)
def test_a_tree_has_every_part_and_escapes_its_text(form: str, merge: str, edge: str) -> None:
    assert merge in render_plan(PLAN, form)
    assert edge in render_plan(PLAN, form)
