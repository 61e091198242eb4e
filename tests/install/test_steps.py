# SPDX-License-Identifier: Apache-2.0
"""Installs txcoord as its users do, on new Debian 12 systems that run systemd.

The tests need root, and download Debian's packages.
"""
import contextlib
import glob
import json
import os
import re
import shlex
import shutil
import subprocess
import tempfile

import pytest
import yaml

from paths import TOP, copy_sources
from processes import Process, poll
from systems import CONTAINER, ENVIRONMENT, NSPAWN, call, stages

pytestmark = [pytest.mark.environment("install"), pytest.mark.timeout(2700)]

TRANSFER = ("txsql -c '\\begin' -c '@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = 1' "
            "-c '@bank_my UPDATE acct SET bal = bal + 5 WHERE id = 1' -c '\\commit'")
SERVED = """timeout 90 sh -c 'until [ "$(txctl status -v | grep -c "| up *$")" = 2 ]; do sleep 0.2; done'\n"""


@contextlib.contextmanager
def booted(systems, *options):
    """A copy of the system with both databases, running, and the function that runs a script there."""
    with tempfile.TemporaryDirectory(dir=systems.folder) as folder:
        root = f"{folder}/root"
        call("cp", "-a", systems.with_databases(), root)
        machine = Process([*NSPAWN, "-D", root, *options, "--boot"], f"{folder}/console")

        def init():
            children = subprocess.run(["pgrep", "-xP", str(machine.pid), "systemd"], capture_output=True, text=True,
                                      check=False)
            return children.stdout.strip()

        def shell(script):
            return call("nsenter", "--all", "--root", "--wd", "--target", pid, "bash", "-euxo", "pipefail", "-c",
                        script, env=ENVIRONMENT)

        try:
            pid = poll(init, 60, "systemd starts")
            shell("timeout 120 sh -c 'until runuser -u postgres -- psql -c \"\" && mariadb -e \"\"; "
                  "do sleep 0.5; done'")
            yield root, shell
        finally:
            machine.stop(120)


# --- doc/operations/install.md


def commands(way):
    """Those of the page, for one way to install; and those of its last step."""
    with open(os.path.join(TOP, "doc", "operations/install.md"), encoding="utf-8") as file:
        parts = re.split(r"^#+ (?:From packages|From the sources|2\.|5\.|Containers).*$", file.read(),
                         flags=re.MULTILINE)
    _, packages, sources, steps, last, _ = ["".join(re.findall(r"^    (.*\n)", part, re.MULTILINE)) for part in parts]
    return {"packages": packages, "sources": sources}[way] + steps, last


def follow(shell, way):
    steps, last = commands(way)
    shell("runuser -u postgres -- createdb bank; mariadb -e 'CREATE DATABASE bank'")
    shell(f"cd /usr/src/txcoord\n{steps}{SERVED}{last}")
    for daemon in ("txcoord", "txagent"):
        shell(f'[ "$(ps -o user= -C {daemon})" = {daemon} ]')


def test_lintian_finds_no_error(systems):
    changes, = glob.glob(f"{systems.packages()}/*.changes")
    print(call("lintian", "--allow-root", "--fail-on", "error", changes), end="")


def test_the_bill_of_materials_has_every_package(systems):
    bill = json.loads(call(f"{TOP}/contrib/sbom", *glob.glob(f"{systems.packages()}/*.deb"),
                           env=os.environ | {"DPKG_ADMINDIR": f"{systems.stage('build')}/var/lib/dpkg"}))
    versions = {package["name"]: package.get("versionInfo") for package in bill["packages"]}
    names = [os.path.basename(deb).partition("_")[0] for deb in glob.glob(f"{systems.packages()}/*.deb")]
    assert all(versions.get(name) for name in (*names, "libzmq5", "libpq5")), f"it has versions: {versions}"


UPGRADE = r"""
cd /usr/src/txcoord
before=$(pgrep -x txcoord; pgrep -x txagent; pgrep -x txgate)
apt-get install -y ./next/*.deb
for pid in $before; do [ ! -e /proc/$pid ]; done
systemctl is-active txcoord txagent txgate
grep '^    bank_my' /etc/txcoord/txagent.cfg
"""
BANK = """
runuser -u postgres -- psql -d bank -v agent=txagent -v rows=10 -v balance=1000 \
    -f /usr/share/txcoord/sql/postgresql/bank.sql
mariadb < /usr/share/txcoord/sql/mariadb/bank.sql; mariadb -e 'CALL bank.bank_fill (10, 1000)'
mariadb -e 'GRANT SELECT, UPDATE ON bank.acct TO txagent@localhost'
"""


def test_packages_are_installed_upgraded_and_purged(systems):
    with booted(systems) as (root, shell):
        shutil.copytree(systems.packages(), f"{root}/usr/src/txcoord/packages")
        shutil.copytree(systems.next_packages(), f"{root}/usr/src/txcoord/next")
        follow(shell, "packages")
        shell(f"{BANK}systemctl enable --now txgate; useradd shop")
        shell(f"if runuser -u shop -- {TRANSFER}; then exit 1; fi; usermod -aG txcoord,txagent shop; "
              f"runuser -u shop -- {TRANSFER}")
        gtrid = re.search(r"txc-\S+", shell(f"runuser -u shop -- {TRANSFER}")).group()
        shell("exec 3<>/dev/tcp/127.0.0.1/7480; printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' >&3; grep -q bank_my <&3")
        shell(f"{UPGRADE}{SERVED}{TRANSFER}; txctl show {gtrid} | grep committed")
        shell("[ $(mariadb -Ne 'SELECT bal FROM bank.acct WHERE id = 1') = 1015 ]")
        shell("apt-get purge -y '*txcoord*'; if pgrep -x 'txcoord|txagent|txgate'; then exit 1; fi")
        left = shell("set +x; find /etc /usr /lib/ -path /usr/src -prune -o -regex "
                     "'.*/\\(lib\\)?tx\\(coord\\|agent\\|gate\\|c_\\).*' -print")
        assert left.split() == ["+", "set", "+x"], f"nothing is left: {left}"
        shell("[ -d /var/lib/txcoord/log ]")


# --- containers


def test_the_compose_file_runs(systems):
    """Each service of txcoord's image runs from the image's files, with its user, volumes and environment.  Debian's
    servers take the place of the databases' images, and run the same scripts."""
    call("docker-compose", "--file", f"{CONTAINER}/compose.yaml", "config", "--quiet")
    with open(f"{CONTAINER}/compose.yaml", encoding="utf-8") as file:
        services = yaml.safe_load(re.sub(r"\$\{\w+:-(\w+)\}", r"\1", file.read()).replace("$$", "$"))["services"]
    image, user = systems.stage("image"), next(words[1] for words in stages()["image"] if words[0] == "USER")
    options = [f"--bind-ro={TOP}/sql:/sql", f"--bind-ro={CONTAINER}:/scripts", "--private-network"]
    with booted(systems, *options) as (root, shell), contextlib.ExitStack() as stack:
        root_password = services["postgres"]["environment"]["POSTGRES_PASSWORD"]
        shell(f"""export MARIADB_ROOT_PASSWORD=
                  runuser -u postgres -- createdb bank
                  runuser -u postgres -- psql -c 'ALTER SYSTEM SET {services["postgres"]["command"][-1]}'
                  systemctl restart postgresql; runuser -u postgres -- /scripts/postgres.sh; /scripts/mariadb.sh
                  runuser -u postgres -- psql -c "ALTER ROLE postgres PASSWORD '{root_password}'"
                  mariadb -e "ALTER USER root@localhost IDENTIFIED VIA unix_socket
                      OR mysql_native_password USING PASSWORD('{root_password}')"
                  echo 127.0.0.1 postgres mariadb > /hosts""")
        # The machine can run other servers of MariaDB, outside of the booted system.
        network, = (pid for pid in call("pgrep", "-x", "mariadbd").split()
                    if os.path.samefile(f"/proc/{pid}/root", root))

        def command(name, *instead):
            service, mounts = services[name], [f"mount --bind -o ro {image} {image}",
                                               f"mount --bind {root}/hosts {image}/etc/hosts",
                                               f"mount --bind /dev {image}/dev", f"mount -t proc proc {image}/proc",
                                               f"mount -t tmpfs shm {image}/dev/shm"]
            for source, target, *_ in (volume.split(":") for volume in service.get("volumes", ())):
                folder = os.path.join(CONTAINER if source.startswith(".") else root, source)
                os.makedirs(image + target, exist_ok=True)
                if not os.path.exists(folder):  # a new volume is a copy of the image's folder
                    call("cp", "-a", image + target, folder)
                mounts.append(f"mount --bind {folder} {image}{target}")
            who = service.get("user", user)
            return ["nsenter", "--net", "--target", network, "unshare", "--mount", "sh", "-ec",
                    "; ".join([*mounts, 'exec "$@"']), "sh",
                    "chroot", image, "setpriv", f"--reuid={who}", f"--regid={who}", "--init-groups", "env", "-i",
                    f"PATH={ENVIRONMENT['PATH']}",
                    *(f"{key}={value}" for key, value in service.get("environment", {}).items()),
                    *(instead or service["command"])]

        call(*command("init"))
        call(*command("setup"))
        shell("runuser -u postgres -- " + shlex.join(services["grant-pg"]["command"]))
        shell(shlex.join(services["grant-my"]["command"]))
        daemons = {name: Process(command(name), f"{root}/{name}.log") for name, service in services.items()
                   if "restart" in service}
        for daemon in daemons.values():
            stack.callback(daemon.kill)
        call(*command("shell", "sh", "-ec", SERVED + TRANSFER))
        for name in daemons.keys() - {"gate"}:
            call(*command(name, "sh", "-ec", f"until {services[name]['healthcheck']['test']}; do sleep 0.1; done"))
        daemons["replica1"].kill()
        call(*command("shell", "sh", "-ec", TRANSFER))
        shell("[ $(mariadb -Ne 'SELECT bal FROM bank.acct WHERE id = 1') = 1010 ]; exec 3<>/dev/tcp/127.0.0.1/7480;"
              "printf 'GET /readyz HTTP/1.0\\r\\n\\r\\n' >&3; grep '^ok' <&3")


def test_from_the_sources(systems):
    with booted(systems) as (root, shell):
        copy_sources(f"{root}/usr/src/txcoord")
        follow(shell, "sources")
