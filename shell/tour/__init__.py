"""`duckraft tour` is a guided tour that uses the flights from New York in 2013."""
