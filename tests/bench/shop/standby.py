"""A standby at a distance: its lag beside PostgreSQL's, its cost, a switchover behind HAProxy, and the first copy."""

import argparse
import contextlib
import functools
import http.client
import json
import multiprocessing
import random
import statistics
import subprocess
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any

import on_postgresql
import phoenixmldb
from delay import distant
from harness import Cluster, free_ports, wait_until
from measuring import command_line, expect, print_report, say, settle, tree_cpu_s, whole_number
from on_phoenixmldb import PhoenixmlDbSession, cluster_of
from orders import order, order_name
from system import Session

ROUND_TRIP_MS = 50
WRITERS = 4
ROUNDS = 4
NAMES = 20_000
COUNTERS = 8
LOAD_DOCUMENTS = 20_000

HAPROXY = """\
defaults
    mode http
    timeout connect 500ms
    timeout client 60s
    timeout server 60s
listen phoenixmldb
    bind 127.0.0.1:{}
    option httpchk GET /ready?primary
    default-server check inter 500ms fall 2 rise 2
    server east {}
    server west {}
"""


def write(connect: Callable[[], Session], seconds: float, per_s: float | None) -> int:
    """Puts orders at a rate, or as fast as one client can."""
    session, count, begun = connect(), 0, time.monotonic()
    while (elapsed := time.monotonic() - begun) < seconds:
        if per_s is not None:
            time.sleep(max(0, count / per_s - elapsed))
        number = random.randrange(NAMES)
        session.put(order_name(number), order(number, 100) | {"revision": count})
        count += 1
    session.close()
    return count


def under_load(
    connect: Callable[[], Session], pids: list[int], seconds: float, per_s: float | None, meanwhile: Callable[[], None]
) -> tuple[float, float]:
    """Returns the writes per second, and the primary's CPU time for each in microseconds."""
    with ProcessPoolExecutor(WRITERS, mp_context=multiprocessing.get_context("spawn")) as pool:
        list(pool.map(write, [connect] * WRITERS, [0.5] * WRITERS, [None] * WRITERS))
        before = tree_cpu_s(pids)
        writers = [pool.submit(write, connect, seconds, per_s and per_s / WRITERS) for _ in range(WRITERS)]
        while not all(writer.done() for writer in writers):
            meanwhile()
        writes = sum(writer.result() for writer in writers)
        return writes / seconds, 1e6 * (tree_cpu_s(pids) - before) / writes


Follow = Callable[[], contextlib.AbstractContextManager[Callable[[], Session]]]


def lag_and_cost(connect: Callable[[], Session], pids: list[int], follow: Follow, seconds: float) -> dict[str, Any]:
    primary, lags = connect(), list[float]()
    primary.load("orders", {order_name(number): order(number, 100) for number in range(NAMES)})
    primary.put("mark", {"revision": 0})
    idle = functools.partial(time.sleep, 0.1)
    peak, _ = under_load(connect, pids, seconds / ROUNDS, None, idle)

    def probe(standby: Session) -> None:
        """The time from the acknowledgement of a write until the standby returns it."""
        time.sleep(random.uniform(0, 1))
        primary.put("mark", {"revision": len(lags) + 1})
        begun = time.monotonic()
        while standby.get("mark")["revision"] <= len(lags):
            time.sleep(0.01)
        lags.append(1000 * (time.monotonic() - begun))

    # The two take turns, because the speed of the machine drifts by more than they differ.
    alone_us, followed_us = [], []
    for _ in range(ROUNDS):
        settle(pids, 0.1)
        alone_us.append(round(under_load(connect, pids, seconds / ROUNDS, peak / 2, idle)[1]))
        with follow() as connect_standby:
            probing = functools.partial(probe, connect_standby())
            settle(pids, 0.1)
            followed_us.append(round(under_load(connect, pids, seconds / ROUNDS, peak / 2, probing)[1]))
    figures = {"per_s": peak / 2, "lag_median_ms": statistics.median(lags), "lag_max_ms": max(lags)}
    return {name: round(value) for name, value in figures.items()} | {"alone_us": alone_us, "followed_us": followed_us}


def standby_view(cluster: Cluster) -> dict[str, Any]:
    view: dict[str, Any] = json.loads(cluster.run_cli("standby", "status", "-o", "json").stdout)["standby"]
    return view


@contextlib.contextmanager
def following(east: Cluster, west: Cluster) -> Iterator[float]:
    """Yields the seconds that the first copy has taken."""
    with distant(east.nodes[0].port, ROUND_TRIP_MS) as there, distant(west.nodes[0].port, ROUND_TRIP_MS) as back:
        ca = str(east.directory / "node1/tls/ca.crt")
        command = ("standby", "follow", f"127.0.0.1:{there}", "--primary-ca", ca, "--advertise", f"127.0.0.1:{back}")
        wait_until(lambda: west.run_cli(*command).returncode == 0, "the relay")
        begun = time.monotonic()
        while standby_view(west)["state"] == "copying":
            time.sleep(0.5)
        expect(standby_view(west)["state"], "following", "the first copy")
        yield time.monotonic() - begun


def lag(options: argparse.Namespace) -> dict[str, Any]:
    with cluster_of(1) as east:

        @contextlib.contextmanager
        def follow() -> Iterator[Callable[[], Session]]:
            with cluster_of(1) as west, following(east, west):
                yield functools.partial(PhoenixmlDbSession, west.endpoints)
            east.cli("standby", "remove", "--yes")

        connect = functools.partial(PhoenixmlDbSession, east.endpoints)
        ours = lag_and_cost(connect, [east.nodes[0].pid], follow, options.seconds)
    with on_postgresql.start(1) as servers:
        follow_postgresql = functools.partial(on_postgresql.distant_standby, servers, ROUND_TRIP_MS)
        return {
            "phoenixmldb": ours,
            "postgresql": lag_and_cost(servers.connect, servers.pids, follow_postgresql, options.seconds),
        }


class Counter(threading.Thread):
    """Increments a document over HTTP, and repeats each request with its idempotency key until it is acknowledged."""

    def __init__(self, port: int, document: str, stop: threading.Event) -> None:
        super().__init__(daemon=True)
        self.port, self.document, self.stop = port, document, stop
        self.count, self.longest_s = 0, 0.0

    def run(self) -> None:
        query = f"let $n := doc('counters/{self.document}')/n return replace value of node $n with $n + 1"
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        while not self.stop.is_set():
            headers = {"Content-Type": "application/xquery", "Idempotency-Key": str(uuid.uuid4())}
            begun = time.monotonic()
            while True:
                with contextlib.suppress(OSError, http.client.HTTPException):
                    connection.request("POST", "/v1/update", query, headers)
                    if (response := connection.getresponse()).read() is not None and response.status == 200:
                        break
                connection.close()
                time.sleep(0.05)
            self.count, self.longest_s = self.count + 1, max(self.longest_s, time.monotonic() - begun)


def switchover(options: argparse.Namespace) -> dict[str, Any]:
    with cluster_of(options.nodes) as east, cluster_of(options.nodes) as west, following(east, west):
        (port,), stop, took_ms = free_ports(1), threading.Event(), []
        configuration = east.directory / "haproxy.cfg"
        configuration.write_text(HAPROXY.format(port, east.nodes[0].address, west.nodes[0].address))
        container = phoenixmldb.Client(east.endpoints).create_container("counters")
        counters = [Counter(port, f"c{number}.xml", stop) for number in range(COUNTERS)]
        proxy = subprocess.Popen(["haproxy", "-db", "-q", "-f", configuration])
        try:
            for counter in counters:
                container.put(counter.document, "<n>0</n>")
                counter.start()
            for primary in (east, west):
                time.sleep(options.seconds / 4)
                took_ms.append(json.loads(primary.cli("standby", "switchover", "-o", "json"))["elapsedMs"])
            time.sleep(options.seconds / 4)
            stop.set()
            for counter in counters:
                counter.join()
                stored = east.cli("query", f"string(doc('counters/{counter.document}'))")
                expect(int(stored), counter.count, "a counter after two switchovers")
        finally:
            proxy.kill()
            proxy.wait()
        pause_ms = round(1000 * max(counter.longest_s for counter in counters))
        return {"switchovers_ms": took_ms, "longest_write_ms": pause_ms, "writes": sum(it.count for it in counters)}


def peak_mib(cluster: Cluster) -> int:
    status = Path(f"/proc/{cluster.nodes[0].pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) >> 10


def timed(cluster: Cluster, *command: str) -> float:
    begun = time.monotonic()
    cluster.cli(*command)
    return round(time.monotonic() - begun, 1)


def copy(options: argparse.Namespace) -> dict[str, Any]:
    def check(cluster: Cluster) -> None:
        expect(int(cluster.cli("query", "count(collection('orders'))")), options.documents, "the count of a copy")

    with cluster_of(1) as east:
        container = phoenixmldb.Client(east.endpoints).create_container("orders")
        for first in range(0, options.documents, LOAD_DOCUMENTS):
            numbers = range(first, min(options.documents, first + LOAD_DOCUMENTS))
            expect(container.put_many({order_name(number): order(number, 1000) for number in numbers}), [], "a load")
        settle([east.nodes[0].pid], 0.1, 120)
        with cluster_of(1) as west, following(east, west) as seconds:
            check(west)
            figures = {"first_copy_s": round(seconds, 1), "primary_mib": peak_mib(east), "standby_mib": peak_mib(west)}
        say(str(figures))
        east.cli("standby", "remove", "--yes")
        folder = str(east.directory / "backup.tar")
        figures["backup_s"] = timed(east, "backup", "--to", folder)
        with cluster_of(1) as restored:
            figures["restore_s"] = timed(restored, "restore", "--from", folder, "--yes")
            check(restored)
        return figures


PARTS = {"lag": lag, "switchover": switchover, "copy": copy}


def main() -> None:
    parser = command_line("standby", __doc__, seconds=20)
    parser.add_argument("--part", choices=PARTS, action="append", help="measure only this; can be repeated")
    parser.add_argument("--nodes", type=whole_number(1, 5), default=3, help="nodes at each site, for the switchover")
    parser.add_argument("--documents", type=whole_number(1, 10**8), default=1_000_000, help="for the first copy")
    print_report(lambda options: {name: PARTS[name](options) for name in options.part or PARTS}, parser.parse_args())


if __name__ == "__main__":
    main()
