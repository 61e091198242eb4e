# SPDX-License-Identifier: Apache-2.0
"""Replicas that run, but whose disks or links are slow or hung: the leadership moves, and health tells the truth."""
import pytest

import network
from cluster import Process, poll
from copies import Template
from network import HUB
from programs import run
from troubles import AGENT_HOSTS, CANNOT_SEE, HEALTHY, NOT_HEALTHY, REPLICAS, Judge, Repeater, Site, await_health

pytestmark = pytest.mark.skipif(network.missing() is not None, reason="needs network namespaces")


@pytest.fixture(scope="module")
def template():
    with Template() as template:
        yield template


@pytest.fixture
def site(template, request):
    with Site() as site:
        site.settings["group"] = getattr(request, "param", "")
        site.start(template)
        yield site


def others(replica):
    return [number for number in REPLICAS if number != replica]


def test_a_leader_whose_disk_hangs_is_reported_and_hands_over(site):
    leader = site.group.leader()
    with Judge(site) as judge:
        site.disks.spoil("hang", site.group.log(leader))
        await_health(site, NOT_HEALTHY, f"replica {leader}: .*disk", 30)
        site.group.leader(among=others(leader))
        judge.await_commit()
        site.disks.heal()
        await_health(site, HEALTHY)


@pytest.mark.slow
@pytest.mark.parametrize("disk", ["log", "pg", "my"])
def test_a_slow_write_is_reported_after_it_has_ended(site, disk):
    directory, subject = {"log": (site.group.log(site.group.followers()[0]), r"replica \d"),
                          "pg": (site.postgres.folder, "bank_pg"), "my": (site.mariadb.folder, "bank_my")}[disk]
    with Judge(site) as judge:
        site.disks.spoil("slow", directory, 6000 if disk == "log" else 4000)
        await_health(site, NOT_HEALTHY, f"{subject}: .* is slow: .* write took")
        site.disks.heal()
        judge.await_commit()
        await_health(site, HEALTHY)


@pytest.mark.slow
def test_a_branch_that_commits_slowly_is_not_called_forged(site):
    """The mistake needs two scans during one commit, which only some of these commits have."""
    with Judge(site) as judge, Repeater(lambda: site.txctl("status"), 1):
        site.disks.spoil("slow", site.folder, 2000)
        for _ in range(3):
            judge.await_commit(120)
        site.disks.heal()
    assert "lacks the marker" not in site.tail("agent_my", 1000)


@pytest.mark.slow
@pytest.mark.parametrize("site", ["election = 300ms"], indirect=True, ids=[""])
def test_slow_disks_elect_a_leader(site):
    leader = site.group.leader()
    site.disks.spoil("slow", site.folder, 350)
    site.group.kill(leader)
    site.group.start(leader)
    site.group.leader(60)
    with Judge(site) as judge:
        judge.await_commit()


@pytest.mark.slow
def test_a_leader_that_only_the_other_replicas_reach_still_serves(site):
    leader = site.group.leader()
    with Judge(site) as judge:
        for host in HUB, *AGENT_HOSTS.values():
            site.network.drop(leader, "in", host)
        judge.await_commit(45)
    await_health(site, CANNOT_SEE, f"replica {leader}: ")


@pytest.mark.slow
def test_a_distant_operator_sees_a_sound_group(site):
    """With keys, a request takes six round trips.  These links have no keys, and are twice as slow as 200 ms."""
    for host in *REPLICAS, *AGENT_HOSTS.values():
        site.network.delay(HUB, host, 250)
    code, out, err = site.txctl("status", "--timeout", "30s")
    assert code == HEALTHY and "3 of 3 replicas answer" in out, out + err


@pytest.mark.slow
def test_a_blind_observer_says_that_it_cannot_see(site):
    def metrics():
        return run(*site.outside(), "curl", "-s", "--noproxy", "*", "http://127.0.0.1:7480/metrics", status=None)

    site.others.append(Process([*site.outside(), site.program("txgate"), "--listen", "127.0.0.1:7480", "--coordinator",
                                site.endpoint], site.path("txgate.log")))
    poll(lambda: "\ntxcoord_healthy 1\n" in metrics(), 60, "txgate sees a healthy cluster")
    for hidden in [site.group.leader()], REPLICAS:
        for replica in hidden:
            site.network.drop(replica, "in", HUB)
        text = metrics()
        assert "txcoord_has_leader 0" not in text and "\ntxcoord_healthy " not in text, text
        assert "\ntxcoord_health_known 0\n" in text
        await_health(site, CANNOT_SEE, "^cannot see")
