"""Runs the C# test classes and the manual's examples, which `run` has built."""

import os
import subprocess
from pathlib import Path

import pytest

import sources
from dotnet import manual
from harness import Cluster
from sources import Holds

# More than any test class needs, so that a hang fails instead of blocking CI.
TIMEOUT_S = 180


@pytest.fixture
def variables(shared_cluster: Cluster) -> dict[str, str]:
    return {**shared_cluster.environment, "PHOENIXMLDB_CONNECTION": shared_cluster.connection_string}


def run(program: str, *arguments: str, variables: dict[str, str], cwd: Path | None = None) -> str:
    assembly = Path(os.environ["ArtifactsPath"], "bin", program, "debug", f"{program}.dll")  # noqa: SIM112
    done = subprocess.run(
        ["dotnet", assembly, *arguments],
        env=os.environ | variables,
        cwd=cwd,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    if done.returncode != 0:
        pytest.fail(done.stdout + done.stderr, pytrace=False)
    return done.stdout


@pytest.mark.parametrize("tests", ["OptionsTests", "InterruptionTests"])
def test_without_a_cluster(tests: str) -> None:
    run("Tests", tests, variables={})


def test_the_examples_print_what_the_manual_shows(variables: dict[str, str], tmp_path: Path) -> None:
    assert run("shop", variables=variables, cwd=tmp_path) == "".join(manual.blocks("text"))


def test_every_kind_of_source_stores_everything_that_it_holds(
    single_node: Cluster, container_name: str, xml_files: list[Path]
) -> None:
    variables = {"PHOENIXMLDB_CONNECTION": single_node.connection_string}
    run("Tests", "store-sources", container_name, *map(str, xml_files), variables=variables)
    kinds = dict.fromkeys(["stream", "string", "document", "read"], Holds.DOCUMENT)
    kinds |= {"root": Holds.ROOT, "variable": Holds.ROOT, "child": Holds.CHILD, "variable-child": Holds.CHILD}
    sources.assert_stored(single_node, container_name, xml_files, kinds)


@pytest.mark.parametrize(
    "tests",
    [
        "ApplicationTests",
        "ClusterModeTests",
        "ClientTests",
        "ChangeTests",
        "ContainerTests",
        "ContentionTests",
        "DeletionTests",
        "PlacementTests",
        "SourceTests",
        "ValidationTests",
    ],
)
def test_against_three_nodes(tests: str, variables: dict[str, str]) -> None:
    run("Tests", tests, variables=variables)
