"""duckraft's version is used by packaging, the shell and the node handshake."""

__version__ = "0.2.0"
