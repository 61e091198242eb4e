# SPDX-License-Identifier: Apache-2.0
"""Runs the cmocka program of each file test_*.c below this directory."""
import pytest

from programs import UNIT_PROGRAMS, run_cmocka

pytestmark = [pytest.mark.quick, pytest.mark.asan]


@pytest.mark.parametrize("name", [pytest.param(name, marks=pytest.mark.xdist_group(name))
                                  for name in UNIT_PROGRAMS if name != "test_client_fork"])  # see test_fork.py
def test_the_program(name):
    run_cmocka(UNIT_PROGRAMS[name])
