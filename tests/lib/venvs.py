# SPDX-License-Identifier: Apache-2.0
"""Virtual environments that add to the one of the tests."""
import sys
import sysconfig
from pathlib import Path

from programs import run

OWN_PACKAGES = sysconfig.get_path("purelib")


def extend(directory: Path, *requirements: str) -> Path:
    """Makes an environment in which these requirements precede the tests' own packages.  Returns its Python."""
    run(sys.executable, "-m", "venv", directory)
    Path(sysconfig.get_path("purelib", vars={"base": directory}), "tests.pth").write_text(OWN_PACKAGES, "utf-8")
    run(directory / "bin/pip", "install", "--quiet", "--no-compile", "--upgrade", *requirements)
    return directory / "bin/python"
