"""Irregular CSV and JSON files get special handling for their quirks, and for what is inferred when reading them."""
