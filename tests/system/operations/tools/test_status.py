# SPDX-License-Identifier: Apache-2.0
"""How txctl judges the statuses of daemons.

The statuses are recorded from a healthy cluster.  Each test changes them, and replays them to txctl, because no real
daemon omits a field.  runbook/test_health.py causes the faults themselves.
"""
import copy
import functools
import json
import operator
import subprocess
import tempfile

import pytest
import zmq

from cases import slow_except
from cluster import Cluster, poll
from wire import VERSION, Peer

STANDBY = {"agent": "b", "endpoint": "e", "needs_consent": False, "misconfigured": False, "error": ""}
WARNING = {"check": "fsync", "result": "warning", "text": "fsync is off", "consequence": "c", "remedy": "r"}
DAMAGE = {"number": 1, "kind": "mixed", "gtrid": "g", "rm": "mem_a", "since_ms": 0, "time_ms": 0, "text": "g is mixed"}


class Replay:
    """Daemons that answer each request with their entry of `answers`.  A daemon whose entry is None is silent.

    An entry such as "leader outcome" is the daemon's answer to this one command.
    """

    def __init__(self, proto, directory):
        self.proto = proto
        self.endpoints = {name: f"ipc://{directory}/{name}" for name in ("leader", "follower", "third", "agent")}
        self.sockets = {}
        for name, endpoint in self.endpoints.items():
            socket = zmq.Context.instance().socket(zmq.ROUTER)
            socket.bind(endpoint)
            self.sockets[socket] = name
        self.recorded = None

    def record(self, cluster):
        leader = cluster.group.find_leader()
        numbers = [leader, *sorted({1, 2, 3} - {leader})]
        real = [*(cluster.endpoint.split(",")[number - 1] for number in numbers), cluster.agent_endpoint("mem_a")]
        text = json.dumps({name: self.ask(endpoint, command="status") for name, endpoint in zip(self.endpoints, real)}
                          | {"agents": self.ask(real[0], command="agents"),
                             "lost": self.ask(real[-1], command="lost", rm="mem_a") | {"looking": False}})
        for old, new in zip(real, self.endpoints.values()):
            text = text.replace(old, new)
        self.recorded = json.loads(text)

    def ask(self, endpoint, **request):
        peer = Peer(self.proto, endpoint)
        with peer.socket:
            return json.loads(peer.ask("admin", "admin_reply", body=json.dumps(request).encode()).body)

    def changed(self, changes):
        """Returns the recorded answers with new values at these paths, such as "leader.rms.0.up"."""
        answers = copy.deepcopy(self.recorded)
        for path, value in changes.items():
            *parents, key = (int(part) if part.isdigit() else part for part in path.split("."))
            functools.reduce(operator.getitem, parents, answers)[key] = copy.deepcopy(value)
        return answers

    def txctl(self, answers, first, *words):
        """Returns the exit status and the output."""
        command = ["src/txctl/txctl", "--agent" if first == "agent" else "-C", self.endpoints[first], *words]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as child:
            while child.poll() is None:
                for socket in zmq.select(list(self.sockets), [], [], 0.01)[0]:
                    self.answer(socket, answers)
            return child.returncode, child.stdout.read()

    def answer(self, socket, answers):
        route, request = socket.recv_multipart()
        daemon = self.sockets[socket]
        command = json.loads(self.proto.Frame.FromString(request).messages[0].admin.body)["command"]
        answer = answers.get(f"{daemon} {command}", answers[daemon])
        if answer is not None:
            frame = self.proto.Frame(version=VERSION, messages=[{"admin_reply": {"body": json.dumps(answer).encode()}}])
            socket.send_multipart([route, frame.SerializeToString()])


@pytest.fixture(scope="module")
def replay(proto):
    with tempfile.TemporaryDirectory(prefix="txc.") as directory:
        replay = Replay(proto, directory)
        with Cluster(agents=("mem_a",), replicas=3) as cluster:
            cluster.start_daemons()
            poll(lambda: replay.record(cluster) or replay.txctl(replay.recorded, "leader", "status")[0] == 0, 60,
                 "the recorded cluster is healthy")
        yield replay
        for socket in replay.sockets:
            socket.close(0)


def fields(value, path=()):
    """Yields the object and the path of each key, also within the first element of each list."""
    if isinstance(value, list) and value:
        yield from fields(value[0], path)
    elif isinstance(value, dict):
        for key in list(value):
            yield value, (*path, key)
            yield from fields(value[key], (*path, key))


def each_dropped(answer):
    """Removes one field after the other, and yields its path meanwhile.  An answer without "ok" is a refusal.

    Only a leader sends the versions, and only some databases have a state of the replication.  A replica of 0.7
    knows of no missing gateways.
    """
    for parent, path in fields(answer):
        if path not in (("ok",), ("versions",), ("missing_gateways",), ("rms", "replication")):
            value = parent.pop(path[-1])
            yield ".".join(path)
            parent[path[-1]] = value


@pytest.mark.parametrize("daemon", slow_except(["leader", "follower", "agent"], "leader"))
def test_a_status_without_any_one_field_is_not_healthy(replay, daemon):
    answers = replay.changed({"leader.rms.0.standby": [STANDBY], "agent.rms.0.warnings": [WARNING]})
    assert replay.txctl(answers, "leader", "status")[0] == 0
    for path in each_dropped(answers[daemon]):
        status, said = replay.txctl(answers, "leader", "status")
        assert status == 3 and said.startswith("not healthy") and f'no valid field "{path}' in said, path


@pytest.mark.parametrize("path, value", [
    ("leader.n_stuck", "1"), ("leader.damage", {}), ("leader.damage", [{}]), ("leader.space_low", 0),
    ("leader.state", "resting"), ("leader.cluster", "xyz"), ("leader.keyring", None), ("leader.leader", 1),
    ("agent.rms.0.n_lost", None), ("agent.rms.0.other_names", {"x": 1}), ("agent.rms.0.restore", {})], ids=str)
@pytest.mark.parametrize("command", ["status", "doctor"])
def test_a_wrong_value_is_not_healthy(replay, command, path, value):
    status, said = replay.txctl(replay.changed({path: value}), "leader", command)
    assert status == 3 and "its status has no valid field" in said


@pytest.mark.parametrize("command", ["status", "doctor"])
def test_an_unreadable_leader_is_neither_absent_nor_fine(replay, command):
    status, said = replay.txctl(replay.changed({"leader.damage": None}), "follower", command)
    assert status == 3 and "no valid field" in said
    assert "no replica leads" not in said and "no damage" not in said


def test_an_incomplete_answer_does_not_say_that_nothing_is_lost(replay):
    answers = replay.changed({"leader": replay.recorded["agents"], "agent": replay.recorded["lost"]})
    assert replay.txctl(answers, "leader", "lost", "mem_a")[0] == 0
    for daemon in "leader", "agent":
        for path in each_dropped(answers[daemon]):
            status, said = replay.txctl(answers, "leader", "lost", "mem_a")
            assert status == 2 and f'no valid field "{path}' in said


GTRID, TOKEN = "txc-2280540898fb8c03.161d4000004f.1p", "00000000000000aa"
BRANCH = {"gtrid": GTRID, "session": 0, "label": "", "rm": "mem_a", "token": TOKEN, "state": "prepared",
          "phase": "in-doubt", "waits": "the coordinator", "error": "", "error_ms": 0, "age_ms": 9000, "waits_ms": 9000,
          "statements": 1, "vote": "yes", "quarantined": False, "enlisted": False}
IN_DOUBT = {
    "agent branches": {"ok": True, "branches": [BRANCH], "complete": True, "unserved": [], "foreign": [],
                       "other_names": []},
    "agent committed": {"ok": True, "tokens": ["00000000000000bb"], "complete": True},
    "leader outcome": {"ok": True, "transaction": None, "is_running": False, "unrecorded": 1}}


@pytest.mark.parametrize("name", IN_DOUBT)
def test_an_incomplete_answer_gives_no_advice_for_a_transaction(replay, name):
    """Without "tokens", for example, no branch would seem to have committed, and a rollback would seem safe."""
    answers = replay.changed({"leader": replay.recorded["agents"], **IN_DOUBT})
    assert "mem_a has committed" in replay.txctl(answers, "leader", "resolve", GTRID)[1]
    for path in each_dropped(answers[name]):
        status, said = replay.txctl(answers, "leader", "resolve", GTRID)
        assert status == 2 and f'no valid field "{path}' in said and "txctl resolve" not in said, said


# Each case has the changes, then "subject: check result [first command]" of each finding, and some of their words.
# N stands for the follower's number.
UNHEARD = {f"{name}.members.{i}.heard_ms": 9000 for name in ("leader", "third") for i in range(3)}
HEARD = dict.fromkeys(UNHEARD, 10)
CASES = [
    ({"leader.of_a_later_version": 1}, "", ""),
    ({"follower": None} | UNHEARD, "replica N: reachability failed [txctl member remove N]", "does not answer at ipc:"),
    ({"follower": None} | HEARD, "replica N: reachability unknown []", "although it runs"),
    ({"follower.log.wait_ms": 6000}, "replica N: disk failed []", "not finished a write"),
    ({"follower.log.latest_write_ms": 6000}, "replica N: disk failed []", "latest write took 6"),
    ({"follower.lag_ms": 6000}, "replica N: group warning []", "behind the leader"),
    ({"leader.lag_ms": 6000}, "cluster: decisions failed []", "for a majority"),
    ({"agent.leader_silent_ms": 6000}, "mem_a: served failed []", "has not heard a leader"),
    ({"agent.rms.0.progress": "failing"}, "mem_a: progress failed [txctl waits]", ""),
    ({"agent.rms.0.progress": "unknown"}, "mem_a: evidence unknown []", "ask again"),
    ({"follower": None, "leader.leading": False} | UNHEARD,
     "cluster: leader failed [], replica N: reachability failed []", "2 of 3 answer, and at least 2"),
    ({"follower": {"ok": False, "code": -1, "error": "no key"}}, "replica N: keys unknown []", "no key"),
    ({"follower.state": "not a member"}, "replica N: group warning []", "is not a member"),
    ({"follower.space_low": True}, "replica N: log_space failed []", "nearly full"),
    ({"leader.rms.0.up": False}, "mem_a: served failed []", "that the database runs"),
    ({"leader.rms.0.error": "broken"}, "mem_a: served failed []", "up, but with an error: broken"),
    ({"leader.rms.0.silent_ms": 5, "leader.agents.0.silent_ms": 5}, "mem_a: served failed []", "start its agent"),
    ({"leader.rms.0.rm_state": "rejected"}, "mem_a: served failed [txctl accept-log]", "bring back the newer log"),
    ({"leader.rms.0.gap": True}, "mem_a: lost failed [txctl lost mem_a]", "was restored"),
    ({"leader.rms.0.standby": [STANDBY | {"misconfigured": True}]}, "mem_a: standby_agent failed []", "agent b"),
    ({"leader.awaited_rms": "pg, my"}, "cluster: log_accepted warning []", "pg, my"),
    ({"leader.damage": [DAMAGE]}, "cluster: damage failed [txctl damage]", "g is mixed"),
    ({"leader.n_stuck": 2}, "cluster: stuck failed [txctl in-doubt]", "2 transactions"),
    ({"leader.agents.0": {"agent": "b", "endpoint": "", "silent_ms": 0}},
     "agent b: reachability failed [txctl agent forget b]", "not been heard"),
    ({"leader.agents.0": {"agent": "b", "endpoint": "e", "silent_ms": 5}},
     "agent b: reachability failed [txctl agent forget b]", "serves no database"),
    ({"leader.refused_agents": [{"agent": "b", "error": "twin"}]}, "cluster: agents failed []", "b is refused: twin"),
    ({"agent": None}, "mem_a: reachability unknown []", "cannot be asked"),
    ({"agent.rms.0.n_lost": 2, "agent.rms.0.n_unsure": 3}, "mem_a: lost failed [txctl lost mem_a]", "5 committed"),
    ({"agent.rms.0.n_unlogged": 1}, "mem_a: lost failed [txctl lost mem_a]", "no outcome"),
    ({"agent.rms.0.n_stuck": 1}, "mem_a: stuck failed [txctl in-doubt]", "1 of its branches"),
    ({"agent.rms.0.foreign": 4}, "mem_a: prepared warning [txctl in-doubt]", "4 prepared"),
    ({"agent.rms.0.warnings": [WARNING | {"result": "failed"}]}, "mem_a: fsync failed []", "fsync is off")]
CASES_AT_AGENT = [
    ({"agent.rms.0.rm_state": "standby", "agent.rms.0.up": False}, "", ""),
    ({"agent.registered": False}, "agent agent_mem_a: reachability failed []", "not registered")]


@pytest.mark.parametrize("first, changes, expected, words", [
    pytest.param(first, *case, id="+".join(path for path in case[0] if path not in HEARD))
    for first, cases in (("leader", CASES), ("agent", CASES_AT_AGENT)) for case in cases])
def test_each_fault_has_its_finding(replay, first, changes, expected, words):
    findings = json.loads(replay.txctl(replay.changed(changes), first, "status", "--json")[1])["findings"]
    summary = ", ".join(f"{one['subject']}: {one['check']} {one['result']} [{''.join(one['commands'][:1])}]"
                        for one in findings)
    assert summary == expected.replace("N", str(replay.recorded["follower"]["replica"]))
    assert all(one["consequence"] and one["remedy"] for one in findings)
    assert words in str(findings) and "NAME" not in str(findings)
