"""pgcli starts in a pseudo-terminal, loads its completions, and runs a query."""

from __future__ import annotations

import sys
from pathlib import Path

from tests.clients.programs import DATABASE, USER, Server, Terminal, package


def test_pgcli_starts_and_runs_a_query(server: Server, tmp_path: Path) -> None:
    package("pgcli")
    config = tmp_path / "config"
    config.write_text("[main]\nenable_pager = False\nless_chatty = True\n")
    command = [sys.executable, "-m", "pgcli.main", "--pgclirc", str(config)]
    address = ["-h", server.host, "-p", str(server.port), "-U", USER, "-d", DATABASE]
    with Terminal([*command, *address], {"HOME": str(tmp_path), "PROMPT_TOOLKIT_NO_CPR": "1"}) as terminal:
        seen = terminal.until(f"{DATABASE}>")
        terminal.send("select 6 * 7 as answer;\r")
        seen += terminal.until("SELECT 1")
        terminal.send("\\dt\r")
        seen += terminal.until(f"{DATABASE}>")
    assert "42" in seen
    assert "Traceback" not in seen
