"""Installs and upgrades against a real control plane. Pods are admitted and scheduled, but do not run."""

import json
import re

import pytest

from control_plane import Release
from tools import CHART, CommandError, wait_for
from variants import VARIANTS


def scheduled(release, count):
    """The host of each pod, once there are that many."""

    def hosts():
        found = {name: pod["spec"].get("nodeName") for name, pod in release.all("pods").items()}
        return len(found) == count and all(found.values()) and found

    return wait_for(f"{count} scheduled pods", hosts)


def zone_of(host):
    return host.split("-")[0]


@pytest.fixture(scope="module")
def installed(kubernetes):
    release = Release(kubernetes, "installed", {"replicas": 4})
    release.install()
    scheduled(release, 4)
    return release


@pytest.mark.parametrize("variant", VARIANTS)
def test_every_variant_installs_and_upgrades_to_a_later_version(kubernetes, variant, tmp_path):
    release = Release(kubernetes, f"variant-{variant}", VARIANTS[variant])
    if name := release.values.get("priorityClassName"):
        release.kubectl("create", "priorityclass", name, "--value=1000")
    release.install()
    nodes = {"split": 6, "zones": 5}.get(variant, 3)
    jobs = 1 if variant == "everything" else 0
    wait_for("the pods", lambda: len(release.all("pods")) == nodes + jobs)
    assert len(release.all("persistentvolumeclaims")) == nodes
    for cron_job in release.kubectl("get", "cronjobs", "-o", "name").split():
        release.kubectl("create", "job", "now", f"--from={cron_job}", "--dry-run=server", "--warnings-as-errors")

    kubernetes.run("helm", "package", CHART, "--version=99.0.0", "--app-version=99.0.0", "--destination", tmp_path)
    release.upgrade({}, chart=tmp_path / "phoenixmldb-99.0.0.tgz")
    for found in json.loads(release.kubectl("get", "statefulsets", "-o", "json"))["items"]:
        assert found["metadata"]["labels"]["app.kubernetes.io/version"] == "99.0.0"


def test_the_namespace_rejects_a_pod_that_is_not_restricted(kubernetes):
    release = Release(kubernetes, "escalating", {"securityContext": {"allowPrivilegeEscalation": True}})
    release.install()
    wait_for("the rejection", lambda: "violates PodSecurity" in release.kubectl("get", "events"))
    assert release.all("pods") == {}


def test_pods_spread_over_hosts_and_zones(installed):
    hosts = scheduled(installed, 4).values()
    assert len(set(hosts)) == 4
    assert len(set(map(zone_of, hosts))) == 3


def test_pods_run_in_the_zone_that_they_announce(kubernetes):
    release = Release(kubernetes, "pinned", {"zones": ["3", "1"]})
    release.install()
    zones = {pod: zone_of(host) for pod, host in scheduled(release, 3).items()}
    assert zones == {"db-phoenixmldb-3-0": "zone3", "db-phoenixmldb-3-1": "zone3", "db-phoenixmldb-1-0": "zone1"}


def test_password_and_claims_survive_upgrade_and_uninstall(kubernetes):
    release = Release(kubernetes, "retained", {})

    def state():
        claims = {name: claim["metadata"]["uid"] for name, claim in release.all("persistentvolumeclaims").items()}
        return release.get("secrets/db-phoenixmldb-admin")["data"]["password"], claims

    release.install()
    scheduled(release, 3)
    before = state()
    release.upgrade({"minReadySeconds": 20})
    assert state() == before
    release.helm("uninstall", "db")
    assert state() == before
    release.install()
    assert state() == before

    release.helm("uninstall", "db")
    selector = "app.kubernetes.io/name=phoenixmldb,app.kubernetes.io/instance=db"
    release.kubectl("delete", "pvc,secret", "-l", selector, "--wait=false")
    assert release.all("secrets") == {}
    assert all("deletionTimestamp" in claim["metadata"] for claim in release.all("persistentvolumeclaims").values())


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"cluster": {"shards": 32}}, "set cluster.shards=16"),
        ({"controllers": {"separate": True}}, "controllers.separate cannot be changed"),
        ({"zones": ["1", "2", "3"]}, "would replace every pod"),
        ({"fullnameOverride": "renamed"}, "would replace every pod"),
        ({"replicas": 6}, "no join token for db-phoenixmldb-4, db-phoenixmldb-5"),
        ({"replicas": 3}, "needs the cluster's CA certificate"),
        ({"persistence": {"size": "40Gi"}}, "updates to statefulset spec"),
    ],
)
def test_an_unsafe_upgrade_is_refused_and_touches_no_pod(installed, changes, reason):
    before = installed.kubectl("get", "statefulsets", "-o", "jsonpath={.items[*].spec}")
    with pytest.raises(CommandError, match=re.escape(reason)):
        installed.upgrade(changes)
    assert installed.kubectl("get", "statefulsets", "-o", "jsonpath={.items[*].spec}") == before


def test_the_scaling_guard_can_be_disabled(kubernetes):
    release = Release(kubernetes, "unguarded", {"replicas": 4})
    release.install()
    scheduled(release, 4)
    release.upgrade({"replicas": 3, "scalingGuard": {"enabled": False}})
    assert release.kubectl("get", "statefulsets", "-o", "jsonpath={.items[*].spec.replicas}") == "3"
    # The pod returns to its retained volume, so it needs no token.
    release.upgrade({"replicas": 4, "scalingGuard": {"enabled": True}})


def test_the_claim_template_can_grow_without_restarting_pods(kubernetes):
    release = Release(kubernetes, "resized", {})
    release.install()
    scheduled(release, 3)
    before = {pod["metadata"]["uid"] for pod in release.all("pods").values()}
    release.kubectl("delete", "statefulset", "db-phoenixmldb", "--cascade=orphan")
    release.upgrade({"persistence": {"size": "40Gi"}})
    wait_for("the adoption", lambda: all("ownerReferences" in pod["metadata"] for pod in release.all("pods").values()))
    assert {pod["metadata"]["uid"] for pod in release.all("pods").values()} == before
