# SPDX-License-Identifier: Apache-2.0
"""doc/operations/kubernetes.md and cluster.md: their commands run as they are printed, on a real node.

The tests of this module share one installation, and depend on their order.
"""
import json
import re
import signal

import pytest
import yaml

import changes
from installation import GRANTS, PATIENCE, TRANSFER, blocks, lines
from kubernetes import Node
from paths import TOP
from processes import Process, poll
from systems import Systems

pytestmark = [pytest.mark.environment("kubernetes"), pytest.mark.timeout(2700)]

PAGE = "kubernetes.md"
DOMAIN = "txcoord.svc.cluster.local"
REPLICAS = "--selector app.kubernetes.io/component=replica"
AGENTS = "--selector 'app.kubernetes.io/component in (agent-bank-pg, agent-bank-my)'"
REFUSAL = "has worked for another cluster"
# All pods must fit on one node with two cores.
ONE_NODE = "pods: {spreadBy: ''}\n" + "".join(f"{kind}:\n  resources: {{requests: {{cpu: 100m}}}}\n"
                                              for kind in ("replicas", "agents", "gate"))


class Site(Node):
    gates = [f"https://txcoord-http.{DOMAIN}:7480"]
    scraped = [f"txcoord-gate-{number}.txcoord-gate.{DOMAIN}:7480" for number in (0, 1)]

    def get(self, what):
        return json.loads(self.must(f"kubectl get {what} -o json"))["items"]

    def pods(self, selector=""):
        return {pod["metadata"]["uid"] for pod in self.get(f"pods {selector}")}

    def await_pods(self):
        self.must("kubectl rollout status statefulset --selector app.kubernetes.io/name=txcoord --timeout 5m")
        self.await_health()

    def prepared(self):
        return self.postgres.rows("SELECT gid FROM pg_prepared_xacts") + self.mariadb.rows("XA RECOVER")

    def signal_replicas(self, number):
        for pod in self.get(f"pods {REPLICAS}"):
            container = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
            self.must(f"ctr --namespace k8s.io tasks kill --signal {number.name} {container}")


@pytest.fixture(scope="module")
def site():
    """The cluster after "Install"."""
    with open(f"{TOP}/contrib/helm/Chart.yaml", encoding="utf-8") as file:
        tags = yaml.safe_load(file)["appVersion"], "next"
    systems = Systems()
    with Site() as site:
        site.start_node(systems.stage("image"), {f"registry.example/txcoord:{tag}": {} for tag in tags})
        site.must("kubectl create namespace txcoord;"
                  "kubectl label namespace txcoord pod-security.kubernetes.io/enforce=restricted")
        (site.home / "contrib").symlink_to(f"{TOP}/contrib")
        (site.home / "values.yaml").write_text(blocks(PAGE, "Install", "yaml")[0] + ONE_NODE)
        init, look = blocks(PAGE, "Install")
        init = init.replace("txctl init", f"txctl init {GRANTS} --plain-text bank_my "  # Pods lack its authority.
                            "--accept bank_my:asynchronous_failover")  # for the binary log
        site.installation = site.take_steps(site.must(init))
        site.await_health()
        site.must(look)
        site.start_prometheus()
        yield site


@pytest.fixture(autouse=True)
def no_container_restarts(site):
    yield
    assert not any(container["restartCount"] for pod in site.get("pods")
                   for container in pod["status"].get("containerStatuses", ())), site.logs()


def test_one_helm_command_installs_everything(site):
    shown = " && ".join(lines(*blocks(PAGE, "Install", "text")))
    assert re.sub(r"\b[0-9a-f]{16}\b", "DIGEST", " && ".join(site.installation)) == shown
    assert len(site.pods()) == 9
    assert "violates PodSecurity" in site.refused("kubectl run stranger --image=none"), "the API server checks the pods"
    assert site.must("kubectl get configmap txcoord -o jsonpath={.data.keyring}") == \
        site.must("cat given/application/keyring")
    for pod in ("txcoord-0", "txcoord-agent-bank-pg-0", "txcoord-gate-0"):
        site.must(f"kubectl exec {pod} -- grep ' 0A ' /proc/net/tcp6")  # It listens on IPv6, too.
    site.transfer()


@pytest.mark.parametrize("procedure", changes.PROCEDURES)
def test_no_call_fails_during(site, procedure):
    before = site.pods()
    with site.under_load():
        procedure(site)
    restarts = {changes.replace_the_keys_of_daemons: 9, changes.change_a_setting: 4}
    assert len(before - site.pods()) == restarts.get(procedure, 0)


@pytest.mark.parametrize("heading", ["Upgrade", "Restart the pods"])
def test_no_call_fails_while_all_pods_are_replaced(site, heading):
    before = site.pods()
    with site.under_load():
        site.must("grep -q tag: values.yaml || sed -i 's/^image:$/&\\n  tag: next/' values.yaml")
        site.must(*blocks(PAGE, heading))
    assert not before & site.pods()


def test_a_restore_point_is_recorded(site):
    site.change(*blocks(PAGE, "Backups", "diff"))
    site.must(*blocks(PAGE, "Backups"))
    assert json.loads(site.must("cat nightly.json"))["cluster"] == site.status()["cluster"]


def test_the_agents_refuse_the_cluster_that_follows_the_loss_of_all_volumes(site):
    """The same files are applied again, while a transaction is prepared.  Then the operator consents."""
    old = site.status()["cluster"]
    # The prepare in PostgreSQL waits for a row, so the replicas die while the transaction is in doubt.
    site.postgres.psql("-c", "CREATE TABLE gate (); GRANT SELECT ON gate TO PUBLIC;"
                       "CREATE FUNCTION pass() RETURNS trigger AS "
                       "'BEGIN WHILE NOT EXISTS (TABLE gate) LOOP PERFORM pg_sleep(0.1); END LOOP; RETURN NULL; END' "
                       "LANGUAGE plpgsql; CREATE CONSTRAINT TRIGGER pass AFTER UPDATE ON acct INITIALLY DEFERRED "
                       "FOR EACH ROW EXECUTE FUNCTION pass()")
    client = Process([*site.prefix, "setpriv", "--pdeathsig=KILL", "sh", "-c", f"exec {TRANSFER}"],
                     site.log_folder / "client",
                     env=site.variables | {"TXCOORD_CONFIG": f"{site.home}/given/application/client.cfg"})
    site.callback(client.kill)
    poll(site.prepared, PATIENCE, "MariaDB has prepared")
    site.signal_replicas(signal.SIGSTOP)
    client.kill()
    site.postgres.psql("-c", "INSERT INTO gate DEFAULT VALUES")
    poll(lambda: len(site.prepared()) == 2, PATIENCE, "both databases have prepared")
    prepared = site.prepared()

    def await_refusal():
        for pod in (f"txcoord-agent-bank-{kind}-{number}" for kind in ("pg", "my") for number in (0, 1)):
            ask = f"kubectl exec {pod} -- txctl ready -C ipc:///run/txagent/socket"
            poll(lambda ask=ask: REFUSAL in site.run(ask).stdout, PATIENCE, f"{pod} refuses the cluster")
        poll(lambda: REFUSAL in str(site.status()), PATIENCE, "txctl status says why")
        site.refused(f"TXCOORD_CONFIG=given/application/client.cfg {TRANSFER}")
        assert site.prepared() == prepared

    site.must(f"kubectl delete statefulset txcoord; kubectl delete pod {REPLICAS} --now; kubectl delete pvc --all")
    site.must(site.installation[0].replace("--wait", ""))
    await_refusal()
    site.must(f"kubectl delete pod {AGENTS} --now")
    await_refusal()

    new = site.status()["cluster"]
    assert new != old
    site.change(blocks(PAGE, "All volumes are lost", "diff")[0].replace("ID", new))
    assert site.prepared() == prepared
    gtrid = re.search(r"txctl resolve (\S+)", site.refused("kubectl exec txcoord-0 -- txctl in-doubt"))[1]
    site.must(f"kubectl exec txcoord-0 -- txctl resolve {gtrid} rollback --force --yes;"
              "kubectl delete pod --selector app.kubernetes.io/component=gate")
    site.await_pods()
    site.transfer()
    poll(lambda: not site.query('ALERTS{severity="critical"}'), PATIENCE, "the alerts end")
    assert site.critical_alerts(), "this is the control of the check for alerts"


def test_a_replica_with_a_lost_volume_gets_a_new_number(site):
    before = site.pods()
    with site.under_load():
        site.must("kubectl delete pvc data-txcoord-2 --wait=false; kubectl delete pod txcoord-2")
        poll(lambda: "needs a new number" in site.run("kubectl logs txcoord-2").stdout, PATIENCE, "it says what to do")
        eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "txcoord-0"}})
        assert "disruption budget" in site.refused(
            f"echo '{eviction}' | kubectl create -f - --raw "
            "/api/v1/namespaces/txcoord/pods/txcoord-0/eviction?dryRun=All")
        site.take_steps(site.must(*blocks(PAGE, "A volume is lost")))
        site.await_pods()
    assert site.members() == [1, 2, 4]
    assert len(before - site.pods()) == 1


def test_three_replicas_become_five_and_three_again(site):
    before = site.pods(REPLICAS)
    (difference,) = blocks(PAGE, "Five replicas", "diff")
    with site.under_load():
        site.change(difference)
        site.await_pods()
        assert site.members() == [1, 2, 4, 5, 6]
        site.must("kubectl exec txcoord-0 -- txctl leader transfer 6 --timeout 1m")
        site.load.await_calls()
        site.change(difference.translate(str.maketrans("+-", "-+")))
    assert site.members() == [1, 2, 4] and site.pods(REPLICAS) == before


def test_the_outage_of_a_database_restarts_no_pod(site):
    """One agent is running when the outage begins, and the other one starts during it."""
    site.postgres.stop()
    site.must("kubectl delete pod txcoord-agent-bank-pg-1")
    poll(lambda: site.query('ALERTS{alertname="TxcoordProblem", alertstate="firing"}'), PATIENCE, "30 s have passed")
    site.must("kubectl wait --for condition=Ready=false pod --selector app.kubernetes.io/component=agent-bank-pg")
    with site.network.entered("hub"):
        site.postgres.start()
    site.await_pods()


def test_a_trial_is_one_apply_of_the_rendered_files(site):
    """The operator makes the Secrets, as for Argo CD.  txgate has TLS here."""
    site.postgres.psql("-c", "CREATE DATABASE trial")
    site.must(f"""txctl init trial --kubernetes trial --replicas 1 db=postgres://postgres@{site.address}/trial
        kubectl create namespace trial
        for set in trial/txcoord*; do kubectl -n trial create secret generic ${{set#*/}} --from-file $set; done
        openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=txgate \\
            -addext subjectAltName=DNS:txcoord-http.trial.svc.cluster.local
        kubectl -n trial create secret tls tls --cert tls.crt --key tls.key
        helm template shop contrib/helm -n trial -f values.yaml -f trial/values.json --set gate.tlsSecret=tls |
            kubectl apply -f -
        kubectl -n trial rollout status statefulset --selector app.kubernetes.io/name=txcoord --timeout 5m""")
    assert "committed" in site.must(
        "curl -sS --retry 5 --retry-connrefused --cacert tls.crt "
        "https://txcoord-http.trial.svc.cluster.local:7480/v1/oneshot "
        """--json '{"statements": [{"rm": "db", "sql": "SELECT 1"}]}' """
        '-H "Authorization: Bearer $(tail -n 1 trial/application/application.key)"')
