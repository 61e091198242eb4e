# SPDX-License-Identifier: Apache-2.0
"""Files with secrets: an agent accepts them as Kubernetes mounts them, and --check-config refuses what the start
refuses.

As root, the files belong to root, and the agent runs as nobody.  No database is needed.
"""
import glob
import os
import shutil
import subprocess

import pytest

from cluster import Cluster, Process, poll
from processes import as_user

USER = as_user("nobody")
GROUP = USER.get("group", os.getegid())
SECTIONS = {"pgsql": 'conninfo = "host=/nowhere user=txagent"',
            "mysql": "socket = /nowhere\nuser = txagent\ndatabase = bank",
            "http": "url = https://127.0.0.1:1/service", "mem": ""}
ACCOUNT = "accounts\n    shop\n        user = shop\n        password_file"
SETTINGS = [("pgsql", "password_file"), ("pgsql", "recovery_password_file"), ("pgsql", ACCOUNT),
            ("mysql", "password_file"),
            ("mysql", "recovery_password_file"), ("mysql", ACCOUNT), ("http", "token_file"), ("http", "ssl_key"),
            ("mysql", "ssl_key")]


def install(cluster):
    """Copies the agent and its plugins, because the build folder may be closed to other users."""
    for pattern in ("src/txagent/txagent", "src/txagent/.libs/txagent", "plugins/*/.libs/*.so",
                    "tests/lib/mem/.libs/*.so"):
        for file in glob.glob(os.path.join(cluster.build, pattern)):
            os.chmod(shutil.copy(file, cluster.folder), 0o755)
    os.mkdir(cluster.path("run"))
    os.chmod(cluster.path("run"), 0o777)


def mount(cluster, text, mode=0o440, group=GROUP):
    """A file behind two symbolic links, as in the volume of a Secret.  text None: the links lead nowhere."""
    volume = cluster.path("volume")
    shutil.rmtree(volume, ignore_errors=True)
    os.makedirs(f"{volume}/..2026_01_01")
    os.symlink("..2026_01_01", f"{volume}/..data")
    os.symlink("..data/secret", f"{volume}/secret")
    if text is not None:
        file = cluster.write("volume/..2026_01_01/secret", text)
        os.chown(file, -1, group)
        os.chmod(file, mode)
    return f"{volume}/secret"


def expect(cluster, says, plugin="mem", rm="", agent=""):
    """The check and the start both refuse with these words.  says None: both accept."""
    lines = ["agent", "    name = a", *(f"    {line}" for line in agent.splitlines()),
             f"    listen = ipc://{cluster.path('run/socket')}", "    coordinator = ipc:///nowhere",
             f"    plugins = {cluster.folder}", "rm", "    one", f"        plugin = {plugin}",
             *(f"        {line}" for line in f"{SECTIONS[plugin]}\n{rm}".splitlines()), ""]
    command = [cluster.path("txagent"), "--config", cluster.write("agent.cfg", "\n".join(lines))]
    for options in (["--check-config"], []) if says else (["--check-config"],):
        done = subprocess.run([*command, *options], text=True, capture_output=True, timeout=60, check=False, **USER)
        assert (done.returncode == 78 and says in done.stderr if says else done.returncode == 0), \
            f"{plugin}: {rm}{agent}: {says or 'accepted'}: {done}"
    if not says:
        cluster.write("agent.log", "")
        process = Process(command, cluster.path("agent.log"), **USER)
        cluster.others.append(process)
        poll(lambda: not process.running() or "listening on" in cluster.tail("agent", 100), 60, "the agent starts")
        assert process.running(), f"the agent runs: {cluster.tail('agent')}"
        process.kill()


def keyed_lines(cluster, file):
    """Makes a key in this file.  Returns the lines with which the agent uses it on TCP."""
    endpoint = "tcp://127.0.0.1:1"
    code, line, said = cluster.tool("txctl", "key", "new", "agent", "a", file, "--rm", "one", "--at", endpoint)
    assert code == 0, f"txctl makes a key: {said}"
    os.chown(file, USER.get("user", -1), -1)
    return f'listen = "tcp://127.0.0.1:*"\nadvertise = {endpoint}\nkey = {file}\n' \
        f'keyring = {cluster.write("keyring", line)}'


def wrong_files(cluster, text):
    """Makes one wrong file after the other, and yields what the agent says about it."""
    for mode in (0o444, 0o442):
        mount(cluster, text, mode)
        yield "chmod o-rw"
    if USER:
        mount(cluster, text, group=0)
        yield "Permission denied"
    os.mkfifo(os.path.realpath(mount(cluster, None)), 0o644)
    yield "not a regular file"


@pytest.fixture(scope="module")
def cluster():
    umask = os.umask(0o022)
    with Cluster(agents=()) as cluster:
        install(cluster)
        yield cluster
    os.umask(umask)


@pytest.mark.parametrize("plugin, key", SETTINGS, ids=lambda text: text.split()[0])
def test_passwords_tokens_and_tls_keys(cluster, plugin, key):
    if not os.path.exists(cluster.path(f"txc_rm_{plugin}.so")):
        pytest.skip(f"the plugin {plugin} was not built")
    file = mount(cluster, "open sesame")
    setting = f"{key} = {file}" + (f"\nssl_cert = {file}" if key == "ssl_key" else "")
    agent = ""
    if key == ACCOUNT:
        expect(cluster, "on a Unix socket clients have no keys", plugin, setting)
        agent = keyed_lines(cluster, cluster.path(f"{plugin}.key"))
    expect(cluster, None, plugin, setting, agent)
    for says in wrong_files(cluster, "open sesame"):
        expect(cluster, says, plugin, setting, agent)
    for text, says in ((None, "No such file"), ("", "is empty")):
        mount(cluster, text)
        expect(cluster, says, plugin, setting, agent)
    if key != "ssl_key":
        for text, says in ("x" * 16385, "more than 16384 bytes"), ("open\0sesame", "a zero byte"):
            mount(cluster, text)
            expect(cluster, says, plugin, setting, agent)


def test_the_key_of_a_daemon(cluster):
    lines = keyed_lines(cluster, cluster.path("a.key"))
    with open(cluster.path("a.key"), encoding="ascii") as file:
        key = file.read()
    lines = lines.replace(cluster.path("a.key"), mount(cluster, key))
    expect(cluster, None, agent=lines)
    for says in wrong_files(cluster, key):
        expect(cluster, says, agent=lines)


def test_a_socket_group_that_does_not_exist(cluster):
    expect(cluster, "this group does not exist", agent="socket_group = no-such-group")
    config = cluster.write("txcoord.cfg", f"coordinator\n    listen = ipc://{cluster.path('run/coordinator')}\n"
                                          "    socket_group = no-such-group\nlog\n"
                           f"    directory = {cluster.path('log')}\n")
    code, _, said = cluster.tool("txcoord", "--config", config, "--check-config")
    assert code == 78 and "this group does not exist" in said, f"txcoord refuses it too: {said}"
