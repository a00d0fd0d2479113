"""Hunts with scripts: changes, definitions and transactions step by step, and all rows and definitions after each.

`keys.py` and `definitions.py` make the steps, `references.py` says what must come of them, `comparison.py` compares.
"""
