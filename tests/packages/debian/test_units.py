"""The packages and their units pass the distribution's checks, and the daemons do what the units expect."""

import os
import re
import shlex
import signal
import socket
import subprocess
from pathlib import Path

import pytest

from artifacts import ROOT, attempt, example, run
from harness import free_ports

DAEMONS = ["server", "controller"]


def unit(daemon):
    return ROOT / f"deploy/systemd/phoenixmldb-{daemon}.service"


def setting(daemon, key):
    return re.search(rf"^{key}=(.*)", unit(daemon).read_text(), re.MULTILINE)[1]


def command(daemon, tree):
    return [f"{tree}{word}" if word.startswith("/") else word for word in setting(daemon, "ExecStart").split()]


def system_calls(name):
    if not name.startswith("@"):
        return {name}
    members = [line.strip() for line in run("systemd-analyze", "syscall-filter", name).splitlines()[1:]]
    return set().union(*(system_calls(member) for member in members if member and not member.startswith("#")))


@pytest.mark.slow
def test_lintian_reports_no_error_or_warning(packages):
    run("lintian", "--fail-on", "error,warning", *packages)


@pytest.mark.parametrize("daemon", [*DAEMONS, "backup"])
def test_the_unit_is_valid_and_hardened(tree, tmp_path, daemon):
    packaged = tree / "lib/systemd/system" / unit(daemon).name
    relocated = tmp_path / packaged.name
    relocated.write_text(packaged.read_text().replace("ExecStart=", f"ExecStart={tree}"))
    verified = attempt("systemd-analyze", "verify", "--man=no", relocated)
    assert verified.returncode == 0, verified.stderr
    # An unknown key is only a warning.
    assert packaged.name not in verified.stderr
    report = run("systemd-analyze", "security", "--offline=true", packaged)
    assert float(re.search(r"Overall exposure level for \S+: ([\d.]+)", report)[1]) < 2.5


@pytest.mark.parametrize("daemon", DAEMONS)
def test_the_configuration_is_valid_with_its_cluster_section(tree, tmp_path, daemon):
    shipped = (tree / f"etc/phoenixmldb/{daemon}.json").read_text()
    uncommented = re.sub(r'// ("cluster"|    "|},)', r"\1", shipped)
    assert uncommented != shipped
    (tmp_path / "file.json").write_text(uncommented)
    run(tree / f"usr/bin/phoenixmldb-{daemon}", "config", "validate", tmp_path / "file.json")


def test_the_configuration_in_the_manual_is_valid(tree, tmp_path):
    (tmp_path / "file.json").write_text(example("operate/deployment.md", "systemd", "json"))
    run(tree / "usr/bin/phoenixmldb-server", "config", "validate", tmp_path / "file.json")


def test_an_unconfigured_controller_is_not_restarted(tree, tmp_path):
    result = attempt(*command("controller", tree), "--data", tmp_path, timeout=60)
    assert result.returncode == int(setting("controller", "RestartPreventExitStatus"))
    assert "--node-id" in result.stderr


@pytest.mark.parametrize("daemon", DAEMONS)
def test_the_daemon_notifies_reloads_and_stays_within_its_filter(tree, tmp_path, daemon):
    port, raft_port, absent_port = free_ports(3)
    flags = [f"--data={tmp_path}/data", f"--port={port}"]
    if daemon == "controller":
        # Its peer never starts, and it must count as started all the same.
        flags += ["--node-id=c1", f"--raft-port={raft_port}", f"--peers=127.0.0.1:{absent_port}"]
    client = [tree / "usr/bin/phoenixmldb-cluster", f"--endpoint=127.0.0.1:{port}", "--timeout=2m"]
    trace = tmp_path / "trace"

    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(tmp_path / "notify"))
        manager.settimeout(120)

        def expect(message):
            while message not in manager.recv(4096).decode().splitlines():
                pass

        strace = ["strace", "--follow-forks", "--summary-only", "--summary-columns=name", f"--output={trace}"]
        environment = os.environ | {"NOTIFY_SOCKET": manager.getsockname()}
        tracer = subprocess.Popen([*strace, *command(daemon, tree), *flags], env=environment, start_new_session=True)
        try:
            expect("READY=1")
            socket.create_connection(("127.0.0.1", port)).close()
            pid = int(Path(f"/proc/{tracer.pid}/task/{tracer.pid}/children").read_text())
            os.kill(pid, signal.SIGHUP)
            expect("RELOADING=1")
            expect("READY=1")
            if daemon == "server":
                run(*client, "status", "--wait", "healthy")
                run(*client, "container", "create", "orders")
                run(*client, "import", "orders", ROOT / "docs/samples/orders")
                assert run(*client, "query", "doc('orders/o1.xml')/order/string(@id)") == "o1\n"
            os.kill(pid, signal.SIGTERM)
            expect("STOPPING=1")
            assert tracer.wait(120) == 0
        finally:
            if tracer.poll() is None:
                os.killpg(tracer.pid, signal.SIGKILL)
                tracer.wait()

    made = set(re.findall(r"^\w+$", trace.read_text(), re.MULTILINE)) - {"syscall", "total"}
    assert "listen" in made
    assert made - system_calls(setting(daemon, "SystemCallFilter")) == set()


def test_the_client_package_has_the_backup_timer_and_leaves_it_off(packages, tree):
    contents = run("dpkg-deb", "--contents", packages[0])
    for name in ("system/phoenixmldb-backup.service", "system/phoenixmldb-backup.timer", "examples/backup.env"):
        assert name in contents
    assert "phoenixmldb-backup" not in run("dpkg-deb", "--contents", packages[1])
    assert not list(tree.rglob("*.wants"))
    timer = (tree / "lib/systemd/system/phoenixmldb-backup.timer").read_text()
    run("systemd-analyze", "calendar", re.search(r"^OnCalendar=(.*)", timer, re.MULTILINE)[1])


def test_the_backup_service_fills_a_repository_within_its_filter(tree, tmp_path):
    (port,) = free_ports(1)
    example_file = (tree / "usr/share/doc/phoenixmldb-cli/examples/backup.env").read_text()
    environment = {"PATH": os.environ["PATH"]} | dict(re.findall(r"^(\w+)=(.*)", example_file, re.MULTILINE))
    environment |= {"BACKUP_REPOSITORY": f"{tmp_path}/with space", "PHOENIXMLDB_ENDPOINTS": f"127.0.0.1:{port}"}
    environment["PHOENIXMLDB_CONTEXTS"] = f"{tmp_path}/contexts.toml"
    # systemd splits $NAME into words, but not ${NAME}.
    words = {"${BACKUP_REPOSITORY}": [environment["BACKUP_REPOSITORY"]]}
    words["$BACKUP_OPTIONS"] = shlex.split(environment["BACKUP_OPTIONS"])
    backup = [part for word in command("backup", tree) for part in words.get(word, [word])]
    trace = tmp_path / "trace"
    strace = ["strace", "--follow-forks", "--summary-only", "--summary-columns=name", f"--output={trace}"]

    with subprocess.Popen([*command("server", tree), f"--data={tmp_path}/data", f"--port={port}"]) as server:
        try:
            run(backup[0], "status", "--wait=healthy", "--timeout=2m", env=environment)
            run(backup[0], "container", "create", "orders", env=environment)
            for kind in ("full", "incremental"):
                assert f"{kind} backup {tmp_path}/with space/" in run(*strace, *backup, env=environment)
                made = set(re.findall(r"^\w+$", trace.read_text(), re.MULTILINE)) - {"syscall", "total"}
                assert made - system_calls(setting("backup", "SystemCallFilter")) == set()
        finally:
            server.kill()
