# SPDX-License-Identifier: Apache-2.0
"""Keys and addresses change in a cluster that was configured by hand."""
import json
import os
import signal

import pytest

import txcoord
from cluster import Cluster, poll
from keys import Keyed


@pytest.fixture
def cluster():
    keys = Keyed(1, {"mem": "mem_a,mem_b"})
    keys.new("client", "shop", "--rm", "mem_a,mem_b")
    keys.new("operator", "anna")
    keys.write()
    with Cluster(agents=("mem",), network=keys) as cluster:
        cluster.start_daemons()
        yield cluster


def reload(cluster):
    before = cluster.group.await_status(1)["keyring"]
    cluster.network.write()
    cluster.group.process(1).signal(signal.SIGHUP)
    poll(lambda: cluster.group.await_status(1)["keyring"] != before, 60, "the leader has the new keyring")


def connect(cluster, *known):
    keyring = cluster.write("shop.keyring", "".join(cluster.network.lines[name] for name in known))
    return txcoord.Client(cluster.endpoint, key=cluster.network.key("shop"), keyring=keyring)


def add(client, rm="mem_a", timeout=30):
    txcoord.run(client, lambda tx: tx.execute(rm, "add k 1"), timeout=timeout)


@pytest.mark.parametrize("known", [("1",), ("1", "agent_mem")], ids=["only_replicas", "old_copy"])
def test_an_application_learns_the_new_key_of_an_agent(cluster, known):
    keys = cluster.network
    with connect(cluster, *known) as client:
        add(client)
        os.remove(keys.key("agent_mem"))
        keys.new("agent", "agent_mem", "--rm", "mem_a,mem_b", "--at", keys.endpoint("mem"))
        reload(cluster)
        cluster.restart("agent_mem")
        cluster.wait_ready()
        add(client)


def test_an_application_keeps_the_keys_while_nobody_leads(cluster):
    """The agent cuts all connections when it revokes a key, so the application needs a new handshake."""
    with connect(cluster, "1") as client:
        add(client)
        tx = client.begin()
        tx.execute("mem_a", "add k 1")
        cluster.group.kill(1)
        del cluster.network.lines["anna"]
        cluster.network.write()
        cluster.processes["agent_mem"].signal(signal.SIGHUP)
        poll(lambda: "keyring was read again" in cluster.tail("agent_mem"), 60, "the agent has the new keyring")
        tx.execute("mem_a", "add k 1")
        cluster.group.start(1)
        tx.commit()


def test_an_application_stops_trusting_a_revoked_agent(cluster):
    """A thief's agent goes on with the old keyring, and the application's own file still has its key."""
    with connect(cluster, "1", "agent_mem") as client:
        add(client)
        del cluster.network.lines["agent_mem"]
        reload(cluster)

        def refuses():
            try:
                return add(client, timeout=1)
            except txcoord.Error as error:
                return "no line of the keyring has at=" in str(error)
        poll(refuses, 60, "the application has no key for the agent")


def test_an_agent_serves_what_the_leader_grants(cluster):
    """During a change, an agent has its new database before the leader has the new keyring."""
    cluster.network.lines["agent_mem"] = cluster.network.lines["agent_mem"].replace(",mem_b", "")
    reload(cluster)
    cluster.restart("agent_mem")
    with connect(cluster, "1", "agent_mem") as client:
        add(client)
    assert not cluster.rms()["mem_b"]["up"]


def test_a_revocation_that_a_typo_prevents_is_not_healthy(cluster):
    keys = cluster.network
    cluster.variables = {"TXCOORD_KEY": keys.key("anna"),
                         "TXCOORD_KEYRING": cluster.write("anna.keyring", "".join(keys.lines.values()))}
    keys.lines["shop"] = "a typo\n"
    keys.write()
    cluster.group.process(1).signal(signal.SIGHUP)
    poll(lambda: "was not changed" in cluster.tail("txcoord"), 60, "the replica refuses the keyring")
    assert "reload" in [finding["check"] for finding in json.loads(cluster.txctl("status", "--json")[1])["findings"]]


def test_a_missing_address_is_worth_another_start(cluster):
    """systemd does not restart a daemon after the exit status 78."""
    config = cluster.agent_config("mem").replace('listen = "tcp://127.0.0.', 'listen = "tcp://192.0.2.')
    cluster.processes.pop("agent_mem").kill()
    status, _, said = cluster.tool("txagent", "--config", cluster.write("late.cfg", config))
    assert status == 1 and "does not have this address" in said


def test_an_application_lists_the_old_and_the_new_key_of_each_replica():
    """It tries the last line first, which here is the old key.  Its time to connect is the default."""
    keys = Keyed(3, {"mem": "mem_a,mem_b"})
    keys.new("client", "shop", "--rm", "mem_a")
    keys.write()
    for number in (1, 2, 3):
        keys.new("replica", str(number), "--at", keys.endpoint(number), file=f"old{number}")
    with Cluster(agents=("mem",), replicas=3, network=keys) as cluster:
        cluster.start_daemons()
        with connect(cluster, "1", "2", "3", "old1", "old2", "old3") as client:
            add(client)
