"""Follows the manual against a real control plane whose pods run in Docker."""

import base64
import contextlib
import itertools
import json
import os
import re
import socket
import ssl
import tempfile
from pathlib import Path

import pytest

import phoenixmldb
from control_plane import Release
from load import Load
from pod_runner import DOMAIN, PodRunner
from tools import CHART, ROOT, CommandError, run, wait_for

NAME = "db-phoenixmldb"
WAIT = ("--wait", "--timeout=10m")
RESTART = {"config": {"query": {"maxResults": 20000}}}


class Cluster(Release):
    runner: PodRunner

    def shell(self, script):
        """Runs commands as an operator would paste them, and returns their output."""
        path = f"{Path(__file__).parent / 'bin'}:{self.kubernetes.env['PATH']}"
        prefix = self.runner.network.removesuffix(f"-{self.namespace}")
        env = self.kubernetes.env | {"PATH": path, "CONTAINER_PREFIX": prefix}
        return run("bash", "-euo", "pipefail", "-c", script, env=env, cwd=self.runner.directory)

    def follow(self, text, cue):
        """Runs the paragraph of commands that follows the cue in Helm's output."""
        return self.shell(text[text.index(cue) :].split("\n\n")[1])

    def cli(self, arguments):
        pod = min(pod for pod in self.runner.containers if re.fullmatch(rf"{NAME}-(\d-)?0", pod))
        return self.shell(f"kubectl -n {self.namespace} exec -i {pod} -- phoenixmldb-cluster {arguments}")

    def members(self):
        self.cli("status --wait balanced --timeout 10m")
        return {node["name"]: node for node in json.loads(self.cli("status --json"))["nodes"]}

    def voters(self):
        return [name for name, node in self.members().items() if node["controlRole"] in ("leader", "follower")]

    def client(self, **login):
        if not login:
            password = base64.b64decode(self.get(f"secrets/{NAME}-admin")["data"]["password"]).decode()
            login = {"user": "admin", "password": password}
        return phoenixmldb.Client(self.service, tls_ca=self.runner.directory / "ca.crt", **login)

    @property
    def service(self):
        return f"{NAME}.{self.namespace}.{DOMAIN}:5432"

    def wait_for_job(self, name):
        def conditions():
            return self.kubectl("get", "job", name, "-o", "jsonpath={.status.conditions[*].type}").split()

        wait_for(f"the Job {name}", lambda: {"Complete", "Failed"} & set(conditions()))
        assert "Complete" in conditions(), self.runner.output(name)

    @contextlib.contextmanager
    def restarting_one_at_a_time(self, *groups):
        """Asserts that each pod restarts once, and not before the previous one of its group is ready."""
        start = len(self.runner.history)
        yield
        for pods in groups:
            events = [(pod, state) for _, pod, state in self.runner.history[start:] if pod in pods]
            restarts = [(pod, [state for _, state in own]) for pod, own in itertools.groupby(events, lambda e: e[0])]
            assert sorted(restarts) == [(pod, ["stopping", "started", "ready"]) for pod in sorted(pods)], events


def pods(count, prefix=NAME):
    return [f"{prefix}-{number}" for number in range(count)]


@pytest.fixture(scope="module")
def image():
    assert os.geteuid() == 0, "these tests set the owners of volumes as a kubelet does; run them as root"
    tag = f"chart-test-{os.getpid()}"
    run(ROOT / "deploy/docker/build.sh", f"phoenixmldb/server:{tag}")
    yield {"tag": tag, "pullPolicy": "Never"}
    run("docker", "rmi", f"phoenixmldb/server:{tag}")


@pytest.fixture
def install(kubernetes, image, tmp_path, monkeypatch):
    """Installs a release, waits for it, and publishes its CA certificate as the notes say."""
    with contextlib.ExitStack() as stack:

        def installed(namespace, values, late=None):
            cluster = Cluster(kubernetes, namespace, {"image": image} | values)
            cluster.runner = runner = PodRunner(cluster, Path(tempfile.mkdtemp(prefix=namespace, dir=tmp_path)))
            runner.start()
            stack.callback(print, f"The logs of the pods are in {runner.directory}")
            stack.callback(runner.stop)
            is_secured = values.get("auth", {}).get("enabled", True)
            if not is_secured:
                cluster.values["auth"] = values["auth"] | {"trustedHosts": [runner.pod_network]}
            lookup = socket.getaddrinfo

            def cluster_dns(host, *arguments, **options):
                hosts = runner.resolve(host) if host.endswith(f".{namespace}.{DOMAIN}") else [host]
                return [found for one in hosts for found in lookup(one, *arguments, **options)]

            monkeypatch.setattr(socket, "getaddrinfo", cluster_dns)
            if late:
                runner.held.add(late)
                cluster.install()
                wait_for("the others to bootstrap", lambda: "member of cluster" in runner.output(f"{NAME}-1"))
                runner.held.clear()
            cluster.notes = cluster.upgrade({}, "--install", *WAIT)
            if is_secured:
                cluster.follow(cluster.notes, "publish the CA certificate")
            return cluster

        yield installed


def assert_secured(cluster):
    security = json.loads(cluster.cli("secure --json"))
    assert (security["level"], security["loginRequired"]) == ("clients", True)
    with cluster.client(api_key=None) as anonymous, pytest.raises(phoenixmldb.Unauthenticated):
        anonymous.containers()
    with phoenixmldb.Client(cluster.service) as plain, pytest.raises(phoenixmldb.PhoenixmlError, match="TLS"):
        plain.containers()


def grow(cluster, changes):
    with pytest.raises(CommandError, match="there is no join token") as refusal:
        cluster.upgrade(changes)
    cluster.follow(str(refusal.value), "there is no join token")
    cluster.upgrade(changes, *WAIT)


def shrink(cluster, changes, leaving):
    before = set(cluster.all("pods"))
    with pytest.raises(CommandError, match="scaling-guard"):
        cluster.upgrade(changes)
    assert f"remove-node {' '.join(leaving)}" in cluster.runner.output(f"{NAME}-scaling-guard")
    assert before <= cluster.runner.containers.keys()

    cluster.cli(f"remove-node {' '.join(leaving)} --timeout 10m --yes")
    cluster.upgrade(changes, *WAIT)
    wait_for("the pods to end", lambda: set(cluster.all("pods")) == before - set(leaving))
    cluster.kubectl("delete", "pvc", *(f"data-{pod}" for pod in leaving))


def test_a_secured_cluster_rolls_grows_and_shrinks_under_load(install):
    cluster = install("combined", {})
    assert_secured(cluster)
    assert list(cluster.members()) == pods(3)

    with cluster.client() as db:
        with Load(db, "roll"), cluster.restarting_one_at_a_time(pods(3)):
            cluster.upgrade(RESTART | {"tls": {"extraNames": ["lb.example.com"]}}, *WAIT)
        tls = ssl.create_default_context(cafile=cluster.runner.directory / "ca.crt")
        for container in list(cluster.runner.containers.values()):
            with socket.create_connection((container.address, 5432)) as plain:
                tls.wrap_socket(plain, server_hostname="lb.example.com").close()

        with Load(db, "grow"):
            grow(cluster, {"replicas": 5})
            members = cluster.members()
            assert list(members) == pods(5)
            assert all(node["shardCopies"] >= 9 for node in members.values())

        with Load(db, "shrink"):
            shrink(cluster, {"replicas": 3}, pods(5)[3:])
            assert list(cluster.members()) == pods(3)
        documents = len(list(db.container("roll").list()))

    assert not [pod for _, pod, state in cluster.runner.history if state == "crashed"]

    # All nodes return at once, with new addresses.
    cluster.helm("uninstall", "db", *WAIT)
    wait_for("the pods to end", lambda: not cluster.all("pods"))
    cluster.install(*WAIT)
    with cluster.client() as db:
        assert len(list(db.container("roll").list())) == documents


def test_a_split_cluster_rolls_grows_and_shrinks_under_load(install):
    cluster = install("separate", {"controllers": {"separate": True}, "cluster": {"shards": 4}})
    controllers = pods(3, f"{NAME}-controller")
    assert_secured(cluster)
    assert sorted(cluster.members()) == pods(3) + controllers

    with cluster.client() as db, Load(db, "split"):
        with cluster.restarting_one_at_a_time(pods(3), controllers):
            cluster.upgrade(RESTART, *WAIT)
        cluster.follow(cluster.notes, "To add a node")
        cluster.upgrade({"replicas": 4}, *WAIT)
        assert sorted(cluster.members()) == pods(4) + controllers
        shrink(cluster, {"replicas": 3}, pods(4)[3:])

        more_controllers = pods(5, f"{NAME}-controller")
        grow(cluster, {"controllers": {"separate": True, "replicas": 5}})
        wait_for("five voters", lambda: cluster.voters() == more_controllers)
        shrink(cluster, {"controllers": {"separate": True, "replicas": 3}}, more_controllers[3:])
        assert cluster.voters() == controllers


def test_zones_restart_one_node_at_a_time_and_replace_a_lost_volume(install):
    cluster = install("zoned", {"zones": ["1", "2", "3"], "cluster": {"shards": 4}})
    zones = {f"{NAME}-{zone}-0": zone for zone in "123"}
    assert {name: node["zone"] for name, node in cluster.members().items()} == zones

    with cluster.client() as db, Load(db, "zones"):
        with cluster.restarting_one_at_a_time(zones):
            cluster.follow(cluster.upgrade(RESTART), "Restart them one at a time")

        lost = f"{NAME}-3-0"
        cluster.cli(f"token --for {lost} > token")
        cluster.kubectl(
            "create", "secret", "generic", f"{NAME}-join-tokens", f"--from-file={lost}={cluster.runner.directory}/token"
        )
        cluster.kubectl("delete", f"pvc/data-{lost}", f"pod/{lost}")
        cluster.cli(f"rebuild-node {lost} --timeout 10m --yes")
        assert cluster.members().keys() == zones.keys()


def test_a_pod_that_starts_late_joins_without_a_token(install):
    cluster = install("late", {"cluster": {"shards": 4}}, late=f"{NAME}-2")
    assert_secured(cluster)
    assert list(cluster.members()) == pods(3)
    wait_for("three voters", lambda: cluster.voters() == pods(3))


def test_only_one_node_can_be_evicted_at_a_time(install):
    cluster = install("drained", {"auth": {"enabled": False}, "cluster": {"shards": 1}})

    def evict(pod):
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        cluster.kubernetes.call("POST", f"namespaces/drained/pods/{pod}/eviction", eviction)

    allowed = ("get", "pdb", f"{NAME}-server", "-o", "jsonpath={.status.disruptionsAllowed}")
    wait_for("the budget", lambda: cluster.kubectl(*allowed) == "1")
    cluster.runner.held.add(f"{NAME}-2")
    evict(f"{NAME}-2")
    with pytest.raises(RuntimeError, match="disruption budget"):
        evict(f"{NAME}-1")


def test_a_scheduled_backup_restores(install):
    cluster = install("backups", {"cluster": {"shards": 4}})
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"}, "spec": spec}
    cluster.kubectl("create", "-f", "-", stdin=json.dumps(claim))
    cluster.cli("user add backup --role reader --role monitor --no-password")
    cluster.cli("key create backup > api-key")
    cluster.shell("kubectl -n backups create secret generic backup-key --from-file=api-key")
    cluster.upgrade({"backup": {"enabled": True, "claim": "backups", "apiKeySecret": "backup-key"}})

    with cluster.client() as db:
        orders = db.create_container("orders")
        # The second backup replaces the first.
        for job in ("first", "second"):
            orders.put("order.xml", f"<order>{job}</order>")
            cluster.kubectl("create", "job", job, f"--from=cronjob/{NAME}-daily")
            cluster.wait_for_job(job)
        cluster.cli("backup --to - > streamed.tar")

        db.delete_container("orders")
        cluster.shell(f"""
            helm -n backups get values db -o yaml |
                helm -n backups template db {CHART} -f - --set backup.restoreFrom=daily.tar -s templates/restore.yaml |
                kubectl -n backups create -f -""")
        cluster.wait_for_job(f"{NAME}-restore")
        assert db.container("orders").get("order.xml").xml().text == "second"

        db.delete_container("orders")
        cluster.cli("restore --from - < streamed.tar")
        assert db.container("orders").get("order.xml").xml().text == "second"

        repository = {"enabled": True, "claim": "backups", "apiKeySecret": "backup-key"}
        cluster.upgrade({"backup": repository | {"repository": {"location": "prod"}}})
        for job in ("full", "incremental"):
            db.container("orders").put("order.xml", f"<order>{job}</order>")
            cluster.kubectl("create", "job", job, f"--from=cronjob/{NAME}-backup")
            cluster.wait_for_job(job)
        db.delete_container("orders")
        cluster.kubectl("delete", "job", f"{NAME}-restore")
        cluster.shell(f"""
            helm -n backups get values db -o yaml |
                helm -n backups template db {CHART} -f - --set backup.restoreFrom=prod -s templates/restore.yaml |
                kubectl -n backups create -f -""")
        cluster.wait_for_job(f"{NAME}-restore")
        assert db.container("orders").get("order.xml").xml().text == "incremental"


def test_a_cluster_without_users_scales_and_can_be_secured_later(install):
    cluster = install("open", {"auth": {"enabled": False}, "cluster": {"shards": 4}})
    with phoenixmldb.Client(cluster.service, discovery=False) as db:
        # This machine is not a pod, and is not adopted although the cluster is empty.
        with pytest.raises(phoenixmldb.PermissionDenied) as refusal:
            db.create_container("orders")
        host = re.search(r"phoenixmldb-cluster allow ([\d.]+)", refusal.value.help)[1]
    auth = {"enabled": False, "trustedHosts": [cluster.runner.pod_network, host]}
    with cluster.restarting_one_at_a_time(pods(3)):
        cluster.follow(cluster.upgrade({"auth": auth}, *WAIT), "After you change the value")
    with phoenixmldb.Client(cluster.service, discovery=False) as db:
        db.create_container("orders").put("order.xml", "<order/>")

    cluster.upgrade({"replicas": 4}, *WAIT)
    assert list(cluster.members()) == pods(4)
    shrink(cluster, {"replicas": 3}, pods(4)[3:])

    cluster.kubectl("delete", f"pvc/data-{NAME}-2", f"pod/{NAME}-2")
    cluster.cli(f"rebuild-node {NAME}-2 --timeout 10m --yes")
    assert list(cluster.members()) == pods(3)

    cluster.follow(cluster.upgrade({"auth": {"enabled": True}}, *WAIT), "publish the CA certificate")
    assert_secured(cluster)
    with cluster.client() as db:
        assert db.container("orders").exists("order.xml")
