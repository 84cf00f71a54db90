"""Counters and transfers while nodes are killed and paused, one at a time.

A majority is always up, so every call must succeed. The final state then follows exactly from the acknowledged calls,
and any lost or doubled write shows as a difference. Reads are strong, because by default a read falls back to a stale
result if a second node stalls.
"""

import contextlib
import itertools
import os
import random
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import Cluster, Driver, HAProxy, wait_until

ROUNDS = 6 if os.environ.get("PHOENIXMLDB_LONG") == "1" else 1
ACCOUNTS = [f"account{number}.xml" for number in range(8)]

# During each fault, and again after it, every worker must complete the call in flight and one that starts later.
CALLS_PER_PHASE = 2


class Workload:
    """Each method makes one call and records what the cluster has acknowledged."""

    def __init__(self, driver: Driver, container: str) -> None:
        self.driver = driver
        self.container = container
        self.expected = Counter(dict.fromkeys(["updated.xml", "swapped.xml", *ACCOUNTS], 0))
        driver.call("createContainer", container=container)
        for name in self.expected:
            driver.call("put", container=container, name=name, content="<n>0</n>")

    def increment_by_query(self) -> None:
        counter = f"doc('{self.container}/updated.xml')/n"
        self.driver.call("update", query=f"replace value of node {counter} with xs:integer({counter}) + 1")
        self.expected["updated.xml"] += 1

    def increment_by_conditional_put(self) -> None:
        """This is the only writer, so a version conflict would mean that a retry was taken for a new write."""
        document = self.driver.call("get", container=self.container, name="swapped.xml", strong=True)
        assert document["content"] == f"<n>{self.expected['swapped.xml']}</n>"
        content = f"<n>{self.expected['swapped.xml'] + 1}</n>"
        self.driver.call(
            "put", container=self.container, name="swapped.xml", content=content, ifVersion=document["version"]
        )
        self.expected["swapped.xml"] += 1

    def transfer(self) -> None:
        source, target = random.sample(ACCOUNTS, 2)
        amount = random.randint(1, 1000)
        changes = {source: -amount, target: amount}
        steps = [{"op": "add", "container": self.container, "name": name, "amount": changes[name]} for name in changes]
        self.driver.call("transaction", steps=steps)
        self.expected.update(changes)

    def check_total(self) -> None:
        accounts = ", ".join(f"doc('{self.container}/{name}')" for name in ACCOUNTS)
        assert self.driver.call("query", query=f"sum(({accounts}) ! xs:integer(n))", strong=True)["items"] == ["0"]

    def actual(self) -> dict[str, int]:
        documents = {
            name: self.driver.call("get", container=self.container, name=name, strong=True) for name in self.expected
        }
        return {name: int(got["content"].removeprefix("<n>").removesuffix("</n>")) for name, got in documents.items()}


@contextlib.contextmanager
def running(calls: list[Callable[[], None]]) -> Iterator[Callable[[], None]]:
    """Repeats each call in its own thread, and yields a function that waits until all have made progress."""
    stopping = threading.Event()
    completed = [0] * len(calls)

    def repeat(worker: int) -> None:
        while not stopping.is_set():
            calls[worker]()
            completed[worker] += 1

    def wait_for_progress() -> None:
        goals = [count + CALLS_PER_PHASE for count in completed]

        def has_progressed() -> bool:
            for worker in workers:
                if worker.done():
                    worker.result()
            return all(count >= goal for count, goal in zip(completed, goals, strict=True))

        wait_until(has_progressed, "every worker to make progress")

    with ThreadPoolExecutor(len(calls)) as pool:
        workers = [pool.submit(repeat, worker) for worker in range(len(calls))]
        try:
            yield wait_for_progress
        finally:
            stopping.set()
    for worker in workers:
        worker.result()
    print(f"{sum(completed)} calls")


@pytest.mark.parametrize("route", ["direct", "haproxy"])
def test_no_write_is_lost_or_doubled_and_no_call_fails(
    drivers: dict[str, Driver], disrupted_cluster: Cluster, container_name: str, route: str
) -> None:
    cluster = disrupted_cluster
    with contextlib.ExitStack() as stack:
        if route == "haproxy":
            target = {"url": stack.enter_context(HAProxy(cluster)).url}
        else:
            target = {"connection": cluster.connection_string}
        workloads = []
        calls = []
        for name, driver in drivers.items():
            driver.call("connect", **target)
            work = Workload(driver, f"{container_name}-{name}")
            workloads.append(work)
            calls += [work.increment_by_query, work.increment_by_conditional_put, work.transfer, work.check_total]

        victims = itertools.cycle(random.sample(cluster.nodes, len(cluster.nodes)))
        with running(calls) as wait_for_progress:
            wait_for_progress()
            for _ in range(ROUNDS):
                killed, paused = next(victims), next(victims)
                for fault, repair in ((killed.kill, killed.start), (paused.pause, paused.resume)):
                    fault()
                    wait_for_progress()
                    repair()
                    cluster.wait_healthy()
                    wait_for_progress()

        for work in workloads:
            assert work.actual() == dict(work.expected)
