import pytest

from control_plane import ControlPlane
from tools import Tools


@pytest.fixture(scope="session")
def offline(tmp_path_factory):
    return Tools(tmp_path_factory.mktemp("offline"))


@pytest.fixture(scope="session")
def kubernetes(tmp_path_factory):
    control_plane = ControlPlane(tmp_path_factory.mktemp("kubernetes"))
    try:
        control_plane.start()
        yield control_plane
    finally:
        control_plane.stop()
