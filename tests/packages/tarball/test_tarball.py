"""The tarball works from any directory, without a checkout."""

import re
import shlex
import time

import pytest

from artifacts import (
    BINARIES,
    FIRST_USE_LIMIT_S,
    IS_QUICK,
    ROOT,
    SAMPLE_ORDERS,
    attempt,
    build,
    example,
    isolated,
    run,
)


@pytest.fixture(scope="module")
def tarball(tmp_path_factory):
    # The time to unpack counts towards the first use.
    return build(tmp_path_factory.mktemp("dist"), "tarball", PHOENIXMLDB_COMPRESSION="fast" if IS_QUICK else "best")[0]


@pytest.fixture(scope="module")
def tree(tarball, tmp_path_factory):
    directory = tmp_path_factory.mktemp("unpacked") / "with space"
    directory.mkdir()
    run("tar", "--extract", "--strip-components=1", "--file", tarball, cwd=directory)
    return directory


def files(directory):
    return {str(path.relative_to(directory)) for path in directory.rglob("*") if path.is_file()}


def test_the_checksum_file_matches(tarball):
    run("sha256sum", "--check", f"{tarball.name}.sha256", cwd=tarball.parent)


def test_the_manual_leads_to_a_first_result(tarball, tmp_path, capsys):
    (tmp_path / tarball.name).symlink_to(tarball)
    started = time.monotonic()
    output = isolated(example("start/installation.md", "Tarball"), tmp_path)
    elapsed_s = time.monotonic() - started
    assert output.splitlines()[-1] == str(SAMPLE_ORDERS)
    if not IS_QUICK:
        with capsys.disabled():
            print(f"\nfrom the tarball to the first result: {elapsed_s:.1f} s")
        assert elapsed_s < FIRST_USE_LIMIT_S


@pytest.mark.slow
def test_the_demo_runs_and_its_console_is_served(tree, tmp_path):
    script = f"""
        {shlex.quote(str(tree))}/bin/phoenixmldb-cluster demo --data demo --documents 50 >output
        curl --fail --silent --location "$(grep -o -m 1 'http://.*/ui' output)"
    """
    assert "<title>PhoenixmlDb" in isolated(script, tmp_path)


def test_the_binaries_need_no_cxx_runtime(tree):
    for binary in BINARIES:
        libraries = run("ldd", tree / "bin" / binary)
        assert "libc.so" in libraries
        assert "libstdc++" not in libraries


def test_every_command_has_a_valid_man_page(tree):
    pages = sorted((tree / "share/man/man1").iterdir())
    reference = (ROOT / "docs/reference/commands.md").read_text()
    commands = re.findall(r"^```text\n(phoenixmldb-cluster(?: [a-z][a-z-]*)*)", reference, re.MULTILINE)
    assert len(commands) > 50
    expected = {command.replace(" ", "-") for command in commands + BINARIES}
    assert expected - {page.stem for page in pages} == set()
    run("mandoc", "-T", "lint", "-W", "warning", *pages)


@pytest.mark.parametrize("binary", BINARIES)
def test_each_shell_loads_its_completions(tree, tmp_path, binary):
    options = {"cwd": tree / "share", "env": {"PATH": "/usr/bin:/bin", "HOME": str(tmp_path)}}
    bash = f". bash-completion/completions/{binary} && complete -p {binary}"
    assert binary in run("bash", "-c", bash, **options)
    zsh = f"fpath=($PWD/zsh/site-functions $fpath); autoload compinit; compinit -uD; autoload +X $_comps[{binary}]"
    assert "--version" in run("zsh", "-fec", f"{zsh}; functions _{binary}", **options)
    fish = f"source fish/vendor_completions.d/{binary}.fish; and complete --do-complete '{binary} --vers'"
    assert "--version" in run("fish", "--no-config", "--command", fish, **options)


def test_install_upgrade_and_uninstall_touch_only_their_own_files(tree, tmp_path):
    prefix = tmp_path / "R&D 100%"
    (prefix / "bin").mkdir(parents=True)
    (prefix / "bin/other").touch()
    install = [tree / "install.sh", "--prefix", prefix.name]

    obsolete = tree / "share/man/man1/phoenixmldb-obsolete.1"
    obsolete.touch()
    run(*install, cwd=tmp_path)
    obsolete.unlink()
    earlier = files(prefix)
    run(*install, cwd=tmp_path)
    assert earlier - files(prefix) == {str(obsolete.relative_to(tree))}

    assert {"share/doc/phoenixmldb/THIRD-PARTY-LICENSES", "share/doc/phoenixmldb/LICENSE"} <= files(prefix)
    for binary in BINARIES:
        assert run(prefix / "bin" / binary, "--version").startswith(binary)
    unit = (prefix / "share/phoenixmldb/systemd/phoenixmldb-server.service").read_text()
    assert f'ExecStart="{tmp_path}/R&D 100%%/bin/phoenixmldb-server" --config' in unit
    unit = (prefix / "share/phoenixmldb/systemd/phoenixmldb-backup.service").read_text()
    assert f'ExecStart="{tmp_path}/R&D 100%%/bin/phoenixmldb-cluster" backup' in unit
    assert {"phoenixmldb-backup.timer", "backup.env"} <= files(prefix / "share/phoenixmldb/systemd")

    run(*install, "--uninstall", cwd=tmp_path)
    assert files(prefix) == {"bin/other"}


@pytest.mark.parametrize(
    ("arguments", "status", "message"),
    [
        (["--wrong"], 2, "usage:"),
        (["--prefix"], 2, "usage:"),
        (["--prefix", "."], 1, "the unpacked tarball itself"),
        (["--prefix", "README.md/below"], 1, "is not writable"),
        (["--prefix", "docs", "--uninstall"], 1, "no tarball is installed"),
    ],
)
def test_the_installer_rejects_bad_arguments(tree, arguments, status, message):
    result = attempt(tree / "install.sh", *arguments, cwd=tree)
    assert result.returncode == status
    assert message in result.stderr
