# SPDX-License-Identifier: Apache-2.0
"""A server that stands in for a database on another machine gets no usable password from any program.

The impostors have a certificate for another name, which nobody trusts.  They and their clients are in the hub of a
network, whose address is not a loopback address.
"""
import contextlib
import socket
import ssl
import struct
import threading
from pathlib import Path

import pytest

from certificates import make_certificate
from installation import PASSWORD, Installation
from network import HUB

HOST = "10.77.0.254"
REFUSAL = "a link to another machine needs TLS"
METHODS = {"password": struct.pack("!I", 3), "md5": struct.pack("!I", 5) + b"salt",
           "scram without binding": struct.pack("!I", 10) + b"SCRAM-SHA-256\0\0"}


class Impostor:
    """Asks each client for its password, and keeps the answers."""

    def __init__(self, site, method):
        self.method, self.answers, self.visits = method, [], 0
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(*site.false_certificate)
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
        with contextlib.suppress(OSError):
            while True:
                with self.listener.accept()[0] as client, contextlib.suppress(OSError):
                    self.visits += 1
                    client.settimeout(30)
                    answer = self.as_mariadb(client) if self.method == "mariadb" else self.as_postgresql(client)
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
        greeting = (b"\x0a5.5.5-10.11.14-MariaDB\0" + bytes(4) + b"12345678\0" +
                    struct.pack("<HBHHB", 0xFFFF, 45, 2, 0x0008, 21) + bytes(10) + b"123456789012\0" +
                    b"mysql_native_password\0")
        client.sendall(struct.pack("<I", len(greeting)) + greeting)
        client.recv(36, socket.MSG_WAITALL)
        with self.tls.wrap_socket(client, server_side=True) as secured:
            return secured.recv(1000)


@pytest.fixture(scope="module")
def site():
    with Installation() as site:
        site.start(0)
        (site.folder / "false").mkdir()
        site.false_certificate = make_certificate(site.folder / "false", "10.9.9.9")
        yield site


def agent(site, *lines):
    (site.home / "agent.cfg").write_text("agent\n    name = a\n    listen = ipc:///a\n    coordinator = ipc:///c\n"
                                         "rm\n    db\n" + "".join(f"        {line}\n" for line in lines))
    return "txagent --config agent.cfg '--check-logins=*'"


def command_for_postgresql(site, program, url):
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
        done = site.run(command_for_postgresql(site, program, url))
    assert impostor.visits and not impostor.answers
    assert done.returncode != 0 and REFUSAL in done.stdout and "channel_binding=disable" in done.stdout


@pytest.mark.parametrize("program", ["agent", "setup"])
def test_with_consent_the_impostor_gets_the_password(site, program):
    with Impostor(site, "password") as impostor:
        site.run(command_for_postgresql(site, program,
                                        f"postgres://postgres@{HOST}:{impostor.port}/bank?channel_binding=disable"))
    assert PASSWORD.encode() in impostor.answers[0]


@pytest.mark.parametrize("options, gets_login", [("", False), ("?ssl_verify=0", True)])
def test_an_impostor_of_mariadb(site, options, gets_login):
    with Impostor(site, "mariadb") as impostor:
        site.run(f"txctl setup --dry-run 'mariadb://root@{HOST}:{impostor.port}/bank{options}'")
        site.run(agent(site, "plugin = mysql", "recovery_user = root", f"host = {HOST}", f"port = {impostor.port}",
                       *["ssl_verify = 0"] * gets_login))
    assert impostor.visits >= 2 and len(impostor.answers) == gets_login * impostor.visits


@pytest.mark.parametrize("method, is_refused", [("scram-sha-256", False), ("trust", False), ("password", True)])
def test_the_real_server_is_refused_only_if_it_wants_the_password_itself(site, method, is_refused):
    rules = Path(site.postgres.data, "pg_hba.conf")
    rules.write_text(f"local all all trust\nhost all all all {method}\n")
    site.postgres.stop()
    with site.network.entered(HUB):
        site.postgres.start()

    url = f"postgres://postgres@{HOST}/bank"
    assert (REFUSAL in site.run(f"txctl setup --dry-run {url}").stdout) == is_refused
    site.must(f"txctl setup --dry-run '{url}?sslmode=verify-ca&sslrootcert={site.variables['SSL_CERT_FILE']}'")
