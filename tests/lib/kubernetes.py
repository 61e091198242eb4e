# SPDX-License-Identifier: Apache-2.0
"""A real Kubernetes of one node, from packages: the control plane, kubelet, containerd, kube-proxy and CoreDNS.

The node is the hub of an installation's network.  It has its own mounts, processes and control groups, so it changes
nothing on the machine, and all its processes end with its first one.  It needs no registry.
"""
import hashlib
import json
import secrets
import tarfile
from pathlib import Path

from installation import PATIENCE, Installation
from machines import child_of
from network import HUB
from processes import Process, poll
from programs import from_conda
from systems import ENVIRONMENT, call, control_groups, joining

POD_NETWORK, SERVICE_NETWORK = "10.78.0.0/16", "10.79.0.0/24"
PAUSE_IMAGE = "registry.example/pause:1"
VOLUMES = 24

# The kubelet would set these parameters for the whole machine.  It finds files with the values that it wants.
KERNEL_PARAMETERS = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
                     "kernel/keys/root_maxkeys": 1000000, "kernel/keys/root_maxbytes": 25000000}


def tools():
    """Returns the directory of helm, kubectl, and the servers."""
    packages = (f"kubernetes-{part}=1.34" for part in ("server", "node", "client"))
    return from_conda(*packages, "kubernetes-helm=4", "coredns=1", "etcd=3") / "bin"


def write_images(root, images, archive):
    """Writes what "docker save" would, for images of one layer.  images: the configuration of each tag."""
    folder = archive.with_suffix("")
    folder.mkdir()
    call("tar", "-C", root, "--numeric-owner", "--exclude=./dev/*", "-cf", folder / "layer.tar", ".")
    with open(folder / "layer.tar", "rb") as layer:
        layers = {"type": "layers", "diff_ids": [f"sha256:{hashlib.file_digest(layer, 'sha256').hexdigest()}"]}
    platform = {"os": "linux", "architecture": call("dpkg", "--print-architecture").strip()}
    manifest = []
    for number, (tag, config) in enumerate(images.items()):
        config = config | {"Env": [f"PATH={ENVIRONMENT['PATH']}"], "Labels": {"tag": tag}}
        (folder / f"{number}.json").write_text(json.dumps(platform | {"rootfs": layers, "config": config}))
        manifest.append({"Config": f"{number}.json", "RepoTags": [tag], "Layers": ["layer.tar"]})
    (folder / "manifest.json").write_text(json.dumps(manifest))
    with tarfile.open(archive, "w") as tar:
        for path in folder.iterdir():
            tar.add(path, path.name)


class Node(Installation):
    # A restore point needs the binary log.
    mariadb_options = ("--log-bin=bin", "--server-id=1", "--binlog-format=ROW", "--sync-binlog=1")

    def start_node(self, root, images):
        """root: the files of the images.  Afterwards, commands run with the node's DNS and with kubectl."""
        self.start(hosts=0)
        self.address, self.state = self.network.address(HUB), self.folder / "node"
        for name in ("lib", "log", "cni", *(f"volumes/{number}" for number in range(VOLUMES))):
            (self.state / name).mkdir(parents=True)
        self.variables["PATH"] += f":{tools()}"
        self.variables["KUBECONFIG"] = f"{self.state}/kubeconfig"
        self._configure_access()
        self._configure_daemons()

        groups = self.enter_context(control_groups("node"))
        first = Process([*joining(groups), "nsenter", f"--net=/run/netns/{self.prefix[-1]}", "unshare", "--mount",
                         "--pid", "--uts", "--ipc", "--cgroup", "--mount-proc", "--kill-child", "bash", "-ec",
                         self._isolation(groups) + self._daemons()],
                        self.log_folder / "node", env=self.variables, cwd=self.state)
        self.callback(first.kill)
        write_images(root, images | {PAUSE_IMAGE: {"User": "65535", "Cmd": ["sleep", "infinity"]}},
                     self.state / "images.tar")
        poll(lambda: not first.running() or self.run("kubectl wait --for condition=Ready node/node").returncode == 0,
             PATIENCE, "the node is ready")
        assert first.running(), Installation.logs(self)
        self.prefix = ["nsenter", "--net", "--mount", "--pid", "--target", child_of(first)]
        self.must(f"ctr --namespace k8s.io images import {self.state}/images.tar")
        self._add_volumes()

    def _write(self, name, content):
        (self.state / name).write_text(content if isinstance(content, str) else json.dumps(content))

    def _configure_access(self):
        token = secrets.token_hex()
        self.must(f"cd {self.state}; openssl req -x509 -newkey rsa:2048 -nodes -keyout api.key -out api.crt "
                  f"-subj /CN=api -addext subjectAltName=IP:{self.address}")
        self._write("tokens", f"{token},operator,operator,system:masters\n")
        server = {"server": f"https://{self.address}:6443", "certificate-authority": f"{self.state}/api.crt"}
        self._write("kubeconfig", {
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": server}], "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]})

    def _configure_daemons(self):
        self._write("containerd.toml", f"""version = 2
            disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "{PAUSE_IMAGE}"
            restrict_oom_score_adj = true
            cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{self.state}/cni"}}""")
        self._write("cni/pods.conflist", {"cniVersion": "1.0.0", "name": "pods", "plugins": [
            {"type": "bridge", "isDefaultGateway": True, "ipam": {"type": "host-local", "subnet": POD_NETWORK}}]})
        self._write("kubelet.json", {
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"}, "clusterDNS": [self.address], "clusterDomain": "cluster.local",
            "syncFrequency": "20s", "failSwapOn": False, "protectKernelDefaults": True,
            "oomScoreAdj": int(Path("/proc/self/oom_score_adj").read_text()), "volumePluginDir": "/var/lib/plugins",
            "imageGCHighThresholdPercent": 100, "evictionHard": {"memory.available": "100Mi"}})
        # kubeadm also lets answers live for 30 s.
        self._write("Corefile", ". {\nkubernetes cluster.local {\nkubeconfig kubeconfig test\nttl 30\n}\ncache 30\n}\n")
        self._write("resolv.conf", f"nameserver {self.address}\n")

    def _isolation(self, groups):
        script = ["mount --mkdir -t tmpfs groups groups"]
        script += [f"mount --mkdir --bind {group} groups/{mount.relative_to('/sys/fs/cgroup')}"
                   for mount, group in groups.items()]
        script += ["umount -Rl /sys", "mount -t sysfs -o ro sys /sys", "mount --move groups /sys/fs/cgroup",
                   "mount -t tmpfs run /run", "mount --bind lib /var/lib", "mount --bind log /var/log",
                   "mount --bind resolv.conf /etc/resolv.conf"]
        for number, (name, value) in enumerate(KERNEL_PARAMETERS.items()):
            script += [f"echo {value} >/run/{number}", f"mount --bind /run/{number} /proc/sys/{name}"]
        script += ["mount --make-rshared /", "hostname node", "ip route add default dev bridge",
                   # The daemons get a group of their own, so that they share the processor fairly with the pods.
                   "for top in /sys/fs/cgroup /sys/fs/cgroup/cpu*; do [ -e $top/cpu.stat ] || continue",
                   "mkdir $top/daemons; echo 1 >$top/daemons/cgroup.procs; done"]
        return "\n".join(script) + "\n"

    def _daemons(self):
        def start(*commands):
            return "".join(f"{command} >log/{command.split()[0]} 2>&1 &\n" for command in commands)
        controller = "--kubeconfig=kubeconfig --leader-elect=false --secure-port=0"
        return (start("containerd --config=containerd.toml", "etcd --unsafe-no-fsync --log-level=error",
                      f"kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address={self.address} "
                      f"--service-cluster-ip-range={SERVICE_NETWORK} --authorization-mode=RBAC "
                      "--tls-cert-file=api.crt --tls-private-key-file=api.key --service-account-issuer=test "
                      "--service-account-key-file=api.key --service-account-signing-key-file=api.key "
                      "--token-auth-file=tokens --kubelet-preferred-address-types=InternalIP") +
                "until kubectl get --raw /readyz; do sleep 1; done\n" +
                start(f"kube-controller-manager {controller} --flex-volume-plugin-dir=/var/lib/plugins",
                      f"kube-scheduler {controller}", "coredns",
                      f"kubelet --kubeconfig=kubeconfig --config=kubelet.json --node-ip={self.address} "
                      "--housekeeping-interval=50s",
                      f"kube-proxy --kubeconfig=kubeconfig --cluster-cidr={POD_NETWORK} --conntrack-max-per-core=0") +
                "wait")

    def _add_volumes(self):
        """A volume keeps its files when its claim is deleted, and is not given to another claim."""
        here = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]}
        self._write("volumes.json", {"apiVersion": "v1", "kind": "List", "items": [
            {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"volume{number}"},
             "spec": {"capacity": {"storage": "2Gi"}, "accessModes": ["ReadWriteOnce"],
                      "local": {"path": f"{self.state}/volumes/{number}"}, "nodeAffinity": {"required": here}}}
            for number in range(VOLUMES)]})
        self.must(f"kubectl create -f {self.state}/volumes.json")

    def logs(self):
        return self.run(f"kubectl get pods -A; kubectl events -A --types Warning | tail -n 15;"
                        f"tail -n 12 {self.state}/log/pods/*/*/*.log").stdout
