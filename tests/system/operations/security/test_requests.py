# SPDX-License-Identifier: Apache-2.0
"""Each role sends each message of the schema, about its own and another's session and database.  RULES says who may."""
import itertools
import json
import pathlib
import re

import pytest

import txcoord
from cases import slow_except
from cluster import Cluster
from keys import Keyed, KeyedPeer
from matrix import matches
from paths import TOP
from wire import Peer

AGENTS = {"mem_a": "mem_a", "mem_b": "mem_b"}
CLIENTS = {"client", "operator"}

# The role of each key, and the database that its line grants.
KEYS = {"mallory": ("client", "mem_a"), "nobody": ("client", None), "anna": ("operator", "mem_a"),
        "watcher": ("monitor", None), "agent_mem_a": ("agent", "mem_a"), "1": ("replica", None)}

# The messages, the roles that may send them, and what must be the sender's own.  A replica needs no grant of a
# database.
RULES = [
    ("admin", {role for role, _ in KEYS.values()}, ""),  # test_only_operators_give_commands has the rule for its body.
    ("session_open", CLIENTS, ""),
    ("session_keepalive session_close directory rollback rollback_notice name_notice kv_change kv_read kv_renew",
     CLIENTS, "session"),
    ("commit enlisted_done mixed_report snapshot_open snapshot_close exec branch_rollback branch_commit", CLIENTS,
     "session database"),
    ("outcome_notice", CLIENTS, "session database"),
    ("join outcome_query reservation_notice", CLIENTS, "database"),
    ("agent_hello", {"agent"}, "name database"),
    ("principal_query", {"agent"}, ""),
    ("vote phase2_done inquiry sweep_request lock_waits exec_reply replication_reply fenced", {"agent"}, "database"),
    ("participant_state pre_decided branch_ended", {"agent", "replica"}, "database"),
    # An agent names the branch of the one it asks.
    ("terminate pre_decide decided", {"agent", "replica"}, "database_at_leader"),
    ("admin_reply", {"agent", "replica"}, ""),
    ("paxos_*", {"replica"}, "name"),
    ("""session_opened session_alive directory_reply outcome decision not_leader kv_reply kv_renewed snapshot_ready
        snapshot_closed join_reply agent_welcome principal_reply prepare phase2_commit phase2_rollback inquiry_pending
        ended sweep deadlock agent_keys replication_query abandoned fence rollback_copy""", {"replica"}, ""),
]

SCHEMA = pathlib.Path(TOP, "src/wire/txcoord.proto").read_text(encoding="utf-8")
RECEIVERS = dict(re.findall(r"^    \w+ (\w+) = \d+; +// [A-Z, ]+ -> ([A-Z](?:, [A-Z])*)", SCHEMA, re.MULTILINE))


def rule_of(kind):
    (rule,) = [(roles, owned.split()) for patterns, roles, owned in RULES if matches(kind, patterns.split())]
    return rule


def is_allowed(kind, key, where, is_own, rm):
    (roles, owned), (role, granted) = rule_of(kind), KEYS[key]
    needs_grant = role != "replica" and ("database" in owned or ("database_at_leader" in owned and where == 1))
    return role in roles and (is_own or not {"session", "name"} & set(owned)) and (rm == granted or not needs_grant)


def fill(descriptor, values):
    """Returns the fields of a well-formed message.  Numbers that `values` lacks are 1."""
    fields = {}
    for field in descriptor.fields:
        if field.name in values:
            value = values[field.name]
        elif field.message_type:
            value = fill(field.message_type, values)
        elif field.type in (field.TYPE_BYTES, field.TYPE_BOOL):
            continue
        else:
            value = 1
        fields[field.name] = [value] if field.is_repeated else value
    return fields


class Site(Cluster):
    nonces = itertools.count(100)
    proto = None

    def peer(self, key, where=1):
        public = self.network.public["1" if where == 1 else f"agent_{where}"]
        return KeyedPeer(self.proto, self.network.endpoint(where), self.network.key(key), public)

    def open_session(self, key):
        """Returns a transaction of a new session.  The agents know its owner, so they judge each request at once."""
        opened = self.peer(key).ask("session_open", "session_opened", nonce=next(self.nonces))
        gtrid = {"cluster": opened.cluster, "session": opened.session, "n": 1, "mode": self.proto.MODE_2PC}
        for rm in AGENTS:
            agent = self.peer("shop", rm)
            agent.ask("exec", "exec_reply", gtrid=gtrid, rm=rm.encode())
            agent.say_and_hear("admin", "admin_reply", body=b"{}")  # No repeated request is still on its way.
        return gtrid

    def counters(self, where):
        local = Peer(self.proto, self.group.socket(1) if where == 1 else self.agent_endpoint(where))
        counters = json.loads(local.ask("admin", "admin_reply", body=b'{"command":"status"}').body)["counters"]
        return counters["denied"], counters.get("malformed", counters.get("frames_malformed"))

    def denies(self, key, where, kind, fields):
        """A daemon takes the messages of one connection in order, and answers a command of any role."""
        peer, (denied, malformed) = self.peer(key, where), self.counters(where)
        peer.say(kind, **fields)
        peer.say_and_hear("admin", "admin_reply", body=b'{"command":"status"}')
        after = self.counters(where)
        assert after[1] == malformed, f"the test's message is well formed: {fields}"
        return after[0] > denied


@pytest.fixture(scope="module")
def site(proto):
    keys = Keyed(1, AGENTS)
    keys.new("client", "shop", "--rm", "mem_a,mem_b")
    for name, (role, rm) in KEYS.items():
        if name not in keys.lines:
            keys.new(role, name, *(["--rm", rm] if rm else []), *(["--names", "/"] if role in CLIENTS else []))
    keys.write()
    with Site(agents=tuple(AGENTS), network=keys, settings={"lease": "60s"}) as site:
        site.proto = proto
        site.start_daemons()
        yield site


def test_each_message_has_a_rule(proto):
    assert {field.name for field in proto.Message.DESCRIPTOR.oneofs[0].fields} == set(RECEIVERS)
    assert all(map(rule_of, RECEIVERS))
    with pytest.raises(ValueError):
        rule_of("a_new_message")


def test_a_rollback_reaches_only_granted_databases(site):
    """The leader answers when the agents have rolled back the branches, and here they are dead."""
    gtrids, leader = {rm: site.open_session("mallory") for rm in AGENTS}, site.peer("mallory")
    for rm in AGENTS:
        site.processes[f"agent_{rm}"].kill()
    try:
        for rm, gtrid in gtrids.items():
            leader.say("rollback", gtrid=gtrid, branches=[{"rm": rm.encode(), "token": 1, "vote": site.proto.VOTE_YES}])
        first = leader.receive("outcome")
        assert (first.gtrid.session, first.code) == (gtrids["mem_b"]["session"], txcoord.Code.ROLLED_BACK)
    finally:
        for rm in AGENTS:
            site.start_agent(rm)
        site.wait_ready()


@pytest.mark.parametrize("kind", slow_except(RECEIVERS, *(
    kind for kind in RECEIVERS if not kind.startswith("paxos_") and not kind.endswith("_reply"))))
def test_who_may_send(site, kind):
    descriptor = site.proto.Message.DESCRIPTOR.fields_by_name[kind].message_type
    foreign, wrong = site.open_session("shop"), []
    for key, (role, _) in KEYS.items():
        own = site.open_session(key) if role in CLIENTS else foreign
        for is_own, rm in itertools.product((True, False), AGENTS):
            gtrid = own if is_own else foreign
            fields = fill(descriptor, gtrid | {
                "voucher": 0,  # test_propagation.py has the requests with vouchers.
                "gtrid": gtrid, "rm": rm.encode(), "agent": key.encode() if is_own else b"agent_mem_b", "replica": 1
                if is_own else 2, "nonce": next(site.nonces), "flags": 0, "name": b"/x", "endpoint": b"ipc://nowhere"})
            for where in {rm if receiver == "A" else 1 for receiver in RECEIVERS[kind].split(", ")}:
                if site.denies(key, where, kind, fields) == is_allowed(kind, key, where, is_own, rm):
                    wrong.append((key, where, "own" if is_own else "foreign", rm))
    assert not wrong
