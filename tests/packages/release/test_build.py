"""build.sh rejects bad input, and writes complete, reproducible artifacts."""

import os
import sys
import zipfile

import pytest

from artifacts import BINARIES, BUILD, PROGRAMS, VERSION, attempt, build, run


def checksums(dist):
    run("sha256sum", "--check", "SHA256SUMS", cwd=dist)
    return dict(reversed(line.split()) for line in (dist / "SHA256SUMS").read_text().splitlines())


@pytest.mark.parametrize(
    ("arguments", "variables", "message"),
    [
        ([], {}, "name at least one artifact"),
        (["tarball", "floppy"], {}, "unknown artifact floppy"),
        (["deb"], {"PHOENIXMLDB_COMPRESSION": "zip"}, "must be best or fast"),
        (["deb"], {"SOURCE_DATE_EPOCH": "yesterday"}, "must be a number"),
        (["tarball"], {"PHOENIXMLDB_PROGRAMS": "", "PHOENIXMLDB_PGO": "lost.profdata"}, "must be on, off or an"),
        (["tarball"], {"PHOENIXMLDB_PGO": "on"}, "cannot optimize the finished binaries"),
    ],
)
def test_bad_usage_builds_nothing(tmp_path, arguments, variables, message):
    result = attempt(BUILD, *arguments, env=os.environ | variables | {"PHOENIXMLDB_DIST": str(tmp_path)})
    assert result.returncode == 2
    assert message in result.stderr
    assert not any(tmp_path.iterdir())


def test_binaries_of_another_version_are_rejected(tmp_path):
    for binary in BINARIES:
        (tmp_path / binary).write_text(f"#!/bin/sh\necho {binary} 0.0.1\n")
        (tmp_path / binary).chmod(0o755)
    variables = {"PHOENIXMLDB_PROGRAMS": ".", "PHOENIXMLDB_DIST": "dist"}
    result = attempt(BUILD, "tarball", cwd=tmp_path, env=os.environ | variables)
    assert result.returncode == 1
    assert f"has version 0.0.1, but this checkout is {VERSION}" in result.stderr


def test_the_wheel_is_importable_and_listed(tmp_path):
    [wheel] = build(tmp_path, "python")
    assert list(checksums(tmp_path)) == [f"phoenixmldb-{VERSION}-py3-none-any.whl"]
    script = "import phoenixmldb; print(phoenixmldb.__file__)"
    assert run(sys.executable, "-c", script, env={"PYTHONPATH": str(wheel)}).startswith(str(wheel))


def test_the_jar_is_a_module_listed_and_reproducible(tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    # This time precedes the earliest that a jar can record.
    [jar] = build(first, "java", SOURCE_DATE_EPOCH="0")
    assert list(checksums(first)) == [f"phoenixmldb-client-{VERSION}.jar"]
    assert f"io.phoenixmldb.client@{VERSION}" in run("jar", "--describe-module", "--file", jar)
    # The libraries are included under the client's own package, with their notices.
    assert run("jdeps", "--print-module-deps", jar).strip() == "java.base,java.xml"
    with zipfile.ZipFile(jar) as archive:
        classes = {name for name in archive.namelist() if name.endswith(".class")}
        assert {name for name in classes if not name.startswith("io/phoenixmldb/client/")} == {"module-info.class"}
        assert all(name in archive.read("META-INF/NOTICE") for name in (b"httpcore5", b"jackson-core"))
    build(second, "java", umask=0o077, SOURCE_DATE_EPOCH="0", TZ="Asia/Tokyo")
    assert checksums(second) == checksums(first)


@pytest.mark.slow
def test_the_training_workload_runs_every_phase():
    result = attempt(BUILD.parent / "training/run", PROGRAMS, "--scale", "0.01")
    assert result.returncode == 0, result.stderr
    assert "export and backup" in result.stderr


@pytest.mark.slow
def test_all_artifacts_are_listed_and_reproducible(tmp_path):
    first, second, tag = tmp_path / "first", tmp_path / "second", f"phoenixmldb/server:test-{os.getpid()}"
    # The default would change with a commit between the two builds.
    epoch = "1790000000"
    try:
        files = build(first, "all", PHOENIXMLDB_IMAGE=tag, SOURCE_DATE_EPOCH=epoch)
    finally:
        untagged = attempt("docker", "rmi", tag)
    assert untagged.returncode == 0
    assert len(files) == 8
    assert set(checksums(first)) == {file.name for file in files}
    with zipfile.ZipFile(first / f"PhoenixmlDb.Cluster.{VERSION}.nupkg") as package:
        assert "lib/net10.0/PhoenixmlDb.Cluster.dll" in package.namelist()

    reproducible = ["tarball", "deb", "chart", "python", "java", "dotnet"]
    build(second, *reproducible, umask=0o077, SOURCE_DATE_EPOCH=epoch, TZ="Asia/Tokyo")
    assert checksums(second) == {name: value for name, value in checksums(first).items() if "image" not in name}
