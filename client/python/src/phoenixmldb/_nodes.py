"""Chooses the node for the next attempt. Times are monotonic seconds, supplied by the caller."""

import math
import random
import threading
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from . import _limits as limits
from ._options import Address


@dataclass
class _Health:
    is_confirmed: bool
    """The node was configured or has answered. A discovered address may not be reachable from here."""
    failures: int = 0
    failed_at: float = -math.inf

    def is_resting(self, now: float) -> bool:
        doublings = 0 if self.is_confirmed else min(max(self.failures - 1, 0), limits.REST_DOUBLINGS_MAX)
        return now - self.failed_at < limits.REST_S * (1 << doublings)


class Nodes:
    def __init__(self, configured: Iterable[Address]) -> None:
        self._nodes = {address: _Health(is_confirmed=True) for address in configured}
        # Short-lived processes would otherwise all call the first node.
        self._turn = random.SystemRandom().randrange(len(self._nodes))
        self._is_outdated = True
        self._lock = threading.Lock()

    def addresses(self) -> list[Address]:
        with self._lock:
            return list(self._nodes)

    def add(self, address: Address) -> None:
        with self._lock:
            self._nodes.setdefault(address, _Health(is_confirmed=False))

    def pick(self, preferred: Address | None, tried: Collection[Address], now: float) -> Address:
        """Returns the preferred node if it is healthy, or else the next healthy one, untried ones first."""
        with self._lock:
            healthy = [address for address, health in self._nodes.items() if not health.is_resting(now)]
            if preferred is not None and preferred in healthy:
                return preferred
            candidates = [address for address in healthy if address not in tried] or healthy
            if not candidates:
                # The one that failed longest ago, so that the client finds a cluster that has come back.
                confirmed = [address for address, health in self._nodes.items() if health.is_confirmed]
                return min(confirmed, key=lambda address: self._nodes[address].failed_at)
            self._turn += 1
            return candidates[self._turn % len(candidates)]

    def answered(self, address: Address) -> None:
        with self._lock:
            self._nodes[address] = _Health(is_confirmed=True)

    def failed(self, address: Address, now: float) -> None:
        with self._lock:
            self._nodes[address].failures += 1
            self._nodes[address].failed_at = now
            self._is_outdated = True

    def claim_discovery(self) -> bool:
        """Returns True to one caller at the start, and again after each failure."""
        with self._lock:
            was_outdated = self._is_outdated
            self._is_outdated = False
            return was_outdated
