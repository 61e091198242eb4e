# SPDX-License-Identifier: Apache-2.0
"""What a release has written stays readable: its messages, its log with a checkpoint, and its prepared branches.

The files of each release are in tests/formats.  write_formats adds those of this release.
"""
import contextlib
import glob
import json
import os
import subprocess
import tempfile

import pytest
from google.protobuf import descriptor_pb2

import txcoord
from cluster import Cluster, poll
from paths import TOP
from programs import run

RELEASES = os.path.join(TOP, "tests", "formats")
PROTO = os.path.join(TOP, "src", "wire", "txcoord.proto")
RMS = ("mem_a", "mem_b")
ARCHIVES = sorted(glob.glob(os.path.join(RELEASES, "*.tar.xz")))
# Two of these logs have a vote of Paxos Commit, which cannot even be decoded.
OUTDATED = [os.path.join(RELEASES, "refused", f"0.3{kind}.tar.xz")
            for kind in ("", "-vote-in-entry", "-vote-in-checkpoint")]


@contextlib.contextmanager
def new_cluster():
    with Cluster(agents=RMS, settings={"log": "    segment_size = 1M\n    checkpoint_size = 64K"}) as cluster:
        for rm in RMS:
            cluster.sections[rm] = f'    {rm}\n        plugin = mem\n        file = "{cluster.path(rm)}.store"\n'
        yield cluster


def dump(cluster, log):
    code, out, said = cluster.txctl("--json", "log", "dump", cluster.path(log))
    assert code == 0, f"{log} is read: {said}"
    return [json.loads(line) for line in out.splitlines()]


def transfer(client, mode=txcoord.Mode.TWO_PHASE, last=False):
    tx = client.begin(mode=mode)
    tx.execute("mem_a", "add money -1", last=last)
    tx.execute("mem_b", "add money 1", last=last)
    return tx


def codes():
    """They travel in messages."""
    return {code.name: code.value for code in txcoord.Code}


def entries(client):
    return {entry.name: [entry.text, entry.version] for entry in client.list_entries("/node/")}


def is_part_of(old, new):
    """A later release may add fields."""
    if isinstance(old, dict):
        return isinstance(new, dict) and all(key in new and is_part_of(value, new[key]) for key, value in old.items())
    if isinstance(old, list):
        return isinstance(new, list) and len(old) == len(new) and all(map(is_part_of, old, new))
    return old == new


def definitions(proto):
    """Returns the messages and the enums by their full names."""
    with tempfile.NamedTemporaryFile() as file:
        subprocess.run(["protoc", f"--descriptor_set_out={file.name}", f"-I{os.path.dirname(proto)}", proto],
                       check=True)
        described = descriptor_pb2.FileDescriptorSet.FromString(file.read()).file[0]
    return {f".{described.package}.{each.name}": each for each in (*described.message_type, *described.enum_type)}


def changes(old, new):
    """Lists the numbers that have changed their type, or are gone without being reserved.

    Names do not travel, so types are paired by the fields that use them.  Only a type that no field uses is found by
    name.
    """
    used = {field.type_name for each in old.values() for field in getattr(each, "field", ())}
    found = [name for name in old if name not in used and name not in new]
    pairs = [(name, name) for name in old if name not in used and name in new]
    for old_name, new_name in pairs:  # The loop appends further pairs.
        before, after = old[old_name], new[new_name]
        is_enum = isinstance(before, descriptor_pb2.EnumDescriptorProto)
        present = {item.number: item for item in (after.value if is_enum else after.field)}
        for item in before.value if is_enum else before.field:
            now = present.get(item.number)
            if now is None:  # The range of an enum includes its end.
                if not any(each.start <= item.number < each.end + is_enum for each in after.reserved_range):
                    found.append(f"{old_name}.{item.name}")
            elif is_enum:
                continue
            elif (item.type, item.label) != (now.type, now.label):
                found.append(f"{old_name}.{item.name}")
            elif item.type_name and (item.type_name, now.type_name) not in pairs:
                pairs.append((item.type_name, now.type_name))
    return found


def unpack(archive, cluster):
    subprocess.run(["tar", "--no-same-owner", "-C", cluster.folder, "-xf", archive], check=True)


@pytest.fixture(scope="module", params=ARCHIVES, ids=os.path.basename)
def cluster(request):
    with new_cluster() as cluster:
        unpack(request.param, cluster)
        yield cluster


@pytest.fixture
def expected(cluster):
    with open(cluster.path("expected.json"), encoding="utf-8") as file:
        return json.load(file)


def test_there_are_files_of_a_release():
    assert ARCHIVES


def test_messages_keep_their_meaning(cluster, expected):
    changed = changes(definitions(cluster.path("txcoord.proto")), definitions(PROTO))
    assert not changed, f"no field and no value was changed or removed: {changed}"
    assert is_part_of(expected["codes"], codes()), "no code was changed or removed"


@pytest.mark.parametrize("old, new, is_compatible", [
    ("Inner", "Other", True), ("count", "total", True), ("ONE", "FIRST", True),
    ("uint32 count = 2", "reserved 2", True),
    ("ONE = 1", "reserved 1", True), ("uint32", "fixed32", False), ("uint32", "repeated uint32", False),
    ("count = 2", "count = 3", False), ("ONE = 1", "ONE = 2", False)])
def test_only_numbers_and_types_are_compared(tmp_path, old, new, is_compatible):
    text = """syntax = "proto3"; package p; enum Kind { ZERO = 0; ONE = 1; }
        message Inner { Kind kind = 1; uint32 count = 2; } message Outer { Inner inner = 1; }"""
    (tmp_path / "old.proto").write_text(text)
    (tmp_path / "new.proto").write_text(text.replace(old, new))
    assert (not changes(definitions(tmp_path / "old.proto"), definitions(tmp_path / "new.proto"))) == is_compatible


def test_entries_are_read_as_they_were_written(cluster, expected):
    entries = expected["dumps"]["log"]
    assert entries and is_part_of(entries, dump(cluster, "log")), "the log has the same entries"


def test_the_cluster_goes_on(cluster, expected):
    cluster.group.config(1, join=False)
    cluster.group.formatted.add(1)
    cluster.start_daemons()
    with txcoord.Client(cluster.endpoint) as client:
        for gtrid, outcome in expected["outcomes"].items():
            assert client.outcome(gtrid).name == outcome, f"{gtrid} has its outcome: {client.outcome(gtrid)}"
        poll(lambda: cluster.txctl("in-doubt", "--older", "0")[0] == 0, 30, "the last commit is finished")
        assert entries(client) == expected.get("nodes", {}), "the entries are there"
        with client.lock("/lock/1", shared=True, timeout=0) as lock:
            assert lock.sequencer > expected.get("sequencer", 0), "sequencers go on rising"
        with transfer(client):
            pass
        moved = list(expected["outcomes"].values()).count("OK") + 1
        with client.begin() as tx:
            money = [int(tx.execute(rm, "get money").rows[0][-1]) for rm in RMS]
    assert money == [-moved, moved], "both resource managers have every transfer"


@pytest.mark.parametrize("archive", ARCHIVES, ids=os.path.basename)
def test_the_directory_of_txctl_apply_keeps_its_keys(archive, tmp_path):
    run("tar", "--no-same-owner", "-C", tmp_path, "-xf", archive, "described")
    directory = tmp_path / "described"
    owners = json.loads((directory / "state.json").read_text())["owners"]

    # The changelog's step to 0.7: the operator chooses TLS or plain text for each link.
    description = directory / "cluster.cfg"
    steps = [("http://", "https://", "accept = plain_text"),
             ("gates =", "gate_transport = tls\ngates =", "gate_transport")]
    for old, new, advice in steps if os.path.basename(archive).startswith(("0.5.", "0.6.")) else []:
        refused = subprocess.run(["src/txctl/txctl", "apply", directory], capture_output=True, text=True, check=False)
        assert refused.returncode != 0 and advice in refused.stderr
        description.write_text(description.read_text().replace(old, new))

    run("src/txctl/txctl", "apply", directory)
    assert owners
    for owner in owners:
        assert owner["key"] in (directory / owner["directory"] / f"{owner['stem']}.key").read_text()


@pytest.mark.parametrize("archive", OUTDATED, ids=os.path.basename)
def test_a_log_of_0_3_is_refused(archive):
    with new_cluster() as cluster:
        unpack(archive, cluster)
        config = cluster.group.config(1, join=False)
        ended = subprocess.run(["src/txcoord/txcoord", "--config", config], capture_output=True, text=True, timeout=10)
    assert ended.returncode == os.EX_CONFIG, ended.stderr
    assert "written by version 0.3, which is no longer supported" in ended.stderr
