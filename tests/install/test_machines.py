# SPDX-License-Identifier: Apache-2.0
"""doc/operations/cluster.md on three machines with the packages and systemd, which systemd-nspawn runs.

The tests of this module share one cluster, and depend on their order.
"""
import shutil

import pytest

import changes
from installation import GRANTS, PATIENCE, blocks
from machines import Machines, child_of
from processes import Process, poll
from systems import ENVIRONMENT, NSPAWN, call, control_groups, joining

pytestmark = [pytest.mark.environment("install"), pytest.mark.timeout(2700)]


class RealMachines(Machines):
    """Unlike those of the base class, these machines keep their disks."""

    remote_variables = f"PATH={ENVIRONMENT['PATH']} DEBIAN_FRONTEND=noninteractive"

    init_options = f"{GRANTS} --plain-text bank_my"  # These systems do not trust the test's certificate.

    def __init__(self, systems):
        super().__init__()
        self.systems = systems
        self.groups = {number: self.enter_context(control_groups(number)) for number in (1, 2, 3)}

    def switch_on(self, number):
        host, root = self.network.address(number), self.folder / f"machine{number}"
        if not root.exists():
            call("cp", "-a", self.systems.with_daemons(), root)
            (root / "etc/hostname").write_text(f"{root.name}\n")
        machine = self.running[number] = Process(
            [*joining(self.groups[number]), *NSPAWN, "-D", root, "--boot",
             f"--network-namespace-path=/run/netns/{self.network.inside(number)[-1]}"], self.log_folder / host)

        def has_booted():
            assert machine.running(), super(RealMachines, self).logs()
            (self.usr / f"hosts/{host}").write_text(child_of(machine))
            return self.run(f"ssh root@{host} systemctl is-active basic.target").returncode == 0
        poll(has_booted, PATIENCE, f"{host} boots")

    def switch_off(self, number):
        self.running.pop(number).stop(PATIENCE)  # an orderly shutdown

    def logs(self):
        return self.run("for n in 1 2 3; do ssh root@10.77.0.$n \"journalctl -n 30 -u 'tx*'\" || true; done").stdout

    def pids(self):
        return set(self.must("for n in 1 2 3; do ssh root@10.77.0.$n pgrep ^tx | sed s/^/$n:/; done").split())


@pytest.fixture(scope="module")
def site(systems):
    with RealMachines(systems) as site:
        site.start()
        site.start_cluster()
        site.start_prometheus()
        yield site


def test_root_sees_the_cluster(site):
    site.must("ssh root@10.77.0.1 txctl status")


@pytest.mark.parametrize("procedure", changes.PROCEDURES)
def test_no_call_fails_during(site, procedure):
    with site.under_load():
        procedure(site)


def test_no_call_fails_during_an_unattended_upgrade(site, systems):
    for number in site.running:
        shutil.copytree(systems.next_packages(), site.folder / f"machine{number}/packages")
    before = site.pids()
    with site.under_load():
        said = site.must(*blocks("upgrading.md", "Upgrade the packages"))
    assert said.count("\nverified:") == 3, said
    assert len(site.pids() - before) == 8


def test_no_call_fails_while_each_machine_restarts(site):
    with site.under_load():
        for number in (1, 2, 3):
            site.switch_off(number)
            site.load.await_calls()
            site.switch_on(number)
            site.must(*blocks("cluster.md", "Restart a machine"))


def test_the_daemons_wait_for_a_late_address(site):
    """By default, systemd gives up after five starts."""
    ip = " ".join([*site.network.inside(1), "ip"])
    site.switch_off(1)
    site.must(f"{ip} address del 10.77.0.1/24 dev eth")
    site.switch_on(1)
    try:
        for unit in ("txcoord", "txagent"):
            poll(lambda unit=unit: int(site.must(f"ssh root@10.77.0.1 systemctl show -P NRestarts {unit}")) > 6, 60,
                 f"{unit} keeps trying")
    finally:
        site.must(f"{ip} address add 10.77.0.1/24 dev eth")
    site.must("txctl verify --timeout 2m")


def test_a_log_moves_to_a_disk_of_its_own(site):
    site.edit("     host2\n+        log = /srv/disk/log")
    said = site.must("txctl apply cluster")
    assert "has no log" in site.refused("ssh root@10.77.0.2 sh <cluster/host2/install")
    site.must("ssh root@10.77.0.2 'mount --mkdir -t tmpfs disk /srv/disk; systemctl stop txcoord;"
              "mv /var/lib/txcoord/log /srv/disk'")
    site.take_steps(said)
    site.transfer()


def test_a_refused_reload_fails_and_raises_an_alert(site):
    """This is also the control of the check for critical alerts."""
    site.must("ssh root@10.77.0.3 'echo a typo >>/etc/txcoord/keyring'")
    for unit in ("txcoord", "txagent", "txgate"):
        site.refused(f"ssh root@10.77.0.3 systemctl reload {unit}")
    poll(lambda: "TxcoordReloadFailed" in str(site.critical_alerts()), PATIENCE, "the alert fires")
    site.must("ssh root@10.77.0.3 sh <cluster/host3/install")
    site.await_health()


def test_a_purge_leaves_only_the_log(site):
    site.must("ssh root@10.77.0.3 \"apt-get purge -y '*txcoord*'\"")
    left = site.must("ssh root@10.77.0.3 \"find /etc /var/lib/tx* -path '*/tx*' ! -path '/var/lib/txcoord/log/*'\"")
    assert left.split() == ["/var/lib/txcoord", "/var/lib/txcoord/log"]
