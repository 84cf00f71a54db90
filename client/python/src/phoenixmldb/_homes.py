"""Remembers where the data of recent requests was.

A *home* is a hash of the one shard that keeps all documents of a request, as the server reports it. A *kind* is a hash
of what requests with the same home have in common. A collision costs one hop.
"""

import functools
import threading
from collections import OrderedDict
from collections.abc import Callable

from . import _limits as limits

MANUAL_TRANSACTION = 0
"""The kind of all transactions that have no callback."""

_HASH_MAX = 2**64 - 1
_HASH_DIGITS_MAX = len(str(_HASH_MAX))


def query_kind(query: str, container: object, shard_key: object) -> int:
    return hash((query, container, shard_key))


def callback_kind(work: Callable[..., object]) -> int:
    """The closures of one function share its code object."""
    while isinstance(work, functools.partial):
        work = work.func
    return id(getattr(work, "__code__", type(work)))


def transaction_kind(kind: int, shard_key: object) -> int:
    """Leaves the kind unchanged if there is no shard key."""
    return kind if shard_key is None else hash((kind, shard_key))


def _is_hash(text: str) -> bool:
    return len(text) <= _HASH_DIGITS_MAX and text.isascii() and text.isdigit() and int(text) <= _HASH_MAX


class Homes:
    """The home of each kind of request in one cluster, in decimal. The oldest entry is evicted first."""

    def __init__(self) -> None:
        self._homes: OrderedDict[int, str] = OrderedDict()
        self._lock = threading.Lock()
        self.get = self._homes.get

    def learn(self, kind: int, reported: object) -> None:
        """Records the member ``home`` of a successful response. A missing or malformed one removes the entry."""
        if reported == self.get(kind):
            return
        with self._lock:
            if not (isinstance(reported, str) and _is_hash(reported)):
                self._homes.pop(kind, None)
                return
            self._homes[kind] = reported
            if len(self._homes) > limits.HOMES_MAX:
                self._homes.popitem(last=False)
