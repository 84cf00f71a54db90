"""compile.sh optimizes the server as requested, or fails. The toolchain and the training workload are mocks."""

import shutil

import pytest

from artifacts import ROOT, SYSTEM_PATH, attempt

HOST = "x86_64-unknown-linux-gnu"

# Each binary holds the arguments that it was built with.
CARGO = f"""
echo "$*" >>"$CARGO_TARGET_DIR.log"
directory=$CARGO_TARGET_DIR/dist
[[ $* != *--target* ]] || directory=$CARGO_TARGET_DIR/{HOST}/dist
mkdir -p "$directory"
for name in admin cluster controller server; do echo "$*" >"$directory/phoenixmldb-$name"; done
"""
RUSTC = f"""
case $* in
*host-tuple) echo {HOST} ;;
*sysroot) echo "$HOME" ;;
-vV) echo "LLVM version: 99.1.0" ;;
esac
"""
PROFDATA = """
case $* in
"merge --version") echo "LLVM version ${LLVM:-99}.1.0" ;;
merge*) cat "${@:4}" >"$3" ;;
show*) grep -q counters "$2" ;;
esac
"""
TRAINING = """
[ "$TRAINING" != unavailable ] || exit 1
[ "$1" != --help ] || exit 0
[ "$TRAINING" != fails ] || exit 1
[ "$TRAINING" = unrecorded ] || echo counters >"${LLVM_PROFILE_FILE/\\%p/1}"
"""


@pytest.fixture
def checkout(tmp_path):
    shutil.copytree(ROOT / "deploy", tmp_path / "deploy")
    shutil.copy(ROOT / "Cargo.toml", tmp_path)
    with (tmp_path / "deploy/build/common.sh").open("a") as common:
        common.write("need_tools() { :; }\nneed_rocksdb() { :; }\n")
    (tmp_path / "bin").mkdir()
    mocks = {
        "bin/cargo": CARGO,
        "bin/rustc": RUSTC,
        "bin/llvm-profdata": PROFDATA,
        "bin/micromamba": "exit 1",
        "deploy/package/training/run": TRAINING,
    }
    for name, script in mocks.items():
        (tmp_path / name).write_text(f"#!/bin/bash\n{script}")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "stored.profdata").write_text("counters")
    (tmp_path / "corrupt.profdata").write_text("noise")
    return tmp_path


def execute(checkout, script, *arguments, **variables):
    environment = {
        "PATH": f"{checkout}/bin:{SYSTEM_PATH}",
        "HOME": str(checkout),
        "CARGO_TARGET_DIR": str(checkout / "target"),
        "SOURCE_DATE_EPOCH": "0",
    }
    return attempt(checkout / "deploy/package" / script, *arguments, cwd=checkout, env=environment | variables)


@pytest.mark.parametrize(
    ("variables", "is_optimized"),
    [
        ({}, True),
        ({"PHOENIXMLDB_PGO": "stored.profdata", "TRAINING": "unavailable"}, True),
        ({"PHOENIXMLDB_PGO": "off", "TRAINING": "unavailable", "LLVM": "98"}, False),
    ],
)
def test_the_server_is_optimized_as_requested(checkout, variables, is_optimized):
    result = execute(checkout, "compile.sh", **variables)
    assert result.returncode == 0, result.stderr
    binaries = checkout / "target/packaged"
    assert result.stdout == f"{binaries}\n"
    assert ("-Cprofile-use" in (binaries / "phoenixmldb-server").read_text()) == is_optimized
    assert (binaries / "server.profdata").exists() == is_optimized


@pytest.mark.parametrize(
    ("variables", "message", "has_compiled"),
    [
        ({"LLVM": "98"}, "llvm-profdata 99 is missing", False),
        ({"TRAINING": "unavailable"}, "needs Python 3.11", False),
        ({"PHOENIXMLDB_PGO": "corrupt.profdata"}, "is not a profile", False),
        ({"CARGO_ENCODED_RUSTFLAGS": ""}, "would override the compiler flags", False),
        ({"TRAINING": "fails"}, "the training workload failed", True),
        ({"TRAINING": "unrecorded"}, "recorded no profile", True),
    ],
)
def test_a_skipped_optimization_fails_the_package_build(checkout, variables, message, has_compiled):
    result = execute(checkout, "build.sh", "tarball", **variables)
    assert result.returncode == 1
    assert message in result.stderr
    assert "PHOENIXMLDB_PGO=off" in result.stderr
    assert (checkout / "target.log").exists() == has_compiled
    assert not (checkout / "target/packaged").exists()
    assert not (checkout / "dist").exists()
