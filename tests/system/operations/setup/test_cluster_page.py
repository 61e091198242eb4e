# SPDX-License-Identifier: Apache-2.0
"""doc/operations/cluster.md: its commands run as they are printed, on three machines with keys, and with real
databases.

The tests of this module share one cluster.  Only the network of the page's addresses is changed.
"""
import contextlib
import glob
import json
import os
import pathlib
import pty
import re
import shlex
import tempfile

import pytest

import network
from databases import MariaDb, Postgres
from machines import Machines
from paths import TOP
from processes import poll

PAGE = pathlib.Path(TOP, "doc/operations/cluster.md").read_text(encoding="utf-8").replace("10.0.0.", "10.77.0.")
PASSWORD = "Adm1n-secret"
TRANSFER = ("txsql -c '\\begin' -c '@bank_pg UPDATE acct SET bal = bal - 1' -c '@bank_my UPDATE acct SET bal = "
            "bal + 1' -c '\\commit'")


def commands(heading):
    section = PAGE.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return "".join(re.findall(r"^```sh\n(.*?)^```", section, re.MULTILINE | re.DOTALL)).replace("\\\n", "").splitlines()


class Site(Machines):
    """The machines and the databases of the page."""

    def must(self, command, **options):
        done = self.run(command, **options)
        assert done.returncode == 0, f"{command}\n{done.stdout}\n{self.logs()}"
        return done.stdout

    def refused(self, command):
        done = self.run(command)
        assert done.returncode != 0, f"{command}\n{done.stdout}"
        return done.stdout

    def follow(self, command):
        """Runs a command of the page as its reader does, who confirms questions and repeats txctl status."""
        if command.startswith("export "):
            name = command.split()[1].partition("=")[0]
            self.environment[name] = self.must(f"{command}; printf %s ${name}")
            return ""
        if command == "txctl status":
            self.await_health()
        keyboard, terminal = pty.openpty()
        try:
            os.write(keyboard, b"yes\n")
            return self.must(command, stdin=terminal) if command.startswith("txctl replace") else self.must(command)
        finally:
            os.close(keyboard)
            os.close(terminal)

    def await_health(self):
        def is_healthy():
            done = self.run("txctl status --json")
            return done.returncode == 0 and "bank_pg" in done.stdout and "bank_my" in done.stdout
        poll(is_healthy, 120, "all replicas and both databases are up")

    def members(self):
        """The numbers of the members, as the leader has them."""
        def ask():
            answer = json.loads(self.must("txctl member list --json"))
            return answer["leader"] and \
                json.loads(self.must(f"txctl member list --json -C {answer['leader']['endpoint']}"))
        return [member["replica"] for member in poll(ask, 120, "a replica leads")["members"]]

    def transfer(self, directory):
        def balances():
            return int(self.postgres.psql("-c", "SELECT bal FROM acct")), int(self.mariadb.sql("SELECT bal FROM acct"))
        first, second = balances()
        assert "committed" in self.must(f"TXCOORD_CONFIG={directory}/client.cfg {TRANSFER}")
        poll(lambda: balances() == (first - 1, second + 1), 120, "both databases have the transfer")

    def files(self, directory):
        top = pathlib.Path(self.home, directory)
        return {str(path.relative_to(top)): path.read_text(encoding="utf-8") for path in top.rglob("*")
                if path.is_file()}


def start_databases(site, directory, stack):
    table = "CREATE TABLE acct (bal int); INSERT INTO acct VALUES (100)"
    site.postgres = Postgres(f"{directory}/pg", ["listen_addresses=*"], template="postgres")
    with open(f"{site.postgres.data}/pg_hba.conf", "a", encoding="ascii") as file:
        file.write("host all all 10.77.0.0/24 scram-sha-256\n")
    site.mariadb = MariaDb(f"{directory}/my", ["--skip-networking=0", "--bind-address=0.0.0.0", "--skip-name-resolve"],
                           "mariadb")
    for number, server in ((1, site.postgres), (2, site.mariadb)):
        stack.callback(server.stop)
        with site.network.entered(number):
            server.start()
    site.postgres.psql("-c", "CREATE DATABASE bank", "-c", f"ALTER ROLE postgres PASSWORD '{PASSWORD}'",
                       database="postgres")
    site.postgres.psql("-c", table)
    site.mariadb.sql(f"CREATE DATABASE bank; USE bank; {table}; CREATE USER root@'%' IDENTIFIED BY '{PASSWORD}';"
                     "GRANT ALL ON *.* TO root@'%' WITH GRANT OPTION", database=None)
    site.environment.update(PGPASSWORD=PASSWORD, MYSQL_PWD=PASSWORD)


@pytest.fixture(scope="module")
def site():
    """The cluster after "Start the cluster".  site.said has the output of each command."""
    lacking = network.missing()
    if lacking:
        pytest.skip(f"these tests need {lacking}")
    with tempfile.TemporaryDirectory(prefix="txc-page.") as directory, contextlib.ExitStack() as stack:
        os.chmod(directory, 0o755)
        net = network.Network(3)
        stack.callback(net.remove)
        site = Site(directory, net)
        stack.callback(lambda: [site.switch_off(number) for number in list(site.running)])
        start_databases(site, directory, stack)
        for number in (1, 2, 3):
            site.switch_on(number)
        site.said = [site.follow(command) for command in commands("Start the cluster")]
        del site.environment["PGPASSWORD"], site.environment["MYSQL_PWD"]
        yield site


def test_ten_commands_lead_to_a_commit(site):
    listed = commands("Start the cluster")
    assert len(listed) <= 10
    assert not any(re.search(r"[;&|`]|\$\(", command) for command in listed), "each line is one command"
    assert "committed" in site.said[-1]
    for command in listed:
        assert not command.startswith(("scp", "ssh", "export")) or f"    {command}\n" in site.said[0], \
            "init prints the next commands"
    site.transfer("cluster/application")


def test_each_directory_has_only_its_own_secrets(site):
    pg, my = ({f"passwords/{rm}/txagent.password", f"passwords/{rm}/txagent_recovery.password"}
              for rm in ("bank_pg", "bank_my"))
    daemons = {"txcoord.key", "txagent.key"}
    keys = []
    for directory, expected in (("10.77.0.1", daemons | pg), ("10.77.0.2", daemons | my),
                                ("10.77.0.3", daemons | pg | my | {"txgate.key"}), ("application", {"application.key"}),
                                ("operator", {"operator.key", "console.key"})):
        files = site.files(f"cluster/{directory}")
        assert {name for name in files if not name.endswith((".cfg", "keyring", "install"))} == expected
        assert not any(os.stat(f"{site.home}/cluster/{directory}/{name}").st_mode & 0o077 for name in (".", *expected))
        assert not any(PASSWORD in text or site.home in text for text in files.values())
        keys += [text.split()[-1] for name, text in files.items() if name.endswith(".key")]
    assert len(set(keys)) == len(keys)
    assert len(set(site.files("cluster/passwords").values())) == 4
    assert not any(password.strip() in site.said[0] for password in site.files("cluster/passwords").values())


def test_a_daemon_reads_only_its_own_secrets(site):
    def readable(user):
        return site.run(f"ssh root@10.77.0.3 \"cd /etc/txcoord; runuser -u {user} -- find . -type f -readable "
                        "'(' -name '*.key' -o -name '*.password' ')' 2>/dev/null\"").stdout.split()
    assert readable("txcoord") == ["./txcoord.key"]
    assert [name for name in readable("txagent") if name.endswith(".key")] == ["./txagent.key"]
    assert readable("nobody") == []


def test_a_key_has_only_its_role(site):
    assert "committed" not in site.refused(TRANSFER)
    site.refused("TXCOORD_CONFIG=cluster/application/client.cfg txctl leader transfer")
    site.refused("TXCOORD_KEY=cluster/operator/console.key txctl leader transfer")
    site.must("TXCOORD_KEY=cluster/operator/console.key txctl member list")


def test_txgate_reaches_the_cluster(site):
    get = "import urllib.request; urllib.request.urlopen('http://127.0.0.1:7480/readyz')"
    command = " ".join([*site.network.inside(3), f'env no_proxy=127.0.0.1 python3 -c "{get}"'])
    poll(lambda: site.run(command).returncode == 0, 120, "txgate sees a leader")


def test_nothing_is_overwritten(site):
    before = site.files("cluster")
    assert "overwrites nothing" in site.refused(commands("Start the cluster")[0])
    assert site.files("cluster") == before
    site.must("scp -r cluster/10.77.0.2 root@10.77.0.1:")
    assert "another machine" in site.refused("ssh root@10.77.0.1 10.77.0.2/install")
    site.refused("ssh root@10.77.0.1 10.77.0.1/install --init")


def test_a_machine_does_not_get_a_revoked_key_back(site):
    """The script install takes the keyring that scp has brought."""
    site.must("cp -a cluster changed; sed -i '/ monitor console$/d' changed/keyring")
    site.must("scp -r changed/10.77.0.2 root@10.77.0.2:changed")
    assert site.must("ssh root@10.77.0.2 cat changed/keyring") == site.must("cat changed/keyring")


def test_a_running_replica_is_not_replaced(site):
    before = site.files("cluster")
    assert "runs: check the host" in site.refused("txctl replace cluster 10.77.0.3 --yes")
    assert "no replica on this host" in site.refused("txctl replace cluster 10.77.0.9 --yes")
    assert site.files("cluster") == before
    assert len(site.members()) == 3


def test_a_lost_machine_is_replaced(site):
    listed = commands("Replace a replica that has lost its disk")
    site.must("cp -r cluster/application running_application")
    site.switch_off(3)
    site.switch_on(3)
    site.must("scp -r cluster/10.77.0.3 root@10.77.0.3:")
    assert "txcoord does not start" in site.refused("ssh root@10.77.0.3 10.77.0.3/install")
    assert "txctl replace" in site.logs()
    site.switch_off(3)
    site.switch_on(3)

    assert "--yes" in site.refused(listed[0])
    said = [site.follow(command) for command in listed]
    assert re.findall(r"^    (.*)$", said[0], re.MULTILINE) == listed[1:], "replace prints the rest of the procedure"
    site.await_health()
    assert site.members() == [1, 2, 4]
    assert os.path.islink(f"{site.home}/cluster/10.77.0.1/keyring")
    for host in glob.glob("10.*", root_dir=f"{site.home}/cluster"):
        for daemon in ("txcoord", "txagent"):
            site.must(f"ssh root@{host} runuser -u {daemon} -- {daemon} --config /etc/txcoord/{daemon}.cfg "
                      "--check-config")

    # Now a commit needs the vote of the new replica, and the application has the old keyring.
    site.must("ssh root@10.77.0.1 systemctl kill txcoord")
    poll(lambda: site.run("txctl leader transfer 4").returncode == 0 or '"leading": true' in
         site.run("txctl status --json -C tcp://10.77.0.3:7400").stdout, 120, "the new replica leads")
    site.transfer("running_application")
    site.must("ssh root@10.77.0.1 systemctl restart txcoord")
    site.await_health()


def test_a_replacement_can_be_repeated_and_keeps_own_settings(site):
    before = site.members()
    site.switch_off(1)
    site.switch_on(1)
    site.must("printf 'session\\n    max = 777\\n' >>cluster/10.77.0.1/txcoord.cfg")
    site.must("txctl replace cluster 10.77.0.1 --yes")
    for command in re.findall(r"^    (.*)$", site.must("txctl replace cluster 10.77.0.1 --yes"), re.MULTILINE):
        site.must(command)
    site.await_health()
    assert site.members() == [*before[1:], max(before) + 2]
    site.must("ssh root@10.77.0.1 grep 777 /etc/txcoord/txcoord.cfg")
    site.transfer("cluster/application")


def test_a_directory_runs_by_hand_wherever_it_is(site):
    """Also: after a failure in the second database, init goes on with the accounts that it has made in the first."""
    site.postgres.psql("-c", "CREATE DATABASE one", "-c", "CREATE DATABASE two", database="postgres")
    init = (f"PGPASSWORD={PASSWORD} txctl init single --replicas localhost --gates localhost --work by_hand "
            "one=postgres://postgres@10.77.0.1/one two=postgres://postgres@10.77.0.1/")
    assert "run the same command again" in site.refused(init + "misspelt")
    assert "the account exists" in site.refused(init.replace("single", "other") + "two")
    site.must(init + "two")
    site.must("cp -rL single/localhost 'a copy'; chown -R nobody 'a copy'; mv single/application 'an application'")
    start = "\n".join(commands("Without systemd")).replace("/srv/txcoord", "\"$PWD/a copy\"")
    pathlib.Path(site.home, "by_hand").write_text(start + r"""
export TXCOORD_CONFIG='an application/client.cfg'
until txsql -c '\begin' -c '@one SELECT 1' -c '@two SELECT 1' -c '\commit'; do [ $SECONDS -lt 120 ]; sleep 0.1; done
""", encoding="utf-8")
    site.must("chmod 755 . by_hand; chown -R nobody 'an application'")
    assert "committed" in site.must("unshare --pid --mount-proc --kill-child setpriv --reuid=nobody bash -e by_hand")


def test_a_url_cannot_add_lines_to_a_configuration_and_printed_paths_are_quoted(site):
    site.postgres.psql("-c", 'CREATE DATABASE "bank\nnote"', database="postgres")
    directory = "it's $new"
    init = (f"PGPASSWORD={PASSWORD} txctl init {shlex.quote(directory)} --replicas 10.77.0.1 --work odd "
            "bank=postgres://postgres@10.77.0.1/bank")
    assert "control character" in site.refused(f"{init}%0Anote")
    assert os.listdir(f"{site.home}/{directory}") == ["passwords"]
    copy, _, export, _ = re.findall(r"^    (?!GRANT)(.*)$", site.must(init), re.MULTILINE)
    assert shlex.split(copy)[2] == f"{directory}/10.77.0.1"
    site.must(f'{export}; test -f "$TXCOORD_CONFIG"')


@pytest.mark.parametrize("arguments, says", [
    ("a=postgres://u:secret@db/a", "--replicas"),
    ("--replicas a,b a=postgres://u:secret@db/a", "1, 3 or 5"),
    ("--replicas a,b,a a=postgres://u:secret@db/a", "twice"),
    ("--replicas a,b,../c a=postgres://u:secret@db/a", "cannot be a host"),
    ("--replicas a,b,operator a=postgres://u:secret@db/a", "cannot be a host"),
    ("--replicas a 'postgres://u:secret@db/a?sslmode=require'", "NAME=URL"),
    ("--replicas a a=postgres://u:secret@db/a a=mysql://db/a", "two databases"),
    ("--replicas a,b,c a=postgres://u:secret@localhost/a", "other machines")])
def test_wrong_arguments_write_nothing(site, arguments, says):
    said = site.refused(f"txctl init wrong {arguments}")
    assert says in said and "secret" not in said
    assert not os.path.exists(f"{site.home}/wrong")
