# SPDX-License-Identifier: Apache-2.0
"""The README's commands on new systems with Debian 12 and 13, as a user with sudo, from a clone of the last commit.

The tests need root.  debootstrap makes the systems, which have nothing but git, sudo and a copy of this Python.  If
TXC_SYSTEMS names a directory, they stay there afterwards, for a look at a failure.
"""
import os
import shlex
import shutil
import sys
import tempfile
from pathlib import Path

import pytest

from databases import free_port
from examples import blocks
from paths import TOP
from programs import run

pytestmark = [pytest.mark.environment("install"), pytest.mark.timeout(2700)]

USER_PATH = "/opt/python/bin:/usr/local/bin:/usr/bin:/bin"
# With these files, the system reaches the packages in the same way as this machine.
NETWORK_SETTINGS = "/etc/hosts", "/etc/pip.conf", "/usr/local/share/ca-certificates"
NEW_SYSTEM = """
echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/fast
update-ca-certificates
useradd --create-home ann
echo 'ann ALL = (ALL) NOPASSWD: ALL' >/etc/sudoers.d/ann
"""


def inside(root, script, user="ann", **options):
    """Runs a script in the system.  Its mounts and all its processes end with it."""
    mounts = 'mount --bind "$0" "$0"; mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"; exec chroot "$0" "$@"'
    path = USER_PATH if user == "ann" else "/usr/sbin:/usr/bin"
    return run("unshare", "--mount", "--pid", "--kill-child", "sh", "-ec", mounts, root,
               "setpriv", f"--reuid={user}", f"--regid={user}", "--init-groups", "--reset-env",
               "bash", "-ec", f"PATH={path}; cd\n{script}\ntrue", **options)


@pytest.fixture(scope="class")
def system(request):
    assert os.geteuid() == 0, "run these tests as root"
    with tempfile.TemporaryDirectory(prefix="txc-debian.", dir="/var/tmp") as directory:
        root = Path(os.environ.get("TXC_SYSTEMS", directory), request.cls.RELEASE)
        assert not root.exists(), f"remove {root} first"
        run("debootstrap", "--variant=minbase", "--include=sudo,git,ca-certificates", request.cls.RELEASE, root)
        shutil.copytree(sys.base_prefix, root / "opt/python", symlinks=True)
        for path in filter(os.path.exists, NETWORK_SETTINGS):
            run("cp", "--recursive", "--dereference", "--parents", path, root)
        run("git", "-c", "safe.directory=*", "-C", TOP, "bundle", "create", root / "srv/txcoord.bundle", "HEAD")
        inside(root, NEW_SYSTEM, user="root")
        inside(root, "git clone --quiet /srv/txcoord.bundle txcoord")
        yield root


class EachRelease:
    def test_bootstrap_names_what_is_missing(self, system):
        assert "autoconf automake libtool autoconf-archive pkg-config" in inside(system, "txcoord/bootstrap", status=1)

    def test_the_demo(self, system):
        assert "Done: no money was lost" in inside(system, "cd txcoord; contrib/demo")

    def test_the_tutorial_on_the_services_of_the_system(self, system):
        """The servers have Debian's configuration, except for their ports."""
        pg_port, my_port = free_port(), free_port()
        _, in_c, in_python, *_, accounts, start = blocks("doc/guide/tutorial.md", "sh")
        start = start.replace("/bank ", f":{pg_port}/bank ").replace("/bank\n", f":{my_port}/bank")
        said = inside(system, f"""
            printf '[mysqld]\\nport = {my_port}\\n' | sudo tee /etc/mysql/conf.d/port.cnf
            sudo pg_conftool set port {pg_port}
            sudo service postgresql start; sudo service mariadb start
            {accounts}
            sudo -u postgres psql -c {shlex.quote(blocks("doc/guide/tutorial.md", "sql")[0])}
            sudo service postgresql restart
            cd txcoord
            mkfifo ../output
            {start.strip()} --yes >../output &
            exec <../output
            sed '/Press Ctrl-C/q'
            {in_c}
            {in_python}""")
        assert said.count("\ncommitted txc-") == 2 and "bank_pg has 800, bank_my has 1200" in said


@pytest.mark.xdist_group("debian_12")
class TestDebian12(EachRelease):
    """All other tests run on this release, so it needs no second contrib/check."""

    RELEASE = "bookworm"


@pytest.mark.xdist_group("debian_13")
class TestDebian13(EachRelease):
    RELEASE = "trixie"

    def test_the_check(self, system):
        assert inside(system, "cd txcoord; contrib/check").endswith(" passed, 0 failed\n")

    def test_the_plugins_and_tls_with_the_servers_of_the_system(self, system):
        inside(system, "cd txcoord/tests; ./run --build=../build-check/gcc -n 4 --dist=loadgroup -m 'not environment' "
                       "plugins system/operations/security/test_tls.py system/protocol/transactions/test_one_loop.py")

    def test_the_usual_installation(self, system):
        said = inside(system, """
            git clone --quiet txcoord usual; cd usual
            ./bootstrap; ./configure CFLAGS=-O0; make -j"$(nproc)"; sudo make install
            txctl --version
            cc doc/examples/enlisted.c $(pkg-config --cflags --libs libtxcoord-pg libtxcoord-mysql) -o enlisted
            ./enlisted || true""")
        assert "usage: enlisted" in said
