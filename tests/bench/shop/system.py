"""What the everyday benchmark needs from a database."""

import contextlib
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from harness import wait_until
from measuring import BenchmarkError
from orders import Document

START_TIMEOUT_S = 60


class Session(Protocol):
    """The connections of one client. `container` is "orders" or "customers"."""

    def load(self, container: str, documents: Mapping[str, Document]) -> None: ...

    def create_indexes(self) -> None:
        """Indexes the orders by ID, and by customer and time."""

    def get(self, name: str) -> Document: ...

    def lookup(self, order_id: str) -> list[Document]: ...

    def page(self, customer_id: str) -> list[Document]:
        """The newest orders of a customer."""

    def put(self, name: str, order: Document) -> None: ...

    def patch(self, name: str, revision: int) -> None: ...

    def place(self, customer_name: str, name: str, order: Document) -> Document:
        """In one transaction, reads a customer, counts an order for it and stores the order. Returns what it read."""

    def get_many(self, container: str, names: list[str]) -> list[Document]:
        """The names are sorted, and the result has their order."""

    def close(self) -> None: ...


@dataclass(frozen=True)
class Servers:
    pids: list[int]
    connect: Callable[[], Session]
    port: int = 0


@contextlib.contextmanager
def peer_process(
    command: Sequence[str], log: Path, is_ready: Callable[[], bool], stop_signal: int, **options: Any
) -> Iterator[int]:
    """Runs a server until the block ends, and yields its process ID."""
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, **options)
    try:
        with contextlib.suppress(TimeoutError):
            wait_until(lambda: process.poll() is not None or is_ready(), command[0], START_TIMEOUT_S)
        if process.poll() is not None or not is_ready():
            raise BenchmarkError(f"{command[0]} has not started:\n{log.read_text()[-2000:]}")
        yield process.pid
    finally:
        process.send_signal(stop_signal)
        process.wait()
