# SPDX-License-Identifier: Apache-2.0
"""Root directories of Debian systems, the packages, and the stages of the container file.  This needs root.

Each is made once, and kept in the directory for downloads.  Those that contain txcoord are made again when its sources
have changed.
"""
import contextlib
import os
import re
import shutil
import subprocess
from pathlib import Path

from paths import TOP, copy_sources, hash_of_sources
from processes import poll
from programs import downloads, install_once

CONTAINER = os.path.join(TOP, "contrib", "container")
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "DEBIAN_FRONTEND": "noninteractive",
               "MAKEFLAGS": f"-j{os.cpu_count()}"}
NSPAWN = ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--link-journal=no", "--resolv-conf=copy-host",
          "--console=pipe"]
# The second build differs in its version and in the sample configurations, as the next release would.
REPACK = r"""
for deb in "$0"/*.deb; do
    dpkg-deb --raw-extract "$deb" tree
    version=$(dpkg-deb --field "$deb" Version)
    sed -i "s/$version/$version.1/g" tree/DEBIAN/control
    find tree -name '*.cfg' -exec sed -i '1i # The next version.' {} +
    dpkg-deb -Znone --build tree .
    rm -r tree
done
"""


def call(*arguments, **options):
    done = subprocess.run(arguments, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, check=False, **options)
    assert done.returncode == 0, (" ".join(arguments), done.stdout[-4000:])
    return done.stdout


class Systems:
    """Root folders of Debian systems, each of which is made once."""

    def __init__(self):
        assert os.geteuid() == 0, "run these tests as root"
        self.sources = hash_of_sources()
        assert self.sources, "these tests need a checkout of git"
        self.folder = downloads()

    def _once(self, name, make, has_txcoord=True):
        if not has_txcoord:
            return str(install_once(f"system-{name}", lambda root: make(str(root))))

        def replace(root):
            for outdated in self.folder.glob(f"system-{name}-*/"):  # Each takes up to 2 GB.
                if outdated.is_dir():
                    call("rm", "-rf", "--one-file-system", str(outdated))
            make(str(root))
        return str(install_once(f"system-{name}-{self.sources[:12]}", replace))

    def minimal(self):
        """What the image debian:12-slim is."""
        def make(root):
            call("debootstrap", "--variant=minbase", "bookworm", root)
            shutil.copy("/etc/hosts", f"{root}/etc/hosts")
            Path(root, "etc/dpkg/dpkg.cfg.d/fast").write_text("force-unsafe-io\n")
            call("chroot", root, "apt-get", "clean")
        return self._once("minimal", make, has_txcoord=False)

    def with_databases(self):
        def make(root):
            call("cp", "-a", self.minimal(), root)
            inside(root, "apt-get update; apt-get install -y --no-install-recommends systemd systemd-sysv dbus procps "
                   "postgresql "
                         "mariadb-server")
        return self._once("databases", make, has_txcoord=False)

    def stage(self, name):
        """A stage of the container file, which is carried out step by step."""
        def make(root):
            for verb, *words in stages()[name]:
                if verb == "FROM":
                    call("cp", "-a", self.minimal(), root)
                elif verb == "COPY" and words[0] == ".":
                    copy_sources(root + words[1])
                elif verb == "COPY":
                    shutil.copytree(self.stage(words[0].removeprefix("--from=")) + words[1], root + words[2])
                elif verb == "RUN":  # Like Docker, this mounts /proc, and keeps the image's own /tmp and /run.
                    call("unshare", f"--mount-proc={root}/proc", "chroot", root, "sh", "-ec", " ".join(words),
                         env=ENVIRONMENT)
                else:
                    assert verb in ("USER", "CMD"), f"{verb} changes no file"
        return self._once(name, make)

    def packages(self):
        return self.stage("build") + "/packages"

    def next_packages(self):
        def make(root):
            os.mkdir(root)
            call("sh", "-ec", REPACK, self.packages(), cwd=root)
        return self._once("next", make)

    def with_daemons(self):
        """A machine of doc/operations/cluster.md."""
        def make(root):
            call("cp", "-a", self.minimal(), root)
            shutil.copytree(self.packages(), f"{root}/packages")
            inside(root, "apt-get update; apt-get install -y --no-install-recommends systemd systemd-sysv procps "
                         "/packages/{txcoord,txcoord-{tools,gate,agent},libtxcoord3}_*.deb;"
                         "apt-get clean; rm -r /packages /var/lib/apt/lists/*")
        return self._once("daemons", make)


def stages():
    """The instructions of the container file, by the name of their stage; the last one is "image"."""
    with open(os.path.join(CONTAINER, "Containerfile"), encoding="utf-8") as file:
        lines = [line.split() for line in file.read().replace("\\\n", " ").splitlines() if re.match("[A-Z]", line)]
    found = {}
    for words in lines:
        if words[0] == "FROM":
            assert words[1] == "debian:12-slim", "the base is Debian 12"
            stage = found.setdefault(words[3] if len(words) > 2 else "image", [])
        stage.append(words)
    return found


def inside(root, script):
    return call(*NSPAWN, "-D", root, *(f"--setenv={name}={value}" for name, value in ENVIRONMENT.items()), "bash",
                "-ec", script)


@contextlib.contextmanager
def control_groups(name):
    """Makes a group below the caller's in each hierarchy.  Yields the group for each mount point.

    systemd and the kubelet take all groups that they see for their own.
    """
    groups = {}
    try:
        for line in Path("/proc/self/cgroup").read_text().splitlines():
            _, controllers, own = line.split(":", 2)
            mount = Path("/sys/fs/cgroup", controllers.removeprefix("name=") or "unified")
            if Path("/sys/fs/cgroup/cgroup.controllers").exists():  # In version 2, a group with processes is a leaf.
                mount, own = Path("/sys/fs/cgroup"), "/"
            if not mount.exists():
                continue
            group = mount / own[1:] / f"txc{os.getpid()}-{name}"
            group.mkdir()
            groups[mount] = group
            for file in ("cpuset.cpus", "cpuset.mems") if controllers == "cpuset" else ():
                (group / file).write_text((group.parent / file).read_text())
        yield groups
    finally:
        for group in groups.values():
            poll(lambda group=group: subprocess.run(["find", group, "-depth", "-type", "d", "-delete"],
                                                    capture_output=True, check=False).returncode == 0,
                 60, f"{group} is empty")


def joining(groups):
    """Returns the beginning of a command line that runs in these groups."""
    return ["sh", "-ec", "".join(f"echo $$ >{group}/cgroup.procs; " for group in groups.values()) + 'exec "$@"', "sh"]
