# SPDX-License-Identifier: Apache-2.0
"""Keys: three replicas and two agents on TCP, and everybody who should not be let in, or should not say that."""
import concurrent.futures
import json
import os
import signal
import subprocess
import threading

import pytest

import txcoord
from cluster import Cluster, Process, poll
from databases import free_port
from keys import Keyed, KeyedPeer
from shop import Gateway, send
from wire import VERSION

AGENTS = {"mem_a": "mem_a", "mem_b": "mem_b"}
EPERM = -30


def tool(cluster, name, who, *arguments, text=""):
    """Runs txctl or txsql with somebody's key, over TCP."""
    os.environ["TXCOORD_KEY"] = cluster.network.key(who)
    try:
        return cluster.tool(name, "--coordinator", cluster.endpoint, *arguments, text=text)
    finally:
        del os.environ["TXCOORD_KEY"]


def status(cluster):
    """Of the leader, over its Unix socket."""
    return cluster.group.await_status(cluster.group.leader())


def directory(cluster):
    return sorted((rm["rm"], rm["agent"], rm["endpoint"], rm["up"]) for rm in status(cluster)["rms"])


def reload_keyring(cluster, agents=AGENTS):
    """Writes the changed keyring, and waits until the replicas and these agents have read it."""
    def digests():
        return ({cluster.ask_agent(kind, "status").get("keyring") for kind in agents} |
                {cluster.group.status(number).get("keyring") for number in cluster.group.running()})

    before = digests() | {None}
    cluster.network.write()
    for name in (*map(cluster.group.name, cluster.group.running()), *(f"agent_{kind}" for kind in agents)):
        cluster.processes[name].signal(signal.SIGHUP)
    poll(lambda: len(now := digests()) == 1 and not now & before, 60, "every daemon has the new keyring")


class World:
    """A session of the client shop, and the means to attack it."""

    def __init__(self, cluster, proto):
        self.cluster, self.proto = cluster, proto
        self.leader = cluster.group.leader()
        self.victim = self.peer("shop")
        self.session = self.victim.ask("session_open", "session_opened", nonce=int.from_bytes(os.urandom(7), "big") + 1)
        assert self.session.code == 0 and self.session.session, f"shop has a session: {self.session}"

    def server(self, where):
        """The public key of a replica (a number) or an agent (its kind)."""
        return self.cluster.network.public[str(where) if isinstance(where, int) else f"agent_{where}"]

    def peer(self, who, where=None):
        """Connected to the leader or to where, with the key of that name."""
        where = where or self.leader
        return KeyedPeer(self.proto, self.cluster.network.endpoint(where), who and self.cluster.network.key(who),
                         self.server(where))

    def gtrid(self, number=1):
        return self.proto.Gtrid(cluster=self.session.cluster, session=self.session.session, n=number,
                                mode=self.proto.MODE_2PC)

    def hello(self, agent, rm):
        """A registration for somebody else's endpoint."""
        entry = {"rm": rm.encode(), "agent": agent.encode(), "endpoint": b"tcp://127.0.0.1:6666", "up": True,
                 "incarnation": 7}
        return {"agent": agent.encode(), "incarnation": 7, "cluster": self.session.cluster, "entries": [entry],
                "version": 2}

    def attacks(self):
        """What only others may say to a coordinator."""
        gtrid, branch = self.gtrid(), {"gtrid": self.gtrid(), "rm": b"mem_a", "token": 1}
        mine = {"session": self.session.session, "cluster": self.session.cluster}
        return {
            "agent_hello": self.hello("agent_mem_a", "mem_a"),
            "vote": {**branch, "vote": self.proto.VOTE_YES},
            "phase2_done": {**branch, "outcome": self.proto.VOTE_YES},
            "inquiry": branch,
            "decided": {**branch, "vote": self.proto.VOTE_YES},
            "session_keepalive": {**mine, "low": 1000, "sent_ms": 1},
            "session_close": mine,
            "commit": {"gtrid": gtrid, "low": 1, "timeout_ms": 1000},
            "rollback": {"gtrid": gtrid},
            "rollback_notice": {"gtrid": gtrid},
            "name_notice": {"gtrid": gtrid},
            "rollback_copy": {"gtrid": gtrid},
            "paxos_prepare": {"epoch": {"round": 1 << 30, "replica": 3}, "replica": 3, "cluster": self.session.cluster},
            "paxos_transfer": {"replica": 3, "cluster": self.session.cluster},
        }

    def counter(self):
        counters = self.cluster.group.await_status(self.leader)["counters"]
        return counters["messages_refused"] + counters["dropped"]

    def check_unharmed(self, before):
        alive = self.victim.ask("session_keepalive", "session_alive", session=self.session.session,
                                cluster=self.session.cluster, low=1, sent_ms=1)
        assert alive.code == 0 and alive.low <= 1, f"the session lives, and its mark is where it was: {alive}"
        assert directory(self.cluster) == before, "the directory is as before"
        assert self.cluster.group.leader() == self.leader, "the same replica leads"


def refuses(world, who, messages):
    """Every one of these is refused without an answer."""
    before = directory(world.cluster)
    for kind, fields in messages.items():
        count, peer = world.counter(), world.peer(who)
        peer.say(kind, **fields)
        poll(lambda count=count: world.counter() > count, 30, f"{kind} of {who} is refused")
        assert not peer.hears(50), f"{kind} of {who} has no answer"
    world.check_unharmed(before)


@pytest.fixture(scope="module")
def cluster():
    keys = Keyed(3, AGENTS)
    for role, name, *options in (("client", "shop", "--rm", "mem_a,mem_b"), ("client", "mallory", "--rm", "mem_b"),
                                 ("operator", "anna"), ("monitor", "prometheus"), ("client", "stranger"),
                                 ("client", "revoked")):
        keys.new(role, name, *options)
    del keys.lines["stranger"]
    keys.write()
    # Victims send no keepalives.  Cases check that no attack has changed the leader, so a short pause must not change
    # it.
    settings = {"lease": "60s", "group": "election = 4s"}
    with pytest.MonkeyPatch.context() as patch, \
            Cluster(agents=tuple(AGENTS), replicas=3, network=keys, settings=settings) as cluster:
        patch.setenv("TXCOORD_KEYRING", keys.keyring)
        for kind, name in AGENTS.items():  # they keep their data when the agent is restarted
            cluster.sections[kind] = f'    {name}\n        plugin = mem\n        file = "{cluster.path(name)}.store"\n'
        cluster.start_daemons()
        del keys.lines["revoked"]
        reload_keyring(cluster)
        cluster.wait_ready()
        yield cluster


# --- who may connect


def test_a_client_with_a_key_runs_transactions(cluster):
    code, out, said = tool(cluster, "txsql", "shop", text="\\begin\n@mem_a set x 0;\n@mem_b set x 0;\n\\commit\n")
    assert code == 0, f"it is committed: {(code, out, said)}"


def test_nobody_without_a_known_key_is_heard(cluster, proto):
    world = World(cluster, proto)
    before = directory(cluster)
    for who in (None, "stranger", "revoked"):
        for kind, fields in {"directory": {}, **world.attacks()}.items():
            peer = world.peer(who)
            peer.say(kind, **fields)
            assert not peer.hears(100), f"{kind} of {who} has no answer"
        agent = world.peer(who, "mem_a")
        agent.say("admin", body=b'{"command":"status"}')
        assert not agent.hears(200), f"an agent does not answer {who}"
    assert world.peer("shop").ask("directory", "directory_reply").entries, "a known key has an answer"
    world.check_unharmed(before)


def test_an_empty_keyring_lets_nobody_in(cluster, proto):
    keys, agent, world = cluster.network, cluster.processes["agent_mem_b"], World(cluster, proto)
    asked = {"gtrid": world.gtrid(), "rm": b"mem_b"}
    assert world.peer("shop", "mem_b").ask("branch_rollback", "branch_ended", **asked).code, "the agent answers"
    whole = dict(keys.lines)
    digest = status(cluster)["keyring"]
    try:
        keys.lines.clear()
        keys.write()
        agent.signal(signal.SIGHUP)
        poll(lambda: cluster.ask_agent("mem_b", "status")["keyring"] != digest, 30, "the agent has the empty keyring")
        late = world.peer("shop", "mem_b")
        late.say("branch_rollback", **asked)
        assert not late.hears(300), "it answers nobody"
    finally:
        keys.lines.update(whole)
        keys.write()
        agent.signal(signal.SIGHUP)
    poll(lambda: {"keyring": digest, "registered": True}.items() <= cluster.ask_agent("mem_b", "status").items(), 30,
         "it is registered again")
    assert world.peer("shop", "mem_b").ask("branch_rollback", "branch_ended", **asked).code, "it answers again"


def test_daemons_make_their_own_keys(cluster):
    """As doc/operations/security.md sets machines up; the group is one of its own."""
    coordinator, agent = (f"tcp://127.0.0.1:{free_port()}" for _ in range(2))
    keyring, socket = cluster.path("own.keyring"), f"ipc://{cluster.path('own.sock')}"
    plugins = os.path.join(cluster.build, "tests/lib/mem/.libs")
    configs = {
        "txcoord": cluster.write("own_txcoord.cfg", f"""coordinator
    listen = {coordinator}
    listen = {socket}
    keyring = {keyring}
log
    directory = {cluster.path("own_log")}
"""),
        "txagent": cluster.write("own_txagent.cfg", f"""agent
    name = own
    listen = {agent}
    coordinator = {coordinator}
    keyring = {keyring}
    plugins = {plugins}
    key = {cluster.path("own_agent.key")}
rm
    own_rm
        plugin = mem
""")}

    def start(program, config, *options):
        return subprocess.run([cluster.program(program), "--config", config, *options], capture_output=True, text=True,
                              check=False, timeout=60)

    lines = []
    for program, config in configs.items():
        done = start(program, config, "--init")
        assert done.returncode == 0 and done.stdout.count("\n") == 1, f"{program} --init prints one line: {done}"
        lines.append(done.stdout)
    assert lines[0].split()[1:] == ["replica", "1", f"at={coordinator}"], f"the replica's line: {lines}"
    assert lines[1].split()[1:] == ["agent", "own", "rm=own_rm", f"at={agent}"], f"the agent's line: {lines}"
    for name in ("own_log.key", "own_agent.key"):
        assert os.stat(cluster.path(name)).st_mode & 0o777 == 0o600, f"only its owner reads the key: {name}"
    done = start("txcoord", configs["txcoord"])
    assert done.returncode == 78, f"without a keyring it does not start: {done}"
    assert lines[0].strip() in done.stderr, f"it repeats its line: {done}"
    for program, keyring_text, says in (
            ("txcoord", None, "cannot read the keyring"), ("txagent", "", "does not have the key of this process"),
            ("txagent", lines[1], f"has no line with at={coordinator}"),
            ("txagent", lines[0] + lines[1].partition(" at=")[0], "lacks the endpoint (at=)"),
            ("txagent", lines[0] + lines[1].replace("own_rm", "other"), "lacks a resource manager (rm=)"),
            ("txagent", lines[0].replace("replica 1", "agent one") + lines[1], "in the line of agent one"),
            ("txcoord", lines[0].replace("replica 1", "replica 2"), "has another role or name")):
        if keyring_text is not None:
            cluster.write("own.keyring", keyring_text)
        done = start(program, configs[program], "--check-config")
        assert done.returncode == 78 and says in done.stderr, f"--check-config says: {says}: {done}"
    cluster.write("own.keyring", "".join(lines))
    for program, config in configs.items():
        assert start(program, config, "--check-config").returncode == 0, "--check-config accepts the whole keyring"
    for program, config in configs.items():
        cluster.others.append(Process([cluster.program(program), "--config", config],
                                      cluster.path(f"own_{program}.log"), env=cluster.environment()))

    def is_served():
        code, out, _ = cluster.tool("txctl", "--coordinator", socket, "--json", "status")
        return code in (3, 4) and out and [rm["up"] for rm in json.loads(out)["rms"]] == [True]
    poll(is_served, 30, "the agent is registered")


# --- who may say what


def test_a_client_cannot_speak_for_others(cluster, proto):
    world = World(cluster, proto)
    refuses(world, "mallory", world.attacks())


def test_an_agent_cannot_speak_for_another(cluster, proto):
    world = World(cluster, proto)
    refuses(world, "agent_mem_b", world.attacks())
    stolen = world.hello("agent_mem_b", "mem_a")  # under its own name, but for a resource manager of another
    refuses(world, "agent_mem_b", {"agent_hello": stolen})
    # This hello would put another endpoint into the directory.
    refuses(world, "agent_mem_b", {"agent_hello": world.hello("agent_mem_b", "mem_b")})
    code = world.peer("agent_mem_b").ask("session_open", "session_opened", nonce=5).code
    assert code == EPERM, "an agent cannot open a session"


def test_a_replica_cannot_speak_for_another(cluster, proto):
    world = World(cluster, proto)
    other = next(number for number in (1, 2) if number != world.leader)
    paxos = {kind: fields for kind, fields in world.attacks().items() if kind.startswith("paxos")}
    refuses(world, str(other), paxos)


def relay(peer, kind, fields, **envelope):
    peer.socket.send(peer.proto.Frame(version=VERSION, messages=[{kind: fields, **envelope}]).SerializeToString())


def test_a_relayed_request_has_the_rights_of_its_sender(cluster, proto):
    world = World(cluster, proto)
    before, follower = directory(cluster), cluster.group.followers()[0]
    owner = world.peer("shop", follower)
    keepalive = {"session": world.session.session, "cluster": world.session.cluster, "low": 1, "sent_ms": 1}
    relay(owner, "session_keepalive", keepalive, relay_step=proto.RELAY_REQUESTED)
    assert owner.receive("session_alive").code == 0

    for kind in "session_close", "session_keepalive", "commit", "rollback":
        count, mallory = world.counter(), world.peer("mallory", follower)
        relay(mallory, kind, world.attacks()[kind], relay_step=proto.RELAY_REQUESTED)
        poll(lambda count=count: world.counter() > count, 30, f"the leader refuses {kind}")
    world.check_unharmed(before)


@pytest.mark.parametrize("who", ["mallory", "agent_mem_b", "anna"])
def test_only_replicas_relay(cluster, proto, who):
    """The key 0 would stand for a sender on the follower's Unix socket, which has all rights."""
    world = World(cluster, proto)
    before, count = directory(cluster), world.counter()
    peer = world.peer(who)
    relay(peer, "session_close", world.attacks()["session_close"], relay_step=proto.RELAY_FORWARDED,
          relay_replica=cluster.group.followers()[0], relay_route=1, relay_key=0)
    poll(lambda: world.counter() > count, 30, "the message is refused")
    world.check_unharmed(before)


def test_sql_needs_a_grant(cluster, proto):
    world = World(cluster, proto)
    entry = next(rm for rm in world.peer("mallory").ask("directory", "directory_reply").entries if rm.rm == b"mem_a")
    reply = world.peer("mallory", "mem_a").ask(
        "exec", "exec_reply", gtrid=world.gtrid(), rm=b"mem_a", incarnation=entry.incarnation, seq=1, low=1,
        timeout_ms=1000, body=proto.Statements(statements=[{"sql": b"set x 6"}]).SerializeToString())
    assert reply.code == EPERM and b"rm=" in reply.error.text, f"it is refused: {reply}"
    code, out, said = tool(cluster, "txsql", "mallory", text="\\begin\n@mem_a get x;\n")
    assert code and "client mallory" in said and "rm=" in said, f"txsql says why: {(code, out, said)}"


def test_a_commit_needs_a_grant_for_each_branch(cluster, proto):
    world = World(cluster, proto)
    own = world.peer("mallory").ask("session_open", "session_opened", nonce=99)
    gtrid = proto.Gtrid(cluster=own.cluster, session=own.session, n=1, mode=proto.MODE_2PC)
    branches = [{"rm": rm, "token": 1, "count": 1, "vote": proto.VOTE_YES, "vote_epoch": own.epoch}
                for rm in (b"mem_b", b"mem_a")]
    refuses(world, "mallory", {"commit": {"gtrid": gtrid, "low": 1, "branches": branches}})


def test_a_closed_session_keeps_its_owner(cluster, proto):
    """Its three-phase commits can still be decided."""
    world = World(cluster, proto)
    world.victim.ask("session_close", "session_alive", session=world.session.session, cluster=world.session.cluster)
    gtrid, count = world.gtrid(), world.counter()
    gtrid.mode = proto.MODE_3PC
    thief = world.peer("mallory")
    thief.say("commit", gtrid=gtrid, low=1, branches=[{"rm": b"mem_b", "token": 1, "count": 1}])
    poll(lambda: world.counter() > count, 30, "it is refused")
    assert not thief.hears(50), "it has no answer"


def test_status_names_whose_keyring_is_wrong(cluster):
    keys = cluster.network

    def said_with(lines):
        environment = cluster.environment() | {"TXCOORD_KEY": keys.key("anna"),
                                               "TXCOORD_KEYRING": cluster.write("annas.keyring", "".join(lines))}
        return subprocess.run([cluster.program("txctl"), "--coordinator", cluster.endpoint, "status"], env=environment,
                              capture_output=True, text=True, check=False, timeout=60).stderr

    said = said_with(line for name, line in keys.lines.items() if name != "agent_mem_b")
    assert "agent agent_mem_b cannot be asked" in said and "no line of the keyring has at=" in said, \
        f"the missing line: {said}"
    assert "this txctl has another" in said and said.count("has another") == 1, \
        f"its own keyring is the odd one: {said}"
    wrong = [line.replace(keys.public["agent_mem_b"], keys.public["stranger"]) for line in keys.lines.values()]
    poll(lambda: "does not have the key that the keyring names" in said_with(wrong), 30, "the wrong key is named")


def test_a_reload_repairs_missing_endpoints(cluster):
    """The replicas of a new group start with a keyring that does not say where they are."""
    keys = Keyed(3, {})
    whole = dict(keys.lines)
    keys.lines = {name: line.partition(" at=")[0] + "\n" for name, line in whole.items()}
    keys.write()
    with Cluster(agents=(), replicas=3, network=keys) as new:
        new.group.start_all()
        for number in (1, 2, 3):
            poll(lambda number=number: "cannot connect to replica" in new.tail(new.group.name(number), 100), 30,
                 "it says so")
        keys.lines = whole
        keys.write()
        for process in new.processes.values():
            process.signal(signal.SIGHUP)
        assert new.group.leader(), "one of them leads"


def test_a_branch_belongs_to_the_client_that_began_it(cluster, proto):
    world = World(cluster, proto)
    entry = next(rm for rm in world.victim.ask("directory", "directory_reply").entries if rm.rm == b"mem_b")
    about = {"gtrid": world.gtrid(), "rm": b"mem_b"}
    statement = {"incarnation": entry.incarnation, "low": 1, "timeout_ms": 30000,
                 "body": proto.Statements(statements=[{"sql": b"add y 1"}]).SerializeToString()}
    owner = world.peer("shop", "mem_b")
    reply = owner.ask("exec", "exec_reply", **about, **statement, seq=1)
    assert reply.code == 0, f"the branch is begun: {reply}"
    thief = world.peer("mallory", "mem_b")
    stolen = thief.ask("exec", "exec_reply", **about, **statement, seq=1, token=reply.token)
    assert stolen.code == EPERM, f"a statement of another client is refused: {stolen}"
    for kind, fields in {"branch_rollback": {}, "branch_commit": {"token": reply.token, "count": 1}}.items():
        count = cluster.ask_agent("mem_b", "status")["counters"]["refused"]
        thief.say(kind, **about, **fields)
        poll(lambda count=count: cluster.ask_agent("mem_b", "status")["counters"]["refused"] > count, 30,
             f"{kind} is refused")
    assert not thief.hears(50), "the thief has no answer"
    ended = owner.ask("branch_commit", "branch_ended", **about, token=reply.token, count=1, flags=proto.FLAG_FIRST)
    assert ended.code == 0, f"its owner commits it: {ended}"


def test_only_operators_give_commands(cluster, proto):
    world = World(cluster, proto)
    for who in ("mallory", "agent_mem_b", "1"):
        for where in (world.leader, "mem_a"):
            answer = json.loads(world.peer(who, where).ask("admin", "admin_reply", body=b'{"command":"status"}').body)
            assert answer["code"] == EPERM, f"{who} gets no status of {where}: {answer}"
    code, out, said = tool(cluster, "txctl", "prometheus", "status")
    assert code in (0, 3) and " leads;" in out, f"a monitor reads: {(code, said)}"
    code, out, said = tool(cluster, "txctl", "prometheus", "--yes", "agent", "forget", "agent_mem_a")
    assert code == 2 and "EPERM" in said, f"a monitor changes nothing: {(code, said)}"
    code, out, said = tool(cluster, "txctl", "anna", "--yes", "leader", "transfer")
    assert code == 0, f"an operator may: {(code, out, said)}"
    logs = "".join(cluster.tail(cluster.group.name(number), 200) for number in (1, 2, 3))
    assert "operator anna gives the command leader-transfer" in logs, f"it is on record: {logs}"
    assert "monitor prometheus may not give the command agent-forget" in logs, f"so is the refusal: {logs}"


def test_a_key_without_a_keyring_names_the_variable(cluster, monkeypatch):
    monkeypatch.delenv("TXCOORD_KEYRING", raising=False)
    with pytest.raises(txcoord.Error, match="set TXCOORD_KEYRING"):
        txcoord.Client(cluster.endpoint, key=cluster.network.key("stranger"))


def test_an_unknown_key_is_not_retryable(cluster):
    """Nobody knows the key "stranger", only the replicas know "early", and only txgate knows its own client."""
    def connect():
        with pytest.raises(txcoord.Error) as caught:
            txcoord.Client(cluster.endpoint, key=keys.key("stranger"))
        return caught.value

    def run_statement():
        with txcoord.Client(cluster.endpoint, key=keys.key("early")) as client:
            with pytest.raises(txcoord.Error) as caught:
                txcoord.run(client, lambda tx: tx.execute("mem_a", "nop"), timeout=3600)
            return caught.value

    keys = cluster.network
    keys.new("client", "early", "--rm", "mem_a")
    reload_keyring(cluster, agents=())
    gate = Gateway(cluster)
    with open(gate.keyring, "a", encoding="ascii") as keyring:
        keyring.writelines(line for name, line in keys.lines.items() if name != "shop")
    gate.start()
    with concurrent.futures.ThreadPoolExecutor() as threads:  # each of them waits for seconds
        answer = threads.submit(send, gate.port, "POST", "/v1/transactions", {},
                                {"Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"})
        errors = {"the coordinator": threads.submit(connect), "an agent": threads.submit(run_statement)}
    gate.kill()
    for kind in AGENTS:
        cluster.processes[f"agent_{kind}"].signal(signal.SIGHUP)
    for peer, error in ((peer, future.result()) for peer, future in errors.items()):
        assert error.code == EPERM and not error.retryable and "refuses the key" in str(error), \
            f"{peer} refuses it: {error!r}"
    problem = answer.result().body
    assert (problem["status"], problem["retry"]) == (403, "no") and "refuses the key" in problem["detail"], \
        f"txgate: {problem}"


# --- replaced keys


@pytest.mark.slow
def test_keys_are_replaced_and_revoked_under_load(cluster):
    """Money moves all the time; every key but one is replaced, and one is revoked."""
    keys, stop, done, failures = cluster.network, threading.Event(), [], []

    def transfer(tx):
        tx.execute("mem_a", "add money -1")
        tx.execute("mem_b", "add money 1")

    def work():
        try:
            with txcoord.Client(cluster.endpoint, key=keys.key("shop"), keyring=keys.keyring) as client:
                while not stop.is_set():
                    txcoord.run(client, transfer, timeout=20)
                    done.append(1)
        except txcoord.Error as error:
            failures.append(repr(error))

    def moves_on():
        count = len(done)
        poll(lambda: len(done) > count + 20 or failures, 60, "transfers go on")
        assert not failures, f"no transfer fails: {failures}"

    worker = threading.Thread(target=work)
    worker.start()
    try:
        moves_on()
        keys.new("client", "late")
        reload_keyring(cluster)
        del keys.lines["late"]
        reload_keyring(cluster)  # every connection is cut
        moves_on()
        for role, name, process, options in (
                ("replica", "2", "txcoord_2", ["--at", keys.endpoint(2)]),
                ("agent", "agent_mem_a", "agent_mem_a", ["--rm", "mem_a", "--at", keys.endpoint("mem_a")])):
            old = keys.lines[name]
            keys.new(role, name, *options, file=f"{name}.new")
            reload_keyring(cluster)
            moves_on()
            os.replace(keys.key(f"{name}.new"), keys.key(name))
            cluster.processes[process].stop()
            cluster.restart(process)
            moves_on()
            keys.lines[name] = keys.lines.pop(f"{name}.new")
            assert keys.lines[name] != old, "the key is another one"
            reload_keyring(cluster)
            moves_on()
    finally:
        stop.set()
        worker.join()
    assert not failures, f"no transfer failed: {failures}"
    text = "\\begin\n@mem_a get money;\n@mem_b get money;\n"
    code, out, said = tool(cluster, "txsql", "shop", "--tuples-only", "--quiet", text=text)
    moved = [int(line.split()[-1]) for line in out.splitlines()]
    assert moved == [-len(done), len(done)], f"all of it moved, once: {(len(done), code, out, said)}"
