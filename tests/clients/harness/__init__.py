"""Real clusters, proxies and drivers for the tests of the clients and the console."""

from .cluster import Cluster, Node
from .driver import Driver, DriverError
from .glewlwyd import Glewlwyd
from .haproxy import HAProxy
from .lossy_proxy import LossyProxy
from .ports import free_ports
from .provider import Provider
from .scripted import ScriptedNodes
from .waiting import wait_until

__all__ = [
    "Cluster",
    "Driver",
    "DriverError",
    "Glewlwyd",
    "HAProxy",
    "LossyProxy",
    "Node",
    "Provider",
    "ScriptedNodes",
    "free_ports",
    "wait_until",
]
