"""The line protocol: JSON Lines that people can read and programs can parse without loss.

It is specified in docs/specifications/line-protocol.md.
"""
