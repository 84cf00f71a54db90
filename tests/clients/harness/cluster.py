"""A cluster of server processes on loopback, started from the binaries in $PHOENIXMLDB_BIN."""

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from .ports import free_ports
from .waiting import wait_until

# Nodes and clients share few cores, where the default timeouts would cause spurious elections.
TIMEOUTS = ["--election-timeout", "400-800ms", "--heartbeat-interval", "100ms"]


def binary(name: str) -> Path:
    directory = os.environ.get("PHOENIXMLDB_BIN")
    if not directory or not Path(directory, name).is_file():
        raise RuntimeError(f"set PHOENIXMLDB_BIN to the directory that contains {name}, or run ./check --clients")
    return Path(directory, name).absolute()


def _neutral_environment() -> dict[str, str]:
    """The environment without the settings that would point a process at the developer's own cluster."""
    return {name: value for name, value in os.environ.items() if not name.startswith("PHOENIXMLDB_")}


class Node:
    """One server process. It keeps its ports and its data across restarts."""

    def __init__(self, name: str, directory: Path) -> None:
        self.name = name
        self.port, self.peer_port = free_ports(2)
        self.address = f"127.0.0.1:{self.port}"
        self.log = directory / f"{name}.log"
        self.arguments = ["--node-id", name, "--data", str(directory / name), "--bind", "127.0.0.1"]
        self.arguments += ["--port", str(self.port)]
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def pid(self) -> int:
        assert self._process is not None, f"{self.name} is not running"
        return self._process.pid

    def start(self) -> None:
        """Starts the process, unless it is running."""
        if self._process is not None:
            return
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                [binary("phoenixmldb-server"), *self.arguments],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=_neutral_environment(),
            )

    def stop(self, timeout: float = 120) -> None:
        """Sends SIGTERM, and raises unless the process exits normally within `timeout` seconds."""
        if self._process is not None:
            self._process.terminate()
            if self._process.wait(timeout) != 0:
                self.check_alive()
            self._process = None

    def kill(self) -> None:
        """Sends SIGKILL, so that the node cannot hand over its shards."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None

    def pause(self) -> None:
        """Freezes the process. Its ports still accept connections."""
        os.kill(self.pid, signal.SIGSTOP)

    def resume(self) -> None:
        os.kill(self.pid, signal.SIGCONT)

    def check_alive(self) -> None:
        """Raises if the process has exited without being killed."""
        if self._process is not None and (status := self._process.poll()) is not None:
            raise RuntimeError(f"{self.name} exited with status {status}:\n{self.log.read_text()[-2000:]}")


class Cluster:
    """A context manager that starts a cluster, and removes its processes and data on exit.

    A secured cluster requires TLS and authentication, and has the administrator `user` with `password`.
    """

    user = "admin"
    password = "correct horse; battery staple"

    def __init__(
        self, nodes: int = 3, *, secured: bool = False, shards: int | None = 4, server_arguments: Sequence[str] = ()
    ) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="phoenixmldb-clients-"))
        self.secured = secured
        self.ca = self.directory / "ca.crt"
        self.nodes = [Node(f"node{number}", self.directory) for number in range(1, nodes + 1)]
        for node in self.nodes:
            peers = [f"127.0.0.1:{other.peer_port}" for other in self.nodes if other is not node]
            if peers:
                node.arguments += ["--cluster", "--cluster-id", "clients", "--peers", ",".join(peers)]
                node.arguments += ["--raft-port", str(node.peer_port), *TIMEOUTS]
            node.arguments += ["--shards", str(shards)] if shards else []
            node.arguments += server_arguments

    def __enter__(self) -> Self:
        try:
            for node in self.nodes:
                node.start()
            self.wait_healthy()
            if self.secured:
                self.secure()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.nodes:
            node.kill()
        shutil.rmtree(self.directory)

    @property
    def endpoints(self) -> str:
        return ",".join(node.address for node in self.nodes)

    def url(self, node: int = 0) -> str:
        return f"{'https' if self.secured else 'http'}://{self.nodes[node].address}"

    @property
    def connection_string(self) -> str:
        login = f';TlsCa={self.ca};Username={self.user};Password="{self.password}"' if self.secured else ""
        return f"Host={self.endpoints}{login}"

    @property
    def environment(self) -> dict[str, str]:
        """The variables that point the CLI and the clients at this cluster."""
        variables = {
            "PHOENIXMLDB_ENDPOINTS": self.endpoints,
            "PHOENIXMLDB_CONTEXTS": str(self.directory / "contexts.toml"),
        }
        if self.ca.exists():
            variables["PHOENIXMLDB_TLS_CA"] = str(self.ca)
            variables["PHOENIXMLDB_USER"] = self.user
            variables["PHOENIXMLDB_SECRET"] = self.password
        return variables

    def cli(self, *arguments: str) -> str:
        """Runs phoenixmldb-cluster as the administrator, and returns its standard output."""
        done = self.run_cli(*arguments)
        if done.returncode != 0:
            raise RuntimeError(f"phoenixmldb-cluster {' '.join(arguments)} failed:\n{done.stdout}{done.stderr}")
        return done.stdout

    def wait_healthy(self) -> None:
        """Waits until every node is up and every replica has caught up."""

        def is_healthy() -> bool:
            for node in self.nodes:
                node.check_alive()
            # Each node must answer, because the others report a killed node as healthy until it misses heartbeats.
            status = ("status", "--wait", "healthy", "--timeout", "10s")
            return all(self.run_cli(*status, "--endpoint", node.address).returncode == 0 for node in self.nodes)

        wait_until(is_healthy, "a healthy cluster")

    def secure(self) -> None:
        """Turns on TLS and authentication in the running cluster."""
        secret = self._write_secret("admin", self.password)
        self.cli("secure", "--all", "--user", self.user, "--secret-file", secret, "--ca", str(self.ca), "--yes")
        self.secured = True

    def add_user(self, name: str, role: str, password: str) -> None:
        self.cli("user", "add", name, "--role", role, "--password-file", self._write_secret(name, password))

    def create_key(self, user: str) -> str:
        return next(word for word in self.cli("key", "create", user).split() if word.startswith("pxk_"))

    def run_cli(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [binary("phoenixmldb-cluster"), *arguments],
            env=_neutral_environment() | self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )

    def _write_secret(self, name: str, secret: str) -> str:
        path = self.directory / f"{name}.password"
        path.touch(mode=0o600)
        path.write_text(secret)
        return str(path)
