"""Administration: the registry of admin commands, and the objects whose methods implement them.

A command is a single value with its grammar, help, example, privilege and function. The parser, `HELP`, completion and
docs/admin.md are all derived from that value, so they cannot diverge. Commands call the same methods that Python
programs use, such as `db.sharding` (`sharding.py`).

`system_tables/` has the schema `duckraft`, and `measurements/` the metrics, sizes and load that it shows.

Start with `registry.py`.
It may import `gateway` and the layers below.
"""
