"""Irregular CSV and JSON files, as users' tools save them: their quirks, and what is inferred when reading them."""
