"""Links connect cluster nodes. They carry messages, requests, and sockets for other protocols.

`links.py` is the entry point. The protocol is specified in docs/specifications/node-protocol.md.
"""
