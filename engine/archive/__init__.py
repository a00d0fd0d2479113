"""The archive as it lies in a store: base backups and the log behind them, in objects. Knows no running database."""
