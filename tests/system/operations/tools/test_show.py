# SPDX-License-Identifier: Apache-2.0
"""txctl show and txctl resolve conclude no outcome from the lack of a record."""
from collections.abc import Iterator

import pytest

import txcoord
from cluster import Cluster, await_nothing_in_doubt, mem_value, poll


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(agents=("mem_a", "mem_b"), settings={"lease": "60s"}) as cluster:
        cluster.start_daemons()
        yield cluster


@pytest.fixture
def client(cluster: Cluster) -> Iterator[txcoord.Client]:
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def write(client: txcoord.Client, *rms: str, recorded: bool = False) -> txcoord.Transaction:
    tx = client.begin(recorded=recorded)
    for rm in rms:
        tx.execute(rm, "add k 1")
    return tx


def test_a_commit_in_one_phase_cannot_be_told_and_is_not_resolved(cluster: Cluster, client: txcoord.Client) -> None:
    tx = write(client, "mem_a")
    assert "This transaction is open" in cluster.txctl("show", tx.gtrid)[1]
    tx.commit()
    assert mem_value(cluster, "mem_a") > 0
    poll(lambda: tx.gtrid not in cluster.txctl("branches")[1], 60, "the branch is gone")

    status, _, errors = cluster.txctl("resolve", tx.gtrid, "--yes")
    assert status == 2 and "it may have committed in one phase" in errors
    status, _, errors = cluster.txctl("show", tx.gtrid)
    assert status == 2 and "cannot tell whether the transaction has committed" in errors
    assert "A commit in one phase leaves none" in errors


def test_the_log_tells_of_two_branches_and_of_a_recorded_transaction(cluster: Cluster, client: txcoord.Client) -> None:
    for rms in ("mem_a", "mem_b"), ("mem_a",):
        tx = write(client, *rms, recorded=len(rms) == 1)
        tx.commit()
        assert "outcome  committed" in cluster.txctl("show", tx.gtrid)[1]

    untouched = write(client, recorded=True)
    assert "the transaction has not committed" in cluster.txctl("show", untouched.gtrid)[2]
    untouched.rollback()


def test_another_cluster_and_a_silent_agent_are_named(cluster: Cluster, client: txcoord.Client) -> None:
    assert "it belongs to another cluster" in cluster.txctl("show", "txc-00000000deadbeef.7.1p")[2]

    tx = write(client, "mem_b")
    cluster.processes["agent_mem_b"].kill()
    assert "agent_mem_b cannot be asked" in cluster.txctl("--timeout", "2s", "show", tx.gtrid)[2]
    cluster.start_agent("mem_b")
    cluster.wait_ready()
    tx.rollback()
    await_nothing_in_doubt(cluster)
