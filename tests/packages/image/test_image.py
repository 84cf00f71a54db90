"""The image archive loads under its default tags, and runs the Compose file of the Cluster Mode guide."""

import json
import os
import re
from pathlib import Path

import pytest

from artifacts import PROGRAMS, ROOT, SAMPLE_ORDERS, VERSION, attempt, build, run
from harness import wait_until

HERE = Path(__file__).parent
TAGS = [f"phoenixmldb/server:{VERSION}", "phoenixmldb/server:latest"]
HOST = "127.0.0.40"


def inspect(name):
    return json.loads(run("docker", "inspect", name))[0]


@pytest.fixture(scope="module")
def image(tmp_path_factory):
    # The developer's own images get their tags back afterwards.
    earlier = {tag: run("docker", "images", "--quiet", tag).strip() for tag in TAGS}
    try:
        [archive] = build(tmp_path_factory.mktemp("dist"), "image", PHOENIXMLDB_IMAGE="")
        run("docker", "rmi", "--no-prune", *TAGS)
        run("docker", "load", "--input", archive)
        yield TAGS[1]
    finally:
        attempt("docker", "rmi", *TAGS)
        for tag, identifier in earlier.items():
            if identifier:
                run("docker", "tag", identifier, tag)


def test_the_image_is_labelled_and_unprivileged(image):
    details = inspect(image)
    assert set(TAGS) <= set(details["RepoTags"])
    assert details["Config"]["User"] == "65532:65532"
    labels = details["Config"]["Labels"]
    assert labels["org.opencontainers.image.version"] == VERSION
    version = run("docker", "run", "--rm", "--network=none", image, "--version")
    assert f"{VERSION} (commit {labels['org.opencontainers.image.revision']}," in version


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/usr/share/doc/phoenixmldb/THIRD-PARTY-LICENSES", "librocksdb-sys"),
        ("/etc/ssl/certs/ca-certificates.crt", "BEGIN CERTIFICATE"),
    ],
)
def test_the_image_has_licenses_and_a_ca_bundle(image, tmp_path, path, text):
    container = run("docker", "create", image).strip()
    try:
        run("docker", "cp", f"{container}:{path}", tmp_path / "file")
    finally:
        run("docker", "rm", "--volumes", container)
    assert text in (tmp_path / "file").read_text()


def test_a_standalone_server_is_reachable_through_a_published_port(image):
    container = run("docker", "run", "--detach", f"--publish={HOST}::5432", image).strip()
    try:
        endpoint = run("docker", "port", container, "5432").strip()
        client = [PROGRAMS / "phoenixmldb-cluster", f"--endpoint={endpoint}", "--timeout=2m"]
        run(*client, "status", "--wait", "healthy")
        run(*client, "container", "create", "orders")
        run(*client, "import", "orders", ROOT / "docs/samples/orders")
        assert run(*client, "query", "count(collection('orders'))") == f"{SAMPLE_ORDERS}\n"
    finally:
        run("docker", "rm", "--force", "--volumes", container)


def test_the_compose_file_of_the_guide_runs_unchanged(image):
    compose = [
        "docker-compose",
        "-p",
        f"guide{os.getpid()}",
        "-f",
        HERE / "cluster-mode.yml",
        "-f",
        HERE / "loopback.yml",
    ]

    def client(port, *arguments):
        return run(PROGRAMS / "phoenixmldb-cluster", f"--endpoint={HOST}:{port}", "--timeout=2m", *arguments)

    try:
        run(*compose, "up", "--detach")
        containers = run(*compose, "ps", "--quiet").split()
        assert len(containers) == 3
        for container in containers:
            assert [port["HostIp"] for port in inspect(container)["NetworkSettings"]["Ports"]["5432/tcp"]] == [HOST]
        assert client(5432, "status", "--wait", "balanced").count(": healthy (") == 3
        client(5433, "container", "create", "orders")
        client(5433, "import", "orders", ROOT / "docs/samples/orders")
        assert client(5434, "query", "count(collection('orders'))") == f"{SAMPLE_ORDERS}\n"

        # The writer was adopted. Another container on the same network needs the command in its error.
        [(network, details)] = inspect(containers[0])["NetworkSettings"]["Networks"].items()
        assert json.loads(client(5432, "secure", "--json"))["trustedHosts"] == [details["Gateway"]]
        other = ["docker", "run", "--rm", f"--network={network}", "--entrypoint=phoenixmldb-cluster", image]
        other += ["--endpoint=node1:5432", "query", "count(collection('orders'))"]
        refusal = attempt(*other).stderr
        advice = re.search(r"phoenixmldb-cluster allow [\d.]+", refusal)
        assert advice, refusal
        run("docker", "exec", containers[0], *advice[0].split())
        assert run(*other) == f"{SAMPLE_ORDERS}\n"
        wait_until(lambda: inspect(containers[0])["State"]["Health"]["Status"] == "healthy", "the health check")
    finally:
        run(*compose, "down", "--volumes", "--timeout=1")
