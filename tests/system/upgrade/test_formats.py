#!/usr/bin/python3
"""What a release has written stays readable: its messages, its log with a snapshot, its journals, and its prepared branches.

usage: tests/system/upgrade/test_formats.py [PATTERN]        from the build folder: reads the files of each release in tests/formats
       tests/system/upgrade/test_formats.py --write [NAME]   adds the files of this release; never change those of an earlier one
"""
import contextlib
import glob
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile

from google.protobuf import descriptor_pb2

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path[:0] = [os.path.join(TOP, "tests", "lib"), os.path.join(TOP, "contrib", "python")]
os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.0"))
import txcoord  # noqa: E402
from cases import check, raised, run  # noqa: E402
from cluster import Cluster, poll  # noqa: E402

RELEASES = os.path.join(TOP, "tests", "formats")
PROTO = os.path.join(TOP, "src", "wire", "txcoord.proto")
RMS = ("mem_a", "mem_b")
LOGS = ("log", "journal_mem_a", "journal_mem_b")
TRANSFERS = 600  # enough for a snapshot
REFUSED = os.path.join(RELEASES, "refused", "0.2.tar.xz")  # its format has no commit markers


@contextlib.contextmanager
def new_cluster():
    with Cluster(agents=RMS, settings={"log": "    segment_size = 1M\n    checkpoint_size = 64K"}) as cluster:
        for rm in RMS:
            cluster.sections[rm] = f'    {rm}\n        plugin = mem\n        file = "{cluster.path(rm)}.store"\n'
        yield cluster


def dump(cluster, log):
    code, out, said = cluster.txctl("--json", *(["--journal"] if log != "log" else []), "log", "dump", cluster.path(log))
    check(f"{log} is read", code == 0, said)
    return [json.loads(line) for line in out.splitlines()]


def transfer(client, mode=txcoord.Mode.TWO_PHASE, last=False):
    tx = client.begin(mode=mode)
    tx.execute("mem_a", "add money -1", last=last)
    tx.execute("mem_b", "add money 1", last=last)
    return tx


def codes():
    """They travel in messages."""
    return {code.name: code.value for code in txcoord.Code}


def use_names(client, number):
    """Returns the lock, which stays held."""
    lock = client.lock(f"/lock/{number}", shared=bool(number))
    client.put_node("/deleted", "")
    client.delete_node("/deleted")
    client.put_node(f"/ephemeral/{number}", "", ephemeral=True)
    with client.begin() as tx:
        tx.guard(lock)
        tx.put_node(f"/node/{number}", "\0\u00e4")
    return lock


def nodes(client):
    return {node.name: [node.text, node.version] for node in client.list_nodes("/node/")}


def write(name=None):
    """A cluster dies when the last commit has reached only one of its resource managers."""
    with new_cluster() as cluster:
        version = re.search(r"\d+\.\d+", cluster.tool("txctl", "--version")[1]).group()
        cluster.start_daemons()
        outcomes, modes = {}, list(txcoord.Mode)
        holder = txcoord.Client(cluster.endpoint)
        locks = [use_names(holder, 0)]  # in the snapshot
        with txcoord.Client(cluster.endpoint) as client:
            for number in range(TRANSFERS):
                with transfer(client, modes[number % len(modes)]) as tx:
                    outcomes[tx.gtrid] = "OK"
            with transfer(client, last=True) as tx:
                tx.rollback()
                outcomes[tx.gtrid] = "ROLLED_BACK"
        locks.append(use_names(holder, 1))  # in records behind it
        written = nodes(holder)
        cluster.processes["agent_mem_b"].stop()
        cluster.restart("agent_mem_b", "--crash-at", "work.before.COMMIT")
        cluster.wait_ready()
        client = txcoord.Client(cluster.endpoint)
        tx = transfer(client, txcoord.Mode.THREE_PHASE)
        raised(txcoord.OutcomeUnknown, tx.commit, wait=2)
        outcomes[tx.gtrid] = "OK"
        check("there is a snapshot", cluster.group.status(1)["log"]["checkpoints"] > 0)
        for process in cluster.processes.values():
            process.kill()
        expected = {"outcomes": outcomes, "codes": codes(), "nodes": written, "sequencer": locks[-1].sequencer,
                    "dumps": {log: dump(cluster, log) for log in LOGS}}
        cluster.write("expected.json", json.dumps(expected))
        shutil.copy(PROTO, cluster.folder)
        with tarfile.open(os.path.join(RELEASES, f"{name or version}.tar.xz"), "x:xz") as archive:
            for name in (*LOGS, *(f"{rm}.store" for rm in RMS), "expected.json", "txcoord.proto"):
                archive.add(cluster.path(name), name)
        tx.close()
        client.close()
        holder.close()


def is_part_of(old, new):
    """A later release may add fields."""
    if isinstance(old, dict):
        return isinstance(new, dict) and all(key in new and is_part_of(value, new[key]) for key, value in old.items())
    if isinstance(old, list):
        return isinstance(new, list) and len(old) == len(new) and all(map(is_part_of, old, new))
    return old == new


def definitions(proto):
    """What a peer relies on: the number and the type of each field, and the number of each value of an enum."""
    with tempfile.NamedTemporaryFile() as file:
        subprocess.run(["protoc", f"--descriptor_set_out={file.name}", f"-I{os.path.dirname(proto)}", proto], check=True)
        described = descriptor_pb2.FileDescriptorSet.FromString(file.read()).file[0]
    return ({(message.name, field.name, field.number, field.type, field.type_name, field.label)
             for message in described.message_type for field in message.field} |
            {(enum.name, value.name, value.number) for enum in described.enum_type for value in enum.value})


def messages_keep_their_meaning(cluster, expected):
    changed = definitions(cluster.path("txcoord.proto")) - definitions(PROTO)
    check("no field and no value was changed or removed", not changed, changed)
    check("no code was changed or removed", is_part_of(expected["codes"], codes()))


def entries_are_read_as_they_were_written(cluster, expected):
    for log, entries in expected["dumps"].items():
        check(f"{log} has the same entries", entries and is_part_of(entries, dump(cluster, log)))


def the_cluster_goes_on(cluster, expected):
    cluster.group.config(1, join=False)
    cluster.group.formatted.add(1)
    cluster.start_daemons()
    with txcoord.Client(cluster.endpoint) as client:
        for gtrid, outcome in expected["outcomes"].items():
            check(f"{gtrid} has its outcome", client.outcome(gtrid).name == outcome, client.outcome(gtrid))
        poll(lambda: cluster.txctl("in-doubt", "--older", "0")[0] == 0, 30, "the last commit is finished")
        check("the nodes are there", nodes(client) == expected.get("nodes", {}), nodes(client))
        with client.lock("/lock/1", shared=True, timeout=0) as lock:
            check("sequencers go on rising", lock.sequencer > expected.get("sequencer", 0))
        with transfer(client):
            pass
        moved = list(expected["outcomes"].values()).count("OK") + 1
        with client.begin() as tx:
            money = [int(tx.execute(rm, "get money").rows[0][-1]) for rm in RMS]
    check("both resource managers have every transfer", money == [-moved, moved], money)


def a_log_of_0_2_is_refused_with_the_procedure(cluster):
    def segments():
        return {path: os.stat(path).st_mtime_ns for path in glob.glob(cluster.path("log") + "/*.seg")}

    before = segments()
    config = cluster.group.config(1, join=False)
    for options in ([], ["--init"]):
        ended = subprocess.run(["src/txcoord/txcoord", "--config", config, *options], capture_output=True, text=True, timeout=60)
        check("the coordinator does not start", ended.returncode != 0, ended.stderr)
        check("it gives the procedure", all(part in ended.stderr for part in ("0.2", "txctl in-doubt", "--init")), ended.stderr)
    check("the log is unchanged", before and segments() == before)


def unpack(archive, cluster):
    print(os.path.basename(archive), flush=True)
    subprocess.run(["tar", "--no-same-owner", "-C", cluster.folder, "-xf", archive], check=True)


def main():
    if sys.argv[1:2] == ["--write"]:
        return write(*sys.argv[2:])
    pattern = sys.argv[1] if len(sys.argv) > 1 else None
    archives, failed = sorted(glob.glob(os.path.join(RELEASES, "*.tar.xz"))), 0
    check("there are files of a release", archives)
    for archive in archives:
        with new_cluster() as cluster:
            unpack(archive, cluster)
            with open(cluster.path("expected.json"), encoding="utf-8") as file:
                failed |= run([messages_keep_their_meaning, entries_are_read_as_they_were_written, the_cluster_goes_on], cluster,
                              json.load(file), pattern=pattern)
    with new_cluster() as cluster:
        unpack(REFUSED, cluster)
        failed |= run([a_log_of_0_2_is_refused_with_the_procedure], cluster, pattern=pattern)
    return failed


if __name__ == "__main__":
    sys.exit(main())
