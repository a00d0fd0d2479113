"""What changes of rows do for the keys that duckraft keeps."""
