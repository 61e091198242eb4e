# SPDX-License-Identifier: Apache-2.0
"""A fork among threads cannot run with a sanitizer, whose allocator the child would find locked."""
import pytest

from programs import UNIT_PROGRAMS, run_cmocka


@pytest.mark.quick
def test_a_client_survives_a_fork():
    run_cmocka(UNIT_PROGRAMS["test_client_fork"])
