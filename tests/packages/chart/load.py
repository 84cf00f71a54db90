"""An application that writes, reads, updates and queries while a test changes the cluster."""

import itertools
import threading
import time
from collections.abc import Callable
from typing import Self

import phoenixmldb

WRITERS = 2
# Leaves processor time for the nodes, which share the machine.
PAUSE_S = 0.05


class Load:
    """On exit, asserts that no call has failed, and that the cluster holds exactly the acknowledged writes."""

    def __init__(self, db: phoenixmldb.Client, name: str) -> None:
        self._db, self._name = db, name
        self._documents = db.create_container(name)
        self._stopping = threading.Event()
        self._threads = [threading.Thread(target=self._work, args=(number,)) for number in range(WRITERS)]
        self._rounds = [0] * WRITERS
        self._latencies_s: list[float] = []
        self._failures: list[str] = []

    def __enter__(self) -> Self:
        self._started_at = time.monotonic()
        for number, thread in enumerate(self._threads):
            self._documents.put(f"count{number}.xml", "<count>0</count>")
            thread.start()
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join()
        print(
            f"{self._name}: {len(self._latencies_s)} calls in {time.monotonic() - self._started_at:.0f} s, "
            f"{len(self._failures)} failed, slowest {max(self._latencies_s, default=0):.1f} s"
        )
        if error is None:
            assert not self._failures, "\n".join(self._failures)
            assert all(self._rounds), "a writer completed nothing"
            for number, rounds in enumerate(self._rounds):
                assert self._documents.get(f"count{number}.xml").xml().text == str(rounds)
                assert self._count(number) == rounds

    def _count(self, writer: int) -> int:
        (count,) = self._db.query(f"count(collection('{self._name}')/order[@writer = {writer}])")
        return count

    def _work(self, writer: int) -> None:
        for number in itertools.count(1):
            if self._stopping.wait(PAUSE_S):
                return
            self._round(writer, number)
            self._rounds[writer] = number

    def _round(self, writer: int, number: int) -> None:
        name = f"order{writer}-{number}.xml"
        counter = f"doc('{self._name}/count{writer}.xml')/count"
        self._call(lambda: self._documents.put(name, f'<order writer="{writer}">{number}</order>'))
        self._call(lambda: self._documents.get(name).xml().text, str(number))
        # Not idempotent, so a retry that is applied twice shows in the final count.
        self._call(lambda: self._db.update(f"replace value of node {counter} with xs:integer({counter}) + 1"))
        self._call(lambda: self._count(writer), number)

    def _call(self, call: Callable[[], object], expected: object = None) -> None:
        started_at = time.monotonic()
        try:
            result = call()
            if expected is not None and result != expected:
                self._failures.append(f"expected {expected!r}, got {result!r}")
        except Exception as error:
            self._failures.append(f"after {started_at - self._started_at:.1f} s: {error!r}")
        self._latencies_s.append(time.monotonic() - started_at)
