# SPDX-License-Identifier: Apache-2.0
"""txgate's metrics, the alert rules and the dashboard, with a Prometheus server that scrapes a running cluster."""
import contextlib
import http.client
import json
import os
import re
import subprocess
import urllib.error
import urllib.parse
import urllib.request

import pytest

import txcoord
from advice import follow_until_healthy
from cluster import Cluster, Process, poll
from network import Loopback
from paths import TOP

MONITORING = os.path.join(TOP, "contrib", "monitoring")


def get(address, path):
    """Status and text of an answer; 0 if there is none."""
    try:
        with urllib.request.urlopen(f"http://{address}{path}", timeout=10) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except (OSError, http.client.HTTPException):
        return 0, ""


def values(gate, name):
    """The samples of a metric, by their labels."""
    lines = [line for line in get(gate, "/metrics")[1].splitlines() if line.startswith((f"{name} ", f"{name}{{"))]
    return {line[len(name):line.rindex(" ")].strip("{}"): float(line.split()[-1]) for line in lines}


def await_values(gate, name):
    """The metrics of a coordinator are missing if it was slow to answer."""
    return poll(lambda: values(gate, name), 60, f"the metric {name} exists")


def transfer(client):
    with client.begin(timeout=20) as tx:
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 1")
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 1")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s"}) as cluster:
        cluster.settings["whole_database"] = False  # the agent warns of such a privilege
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def addresses():
    return [f"127.0.0.1:{port}" for port in Loopback(2).ports.values()]


@pytest.fixture(scope="module")
def gate(cluster, addresses):
    """The address of a running txgate."""
    gate, program = addresses[0], cluster.program("txgate")
    cluster.processes["txgate"] = Process([program, "--listen", gate, "--coordinator", cluster.endpoint],
                                          cluster.path("txgate.log"))
    poll(lambda: get(gate, "/healthz")[0] == 200, 60, "txgate is ready")
    return gate


@pytest.fixture(scope="module")
def prometheus(cluster, gate, addresses):
    """The address of a Prometheus server that scrapes txgate."""
    prometheus = addresses[1]
    cluster.write("prometheus.yml", f"""
global: {{scrape_interval: 1s, evaluation_interval: 1s}}
rule_files: ["{MONITORING}/alerts.yml"]
scrape_configs: [{{job_name: txcoord, static_configs: [{{targets: ["{gate}"]}}]}}]
""")
    cluster.processes["prometheus"] = Process(
        ["prometheus", f"--config.file={cluster.path('prometheus.yml')}", f"--storage.tsdb.path={cluster.path('tsdb')}",
         f"--web.listen-address={prometheus}"], cluster.path("prometheus.log"))
    poll(lambda: get(prometheus, "/-/ready")[0] == 200, 60, "Prometheus is ready")
    return prometheus


def test_the_format_is_valid(gate):
    code, text = get(gate, "/metrics")
    done = subprocess.run(["promtool", "check", "metrics"], input=text, text=True, capture_output=True, check=False)
    assert code == 200 and done.returncode == 0, f"promtool accepts it: {done.stdout + done.stderr}"
    done = subprocess.run(["promtool", "check", "rules", os.path.join(MONITORING, "alerts.yml")], text=True,
                          capture_output=True, check=False)
    assert done.returncode == 0, f"and the alert rules: {done.stdout + done.stderr}"


BLIND = {'txcoord_health_known{job="a", instance="blind"}': "0+0x80"}
SEEING = {'txcoord_health_known{job="a"}': "1+0x80", 'txcoord_has_leader{job="a"}': "1+0x80"}
COMMITS = {'txcoord_transactions_total{job="a", outcome="committed"}': "0+100x80"}
ALERTS = [
    (SEEING | BLIND, ["CannotSee"]),
    (BLIND, ["CannotSee", "Unseen"]),
    (SEEING | {'txcoord_has_leader{job="a"}': "0+0x80"}, ["NoLeader"]),
    (SEEING | {'txcoord_has_leader{job="a", instance="in a minority"}': "0+0x80"}, []),
    (SEEING | COMMITS | {'txcoord_failures_total{job="a"}': "0+4x80"}, []),
    (SEEING | COMMITS | {'txcoord_failures_total{job="a"}': "0+6x80"}, ["Failures"]),
    (SEEING | {"txcoord_log_forced_writes_total": "0+10x80", "txcoord_log_forced_write_seconds_total": "0+3x80"},
     ["SlowDisk"]),
    (SEEING | {"txcoord_replica_lag_seconds": "0+0x80", "txcoord_log_write_wait_seconds": "2+0x80"}, ["ReplicaLag"]),
]


def test_each_situation_raises_only_its_alerts(tmp_path):
    def case(series, alerts):
        samples = [{"labels": f'{{alertname="Txcoord{name}"}}', "value": 1} for name in alerts]
        return {"interval": "15s", "input_series": [{"series": name, "values": text} for name, text in series.items()],
                "promql_expr_test": [{"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": "15m",
                                      "exp_samples": samples}]}

    path = tmp_path / "cases.json"
    path.write_text(json.dumps({"rule_files": [f"{MONITORING}/alerts.yml"], "tests": [case(*one) for one in ALERTS]}))
    subprocess.run(["promtool", "test", "rules", path], check=True)


@pytest.mark.usefixtures("prometheus")  # The dashboard's rates need samples from before these commits.
def test_transactions_are_counted(cluster, gate):
    name = 'outcome="committed",mode="2pc"'
    before = await_values(gate, "txcoord_transactions_total")[name]
    with txcoord.Client(cluster.endpoint) as client:
        for _ in range(5):
            transfer(client)
    poll(lambda: await_values(gate, "txcoord_transactions_total")[name] >= before + 5, 60, "the commits are counted")
    assert await_values(gate, "txcoord_transactions_total")[name] == before + 5, "five more"
    assert await_values(gate, "txcoord_replica_elections_total") == {'replica="1"': 1}, \
        "the leader has won its election"


def test_snapshots_and_their_pauses_are_counted(cluster, gate):
    assert "snapshots" not in cluster.txctl("status")[1], "without readers, status does not speak of them"
    with txcoord.Client(cluster.endpoint) as client:
        for _ in range(3):
            with client.snapshot("bank_pg", "bank_my"):
                pass
    counts = cluster.group.await_status(1)["snapshots"]
    assert counts["whole"] >= 3 and counts["pauses"] >= 1, f"at least the first snapshot pauses commits: {counts}"
    poll(lambda: re.search(r"^snapshots +\d+ taken, 0 tried again, ", cluster.txctl("status")[1], re.MULTILINE), 60,
         "status counts the snapshots")
    for name, key in ("txcoord_snapshots_total", "whole"), ("txcoord_snapshot_pauses_total", "pauses"):
        poll(lambda: await_values(gate, name)['replica="1"'] == counts[key], 60, name)


def test_every_query_has_data(gate, prometheus):
    """Those of the dashboard, and of the alert rules, which must be silent."""
    def ask(expression):
        _, text = get(prometheus, "/api/v1/query?" + urllib.parse.urlencode({"query": expression}))
        return json.loads(text)["data"]["result"] if text else []

    def rules():
        return [rule for group in json.loads(get(prometheus, "/api/v1/rules")[1])["data"]["groups"]
                for rule in group["rules"]]

    with open(os.path.join(MONITORING, "dashboard.json"), encoding="utf-8") as file:
        panels = json.load(file)["panels"]
    queries = [target["expr"] for panel in panels for target in panel["targets"]]
    assert len(queries) >= 12, "the dashboard has queries"
    for query in queries:
        poll(lambda query=query: ask(query), 60, f"there is data for {query}")
    for name in {name for rule in rules() for name in re.findall(r"txcoord_\w+", rule["query"])} - {"txcoord_problems"}:
        await_values(gate, name)
    # An alert is pending until the first scrape, and after a slow one.
    poll(lambda: {(rule["health"], rule["state"]) for rule in rules()} == {("ok", "inactive")}, 60,
         "no alert is active")


def await_alert(cluster, gate, prometheus, name):
    """The metrics have the findings of txctl status, and one of them raises this alert."""
    def agree():
        findings = json.loads(cluster.txctl("--json", "status")[1])["findings"]
        labels = {f'check="{finding["check"]}",subject="{finding["subject"]}"' for finding in findings}
        return labels and labels == set(values(gate, "txcoord_problems")) and values(gate, "txcoord_healthy") == {"": 0}

    poll(agree, 60, "the metrics show the findings of txctl status")
    poll(lambda: f'"alertname":"{name}"' in get(prometheus, "/api/v1/alerts")[1], 60, f"there is the alert {name}")


def test_a_database_that_is_away(cluster, gate, prometheus):
    """What is prepared there is in doubt, and an alert says so."""
    agent = cluster.processes["agent_my"]
    agent.stop()
    cluster.start_agent("my", "--crash-at", "work.before.COMMIT")
    cluster.wait_ready()
    with txcoord.Client(cluster.endpoint) as client:
        with contextlib.suppress(txcoord.OutcomeUnknown), client.begin(timeout=60) as tx:
            tx.execute("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 1")
            tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 1")
            tx.commit(wait=1)
        poll(lambda: not cluster.processes["agent_my"].running(), 30, "the agent dies before it commits")
        cluster.mariadb.sql("SET GLOBAL read_only = 1")
        cluster.start_agent("my")
        poll(lambda: values(gate, "txcoord_rm_branches_in_doubt").get('rm="bank_my"') == 1, 60,
             "one branch is in doubt")
        poll(lambda: values(gate, "txcoord_rm_oldest_in_doubt_seconds").get('rm="bank_my"', 0) >= 3, 60,
             "for some seconds")
        await_alert(cluster, gate, prometheus, "TxcoordProblem")
        cluster.mariadb.sql("SET GLOBAL read_only = 0")
        poll(lambda: values(gate, "txcoord_rm_branches_in_doubt").get('rm="bank_my"') == 0, 60, "it ends")


def test_a_branch_of_another_cluster_raises_an_alert(cluster, gate, prometheus):
    gid = "txc-00000000deadbeef.7.1p:bank_pg.00000000000000a1"
    cluster.postgres.psql("-c", "SET SESSION AUTHORIZATION txagent", "-c", "BEGIN", "-c",
                          f"PREPARE TRANSACTION '{gid}'")
    poll(lambda: values(gate, "txcoord_rm_foreign_branches").get('rm="bank_pg"') == 1, 60, "the branch is counted")
    await_alert(cluster, gate, prometheus, "TxcoordDegraded")
    cluster.postgres.psql("-c", f"ROLLBACK PREPARED '{gid}'")
    poll(lambda: values(gate, "txcoord_rm_foreign_branches").get('rm="bank_pg"') == 0, 60, "it is no longer counted")


def test_damage_raises_an_alert_until_it_is_acknowledged(cluster, gate, prometheus):
    with txcoord.Client(cluster.endpoint) as client:
        tx = client.begin(timeout=60)
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 1", last=True)
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 1", last=True)
        poll(lambda: cluster.ask_agent("pg", "branches")["branches"][0]["state"] == "prepared", 30,
             "the branch is prepared")
        cluster.postgres.psql("-c",
                              f"COMMIT PREPARED '{cluster.postgres.psql('-c', 'SELECT gid FROM pg_prepared_xacts')}'")
        with contextlib.suppress(txcoord.Error):
            tx.rollback()
    await_alert(cluster, gate, prometheus, "TxcoordDamage")
    follow_until_healthy(cluster)
    poll(lambda: values(gate, "txcoord_healthy") == {"": 1}, 60, "the metrics are healthy again")


def test_a_standby_agent_does_not_repeat_samples(cluster, gate):
    cluster.sections["spare"] = cluster.agent_config("pg").split("\nrm\n")[1]
    cluster.start_agent("spare")
    poll(lambda: values(gate, "txcoord_rm_standby_agents").get('rm="bank_pg"') == 1, 60, "the standby is counted")
    names = [line.rpartition(" ")[0] for line in get(gate, "/metrics")[1].splitlines() if not line.startswith("#")]
    assert len(names) == len(set(names)), f"each sample is there once: {names}"
    cluster.processes.pop("agent_spare").kill()


def test_a_standby_agent_that_cannot_connect_is_a_problem(cluster, gate):
    section = cluster.agent_config("pg").split("\nrm\n")[1]
    cluster.sections["spare"] = section.replace(cluster.postgres.folder, cluster.path("nowhere"))
    cluster.start_agent("spare")
    poll(lambda: "agent agent_spare at" in cluster.txctl("status")[1], 60, "status names the standby")
    assert cluster.txctl("status")[0] == 3
    poll(lambda: values(gate, "txcoord_rm_standby_agents").get('rm="bank_pg"') == 0, 60, "the standby is not counted")

    os.symlink(cluster.postgres.folder, cluster.path("nowhere"))
    poll(lambda: values(gate, "txcoord_rm_standby_agents").get('rm="bank_pg"') == 1, 60, "the standby has connected")
    cluster.processes.pop("agent_spare").kill()


def test_a_group_without_a_leader(cluster, gate):
    poll(lambda: get(gate, "/readyz")[0] == 200, 60, "it is ready")
    cluster.group.process(1).kill()
    assert get(gate, "/readyz")[0] == 503, "it is not ready"
    assert get(gate, "/healthz") == (200, "ok\n"), "txgate itself is well"
    assert values(gate, "txcoord_health_known") == {"": 0}, "the metrics say it"
    cluster.restart("txcoord")
    poll(lambda: get(gate, "/readyz")[0] == 200, 60, "it is ready again")
