"""`@benchmark` turns a function into a command, and gives it a `Bench` that starts, alternates and records.

    @benchmark(runs=3)
    def count(bench):
        contestants = bench.contestants(POSTGRESQL, SERVER)
        targets = {one: bench.enter_context(bench.serve(one)).target for one in contestants}
        for one in bench.turns(contestants):
            bench.record("SELECT 1", one, timed(targets[one].query, "SELECT 1"), "s")

Every command has `--runs`, `--commit`, `--json`, `--keep` and `--verbose`. It prints its results even if it fails
halfway, and exits with 1 if a check has failed. Being slow is never a failure.
"""

from __future__ import annotations

import functools
import json
import os
import shutil
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import click

from tests.faults.cluster.deployments import Deployment, Target, deployed
from tests.faults.cluster.groups import group_layout
from tests.faults.cluster.operations import Operator
from tests.faults.cluster.processes import WAIT_TIMEOUT_S
from tests.proxy import postgresql

from .contestants import DUCKDB, LAYOUTS, POSTGRESQL, Contestant, check_out
from .results import Results, hardware, versions
from .worker import Worker

THREADS = os.cpu_count() or 1
SMALL_NODES = {"threads": 1, "memory_limit": "900MB", "shards": 4}
"""Scenarios with many nodes pass these resources to `Bench.serve`, so that all fit on one machine."""


class Bench(ExitStack):
    """The state of one command. Whatever is entered on this stack stops when the command ends."""

    def __init__(self, runs: int, revision: str | None = None, *, keep=False, verbose=False) -> None:
        super().__init__()
        self.runs, self._keep, self._verbose = runs, keep, verbose
        self.results, self.faults = Results(), []
        self.versions, self.settings = versions(), {}
        with ExitStack() as stack:
            self.commit = revision and check_out(revision, stack.enter_context(self.scratch()))
            self.push(stack.pop_all())

    def contestants(self, *chosen: Contestant) -> list[Contestant]:
        """Return the given contestants, and with `--commit` each of duckraft's at that commit too."""
        earlier = [replace(one, commit=self.commit) for one in chosen if self.commit and not one.is_peer]
        return [*chosen, *earlier]

    def turns[T](self, contestants: Iterable[T], runs: int | None = None) -> Iterator[T]:
        """Yield each contestant once per run. Every other run is in reverse order, which cancels a steady drift."""
        contestants = list(contestants)
        for run in range(runs or self.runs):
            yield from reversed(contestants) if run % 2 else contestants

    def record(self, figure: str, contestant: Contestant, value: float, unit: str = "") -> None:
        """Add a sample. The first contestant that reports a figure is the baseline of its ratios."""
        self.results.record(figure, contestant, value, unit)
        self.log(f"{figure}, {contestant}: {value:g} {unit}")

    def check(self, contestant: Contestant, holds: object, fault: str) -> None:
        """Record a fault unless a condition holds."""
        self.fail(contestant, [] if holds else [fault])

    def fail(self, contestant: Contestant, faults: Iterable[str]) -> None:
        """Record any number of faults, such as wrong results. The benchmark goes on, but exits with 1."""
        self.faults += [f"{contestant}: {fault}" for fault in faults]

    def log(self, message: str) -> None:
        """Print a message with `--verbose`."""
        if self._verbose:
            click.echo(message, err=True)

    @contextmanager
    def scratch(self) -> Iterator[Path]:
        """Yield a new directory, which is deleted after the block unless `--keep` is given."""
        folder = Path(tempfile.mkdtemp(prefix="duckraft-bench-"))
        try:
            yield folder
        finally:
            if self._keep:
                click.echo(f"kept {folder}", err=True)
            else:
                shutil.rmtree(folder, ignore_errors=True)

    @contextmanager
    def serve(
        self,
        contestant: Contestant,
        *,
        postgresql_settings: Sequence[str] = (),
        memory_limit: str = "4GB",
        threads: int = THREADS,
        shards: int | None = None,
        options: Sequence[str] = (),
        environment: Mapping[str, str] | None = None,
        forms_groups: bool = False,
        **cluster_options,
    ) -> Iterator[Deployment]:
        """Run PostgreSQL or duckraft's nodes on loopback during the block. Internal errors in the logs are faults.

        `shards` is per group, and by default adds up to four. With `forms_groups`, the cluster forms its groups
        itself, and then distributes tables without an ON GROUPS clause. See `deployed` for the other arguments.
        """
        if contestant == POSTGRESQL:
            with self._postgresql(postgresql_settings) as deployment:
                yield deployment
            return
        shards = shards or max(4 // max(contestant.groups, 1), 1)
        resources = [f"--memory-limit={memory_limit}", f"--threads={threads}", f"--shards={shards}"]
        self.settings[str(contestant)] = resources
        names = [f"n{number + 1}" for number in range(contestant.nodes)]
        groups = {} if forms_groups else group_layout(names, contestant.groups, contestant.replicas)
        source = {"PYTHONPATH": str(contestant.commit.import_root)} if contestant.commit else {}
        cluster_options["environment"] = {**source, **(environment or {})}
        options = [*resources, "--allow-files", *options]
        with (
            self.scratch() as folder,
            deployed(folder, contestant.nodes, groups, options, **cluster_options) as deployment,
        ):
            if forms_groups and contestant.groups:
                Operator(deployment.cluster, None).form_groups(contestant.replicas)
            yield deployment
            self.fail(contestant, deployment.cluster.bugs())

    @contextmanager
    def _postgresql(self, settings: Sequence[str]) -> Iterator[Deployment]:
        if not postgresql.is_installed():
            raise click.ClickException("this needs PostgreSQL's server: `apt install postgresql`")
        with postgresql.private_server(settings) as address:
            target = Target(address, is_duckraft=False)
            self.versions[POSTGRESQL.label] = target.query("SHOW server_version")[0][0]
            self.settings[POSTGRESQL.label] = list(settings)
            yield Deployment(target)

    @contextmanager
    def embed(self, contestant: Contestant, path: Path | str | None = None, **settings) -> Iterator[Worker]:
        """Open plain DuckDB or embedded duckraft in a worker, by default on new files. DuckDB ignores `shards`."""
        module, settings = "duckraft", {"threads": THREADS, "shards": 4} | settings
        if contestant == DUCKDB:
            module = "duckdb"
            del settings["shards"]
        self.settings[str(contestant)] = [f"{name}={value}" for name, value in settings.items()]
        with (
            self.scratch() as folder,
            Worker(module, path or folder / "data", settings, contestant.environment) as worker,
        ):
            yield worker

    def connect(self, contestant: Contestant, deployment: Deployment, node: str = "n1") -> Worker:
        """Return a worker that is connected to a node with the contestant's own Python client."""
        url = deployment.cluster[node].place.url_for(WAIT_TIMEOUT_S)
        return Worker("duckraft", url, {}, contestant.environment)

    def report(self, command: str, parameters: Mapping[str, object], json_file: Path | None) -> None:
        """Print the results, and write them to a JSON file with everything needed to repeat the run."""
        machine = hardware()
        software = ", ".join(f"{name} {version}" for name, version in self.versions.items())
        click.echo(f"{machine['cores']} cores ({machine['cpu']}), {machine['memory_gb']} GB; {software}\n")
        click.echo(self.results.as_table())
        if json_file is not None:
            document = {
                "command": command,
                "finished_at": datetime.now(UTC).isoformat(timespec="seconds"),
                "parameters": {**parameters, "runs": self.runs, "commit": self.commit and self.commit.name},
                "hardware": machine,
                "versions": self.versions,
                "settings": self.settings,
                "results": self.results.as_json(),
                "faults": self.faults,
            }
            json_file.write_text(json.dumps(document, indent=1, default=str) + "\n", encoding="utf-8")


def benchmark(*, runs: int, in_process: bool = False, **attributes):
    """Return a decorator that makes a click command of a function of a `Bench` and of its own options.

    `runs` is the default. A benchmark that runs duckraft `in_process` cannot run another commit.
    """

    def decorate(function):
        @functools.wraps(function)
        def command(runs, json_file, keep, verbose, revision=None, **parameters):
            context = click.get_current_context()
            if context.invoked_subcommand:
                return
            bench = Bench(runs, revision, keep=keep, verbose=verbose)
            try:
                with bench:
                    function(bench, **parameters)
            except BaseException as error:
                bench.faults.append(f"interrupted by {error!r}")
                raise
            finally:
                bench.report(context.command_path, parameters, json_file)
            if bench.faults:
                raise click.ClickException("\n".join(bench.faults))

        made = click.command(context_settings={"show_default": True}, **attributes)(command)
        file = click.Path(dir_okay=False, writable=True, path_type=Path)
        made.params += [
            click.Option(["--runs"], default=runs, type=click.IntRange(min=1), help="Of each contestant."),
            click.Option(["--json", "json_file"], type=file, help="Write the setup and all samples here."),
            click.Option(["--keep"], is_flag=True, help="Keep duckraft's data and logs."),
            click.Option(["--verbose"], is_flag=True, help="Print each sample when it is measured."),
        ]
        if not in_process:
            made.params.append(click.Option(["--commit", "revision"], help="Also run this git revision."))
        return made

    return decorate


def layouts_option(*default: str):
    """Return the repeatable option `--layout`, which passes the contestants as `layouts`."""
    return click.option(
        "--layout",
        "layouts",
        multiple=True,
        default=default,
        type=click.Choice(list(LAYOUTS)),
        callback=lambda _context, _option, names: [LAYOUTS[name] for name in dict.fromkeys(names)],
    )
