"""A backup archive stores base backups and the WAL that follows them. It needs no running database.

`objects.py` compresses, checksums and encrypts objects for a directory or S3. `timeline.py` implements the layout of
docs/specifications/archive-format.md, and `changes.py` reads the WAL as complete transactions. Objects are immutable,
so readers take no locks.

Start with `timeline.py`.
It may import `storage` and the layers below.
"""
