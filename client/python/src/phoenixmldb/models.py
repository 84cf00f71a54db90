"""What the client returns. Versions and timestamps are integers that can be passed as ``if_version`` or ``at``."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Literal, TypeAlias

from . import _charsets, _values, _xml
from .errors import PhoenixmlError

Consistency: TypeAlias = Literal["strong", "stale"]
Isolation: TypeAlias = Literal["snapshot", "serializable"]


@dataclass(frozen=True)
class DocumentInfo:
    """A version of a document, without its content. Within the transaction that wrote it, the version is 0."""

    container: str
    name: str
    version: int
    size: int
    created: datetime
    modified: datetime
    media_type: str | None = field(default=None, kw_only=True)
    """The media type of a binary document; None for XML and JSON."""


@dataclass(frozen=True)
class Document(DocumentInfo):
    """A document with its content, which is in UTF-8 unless the document is binary."""

    format: Literal["xml", "json", "binary"]
    metadata: dict[str, str]
    stale_ms: int | None
    """The age of the data if the read was stale, for example on the minority side of a partition."""
    content: bytes = field(repr=False)

    @property
    def text(self) -> str:
        """The content, decoded by the charset of its media type, or else as UTF-8."""
        return _charsets.decode(self.content, self.media_type)

    def xml(self) -> Any:
        """Parses the document and returns its root: an lxml element if lxml is installed, else an ElementTree one."""
        self._require_parsed()
        if self.format != "xml":
            raise ValueError(f"{self.container}/{self.name} is a JSON document; use json()")
        return _xml.parse(self.content)

    def json(self, *, parse_float: Callable[[str], Any] = float) -> Any:
        """Parses the document. Pass ``parse_float=Decimal`` to keep all digits."""
        self._require_parsed()
        if self.format != "json":
            raise ValueError(f"{self.container}/{self.name} is an XML document; use xml()")
        return json.loads(self.content, parse_float=parse_float)

    def _require_parsed(self) -> None:
        if self.format == "binary":
            raise ValueError(f"{self.container}/{self.name} is a binary document ({self.media_type}); use content")


@dataclass(frozen=True)
class RejectedDocument:
    """A document that a bulk load did not store."""

    name: str
    error: PhoenixmlError


@dataclass(frozen=True)
class ContainerInfo:
    """The options of a container. The counts are None in a list of containers."""

    name: str
    shard_key_path: str | None
    preserve_whitespace: bool
    indexes: list[str]
    documents: int | None
    size: int | None


@dataclass(frozen=True)
class Index:
    """An index, whose state is ``building``, ``complete`` or ``cancelled``."""

    name: str
    definition: str
    state: str


@dataclass(frozen=True)
class Item:
    """A result item as the server sent it."""

    kind: str
    """``element``, ``map``, ``xs:integer`` and so on."""
    text: str
    document: str | None
    """The stored document that contains the item, as ``container/name``."""

    @property
    def value(self) -> Any:
        return _values.decode(self.kind, self.text)


@dataclass(frozen=True)
class Summary:
    """How a query was executed."""

    items: int
    truncated: bool
    elapsed_us: int
    shards_queried: int
    shards_total: int
    missing_shards: list[int]
    documents_changed: int
    timestamp: int | None
    """The snapshot that the query read."""
    stale_ms: int | None
    """The age of that snapshot, if the read was stale."""


def parse_document_info(members: Mapping[str, Any]) -> DocumentInfo:
    return DocumentInfo(
        container=members["container"],
        name=members["name"],
        version=int(members["version"]),
        size=members["bytes"],
        created=datetime.fromtimestamp(members["createdMs"] / 1000, UTC),
        modified=datetime.fromtimestamp(members["modifiedMs"] / 1000, UTC),
        media_type=members.get("mediaType"),
    )


def parse_container_info(members: Mapping[str, Any]) -> ContainerInfo:
    return ContainerInfo(
        name=members["name"],
        shard_key_path=members.get("shardKeyPath"),
        preserve_whitespace=members["preserveWhitespace"],
        indexes=members["indexes"],
        documents=members.get("documents"),
        size=members.get("bytes"),
    )


def parse_index(members: Mapping[str, Any]) -> Index:
    return Index(members["name"], members["definition"], members["state"])


def parse_item(members: Mapping[str, Any]) -> Item:
    return Item(members["kind"], members["text"], members.get("document"))


def parse_summary(members: Mapping[str, Any]) -> Summary:
    read = members.get("read", {})
    return Summary(
        items=members["items"],
        truncated=members["truncated"],
        elapsed_us=members["elapsedUs"],
        shards_queried=members["shardsQueried"],
        shards_total=members["shardsTotal"],
        missing_shards=members["missingShards"],
        documents_changed=members["documentsChanged"],
        timestamp=int(read["timestamp"]) if "timestamp" in read else None,
        stale_ms=read.get("staleMs", 0) if read.get("consistency") == "stale" else None,
    )
