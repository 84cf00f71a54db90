"""Stands in for the kubelets of one namespace: runs its scheduled pods in Docker, probes them and reports their status.

The real StatefulSet and Job controllers therefore drive the containers. Docker's network aliases replace cluster DNS,
and directories replace volumes.
"""

import base64
import contextlib
import http.client
import ipaddress
import json
import os
import re
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from control_plane import Release
from tools import CommandError, Object, run

DOMAIN = "svc.cluster.local"
POLL_INTERVAL_S = 0.5


def now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


@dataclass
class Container:
    pod: str
    address: str
    own_name: str
    service_names: list[str]
    is_ready: bool = False


class PodRunner:
    def __init__(self, release: Release, directory: Path) -> None:
        self.release, self.directory = release, directory
        self.network = f"chart-{os.getpid()}-{release.namespace}"
        self.containers: dict[str, Container] = {}
        # The time, pod and state of each change: started, ready, unready, stopping or crashed.
        self.history: list[tuple[float, str, str]] = []
        # Pods that do not start yet, as if their image were still being pulled.
        self.held: set[str] = set()
        self._pods: dict[str, Object] = {}
        self._stopping = threading.Event()
        self._threads = ThreadPoolExecutor(max_workers=32)
        self._tasks: list[Future[None]] = []
        self._addresses: Iterator[ipaddress.IPv4Address] = iter(())
        # The upper half of the network. This machine has the first address of the lower half.
        self.pod_network = ""

    def start(self) -> None:
        # Every pod gets a new address, as in Kubernetes. Docker allows that only in a subnet that was given explicitly.
        run("docker", "network", "create", "--internal", self.network)
        subnet = run("docker", "network", "inspect", "--format={{(index .IPAM.Config 0).Subnet}}", self.network).strip()
        run("docker", "network", "rm", self.network)
        run("docker", "network", "create", "--internal", f"--subnet={subnet}", self.network)
        _, pods = ipaddress.IPv4Network(subnet).subnets()
        self.pod_network, self._addresses = str(pods), iter(pods.hosts())
        self._tasks.append(self._threads.submit(self._watch))

    def stop(self) -> None:
        self._stopping.set()
        self._threads.shutdown()
        run("docker", "network", "rm", self.network)
        for task in self._tasks:
            task.result()

    def resolve(self, name: str) -> list[str]:
        """The addresses behind a pod's name, or those of the ready pods behind a Service."""
        containers = list(self.containers.values())
        found = [c.address for c in containers if name == c.own_name or (c.is_ready and name in c.service_names)]
        if not found:
            raise socket.gaierror(socket.EAI_NONAME, f"no pod has the name {name}")
        return found

    def output(self, pod_prefix: str) -> str:
        """The log of the running pod with this name, or else those of the ended pods whose names begin with it."""
        if pod_prefix in self.containers:
            return run("sh", "-c", 'docker logs "$0" 2>&1', f"{self.network}-{pod_prefix}")
        return "".join(path.read_text() for path in sorted(self.directory.glob(f"{pod_prefix}*.log")))

    def _watch(self) -> None:
        seen = set()
        while not self._stopping.wait(POLL_INTERVAL_S):
            self._pods = {pod["metadata"]["uid"]: pod for pod in self.release.get("pods")["items"]}
            for uid, pod in self._pods.items():
                if uid not in seen and pod["spec"].get("nodeName") and pod["metadata"]["name"] not in self.held:
                    seen.add(uid)
                    self._tasks.append(self._threads.submit(self._run_pod, pod))

    def _run_pod(self, pod: Object) -> None:
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        docker_name = f"{self.network}-{name}"
        container = Container(name, str(next(self._addresses)), *self._dns_names(pod))
        try:
            run("docker", "run", "--detach", f"--name={docker_name}", *self._docker_arguments(pod, container))
            self.containers[name] = container
            self._note(name, "started")
            self._report(pod, container, "Running")
            exit_status = self._supervise(pod, container, docker_name)
        finally:
            self.containers.pop(name, None)
            log = self.directory / f"{name}-{time.monotonic_ns()}.log"
            run("sh", "-c", 'docker logs "$0" >"$1" 2>&1; docker rm --force --volumes "$0"', docker_name, log)
        if exit_status is not None:
            self._report(pod, container, "Succeeded" if exit_status == 0 else "Failed")
        while not (self._is_deleted(uid) or self._stopping.wait(POLL_INTERVAL_S)):
            pass
        if uid in self._pods and not self._stopping.is_set():
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}}
            self.release.kubernetes.call("DELETE", f"namespaces/{self.release.namespace}/pods/{name}", options)

    def _supervise(self, pod: Object, container: Container, docker_name: str) -> int | None:
        """Probes the container until it has ended for good, and returns its exit status."""
        spec = pod["spec"]["containers"][0]
        probe = spec.get("readinessProbe", {})
        failures = 0
        while not self._stopping.wait(probe.get("periodSeconds", POLL_INTERVAL_S)):
            if self._is_deleted(pod["metadata"]["uid"]):
                self._note(container.pod, "stopping")
                container.is_ready = False
                self._report(pod, container, "Running")
                run("docker", "stop", "-t", str(pod["spec"]["terminationGracePeriodSeconds"]), docker_name)
                return self._state(docker_name)["ExitCode"]
            failures = 0 if probe and self._passes(probe, spec, container) else failures + 1
            is_ready = failures == 0 or (container.is_ready and failures < probe["failureThreshold"])
            if is_ready != container.is_ready:
                container.is_ready = is_ready
                self._note(container.pod, "ready" if is_ready else "unready")
                self._report(pod, container, "Running")
            if failures and not (state := self._state(docker_name))["Running"]:
                if pod["spec"]["restartPolicy"] == "Never":
                    return state["ExitCode"]
                self._note(container.pod, "crashed")
                run("docker", "start", docker_name)
        return None

    def _note(self, pod: str, state: str) -> None:
        self.history.append((time.monotonic(), pod, state))

    def _is_deleted(self, uid: str) -> bool:
        pod = self._pods.get(uid)
        return pod is None or "deletionTimestamp" in pod["metadata"]

    @staticmethod
    def _state(docker_name: str) -> Object:
        return json.loads(run("docker", "inspect", "--format={{json .State}}", docker_name))

    @staticmethod
    def _passes(probe: Object, spec: Object, container: Container) -> bool:
        (port,) = (found["containerPort"] for found in spec["ports"] if found["name"] == probe["httpGet"]["port"])
        connection = http.client.HTTPConnection(container.address, port, timeout=probe["timeoutSeconds"])
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request("GET", probe["httpGet"]["path"])
            return connection.getresponse().status == 200
        return False

    def _report(self, pod: Object, container: Container, phase: str) -> None:
        ready = {"type": "Ready", "status": str(container.is_ready), "lastTransitionTime": now()}
        status = {"phase": phase, "conditions": [ready]}
        path = f"namespaces/{self.release.namespace}/pods/{container.pod}/status"
        self.release.kubernetes.call("PATCH", path, {"metadata": {"uid": pod["metadata"]["uid"]}, "status": status})

    def _dns_names(self, pod: Object) -> tuple[str, list[str]]:
        suffix = f"{self.release.namespace}.{DOMAIN}"
        labels = pod["metadata"]["labels"].items()
        services = self.release.all("services").items()
        selecting = [name for name, service in services if service["spec"]["selector"].items() <= labels]
        subdomain = pod["spec"].get("subdomain")
        own = f"{pod['spec']['hostname']}.{subdomain}.{suffix}" if subdomain in selecting else pod["metadata"]["name"]
        return own, [f"{name}.{suffix}" for name in selecting]

    def _docker_arguments(self, pod: Object, container: Container) -> list[str]:
        (spec,) = pod["spec"]["containers"]
        identity, security = pod["spec"]["securityContext"], spec["securityContext"]
        variables = {variable["name"]: self._value(pod, variable) for variable in spec["env"]}
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        arguments = [
            "--pull=never",
            "--no-healthcheck",
            f"--network={self.network}",
            f"--ip={container.address}",
            f"--hostname={container.pod}",
            f"--add-host={container.own_name}:{container.address}",
            *(f"--network-alias={name}" for name in [container.own_name, *container.service_names]),
            f"--user={identity['runAsUser']}:{identity['runAsGroup']}",
            f"--group-add={identity['fsGroup']}",
            f"--read-only={security['readOnlyRootFilesystem']}",
            f"--security-opt=no-new-privileges={not security['allowPrivilegeEscalation']}",
            *(f"--cap-drop={capability}" for capability in security["capabilities"]["drop"]),
            f"--memory={spec['resources']['limits']['memory']}B",
            *(f"--env={name}={value}" for name, value in variables.items()),
        ]
        for mount in spec["volumeMounts"]:
            source = self._prepare(pod, volumes[mount["name"]])
            arguments.append(f"--volume={source}:{mount['mountPath']}:{'ro' if mount.get('readOnly') else 'rw'}")
        words = [re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], word) for word in spec["args"]]
        return [*arguments, f"--entrypoint={spec['command'][0]}", spec["image"], *words]

    def _value(self, pod: Object, variable: Object) -> str:
        match variable:
            case {"value": value}:
                return value
            case {"valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}:
                return pod["metadata"]["name"]
            case {"valueFrom": {"resourceFieldRef": {"resource": "requests.cpu"}}}:
                cpu = pod["spec"]["containers"][0]["resources"]["requests"]["cpu"]
                return str(-(-int(cpu[:-1]) // 1000)) if cpu.endswith("m") else cpu
            case {"valueFrom": {"configMapKeyRef": {"name": name, "key": key}}}:
                return self.release.get(f"configmaps/{name}")["data"][key]
        raise NotImplementedError(variable)

    def _prepare(self, pod: Object, volume: Object) -> Path:
        """Fills the directory of a volume, with the owners and modes that a kubelet sets."""
        path = self.directory / pod["metadata"]["uid"] / volume["name"]
        match volume:
            case {"persistentVolumeClaim": {"claimName": claim}}:
                path = self.directory / self.release.get(f"persistentvolumeclaims/{claim}")["spec"]["volumeName"]
                (path / "lost+found").mkdir(parents=True, exist_ok=True)
                # The worst case: some storage drivers ignore fsGroupChangePolicy, and do this on every mount.
                run("chmod", "-R", "g+rwX", path)
                path.chmod(0o2775)
            case {"emptyDir": _}:
                path.mkdir(parents=True)
                path.chmod(0o2777)
            case {"configMap": source}:
                data = self.release.get(f"configmaps/{source['name']}")["data"]
                self._project(path, {key: text.encode() for key, text in data.items()}, source)
            case {"secret": source}:
                secret = self.release.get(f"secrets/{source['secretName']}")
                if not (secret or source.get("optional")):
                    raise CommandError(f"the Secret {source['secretName']} does not exist")
                self._project(
                    path, {key: base64.b64decode(text) for key, text in secret.get("data", {}).items()}, source
                )
            case _:
                raise NotImplementedError(volume)
        run("chgrp", "-R", str(pod["spec"]["securityContext"]["fsGroup"]), path)
        return path

    @staticmethod
    def _project(path: Path, data: dict[str, bytes], source: Object) -> None:
        (path / "..data").mkdir(parents=True)
        for item in source.get("items") or [{"key": key, "path": key} for key in data]:
            file = path / "..data" / item["path"]
            file.write_bytes(data[item["key"]])
            file.chmod(source["defaultMode"])
            (path / item["path"]).symlink_to(file.relative_to(path))
