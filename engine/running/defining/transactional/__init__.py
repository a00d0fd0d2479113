"""Definitions inside a transaction: made at once, with a way back that the catalog keeps until the transaction ends."""
