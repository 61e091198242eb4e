# SPDX-License-Identifier: Apache-2.0
"""No program logs in to a database on another machine without TLS, unless plain text is chosen by name.

The servers have no TLS.  They and their clients are in the hub of a network, whose address is not a loopback address.
"""
import pytest

from capture import Capture
from installation import PASSWORD, Installation

HOST = "10.77.0.254"
PG, MY = f"postgres://postgres@{HOST}/bank", f"mariadb://root@{HOST}/bank"
REFUSAL = "a link to another machine needs TLS"


class Site(Installation):
    has_tls = False
    postgres_method = "password"

    def write(self, name: str, text: str) -> str:
        (self.home / name).write_text(text)
        return str(self.home / name)

    def is_refused(self, command: str) -> bool:
        """Checks that a command is refused exactly if no login of it shows in the network."""
        with Capture(self.network) as capture:
            done = self.run(command)
        logins = capture.found(postgresql=PASSWORD, mariadb="root\0")
        assert (REFUSAL in done.stdout) == (not logins), f"{logins}: {done.stdout}"
        assert logins or done.returncode != 0
        return not logins

    def agent_is_refused(self, *lines: str, variables: str = "") -> bool:
        self.write("agent.cfg", "agent\n    name = a\n    listen = ipc:///a\n    coordinator = ipc:///c\nrm\n    db\n" +
                   "".join(f"        {line}\n" for line in lines))
        return self.is_refused(f"{variables} txagent --config agent.cfg --check-logins=db")


@pytest.fixture(scope="module")
def site():
    with Site() as site:
        site.start(0)
        site.write("services", f"[far]\nhost={HOST}\n[lax]\nhost={HOST}\nsslmode=prefer\n"
                               f"[plain]\nhost={HOST}\nsslmode=disable\n")
        site.write("far.cnf", f"[client]\nhost={HOST}\n")
        site.write("outer.cnf", f"!include {site.home}/far.cnf\n")
        site.write("plain.cnf", f"[client]\nhost={HOST}\nskip-ssl\n")
        site.write(".my.cnf", f"[far]\nhost={HOST}\n")
        site.variables["PGSERVICEFILE"] = f"{site.home}/services"
        yield site


@pytest.mark.parametrize("options, variables, is_refused", [
    (f"host={HOST}", "", True), (f"host={HOST} sslmode=prefer", "", True), (f"host={HOST} sslmode=allow", "", True),
    (f"host=localhost hostaddr={HOST}", "", True), (f"host=/nowhere,{HOST}", "", True),
    ("service=far", "", True), ("service=lax", "", True), ("", f"PGHOST={HOST}", True),
    ("host=localhost", f"PGHOSTADDR={HOST}", True), (f"host={HOST}", "TXCOORD_PLAIN_TEXT=0", True),
    ("host=127.0.0.1", "", False), ("host=localhost", "", False), (f"host={HOST} sslmode=disable", "", False),
    ("service=plain", "", False), (f"host={HOST}", "TXCOORD_PLAIN_TEXT=1", False)])
def test_an_agent_of_postgresql(site, options, variables, is_refused):
    assert site.agent_is_refused("plugin = pgsql", "recovery_user = postgres", f'conninfo = "dbname=bank {options}"',
                                 variables=variables) == is_refused


@pytest.mark.parametrize("line, is_refused", [
    (f"host = {HOST}", True), ("default_file = ${HOME}/far.cnf", True), ("default_file = ${HOME}/outer.cnf", True),
    ("default_group = far", True), ("host = 127.0.0.1", False), ("default_file = ${HOME}/plain.cnf", False)])
def test_an_agent_of_mariadb(site, line, is_refused):
    assert site.agent_is_refused("plugin = mysql", "recovery_user = root", "database = bank", line) == is_refused


@pytest.mark.parametrize("lines", [("plugin = pgsql", "recovery_user = postgres", f"conninfo = {PG}"),
                                   ("plugin = mysql", "recovery_user = root", f"host = {HOST}")])
def test_accept_chooses_plain_text(site, lines):
    assert not site.agent_is_refused(*lines, "accept = clocks", "accept = plain_text")


@pytest.mark.parametrize("url, choice, is_refused", [
    (f"http://{HOST}/pay", "", True), ("http://127.0.0.1.test/pay", "", True), ("http://[fd77::1]:80/pay", "", True),
    (f"http://{HOST}/pay", "accept = plain_text", False), ("http://[::1]:80/pay", "", False),
    ("http://localhost/pay", "", False), (f"https://{HOST}/pay", "", False)])
def test_a_service(site, url, choice, is_refused):
    site.write("service.cfg", "agent\n    name = a\n    listen = ipc:///a\n    coordinator = ipc:///c\n"
                              f"rm\n    pay\n        plugin = http\n        url = {url}\n        {choice}\n")
    done = site.run("txagent --config service.cfg --check-config")
    assert (done.returncode != 0, REFUSAL in done.stdout) == (is_refused, is_refused), done.stdout


@pytest.mark.parametrize("url", [PG, MY])
def test_txctl_setup(site, url):
    assert site.is_refused(f"txctl setup --dry-run {url}")
    assert not site.is_refused(f"txctl setup --dry-run --accept plain_text {url}")
    said = site.must(f"txctl setup --dry-run {url}?sslmode=disable")
    assert ("sslmode=disable" if url == PG else "accept = plain_text") in said, "the agent gets the choice"


@pytest.mark.parametrize("name, url", [("one", PG), ("two", MY)])
def test_txctl_init_takes_the_choice_only_from_the_description(site, name, url):
    init = f"--replicas 127.0.0.1 --work {name} {name}={url}"
    assert site.is_refused(f"TXCOORD_PLAIN_TEXT=1 txctl init refused_{name} {init}")
    site.must(f"txctl init {name} --plain-text {name} {init}")

    site.must(f"sed -i 's/accept = plain_text/accept = clocks/' {name}/cluster.cfg")
    state = (site.home / name / "state.json").read_text()
    assert '"accept = plain_text"' in site.refused(f"txctl apply {name} --timeout 1ms")
    assert (site.home / name / "state.json").read_text() == state


@pytest.mark.slow
@pytest.mark.parametrize("url", [PG, MY])
def test_txcoord_dev(site, url):
    url = url.replace("/bank", "/trial")
    site.postgres.psql("-c", "DROP DATABASE IF EXISTS trial", "-c", "CREATE DATABASE trial")
    site.mariadb.sql("CREATE OR REPLACE DATABASE trial")
    assert site.is_refused(f"txcoord dev --temporary {url}")
    assert "TXCOORD=" in site.must(f"txcoord dev --temporary {url}?sslmode=disable")
