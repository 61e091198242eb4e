# SPDX-License-Identifier: Apache-2.0
"""The three machines of doc/operations/cluster.md, which the operator reaches with a stand-in for ssh.

A machine is a set of namespaces.  It has its own network address, processes, /etc and /var/lib, and its disk is gone
when it is switched off.  It has the programs of the build, and a stand-in for systemctl.  tests/install has
machines with packages and systemd.
"""
import glob
import shutil
import subprocess

from installation import GRANTS, Installation, blocks, lines
from paths import TOP
from processes import Process, poll

BOOT = """
mount -t tmpfs -o mode=755 none /var/lib
cp -a /etc /var/lib/etc
rm -rf /var/lib/etc/txcoord /var/lib/etc/systemd/system/tx*
mount --bind /var/lib/etc /etc
echo "$1" >/proc/sys/kernel/hostname
id txcoord || useradd --system --no-log-init --user-group txcoord
id txagent || useradd --system --no-log-init --user-group --groups txcoord txagent
touch "$0/hosts/$1.up"
exec sleep infinity
"""
SSH = """#!/bin/sh
pid=$(cat "$(dirname "$0")/../hosts/${{1#root@}}")
shift
exec nsenter --all --root --wdns=/ --target "$pid" env -i {variables} sh -c "$*"
"""


def child_of(process):
    return subprocess.run(["pgrep", "-P", str(process.pid)], capture_output=True, text=True, check=False).stdout.strip()


class Machines(Installation):
    scraped = ("10.77.0.2:7480", "10.77.0.3:7480")
    gates = tuple(f"https://{gate}" for gate in scraped)
    init_options = GRANTS
    remote_variables = ('PATH="$PATH" LD_LIBRARY_PATH="$LD_LIBRARY_PATH" SSL_CERT_FILE="$SSL_CERT_FILE" '
                        'TXCOORD_CONFIG=/etc/txcoord/client.cfg')

    def start(self, hosts=3):
        super().start(hosts)
        self.running = {}
        for name in ("units", "hosts"):
            (self.usr / name).mkdir()
        for path in glob.glob(f"{TOP}/etc/*.service.in"):
            shutil.copy(path, self.usr / "units")
        shutil.copy(f"{TOP}/tests/lib/systemctl", self.usr / "bin")
        (self.usr / "bin/ssh").write_text(SSH.format(variables=self.remote_variables))
        subprocess.run(["chmod", "-R", "a+rx", self.usr], check=True)
        self.callback(lambda: [self.switch_off(number) for number in list(self.running)])
        for number in range(1, hosts + 1):
            self.switch_on(number)

    def switch_on(self, number):
        """Boots a machine with a new disk."""
        host = self.network.address(number)
        machine = self.running[number] = Process(
            [*self.network.inside(number), "unshare", "--mount", "--uts", "--pid", "--mount-proc", "--kill-child", "sh",
             "-ec", BOOT, self.usr, host], self.log_folder / host, env=self.variables)
        signal = self.usr / f"hosts/{host}.up"
        poll(lambda: signal.exists() or not machine.running(), 120, f"{host} boots")
        assert machine.running(), self.logs()
        signal.unlink()
        (self.usr / f"hosts/{host}").write_text(child_of(machine))

    def switch_off(self, number):
        """Kills the machine's first process.  unshare ends only after all processes of the machine have ended."""
        machine = self.running.pop(number)
        subprocess.run(["pkill", "-KILL", "-P", str(machine.pid)], check=False)
        machine.child.wait(120)

    def start_cluster(self):
        """Runs the commands of the page.  Returns the output of each."""
        said = {}
        for command in lines("".join(blocks("cluster.md", "Start the cluster"))):
            if command.startswith("export "):
                self.variables["TXCOORD_CONFIG"] = self.must(f"{command}; printf %s $TXCOORD_CONFIG")
                self.await_health()
            said[command] = self.must(command.replace("txctl init", f"txctl init {self.init_options}"))
        self.give("application")
        return said
