# SPDX-License-Identifier: Apache-2.0
"""A server that stands in for a database on another machine gets no usable password from any program.

The impostors have a certificate for another name, which nobody trusts.  They and their clients are in the hub of a
network, whose address is not a loopback address.
"""
import contextlib
import os
import socket
import ssl
import struct
import threading
import urllib.parse
from pathlib import Path

import pytest

from certificates import make_certificate
from cluster import Cluster
from installation import PASSWORD, Installation
from network import HUB
from processes import Process, poll

HOST = "10.77.0.254"
REFUSAL = "a link to another machine needs TLS"
METHODS = {"password": struct.pack("!I", 3), "md5": struct.pack("!I", 5) + b"salt",
           "scram without binding": struct.pack("!I", 10) + b"SCRAM-SHA-256\0\0"}


def packet(number, body):
    """Frames a message of MariaDB's protocol."""
    return struct.pack("<I", len(body) | number << 24) + body


def greeting(offers_tls):
    return packet(0, b"\x0a5.5.5-10.11.14-MariaDB\0" + bytes(4) + b"12345678\0" +
                  struct.pack("<HBHHB", 0xFFFF if offers_tls else 0xF7FF, 45, 2, 0x0008, 21) + bytes(10) +
                  b"123456789012\0mysql_native_password\0")


def ask_for_clear_text(client, number):
    """Takes a login to MariaDB, and switches to the method that sends the password itself.  Returns both answers."""
    answer = client.recv(1000)
    with contextlib.suppress(OSError):
        client.sendall(packet(number, b"\xfemysql_clear_password\0"))
        answer += client.recv(1000)
    return answer


class Impostor:
    """Asks each client for its password, and keeps the answers."""

    def __init__(self, site, method, certificate=None):
        self.method, self.answers, self.visits = method, [], 0
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(*certificate or site.false_certificate)
        with site.network.entered(HUB):
            self.listener = socket.create_server((HOST, 0))
        self.port = self.listener.getsockname()[1]
        self.thread = threading.Thread(target=self.serve)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *unused):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.thread.join()
        self.listener.close()

    def serve(self):
        act = {"mariadb": self.as_mariadb, "mariadb without TLS": self.as_plain_mariadb,
               "service": self.as_service}.get(self.method, self.as_postgresql)
        with contextlib.suppress(OSError):
            while True:
                with self.listener.accept()[0] as client, contextlib.suppress(OSError):
                    self.visits += 1
                    client.settimeout(30)
                    answer = act(client)
                    self.answers += [answer] * bool(answer)

    def as_postgresql(self, client):
        client.recv(8)
        client.sendall(b"S")
        with self.tls.wrap_socket(client, server_side=True) as secured:
            secured.recv(1000)
            secured.sendall(b"R" + struct.pack("!I", 4 + len(METHODS[self.method])) + METHODS[self.method])
            answer = secured.recv(1000)
            return answer if answer.startswith(b"p") else b""

    def as_mariadb(self, client):
        client.sendall(greeting(offers_tls=True))
        client.recv(36, socket.MSG_WAITALL)
        with self.tls.wrap_socket(client, server_side=True) as secured:
            return ask_for_clear_text(secured, 3)

    def as_plain_mariadb(self, client):
        client.sendall(greeting(offers_tls=False))
        return ask_for_clear_text(client, 2)

    def as_service(self, client):
        with self.tls.wrap_socket(client, server_side=True) as secured:
            return secured.recv(4000)

    def expect(self, gets_password, said=""):
        assert self.visits, said
        assert PASSWORD.encode() in b"".join(self.answers) if gets_password else not self.answers, said


@pytest.fixture(scope="module")
def site():
    with Installation() as site:
        site.start(0)
        (site.folder / "false").mkdir()
        site.false_certificate = make_certificate(site.folder / "false", "10.9.9.9")
        yield site


@pytest.fixture(scope="module")
def cluster():
    """Some programs ask a coordinator before they connect to a database."""
    with Cluster() as cluster:
        cluster.start_databases(rows=1, balance=1)
        cluster.start_daemons()
        yield cluster


def section(name, lines):
    return f"    {name}\n" + "".join(f"        {line}\n" for line in lines)


def agent(site, *lines, listen="ipc:///a", coordinator="ipc:///c"):
    (site.home / "agent.cfg").write_text(f"agent\n    name = a\n    listen = {listen}\n"
                                         f"    coordinator = {coordinator}\nrm\n" + section("db", lines))
    return "txagent --config agent.cfg '--check-logins=*'"


def command_for(site, program, url):
    if program == "agent":
        return agent(site, "plugin = pgsql", "recovery_user = postgres", f'conninfo = "{url}"')
    return {"setup": "txctl setup --dry-run '{}'", "dev": "txcoord dev --temporary '{}'",
            "init": "rm -rf new; txctl init new --replicas 127.0.0.1 'db={}'"}[program].format(url)


@pytest.mark.parametrize("method", METHODS)
@pytest.mark.parametrize("program, options", [
    ("agent", ""), ("agent", "?sslmode=require"), ("agent", "?channel_binding=prefer"), ("setup", ""), ("init", ""),
    pytest.param("dev", "", marks=pytest.mark.slow)])
def test_an_impostor_of_postgresql_gets_nothing(site, program, options, method):
    with Impostor(site, method) as impostor:
        url = f"postgres://postgres@{HOST}:{impostor.port}/bank{options}"
        done = site.run(command_for(site, program, url))
    assert impostor.visits and not impostor.answers
    assert done.returncode != 0 and REFUSAL in done.stdout and "channel_binding=disable" in done.stdout


@pytest.mark.parametrize("program", ["agent", "setup"])
def test_with_consent_the_impostor_gets_the_password(site, program):
    with Impostor(site, "password") as impostor:
        site.run(command_for(site, program, f"postgres://postgres@{HOST}:{impostor.port}/bank?channel_binding=disable"))
    assert PASSWORD.encode() in impostor.answers[0]


@pytest.mark.parametrize("method, consent", [("mariadb", "ssl_verify=0"), ("mariadb without TLS", "sslmode=disable")])
@pytest.mark.parametrize("program", ["setup", "init", pytest.param("dev", marks=pytest.mark.slow)])
def test_an_impostor_of_mariadb(site, program, method, consent):
    for options in "", f"ssl_ca={site.false_certificate[0]}", consent:
        with Impostor(site, method) as impostor:
            done = site.run(command_for(site, program, f"mariadb://root@{HOST}:{impostor.port}/bank?{options}"))
        impostor.expect(options == consent, done.stdout)


@pytest.mark.parametrize("method, consent", [("mariadb", "ssl_verify = 0"),
                                             ("mariadb without TLS", "accept = plain_text")])
def test_an_agent_at_an_impostor_of_mariadb(site, method, consent):
    for line in "", f"ssl_ca = {site.false_certificate[0]}", consent:
        with Impostor(site, method) as impostor:
            done = site.run(agent(site, "plugin = mysql", "recovery_user = root", f"host = {HOST}",
                                  f"port = {impostor.port}", line))
        impostor.expect(line == consent, done.stdout)


def dump(site, cluster, rm, url, variables=""):
    return site.run(f"rm -rf night; {variables} txctl -C {cluster.endpoint} dump night --rm {rm} '{rm}={url}'").stdout


@pytest.mark.slow
@pytest.mark.parametrize("options, variables", [
    ("", ""), ("sslmode=require", ""), ("", "PGSSLMODE=allow PGCHANNELBINDING=prefer"), ("sslrootcert=lost.pem", ""),
    ("sslmode=require", "PGSSLROOTCERT=lost.pem"), ("passfile={passfile}", "PGPASSWORD="),
    ("passfile={escaped}", "PGPASSWORD="), ("ssl%6Dode=prefer&channel%5Fbinding=prefer", ""),
    ("channel_binding=disable", "")])
def test_a_dump_at_an_impostor_of_postgresql(site, cluster, options, variables):
    passfile = site.home / "passfile"
    passfile.write_text(f"*:*:*:*:{PASSWORD}\n")
    passfile.chmod(0o600)
    options = options.format(passfile=passfile, escaped=urllib.parse.quote(str(passfile), safe=""))
    with Impostor(site, "password") as impostor:
        said = dump(site, cluster, "bank_pg", f"postgres://postgres@{HOST}:{impostor.port}/bank?{options}", variables)
    impostor.expect("disable" in options, said)


@pytest.mark.slow
@pytest.mark.parametrize("method", ["mariadb", "mariadb without TLS"])
def test_a_dump_at_an_impostor_of_mariadb(site, cluster, method):
    (site.home / "tls.cnf").write_text("[client]\nssl\n")
    for options in "", f"ssl_ca={site.false_certificate[0]}", "default_file=tls.cnf", "sslmode=disable":
        with Impostor(site, method) as impostor:
            said = dump(site, cluster, "bank_my", f"mariadb://root@{HOST}:{impostor.port}/bank?{options}")
        impostor.expect("disable" in options, said)


@pytest.mark.slow
@pytest.mark.parametrize("method", ["password", "mariadb", "mariadb without TLS"])
@pytest.mark.parametrize("consents", [False, True])
def test_the_tx_library_at_an_impostor(site, cluster, method, consents):
    (site.home / "tx.cnf").write_text("[client]\n" + "skip-ssl\n" * consents)
    with Impostor(site, method) as impostor:
        conninfo = cluster.postgres.conninfo()
        if method == "password":
            conninfo = f"host={HOST} port={impostor.port}" + " channel_binding=disable" * consents
        my = ["kind = mysql", f"host = {HOST}", f"port = {impostor.port}", "user = root", "default_file = tx.cnf"]
        (site.home / "tx.cfg").write_text(f"coordinator = {cluster.endpoint}\nrm\n" + section("bank_my", my) +
                                          section("bank_pg", ["kind = pgsql", f'conninfo = "{conninfo}"']))
        if method == "mariadb" and consents:
            (site.home / "tx.cnf").write_text("[client]\nssl-verify-server-cert=0\n")
        done = site.run(f"TXCOORD_TX_CONFIG=tx.cfg {os.path.abspath(cluster.program('doc/examples/tx_connections'))}")
    impostor.expect(consents, done.stdout)


@pytest.mark.slow
@pytest.mark.parametrize("shown, trusted", [("false", None), ("false", "false"), ("true", "false"), ("true", "true")])
def test_a_service_gets_its_token_only_with_a_trusted_certificate_for_its_name(site, cluster, shown, trusted):
    certificates = {"false": site.false_certificate,
                    "true": (site.folder / "databases.pem", site.folder / "databases.key")}
    token = site.home / "token"
    token.write_text(PASSWORD)
    token.chmod(0o600)
    with Impostor(site, "service", certificates[shown]) as impostor:
        agent(site, "plugin = http", f"url = https://{HOST}:{impostor.port}/pay", f"token_file = {token}",
              f"ssl_ca = {certificates[trusted][0]}" if trusted else "", listen=f"ipc://{site.home}/a",
              coordinator=cluster.endpoint)
        process = Process([*site.prefix, f"{site.usr}/bin/txagent", "--config", f"{site.home}/agent.cfg"],
                          site.log_folder / "agent.log", env=site.variables)
        try:
            poll(lambda: impostor.visits > 1, 60, "the agent tries a second time")
        finally:
            process.kill()
    impostor.expect(shown == trusted == "true", site.logs())


def demand(site, *rules):
    """Gives the real PostgreSQL these rules for logins over the network."""
    Path(site.postgres.data, "pg_hba.conf").write_text("\n".join(["local all all trust", *rules, ""]))
    site.postgres.stop()
    with site.network.entered(HUB):
        site.postgres.start()


@pytest.mark.parametrize("method, is_refused", [("scram-sha-256", False), ("trust", False), ("password", True)])
def test_the_real_server_is_refused_only_if_it_wants_the_password_itself(site, method, is_refused):
    demand(site, f"host all all all {method}")
    url = f"postgres://postgres@{HOST}/bank"
    assert (REFUSAL in site.run(f"txctl setup --dry-run {url}").stdout) == is_refused
    site.must(f"txctl setup --dry-run '{url}?sslmode=verify-ca&sslrootcert={site.variables['SSL_CERT_FILE']}'")


def test_the_check_before_an_upgrade_tries_the_account_of_each_key(site):
    site.postgres.psql("-c", f"CREATE ROLE shop LOGIN PASSWORD '{PASSWORD}'")
    demand(site, "host all shop all password", "host all all all scram-sha-256")
    check = agent(site, "plugin = pgsql", "recovery_user = postgres", f"conninfo = postgres://{HOST}/bank", "accounts",
                  "    shop", "        user = shop", listen="tcp://127.0.0.1:7500")
    assert REFUSAL in site.refused(check)


@pytest.mark.slow
def test_apply_stops_before_it_cuts_an_agent_off(site):
    demand(site, "host all all all scram-sha-256")
    site.must(f"txctl init upgraded --replicas 127.0.0.1 orders=postgres://postgres@{HOST}/orders")
    state = (site.home / "upgraded/state.json").read_text()
    demand(site, "host all all all password")
    with open(site.home / "upgraded/cluster.cfg", "a", encoding="utf-8") as description:
        description.write("txagent\n    agent\n        branch_timeout = 50s\n")
    said = site.refused("txctl apply upgraded --timeout 1ms")
    assert REFUSAL in said and "no revision was written" in said
    assert (site.home / "upgraded/state.json").read_text() == state
