# SPDX-License-Identifier: Apache-2.0
"""doc/operations/cluster.md: its commands run as they are printed, on three machines.

The tests of this module share one cluster.
"""
import json
import re
import shlex

import pytest

import changes
import examples
import golang
import nodejs
from databases import Postgres
from installation import PASSWORD, PATIENCE, TRANSFER, blocks, lines, steps
from machines import Machines
from paths import TOP
from processes import poll

pytestmark = pytest.mark.slow

SERVER = "postgres://postgres@10.77.0.254"
METRICS = "curl -sf --cacert cluster/console/ca.pem https://10.77.0.3:7480/metrics"


def files(site, directory):
    top = site.home / directory
    return {str(path.relative_to(top)): path.read_text() for path in top.rglob("*") if path.is_file()}


@pytest.fixture(scope="module")
def site():
    with Machines() as site:
        site.start()
        site.said = site.start_cluster()
        yield site


def test_eight_commands_lead_to_a_commit(site):
    commands, said = list(site.said), list(site.said.values())
    assert len(commands) == 8 and "committed" in said[-1]
    assert [step for step in steps(said[0]) if step[0] != "#"] == commands[1:5], "init prints the next commands"
    site.transfer()


def test_each_directory_has_only_its_own_secrets(site):
    pg, my = ({f"passwords/{rm}/txagent.password", f"passwords/{rm}/txagent_recovery.password"}
              for rm in ("bank_pg", "bank_my"))
    machine = {"txcoord.key", "txagent.key", "monitor.key", "install"}
    gate = machine | {"txgate.key"}
    spare_keys = [owner["spare_key"] for owner in json.loads(files(site, "cluster")["state.json"])["owners"]]
    for directory, expected in (("host1", machine | pg), ("host2", gate | my), ("host3", gate | pg | my),
                                ("application", {"application.key"}), ("operator", {"operator.key"})):
        found = files(site, f"cluster/{directory}")
        assert {name for name in found if not name.endswith((".cfg", "keyring", ".pem", "gateways"))} == expected
        assert not any((site.home / "cluster" / directory / name).stat().st_mode & 0o077 for name in (".", *expected))
        assert not any(secret in text for text in found.values() for secret in (PASSWORD, str(site.home), *spare_keys))
    assert len(changes.secret_keys(site)) == 12
    assert len(set(files(site, "cluster/passwords").values())) == 4
    assert not any(password.strip() in str(site.said) for password in files(site, "cluster/passwords").values())
    assert " agent " not in files(site, "cluster/application")["keyring"]


def test_a_daemon_reads_only_its_own_secrets(site):
    def readable(user):
        return site.run(f"ssh root@10.77.0.3 \"cd /etc/txcoord; runuser -u {user} -- find . -type f -readable "
                        "'(' -name '*.key' -o -name '*.password' ')' 2>/dev/null\"").stdout.split()
    assert readable("txcoord") == ["./txcoord.key"]
    assert [name for name in readable("txagent") if name.endswith(".key")] == ["./txagent.key"]
    assert readable("nobody") == []


def test_the_install_script_follows_no_link_of_a_daemon(site):
    machine, as_daemon = "ssh root@10.77.0.3", "runuser -u txcoord --"
    site.must(f"{machine} 'mkdir /etc/precious; echo text >/etc/precious/file; cd /var/lib/txcoord;"
              f"{as_daemon} mv log real; {as_daemon} ln -s /etc/precious log'")
    try:
        said = site.run(f"{machine} sh -s init <cluster/host3/install").stdout
        assert site.must(f"{machine} stat -c %U /etc/precious").split() == ["root"]
        assert "symbolic link" in said
    finally:
        site.must(f"{machine} 'cd /var/lib/txcoord; rm -r log /etc/precious; mv real log'")


def test_a_mistake_that_no_daemon_has_is_taken_back_without_a_step(site):
    before = files(site, "cluster/host1"), files(site, "cluster/application")
    site.must("cp cluster/cluster.cfg good.cfg; sed -i 's/^    application$/    aplication/' cluster/cluster.cfg")
    site.edit(f" databases\n+    mistake\n+        url = {SERVER}/orders")
    assert "+ databases/mistake/url" in site.must("txctl plan cluster")
    assert "application is revoked" in site.must("txctl apply cluster")

    said = site.must("cp good.cfg cluster/cluster.cfg; txctl apply cluster")
    assert "taken back" in said and "Nothing is left to do" in said
    for old, directory in zip(before, ("host1", "application")):
        assert files(site, f"cluster/{directory}") | {"install": ""} == old | {"install": ""}
    site.transfer()
    site.must(f"txctl setup --remove {SERVER}/orders")


@pytest.mark.parametrize("hosts", ["1", "1 2 3"])
def test_a_revocation_that_machines_have_is_taken_back(site, hosts):
    site.must("cp cluster/cluster.cfg good.cfg; sed -i 's/^    application$/    aplication/' cluster/cluster.cfg")
    site.must(f"txctl apply cluster; for n in {hosts}; do ssh root@10.77.0.$n sh <cluster/host$n/install; done")
    key = site.must("cat given/application/application.key")
    site.take_steps(site.must("cp good.cfg cluster/cluster.cfg; txctl apply cluster"))
    assert site.must("cat cluster/application/application.key") == key
    site.transfer()


@pytest.mark.parametrize("difference, says", [
    ("+txcoord\n+    session\n+        lease = long\n databases", "session/lease"),
    (" databases\n     bank_pg\n+        settings\n+            conections = 5", "conections")])
def test_a_wrong_setting_is_found_before_a_revision_is_written(site, difference, says):
    before = files(site, "cluster")
    site.edit(difference)
    try:
        assert says in site.refused("txctl plan cluster") and says in site.refused("txctl apply cluster")
    finally:
        (site.home / "cluster/cluster.cfg").write_text(before["cluster.cfg"])
    assert files(site, "cluster") == before


def test_no_agent_is_restarted_whose_password_was_changed_elsewhere(site):
    site.postgres.psql("-c", "ALTER ROLE txagent PASSWORD 'elsewhere'")
    assert "Warning: a login" in site.refused("txctl plan cluster")
    assert "Nothing is left to do" in site.must("txctl plan cluster --force")
    site.edit(" databases\n     bank_pg\n+        settings\n+            statement_cache = 50")
    assert "could not log in again" in site.refused("txctl apply cluster")
    site.take_steps(site.must("echo elsewhere >cluster/passwords/bank_pg/txagent.password; txctl apply cluster"))
    site.transfer()


def test_a_key_has_only_its_role(site):
    assert "committed" not in site.refused(TRANSFER)
    for who in ("TXCOORD_CONFIG=cluster/application/client.cfg", "TXCOORD_CONFIG=cluster/console/client.cfg",
                "ssh root@10.77.0.1"):
        assert "EPERM" in site.refused(f"{who} txctl leader transfer")


def test_root_on_a_machine_and_a_remote_prometheus_see_the_cluster(site):
    poll(lambda: site.run("ssh root@10.77.0.1 txctl status").returncode == 0, PATIENCE, "root sees a healthy cluster")
    poll(lambda: "\ntxcoord_healthy 1\n" in site.must(METRICS), PATIENCE, "so does txgate")


def test_nothing_is_overwritten(site):
    before = files(site, "cluster")
    assert "overwrites nothing" in site.refused(next(iter(site.said)))
    assert "Nothing is left to do" in site.must("txctl apply cluster")
    assert files(site, "cluster") == before
    assert "another machine" in site.refused("ssh root@10.77.0.1 sh <cluster/host2/install")
    assert "started" not in site.must("ssh root@10.77.0.1 sh -s init <cluster/host1/install")


@pytest.mark.parametrize("unit, subject", [("txcoord", "replica 3"), ("txagent", "agent host3"),
                                           ("txgate", "txgate on 10.77.0.3")])
def test_a_refused_reload_fails_and_is_a_finding_until_it_is_mended(site, unit, subject):
    def is_reported():
        return any((one["check"], one["subject"]) == ("reload", subject) for one in site.status().get("findings", ()))
    site.must("ssh root@10.77.0.3 \"sed -i 's/ names=/ nmes=/' /etc/txcoord/keyring\"")
    try:
        site.refused(f"ssh root@10.77.0.3 systemctl reload {unit}")
        poll(is_reported, PATIENCE, "txctl status names the daemon")
        poll(lambda: 'check="reload"' in site.must(METRICS), PATIENCE, "so do the metrics")
        assert "reload has failed" in site.refused("txctl verify --timeout 3s")
    finally:
        site.must("ssh root@10.77.0.3 sh <cluster/host3/install")
    site.await_health()


def test_dead_gateways_are_findings(site):
    def findings():
        return [(one["check"], one["text"].split()[-1]) for one in site.status().get("findings", ())]
    try:
        site.must("ssh root@10.77.0.2 systemctl kill txgate")
        poll(lambda: findings() == [("reachability", "host2")], PATIENCE, "txctl status names the gateway")
        poll(lambda: 'subject="gateways"' in site.must(METRICS), PATIENCE, "so do the other one's metrics")
        site.must("ssh root@10.77.0.3 systemctl kill txgate")
        poll(lambda: findings() == [("gateways", "host2,host3")], PATIENCE, "txctl status names both")
        for command in ("txctl status", "txctl doctor"):
            assert "does not hear the txgate" in site.refused(command)
    finally:
        for machine in (2, 3):
            site.must(f"ssh root@10.77.0.{machine} systemctl restart txgate")
    site.await_health()


@pytest.mark.parametrize("edit, says", [("/postgres:/s,/bank,/orders,", "names another database"),
                                        ("s/bank_pg/renamed/", "has the URL of bank_pg")])
def test_a_name_keeps_its_database(site, edit, says):
    site.must(f"rm -rf edited; cp -a cluster edited; sed -i '{edit}' edited/cluster.cfg")
    assert says in site.refused("txctl apply edited")


def test_a_name_keeps_its_server(site):
    other = Postgres(f"{site.folder}/other")
    try:
        other.start()
        other.psql("-c", "CREATE DATABASE bank", database="postgres")
        edit = f"s,postgres://.*/bank,postgres://postgres@/bank?host={other.folder},"
        site.must(f"rm -rf edited; cp -a cluster edited; sed -i '{edit}' edited/cluster.cfg")
        assert "another server" in site.refused("txctl apply edited")
        assert other.rows("SELECT rolname FROM pg_roles WHERE rolname LIKE 'tx%'") == []
    finally:
        other.stop()


def test_a_change_that_needs_a_restart_fails_the_reload(site):
    site.must("ssh root@10.77.0.3 'cat >/etc/txcoord/txagent.key' <cluster/host1/txagent.key")
    site.refused("ssh root@10.77.0.3 systemctl reload txagent")
    assert "needs a restart" in site.refused("txctl verify --timeout 3s")
    site.must("ssh root@10.77.0.3 sh <cluster/host3/install")


@pytest.mark.parametrize("procedure", changes.PROCEDURES)
def test_no_call_fails_during(site, procedure):
    with site.under_load():
        procedure(site)


def test_a_password_waits_for_the_last_machine(site):
    """Meanwhile the agents that have both passwords connect anew, and an old script is refused."""
    site.must(r"cp cluster/host3/install old_install; sed -i 's/password = .*/&0/' cluster/cluster.cfg")
    said = site.must("txctl apply cluster")
    site.must("ssh root@10.77.0.3 sh <cluster/host3/install; ssh root@10.77.0.3 systemctl restart txagent")
    assert "revoked keys" in site.refused("ssh root@10.77.0.3 sh <old_install")
    for host in ("10.77.0.1", "10.77.0.2"):
        assert f"{host}:7410: it has not taken" in site.refused("txctl apply cluster --timeout 3s")
        site.must(f"ssh root@{host} systemctl restart txagent")
        site.await_health()
    site.transfer()
    site.take_steps(said)


def test_the_remedy_for_a_refused_backup_works(site):
    dump = (f"PGPASSWORD={PASSWORD} TXCOORD_CONFIG=cluster/{{0}}/client.cfg "
            f"txctl dump dump_of_{{0}} --rm bank_pg bank_pg={SERVER}/bank")
    said = site.refused(dump.format("operator"))
    assert "TXC_EPERM" in said and "cluster.cfg" in said and "key new" not in said
    site.edit(" operators\n" + re.sub(r"(?m)^", "+", re.search(r"^    backup\n.*", said, re.MULTILINE)[0]))
    site.take_steps(site.must("txctl apply cluster"))
    assert "is complete" in site.must(dump.format("backup"))


def test_a_running_replica_is_not_replaced(site):
    before = files(site, "cluster")
    assert "runs: check the host" in site.refused("txctl replace cluster 10.77.0.3 --yes")
    assert "no replica on this host" in site.refused("txctl replace cluster 10.77.0.9 --yes")
    assert files(site, "cluster") == before
    assert len(site.members()) == 3


def test_a_lost_machine_is_replaced(site):
    heading = "Replace a replica that has lost its disk"
    (command,) = lines(*blocks("cluster.md", heading))
    site.must("cp -r cluster/application running_application")
    site.switch_off(3)
    site.switch_on(3)
    assert "txctl replace" in site.refused("ssh root@10.77.0.3 sh <cluster/host3/install")
    assert "--yes" in site.refused(command)
    said = site.must(f"{command} --yes")
    assert steps(said) == lines(*blocks("cluster.md", heading, "text")), "it asks for nothing that the page omits"
    assert site.take_steps(said) == steps(said)
    assert site.members() == [1, 2, 4]

    # Now a commit needs the vote of the new replica, and the application has the old keyring.
    site.must("txctl leader transfer 4 --timeout 1m; ssh root@10.77.0.1 systemctl kill txcoord")
    site.transfer("running_application")
    site.must("ssh root@10.77.0.1 sh <cluster/host1/install")
    site.await_health()


def test_a_machine_takes_the_place_of_another(site):
    site.network.add_host(4)
    site.switch_on(4)
    before = site.members()
    with site.under_load():
        site.must("sed -i 's/host1/host4/; s/= 10.77.0.1$/= 10.77.0.4/' cluster/cluster.cfg")
        site.take_steps(site.must("txctl apply cluster"))
        site.await_health()
    assert site.members() == [*before[1:], before[-1] + 1]


def test_a_directory_runs_by_hand_wherever_it_is(site):
    """Also: after a failure in the second database, txctl goes on with the accounts that it has made in the first."""
    site.postgres.psql("-c", "CREATE DATABASE one", "-c", "CREATE DATABASE two", database="postgres")
    init = f"txctl init single --replicas localhost --gates localhost --work by_hand one={SERVER}/one two={SERVER}/"
    assert "run txctl apply" in site.refused(init + "misspelt")
    assert "the account exists" in site.refused(init.replace("single", "other") + "two")
    site.must("sed -i s/misspelt/two/ single/cluster.cfg; txctl apply single")
    site.must("cp -r single/localhost 'a copy'; mv single/application 'an application'")
    start = "".join(blocks("cluster.md", "Without systemd")).replace("/srv/txcoord", "\"$PWD/a copy\"")
    (site.home / "by_hand").write_text(start + r"""
export TXCOORD_CONFIG='an application/client.cfg'
until txsql -c '\begin' -c '@one SELECT 1' -c '@two SELECT 1' -c '\commit'; do [ $SECONDS -lt 120 ]; sleep 0.1; done
for address in 127.0.0.1 ::1; do : </dev/tcp/$address/7400 </dev/tcp/$address/7410; done
""")
    site.must("chmod 755 . by_hand; chown -R nobody 'a copy' 'an application'")
    assert "committed" in site.must("unshare --pid --mount-proc --kill-child setpriv --reuid=nobody bash -e by_hand")


def test_the_trial_on_one_machine_serves_go_and_node_also_without_its_first_host(site, tmp_path):
    table = "CREATE TABLE acct (id int PRIMARY KEY, bal int); INSERT INTO acct VALUES (1, 100)"
    rights = "GRANT SELECT, UPDATE ON acct TO buyer"
    site.postgres.psql("-c", "CREATE DATABASE trial", "-c", "CREATE USER buyer PASSWORD 'pw'", database="postgres")
    site.postgres.psql("-c", table, "-c", rights, database="trial")
    site.mariadb.sql(f"CREATE DATABASE trial; USE trial; {table}; CREATE USER buyer IDENTIFIED BY 'pw'; {rights}",
                     database=None)
    (tmp_path / "transfer.mjs").write_text(examples.blocks("doc/guide/node.md", "js")[0])
    in_node = shlex.join(nodejs.command(tmp_path, tmp_path / "transfer.mjs"))
    in_go = golang.build(tmp_path / "transfer", f"{TOP}/doc/examples/transfer.go")

    trial, = blocks("cluster.md", "A trial on one machine")
    trial = trial.replace("postgres://dev@127.0.0.1/bank", f"{SERVER}/trial")
    trial = trial.replace("dev@127.0.0.1/bank", "root@10.77.0.254/trial")
    trial = trial.replace("--replicas", "--work trial --replicas")  # The other tests have taken the usual accounts.
    grants = blocks("cluster.md", "A trial on one machine", "sql")[0].replace("bank", "trial").replace("app", "buyer")
    fail_over, stop = re.findall("`(kill .*?)`", examples.section("doc/operations/cluster.md",
                                                                  "## A trial on one machine"))
    (site.home / "trial").mkdir()
    (site.home / "trial/commands").write_text(f"""{trial}
psql {SERVER}/trial -c '{grants.splitlines()[0]}'
mariadb --host=10.77.0.254 --user=root -e '{grants}'
export PG_URL=postgres://buyer:pw@10.77.0.254/trial MYSQL_URL=mysql://buyer:pw@10.77.0.254/trial
export PG_DSN=$PG_URL?sslmode=disable MYSQL_DSN='buyer:pw@tcp(10.77.0.254)/trial'
{in_node}; {in_go} 5
{fail_over}
{in_node}; {in_go} 5
[ -z "$(pgrep -f host1/)" ]
{stop}; wait
""")
    assert "committed" in site.must("cd trial; unshare --pid --mount-proc --kill-child bash -e commands")
    assert site.postgres.psql("-c", "SELECT bal FROM acct", database="trial") == "80"
    assert site.mariadb.sql("SELECT bal FROM acct", database="trial") == "120"


def test_a_prepared_database_needs_no_administrator(site):
    site.postgres.psql("-c", "CREATE DATABASE ready", database="postgres")
    for script in "schema", "roles --work ready":
        site.must(f"txctl setup --script {script} postgres:///ready >script.sql")
        site.postgres.psql("-f", str(site.home / "script.sql"), database="ready")
    site.postgres.psql("-c", "ALTER ROLE ready PASSWORD 'one'", "-c", "ALTER ROLE ready_recovery PASSWORD 'two'")

    operator = "unset PGPASSWORD; export PGPASSFILE=/none"
    (init,) = lines(*blocks("cluster.md", "Without an administrator's password"))
    init = re.sub(r"cluster (.*)--replicas \S+ bank_pg=(\S+)/bank",
                  r"ready \1--replicas localhost --work ready bank=\2/ready", init)
    said = site.refused(f"{operator}; {init}")
    work, recovery = re.findall(r"belongs into (\S+)", said)
    assert "login" in site.refused(f"{operator}; echo wrong >{work}; echo two >{recovery}; txctl apply ready")
    assert "no revision was written" in site.refused(f"{operator}; echo typo >{work}; txctl apply ready")
    assert "login" not in site.must(f"{operator}; echo one >{work}; txctl apply ready --timeout 1ms")

    site.must("cp -r ready/localhost ready_copy")
    start = "".join(blocks("cluster.md", "Without systemd")).replace("/srv/txcoord", "ready_copy")
    (site.home / "start_ready").write_text(start + r"""
export TXCOORD_CONFIG=ready/application/client.cfg
until txsql -c '\begin' -c '@bank SELECT 1' -c '\commit'; do [ $SECONDS -lt 120 ]; sleep 0.1; done
""")
    assert "committed" in site.must("unshare --pid --mount-proc --kill-child bash -e start_ready")

    site.must("sed -i 's/prepared = 1/&\\n        password = 2/' ready/cluster.cfg")
    assert "cannot set its passwords" in site.refused("txctl apply ready")


def test_a_cluster_on_one_machine_may_use_a_local_database(site):
    said = site.refused("txctl init local --replicas 127.0.0.2,127.0.0.3,127.0.0.4 a=postgres://127.0.0.1:1/a")
    assert "Preparing the database a" in said


def test_a_url_cannot_add_lines_to_a_configuration_and_printed_paths_are_quoted(site):
    site.postgres.psql("-c", 'CREATE DATABASE "bank\nnote"', "-c", "CREATE DATABASE odd", database="postgres")
    options = f"--replicas 10.77.0.1 --work odd bank={SERVER}"
    assert "control character" in site.refused(f"txctl init injected {options}/bank%0Anote")
    directory = "it's $new"
    said = site.must(f"txctl init {shlex.quote(directory)} {options}/odd")
    assert [shlex.split(step)[-1] for step in steps(said) if step[0] != "#"] == \
        [f"<{directory}/host1/install", directory]


def test_nothing_is_granted_by_default_in_a_database_that_is_added_later(site):
    def may_read(name):
        return site.postgres.psql("-c", f"SELECT has_table_privilege('{name}', 'own', 'SELECT')", database=name)

    for database in "first", "later", "shared":
        site.postgres.psql("-c", f"CREATE DATABASE {database}", database="postgres")
        site.postgres.psql("-c", "CREATE TABLE own ()", database=database)
    site.must(f"txctl init private --replicas 10.77.0.1 --no-grants --work first first={SERVER}/first")
    description = site.home / "private/cluster.cfg"
    description.write_text(description.read_text().replace("\ndatabases\n", f"""
databases
    later
        url = {SERVER}/later
        work = later
    shared
        url = {SERVER}/shared
        work = shared
        grant_tables = 1
"""))
    site.must("txctl apply private")
    assert [may_read(name) for name in ("first", "later", "shared")] == ["f", "f", "t"]


@pytest.mark.parametrize("arguments, says", [
    ("a=postgres://u:secret@db/a", "--replicas"),
    ("--replicas a a=postgres://u:secret@db/a", "leave the password out"),
    ("--replicas a,b a=postgres://db/a", "1, 3 or 5"),
    ("--replicas a,b,a a=postgres://db/a", "twice"),
    ("--replicas a,b,../c a=postgres://db/a", "cannot be a host"),
    ("--replicas a:70000 a=postgres://db/a", "replica_port"),
    ("--replicas a:7410 a=postgres://db/a", "two daemons"),
    ("--replicas a,b,operator a=postgres://db/a", "used twice"),
    ("--replicas a 'postgres://u:secret@db/a?sslmode=require'", "NAME=URL"),
    ("--replicas a a=postgres://u:secret@db/a a=mysql://db/a", "two databases"),
    ("--replicas a,b,c a=postgres://localhost/a", "other machines"),
    ("--replicas a --grant acct a=postgres://db/a", "RM:TABLE"),
    ("--replicas a --grant a:acct,b:acct a=postgres://db/a", "RM:TABLE"),
    ("--replicas a --grant a:acct --prepared a=postgres://db/a", "cannot grant"),
    ("--replicas a --plain-text b a=postgres://db/a", "--plain-text takes"),
    ("--kubernetes Shop a=postgres://db/a", "cannot use the name")])
def test_wrong_arguments_write_nothing(site, arguments, says):
    said = site.refused(f"txctl init wrong {arguments}")
    assert says in said and not re.search("secret@", said)
    assert not (site.home / "wrong").exists()
