# SPDX-License-Identifier: Apache-2.0
"""The Helm chart in contrib/helm, as far as it can be tested without a cluster."""
import json
import pathlib
import re
import shutil
import subprocess

import pytest
import yaml

from kubernetes import tools
from paths import TOP
from programs import run

pytestmark = [pytest.mark.environment("kubernetes")]

CHART = f"{TOP}/contrib/helm"
DESCRIPTION = """kubernetes
    namespace = shop
    name = tx
databases
    a_b
        settings
            plugin = http
            url = https://pay.example/
operators
    anna
"""
EVERYTHING = {
    "image": {"pullSecrets": ["registry"], "digest": "sha256:" + "0" * 64},
    "commonLabels": {"team": "pay"}, "commonAnnotations": {"owner": "anna"},
    "serviceAccount": {"name": "payer", "annotations": {"role": "database"}},
    "pods": {"podAnnotations": {"mesh": "off"}, "priorityClassName": "high",
             "extraEnv": [{"name": "TZ", "value": "UTC"}],
             "extraPodSpec": {"dnsConfig": {"options": [{"name": "ndots", "value": "2"}]}}},
    "replicas": {"storage": {"className": "fast"}, "nodeSelector": {"disk": "ssd"}},
    "agents": {"spreadBy": "", "fixedUser": False, "podDisruptionBudget": False, "podLabels": {"database": "yes"},
               "extraContainers": [{"name": "logs", "image": "logs"}],
               "initContainers": [{"name": "proxy", "image": "proxy", "restartPolicy": "Always"}],
               "extraVolumes": [{"name": "ca", "configMap": {"name": "ca"}}],
               "extraVolumeMounts": [{"name": "ca", "mountPath": "/ca"}]},
    "gate": {"tlsSecret": "tls", "options": ["--host=gate.example"], "service": {"annotations": {"inner": "yes"}}},
    "networkPolicy": {"monitors": [{"namespaceSelector": {"matchLabels": {"team": "watch"}}}]},
    "monitoring": {"podMonitor": True, "labels": {"release": "prometheus"}, "tlsConfig": {"serverName": "tx-http"},
                   "rules": pathlib.Path(TOP, "contrib/monitoring/alerts.yml").read_text(encoding="utf-8")}}
VALUES = {}


@pytest.fixture(scope="module", autouse=True)
def values_of_txctl(tmp_path_factory):
    directory = tmp_path_factory.mktemp("cluster")
    (directory / "cluster.cfg").write_text(DESCRIPTION)
    run("src/txctl/txctl", "apply", directory)
    for name in ("values.json", "secrets.json"):
        VALUES.update(json.loads((directory / name).read_text()))


def helm(*words, chart=CHART, **values):
    return subprocess.run([tools() / "helm", "--namespace=shop", *words, chart, "--values=-"],
                          input=json.dumps(VALUES | values), text=True, capture_output=True, check=False)


def render(**values):
    done = helm("template", "tx", **values)
    assert done.returncode == 0, done.stderr
    return {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(done.stdout) if one}


@pytest.mark.parametrize("values", [{}, EVERYTHING], ids=["usual", "everything"])
def test_lint(values):
    done = helm("lint", "--strict", **values)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_chart_has_the_version_of_the_programs():
    version = re.search(r"AC_INIT\(\[txcoord\], \[(.*?)\]",
                        pathlib.Path(TOP, "configure.ac").read_text(encoding="utf-8"))[1]
    chart = yaml.safe_load(pathlib.Path(CHART, "Chart.yaml").read_text(encoding="utf-8"))
    assert chart["version"] == chart["appVersion"] == version


@pytest.mark.parametrize("option, says", [
    ("--set=cluster.sets=null", "txctl init"),
    ("--namespace=other", "--namespace shop"),
    ("--set=replica.spreadBy=zone", "replica"),
    ("--set=agents.count=3", "count")])
def test_wrong_values_are_refused(option, says):
    done = helm("template", "tx", option)
    assert done.returncode != 0 and says in done.stderr


def test_each_object_has_the_namespace_and_the_common_metadata():
    for metadata in (one["metadata"] for one in render(**EVERYTHING).values()):
        assert (metadata["namespace"], metadata["labels"]["team"], metadata["annotations"]["owner"]) == \
            ("shop", "pay", "anna")


def test_the_values_of_a_kind_reach_only_its_pods():
    objects = render(**EVERYTHING)
    agent, gate = (objects["StatefulSet", name]["spec"]["template"] for name in ("tx-agent-a-b", "tx-gate"))
    for pod in (agent, gate):
        assert (pod["metadata"]["annotations"]["mesh"], pod["spec"]["serviceAccountName"]) == ("off", "payer")
    assert [one["name"] for one in agent["spec"]["containers"] + agent["spec"]["initContainers"]] == \
        ["txagent", "logs", "proxy"]
    assert agent["spec"]["volumes"][-1]["name"] == agent["spec"]["containers"][0]["volumeMounts"][-1]["name"] == "ca"
    assert "affinity" not in agent["spec"] and "runAsUser" not in agent["spec"]["securityContext"]
    assert "affinity" in gate["spec"] and "database" not in gate["metadata"]["labels"]
    assert {name for kind, name in objects if kind == "PodDisruptionBudget"} == {"tx", "tx-gate"}


def test_a_parent_chart_enables_it(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts/txcoord")
    (tmp_path / "Chart.yaml").write_text(yaml.safe_dump({
        "apiVersion": "v2", "name": "shop", "version": "1.0.0",
        "dependencies": [{"name": "txcoord", "version": "*", "condition": "txcoord.enabled"}]}))
    assert render(chart=tmp_path, txcoord=VALUES | {"enabled": True}) == render()
    assert render(chart=tmp_path, txcoord={"enabled": False}) == {}


def test_the_pods_of_one_kind_avoid_each_other():
    sets = [one for (kind, _), one in render().items() if kind == "StatefulSet"]
    assert len(sets) == 3
    for pod in (one["spec"]["template"] for one in sets):
        assert pod["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] == [
            {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": pod["metadata"]["labels"]}}]


def test_an_empty_list_of_peers_admits_nobody():
    rules = render(networkPolicy={"applications": []})["NetworkPolicy", "tx"]["spec"]["ingress"]
    assert [rule["from"][0]["podSelector"]["matchLabels"]["app.kubernetes.io/instance"] for rule in rules] == ["tx"]


def test_prometheus_gets_the_port_of_txgate_and_the_alerts():
    objects = render(**EVERYTHING)
    monitor, pod = objects["PodMonitor", "tx"]["spec"], objects["StatefulSet", "tx-gate"]["spec"]["template"]
    assert monitor["selector"]["matchLabels"].items() <= pod["metadata"]["labels"].items()
    assert monitor["podMetricsEndpoints"][0]["port"] == pod["spec"]["containers"][0]["ports"][0]["name"]
    assert objects["PrometheusRule", "tx"]["spec"] == yaml.safe_load(EVERYTHING["monitoring"]["rules"])


@pytest.mark.parametrize("transport", ["tls", "plain_text"])
def test_the_gateways_have_what_the_description_has_chosen(transport):
    objects = render(cluster=VALUES["cluster"] | {"gateTransport": transport}, monitoring={"podMonitor": True})
    (gate,) = objects["StatefulSet", "tx-gate"]["spec"]["template"]["spec"]["containers"]
    (scrape,) = objects["PodMonitor", "tx"]["spec"]["podMetricsEndpoints"]
    has_tls = transport == "tls"
    assert ("--tls-key=/etc/txcoord/$(POD_NAME)-tls.key" in gate["command"]) == has_tls
    assert ({"name": "TXCOORD_PLAIN_TEXT", "value": "1"} in gate["env"]) != has_tls
    assert gate["readinessProbe"]["httpGet"]["scheme"] == ("HTTPS" if has_tls else "HTTP")
    assert scrape.get("tlsConfig") == ({"ca": {"configMap": {"name": "tx", "key": "ca.pem"}}, "serverName": "tx-http"}
                                       if has_tls else None)
    assert "tx-gate-1-tls.key" in objects["Secret", "tx-gate"]["data"]
    assert objects["ConfigMap", "tx"]["data"]["ca.pem"] == VALUES["cluster"]["authority"]


def test_the_values_of_version_0_6_replace_no_gateway():
    done = helm("template", "tx", cluster={key: value for key, value in VALUES["cluster"].items()
                                           if key not in ("gateTransport", "gateNames", "authority")})
    assert done.returncode != 0 and "run txctl apply" in done.stderr
