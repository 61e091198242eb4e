# SPDX-License-Identifier: Apache-2.0
"""What a tool for change data capture reads in MariaDB's binary log, with each setting of early_prepare."""
import glob
import subprocess

import pytest

import txcoord
from cluster import Cluster, balances, poll
from test_oneshot import NOBODY, add, run


@pytest.fixture
def cluster(early_prepare):
    options = ("--log-bin=bin", "--server-id=1", "--binlog-format=ROW")
    with Cluster(settings={"mariadb": options, "connections": 4, "lease": "60s"}) as cluster:
        cluster.start_databases(rows=10, balance=1000)
        if early_prepare is not None:
            cluster.sections["my"] = cluster.agent_config("my").split("\nrm\n")[
                1] + f"        early_prepare = {early_prepare}\n"
        cluster.start_daemons()
        yield cluster


def pay(cluster, account, end, alone=False):
    """Each statement is the last one in its database.  True if the binary log then has the changed row."""
    with txcoord.Client(cluster.endpoint) as client:
        transaction = client.begin()
        transaction.execute("bank_my", f"UPDATE acct SET bal = bal + 5 WHERE id = {account}", last=True)
        if not alone:
            transaction.execute("bank_pg", f"UPDATE acct SET bal = bal - 5 WHERE id = {account}", last=True)
        getattr(transaction, end)()
        transaction.close()
    return is_logged(cluster, account)


def fail_in_one_shot(cluster, account):
    """MariaDB runs its statement, and then PostgreSQL's finds no row.  True if the binary log has the changed row."""
    assert run(cluster, [add("bank_my", account, 5), add("bank_pg", NOBODY, -5, 1)])["code"] == "TXC_EROWS"
    return is_logged(cluster, account)


def is_logged(cluster, account):
    poll(lambda: cluster.mariadb.prepared() == 0, 60, "the branch has ended")
    files = sorted(glob.glob(f"{cluster.mariadb.data}/bin.0*"))
    log = subprocess.run(["mariadb-binlog", "--no-defaults", "-v", *files], capture_output=True, check=True).stdout
    return f"### UPDATE `bank`.`acct`\n### WHERE\n###   @1={account}\n".encode() in log


@pytest.mark.parametrize("early_prepare", [1])
def test_an_early_prepare_logs_rows_that_are_rolled_back(cluster):
    assert pay(cluster, 1, "rollback"), "the row is in the log"
    assert fail_in_one_shot(cluster, 5), "the row of a one-shot transaction is in the log"
    assert balances(cluster, 1) == balances(cluster, 5) == (1000, 1000), "nothing has changed"


@pytest.mark.parametrize("early_prepare", [0, None])
def test_without_it_the_log_has_only_what_was_to_commit(cluster):
    assert not pay(cluster, 2, "rollback"), "a rollback leaves no row"
    assert not fail_in_one_shot(cluster, 5), "a failed one-shot transaction leaves no row"
    assert pay(cluster, 3, "commit"), "a commit leaves its row"
    assert pay(cluster, 4, "commit", alone=True), "a commit in one database leaves its row"
    assert [balances(cluster, account) for account in (2, 3, 4)] == [(1000, 1000), (995, 1005), (1000, 1005)]
