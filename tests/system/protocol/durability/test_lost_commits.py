# SPDX-License-Identifier: Apache-2.0
"""The crashes that have lost a commit.  test_durability.py has all paths, servers and faults."""
import pytest

import disks
from outages import BINARY_LOG, MY, PG, Site, lost_after, lost_after_stall


@pytest.fixture(scope="module")
def site():
    with Site(mariadb=BINARY_LOG) as site:
        yield site.start(disks=False)


@pytest.mark.parametrize("path", ["one_branch", "one_own_connection", "sole_writer", "batch_in_one"])
def test_a_single_writer_survives_a_kill_of_mariadb_with_a_binary_log(site, path):
    assert lost_after(site, path, "kill") == {PG: 0, MY: 0}


@pytest.mark.slow
def test_running_programs_notice_a_restart_with_a_binary_log():
    with Site() as site:
        site.cluster.settings["accept_my"] = ["asynchronous_failover"]
        site.start(disks=False)
        site.cluster.mariadb.options += BINARY_LOG  # The first kill brings the option into effect.
        for path in "one_own_connection", "one_branch", "one_own_connection":
            assert lost_after(site, path, "kill") == {PG: 0, MY: 0}


@pytest.mark.slow
def test_a_commit_that_waits_for_its_disk_is_not_told_committed():
    if disks.missing():
        pytest.skip(f"needs {disks.missing()}")
    with Site() as site:
        assert lost_after_stall(site.start(), MY) == 0
