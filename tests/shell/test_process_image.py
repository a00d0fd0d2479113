"""A server starts itself again with a larger cache for `malloc`, once, and only if the user has chosen nothing else."""

import os
import sys
from unittest.mock import patch

import pytest

from duckraft.shell.process_image import TUNABLES, tune_allocator

MODULE = ["-m", "duckraft.shell"]


@pytest.fixture(autouse=True)
def clean_environment():
    with patch.dict(os.environ, clear=True):
        yield


def restarts(program, *arguments):
    with (
        patch.object(sys, "argv", ["main.py", *arguments]),
        patch.object(sys, "orig_argv", ["python", *program, *arguments]),
        patch.object(os, "execv") as execute,
    ):
        tune_allocator()
    return [call.args[1][1:] for call in execute.call_args_list]


@pytest.mark.parametrize("program", [MODULE, ["main.py"]])
@pytest.mark.parametrize("command", ["serve", "start"])
def test_a_server_restarts_once_even_if_glibc_drops_the_variable(program, command):
    assert restarts(program, command, "data") == [[*program, command, "data"]]
    assert os.environ.pop("GLIBC_TUNABLES") == TUNABLES
    assert not restarts(program, command, "data")


@pytest.mark.parametrize("name", ["GLIBC_TUNABLES", "LD_PRELOAD"])
def test_the_users_choice_is_kept(name):
    os.environ[name] = ""
    assert not restarts(MODULE, "serve")
    assert not os.environ.get("GLIBC_TUNABLES")


def test_other_commands_and_programs_do_not_restart():
    assert not restarts(MODULE)
    assert not restarts(MODULE, "-c", "serve")
    assert not restarts(["-c", "main()"], "serve")
