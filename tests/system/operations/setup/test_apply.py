# SPDX-License-Identifier: Apache-2.0
"""What txctl apply plans, and what it refuses.  No daemon runs, and the resource managers need no setup."""
import json
import shutil

import pytest
import zmq

from installation import steps
from programs import run

COMMON = """databases
    pay
        settings
            plugin = http
            url = https://pay.example/
            accept = fsync
            accept = clocks
applications
    shop
        databases = *
        names = /shop/, /jobs/
operators
    anna
"""
MACHINES = "replicas = a, b, c\nhosts\n" + "".join(
    f"    {name}\n        address = 127.0.0.{number}\n        replica_port = 1\n"
    for number, name in enumerate("abcd", 1))
ALL_AGENTS = "- txagent must be started or restarted on a, b, c."
PODS = "kubernetes\n    agent_key = 1\n"


class Directory:
    def __init__(self, path, text):
        self.path = path
        (path / "cluster.cfg").write_text(text + COMMON)
        self.apply()

    def read(self, name):
        return (self.path / name).read_text()

    def edit(self, old, new):
        assert old in self.read("cluster.cfg")
        (self.path / "cluster.cfg").write_text(self.read("cluster.cfg").replace(old, new, 1))

    def apply(self, *options, status=0):
        """The time-out is short, because no daemon will answer."""
        return run("src/txctl/txctl", "apply", self.path, "--timeout=1ms", *options, status=status)

    def digest(self):
        return json.loads(self.read("state.json"))["keyring"]

    def verify(self):
        return self.apply("--verified", self.digest())

    def texts(self):
        """Returns the files of daemons and programs.  The scripts are left out, because they have the history."""
        return {path: path.read_text() for path in self.path.rglob("*")
                if path.is_file() and path.name not in ("install", "state.json", "cluster.cfg")}

    def public(self, name):
        return zmq.curve_public(self.read(name).split()[-1].encode()).decode()


@pytest.fixture
def machines(tmp_path):
    directory = Directory(tmp_path, MACHINES)
    directory.verify()
    return directory


def test_the_machine_with_a_new_key_comes_first_and_everybody_knows_this_key(machines):
    old_key, old_keyring = machines.public("b/txcoord.key"), machines.read("shop/keyring")
    machines.edit("    b\n", "    b\n        replica_key = 2\n")
    assert [step for step in steps(machines.apply()) if step[0] != "#"][0].endswith("/b/install")
    assert machines.public("b/txcoord.key") in old_keyring and old_key not in machines.read("keyring")
    assert "Nothing is left" in machines.verify()


def test_the_old_keys_of_several_machines_stay_for_one_revision(machines):
    old = [machines.public(f"{host}/txcoord.key") for host in "ab"]
    for host in "ab":
        machines.edit(f"    {host}\n", f"    {host}\n        replica_key = 2\n")
    machines.apply()
    assert all(key in machines.read("c/keyring") for key in old)
    assert steps(machines.verify())
    assert not any(key in machines.read("c/keyring") for key in old)


def test_a_spare_key_is_not_used_before_all_daemons_know_it(tmp_path):
    pods, file = Directory(tmp_path, PODS), "txcoord-agent-pay/txcoord-agent-pay-0.key"
    old = pods.public(file)
    pods.edit("agent_key = 1", "agent_key = 2")
    assert "in a further revision" in pods.apply(status=3)
    assert "another revision" in pods.apply("--verified", "1" * 16, status=1)
    assert pods.public(file) == old
    pods.verify()
    assert pods.public(file) != old and old in pods.read("keyring")


def test_a_revocation_does_not_wait_for_a_verification(tmp_path):
    pods = Directory(tmp_path, PODS)
    pods.edit("    shop\n", "    other\n")
    assert "shop is revoked" in pods.apply()
    assert " shop " not in pods.read("secrets.json")


def test_a_replica_that_was_never_verified_can_be_taken_back(tmp_path):
    single = Directory(tmp_path, MACHINES.replace("a, b, c", "a"))
    single.verify()
    for old, new in (("= a\n", "= a, b, c\n"), ("a, b, c", "a, b, d"), ("a, b, d", "a")):
        single.edit(old, new)
        said = single.apply()
    assert said.count("member remove") == 3 and "member add" not in said


def test_an_old_description_replaces_no_key(machines):
    machines.edit("    shop\n", "    shop\n        key = 2\n")
    machines.apply()
    machines.verify()
    machines.edit("key = 2", "key = 1")
    assert "has the number 2 already" in machines.apply(status=1)


def test_the_steps_name_the_files_of_a_new_operator(machines):
    machines.edit("anna", "berta")
    assert "/berta to its operator" in machines.apply()


def restarts(said):
    return [line for line in said.splitlines() if line.startswith("- tx")]


def test_the_daemons_that_need_a_start_are_named(machines):
    machines.edit("anna", "berta")
    assert restarts(machines.apply()) == []
    machines.edit("    b\n", "    b\n        replica_key = 2\n")
    machines.edit("url = https://pay.example/", "url = https://pay2.example/")
    assert restarts(machines.apply()) == ["- txcoord must be started or restarted on b.", ALL_AGENTS]
    machines.verify()
    machines.edit("a, b, c", "a, b, d")
    assert restarts(machines.apply())[:2] == ["- txcoord must be stopped on c.",
                                              "- txcoord must be started or restarted on d."]


def test_a_gate_that_comes_or_goes_is_named(machines):
    machines.edit("hosts", "gates = a\nhosts")
    assert restarts(machines.apply()) == ["- txgate must be started or restarted on a."]
    machines.verify()
    machines.edit("gates = a\n", "")
    assert restarts(machines.apply()) == ["- txgate must be stopped on a."]


def test_a_change_that_is_taken_back_still_needs_a_restart(machines):
    """Some machines may have installed the revision in between."""
    machines.edit("pay.example", "pay2.example")
    machines.apply()
    machines.edit("pay2.example", "pay.example")
    assert restarts(machines.apply()) == [ALL_AGENTS]


MISTAKES = pytest.mark.parametrize("old, new", [
    ("    shop\n", "    shpo\n"),
    ("    anna\n", "    ana\n"),
    ("    shop\n", "    shop\n        key = 2\n"),
    ("    b\n", "    b\n        replica_key = 2\n"),
    ("a, b, c", "a, b, d"),
    ("pay.example", "pay2.example"),
    ("databases\n", "databases\n    more\n        settings\n            plugin = http\n"),
    ("    pay\n", "    pya\n")], ids=lambda text: "".join(filter(str.isalnum, text))[:12])


@MISTAKES
def test_the_old_description_gives_the_old_files_if_nothing_was_installed(machines, old, new):
    description, before, digest = machines.read("cluster.cfg"), machines.texts(), machines.digest()
    machines.edit(old, new)
    machines.apply()
    (machines.path / "cluster.cfg").write_text(description)
    said = machines.apply("--verified", digest)
    if new == "a, b, d":  # No daemon runs on d that could tell whether this machine has taken its step.
        assert "must be stopped on d" in said
    else:
        assert "Nothing is left to do" in said and machines.texts() == before


@MISTAKES
def test_the_old_description_gives_the_old_keys_whatever_was_installed(machines, old, new):
    def keys():
        return {path: text for path, text in machines.texts().items() if path.suffix == ".key"}
    description, before = machines.read("cluster.cfg"), keys()
    machines.edit(old, new)
    machines.apply()
    (machines.path / "cluster.cfg").write_text(description)
    assert steps(machines.apply())
    machines.verify()
    assert keys() == before


def test_an_undo_does_not_verify_the_mistake_that_all_daemons_have(machines):
    key = machines.public("shop/shop.key")
    machines.edit("    shop\n", "    shpo\n")
    machines.apply()
    machines.edit("    shpo\n", "    shop\n")
    assert steps(machines.verify())
    assert machines.public("shop/shop.key") == key and key in machines.read("a/keyring")


def test_a_second_slip_does_not_make_the_first_one_final(machines):
    key = machines.public("shop/shop.key")
    machines.edit("    shop\n", "    shpo\n")
    machines.apply()
    machines.edit("    shpo\n", "    shopp\n")
    assert "shop is revoked" in machines.verify()
    machines.edit("    shopp\n", "    shop\n")
    machines.apply()
    assert machines.public("shop/shop.key") == key and key in machines.read("a/keyring")


def test_a_key_that_was_taken_back_is_not_handed_out_again(machines):
    first_revision, first = machines.digest(), machines.public("shop/shop.key")
    machines.edit("    shop\n", "    shop\n        key = 2\n")
    machines.apply()
    second = machines.public("shop/shop.key")
    machines.edit("key = 2", "key = 1")
    machines.apply("--verified", first_revision)

    machines.edit("key = 1", "key = 2")
    machines.apply()
    assert steps(machines.verify()) and "Nothing is left" in machines.verify()
    assert first not in machines.read("a/keyring") and second not in machines.read("a/keyring")
    assert machines.public("shop/shop.key") in machines.read("a/keyring")


def test_a_plan_shows_the_difference_and_writes_nothing(machines):
    before = machines.texts(), machines.read("state.json")
    machines.edit("    shop\n", "    shpo\n")
    said = run("src/txctl/txctl", "plan", machines.path, "--timeout=1ms")
    assert "  - applications/shop/databases = *\n" in said and "  + applications/shpo/databases = *\n" in said
    assert "shop is revoked" in said
    assert (machines.texts(), machines.read("state.json")) == before


def test_the_files_of_a_program_stay_until_its_revocation_is_verified(machines):
    machines.edit("    shop\n", "    shpo\n")
    machines.apply()
    assert (machines.path / "shop/shop.key").exists()
    machines.verify()
    assert not (machines.path / "shop").exists()


def test_two_files_give_all_others(machines):
    def texts():
        return {path: path.read_text() for path in machines.path.rglob("*") if path.is_file()}
    before = texts()
    assert "        accept = fsync\n        accept = clocks\n" in machines.read("a/txagent.cfg")
    assert " client shop rm=pay names=/shop/,/jobs/\n" in machines.read("keyring")
    for name in ("a", "shop", "anna"):
        shutil.rmtree(machines.path / name)
    machines.apply()
    assert texts() == before
    (machines.path / "state.json").unlink()
    assert "restore it" in machines.apply(status=1)


@pytest.mark.parametrize("old, new, says", [
    ("127.0.0.1", "127.0.0.9", "cannot move"),
    ("a, b, c", "a", "keep a majority"),
    ("a, b, c", "a, b, e", "not in the section hosts"),
    ("    pay\n", "    pay\n        agents = d\n", "lose all its agents"),
    ("databases = *", "databases = pya", "not in the section databases"),
    ("names = /shop/", "names = shop", "names=/PREFIX"),
    ("names =", "nmes =", "unknown key"),
    ("    anna\n", "", "at least one"),
    ("    d\n", "    d\n        log = log\n", "absolute path"),
    (MACHINES, PODS, "keep a majority")], ids=lambda text: "".join(filter(str.isalnum, text))[:12])
def test_a_wrong_change_writes_nothing(machines, old, new, says):
    before = machines.read("state.json")
    machines.edit(old, new)
    assert says in machines.apply(status=1)
    assert machines.read("state.json") == before


def test_a_database_can_be_one_line(tmp_path):
    directory = Directory(tmp_path, MACHINES)
    directory.edit("databases\n", "databases\n    tenant = postgres://admin@db.example/tenant\n")
    assert "will set the database tenant up" in run("src/txctl/txctl", "plan", tmp_path, "--timeout=1ms")

    directory.edit("db.example/tenant\n", "db.example/tenant\n        password = 2\n")
    assert "cannot have lines below it" in directory.apply(status=1)
