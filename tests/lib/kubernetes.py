# SPDX-License-Identifier: Apache-2.0
"""Kubernetes without containers: the real API server and controllers, and pods that are processes in namespaces.

This module takes the place of the scheduler, the kubelet and the cluster's DNS.  A pod has the command, environment,
user, volumes and probes of its manifest, and a new address at each start.  Its root directory is read-only, and has
the machine's /usr and the programs of the build in place of an image.  As in a real cluster, DNS and the files of a
running pod follow a change late, and the address of a deleted pod swallows packets.

The caller must be inside name_server.isolated(), and in the hub of the network.  TXC_KUBERNETES names a directory with
etcd, helm, kubectl, kube-apiserver and kube-controller-manager.
"""
import base64
import collections
import http.client
import itertools
import json
import os
import pathlib
import re
import secrets
import shlex
import signal
import ssl
import subprocess
import threading
import time
import traceback

from machines import install_programs
from name_server import Dns
from network import HUB
from processes import Failure, Process, as_user, poll

API_PORT = 6443  # The hub is a network namespace of the test, so nobody else uses its ports.
NODE = "node"
IMAGE = "/opt/image"
CONTROLLERS = "statefulset,endpointslice,disruption,serviceaccount,pvc-protection"
PROBE_DEFAULTS = {"initialDelaySeconds": 0, "periodSeconds": 10, "timeoutSeconds": 1, "failureThreshold": 3}
TICK = 0.25
DNS_CACHE_SECONDS = 8  # CoreDNS usually keeps an answer for 30 s.
VOLUME_SYNC_SECONDS = 20  # A kubelet updates the files of a running pod about once a minute.
UNVERIFIED = ssl._create_unverified_context()

# Only a kubelet can serve "kubectl exec", so this script takes its place.
KUBECTL = """#!/bin/sh
top=$(dirname "$0")/..
[ "$1" = exec ] || exec "$top/tools/bin/kubectl" "$@"
pod=$2
shift 3
exec "$top/exec/$pod" "$@"
"""


def write(path, text, mode=0o644):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")
    path.chmod(mode)
    return path


def relink(path, target):
    """Creates or replaces a symbolic link in one step."""
    new = path.with_name(f"{path.name}.new")
    new.symlink_to(target)
    new.rename(path)


class Pod(threading.Thread):
    """What a kubelet does for a pod with one container."""

    def __init__(self, kubernetes, manifest, host):
        super().__init__(daemon=True)
        self.kubernetes, self.host, self.spec = kubernetes, host, manifest["spec"]
        self.name, self.uid = manifest["metadata"]["name"], manifest["metadata"]["uid"]
        self.namespace = f"/api/v1/namespaces/{manifest['metadata']['namespace']}"
        self.path = f"{self.namespace}/pods/{self.name}"
        (self.container,) = self.spec["containers"]
        self.address = kubernetes.network.address(host)
        self.directory = kubernetes.directory / "pods" / f"{self.name}.{host}"
        self.variables = {one["name"]: one.get("value") or self._field(one) for one in self.container.get("env", ())}
        self.deleted = threading.Event()
        self.sandbox = self.process = self.enter = None
        self.is_ready = False
        self.is_orphan = False  # A test sets this for a pod whose node has lost the API server.
        self.restarts = 0
        self.results = collections.Counter()  # of the probes, by their kind and success
        self.volumes = {}  # name -> directory
        self._projected = {}  # the name of a volume -> the version of its ConfigMap or Secret

    def _field(self, variable):
        return {"metadata.name": self.name}[variable["valueFrom"]["fieldRef"]["fieldPath"]]

    def _report(self, method, path, body):
        if not self.is_orphan:
            self.kubernetes.call(method, path, body)

    # --- volumes

    def _project(self, volume):
        """Writes the files of a ConfigMap or a Secret.  As in Kubernetes, one link leads to all of them."""
        is_secret = "secret" in volume
        source = volume["secret" if is_secret else "configMap"]
        found = self.kubernetes.call("GET", f"{self.namespace}/secrets/{source['secretName']}" if is_secret else
                                     f"{self.namespace}/configmaps/{source['name']}")
        version, directory = found["metadata"]["resourceVersion"], self.volumes[volume["name"]]
        if self._projected.get(volume["name"]) == version:
            return
        self._projected[volume["name"]] = version
        for name, text in found["data"].items():
            path = write(directory / f"..{version}" / name, base64.b64decode(text).decode() if is_secret else text,
                         source["defaultMode"])
            os.chown(path, 0, self.spec["securityContext"]["fsGroup"])
            relink(directory / name, f"..data/{name}")
        relink(directory / "..data", f"..{version}")

    def _project_all(self):
        for volume in self.spec["volumes"]:
            if "secret" in volume or "configMap" in volume:
                self._project(volume)

    def _make_volumes(self):
        for volume in self.spec["volumes"]:
            directory = self.directory / "volumes" / volume["name"]
            if "persistentVolumeClaim" in volume:
                name = volume["persistentVolumeClaim"]["claimName"]
                claim = self.kubernetes.call("GET", f"{self.namespace}/persistentvolumeclaims/{name}")
                directory = self.kubernetes.directory / "claims" / claim["metadata"]["uid"]
            directory.mkdir(parents=True, exist_ok=True)
            os.chown(directory, 0, self.spec["securityContext"]["fsGroup"])
            directory.chmod(0o2770)
            self.volumes[volume["name"]] = directory
        self._project_all()

    # --- processes

    def _make_sandbox(self):
        """Starts a process that holds the pod's mounts, and builds the command that enters them."""
        root, security = self.directory / "root", self.spec["securityContext"]
        write(root / "etc/resolv.conf", f"nameserver {self.kubernetes.network.address(HUB)}\n")
        write(root / "etc/nsswitch.conf", "hosts: dns\n")
        write(root / "etc/passwd", f"pod:x:{security['runAsUser']}:{security['runAsGroup']}::/:/bin/false\n")
        for name in ("bin", "lib", "lib64"):
            (root / name).symlink_to(f"usr/{name}")
        mounts = [("/usr", "/usr", "ro"), ("/dev", "/dev", "ro"), ("/proc", "/proc", "rw"),
                  (self.kubernetes.directory / "image", IMAGE, "ro")]
        mounts += [(self.volumes[one["name"]], one["mountPath"], "ro" if one.get("readOnly") else "rw")
                   for one in self.container["volumeMounts"]]
        script = "".join(f"mkdir -p {root}{target}; mount --bind -o {mode} {source} {root}{target}; "
                         for source, target, mode in mounts)
        self.sandbox = Process([*self.kubernetes.network.inside(self.host), "unshare", "--mount", "sh", "-ec",
                                f"{script} touch {self.directory}/mounted; exec sleep infinity"], self._log())
        poll((self.directory / "mounted").exists, 120, f"{self.name} has its volumes")
        variables = {"PATH": f"{IMAGE}/bin:/usr/bin", "LD_LIBRARY_PATH": f"{IMAGE}/lib"} | self.variables
        self.enter = ["nsenter", f"--target={self.sandbox.pid}", "--net", "--mount", "chroot",
                      f"--userspec={security['runAsUser']}:{security['runAsGroup']}", f"--groups={security['fsGroup']}",
                      str(root), "env", "-i", *(f"{name}={value}" for name, value in variables.items())]
        script = write(self.directory / "exec", f'#!/bin/sh\nexec {shlex.join(self.enter)} "$@"\n', 0o755)
        relink(self.kubernetes.directory / "exec" / self.name, script)

    def _log(self):
        return self.kubernetes.directory / f"{self.name}.log"

    def log(self):
        """The output of all pods that have had this name."""
        return self._log().read_text(encoding="utf-8", errors="replace")

    def execute(self, *command, timeout=120):
        return subprocess.run([*self.enter, *command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=timeout, check=False)

    def _passes(self, probe):
        if "exec" in probe:
            try:
                return self.execute(*probe["exec"]["command"], timeout=probe["timeoutSeconds"]).returncode == 0
            except subprocess.TimeoutExpired:
                return False
        get = probe["httpGet"]
        options = {"timeout": probe["timeoutSeconds"]}
        connection = (http.client.HTTPSConnection(self.address, get["port"], context=UNVERIFIED, **options)
                      if get["scheme"] == "HTTPS" else http.client.HTTPConnection(self.address, get["port"], **options))
        try:
            connection.request("GET", get["path"])
            return connection.getresponse().status < 400
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def _set_ready(self, is_ready):
        self.is_ready = is_ready
        condition = {"type": "Ready", "status": str(is_ready),
                     "lastTransitionTime": time.strftime("%FT%TZ", time.gmtime())}
        self._report("PATCH", f"{self.path}/status", {
            "status": {"phase": "Running", "podIP": self.address, "podIPs": [{"ip": self.address}],
                       "conditions": [condition]}})

    def _watch(self):
        """Runs the probes.  Returns when the process has ended or must be restarted, or the pod is deleted."""
        probes = {kind: PROBE_DEFAULTS | self.container[f"{kind}Probe"] for kind in ("startup", "liveness", "readiness")
                  if f"{kind}Probe" in self.container}
        due = {kind: time.monotonic() + probe["initialDelaySeconds"] for kind, probe in probes.items()}
        failures, sync_due = collections.Counter(), 0
        while self.process.running() and not self.deleted.wait(TICK):
            if time.monotonic() >= sync_due:
                sync_due = time.monotonic() + VOLUME_SYNC_SECONDS
                self._project_all()
            for kind in ["startup"] if "startup" in probes else list(probes):
                if time.monotonic() < due[kind]:
                    continue
                due[kind] = time.monotonic() + probes[kind]["periodSeconds"]
                has_passed = self._passes(probes[kind])
                self.results[kind, has_passed] += 1
                failures[kind] = 0 if has_passed else failures[kind] + 1
                has_failed = failures[kind] >= probes[kind]["failureThreshold"]
                if kind != "readiness" and has_failed:
                    return
                if kind == "startup" and has_passed:
                    del probes[kind]
                if kind == "readiness" and (has_failed if self.is_ready else has_passed):
                    self._set_ready(has_passed)

    def _run_container(self):
        command = [re.sub(r"\$\((\w+)\)", lambda found: self.variables[found[1]], word)
                   for word in self.container["command"]]
        self.process = Process([*self.enter, *command], self._log())
        self._set_ready(False)
        self._watch()
        self._set_ready(False)
        self.process.stop(self.spec["terminationGracePeriodSeconds"])

    def run(self):
        try:
            self._make_volumes()
            self._make_sandbox()
            self._run_container()
            while not self.deleted.is_set():
                self.restarts += 1
                self._run_container()
                self.deleted.wait(1)
            self.kubernetes.network.cut_off(self.host)
            self._report("DELETE", self.path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})
        except Exception:
            self.kubernetes.errors.append(f"{self.name}: {traceback.format_exc()}")
        finally:
            self.kill()

    def kill(self):
        for process in (self.process, self.sandbox):
            if process:
                process.kill()


class Kubernetes:
    """The control plane and one node.  Use as a context manager.  The logs are NAME.log in the directory."""

    def __init__(self, directory, network, outside):
        """outside: DNS names that lead to the hub."""
        self.directory, self.network = pathlib.Path(directory), network
        self.token = secrets.token_hex()
        self.dns = Dns("0.0.0.0")
        self.outside = {name: [network.address(HUB)] for name in outside} | {"localhost": ["127.0.0.1"]}
        self.dns.addresses = self.outside
        self._cached_names = collections.deque()  # of the pods: (since when, name -> addresses)
        self.servers = []
        self.history = []  # every pod that has ever run
        self.errors = []  # of the threads
        self.on_change = lambda: None  # is called several times a second
        self._stopping = threading.Event()
        self._node = threading.Thread(target=self._run_node, daemon=True)
        self.environment = {name: value for name, value in os.environ.items()
                            if not name.startswith(("TXC", "PG", "KUBE", "HELM", "XDG")) and
                            "proxy" not in name.lower()}
        self.environment.update(HOME=directory, KUBECONFIG=f"{directory}/kubeconfig",
                                LD_LIBRARY_PATH=f"{directory}/image/lib",
                                PATH=f"{directory}/bin:{directory}/tools/bin:{directory}/image/bin:"
                                     "/usr/sbin:/usr/bin:/sbin:/bin")

    def __enter__(self):
        install_programs(self.directory / "image")
        subprocess.run(["chmod", "-R", "a+rX", self.directory / "image"], check=True)
        write(self.directory / "bin/kubectl", KUBECTL, 0o755)
        for name in ("exec", "tools", "control"):
            (self.directory / name).mkdir()
        # The servers do not run as root, and their user may be unable to reach the original directory.
        subprocess.run(["mount", "--bind", "-o", "ro", os.environ["TXC_KUBERNETES"], self.directory / "tools"],
                       check=True)
        try:
            self._start_control_plane()
        except BaseException:
            self.__exit__()
            raise
        self._node.start()
        return self

    def __exit__(self, *unused):
        self._stopping.set()
        if self._node.is_alive():
            self._node.join()
        for pod in self.history:
            pod.deleted.set()
            if pod.process:
                pod.process.signal(signal.SIGKILL)
        for pod in self.history:
            pod.join()
        for server in self.servers:
            server.kill()
        subprocess.run(["umount", "--lazy", self.directory / "tools"], check=True)

    def _serve(self, name, *arguments):
        self.servers.append(Process([f"{self.directory}/tools/bin/{name}", *arguments], self.directory / f"{name}.log",
                                    env=self.environment, **as_user("nobody")))

    def _start_control_plane(self):
        control = self.directory / "control"
        write(control / "tokens", f"{self.token},admin,admin,system:masters\n")
        subprocess.run(["openssl", "genrsa", "-out", control / "accounts.key", "2048"], check=True, capture_output=True)
        config = json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test",
                          "cluster": {"server": f"https://127.0.0.1:{API_PORT}", "insecure-skip-tls-verify": True}}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]})
        for directory in (self.directory, control):
            write(directory / "kubeconfig", config, 0o600)
        subprocess.run(["chown", "-R", "nobody", control], check=True)
        self._serve("etcd", f"--data-dir={control}/etcd")
        # The cache of watches needs a newer etcd than conda-forge and Debian may have.
        self._serve("kube-apiserver", "--watch-cache=false",
                    "--etcd-servers=http://127.0.0.1:2379", f"--cert-dir={control}", f"--secure-port={API_PORT}",
                    f"--advertise-address={self.network.address(HUB)}", "--service-cluster-ip-range=10.96.0.0/24",
                    f"--token-auth-file={control}/tokens", "--authorization-mode=RBAC",
                    "--service-account-issuer=https://test", f"--service-account-key-file={control}/accounts.key",
                    f"--service-account-signing-key-file={control}/accounts.key")
        poll(self._is_ready, 300, "the API server is ready")
        self.call("POST", "/api/v1/nodes", {"metadata": {"name": NODE}})
        self._serve("kube-controller-manager", f"--kubeconfig={control}/kubeconfig", f"--controllers={CONTROLLERS}",
                    "--leader-elect=false", "--secure-port=0")

    def _is_ready(self):
        if not all(server.running() for server in self.servers):
            raise Failure("etcd or the API server has ended")
        try:
            return self.call("GET", "/readyz")
        except (OSError, Failure):
            return False

    def call(self, method, path, body=None):
        connection = http.client.HTTPSConnection("127.0.0.1", API_PORT, context=UNVERIFIED, timeout=120)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        try:
            connection.request(method, path, body and json.dumps(body),
                               {"Authorization": f"Bearer {self.token}", "Content-Type": kind})
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        if response.status >= 400:
            raise Failure(f"{method} {path}: {text}")
        return json.loads(text) if text.startswith("{") else text

    # --- the node

    def pods(self):
        """The pods that exist now, by name."""
        return {pod.name: pod for pod in self.history if pod.is_alive() and not pod.is_orphan}

    def _bind(self, pod):
        """Returns False if the pod was deleted after it was listed."""
        try:
            self.call("POST", f"{pod.path}/binding",
                      {"metadata": {"name": pod.name, "uid": pod.uid}, "target": {"name": NODE}})
        except Failure as failure:
            if re.search(r'"reason":"(NotFound|Conflict)"', str(failure)):
                return False
            raise
        return True

    def _sync_pods(self, hosts):
        known = {pod.uid: pod for pod in self.history}
        for manifest in self.call("GET", "/api/v1/pods")["items"]:
            pod = known.get(manifest["metadata"]["uid"])
            if not pod:
                pod = Pod(self, manifest, next(hosts))
                if not self._bind(pod):
                    continue
                self.network.add_host(pod.host)
                pod.start()
                self.history.append(pod)
            if "deletionTimestamp" in manifest["metadata"]:
                pod.deleted.set()

    def _sync_names(self):
        """A Service's name leads straight to its ready pods, because there is no kube-proxy.

        Only pods' names are cached.
        """
        services, pods = collections.defaultdict(list), {}
        for part in self.call("GET", "/apis/discovery.k8s.io/v1/endpointslices")["items"]:
            metadata = part["metadata"]
            service = f"{metadata['labels']['kubernetes.io/service-name']}.{metadata['namespace']}.svc.cluster.local"
            for endpoint in part["endpoints"] or ():
                if endpoint["conditions"].get("ready"):
                    services[service] += endpoint["addresses"]
                if endpoint["conditions"].get("ready") and "hostname" in endpoint:
                    pods[f"{endpoint['hostname']}.{service}"] = endpoint["addresses"]
        self._cached_names.append((time.monotonic(), pods))
        while len(self._cached_names) > 1 and self._cached_names[1][0] <= time.monotonic() - DNS_CACHE_SECONDS:
            self._cached_names.popleft()
        self.dns.addresses = self.outside | dict(services) | self._cached_names[0][1]

    def is_reachable(self, pod):
        """True if DNS has the pod's present address."""
        return any(name.startswith(f"{pod.name}.") and found == [pod.address]
                   for name, found in self.dns.addresses.items())

    def _run_node(self):
        hosts = itertools.count(1)
        try:
            while not self._stopping.wait(TICK):
                self._sync_pods(hosts)
                self._sync_names()
                self.on_change()
        except Exception:
            self.errors.append(traceback.format_exc())
