# SPDX-License-Identifier: Apache-2.0
"""The coordinator as a daemon: start and stop, bad input, kill -9, operators.  The test plays application and agent."""
import json
import os
import signal

import pytest

from cluster import Cluster, poll
from replica import (EINVAL, ENOSPACE, ENOTA, ENOTREADY, EPROTO, ESESSION, EXIT_CONFIG, EXIT_IO, OK, PATIENCE,
                     ROLLED_BACK, Replica)

pytestmark = pytest.mark.asan

INIT, LONG_LEASE = "group\n    init = 1\n", "session\n    lease = 1h\n"
TOKENS = {b"bank_a": 11, b"bank_b": 12}
LOCK = 7


@pytest.fixture
def daemon(proto):
    with Cluster() as cluster:
        yield Replica(cluster, proto)


@pytest.fixture
def running(daemon):
    daemon.sections = LONG_LEASE
    daemon.format_and_start()
    return daemon


def kill_and_restart(daemon):
    daemon.kill()
    daemon.start()


def commit_of(session, n=1):
    return {"gtrid": {"cluster": session.cluster, "session": session.session, "n": n, "mode": "MODE_2PC"}, "low": 1,
            "branches": [{"rm": rm, "token": token, "count": 1} for rm, token in TOKENS.items()]}


def register(daemon):
    """Returns an agent whose two resource managers, without markers, the leader has accepted."""
    def is_accepted(rm):
        sweep = agent.ask("sweep_request", "sweep", rm=rm, lock=LOCK)
        return sweep.rm == rm and sweep.rm_state == daemon.proto.RM_STATE_ACCEPTED

    agent = daemon.connect()
    entries = [{"rm": rm, "endpoint": b"tcp://127.0.0.1:7411", "up": True, "lock": LOCK, "database": number}
               for number, rm in enumerate(TOKENS, 1)]
    agent.ask("agent_hello", "agent_welcome", agent=b"agent1", incarnation=5, entries=entries, version=2)
    poll(lambda: all([is_accepted(rm) for rm in TOKENS]), PATIENCE, "the leader accepts the agent")
    return agent


def answer_both_branches(agent, question, answer, **fields):
    waiting = set(TOKENS)
    while waiting:
        request = agent.receive(question)
        agent.say(answer, gtrid=request.gtrid, rm=request.rm, token=request.token, epoch=request.epoch, lock=LOCK,
                  **fields)
        waiting.discard(request.rm)


# --- start and stop


def test_an_empty_log_is_no_group(daemon):
    daemon.expect_exit(EXIT_CONFIG, "txcoord --init")
    daemon.expect_exit(0, "created a new log", "--init")
    daemon.expect_exit(EXIT_CONFIG, "already belongs to a group", "--init")
    daemon.start()


def test_an_empty_log_with_the_key(daemon):
    daemon.sections = INIT
    daemon.start()
    assert daemon.process.stop() == 0
    daemon.start()


def test_a_second_daemon_on_the_log(running, proto):
    second = Replica(running.cluster, proto, 2)
    second.log = running.log
    second.expect_exit(EXIT_IO, "in use by process")


def test_a_second_daemon_on_the_endpoint(running, proto):
    second = Replica(running.cluster, proto, 2)
    second.endpoint, second.sections = running.endpoint, INIT
    second.expect_exit(EXIT_IO, "another process is listening there")
    assert running.admin("status")["ok"]


def test_a_folder_that_cannot_be_written(daemon):
    os.mkdir(daemon.log, 0o555)
    daemon.log += "/log"
    if os.geteuid() == 0:
        daemon.prefix = ["setpriv", "--bounding-set=-dac_override", "--inh-caps=-dac_override"]
    daemon.expect_exit(EXIT_IO, "Permission denied", "--init")


@pytest.mark.parametrize("sections, error", [
    ("session\n    leese = 5s\n", "session/leese: unknown key"),
    ("session\n    lease = 5\n", "session/lease = 5"),
    ("session\n    lease = 5s\n    lease = 6s\n", "in line 9"),
    ("report\n    level = loud\n", "error|warning|notice|info|debug"),
    ("group\n    init = yes\n", "group/init = yes")])
def test_wrong_configurations(daemon, sections, error):
    daemon.sections = sections
    daemon.expect_exit(EXIT_CONFIG, error)
    daemon.expect_exit(EXIT_CONFIG, error, "--check-config")


def test_wrong_endpoints_and_options(daemon):
    daemon.expect_exit(0, "", "--check-config")
    daemon.endpoint = "tcp://0.0.0.0:0"
    daemon.expect_exit(EXIT_CONFIG, "port from 1 to 65535", "--check-config")
    daemon.endpoint, daemon.sections = "tcp://0.0.0.0:*", INIT
    daemon.expect_exit(EXIT_CONFIG, "keyring")
    daemon.expect_exit(2, "", "--nonsense")
    daemon.expect_exit(2, "not a crash point", "--crash-at=append.before.NOTHING")


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount a file system")
def test_a_full_disk(daemon):
    def on_disk_of(size):
        return ["unshare", "--mount", "sh", "-c", f'mount -t tmpfs -o size={size} tmpfs "$0" && exec "$@"', daemon.log]

    os.mkdir(daemon.log)
    daemon.prefix = on_disk_of("512k")  # no room for a segment
    daemon.expect_exit(EXIT_IO, "space", "--init")
    daemon.prefix, daemon.sections = on_disk_of("1536k"), INIT  # no room for the second one
    daemon.start()
    daemon.await_output("almost full")
    assert daemon.ask("session_open", "session_opened", nonce=1).code == ENOSPACE
    for _ in range(200):  # Checkpoints that free nothing would use up the space that running transactions need.
        status = daemon.admin("status")
        assert status["space_low"] and status["log"]["checkpoints"] == 0


def test_a_large_state_is_not_written_again_for_each_small_change(daemon):
    def put(names, data):
        """Returns the number of checkpoints that were written meanwhile."""
        before = daemon.admin("status")["log"]["checkpoints"]
        for name in names:
            code, _, said = daemon.cluster.tool("txctl", "--coordinator", daemon.endpoint, "entry", "put", name, data)
            assert code == 0, said
        return daemon.admin("status")["log"]["checkpoints"] - before

    daemon.checkpoint_size = "64K"
    daemon.format_and_start()
    assert put([f"/large/{n}" for n in range(60)], "d" * 4000) >= 1  # The state is now over three times that size.
    assert put(["/small"] * 5, "d") <= 1
    assert daemon.process.stop() == 0  # It writes a last checkpoint.
    daemon.start()
    put(["/small"] * 5, "d")
    assert daemon.admin("status")["log"]["checkpoints"] == 0


def test_sigterm_and_sighup(running):
    running.sections = "session\n    lease = 20s\nreport\n    level = debug\n"
    running.configure()
    running.process.signal(signal.SIGHUP)
    running.await_notice("RELOADING=1\nMONOTONIC_USEC=")
    running.await_output("report/level: new value active")
    running.await_output("session/lease: changed, but the new value needs a restart")
    running.sections += "nonsense = 1\n"
    running.configure()
    running.process.signal(signal.SIGHUP)
    running.await_output("the configuration was not changed")
    running.await_output("nonsense: unknown key")
    running.process.signal(signal.SIGTERM)
    running.await_notice("STOPPING=1")
    assert running.await_exit() == 0


def test_drain_is_bounded(daemon):
    """A transaction that cannot end keeps the daemon only for drain_timeout.  New ones are refused meanwhile."""
    daemon.drain = "4s"
    daemon.format_and_start()
    session, client = daemon.open_session(7), daemon.connect()
    client.say("commit", **commit_of(session))
    poll(lambda: daemon.admin("status")["transactions"], PATIENCE, "the transaction runs")
    daemon.process.signal(signal.SIGTERM)
    daemon.await_notice("STOPPING=1")
    assert client.ask("commit", "outcome", **commit_of(session, 2)).code == ENOTREADY
    assert daemon.await_exit() == 0
    assert "stopped with 1 running transactions" in daemon.output()


# --- kill -9


def test_sessions_survive_kill_9(running):
    def code_of(request, opened):
        return running.ask(request, "session_alive", session=opened.session, cluster=opened.cluster).code

    first, second = running.open_session(7), running.open_session(8)
    assert first.session != second.session
    kill_and_restart(running)
    again = running.open_session(7)
    assert (again.session, again.cluster) == (first.session, first.cluster)
    assert code_of("session_close", second) == ESESSION
    kill_and_restart(running)
    assert (code_of("session_keepalive", first), code_of("session_keepalive", second)) == (OK, ESESSION)


def test_an_outcome_survives_kill_9(running, proto):
    agent, client, commit = register(running), running.connect(), commit_of(running.open_session(7))
    client.say("commit", flags=proto.FLAG_DECISION_LOGGED, **commit)
    answer_both_branches(agent, "prepare", "vote", vote="VOTE_YES")
    assert client.receive("outcome").code == OK
    kill_and_restart(running)
    assert running.ask("outcome_query", "outcome", gtrid=commit["gtrid"]).code == OK
    agent = register(running)
    answer_both_branches(agent, "phase2_commit", "phase2_done", outcome="VOTE_YES")
    poll(lambda: not running.admin("in-doubt")["transactions"], PATIENCE, "the transaction ends")
    assert running.process.stop() == 0
    running.start()  # from a checkpoint now
    assert running.ask("outcome_query", "outcome", gtrid=commit["gtrid"]).code == OK


@pytest.mark.parametrize("point, is_durable",
                         [("append.before.SESSION_OPEN", False), ("append.after.SESSION_OPEN", True),
                          ("send.before.SESSION_OPENED", True),
                          ("send.after.SESSION_OPENED", True)])
def test_crash_points_around_a_session(daemon, point, is_durable):
    """After a restart, the same request gets the same session if its record was durable, and a new one otherwise."""
    daemon.sections = INIT + LONG_LEASE
    daemon.start(f"--crash-at={point}")
    client = daemon.connect()
    client.say("session_open", nonce=100)
    assert daemon.await_exit() == -signal.SIGKILL
    daemon.start()
    before = daemon.admin("status")["applied_slot"]
    slot = daemon.open_session(100).session % (1 << 28)  # see registry_number
    assert (slot <= before) == is_durable
    assert daemon.process.stop() == 0


@pytest.mark.parametrize("point", ["send.before.BRANCH_ENDED", "send.after.BRANCH_ENDED"])
def test_crash_points_in_the_answer_to_a_repeated_commit(daemon, point):
    """The leader dies while it tells the client that one branch is committed.  The commit ends after a restart."""
    def has_died():
        client.say("commit", **commit)
        return not daemon.process.running()

    daemon.sections = INIT + LONG_LEASE
    daemon.start(f"--crash-at={point}")
    agent, client, commit = register(daemon), daemon.connect(), commit_of(daemon.open_session(7))
    client.say("commit", **commit)
    answer_both_branches(agent, "prepare", "vote", vote="VOTE_YES")
    order = agent.receive("phase2_commit")
    agent.say("phase2_done", gtrid=order.gtrid, rm=order.rm, token=order.token, epoch=order.epoch, lock=LOCK,
              outcome="VOTE_YES")
    poll(has_died, PATIENCE, "the leader reaches its crash point")
    assert daemon.await_exit() == -signal.SIGKILL
    daemon.start()
    answer_both_branches(register(daemon), "phase2_commit", "phase2_done", outcome="VOTE_YES")
    poll(lambda: not daemon.admin("in-doubt")["transactions"], PATIENCE, "the transaction ends")
    assert daemon.ask("outcome_query", "outcome", gtrid=commit["gtrid"]).code == OK


# --- peers and operators


def test_random_bytes_do_not_kill_it(running, rng):
    with running.connect().socket as socket:
        for number in range(5000):
            # Every third message begins as a frame does.
            data = (b"" if number % 3 else b"\x08\x02\x12") + rng.randbytes(rng.randint(1, 300))
            socket.send_multipart([data] if number % 50 else [data, data])
        assert running.admin("status")["ok"]
        running.await_output("ignored a frame")
    assert running.process.stop() == 0


def test_an_operator_accepts_a_rejected_log(running):
    def rm_state():
        return running.admin("status")["rms"][0]["rm_state"]

    agent = register(running)
    assert rm_state() == "accepted"
    assert running.admin("accept-log", operator="ann")["code"] == ENOTA
    # This log never had the cursor's epoch.
    request = {"rm": b"bank_a", "lock": LOCK, "cursor": {"epoch": {"round": 1, "replica": 7}, "slot": 99}}
    agent.say("sweep_request", **request)
    running.await_output("is an older copy")
    assert rm_state() == "rejected"
    assert running.admin("accept-log", operator="ann")["ok"]
    running.await_output("operator ann accepts")
    agent = register(running)
    agent.ask("sweep_request", "sweep", **request)
    assert rm_state() == "accepted"


def test_what_operators_ask(running):
    agent, client, commit = register(running), running.connect(), commit_of(running.open_session(7))
    client.say("commit", **commit)
    assert agent.receive("prepare") is not None
    status = running.admin("status")
    expected = {"role": "txcoord", "leading": True, "sessions": 1, "transactions": 1, "pid": running.process.pid}
    assert {key: status[key] for key in expected} == expected
    assert [rm["up"] for rm in status["rms"]] == [True, True]

    gtrid, = [listed["gtrid"] for listed in running.admin("list")["transactions"]]
    shown, = running.admin("show", gtrid=gtrid)["transactions"]
    assert shown["state"] == "preparing" and [branch["rm"] for branch in shown["branches"]] == ["bank_a", "bank_b"]
    assert shown["branches"][0]["waits"].startswith("its vote, from ")

    # A branch has not voted, so not even an operator may commit the transaction.
    assert running.admin("resolve", gtrid=gtrid, verdict="commit", operator="ann")["code"] == EPROTO
    assert running.admin("resolve", gtrid=gtrid, verdict="rollback", operator="ann")["ok"]
    kill_and_restart(running)  # The operator got an answer, so the rollback must survive a crash.
    assert running.ask("outcome_query", "outcome", gtrid=commit["gtrid"], multi_branch=True).code == ROLLED_BACK


def test_requests_that_make_no_sense(running):
    unknown = "txc-00000000000000aa.1.1p"
    requests = {EINVAL: ["status", "", [], {"command": 7}, {"command": "dance"}, {"command": "x" * 8000},
                         {"command": "show"}, {"command": "show", "gtrid": "x"},
                         {"command": "resolve", "gtrid": unknown}],
                ENOTA: [{"command": "show", "gtrid": unknown},
                        {"command": "resolve", "gtrid": unknown, "verdict": "rollback"}]}
    for code, wrong in requests.items():
        for request in wrong:
            answer = running.admin_text(request if isinstance(request, str) else json.dumps(request))
            assert answer["ok"] is False and answer["code"] == code and answer["error"], request
