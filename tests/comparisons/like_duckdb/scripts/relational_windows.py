"""Relational API: window functions as methods."""

import duckdb

scores = duckdb.sql("FROM (VALUES ('a', 5), ('b', 9), ('c', 9), ('d', 2)) t(player, points)")
window = "OVER (ORDER BY points, player)"
print(scores.rank("OVER (ORDER BY points)", "player").order("player"))
print(scores.row_number(window, projected_columns="player").order("player").fetchall())
print(scores.lag("points", window, projected_columns="player").order("player"))
print(scores.sum("points", window_spec=window, projected_columns="player").order("player").fetchall())
print(scores.n_tile(window, 2, "player").order("player").fetchall())
