"""Measures the everyday requests of a shop over HTTP, beside PostgreSQL and MongoDB, and prints JSON."""

import argparse
import contextlib
import gc
import json
import statistics
from collections.abc import Callable, Iterator
from typing import Any

import on_mongodb
import on_phoenixmldb
import on_postgresql
from clients import start_clients
from measuring import command_line, print_report, say, settle, whole_number
from orders import ORDERS_PER_CUSTOMER, PAGE_ORDERS, customer, customer_name, order, order_name
from shopper import REQUESTS, Shop
from system import Servers

SYSTEMS: dict[str, Callable[[int], contextlib.AbstractContextManager[Servers]]] = {
    "phoenixmldb": on_phoenixmldb.start,
    "postgresql": on_postgresql.start,
    "mongodb": on_mongodb.start,
}

# Of one core. Three idle nodes use about a third of it.
IDLE_SHARE = 0.2


def load(shop: Shop, servers: Servers) -> None:
    with contextlib.closing(servers.connect()) as session:
        session.load("orders", {order_name(number): each for number, each in enumerate(shop.orders)})
        session.load("customers", {customer_name(number): customer(number) for number in range(shop.customers)})
        session.create_indexes()
    settle(servers.pids, IDLE_SHARE)


def measure_system(shop: Shop, system: str, nodes: int, options: argparse.Namespace) -> Iterator[dict[str, Any]]:
    with SYSTEMS[system](nodes) as servers:
        load(shop, servers)
        with start_clients(shop, servers, options.clients) as clients:
            for request in REQUESTS:
                for count in (1, options.clients):
                    sample = clients.measure(request, count, options.seconds)
                    say(
                        f"{system:>11} on {nodes}, {request:>11}, {count:>2} clients: {sample['per_second']:6.0f}/s, "
                        f"p50 {sample['p50_ms']:.2f} ms, CPU {sample['server_cpu_ms']:.2f} ms on the servers "
                        f"and {sample['client_cpu_ms']:.2f} ms on the client"
                    )
                    yield {"system": system, "nodes": nodes, "request": request, "clients": count, **sample}
            clients.read_back()


def measure(options: argparse.Namespace) -> dict[str, Any]:
    # A missing peer should not show only after the other systems have been measured.
    if "postgresql" in options.systems:
        on_postgresql.programs()
    if "mongodb" in options.systems:
        on_mongodb.program()
    customers = options.orders // ORDERS_PER_CUSTOMER
    shop = Shop([order(number, customers) for number in range(options.orders)], customers)
    # Otherwise, each client would pause to search these documents for garbage, and copy their pages.
    gc.freeze()
    return {
        "orders": options.orders,
        "order_bytes": round(statistics.mean(len(json.dumps(each, separators=(",", ":"))) for each in shop.orders)),
        "page_orders": PAGE_ORDERS,
        "clients": options.clients,
        "seconds": options.seconds,
        "results": [
            line
            for nodes in options.nodes
            for system in options.systems
            for line in measure_system(shop, system, nodes, options)
        ],
    }


def some_of(*choices: str) -> Callable[[str], list[str]]:
    def parse(text: str) -> list[str]:
        for word in text.split(","):
            if word not in choices:
                raise argparse.ArgumentTypeError(f"'{word}' is not one of {', '.join(choices)}")
        return list(dict.fromkeys(text.split(",")))

    return parse


def main() -> None:
    parser = command_line("everyday", __doc__, seconds=1)
    parser.add_argument("--orders", type=whole_number(100, 1_000_000), default=20_000, help="orders that are loaded")
    # PostgreSQL accepts 100 connections by default.
    parser.add_argument("--clients", type=whole_number(2, 64), default=16, help="measure with so many, and with one")
    parser.add_argument("--nodes", type=some_of("1", "3"), default="1,3", help="servers of each system")
    parser.add_argument("--systems", type=some_of(*SYSTEMS), default=",".join(SYSTEMS), help="systems to measure")
    options = parser.parse_args()
    options.nodes = list(map(int, options.nodes))
    if options.orders < (least := options.clients * ORDERS_PER_CUSTOMER):
        parser.error(f"{options.clients} clients need --orders {least} or more, so that each has its own customer")
    print_report(measure, options)


if __name__ == "__main__":
    main()
