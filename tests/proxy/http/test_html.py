"""Escaping prevents HTML injection."""

from __future__ import annotations

from duckraft.proxy.http.html import element, join


def test_texts_and_attributes_are_escaped_and_html_is_not() -> None:
    evil = "<script>alert('\"')</script>"
    made = element(
        "p", evil, element("b", "&"), None, title=evil, data_key="k", class_="c", hidden=True, id=None
    )
    shown = "&lt;script&gt;alert(&#x27;&quot;&#x27;)&lt;/script&gt;"
    assert made == f'<p title="{shown}" data-key="k" class="c" hidden>{shown}<b>&amp;</b></p>'
    assert join((element("br"), "<")) == "<br>&lt;"
    assert element("p", f"{element('b')}<") == "<p>&lt;b&gt;&lt;/b&gt;&lt;</p>"
