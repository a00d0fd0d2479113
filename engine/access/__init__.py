"""Access control: roles, password verifiers and privileges. `executor/privileges/` checks statements against them.

Roles and privileges are values stored in the catalog (`roles.py`). `verifiers.py` derives the stored form of a
password, `masking.py` hides secrets in SQL, and `audit.py` writes the audit log.

Start with `roles.py`.
It may import `wal` and the layers below.
"""
