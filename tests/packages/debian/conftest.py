"""The packages under test."""

from pathlib import Path

import pytest

from artifacts import IS_QUICK, build, run


@pytest.fixture(scope="session")
def packages(tmp_path_factory: pytest.TempPathFactory) -> list[Path]:
    # The time to unpack counts towards the first use.
    return build(tmp_path_factory.mktemp("dist"), "deb", PHOENIXMLDB_COMPRESSION="fast" if IS_QUICK else "best")


@pytest.fixture(scope="session")
def tree(packages: list[Path], tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("unpacked")
    for package in packages:
        run("dpkg-deb", "--extract", package, directory)
    return directory
