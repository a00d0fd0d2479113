"""The script fuzzer mixes DML, DDL and transactions, and compares all rows and the schema after the steps.

`keys.py` and `definitions.py` generate the steps, `references.py` gives their expected outcomes, and `comparison.py`
compares them.
"""
