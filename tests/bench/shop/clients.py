"""The load generator. Each client is a process, because Python's threads would wait for each other."""

import contextlib
import multiprocessing
import statistics
import time
import traceback
from collections.abc import Iterator
from multiprocessing.connection import Connection
from typing import Any

from measuring import BenchmarkError, cpu_s, tree_cpu_s
from shopper import REQUESTS, Shop, Shopper
from system import Servers

WARM_UP_S = 0.3
# More than the five executions after which psycopg prepares a statement, and enough to reach each of three nodes.
WARM_UP_REQUESTS = 6

# Forked clients share the generated documents, and need no time to import the drivers.
_PROCESSES = multiprocessing.get_context("fork")


def _serve(pipe: Connection, shop: Shop, servers: Servers, place: int, clients: int, is_running: Any) -> None:
    """Repeats each request whose name arrives, and answers with the timings. An error is sent as a string."""
    try:
        shopper = Shopper(shop, servers.connect(), place, clients)
        while (name := pipe.recv()) is not None:
            for _ in range(WARM_UP_REQUESTS):
                REQUESTS[name](shopper)
            pipe.send(None)
            while is_running.value:
                REQUESTS[name](shopper)
            pipe.send(shopper.timings)
            shopper.timings.clear()
        shopper.read_back()
        pipe.send(None)
    except Exception as error:
        pipe.send(str(error) if isinstance(error, BenchmarkError) else traceback.format_exc())


def _receive(pipe: Connection) -> Any:
    try:
        answer = pipe.recv()
    except EOFError:
        raise BenchmarkError("a client process has exited") from None
    if isinstance(answer, str):
        raise BenchmarkError(answer)
    return answer


class Clients:
    def __init__(self, servers: Servers) -> None:
        self.pipes: list[Connection] = []
        self.pids: list[int] = []
        self.is_running = _PROCESSES.RawValue("b", False)
        self._servers = servers

    def _clocks(self) -> tuple[float, float, float]:
        return tree_cpu_s(self._servers.pids), time.monotonic(), sum(map(cpu_s, self.pids))

    def measure(self, request: str, clients: int, seconds: float) -> dict[str, float]:
        """Counts the requests that end between two readings of the CPU clocks."""
        pipes = self.pipes[:clients]
        self.is_running.value = True
        warm = time.monotonic() + WARM_UP_S
        for pipe in pipes:
            pipe.send(request)
        for pipe in pipes:
            _receive(pipe)
        time.sleep(max(0, warm - time.monotonic()))
        servers_before, begun, clients_before = self._clocks()
        time.sleep(seconds)
        servers_after, ended, clients_after = self._clocks()
        self.is_running.value = False
        took = sorted(end - start for pipe in pipes for start, end in _receive(pipe) if begun <= end <= ended)
        if not took:
            raise BenchmarkError(f"no {request} ended within {seconds} s; raise --seconds")
        return {
            "requests": len(took),
            "per_second": len(took) / (ended - begun),
            "p50_ms": statistics.median(took) * 1e3,
            "p99_ms": took[len(took) * 99 // 100] * 1e3,
            "server_cpu_ms": (servers_after - servers_before) / len(took) * 1e3,
            "client_cpu_ms": (clients_after - clients_before) / len(took) * 1e3,
        }

    def read_back(self) -> None:
        """Checks all that the clients have written, and ends them."""
        for pipe in self.pipes:
            pipe.send(None)
        for pipe in self.pipes:
            _receive(pipe)


@contextlib.contextmanager
def start_clients(shop: Shop, servers: Servers, count: int) -> Iterator[Clients]:
    clients = Clients(servers)
    with contextlib.ExitStack() as stack:
        for place in range(count):
            ours, theirs = _PROCESSES.Pipe()
            process = _PROCESSES.Process(target=_serve, args=(theirs, shop, servers, place, count, clients.is_running))
            process.start()
            stack.callback(process.join)
            stack.callback(process.kill)
            theirs.close()
            assert process.pid is not None
            clients.pipes.append(ours)
            clients.pids.append(process.pid)
        yield clients
