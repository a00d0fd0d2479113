"""This package handles the quirks of irregular CSV and JSON files, and what is inferred when reading them."""
