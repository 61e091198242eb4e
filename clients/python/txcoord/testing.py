# SPDX-License-Identifier: Apache-2.0
"""Runs txcoord on an application's test databases.  The fixture for pytest and the runner for Django build on this."""
import contextlib
import os
import subprocess
import sys
import unittest.mock
from collections.abc import Iterator, Mapping

from .client import close_shared_client
from .programs import find

__all__ = ["cluster"]


@contextlib.contextmanager
def cluster(databases: Mapping[str, str]) -> Iterator[str]:
    """Runs a coordinator, an agent and txgate during its block, and gives the coordinator's endpoint.

    databases: for each name, the URL of a database with an administrator's account, as for txcoord-dev(1).  During the
    block, the environment has TXCOORD, TXCOORD_ENDPOINT, TXGATE and TXGATE_KEY, and Django has the setting
    TXCOORD_ENDPOINT.  Afterwards the databases have no table and no account of txcoord, also if this process is killed.
    Without databases, nothing runs, and the endpoint is "".  Raises RuntimeError if the start or the cleanup fails.
    """
    with contextlib.ExitStack() as stack:
        variables = stack.enter_context(_daemons(databases)) if databases else {"TXCOORD": ""}
        endpoint = variables["TXCOORD"]
        # A file would count before TXCOORD, and lead the tests to a real cluster.
        stack.enter_context(unittest.mock.patch.dict(os.environ, variables, TXCOORD_ENDPOINT=endpoint,
                                                     TXCOORD_CONFIG=""))
        if uses_django():
            from django.db import connections  # type: ignore
            from django.test import override_settings  # type: ignore
            stack.enter_context(override_settings(TXCOORD_ENDPOINT=endpoint))
            stack.callback(connections.close_all)
        stack.callback(close_shared_client, endpoint)
        yield endpoint


def uses_django() -> bool:
    return "django.conf" in sys.modules and bool(sys.modules["django.conf"].settings.configured)


@contextlib.contextmanager
def _daemons(databases: Mapping[str, str]) -> Iterator[dict[str, str]]:
    """Gives the variables that txcoord dev prints."""
    command = [find("txcoord-dev"), "--temporary", *(f"{name}={url}" for name, url in databases.items())]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          text=True) as process:
        variables = {}
        for line in process.stdout or ():
            name, _, value = line.rstrip("\n").partition("=")
            variables[name] = value
            if name == "TXCOORD":
                break
        else:
            raise RuntimeError(f"txcoord has not started:\n{process.communicate()[1]}")
        try:
            yield variables
        finally:
            process.terminate()  # A forked worker may still hold the pipe, so closing it is not enough.
            messages = process.stderr.read() if process.stderr else ""
            if process.wait() != 0:
                raise RuntimeError(f"txcoord has ended with status {process.returncode}:\n{messages}")
