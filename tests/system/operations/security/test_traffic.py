# SPDX-License-Identifier: Apache-2.0
"""What somebody can read who captures all traffic of a cluster, from txctl init on."""
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import golang
from capture import Capture
from installation import PASSWORD
from machines import Machines
from paths import TOP
from shop import EXAMPLES

pytestmark = pytest.mark.slow

CARDS = {"card_in_pg": "4111111111111111", "card_in_my": "5500005555555559"}
PG, MY = "postgres://postgres@10.77.0.254/bank", "mariadb://root@10.77.0.254/bank"
CLIENT = "export TXGATE_KEY=$(tail -n 1 given/application/application.key) TXCOORD_CA=$PWD/given/application/ca.pem"


class Site(Machines):
    def secrets(self) -> dict[str, str]:
        def last_word(path: str) -> str:
            return (self.home / "cluster" / path).read_text().split()[-1]
        return CARDS | {"key": last_word("application/application.key"), "console": last_word("console/console.key"),
                        "administrator": PASSWORD, "agent": last_word("passwords/bank_pg/txagent.password")}

    def use(self, gate: str) -> None:
        """Sends each card through the gateway and through the library, and looks at the console."""
        for rm, card in zip(("bank_pg", "bank_my"), CARDS.values()):
            body = json.dumps({"statements": [{"rm": rm, "sql": f"SELECT {card}"}]})
            assert card in self.must(f"{CLIENT}; curl -sS --fail-with-body --cacert $TXCOORD_CA {gate}/v1/oneshot "
                                     f"--json '{body}' -H \"Authorization: Bearer $TXGATE_KEY\"")
            assert card in self.must(f"TXCOORD_CONFIG=given/application/client.cfg txsql -c '@{rm} SELECT {card}'")
        self.must(f"curl -sSf --cacert cluster/console/ca.pem {gate}/api/cluster "
                  '-H "Authorization: Bearer $(tail -n 1 cluster/console/console.key)"')

    def total(self) -> int:
        return self.totals()[1]


class TestPlainText:
    """These tests come first, because a process can have only one network."""

    @pytest.fixture(scope="class")
    @classmethod
    def plain(cls):
        with Site() as plain:
            plain.has_tls, plain.postgres_method = False, "password"  # The capture can then find the passwords.
            plain.start(1)
            with Capture(plain.network) as plain.capture:
                plain.must("txctl init cluster --replicas 10.77.0.1 --gates 10.77.0.1 --plain-text gates,bank_my "
                           f"bank_pg={PG}?sslmode=disable bank_my={MY}")
                plain.edit("     operator\n+        databases = *")  # for txctl dump
                plain.take_steps(plain.must("txctl apply cluster"))
                plain.use("http://10.77.0.1:7480")
            yield plain

    def test_the_control_shows_all_secrets(self, plain):
        assert plain.capture.found(**plain.secrets()) == set(plain.secrets())

    @pytest.mark.parametrize("variables, word", [
        ("", f"bank_pg={PG}"), ("", f"bank_pg={PG}?sslmode=prefer"), ("PGSSLMODE=allow", f"bank_pg={PG}"),
        ("PGHOST=10.77.0.254", "bank_pg=postgres://postgres@/bank"),
        ("", "bank_pg=postgres://postgres@localhost/bank?hostaddr=10.77.0.254"), ("", f"bank_my={MY}")])
    def test_the_programs_of_a_dump_need_the_choice_too(self, plain, variables, word):
        dump = (f"rm -rf dump; {variables} TXCOORD_CONFIG=cluster/operator/client.cfg "
                f"txctl dump dump --rm {word[:7]} '{word}")
        with Capture(plain.network) as capture:
            assert "sslmode=disable" in plain.refused(dump + "'")
        assert not capture.found(postgresql=PASSWORD, mariadb="root\0")
        plain.must(f"{dump}{'&' if '?' in word else '?'}sslmode=disable'")

    @pytest.mark.parametrize("remote", ["pg", "my"])
    def test_so_does_the_tx_library(self, plain, remote):
        conninfo = PG if remote == "pg" else plain.postgres.conninfo()
        host = "host = 10.77.0.254" if remote == "my" else f"socket = {plain.mariadb.socket}"
        (plain.home / "tx.cfg").write_text(f"""coordinator = tcp://10.77.0.1:7400
rm
    bank_pg
        kind = pgsql
        conninfo = "{conninfo}"
    bank_my
        kind = mysql
        user = root
        {host}
""")
        program = ("TXCOORD_TX_CONFIG=tx.cfg TXCOORD_KEY=given/application/application.key "
                   f"TXCOORD_KEYRING=given/application/keyring {os.path.abspath('doc/examples/tx_connections')}")
        for choice, sends_login in ("", False), ("TXCOORD_PLAIN_TEXT=1", True):
            with Capture(plain.network) as capture:
                said = plain.run(f"{choice} {program}").stdout
            assert bool(capture.found(postgresql=PASSWORD, mariadb="root\0")) == sends_login, said
            assert ("needs TLS" in said) != sends_login, said


@pytest.fixture(scope="module")
def site():
    with Site() as site:
        site.start()
        with Capture(site.network) as site.capture:
            site.start_cluster()
            site.use("https://10.77.0.3:7480")
        yield site


def test_a_cluster_with_the_defaults_shows_no_secret(site):
    assert site.capture.found(**site.secrets()) == set()
    assert len(site.capture.packets) > 100_000


@pytest.fixture(scope="module")
def programs(site):
    """The command of each example, and the variables with which it reaches the databases."""
    node = shutil.copytree(EXAMPLES, site.folder / "node", ignore=shutil.ignore_patterns("node_modules"))
    subprocess.run(["npm", "install", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=node, timeout=300,
                   capture_output=True, check=True)
    go = golang.build(site.folder / "transfer", Path(TOP, "doc/examples/transfer.go"))
    site.postgres.psql("-c", "CREATE ROLE app LOGIN IN ROLE txcoord_bank; GRANT ALL ON acct TO app")
    site.must("mariadb -h 10.77.0.254 -u root -e 'CREATE USER app@localhost; GRANT ALL ON bank.acct TO app@localhost;"
              "GRANT txcoord_bank TO app@localhost; SET DEFAULT ROLE txcoord_bank FOR app@localhost'")
    own = (f"PG_DSN='{site.postgres.conninfo('app')}' MYSQL_DSN='app@unix({site.mariadb.socket})/bank' "
           f"PGHOST={site.postgres.folder} PGUSER=app PGDATABASE=bank "
           f"MYSQL_URL=mysql://app@localhost/bank?socketPath={site.mariadb.socket}")
    python = (f"{sys.executable} -BI -c 'import os, sys; sys.path.append(\"{EXAMPLES}\"); import order; "
              'order.Gateway(os.environ["TXGATE"], os.environ["TXGATE_KEY"]).run('
              '[{"rm": "bank_my", "sql": "UPDATE acct SET bal = bal + 5 WHERE id = 1"}])\'')
    return {"shell": f"sh {EXAMPLES}/transfer.sh", "python": python, "go": f"{own} {go} 5",
            "node": f"{own} {os.path.realpath(shutil.which('node'))} {node}/transfer.mjs 5"}


@pytest.mark.parametrize("language", ["shell", "python", "go", "node"])
def test_a_client_trusts_the_authority_and_sends_no_key_in_plain_text(site, programs, language):
    before = site.total()
    with Capture(site.network) as capture:
        site.must(f"{CLIENT}; TXGATE=https://10.77.0.2:7480 {programs[language]}")
        said = site.refused(f"{CLIENT}; TXGATE=http://10.77.0.2:7480 {programs[language]}")
        assert "TXCOORD_PLAIN_TEXT=1" in said
        said = site.refused(f"{CLIENT}; unset TXCOORD_CA; TXGATE=https://10.77.0.2:7480 {programs[language]}")
        assert "certificate" in said
    assert site.total() == before + 5
    assert capture.found(**site.secrets()) == set()
