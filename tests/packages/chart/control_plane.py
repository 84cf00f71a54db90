"""A real Kubernetes control plane on loopback: etcd, API server, controller manager and scheduler.

Its hosts and volumes exist only as API objects. pod_runner.py stands in for their kubelets.
"""

import contextlib
import json
import secrets
import socket
import ssl
import subprocess
import urllib.error
import urllib.request
from pathlib import Path

from tools import CHART, Object, Tools, wait_for

ZONES = ("1", "2", "3")
HOSTS_PER_ZONE = 2
# Volumes are not reclaimed, so there must be enough for all tests together.
VOLUMES = 120
# Without the node lifecycle controller, hosts that send no heartbeat stay schedulable.
CONTROLLERS = "statefulset,job,disruption,garbagecollector,serviceaccount,persistentvolume-binder,pvc-protection"


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


class ControlPlane(Tools):
    def __init__(self, home: Path) -> None:
        super().__init__(home)
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._token = secrets.token_hex(16)
        self._certificate = home / "apiserver.crt"
        self._url = ""

    def start(self) -> None:
        api_port, *etcd_ports = free_ports(3)
        self._url = f"https://127.0.0.1:{api_port}"
        etcd, etcd_peer = (f"http://127.0.0.1:{port}" for port in etcd_ports)
        self.run("openssl", "genrsa", "-out", "accounts.key", "2048")
        (self.home / "tokens.csv").write_text(f"{self._token},tester,1,system:masters\n")
        self._write_kubeconfig()
        self._spawn(
            "etcd",
            "--unsafe-no-fsync",
            f"--listen-client-urls={etcd}",
            f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls={etcd_peer}",
            f"--initial-advertise-peer-urls={etcd_peer}",
            f"--initial-cluster=default={etcd_peer}",
        )
        self._spawn(
            "kube-apiserver",
            f"--etcd-servers={etcd}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            f"--secure-port={api_port}",
            "--endpoint-reconciler-type=none",
            "--cert-dir=.",
            "--token-auth-file=tokens.csv",
            "--anonymous-auth=false",
            "--service-account-issuer=https://127.0.0.1",
            "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key",
            "--service-cluster-ip-range=10.96.0.0/24",
            "--disable-admission-plugins=TaintNodesByCondition",
        )
        wait_for("the API server", self._is_ready)
        shared = (f"--kubeconfig={self.kubeconfig}", "--secure-port=0", "--leader-elect=false")
        self._spawn(
            "kube-controller-manager", *shared, f"--controllers={CONTROLLERS}", "--pvclaimbinder-sync-period=2s"
        )
        self._spawn("kube-scheduler", *shared)
        self._add_hosts_and_volumes()

    def stop(self) -> None:
        for process in reversed(self._processes.values()):
            process.kill()
            process.wait()

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        """Calls the core API. An object that does not exist is returned as an empty one."""
        try:
            return json.loads(self._request(method, f"/api/v1/{path}", body))
        except urllib.error.HTTPError as error:
            if error.code == 404:
                return {}
            raise RuntimeError(f"{method} {path}: {error.read().decode()}") from error

    def _request(self, method: str, path: str, body: Object | None = None) -> bytes:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": kind}
        data = None if body is None else json.dumps(body).encode()
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self._certificate))
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), tls)
        with opener.open(
            urllib.request.Request(self._url + path, data, headers, method=method), timeout=60
        ) as response:
            return response.read()

    def _is_ready(self) -> bool:
        for name, process in self._processes.items():
            assert process.poll() is None, f"{name} has exited; see {self.home / name}.log"
        with contextlib.suppress(OSError):
            return self._request("GET", "/readyz") == b"ok"
        return False

    def _spawn(self, program: str, *arguments: str) -> None:
        with (self.home / f"{program}.log").open("w") as log:
            command = [program, *arguments]
            self._processes[program] = subprocess.Popen(command, env=self.env, cwd=self.home, stdout=log, stderr=log)

    def _write_kubeconfig(self) -> None:
        cluster = {"server": self._url, "certificate-authority": str(self._certificate)}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self._token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig.write_text(json.dumps(config))

    def _add_hosts_and_volumes(self) -> None:
        for zone in ZONES:
            for number in range(HOSTS_PER_ZONE):
                name = f"zone{zone}-host{number}"
                labels = {
                    "kubernetes.io/hostname": name,
                    "kubernetes.io/os": "linux",
                    "topology.kubernetes.io/zone": zone,
                }
                status = {"capacity": {"cpu": "64", "memory": "256Gi", "pods": "110"}}
                self.call("POST", "nodes", {"metadata": {"name": name, "labels": labels}, "status": status})
        for number in range(VOLUMES):
            spec = {
                "capacity": {"storage": "20Gi"},
                "accessModes": ["ReadWriteOnce"],
                "hostPath": {"path": str(self.home / "volumes" / str(number))},
            }
            self.call("POST", "persistentvolumes", {"metadata": {"name": f"volume{number}"}, "spec": spec})


class Release:
    """The release `db`, in a new namespace that enforces the restricted Pod Security Standard."""

    def __init__(self, kubernetes: ControlPlane, namespace: str, values: Object) -> None:
        self.kubernetes, self.namespace, self.values = kubernetes, namespace, values
        labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        kubernetes.call("POST", "namespaces", {"metadata": {"name": namespace, "labels": labels}})
        wait_for("the service account", lambda: self.get("serviceaccounts/default"))

    def get(self, path: str) -> Object:
        return self.kubernetes.call("GET", f"namespaces/{self.namespace}/{path}")

    def all(self, kind: str) -> dict[str, Object]:
        return {found["metadata"]["name"]: found for found in self.get(kind)["items"]}

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        return self.kubernetes.run("kubectl", "-n", self.namespace, *arguments, stdin=stdin)

    def helm(self, *arguments: str | Path, stdin: str = "") -> str:
        return self.kubernetes.run("helm", "-n", self.namespace, *arguments, stdin=stdin)

    def install(self, *flags: str, chart: Path = CHART) -> str:
        return self.helm("install", "db", chart, "--values=-", *flags, stdin=json.dumps(self.values))

    def upgrade(self, changes: Object, *flags: str, chart: Path = CHART) -> str:
        """Changes top-level values, and keeps them if the upgrade succeeds."""
        output = self.helm("upgrade", "db", chart, "--values=-", *flags, stdin=json.dumps(self.values | changes))
        self.values = self.values | changes
        return output
