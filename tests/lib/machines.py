# SPDX-License-Identifier: Apache-2.0
"""Machines on which txcoord is installed as by its packages, and a workstation that reaches them with ssh and scp.

A machine is a set of namespaces.  It has its own network address, processes, /etc and /var/lib, and its disk is gone
when it is switched off.  ssh, scp and systemctl are stand-ins.  This module needs what network.py needs.
"""
import glob
import os
import shutil
import subprocess

from network import HUB
from paths import TOP
from processes import Failure, Process, poll

BOOT = """
mount -t tmpfs -o mode=755 none /var/lib
mkdir -m 700 /var/lib/root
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
ns=/proc/$(cat "$(dirname "$0")/../hosts/${1#root@}")/ns
shift
export TXCOORD_CONFIG=/etc/txcoord/client.cfg
exec nsenter --net=$ns/net --mount=$ns/mnt --uts=$ns/uts --pid=$ns/pid_for_children --root=${ns%/ns}/root \\
    --wdns=/var/lib/root sh -c "$*"
"""
SCP = """#!/bin/sh
[ "$1" != -r ] || { option=-rL; shift; }  # scp follows links
target=${2#*:}
exec ssh "${2%%:*}" cp $option "$PWD/$1" "${target:-.}"
"""


def install_programs(prefix):
    """Copies the programs of the build, because the daemons' users may be unable to read the build directory."""
    for directory in ("bin", "lib/txcoord/plugins"):
        os.makedirs(f"{prefix}/{directory}")
    for name in ("txcoord", "txagent", "txgate", "txctl", "txsql"):
        shutil.copy(next(filter(os.path.exists, (f"src/{name}/.libs/{name}", f"src/{name}/{name}"))), f"{prefix}/bin")
    shutil.copy("src/libtxcoord/.libs/libtxcoord.so.1", f"{prefix}/lib")
    for name in ("pgsql", "mysql"):
        shutil.copy(f"plugins/{name}/.libs/txc_rm_{name}.so", f"{prefix}/lib/txcoord/plugins")


class Machines:
    def __init__(self, directory, network):
        self.network, self.prefix, self.home = network, f"{directory}/usr", f"{directory}/home"
        self.running = {}
        install_programs(self.prefix)
        for path in (self.home, *(f"{self.prefix}/{name}" for name in ("units", "hosts", "logs"))):
            os.mkdir(path)
        for path in glob.glob(f"{TOP}/etc/*.service.in"):
            shutil.copy(path, f"{self.prefix}/units")
        shutil.copy(f"{TOP}/tests/lib/systemctl", f"{self.prefix}/bin")
        for name, text in (("ssh", SSH), ("scp", SCP)):
            with open(f"{self.prefix}/bin/{name}", "w", encoding="ascii") as file:
                file.write(text)
        subprocess.run(["chmod", "-R", "a+rx", self.prefix], check=True)
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith(("TXC", "PG"))}
        self.environment.update(PATH=f"{self.prefix}/bin:/usr/sbin:/usr/bin:/sbin:/bin",
                                LD_LIBRARY_PATH=f"{self.prefix}/lib")

    def switch_on(self, number):
        """Boots a machine with a new disk."""
        host = self.network.address(number)
        machine = self.running[number] = Process(
            [*self.network.inside(number), "unshare", "--mount", "--uts", "--pid", "--mount-proc", "--kill-child", "sh",
             "-ec", BOOT, self.prefix, host], f"{self.prefix}/logs/{host}", env=self.environment)
        poll(lambda: os.path.exists(f"{self.prefix}/hosts/{host}.up") or not machine.running(), 120, f"{host} boots")
        if not machine.running():
            raise Failure(f"{host} does not boot:\n{self.logs()}")
        os.remove(f"{self.prefix}/hosts/{host}.up")
        with open(f"{self.prefix}/hosts/{host}", "w", encoding="ascii") as file:
            file.write(str(machine.pid))

    def switch_off(self, number):
        """Kills the machine's first process.  unshare ends only after all processes of the machine have ended."""
        machine = self.running.pop(number)
        subprocess.run(["pkill", "-KILL", "-P", str(machine.pid)], check=False)
        machine.child.wait(120)

    def run(self, command, **options):
        """Runs a command on the workstation, whose directory is self.home."""
        return subprocess.run([*self.network.inside(HUB), "bash", "-ec", command], cwd=self.home, env=self.environment,
                              text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=400, check=False,
                              **{"stdin": subprocess.DEVNULL} | options)

    def logs(self):
        return subprocess.run(["tail", "-n", "30", *glob.glob(f"{self.prefix}/logs/*")], stdin=subprocess.DEVNULL,
                              text=True, capture_output=True, check=False).stdout
