"""Which node leads which shard. An outdated entry costs one hop, because any node forwards a request."""

import bisect
import dataclasses
import functools
from collections.abc import Mapping
from typing import Any, Self

from ._hash import compact_hash, document_hash


@dataclasses.dataclass(frozen=True, order=True)
class _Shard:
    hash_first: int
    hash_last: int
    leader: str


@dataclasses.dataclass(frozen=True)
class Leaders:
    """Addresses have the form ``host:port``."""

    shards: tuple[_Shard, ...] = ()
    original_names: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The names by which the documents of renamed and co-located containers are hashed."""
    compact_containers: frozenset[str] = frozenset()
    has_one_shard: bool = False
    """Describes the topology, whereas `shards` lacks those without a known leader."""

    @classmethod
    def parse(cls, topology: Mapping[str, Any]) -> Self:
        """A malformed topology has no leaders."""
        try:
            addresses = {node["name"]: node["clientAddress"].lower() for node in topology["nodes"]}
            shards = []
            for shard in topology["shards"]:
                # A node may not know the leaders yet. The first replica is the preferred one.
                leader = shard.get("leader") or next(iter(shard["replicas"]), "")
                if leader in addresses:
                    shards.append(_Shard(int(shard["hashFirst"]), int(shard["hashLast"]), addresses[leader]))
            original_names = dict(topology["originalNames"])
            compact_containers = frozenset(topology["compactContainers"])
        except (AttributeError, KeyError, OverflowError, TypeError, ValueError):
            return cls()
        return cls(tuple(sorted(shards)), original_names, compact_containers, len(topology["shards"]) == 1)

    @functools.cached_property
    def _first_hashes(self) -> list[int]:
        return [shard.hash_first for shard in self.shards]

    def of(self, target: tuple[str, str] | int) -> str | None:
        """Returns the address of the leader of a hash, or of a container's document, if it is known."""
        if isinstance(target, int):
            hashed = target
        else:
            container, name = target
            hash_of = compact_hash if container in self.compact_containers else document_hash
            hashed = hash_of(self.original_names.get(container, container), name)
        index = bisect.bisect_right(self._first_hashes, hashed) - 1
        return self.shards[index].leader if index >= 0 and hashed <= self.shards[index].hash_last else None

    def without(self, address: str) -> Self:
        return dataclasses.replace(self, shards=tuple(shard for shard in self.shards if shard.leader != address))
