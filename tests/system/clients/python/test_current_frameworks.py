# SPDX-License-Identifier: Apache-2.0
"""Runs the adapters' tests with newer frameworks and drivers than Debian's, from PyPI."""
from pathlib import Path

import pytest

from programs import from_conda, run, run_tests

pytestmark = [pytest.mark.environment, pytest.mark.timeout(2700)]

PINNED = Path(__file__).with_name("current_frameworks.txt").read_text(encoding="utf-8").split()
NEWEST = [requirement.partition("==")[0] for requirement in PINNED]


@pytest.mark.parametrize("packages", [
    pytest.param([*PINNED, "sqlalchemy==2.0.59"], id="sqlalchemy_2.0"),
    pytest.param([*PINNED, "sqlalchemy==2.1.10"], id="sqlalchemy_2.1"),
    pytest.param([*NEWEST, "sqlalchemy"], id="newest", marks=pytest.mark.hunt(minutes=5, only=True))])
def test_the_frameworks(packages, tmp_path):
    run(f"{from_conda('python=3.13')}/bin/python", "-m", "venv", tmp_path)  # Debian's is too old for Django.
    run(f"{tmp_path}/bin/pip", "install", "--quiet", "--no-compile", *packages)
    run_tests("system/clients/python/test_frameworks.py", "system/clients/python/test_python_branches.py",
              "system/clients/propagation/test_propagation.py", "-m", "not environment",
              PYTHON=f"{tmp_path}/bin/python")
