"""Access control: roles, password verifiers, privileges, and the privileges that each statement requires.

Roles and privileges are values stored in the catalog (`roles.py`). `verifiers.py` derives the stored form of a
password, `masking.py` hides secrets in SQL, and `audit.py` writes the audit log.
"""
