# SPDX-License-Identifier: Apache-2.0
"""The certificates that txctl apply makes for the gateways, as OpenSSL judges them.  No daemon runs."""
import json
import subprocess
from pathlib import Path

import pytest

from installation import steps
from test_apply import MACHINES, PODS, Directory

GATES = "gates = a, b\n" + MACHINES


def is_valid(authority: Path, certificate: Path, host: str, *options: str) -> bool:
    check = "-verify_ip" if host[-1].isdigit() else "-verify_hostname"
    return subprocess.run(["openssl", "verify", "-x509_strict", "-purpose", "sslserver", "-CAfile", authority, check,
                           host, *options, certificate], capture_output=True, check=False).returncode == 0


@pytest.fixture
def cluster(tmp_path):
    directory = Directory(tmp_path, GATES)
    directory.verify()
    return directory


def change_state(cluster, change) -> None:
    state = json.loads(cluster.read("state.json"))
    change(state)
    (cluster.path / "state.json").write_text(json.dumps(state))


def test_each_gateway_has_a_certificate_for_its_own_names(cluster):
    authority = cluster.path / "shop/ca.pem"
    for host, valid in ("127.0.0.2", True), ("localhost", True), ("::1", True), ("127.0.0.3", False):
        assert is_valid(authority, cluster.path / "b/txgate.pem", host) == valid
    assert not (cluster.path / "c/txgate.key").exists()
    assert (cluster.path / "b/txgate.key").stat().st_mode & 0o077 == 0

    secret = json.loads(cluster.read("state.json"))["authority"]["key"]
    assert [path.name for path in cluster.path.rglob("*")
            if path.is_file() and secret.splitlines()[1] in path.read_text()] == ["state.json"]

    cluster.edit("gates =", "gate_names = gate.example, fd00::1\ngates =")
    assert "txgate must be started or restarted on a, b." in cluster.apply()
    assert all(is_valid(authority, cluster.path / "a/txgate.pem", host) for host in ("gate.example", "fd00::1"))
    assert "--host=gate.example --host=[fd00::1]" in cluster.read("a/install")


def test_a_pod_has_a_certificate_for_itself_and_for_the_service(tmp_path):
    pods = Directory(tmp_path, PODS)
    assert json.loads(pods.read("values.json"))["cluster"]["authority"] == pods.read("shop/ca.pem")
    for host in ("txcoord-http", "txcoord-http.txcoord.svc", "txcoord-gate-1.txcoord-gate.txcoord.svc.cluster.local"):
        assert is_valid(tmp_path / "shop/ca.pem", tmp_path / "txcoord-gate/txcoord-gate-1-tls.pem", host)


def test_only_a_certificate_that_expires_soon_is_renewed(cluster):
    before = cluster.texts()
    assert "Nothing is left to do" in cluster.apply() and cluster.texts() == before

    def shorten(state):
        tls = next(owner for owner in state["owners"] if owner["name"] == "b" and "tls" in owner)["tls"]
        tls["certificate"] = subprocess.run(
            ["openssl", "x509", "-days", "700", "-signkey", cluster.path / "b/txgate.key"], input=tls["certificate"],
            text=True, capture_output=True, check=True).stdout

    change_state(cluster, shorten)
    assert "txgate must be started or restarted on b." in cluster.apply()
    assert cluster.read("shop/ca.pem") == before[cluster.path / "shop/ca.pem"]
    assert is_valid(cluster.path / "shop/ca.pem", cluster.path / "b/txgate.pem", "127.0.0.2")


def test_clients_trust_both_authorities_until_a_new_one_is_verified(cluster, tmp_path_factory):
    old = tmp_path_factory.mktemp("old") / "txgate.pem"
    old.write_text(cluster.read("a/txgate.pem"))
    authority, new = cluster.path / "shop/ca.pem", cluster.path / "a/txgate.pem"
    cluster.edit("gates =", "gate_authority = 2\ngates =")
    assert "ca.pem" in steps(cluster.apply())[0]
    assert is_valid(authority, old, "localhost") and is_valid(authority, new, "localhost")
    assert "Nothing is left to do" in cluster.verify()
    assert not is_valid(authority, old, "localhost") and is_valid(authority, new, "localhost")


@pytest.mark.parametrize("line", ["gate_authority = 2", "gate_transport = plain_text", "gate_names = other"])
def test_a_change_that_is_taken_back_brings_the_same_certificates_back(cluster, line):
    before, digest = cluster.texts(), cluster.digest()
    cluster.edit("gates =", f"{line}\ngates =")
    cluster.apply()
    cluster.edit(f"{line}\n", "")
    assert "taken back" in cluster.apply("--verified", digest)
    assert cluster.texts() == before


@pytest.mark.parametrize("choice", ["tls", "plain_text"])
@pytest.mark.parametrize("text", [GATES, PODS], ids=["machines", "pods"])
def test_the_gateways_of_version_0_6_need_a_choice_before_anything_is_written(tmp_path, text, choice):
    def forget_tls(state):
        for part in state, *state["owners"]:
            for key in "authority", "gate_transport", "tls":
                part.pop(key, None)

    old = Directory(tmp_path, text)
    old.verify()
    change_state(old, forget_tls)
    before = old.texts(), old.read("state.json")
    for options in (), ("--force",):
        assert "gate_transport = plain_text" in old.apply(*options, status=1)
    assert (old.texts(), old.read("state.json")) == before

    old.edit("databases\n", f"gate_transport = {choice}\ndatabases\n")
    assert ("The gateways get TLS" in old.apply()) == (choice == "tls")
    assert any(tmp_path.glob("*/tx*.pem")) == (choice == "tls")


@pytest.mark.parametrize("name", ["a;b", "a%n", "$(id)", "-x", "a\\\\b"])
def test_a_name_of_a_gateway_is_a_host(cluster, name):
    cluster.edit("gates =", f"gate_names = {name}\ngates =")
    assert "cannot be a host" in cluster.apply(status=1)
