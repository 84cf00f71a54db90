"""Loopback ports that no other local cluster will use.

A port is unbound while its node is down, so probing it is not enough. As in client/local/src/ports.rs, a process
reserves a block of ports by binding the block's first port as a UDP socket.
"""

import atexit
import os
import socket
from collections.abc import Iterator

BLOCK_PORTS = 50

# Ends below the ephemeral range, where an outgoing connection could take the port of a stopped node.
RANGE_DEFAULT = "12000-31999"


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def _candidates() -> Iterator[int]:
    allowed = os.environ.get("PHOENIXMLDB_TEST_PORTS", RANGE_DEFAULT)
    first, last = map(int, allowed.split("-"))
    for start in range(first, last + 1, BLOCK_PORTS):
        reservation = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        try:
            reservation.bind(("127.0.0.1", start))
        except OSError:
            reservation.close()
            continue
        atexit.register(reservation.close)
        yield from filter(_is_free, range(start, min(start + BLOCK_PORTS, last + 1)))
    raise RuntimeError(f"no free ports are left in {allowed}; widen PHOENIXMLDB_TEST_PORTS")


_ports = _candidates()


def free_ports(count: int) -> list[int]:
    """Returns ports on which nothing listens. No port is returned twice."""
    return [next(_ports) for _ in range(count)]
