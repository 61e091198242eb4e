# SPDX-License-Identifier: Apache-2.0
"""doc/operations/kubernetes.md: its commands run as they are printed, under load, on the Kubernetes of
tests/lib/kubernetes.py.

The tests of this module share one installation, and depend on their order.
"""
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess

import pytest

import name_server
import network
from bank import ACCOUNTS, BALANCE, Bank
from cluster import Cluster, balances
from databases import MariaDb, Postgres
from group import Group
from kubernetes import DNS_CACHE_SECONDS, Kubernetes
from paths import TOP
from processes import poll

pytestmark = [pytest.mark.long, pytest.mark.kubernetes, pytest.mark.timeout(900)]

PAGE = pathlib.Path(TOP, "doc/operations/kubernetes.md").read_text(encoding="utf-8")
FUNCTIONS = "".join(re.findall(r"^\w+ \(\) \{.*\n", PAGE, re.MULTILINE))
PASSWORD = "Adm1n-secret"
DOMAIN = "txcoord.svc.cluster.local"
AGENTS = "app.kubernetes.io/component in (agent-bank-pg, agent-bank-my)"
PATIENCE = 180


def blocks(heading, language="sh"):
    section = PAGE.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return "".join(re.findall(rf"^```{language}\n(.*?)^```", section, re.MULTILINE | re.DOTALL))


class Replicas(Group):
    """Shows the bank where the logs of the pods are."""

    def running(self):
        return self.cluster.pods("replica")

    def log(self, pod):
        return max(pod.volumes["data"].glob("log-*"))


class ForgivingBank(Bank):
    """A new cluster rightly says that it does not know the transactions of the old one."""

    foreign_run = None  # the run of the load that has met a new cluster

    def violations(self, ledgers=None):
        return [one for one in super().violations(ledgers)
                if one.kind != "disowned" or f" history.{self.foreign_run}:" not in str(one)]


class Site(Cluster):
    """The databases, the administrator's shell, and an application that runs beside the pods."""

    kubernetes = bank = None

    def start_databases(self):
        self.postgres = Postgres(self.path("pg"), ["listen_addresses=*"], template="postgres")
        with open(f"{self.postgres.data}/pg_hba.conf", "a", encoding="ascii") as file:
            file.write("host all all 10.77.0.0/24 scram-sha-256\n")
        self.mariadb = MariaDb(self.path("my"),
                               ["--skip-networking=0", "--bind-address=0.0.0.0", "--skip-name-resolve"], "mariadb")
        self.postgres.start()
        self.mariadb.start()
        self.postgres.psql("-c", "CREATE DATABASE bank", "-c", f"ALTER ROLE postgres PASSWORD '{PASSWORD}'",
                           database="postgres")
        self.postgres.psql("-v", "agent=postgres", "-v", f"rows={ACCOUNTS}", "-v", f"balance={BALANCE}",
                           "-f", f"{TOP}/sql/postgresql/bank.sql")
        self.mariadb.sql(pathlib.Path(TOP, "sql/mariadb/bank.sql").read_text(encoding="utf-8"), database=None)
        self.mariadb.sql(f"CALL bank_fill ({ACCOUNTS}, {BALANCE}); CREATE USER root@'%' IDENTIFIED BY '{PASSWORD}';"
                         "GRANT ALL ON *.* TO root@'%' WITH GRANT OPTION")

    def run(self, script):
        environment = self.kubernetes.environment | {"PGPASSWORD": PASSWORD, "MYSQL_PWD": PASSWORD}
        return subprocess.run(["bash", "-ec", FUNCTIONS + script], cwd=self.folder, env=environment, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, check=False)

    def must(self, script):
        done = self.run(script)
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}{self.kubernetes.errors}"
        return done.stdout

    def pods(self, component=""):
        """The pods of "replica", "agent" or "gate", or all of them, in the order of their names."""
        pattern = {"": "", "replica": r"txcoord-\d"}.get(component, f"txcoord-{component}")
        return [pod for name, pod in sorted(self.kubernetes.pods().items()) if re.match(pattern, name)]

    def status(self):
        return json.loads(self.run("ctl status --json").stdout or "{}")

    def members(self):
        return [member["replica"] for member in self.status()["members"]]

    def await_health(self):
        replicas = len(json.loads(self.must("sed -n 's/.*numbers://p' values.yaml")))

        def is_healthy():
            assert not self.kubernetes.errors
            if sum(pod.is_ready for pod in self.pods()) != replicas + 6:
                return False
            status = self.status()
            return status.get("healthy") and [len(rm["standby"]) for rm in status["rms"]] == [1, 1]
        poll(is_healthy, PATIENCE, "all pods are ready, and each database has an agent and a standby")

    def await_commits(self):
        self.bank.await_progress(50, PATIENCE)

    def replace_pods(self, component, script):
        """Runs a script that deletes these pods, and returns when their successors have started."""
        old = self.pods(component)
        self.must(script)
        poll(lambda: sum(pod not in old and pod.results["startup", True] for pod in self.pods(component)) == len(old),
             PATIENCE, "the new pods have started")

    def await_probes(self, pods, kind, has_passed, count):
        wanted = {pod: pod.results[kind, has_passed] + count for pod in pods}
        poll(lambda: all(pod.results[kind, has_passed] >= wanted[pod] for pod in pods), PATIENCE,
             f"{count} {kind} probes {'pass' if has_passed else 'fail'}")

    def transfer_over_http(self, scheme="http"):
        """Runs the example of doc/guide/http.md."""
        def commits():
            done = self.run(f"TXGATE={scheme}://txcoord-http.{DOMAIN}:7480 TXGATE_KEY=$(tail -n 1 keys/shop.key) "
                            f"CURL_CA_BUNDLE=tls.crt {TOP}/doc/examples/http/transfer.sh")
            assert done.returncode == 0 or "TXC_ETIMEDOUT" in done.stdout, done.stdout + done.stderr
            return done.returncode == 0
        before = balances(self)
        poll(commits, PATIENCE, "a transfer commits before txgate gives it up as idle")
        poll(lambda: balances(self) == (before[0] - 5, before[1] + 5), PATIENCE, "both databases have the transfer")


@pytest.fixture(scope="module")
def site():
    """The cluster after "Install"."""
    lacking = network.missing() or name_server.missing()
    if lacking:
        pytest.skip(f"these tests need {lacking}")
    with Site() as site, name_server.isolated(), contextlib.ExitStack() as stack:
        net = network.Network(0)
        stack.callback(net.remove)
        stack.enter_context(net.entered(network.HUB))
        site.kubernetes = stack.enter_context(Kubernetes(site.folder, net, ("db1.example", "db2.example")))
        site.start_databases()
        os.symlink(f"{TOP}/contrib", site.path("contrib"))
        site.write("values.yaml", blocks("Install", "yaml") + f"dnsCacheSeconds: {DNS_CACHE_SECONDS + 2}\n")
        site.must(blocks("Install"))
        site.postgres.grant_tables()
        site.mariadb.grant_tables("txagent")
        site.endpoint = site.must("kubectl get configmap txcoord -o jsonpath={.data.endpoints}")
        site.variables = {"TXCOORD_KEY": site.path("keys/shop.key"), "TXCOORD_KEYRING": site.path("keyring")}
        site.group = Replicas(site, 3)
        site.bank = ForgivingBank(site, 4)
        yield site


@pytest.fixture(autouse=True)
def no_container_restarts(site):
    yield
    assert not site.kubernetes.errors
    assert not [pod.name for pod in site.kubernetes.history if pod.restarts]


@pytest.fixture
def load(site):
    """Transfers run during the test.  Afterwards none is torn, and no client was told something false."""
    site.bank.start_load()
    try:
        site.await_commits()
        yield site.bank
        site.await_commits()
        site.bank.stop_load()
    finally:
        site.bank.stop_load(kill=True)
    row = {}
    site.bank.check(row)
    print(f"\nthe clients were told: {site.bank.told_in_run()}; torn: {row['torn']}, false: {row['false']}")


def test_the_first_start(site, load):
    site.await_health()
    assert site.members() == [1, 2, 3]
    assert f'cluster: "{site.status()["cluster"]}"' in site.must("cat values.yaml")
    assert all(list(pod.volumes) == ["config", "keys", "socket"] for pod in site.pods("agent")), "agents need no disk"
    assert "violates PodSecurity" in site.run("kubectl run stranger --image=none").stderr, \
        "the API server checks the pods"


def test_a_key_is_added_and_revoked_without_a_restart(site, load):
    def is_known_everywhere(answer):
        endpoints = [f"--coordinator tcp://{pod.name}.txcoord.{DOMAIN}:7400" for pod in site.pods("replica")]
        endpoints += [f"--agent tcp://{pod.name}.{pod.name[:-2]}.{DOMAIN}:7410" for pod in site.pods("agent")]
        for endpoint in endpoints:
            command = f"TXCOORD_KEY=keys/late.key TXCOORD_KEYRING=keyring txctl alive --timeout 2s {endpoint} 2>&1"
            poll(lambda command=command: answer in site.run(command).stdout, PATIENCE, f"{endpoint} says: {answer}")
    before = site.pods()
    site.must("txctl key new monitor late keys/late.key >>keyring; apply")
    is_known_everywhere("alive")
    site.must("sed -i '/ monitor late$/d' keyring; apply")
    is_known_everywhere("refuses the key")
    assert site.pods() == before


def test_a_wrong_line_in_the_keyring_restarts_no_pod(site, load):
    site.must("cp keyring keyring.good; sed -i 's/ client shop rm=/ client shop rms=/' keyring; apply")
    daemons = site.pods("replica") + site.pods("agent")
    poll(lambda: all("the keyring was not changed" in pod.log() for pod in daemons), PATIENCE,
         "the daemons keep their keyring")
    site.await_probes(site.pods(), "liveness", True, 3)
    assert "can follow the name" in site.run("ctl status").stderr
    site.must("mv keyring.good keyring; apply")
    site.await_health()


def test_a_rolling_restart_takes_one_pod_of_each_kind_at_a_time(site, load):
    """A new pod is of no use while DNS still has the address of its predecessor."""
    before, fewest = site.pods(), {"replica": 3, "agent-bank-pg": 2, "agent-bank-my": 2, "gate": 2}

    def count():
        for component, least in fewest.items():
            fewest[component] = min(least, sum(pod.is_ready and site.kubernetes.is_reachable(pod)
                                               for pod in site.pods(component)))
    site.kubernetes.on_change = count
    site.must("sed -i 's/^image:$/&\\n  tag: next/' values.yaml; apply --wait")
    site.await_health()
    site.kubernetes.on_change = lambda: None
    assert not set(before) & set(site.pods())
    assert fewest == {"replica": 2, "agent-bank-pg": 1, "agent-bank-my": 1, "gate": 1}


def test_the_agents_outlive_an_application(site):
    def is_caught_with_a_prepared_branch():
        site.bank.load.signal(signal.SIGCONT)
        site.bank.await_progress(1, PATIENCE)
        site.bank.load.signal(signal.SIGSTOP)
        return site.bank.prepared()
    site.bank.start_load()
    try:
        poll(is_caught_with_a_prepared_branch, PATIENCE, "the application has a prepared branch")
    finally:
        site.bank.stop_load(kill=True)
    site.bank.check()


def test_the_outage_of_a_database_restarts_no_pod(site, load):
    """One agent is running when the outage begins, and the other one starts during it."""
    site.postgres.stop()
    site.replace_pods("agent-bank-pg-1", "kubectl delete pod txcoord-agent-bank-pg-1")
    site.await_probes(site.pods(), "liveness", True, 3)
    poll(lambda: not any(pod.is_ready for pod in site.pods("agent-bank-pg")), PATIENCE,
         "the database's agents are not ready")
    site.postgres.start()
    site.await_health()


def test_an_agent_returns_after_its_pod_was_deleted_by_force(site, load):
    """A node is cut off, and is given up.  When it is back, two processes have the same name and the same key."""
    (serving,) = [rm["agent"] for rm in site.status()["rms"] if rm["rm"] == "bank_pg"]
    (old,) = site.pods(f"agent-bank-pg-{serving[-1]}")
    site.kubernetes.network.cut_off(old.host)
    old.is_orphan = True
    site.must(f"kubectl delete pod {old.name} --force")
    site.await_health()
    site.await_commits()
    site.kubernetes.network.heal()
    site.await_probes([old], "liveness", True, 3)
    site.await_commits()
    old.deleted.set()
    old.join()
    site.await_health()


def test_the_first_election_needs_the_names_of_pods_that_are_not_ready(site, load):
    """Without a leader, the liveness probes pass as often as they would have to fail for a restart."""
    site.must("""kubectl patch service txcoord -p '{"spec": {"publishNotReadyAddresses": false}}'""")
    site.replace_pods("replica", "kubectl delete pod -l app.kubernetes.io/component=replica")
    site.await_probes(site.pods(), "liveness", True, 3)
    assert not any(pod.results["readiness", True] for pod in site.pods("replica"))
    assert not any(pod.is_ready for pod in site.pods("gate"))
    site.must("""kubectl patch service txcoord -p '{"spec": {"publishNotReadyAddresses": true}}'""")
    site.await_health()


def test_the_agents_refuse_the_group_that_follows_the_loss_of_all_volumes(site, load):
    """The volumes come back afterwards, and every transaction then ends as it was decided."""
    def swap_volumes(suffix_out, suffix_in):
        pods = site.pods("replica")
        for pod in pods:
            pod.process.signal(signal.SIGSTOP)
        for pod in pods:
            (log,) = pod.volumes["data"].glob("log-*")
            log.rename(f"{log.parent}/{suffix_out}")
            if suffix_in:
                (log.parent / suffix_in).rename(log)
        site.must("kubectl delete pod -l app.kubernetes.io/component=replica --wait=false")
        for pod in pods:
            pod.deleted.set()
            pod.process.signal(signal.SIGKILL)
        poll(lambda: sum(pod not in pods and pod.is_ready for pod in site.pods("replica")) == 3, PATIENCE,
             "a group runs")

    def holds_a_prepared_branch():
        for number in (signal.SIGCONT, signal.SIGSTOP):
            for pod in site.pods("replica"):
                pod.process.signal(number)
            if number == signal.SIGCONT:
                load.await_progress(1, PATIENCE)
        poll(lambda: site.postgres.psql("-c", "SELECT count(*) FROM pg_stat_activity WHERE usename = 'txagent' "
                                              "AND state = 'active' AND wait_event_type IS DISTINCT FROM 'Lock'") ==
             "0", PATIENCE, "the agent has done its work")
        return load.prepared()

    def refuse():
        return all("agent/cluster is" in pod.execute("txctl", "ready", "--agent=ipc:///run/txagent/socket").stdout
                   for pod in site.pods("agent"))

    old = site.status()["cluster"]
    poll(holds_a_prepared_branch, PATIENCE, "a transaction is in doubt")
    load.foreign_run = load.runs
    swap_volumes("lost", None)
    assert site.status()["cluster"] != old
    poll(refuse, PATIENCE, "the running agents refuse the new group")
    prepared, ledgers = load.prepared(), site.postgres.rows("SELECT count(*) FROM ledger")
    site.replace_pods("agent", f"kubectl delete pod -l '{AGENTS}'")
    poll(refuse, PATIENCE, "new agents refuse it, too")
    assert f"but agent/cluster is {old}" in site.run("ctl status").stdout
    assert all("the agent refuses the leader" in pod.log() for pod in site.pods("agent"))
    site.await_probes(site.pods("agent"), "readiness", False, 2)
    assert prepared > 0 and (load.prepared(), site.postgres.rows("SELECT count(*) FROM ledger")) == (prepared, ledgers)

    swap_volumes("new", "lost")
    site.await_health()
    assert site.status()["cluster"] == old


def test_a_replica_with_a_lost_volume_needs_a_new_number(site, load):
    def evict(name):
        body = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})
        return site.run(
            f"echo '{body}' | kubectl create --raw '/api/v1/namespaces/txcoord/pods/{name}/eviction?dryRun=All' -f -")

    poll(lambda: evict("txcoord-0").returncode == 0, PATIENCE, "the budget allows one eviction")
    others = [pod for pod in site.pods() if pod.name != "txcoord-2"]
    site.run("ctl leader transfer 3")
    site.replace_pods("2", "kubectl delete pvc data-txcoord-2 --wait=false; kubectl delete pod txcoord-2")
    lost = site.pods("replica")[2]
    poll(lambda: "needs a new number" in lost.log(), PATIENCE, "the replica says what to do")
    site.await_probes([lost], "readiness", False, 2)
    site.await_commits()
    assert not lost.results["readiness", True]
    assert "disruption budget" in evict("txcoord-0").stderr

    site.must(blocks("A volume is lost"))
    site.await_health()
    assert site.members() == [1, 2, 4]
    assert set(others) < set(site.pods()), "no other pod has restarted"
    poll(lambda: site.run("ctl leader transfer 4").returncode == 0, PATIENCE, "the new replica leads")


def test_three_replicas_become_five(site, load):
    before = site.pods()
    site.must(blocks("From three replicas to five"))
    site.await_health()
    assert site.members() == [1, 2, 4, 5, 6]
    assert set(before) < set(site.pods()), "no pod has restarted"

    # The application knows only the first three endpoints, and now two of these fail.
    poll(lambda: site.run("ctl leader transfer 6").returncode == 0, PATIENCE, "a new replica leads")
    for pod in site.pods("replica")[1:3]:
        site.kubernetes.network.cut_off(pod.host)
    site.await_commits()
    site.kubernetes.network.heal()
    site.await_health()


def test_five_replicas_become_three(site, load):
    staying = site.pods("replica")[:3]
    site.must(blocks("From five replicas to three"))
    poll(lambda: site.pods("replica") == staying, PATIENCE, "two pods are gone")
    site.await_health()
    assert site.members() == [1, 2, 4]


# The following transfers write no ledger, so the bank cannot be checked after them.


def test_a_transaction_over_http_stays_with_its_pod(site):
    site.transfer_over_http()
    for pod in site.pods("gate"):
        begun = site.must(f"curl -sf --connect-to ::{pod.address}: http://txcoord-http:7480/v1/transactions "
                          """--json '{"timeout": 1}' -H "Authorization: Bearer $(tail -n 1 keys/shop.key)" """)
        assert json.loads(begun)["url"].startswith(f"http://{pod.name}.txcoord-gate.{DOMAIN}:7480/")
        assert "\ntxcoord_has_leader 1\n" in site.must(f"curl -sf http://{pod.address}:7480/metrics")


def test_txgate_serves_https(site):
    site.must(f"""openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=txgate \
                      -addext 'subjectAltName=DNS:txcoord-http.{DOMAIN},DNS:*.txcoord-gate.{DOMAIN}'
                  kubectl create secret tls txcoord-tls --cert tls.crt --key tls.key
                  echo 'gate: {{tlsSecret: txcoord-tls}}' >>values.yaml
                  apply --wait""")
    site.await_health()
    site.transfer_over_http(scheme="https")


def test_a_new_cluster_begins_after_all_volumes_are_lost(site):
    old = site.status()["cluster"]
    site.must("""sed -i 's/numbers: .*/numbers: [1, 2, 3]/' values.yaml
                 sed -i 's/ replica 4 / replica 3 /' keyring
                 apply""")
    site.replace_pods("replica", "kubectl delete pvc --all --wait=false; "
                      "kubectl delete pod -l app.kubernetes.io/component=replica")
    poll(lambda: all(pod.is_ready for pod in site.pods("replica")), PATIENCE, "the founders are ready")
    site.must(blocks("All volumes are lost"))
    site.await_health()
    assert site.status()["cluster"] != old
    site.must("kubectl rollout restart statefulset txcoord-gate; kubectl rollout status statefulset txcoord-gate")
    site.await_health()
    site.transfer_over_http(scheme="https")
