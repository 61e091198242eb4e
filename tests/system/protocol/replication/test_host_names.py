# SPDX-License-Identifier: Apache-2.0
"""Endpoints with host names: three replicas, an agent and an application, while DNS is silent or changes its
answers."""
import contextlib
import socket
import subprocess

import pytest

import name_server
from cluster import Cluster, poll
from keys import Keyed

pytestmark = pytest.mark.asan

PORT = 7400  # the test has a network of its own
PATIENCE = 60


def host(one):
    """The name of a replica (a number) or an agent (its kind)."""
    return f"host-{one}.txcoord.test"


class Named(Keyed):
    """Each daemon has a loopback address of its own, and the others know only its name."""

    def __init__(self, dns, has_keys):
        super().__init__(3, {"mem": "mem_a,mem_b"})
        self.dns = dns
        self.new("operator", "anna", "--rm", "mem_a,mem_b")
        self.write()
        if not has_keys:
            self.keyring = None
        for number, one in enumerate(self.addresses, 2):
            self.place(one, f"127.0.0.{number}")

    def place(self, one, address, *others):
        """The daemon listens at this address from its next start on.  Its name also has the other addresses."""
        self.addresses[one] = f"tcp://[{address}]:{PORT}" if ":" in address else f"tcp://{address}:{PORT}"
        self.dns.addresses[host(one)] = [*others, address]

    def endpoint(self, one):
        return f"tcp://{host(one)}:{PORT}"

    agent_endpoint = endpoint

    def listens(self, one):
        return self.addresses[one]


class Application:
    """One txsql that runs for a whole case."""

    def __init__(self, cluster):
        self.output = cluster.path("txsql.out")
        with open(self.output, "wb") as out:
            self.child = subprocess.Popen([cluster.program("txsql"), "-k", "-C", cluster.endpoint], text=True,
                                          bufsize=1,
                                          stdin=subprocess.PIPE, stdout=out, stderr=out, env=cluster.environment())
        self.asked = 0

    def said(self):
        with open(self.output, encoding="utf-8") as file:
            return file.read()

    def commit(self, count):
        """Until so many more transactions have committed.  One that meets an election or a new agent may fail."""
        goal = self.said().count(" committed\n") + count

        def has_committed():
            said = self.said()
            committed = said.count(" committed\n")
            if committed < goal and said.count("list the resource managers") == self.asked:  # \help ends an attempt
                self.child.stdin.write("\\begin\n@mem_a add k -1;\n@mem_b add k 1;\n\\commit\n\\help\n")
                self.asked += 1
            return committed >= goal

        poll(has_committed, PATIENCE, f"{count} more commits")

    def end(self):
        self.child.stdin.close()
        poll(lambda: self.child.poll() is not None, PATIENCE, "the application ends")
        assert self.child.returncode in (0, 2, 3, 4), f"txsql has one of its own exit codes: {self.said()}"


@contextlib.contextmanager
def installation(dns, has_keys=True):
    dns.silence(())
    names = Named(dns, has_keys)
    with Cluster(agents=("mem",), replicas=3, network=names, settings={"lease": "60s"}) as cluster:
        if has_keys:
            cluster.variables = {"TXCOORD_KEY": names.key("anna"), "TXCOORD_KEYRING": names.keyring}
        cluster.sections["mem"] = "".join(f'    {rm}\n        plugin = mem\n        file = "{cluster.path(rm)}.store"\n'
                                          for rm in ("mem_a", "mem_b"))
        cluster.start_daemons()
        application = Application(cluster)
        try:
            application.commit(1)
            yield cluster, application
        finally:
            application.child.kill()
            application.child.wait()


def introduce_all_replicas(cluster, application):
    """Lets each replica lead once.  Then everybody has all addresses, whichever replica a later election chooses."""
    def has_led(number):
        if not cluster.group.leads(number):
            cluster.txctl("leader", "transfer", str(number))
            return False
        application.commit(1)
        return cluster.group.leads(number)

    for number in cluster.group.members:
        poll(lambda number=number: has_led(number), PATIENCE, f"replica {number} leads during a commit")


@pytest.fixture(scope="module")
def dns():
    if lack := name_server.missing():
        pytest.skip(f"a DNS server of its own needs {lack}")
    with name_server.isolated():
        yield name_server.Dns()


@pytest.mark.slow
def test_commits_go_on_while_a_replica_is_down_and_dns_is_silent(dns):
    with installation(dns) as (cluster, application):
        group = cluster.group
        introduce_all_replicas(cluster, application)
        down = group.followers()[0]
        dns.silence(dns.addresses)
        group.kill(down)
        poll(lambda: dns.waiting(host(down)) >= 4, PATIENCE, "both replicas, the agent and the application ask DNS")
        application.commit(20)

        # The others reach the replica at its last address.  The replica itself must look up their names.
        dns.silence([host(down)])
        group.start(down)
        group.await_caught_up(down, PATIENCE)

        application.end()
        for name, process in sorted(cluster.processes.items()):
            assert process.stop(PATIENCE) == 0, f"{name} ends while its lookup waits: {cluster.tail(name)}"


def has_ipv6():
    """A kernel can lack IPv6, or have it turned off on all interfaces."""
    return " ::1/128 " in subprocess.check_output(["ip", "address", "show", "lo"], text=True)


def move_everybody(cluster, application):
    group, names = cluster.group, cluster.network
    introduce_all_replicas(cluster, application)
    with contextlib.ExitStack() as stack:
        # The first replica gets another address.  The second one gets an IPv6 address, if the kernel has IPv6.  The
        # third one gets two more, of which one refuses connections, and the other one never answers.
        stack.enter_context(socket.create_server(("127.0.1.4", PORT)))
        places = {1: ["127.0.1.1"], 2: ["::1" if has_ipv6() else "127.0.1.2"],
                  3: ["127.0.1.5", "127.0.1.3", "127.0.1.4"]}
        for number, addresses in places.items():
            group.kill(number)
            names.place(number, *addresses)
            group.config(number, join=False)
            # The third replica must not win the election.  txctl status gives each replica one second, which the
            # silent address uses up.  The command then reports no leader, and this test could not watch the group.
            if number == 3:
                group.leader(PATIENCE)
            group.start(number)
        cluster.processes["agent_mem"].kill()
        names.place("mem", "127.0.1.6")
        cluster.start_agent("mem")
        cluster.wait_ready(PATIENCE)
        for number in places:
            group.await_caught_up(number, PATIENCE)
        application.commit(3)
    application.end()


@pytest.mark.slow
def test_new_addresses_are_followed(dns):
    with installation(dns) as (cluster, application):
        move_everybody(cluster, application)


@pytest.mark.slow
def test_new_addresses_are_followed_without_keys(dns):
    with installation(dns, has_keys=False) as (cluster, application):
        move_everybody(cluster, application)


def test_txctl_waits_for_dns_and_names_it_as_the_cause(dns):
    with installation(dns) as (cluster, _):
        dns.silence([host("mem")])
        status = [cluster.program("txctl"), "--agent", cluster.network.endpoint("mem"), "status", "--timeout"]
        with subprocess.Popen([*status, f"{PATIENCE}s"], stdout=subprocess.DEVNULL, env=cluster.environment()) as txctl:
            poll(lambda: dns.waiting(host("mem")), PATIENCE, "txctl asks DNS")
            dns.silence(())
            assert txctl.wait() in (0, 3), "the request, which txctl sends only once, has waited for the address"

        dns.silence([host("mem")])
        code, _, said = cluster.tool("txctl", *status[1:], "2s")
        assert code != 0 and f"no address for {host('mem')}" in said, f"txctl ends, and says why: {said}"

        del dns.addresses[host(1)]
        cluster.group.kill(1)
        poll(lambda: f"cannot look up {host(1)}" in cluster.tail("txcoord_2", 1000), PATIENCE,
             "a replica logs the failure")
