"""THIRD-PARTY-LICENSES covers the code that is linked, and no other."""

import pytest

from artifacts import ROOT, attempt, run

LICENSES = ROOT / "deploy/package/licenses.py"


@pytest.fixture(scope="module")
def server():
    return run(LICENSES, "phoenixmldb-server")


def test_every_listed_component_has_a_license_text(server):
    index, _, texts = server.partition("=" * 79)
    listed = {line.strip().split(": ")[0] for line in index.splitlines() if line.startswith("  ")}
    covered = {line.removeprefix("Applies to: ") for line in texts.splitlines() if line.startswith("Applies to: ")}
    assert len(listed) > 100
    assert listed == covered


@pytest.mark.parametrize(
    "notice", ["The LevelDB Authors", "Yann Collet", "Jason Evans", "Marijn Haverbeke", "Kevin Decker"]
)
def test_bundled_c_and_browser_libraries_are_credited(server, notice):
    assert notice in server


def test_code_that_is_not_linked_is_left_out(server):
    assert "GENERAL PUBLIC LICENSE" not in server
    assert "  proptest " not in server
    assert "  librocksdb-sys " in server
    assert "  librocksdb-sys " not in run(LICENSES, "phoenixmldb-cli")


def test_a_crate_without_a_license_file_gets_its_notice_and_terms():
    client = run(LICENSES, "phoenixmldb-cli")
    assert client.count("Applies to: cookie-factory ") == 2
    assert "Copyright 2017-2023 Geoffroy Couprie" in client


def test_an_unknown_package_is_an_error():
    result = attempt(LICENSES, "phoenixmldb-nothing")
    assert (result.returncode, result.stdout) == (1, "")
    assert "`cargo tree` failed" in result.stderr
