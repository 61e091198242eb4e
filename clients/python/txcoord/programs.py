# SPDX-License-Identifier: Apache-2.0
"""Finds txcoord's programs.  pip puts them into this package, and makes a command for each that calls main."""
import os
import shutil
import sys

_OWN = os.path.join(os.path.dirname(__file__), "bin")


def find(name: str) -> str:
    """Returns the path of the package's own program, or else of the one in PATH.  Raises FileNotFoundError."""
    path = shutil.which(name, path=_OWN) or shutil.which(name)
    if path is None:
        raise FileNotFoundError(f'{name} is not in PATH: install txcoord, or run "pip install ./clients/python" in a '
                                'checkout')
    return path


def main() -> None:
    path = os.path.join(_OWN, os.path.basename(sys.argv[0]))
    if not os.path.exists(path):
        sys.exit(f'{path} was not built: run "contrib/packages build", and install the package again')
    os.execv(path, [path, *sys.argv[1:]])
