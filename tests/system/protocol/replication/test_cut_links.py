# SPDX-License-Identifier: Apache-2.0
"""Commits go on while one link is cut.  The daemons have keys, and the settings that users have."""
import itertools
import re
import subprocess
import sys
import time

import pytest

import network
from cluster import Cluster
from group import Group
from keys import Keyed
from network import HUB, Network
from troubles import AGENT_HOSTS, PYTHONPATH, REPLICAS, Judge

pytestmark = [pytest.mark.skipif(network.missing() is not None, reason="needs network namespaces"), pytest.mark.slow]

COMMITS = 30  # The judge needs 6 s for them, in which the daemons notice the cut.


class KeyedNetwork(Network, Keyed):
    def __init__(self):
        Network.__init__(self, len(REPLICAS), *AGENT_HOSTS.values())
        Keyed.__init__(self, len(REPLICAS), {kind: f"bank_{kind}" for kind in AGENT_HOSTS})

    def endpoint(self, one):
        return Network.endpoint(self, AGENT_HOSTS.get(one, one))

    listens = agent_endpoint = endpoint

    def remove(self):
        Network.remove(self)
        Keyed.remove(self)


class Site(Cluster):
    def agent_prefix(self, kind):
        return self.network.inside(AGENT_HOSTS[kind])

    def agent_config(self, kind):
        return re.sub(r"(?m)^ +(inquiry|heartbeat|scan) = .*\n", "", super().agent_config(kind))


@pytest.fixture(scope="module")
def site():
    with pytest.MonkeyPatch.context() as patch, \
            Site(replicas=len(REPLICAS), network=KeyedNetwork(), settings={"lease": "10s"}) as site:
        patch.setattr(Group, "election", None)
        site.network.new("operator", "shop", "--rm", "bank_pg,bank_my")
        site.network.write()
        site.variables |= {"TXCOORD_KEY": site.network.key("shop"), "TXCOORD_KEYRING": site.network.keyring}
        site.start_databases(rows=10)
        site.start_daemons()
        yield site


@pytest.fixture(autouse=True)
def healed(site):
    yield
    site.network.heal()
    site.group.await_settled()
    site.wait_ready()


def check_commits(judge):
    """Prints the longest time without a commit, from now on."""
    first, began = len(judge.commits), time.monotonic()
    while len(judge.commits) < first + COMMITS:
        judge.await_commit(20)

    gap = max(later - earlier for earlier, later in itertools.pairwise([began, *judge.commits[first:]]))
    print(f"the longest time without a commit: {gap:.1f} s")


@pytest.mark.parametrize("directions", [["in"], ["out"], ["in", "out"]], ids="+".join)
@pytest.mark.parametrize("link", ["leader-program", "leader-agent", "leader-follower", "follower-program",
                                  "follower-agent", "follower-follower"])
def test_commits_go_on_without_one_link(site, link, directions):
    near, far = link.split("-")
    follower, other = site.group.followers()
    replica = site.group.leader() if near == "leader" else follower
    with Judge(site) as judge:
        judge.await_commit()
        for direction in directions:
            site.network.drop(replica, direction, {"program": HUB, "agent": AGENT_HOSTS["pg"], "follower": other}[far])
        check_commits(judge)


def test_a_program_that_reaches_only_one_follower_commits(site):
    for host in site.group.leader(), site.group.followers()[0]:
        site.network.drop(host, "in", HUB)
    with Judge(site) as judge:
        check_commits(judge)


def reverse_a_large_text(site):
    script = """if True:
        import sys, txcoord
        with txcoord.Client(sys.argv[1], connect_timeout=60) as client, client.begin(timeout=60) as tx:
            text = "0123456789" * 800_000
            assert tx.execute("bank_pg", "SELECT reverse($1)", [text]).rows == [(text[::-1],)]"""
    subprocess.run([*site.outside(), sys.executable, "-c", script, site.endpoint], check=True, timeout=120,
                   env=site.environment() | {"PYTHONPATH": PYTHONPATH})


def test_a_large_result_arrives_over_a_slow_link(site):
    """The result needs 4 s, and holds up all other answers of its agent."""
    with site.network.limited(AGENT_HOSTS["pg"], megabits=16):
        reverse_a_large_text(site)


def test_a_program_starts_while_only_the_other_replicas_reach_the_leader(site):
    leader = site.group.leader()
    for host in HUB, *AGENT_HOSTS.values():
        site.network.drop(leader, "in", host)
    with Judge(site) as judge:
        check_commits(judge)

        # Everybody must find the way back, because no relay is left then.
        site.network.heal()
        for follower, host in itertools.product(site.group.followers(), [HUB, *AGENT_HOSTS.values()]):
            site.network.drop(follower, "in", host)
        check_commits(judge)
    assert site.group.leader() == leader
