"""The description of a container's paths."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, TypeAlias

DescriptionView: TypeAlias = Literal["paths", "names", "auto"]


@dataclass(frozen=True)
class HistogramBucket:
    """The number of values from ``start`` up to, but not including, ``end``."""

    start: float
    end: float
    count: int


@dataclass(frozen=True)
class ValueRange:
    """The range of the numbers, dates or strings on a path, whichever are most frequent."""

    type: Literal["number", "date", "string"]
    min: str
    max: str
    histogram: tuple[HistogramBucket, ...]
    """Of the numbers, or of the years of the dates."""


@dataclass(frozen=True)
class PathDescription:
    """The nodes on one path. The step ``*`` or ``@*`` stands for siblings with too many different names."""

    path: str
    name: str
    namespace: str
    attribute: bool
    depth: int
    count: int
    documents: int
    min_per_parent: int
    max_per_parent: int
    types: Mapping[str, int]
    """The number of nodes of each type, such as ``integer`` or ``empty``."""
    long_values: int
    """Values longer than 128 bytes, which the next three fields leave out."""
    distinct_values: int
    values: Mapping[str, int]
    """The most frequent values with their counts, in descending order."""
    range: ValueRange | None
    distinct_names: int
    names: Mapping[str, int]
    """For a wildcard: its most frequent local names."""
    truncated: bool
    """Paths below this one are omitted."""
    estimated: frozenset[str]
    """The names of the fields that are estimates. All others are exact."""
    parents: Mapping[str, int] = field(default_factory=dict)
    """In the view ``names``: the number of these nodes below each name. ``/`` is the document node."""
    children: Mapping[str, int] = field(default_factory=dict)
    """In the view ``names``: the number of child elements of each name."""


@dataclass(frozen=True)
class ContainerDescription:
    """The paths of the XML and JSON documents in one snapshot."""

    documents: int
    timestamp: int
    namespaces: Mapping[str, str]
    """The namespace of each prefix in the paths."""
    paths: Mapping[str, PathDescription]
    """By path. Each is followed by its attributes and then by its child elements."""
    view: Literal["paths", "names"] = "paths"
    """In the view ``names``, each path has the form ``//name`` or ``//name/@attribute``."""
    path_count: int = 0
    """The number of entries in the view ``paths``."""


_FIELDS = {"distinctValues": "distinct_values", "distinctNames": "distinct_names"}


def _counts(entries: Iterable[Mapping[str, Any]]) -> dict[str, int]:
    return {entry["value"]: entry["count"] for entry in entries}


def _parse_range(members: Mapping[str, Any]) -> ValueRange:
    histogram = tuple(HistogramBucket(bucket["from"], bucket["to"], bucket["count"]) for bucket in members["histogram"])
    return ValueRange(members["type"], members["min"], members["max"], histogram)


def _parse_path(members: Mapping[str, Any]) -> PathDescription:
    return PathDescription(
        path=members["path"],
        name=members["name"],
        namespace=members["namespace"],
        attribute=members["attribute"],
        depth=members["depth"],
        count=members["count"],
        documents=members["documents"],
        min_per_parent=members["minPerParent"],
        max_per_parent=members["maxPerParent"],
        types=members["types"],
        long_values=members["longValues"],
        distinct_values=members["distinctValues"],
        values=_counts(members["values"]),
        range=_parse_range(members["range"]) if "range" in members else None,
        distinct_names=members["distinctNames"],
        names=_counts(members["names"]),
        truncated=members["truncated"],
        estimated=frozenset(_FIELDS.get(name, name) for name in members["estimated"]),
        parents=_counts(members.get("parents", ())),
        children=_counts(members.get("children", ())),
    )


def parse_description(members: Mapping[str, Any]) -> ContainerDescription:
    paths = {path["path"]: _parse_path(path) for path in members["paths"]}
    return ContainerDescription(
        documents=members["documents"],
        timestamp=int(members["readTimestamp"]),
        namespaces=members["namespaces"],
        paths=paths,
        view=members.get("view", "paths"),
        path_count=members.get("pathCount", len(paths)),
    )
