"""`duckraft tour`: a guided tour of duckraft, using the flights that departed from New York in 2013."""
