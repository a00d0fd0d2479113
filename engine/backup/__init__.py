"""Back to any moment: what brings a database into its archive, and out of it again."""
