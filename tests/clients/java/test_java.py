"""Runs the JUnit classes and the manual's examples, which `run` has built."""

import os
import subprocess
import tomllib
from pathlib import Path
from xml.etree import ElementTree

import pytest

import sources
from harness import Cluster, Driver
from java import manual
from sources import Holds

# More than any program needs, so that a hang fails instead of blocking CI.
TIMEOUT_S = 300


def java(cluster: Cluster, *arguments: str) -> str:
    variables = os.environ | cluster.environment | {"PHOENIXMLDB_CONNECTION": cluster.connection_string}
    done = subprocess.run(
        ["java", *arguments], env=variables, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    if done.returncode != 0:
        pytest.fail(done.stdout + done.stderr, pytrace=False)
    return done.stdout


def test_the_pom_has_the_version_of_the_server() -> None:
    version = tomllib.loads((manual.ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    assert ElementTree.parse(manual.ROOT / "client/java/pom.xml").findtext("{*}version") == version


def test_the_examples_print_what_the_manual_shows(secured_cluster: Cluster) -> None:
    assert java(secured_cluster, "Manual") == manual.blocks("text")


def test_every_kind_of_source_stores_everything_that_it_holds(
    single_node: Cluster, container_name: str, xml_files: list[Path]
) -> None:
    java(single_node, "io.phoenixmldb.tests.StoreSources", container_name, *map(str, xml_files))
    documents = ["stream", "dom", "dom-plain", "dom-references", "sax", "sax-plain", "sax-input", "stax", "stax-events"]
    kinds = dict.fromkeys([*documents, "woodstox", "woodstox-events", "read-dom", "read-source"], Holds.DOCUMENT)
    kinds |= dict.fromkeys(["dom-child", "variable-child"], Holds.CHILD)
    kinds |= dict.fromkeys(["stax-child", "stax-events-child", "woodstox-child"], Holds.CHILD_WITH_USED_PREFIXES)
    sources.assert_stored(single_node, container_name, xml_files, kinds | {"variable": Holds.ROOT})


def test_an_item_may_exceed_the_default_limit_of_jackson(driver: Driver, single_node: Cluster) -> None:
    driver.call("connect", connection=single_node.connection_string)
    query = "let $x := string-join((1 to 21000) ! 'x') return string-join((1 to 1000) ! $x)"
    assert [len(item) for item in driver.call("query", query=query)["items"]] == [21_000_000]


def test_junit_classes(secured_cluster: Cluster, tmp_path: Path) -> None:
    hosts = tmp_path / "hosts"
    hosts.write_text("127.0.0.1 localhost alias.test\n")
    # One test streams a document that is larger than the heap.
    launcher = ["-Xmx48m", f"-Djdk.net.hosts.file={hosts}", "org.junit.platform.console.ConsoleLauncher"]
    options = ["--select-package=io.phoenixmldb.tests", "--fail-if-no-tests", "--disable-ansi-colors"]
    print(java(secured_cluster, *launcher, *options))
