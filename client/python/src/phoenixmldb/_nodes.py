"""Chooses the node for the next attempt. Times are monotonic seconds, supplied by the caller."""

import math
import random
import threading
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import NamedTuple

from . import _limits as limits
from ._homes import Homes
from ._leaders import Leaders
from ._options import Address
from ._site import Site


@dataclass
class _Health:
    name: str
    """The address in the form that the leaders use."""
    is_confirmed: bool
    """The node was configured or has answered. A discovered address may not be reachable from here."""
    is_trusted: bool
    """The address is taken to belong to the client's cluster. Any other must be verified before it gets a request."""
    is_other_site: bool = False
    """The seed leads to the standby of the client's cluster, or to a former primary."""
    failures: int = 0
    failed_at: float = -math.inf

    def is_resting(self, now: float) -> bool:
        if self.failed_at == -math.inf:
            return False
        doublings = 0 if self.is_confirmed else min(max(self.failures - 1, 0), limits.REST_DOUBLINGS_MAX)
        if self.is_other_site:
            doublings = limits.REST_DOUBLINGS_MAX
        return now - self.failed_at < limits.REST_S * (1 << doublings)


class Choice(NamedTuple):
    node: Address
    is_trusted: bool
    incarnation: str
    """Identifies the client's cluster at the time of the choice; empty until it is known."""


class Nodes:
    def __init__(self, seeds: Iterable[Address], discovers: bool) -> None:
        self._seeds = tuple(seeds)
        # Among several seeds, only the lineage in the topology identifies those of a standby.
        self._needs_topology = discovers or len(self._seeds) > 1
        self._sites: dict[str, Site] = {}
        """By incarnation."""
        self.search_at = -math.inf
        """The earliest time for the next search for the primary."""
        # Short-lived processes would otherwise all call the first node.
        self._turn = random.SystemRandom().randrange(len(self._seeds))
        self._lock = threading.Lock()
        self._start_over("")

    def _start_over(self, incarnation: str) -> None:
        self.incarnation = incarnation
        self._nodes = {address: _Health(str(address), is_confirmed=True, is_trusted=True) for address in self._seeds}
        self._is_outdated = True
        self._discover_at = -math.inf
        self._discovery_delay_s = limits.RETRY_DELAY_S
        self.homes = Homes()
        self._leaders = Leaders()
        self._leaders_learned_at = -math.inf
        self._routed_requests = 0

    def addresses(self) -> list[Address]:
        with self._lock:
            return list(self._nodes)

    def add(self, address: Address) -> None:
        with self._lock:
            self._nodes.setdefault(address, _Health(str(address), is_confirmed=False, is_trusted=False))

    def pick(self, preferred: Address | None, tried: Collection[str], avoided: Collection[str], now: float) -> Choice:
        """Chooses the preferred node if it is healthy, or else the next healthy one: untried first, avoided last."""
        with self._lock:
            if preferred in self._nodes and not self._nodes[preferred].is_resting(now):
                node = preferred
            elif healthy := [address for address, health in self._nodes.items() if not health.is_resting(now)]:
                untried = [address for address in healthy if str(address) not in tried] if tried else healthy
                candidates = untried or [address for address in healthy if str(address) not in avoided] or healthy
                self._turn += 1
                node = candidates[self._turn % len(candidates)]
            else:
                # The one that failed longest ago, so that the client finds a cluster that has come back.
                confirmed = [address for address, health in self._nodes.items() if health.is_confirmed]
                node = min(confirmed, key=lambda address: self._nodes[address].failed_at)
            return Choice(node, self._nodes[node].is_trusted, self.incarnation)

    def has_untried(self, tried: Collection[str], now: float) -> bool:
        with self._lock:
            return any(str(node) not in tried and not health.is_resting(now) for node, health in self._nodes.items())

    def route(self, target: tuple[str, str] | int | None, now: float) -> Address | None:
        """Returns the leader of a document or hash, if it is in the pool and has not failed since it last answered.

        A request without a target has a leader only if there is just one shard.
        """
        if target is None and not self._leaders.has_one_shard:
            return None
        with self._lock:
            if len(self._nodes) == 1:
                return None
            self._routed_requests += 1
            if self._routed_requests >= limits.LEADER_REFRESH_REQUESTS:
                self._is_outdated |= now - self._leaders_learned_at >= limits.LEADER_REFRESH_S
            leader = self._leaders.of(0 if target is None else target)
            for address, health in self._nodes.items():
                if health.name == leader and health.is_confirmed and health.is_trusted and not health.failures:
                    return address
            return None

    def forget_leader(self, address: Address) -> None:
        with self._lock:
            self._leaders = self._leaders.without(str(address))

    def identified(self, address: Address, incarnation: str, now: float) -> bool:
        """Records the cluster that a node has named as its own, and returns whether that is now the client's.

        The first one named becomes the client's. Another one replaces it only when all seeds have left it, and
        not if it is the standby.
        """
        with self._lock:
            if (health := self._nodes.get(address)) is None:
                return incarnation == self.incarnation
            self.incarnation = self.incarnation or incarnation
            health.is_trusted = incarnation == self.incarnation
            if health.is_trusted:
                health.is_other_site = False
                return True
            if address not in self._seeds:
                del self._nodes[address]
                return False
            health.failed_at = now
            if self._is_other_site(incarnation) or any(self._nodes[seed].is_trusted for seed in self._seeds):
                return False
            self._start_over(incarnation)
            return True

    def site(self, incarnation: str) -> Site:
        return self._sites.get(incarnation) or Site(incarnation)

    def _is_other_site(self, incarnation: str) -> bool:
        """A single seed defines the cluster, whatever its role."""
        is_related = self.site(incarnation).lineage == self.site(self.incarnation).lineage
        return is_related and incarnation != self.incarnation and len(self._seeds) > 1

    def learn_site(self, address: Address, incarnation: str, site: Site, now: float) -> None:
        """Records the role that a node has reported, and turns to its cluster if it is a seed of the new primary."""
        with self._lock:
            self._sites[incarnation] = site
            if address not in self._seeds or not self._is_other_site(incarnation):
                return
            if not site.is_primary_for(self.site(self.incarnation)):
                self._nodes[address].is_other_site = True
                return
            self._start_over(incarnation)
            # The other seeds may lead to a site that is lost.
            for seed, health in self._nodes.items():
                if seed != address:
                    health.is_trusted, health.failed_at = False, now

    def answered(self, address: Address) -> None:
        with self._lock:
            if (health := self._nodes.get(address)) is not None:
                health.is_confirmed = True
                health.failures = 0
                health.failed_at = -math.inf

    def failed(self, address: Address, now: float) -> None:
        with self._lock:
            if (health := self._nodes.get(address)) is not None:
                health.failures += 1
                health.failed_at = now
                # Another server may take over the address of a node that has stopped.
                health.is_trusted &= address in self._seeds
                self._is_outdated = True
                if health.is_trusted:
                    # The standby may have been promoted.
                    for other in self._nodes.values():
                        other.is_other_site = False

    def claim_discovery(self, now: float) -> bool:
        """Returns True at the start, after a node has failed and when the leaders are old, until `discovered`."""
        # Every call asks, so the usual answer takes no lock.
        if not self._is_outdated:
            return False
        with self._lock:
            if not (self._needs_topology and self._is_outdated) or now < self._discover_at:
                return False
            self._discover_at = now + self._discovery_delay_s
            self._discovery_delay_s = min(self._discovery_delay_s * 2, limits.DISCOVERY_DELAY_MAX_S)
            return True

    def discovered(self, leaders: Leaders, now: float) -> None:
        with self._lock:
            self._leaders = leaders
            self._leaders_learned_at = now
            self._routed_requests = 0
            self._is_outdated = False
            self._discover_at = -math.inf
            self._discovery_delay_s = limits.RETRY_DELAY_S
