# SPDX-License-Identifier: Apache-2.0
"""Random sequences of edits, mistakes, undos and partial installations, through the real txctl apply.

No daemon runs.  An installation copies a machine's files into a dictionary, and the option --verified tells txctl what
it would learn by asking the daemons.  test_cluster_page.py takes changes back on running machines.
"""
import copy
import json
import random
import re
import subprocess

import pytest
import zmq

from installation import steps

HOSTS = "abc"
APPLICATIONS = ("shop", "reports", "shpo")
DATABASES = ("pay", "mail", "pya")
FIRST = {"applications": {"shop": 1, "reports": 1}, "databases": {"pay": 1, "mail": 1},
         "hosts": dict.fromkeys(HOSTS, 1)}
REFUSALS = "has the number|not in the section"


def text_of(description):
    text = "replicas = a, b, c\noperators\n    anna\nhosts\n"
    for number, (name, version) in enumerate(description["hosts"].items(), 1):
        text += f"    {name}\n        address = 127.0.0.{number}\n        replica_port = 1\n"
        text += f"        agent_key = {version}\n"
    text += "databases\n"
    for name, variant in description["databases"].items():
        text += f"    {name}\n        settings\n            plugin = elsewhere\n            variant = {variant}\n"
    text += "applications\n"
    for name, version in description["applications"].items():
        text += f"    {name}\n        databases = *\n        key = {version}\n"
    return text


def edited(description, rng):
    result = copy.deepcopy(description)
    section = rng.choice(list(result))
    entries = result[section]
    name = rng.choice({"hosts": HOSTS, "applications": APPLICATIONS, "databases": DATABASES}[section])
    if name not in entries:
        entries[name] = 1
    elif section != "hosts" and len(entries) > 1 and rng.random() < 0.6:
        del entries[name]
    else:
        entries[name] += 1
    return result


class Cluster:
    """The directory of txctl, and what each machine has installed."""

    def __init__(self, path):
        self.path, self.machines, self.said = path, {}, ""
        self.digests = {}  # the digest of each keyring that txctl has written
        self.verified = None  # the digest of the last verified revision
        self.write(FIRST)
        self.finish()

    def read(self, name):
        return (self.path / name).read_text()

    def public(self, name):
        return zmq.curve_public(self.read(name).split()[-1].encode()).decode()

    def write(self, description):
        self.description = description
        (self.path / "cluster.cfg").write_text(text_of(description))

    def apply(self):
        """Returns False if txctl refuses the description."""
        keyrings = {files["keyring"] for files in self.machines.values()}
        latest = self.read("keyring") if self.digests else None
        common = keyrings.pop() if len(keyrings) == 1 and len(self.machines) == len(HOSTS) else None
        is_known = common and (common == latest or self.digests[common] == self.verified)
        told = ["--verified", self.digests[common]] if is_known else []

        done = subprocess.run(["src/txctl/txctl", "apply", self.path, "--timeout=1ms", *told], text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        print(done.stdout)
        if done.returncode not in (0, 3):
            assert done.returncode == 1 and re.search(REFUSALS, done.stdout)
            return False

        self.said = done.stdout
        state = json.loads(self.read("state.json"))
        self.verified = state.get("verified", state)["keyring"]
        self.digests[self.read("keyring")] = state["keyring"]
        return True

    def install(self, at_most):
        for host in re.findall(r"/(\w)/install", "\n".join(steps(self.said)))[:at_most]:
            self.machines[host] = {name: self.read(f"{host}/{name}") for name in ("keyring", "txagent.cfg")}

    def finish(self):
        for _ in range(8):
            assert self.apply()
            if "Nothing is left to do" in self.said:
                return
            self.install(len(HOSTS))
        pytest.fail("the change does not end")

    def check_equals_description(self):
        for host, files in self.machines.items():
            assert files["keyring"] == self.read("keyring") and self.public(f"{host}/txagent.key") in files["keyring"]
            served = re.findall(r"^    (\w+)\n +plugin = elsewhere\n +variant = (\d+)", files["txagent.cfg"], re.M)
            assert {name: int(variant) for name, variant in served} == self.description["databases"]
            clients = dict(re.findall(r" client (\w+) rm=(\S+)", files["keyring"]))
            assert clients.keys() == self.description["applications"].keys()
            assert all(set(granted.split(",")) == self.description["databases"].keys() for granted in clients.values())
        for name in self.description["applications"]:
            assert self.public(f"{name}/{name}.key") in self.read("keyring")


def play(path, seed):
    rng, cluster = random.Random(seed), Cluster(path)
    files = {("applications", name): f"{name}/{name}.key" for name in FIRST["applications"]}
    files |= {("hosts", name): f"{name}/txagent.key" for name in HOSTS}
    first_keys = {owner: cluster.public(file) for owner, file in files.items()}
    accepted, installed_revocations = [FIRST], set()

    def has_first_key(description, owner):
        return description[owner[0]].get(owner[1]) == FIRST[owner[0]][owner[1]]

    def install(at_most):
        """A machine may refuse a first key only while it installs a description that lacks this key."""
        before = dict(cluster.machines)
        cluster.install(at_most)
        for host, now in cluster.machines.items():
            for owner, key in first_keys.items():
                if now != before[host] and key not in now["keyring"] and owner not in installed_revocations:
                    assert not has_first_key(accepted[-1], owner), f"{host} refuses the key of {owner}"
                    installed_revocations.add(owner)

    for _ in range(rng.randint(2, 8)):
        action = rng.choice(("edit", "edit", "undo", "undo", "mistake", "install", "install"))
        if action == "install":
            install(rng.randint(1, len(HOSTS)))
            continue
        if action == "mistake":
            state = cluster.read("state.json")
            (path / "cluster.cfg").write_text(text_of(accepted[-1]).replace("databases = *", "databases = typo"))
            assert not cluster.apply() and cluster.read("state.json") == state
            continue

        cluster.write(edited(accepted[-1], rng) if action == "edit" else rng.choice(accepted))
        if cluster.apply():
            accepted.append(cluster.description)

    cluster.write(accepted[-1])
    cluster.finish()
    cluster.check_equals_description()
    for owner, key in first_keys.items():
        if has_first_key(accepted[-1], owner) and owner not in installed_revocations:
            assert cluster.public(files[owner]) == key, f"{owner} has lost its key"


@pytest.mark.parametrize("seeds", [range(25), pytest.param(range(25, 500), marks=pytest.mark.slow)],
                         ids=["few", "many"])
def test_the_cluster_ends_as_described_and_keeps_its_keys(tmp_path, seeds):
    for seed in seeds:
        print(f"--- seed {seed}")
        (tmp_path / str(seed)).mkdir()
        play(tmp_path / str(seed), seed)
