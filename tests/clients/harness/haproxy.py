"""HAProxy in front of a cluster without users, balancing every request without affinity."""

import socket
import subprocess
from typing import Self

from .cluster import Cluster
from .ports import free_ports
from .waiting import wait_until

CONFIGURATION = """\
global
    maxconn 256
    nbthread 1
defaults
    mode http
    timeout connect 500ms
    timeout client 60s
    timeout server 60s
    retries 2
    option redispatch 1
listen phoenixmldb
    bind {address}
    balance roundrobin
    option httpchk GET /health
    default-server check inter 1s fall 2 rise 1 on-marked-down shutdown-sessions
"""


class HAProxy:
    def __init__(self, cluster: Cluster) -> None:
        (self._port,) = free_ports(1)
        self.address = f"127.0.0.1:{self._port}"
        self.url = f"http://{self.address}"
        self._configuration = cluster.directory / f"haproxy-{self._port}.cfg"
        servers = "".join(f"    server {node.name} {node.address}\n" for node in cluster.nodes)
        self._configuration.write_text(CONFIGURATION.format(address=self.address) + servers)

    def __enter__(self) -> Self:
        self._process = subprocess.Popen(["haproxy", "-db", "-q", "-f", self._configuration])
        wait_until(self._is_listening, "HAProxy to listen")
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.wait()

    def _is_listening(self) -> bool:
        assert self._process.poll() is None, "HAProxy exited"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self._port)) == 0
