"""Transactions over groups: which moment they see, and how they end."""
