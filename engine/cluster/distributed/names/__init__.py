"""This package resolves names in statements on distributed tables."""
