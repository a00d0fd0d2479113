"""This package fuzzes scripts of DML, DDL and transactions, comparing all rows and the schema after the steps.

`keys.py` and `definitions.py` generate the steps, `references.py` gives their expected outcomes, and `comparison.py`
compares them.
"""
