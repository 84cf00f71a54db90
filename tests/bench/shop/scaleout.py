"""Measures what a request costs as a cluster grows while its data stays the same, and prints JSON."""

import argparse
import contextlib
import functools
import http.client
import itertools
import random
import re
import time
from collections.abc import Callable
from typing import Any

import phoenixmldb
from harness import Cluster
from measuring import (
    BenchmarkError,
    command_line,
    cpu_s,
    expect,
    print_report,
    say,
    settle,
    whole_number,
    whole_numbers,
)
from on_phoenixmldb import FOUNDERS, ID_INDEX, PhoenixmlDbSession, cluster_of, lookup
from orders import ORDERS_PER_CUSTOMER, Document, order, order_name
from shopper import Shop, Shopper

SHARDS_PER_NODE = 4
LOAD_BATCH = 1_000

# With the default, the heartbeats of many nodes on one machine would hide the cost of the requests.
HEARTBEAT_MS = 250

# The more nodes share the cores, the longer a load delays their heartbeats. But a long timeout also delays the start.
ELECTION_TIMEOUT_MS_PER_NODE = 200
ELECTION_TIMEOUT_MIN_MS = 1_500

# Of one core, for each node.
IDLE_SHARE = 0.04

# The idle cost is subtracted from every other figure, so it is measured for longer.
IDLE_LENGTHS = 2

COUNTERS = {
    "shard_requests": "phoenixmldb_shard_requests_total",
    "raft_messages": "phoenixmldb_raft_messages_sent_total",
    "timestamp_requests": "phoenixmldb_clock_grants_total",
    "elections": "phoenixmldb_raft_elections_total",
}

Figures = dict[str, float]


def counters(cluster: Cluster) -> Figures:
    text = ""
    for node in cluster.nodes:
        with contextlib.closing(http.client.HTTPConnection(node.address, timeout=30)) as connection:
            connection.request("GET", "/metrics")
            text += connection.getresponse().read().decode()
    totals = {}
    for name, metric in COUNTERS.items():
        if not (values := re.findall(rf"^{metric}(?:\{{.*\}})? (\S+)$", text, re.MULTILINE)):
            raise BenchmarkError(f"no node reports the metric {metric}")
        totals[name] = sum(map(float, values))
    return totals


def usage(cluster: Cluster, request: Callable[[], None], seconds: float, idle: Figures | None = None) -> Figures:
    """Repeats a request. Returns what all nodes use per second or, given that for `idle`, in addition per request."""
    # Scraping costs CPU time, so the counters have a longer window around that of the clocks.
    scraped, before = time.monotonic(), counters(cluster)
    begun, cpu_before = time.monotonic(), sum(cpu_s(node.pid) for node in cluster.nodes)
    requests = 0
    while time.monotonic() < begun + seconds:
        request()
        requests += 1
    cpu_ms = (sum(cpu_s(node.pid) for node in cluster.nodes) - cpu_before) * 1e3
    ended = time.monotonic()
    used = {name: (value - before[name], ended - scraped) for name, value in counters(cluster).items()}
    if elections := used.pop("elections")[0]:
        say(f"warning: {elections:.0f} elections have disturbed the next figure")
    used["cpu_ms"] = (cpu_ms, ended - begun)
    if idle is None:
        figures = {name: amount / length for name, (amount, length) in used.items()}
    else:
        figures = {name: max(0, amount - idle[name] * length) / requests for name, (amount, length) in used.items()}
        figures["requests"] = requests
    return figures | {"elections": elections}


def load(client: phoenixmldb.Client, orders: list[Document]) -> None:
    """Stores the same orders in three containers, which differ in how a lookup finds its shard."""
    documents = [(order_name(number), each) for number, each in enumerate(orders)]
    for name, index, shard_key in (
        ("orders", ID_INDEX, None),
        ("indexed", f"{ID_INDEX} global", None),
        ("keyed", ID_INDEX, "/map/id"),
    ):
        begun = time.monotonic()
        container = client.create_container(name, shard_key_path=shard_key)
        # With many shards, building a global index after the load takes far longer.
        expect(container.create_index("id", index, wait=True).state, "complete", "an index build")
        indexed = time.monotonic()
        # One batch at a time, because each can be a transaction on all shards.
        for first in range(0, len(documents), LOAD_BATCH):
            expect(container.put_many(documents[first : first + LOAD_BATCH]), [], "a load")
        say(f"{name}: indexed in {indexed - begun:.0f} s, and loaded in {time.monotonic() - indexed:.0f} s")


def measure_size(shop: Shop, nodes: int, seconds: float) -> dict[str, Any]:
    shards = nodes * SHARDS_PER_NODE
    timeout_ms = max(ELECTION_TIMEOUT_MIN_MS, nodes * ELECTION_TIMEOUT_MS_PER_NODE)
    timing = [
        "--heartbeat-interval",
        f"{HEARTBEAT_MS}ms",
        "--election-timeout",
        f"{timeout_ms}-{timeout_ms * 3 // 2}ms",
    ]
    with (
        cluster_of(nodes, ["--shards", str(shards), *timing]) as cluster,
        phoenixmldb.Client(cluster.endpoints) as client,
        contextlib.closing(PhoenixmlDbSession(cluster.endpoints)) as session,
    ):
        say(f"{nodes:>2} nodes, loading")
        load(client, shop.orders)
        settle([node.pid for node in cluster.nodes], IDLE_SHARE * (nodes + 2))
        wanted = itertools.cycle(random.Random(0).sample(shop.orders, len(shop.orders)))

        def look_up(container: str) -> None:
            each = next(wanted)
            expect(lookup(client, container, each["id"]), [each], f"a lookup in {container}")

        shopper = Shopper(shop, session, place=0, clients=1)
        requests: dict[str, Callable[[], None]] = {
            "get": shopper.get,
            "lookup by shard key": functools.partial(look_up, "keyed"),
            "lookup with a global index": functools.partial(look_up, "indexed"),
            "lookup with a local index": functools.partial(look_up, "orders"),
            # Last, because writes leave background work behind.
            "put": shopper.put,
        }
        idle = usage(cluster, functools.partial(time.sleep, seconds * IDLE_LENGTHS), seconds)
        say(f"{nodes:>2} nodes, idle: {idle['cpu_ms'] / 10:.1f}% of a core")
        lines = []
        for name, request in requests.items():
            # Each node must first connect to the others and compile the query.
            for _ in range(2 * shards):
                request()
            cost = usage(cluster, request, seconds, idle)
            say(
                f"{nodes:>2} nodes, {name}: {cost['cpu_ms']:.2f} ms of CPU, {cost['shard_requests']:.1f} shard requests"
            )
            lines.append({"request": name, **cost})
        shopper.read_back()
    return {"nodes": nodes, "shards": shards, "idle_per_second": idle, "requests": lines}


def measure(options: argparse.Namespace) -> dict[str, Any]:
    customers = options.orders // ORDERS_PER_CUSTOMER
    shop = Shop([order(number, customers) for number in range(options.orders)], customers)
    return {
        "orders": options.orders,
        "seconds": options.seconds,
        "shards_per_node": SHARDS_PER_NODE,
        "heartbeat_ms": HEARTBEAT_MS,
        "sizes": [measure_size(shop, nodes, options.seconds) for nodes in options.nodes],
    }


def main() -> None:
    parser = command_line("scaleout", __doc__, seconds=2)
    parser.add_argument("--orders", type=whole_number(100, 1_000_000), default=5_000, help="orders in each container")
    parser.add_argument("--nodes", type=whole_numbers(FOUNDERS, 48), default="3,6,12,24", help="sizes of the cluster")
    print_report(measure, parser.parse_args())


if __name__ == "__main__":
    main()
