"""The clusters and drivers that the test suites share."""

import itertools
import shlex
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import sources
from harness import Cluster, Driver

PYTHON_DRIVER = [sys.executable, str(Path(__file__).parent / "python" / "driver.py")]
PYTHON_DRIVERS = {"blocking": PYTHON_DRIVER, "asyncio": [*PYTHON_DRIVER, "--asyncio"]}

_container_numbers = itertools.count(1)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--driver", help="the command that starts a driver; by default, both Python clients are tested")


def _driver_commands(config: pytest.Config) -> dict[str, list[str]]:
    command = config.getoption("--driver")
    return {"driver": shlex.split(command)} if command else PYTHON_DRIVERS


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "driver" in metafunc.fixturenames:
        metafunc.parametrize("driver", _driver_commands(metafunc.config), indirect=True)


@pytest.fixture(scope="session")
def drivers(pytestconfig: pytest.Config) -> Iterator[dict[str, Driver]]:
    running = {name: Driver(command) for name, command in _driver_commands(pytestconfig).items()}
    yield running
    for driver in running.values():
        driver.close()


@pytest.fixture
def driver(request: pytest.FixtureRequest, drivers: dict[str, Driver]) -> Driver:
    return drivers[request.param]


@pytest.fixture(scope="session")
def shared_cluster() -> Iterator[Cluster]:
    # The C# samples call the nodes by such names, which their test maps to loopback.
    with Cluster(server_arguments=["--http-hosts", "*.example.com"]) as cluster:
        yield cluster


@pytest.fixture
def disrupted_cluster(shared_cluster: Cluster) -> Iterator[Cluster]:
    """The shared cluster, which is repaired after a test that kills or pauses its nodes."""
    yield shared_cluster
    for node in shared_cluster.nodes:
        node.start()
        node.resume()
    shared_cluster.wait_healthy()


@pytest.fixture(scope="session")
def secured_cluster() -> Iterator[Cluster]:
    with Cluster(secured=True, shards=1) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def single_node() -> Iterator[Cluster]:
    """For tests that store much data, where replication and TLS would only cost time."""
    with Cluster(nodes=1, shards=1) as cluster:
        yield cluster


@pytest.fixture
def sites() -> Iterator[tuple[Cluster, Cluster]]:
    """The primary `east` and its standby `west`, with one node each."""
    east, west = (Cluster(nodes=1, shards=2, server_arguments=["--cluster-id", name]) for name in ("east", "west"))
    with east, west:
        west.cli("standby", "follow", east.endpoints, "--primary-ca", str(east.directory / "node1/tls/ca.crt"))
        yield east, west


@pytest.fixture
def xml_files(tmp_path: Path) -> list[Path]:
    return sources.copy_files(tmp_path)


@pytest.fixture
def container_name() -> str:
    """A name that no other test uses."""
    return f"test{next(_container_numbers)}"
