"""A small Java program works with pgjdbc from Debian's libpostgresql-jdbc-java."""

from __future__ import annotations

import subprocess
from pathlib import Path

from tests.clients.programs import DATABASE, USER, Server, environment, missing, program

DRIVER = Path("/usr/share/java/postgresql.jar")


def test_a_jdbc_program_gets_the_expected_results(server: Server, tmp_path: Path) -> None:
    if not DRIVER.is_file():
        missing("libpostgresql-jdbc-java")
    source = Path(__file__).with_name("Clients.java")
    subprocess.run([program("javac"), "-d", str(tmp_path), str(source)], check=True, timeout=120)
    done = subprocess.run(
        [
            *(program("java"), "-cp", f"{tmp_path}:{DRIVER}", "Clients"),
            *(
                f"jdbc:postgresql://{server.host}:{server.port}/{DATABASE}",
                USER,
                server.beside("shopper", "shopper"),
            ),
        ],
        capture_output=True,
        text=True,
        timeout=120,
        env=environment(),
    )
    assert done.stdout == "all is well\n", done.stderr
