"""The rules by which rows get another place while they are in use."""
