"""What the names in a statement mean where tables are over groups."""
