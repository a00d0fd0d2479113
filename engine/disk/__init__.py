"""The data directory, and the file operations that other packages share.

`directory.py` defines the directory's layout, the lock that reserves it for one process, and durable replacement of
files. `scratch.py` manages the directory for spilled data, and `json_lines.py` writes rotating logs.

Start with `directory.py`.
It may import no other package.
"""
