# SPDX-License-Identifier: Apache-2.0
"""Applications, agents and operators find the leader from any replica, and follow it through each kind of change.

The tests are the steps of one story, and need each other's results.
"""
import json
import re
import subprocess

import pytest

from cluster import Cluster, Process, await_nothing_in_doubt, mem_value, poll

pytestmark = pytest.mark.asan


class Application:
    """One txsql, which lives through all tests."""

    def __init__(self, cluster):
        self.cluster, self.sent = cluster, 0
        follower = cluster.group.socket(cluster.group.followers()[0])
        self.process = Process([cluster.program("txsql"), "-C", follower], cluster.path("txsql.log"),
                               stdin=subprocess.PIPE, bufsize=0, env=cluster.environment())
        cluster.others.append(self.process)

    def transfer(self, times):
        self.process.child.stdin.write(b"\\begin\n@mem_a add k -1;\n@mem_b add k 1;\n\\commit\n" * times)
        self.sent += times

    def committed(self):
        return re.findall(r"^(txc-\S+) committed$", self.cluster.tail("txsql", 1000), re.MULTILINE)

    def await_commits(self):
        poll(lambda: len(self.committed()) == self.sent, 60, "all transfers commit")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("mem",), replicas=3, settings={"lease": "60s"}) as cluster:
        group = cluster.group
        group.start_all()
        group.await_settled()
        group.coordinator_lines = lambda: f'    coordinator = "{group.socket(group.followers()[0])}"'
        cluster.start_agent("mem")
        cluster.wait_ready()
        yield cluster


@pytest.fixture(scope="module")
def group(cluster):
    return cluster.group


@pytest.fixture(scope="module")
def application(cluster):
    return Application(cluster)


def roles(group):
    """Asks the leader, because the other replicas apply a change of the members a little later."""
    listed = group.cluster.tool("txctl", "-C", group.socket(group.leader()), "member", "list")[1]
    return {int(number): role for number, role in re.findall(r"^ *(\d) \|.*\| (member|leader) ", listed, re.MULTILINE)}


def history(group, *numbers):
    """Returns the words of each line: the stamp, the slot, the epoch, the type, and so on."""
    return [line.split() for line in group.cluster.tool("txctl", "history", *map(group.log, numbers))[1].splitlines()]


def test_the_endpoint_of_a_follower_is_enough(cluster, group):
    leader, follower = group.leader(), group.socket(group.followers()[1])
    assert cluster.tool("txsql", "-C", follower, "-c", "@mem_a set k 100", "-c", "@mem_b set k 0")[0] == 0
    assert cluster.tool("txctl", "-C", follower, "list")[0] == 0
    assert cluster.tool("txsql", "-C", f"ipc://{cluster.path('nobody')},{follower}", "-c", "@mem_a get k")[0] == 0
    assert roles(group) == dict.fromkeys((1, 2, 3), "member") | {leader: "leader"}
    assert len(re.findall(r'"lag": \d', cluster.txctl("-j", "status")[1])) == 3
    assert f'"coordinator": "{group.socket(leader)}"' in json.dumps(cluster.ask_agent("mem", "status"))


def test_leadership_is_handed_over(cluster, group, application):
    first, other = group.leader(), group.followers()[0]
    application.transfer(3)
    application.await_commits()
    assert cluster.txctl("leader", "transfer", str(other))[0] == 0
    poll(lambda: group.leads(other), 60, "the chosen replica leads")
    application.transfer(3)
    application.await_commits()
    assert cluster.tool("txctl", "-C", group.socket(first), "leader", "transfer")[0] == 0
    poll(lambda: group.leader() != other, 60, "another replica leads")


def test_the_leader_is_killed(cluster, group, application):
    old = group.leader()
    application.transfer(5)
    group.kill(old)
    application.transfer(3)
    application.await_commits()
    cluster.wait_ready()
    assert re.search(rf"^ *{old} \| .*does not answer", cluster.txctl("status", "-v")[1], re.MULTILINE)


def test_everybody_is_told_that_no_majority_runs(cluster, group, application):
    def list_says_why():
        status, _, errors = cluster.txctl("--timeout", "1s", "list")
        return status == 2 and re.search("no leader.*a majority of its replicas", errors)

    (old,), second = group.members.keys() - group.running(), group.leader()
    group.kill(second)
    poll(lambda: "no replica leads" in cluster.txctl("--timeout", "300ms", "status")[1], 60, "status says so")
    assert cluster.txctl("status")[0] == 3
    poll(list_says_why, 60, "list says why it fails")
    assert re.search("TXC_ENOTLEADER|no leader", cluster.txsql("@mem_a get k;")[2])
    application.transfer(1)  # An application that has a session only waits.
    group.start(second)
    application.await_commits()
    group.start(old)
    group.await_settled()


def test_a_removal_must_leave_a_running_majority(cluster, group):
    def is_missed():
        members = json.loads(cluster.txctl("-C", group.socket(group.leader()), "--json", "member", "list")[1])
        return any(one["replica"] == dead and not one["connected"] for one in members["members"])

    dead, running = group.followers()
    group.kill(dead)
    poll(is_missed, 60, "the leader has lost the connection")
    assert "no majority would" in cluster.txctl("--timeout", "3s", "--yes", "member", "remove", str(running))[2]
    group.start(dead)
    group.await_settled()


def test_a_member_is_replaced(cluster, group, application):
    gone = group.followers()[0]
    assert cluster.txctl("--timeout", "3s", "--yes", "member", "remove", str(group.leader()))[0] == 2
    group.remove(gone)
    assert roles(group).keys() == {1, 2, 3} - {gone}
    group.process(gone).stop()
    group.add(4)
    assert roles(group)[4] == "member"
    assert cluster.txctl("--timeout", "3s", "member", "add", str(gone))[0] == 2, "a number is never used again"
    for change, number, status in (("add", 4, 0), ("remove", gone, 0), ("add", gone, 2)):
        assert cluster.txctl("--yes", "member", change, str(number), "--if-needed")[0] == status
    assert cluster.txctl("member", "add", "x")[0] == 1
    group.await_settled()
    group.transfer(4)
    application.transfer(1)
    application.await_commits()


def test_one_session_has_committed_every_transfer(cluster, application):
    application.process.child.stdin.close()
    assert application.process.child.wait() == 0
    assert len({gtrid.split(".")[1] for gtrid in application.committed()}) == 1
    assert (mem_value(cluster, "mem_a"), mem_value(cluster, "mem_b")) == (100 - application.sent, application.sent)
    await_nothing_in_doubt(cluster)


def test_the_logs_have_each_commit_once(cluster, group, application):
    def commits():
        return [words[4] for words in history(group, 1, 2, 3, 4) if words[3] == "COMMIT"]

    assert cluster.txctl("log", "dump", group.log(4))[0] == 0
    dump = cluster.txctl("log", "dump", group.log(1))[1]
    assert re.search("form disk .*replica 1 ", dump) and "form accepted" in dump and "form promised" in dump
    poll(lambda: set(application.committed()) <= set(commits()), 60, "a heartbeat announces the last commit")
    assert len(commits()) == len(set(commits()))
    lines = history(group, 1, 2, 3, 4)
    assert all(before[0] < after[0] for before, after in zip(lines, lines[1:])), "causes come before effects"
    assert len({words[2] for words in lines if words[3] == "BARRIER"}) > 2, "several leaders have written"


def test_history_refuses_a_mix_of_groups(cluster, group):
    with Cluster(agents=()) as other:
        assert other.tool("txcoord", "--config", other.group.config(1, join=False), "--init")[0] == 0
        assert cluster.txctl("history", other.group.log(1))[0] == 0
        assert cluster.txctl("history", group.log(1), other.group.log(1))[0] == 2


def test_a_forced_new_group_goes_on_in_the_same_log(cluster, group):
    def leaders():
        return sum(words[3] == "BARRIER" for words in history(group, 4))

    name = group.await_status(4)["cluster"]
    for number in group.running():
        group.kill(number)
    before = leaders()
    assert cluster.tool("txcoord", "--config", cluster.path("txcoord_4.cfg"), f"--force-new-group={name}")[0] == 0
    group.start(4)
    poll(lambda: leaders() > before, 60, "the history has the new group's leader")
