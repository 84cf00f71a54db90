"""The role of a cluster that has a standby, or is one."""

from collections.abc import Mapping
from typing import Any, NamedTuple


class Site(NamedTuple):
    """The defaults describe a cluster that has never had a standby. Its lineage is its incarnation."""

    lineage: str
    """Equal for a primary and its standby."""
    is_standby: bool = False
    takeovers: int = 0
    promoted_ms: int = 0

    @classmethod
    def parse(cls, topology: Mapping[str, Any]) -> "Site":
        if not (site := topology.get("site")):
            return cls(topology["incarnation"])
        return cls(site["lineage"], site["standby"], site["takeovers"], site["promotedMs"])

    def is_primary_for(self, own: "Site") -> bool:
        """Whether a client of the cluster `own` must turn to this one."""
        is_later = self.takeovers > own.takeovers or (own.is_standby and self.takeovers == own.takeovers)
        return self.lineage == own.lineage and not self.is_standby and is_later
