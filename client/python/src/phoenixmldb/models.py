"""What the client returns. Versions and timestamps are integers that can be passed as ``if_version`` or ``at``."""

import base64
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, TypeAlias

from . import _charsets, _values, _xml
from .errors import Violation, parse_violations

Consistency: TypeAlias = Literal["strong", "stale"]
Isolation: TypeAlias = Literal["snapshot", "serializable"]


@dataclass(frozen=True)
class Author:
    """Who wrote a version. Only users with the put or the monitor permission see authors."""

    id: str
    """The name of a user, or ``PROVIDER:SUBJECT``."""
    name: str | None = None
    """The display name from the identity provider."""


@dataclass(frozen=True)
class Caller:
    """The user that the cluster takes a client for."""

    user: str | None
    """As `Author.id`; None without credentials."""
    name: str | None
    """The display name from the identity provider."""
    groups: tuple[str, ...]
    """The groups in the token that have roles."""
    roles: tuple[str, ...]
    grants: tuple[str, ...]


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
    label: str | None = field(default=None, kw_only=True, compare=False)
    """None for an unlabeled document, and after a put that keeps the label."""
    author: Author | None = field(default=None, kw_only=True, compare=False)
    """None after a put."""
    warnings: tuple[Violation, ...] = field(default=(), kw_only=True, repr=False, compare=False)
    """After a put: what the schemas of the container found without rejecting the document."""


@dataclass(frozen=True)
class PatchResult:
    """The outcome of a patch."""

    version: int
    """The new version of the document."""
    warnings: tuple[Violation, ...] = ()
    """What the schemas of the container found without rejecting the document."""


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

    def json(self, *, parse_float: Callable[[str], Any] = _values.exact_number) -> Any:
        """Parses the document. A number that a ``float`` would round is a ``Decimal``, which ``put`` stores exactly."""
        self._require_parsed()
        if self.format != "json":
            raise ValueError(f"{self.container}/{self.name} is an XML document; use xml()")
        return json.loads(self.content, parse_float=parse_float)

    def _require_parsed(self) -> None:
        if self.format == "binary":
            raise ValueError(f"{self.container}/{self.name} is a binary document ({self.media_type}); use content")


@dataclass(frozen=True)
class DocumentVersion:
    """What one commit did to one document. The size and the hash of a delete are zero."""

    type: Literal["put", "delete"]
    name: str
    version: int
    modified: datetime
    size: int
    content_hash: str
    media_type: str | None
    expired: bool = field(default=False, kw_only=True)
    """The container's expiry deleted the document."""
    label: str | None = field(default=None, kw_only=True)
    """A delete has the label of the deleted version."""
    author: Author | None = field(default=None, kw_only=True)


@dataclass(frozen=True)
class ChangeEvent(DocumentVersion):
    """An event of a change feed. With ``content=True``, a put has a format, content and metadata."""

    cursor: str
    """Resumes the feed after this event."""
    ends_commit: bool
    """No further event has this version."""
    format: Literal["xml", "json", "binary"] | None
    content: bytes | None = field(repr=False)
    metadata: dict[str, str] | None
    content_omitted: bool
    """The document exceeds 16 MiB. Read it with ``get(name, at=version)``."""
    filter_error: str | None
    """The error that ``where`` raised on this document."""

    @property
    def text(self) -> str:
        """As `Document.text`."""
        return _charsets.decode(self._content_as(self.format), self.media_type)

    def xml(self) -> Any:
        """As `Document.xml`."""
        return _xml.parse(self._content_as("xml"))

    def json(self, *, parse_float: Callable[[str], Any] = _values.exact_number) -> Any:
        """As `Document.json`."""
        return json.loads(self._content_as("json"), parse_float=parse_float)

    def _content_as(self, format: str | None) -> bytes:
        if self.content is None:
            advice = "only a put of up to 16 MiB has, with content=True"
            raise ValueError(f"the event for {self.name} has no content; {advice}")
        if self.format != format:
            raise ValueError(f"the format of {self.name} is {self.format}, not {format}")
        return self.content


@dataclass(frozen=True)
class ChangePage:
    """Consecutive events of a change feed."""

    events: list[ChangeEvent]
    cursor: str
    """Resumes the feed after this page. Save it even if the page is empty, so that it does not become too old."""
    complete_timestamp: int
    """Every change up to and including this timestamp precedes the cursor."""
    lag_ms: int
    more: bool
    """Further changes may be ready now."""


@dataclass(frozen=True)
class ContainerInfo:
    """The options of a container. The counts are None in a list of containers."""

    name: str
    shard_key_path: str | None
    preserve_whitespace: bool
    indexes: list[str]
    documents: int | None
    size: int | None
    history: timedelta | None = None
    expire_after: timedelta | None = None
    xml_schema: str | None = None
    json_schema: str | None = None
    schematron: str | None = None
    schematron_phase: str | None = None
    validation_mode: Literal["strict", "warn"] | None = None
    namespaces: dict[str, str] = field(default_factory=dict)
    ignored_checks: tuple[str, ...] = ()
    compact: bool = False
    placement_group: str | None = None
    """The name that co-located containers have in common."""
    colocated: tuple[str, ...] = ()
    """The other containers of that group that the user may see."""
    labels: tuple[str, ...] = ()
    """The labels that its documents may have."""


@dataclass(frozen=True)
class DeletedContainer:
    """A deleted container that can still be undeleted."""

    name: str
    id: int
    created: datetime
    deleted: datetime
    retained_until: datetime
    """The cluster may purge it earlier, for example if disk space runs short."""


@dataclass(frozen=True)
class ValidationReport:
    """The findings in one stored document, which is valid if it has no violations."""

    name: str
    violations: tuple[Violation, ...]
    truncated: bool
    """There are more violations than those listed."""
    warnings: tuple[Violation, ...]


IndexScope: TypeAlias = Literal["local", "global", "unique"]


@dataclass(frozen=True)
class Index:
    """An index, whose state is ``building``, ``complete``, ``cancelled`` or ``failed``."""

    name: str
    definition: str
    state: str
    failure: str | None = None
    """In the state ``failed``: the existing documents that the index rejects."""
    enforced: bool = False
    """In the states ``failed`` and ``cancelled``: this was the rebuild of a unique index, which still applies."""


@dataclass(frozen=True)
class Item:
    """A result item as the server sent it."""

    kind: str
    """``element``, ``map``, ``json``, ``xs:integer`` and so on."""
    text: str
    document: str | None
    """The stored document that contains the item, as ``container/name``."""
    types: str | None = None
    """For a map or array: one letter for the type of each value in it, as in the HTTP API."""

    @property
    def value(self) -> Any:
        return _values.decode(self.kind, self.text)


@dataclass(frozen=True)
class Hint:
    """A probable mistake in a query that has succeeded."""

    code: str
    """The kind, such as ``NO_MATCH``."""
    message: str
    help: str
    """What to write instead."""
    line: int
    column: int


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
    warnings: tuple[Violation, ...] = ()
    """The first 20 schema warnings about the changed documents."""
    hints: tuple[Hint, ...] = ()
    """Empty unless the query was run with ``hints=True``."""


@dataclass(frozen=True)
class EndpointParameter:
    """A parameter of an endpoint."""

    name: str
    type: str | None
    """The declared sequence type."""
    required: bool
    source: str | None
    """``path``, ``query``, ``form``, ``header``, ``cookie`` or ``body``; None if it may be in the URL or a form."""


@dataclass(frozen=True)
class Endpoint:
    """A stored query or a resource function that is served over HTTP."""

    name: str
    version: int
    path: str
    template: str | None
    """The path template, such as ``/app/orders/{$id}``."""
    methods: list[str]
    media_type: str | None
    parameters: list[EndpointParameter]
    application: str | None
    module: str | None
    """The namespace of the module of a resource function."""
    role: str | None
    """None if it runs with the permissions of its caller."""
    public: bool
    error: str | None
    """Why it cannot run."""


@dataclass(frozen=True)
class Module:
    """A stored library module, without its source."""

    namespace: str
    version: int
    modified: datetime


@dataclass(frozen=True)
class ModuleChange:
    """The outcome of storing or deleting a module."""

    existed: bool
    """A module with this namespace was stored before."""
    broken_endpoints: list[Endpoint]
    """The endpoints that worked before the change and no longer do."""


@dataclass(frozen=True)
class Application:
    """A deployed application."""

    name: str
    path: str
    version: int
    modified: datetime
    modules: list[str]
    endpoints: int
    static_files: int


@dataclass(frozen=True)
class DeploymentChange:
    """One change of a deployment. Only a dry run has the stored and the new text of code and settings."""

    kind: str
    """``container``, ``index``, ``data``, ``module``, ``endpoint``, ``static`` or ``settings``."""
    name: str
    action: Literal["add", "change", "remove"]
    before: str | None = field(repr=False)
    after: str | None = field(repr=False)


@dataclass(frozen=True)
class Deployment:
    """The outcome of deploying or removing an application."""

    application: str
    path: str
    """The path below which it is served, such as ``/app/shop``."""
    changes: list[DeploymentChange]
    endpoints: list[Endpoint]
    warnings: list[str]
    skipped: dict[str, str]
    """The paths in the folder that were not sent, each with the reason."""


def parse_endpoint(members: Mapping[str, Any]) -> Endpoint:
    return Endpoint(
        name=members["name"],
        version=int(members.get("version", 0)),
        path=members["path"],
        template=members.get("template") or None,
        methods=members.get("methods", []),
        media_type=members.get("mediaType") or None,
        parameters=[
            EndpointParameter(it["name"], it.get("type") or None, it.get("required", False), it.get("source") or None)
            for it in members.get("parameters", ())
        ],
        application=members.get("application") or None,
        module=members.get("module") or None,
        role=members.get("role") or None,
        public=members.get("public", False),
        error=members.get("error") or None,
    )


def parse_module(members: Mapping[str, Any]) -> Module:
    modified = datetime.fromtimestamp(members["modifiedMs"] / 1000, UTC)
    return Module(members["namespace"], int(members["version"]), modified)


def parse_module_change(members: Mapping[str, Any], existed: bool) -> ModuleChange:
    return ModuleChange(existed, [parse_endpoint(endpoint) for endpoint in members.get("brokenEndpoints", ())])


def parse_application(members: Mapping[str, Any]) -> Application:
    return Application(
        name=members["name"],
        path=members["path"],
        version=int(members["version"]),
        modified=datetime.fromtimestamp(members["modifiedMs"] / 1000, UTC),
        modules=members["modules"],
        endpoints=members["endpoints"],
        static_files=members["staticFiles"],
    )


def parse_deployment(members: Mapping[str, Any], skipped: Mapping[str, str]) -> Deployment:
    return Deployment(
        application=members["application"],
        path=members.get("path", ""),
        changes=[
            DeploymentChange(it["kind"], it["name"], it["action"], it.get("before"), it.get("after"))
            for it in members.get("changes", ())
        ],
        endpoints=[parse_endpoint(endpoint) for endpoint in members.get("endpoints", ())],
        warnings=members.get("warnings", []),
        skipped=dict(sorted(skipped.items())),
    )


def parse_caller(members: Mapping[str, Any]) -> Caller:
    groups, roles, grants = (tuple(members.get(name, ())) for name in ("groups", "roles", "grants"))
    return Caller(members["user"] or None, members.get("name") or None, groups, roles, grants)


def _parse_author(members: Mapping[str, Any] | None) -> Author | None:
    return Author(members["id"], members.get("name")) if members else None


def document_info_fields(members: Mapping[str, Any]) -> dict[str, Any]:
    return {
        "container": members["container"],
        "name": members["name"],
        "version": int(members["version"]),
        "size": members["bytes"],
        "created": datetime.fromtimestamp(members["createdMs"] / 1000, UTC),
        "modified": datetime.fromtimestamp(members["modifiedMs"] / 1000, UTC),
        "media_type": members.get("mediaType"),
        "label": members.get("label"),
        "author": _parse_author(members.get("author")),
        "warnings": parse_violations(members, "warnings"),
    }


def parse_document_info(members: Mapping[str, Any]) -> DocumentInfo:
    return DocumentInfo(**document_info_fields(members))


def parse_container_info(members: Mapping[str, Any]) -> ContainerInfo:
    return ContainerInfo(
        name=members["name"],
        shard_key_path=members.get("shardKeyPath"),
        preserve_whitespace=members["preserveWhitespace"],
        indexes=members["indexes"],
        documents=members.get("documents"),
        size=members.get("bytes"),
        history=timedelta(milliseconds=members.get("historyMs", 0)) or None,
        expire_after=timedelta(milliseconds=members.get("expireAfterMs", 0)) or None,
        xml_schema=members.get("xmlSchema"),
        json_schema=members.get("jsonSchema"),
        schematron=members.get("schematron"),
        schematron_phase=members.get("schematronPhase"),
        validation_mode=members.get("validationMode"),
        namespaces=members.get("namespaces", {}),
        ignored_checks=tuple(members.get("ignoredChecks", ())),
        compact=members.get("compact", False),
        placement_group=members.get("placementGroup"),
        colocated=tuple(members.get("colocated", ())),
        labels=tuple(members.get("labels", ())),
    )


def parse_deleted_container(members: Mapping[str, Any]) -> DeletedContainer:
    return DeletedContainer(
        name=members["name"],
        id=int(members["id"]),
        created=datetime.fromtimestamp(members["createdMs"] / 1000, UTC),
        deleted=datetime.fromtimestamp(members["deletedMs"] / 1000, UTC),
        retained_until=datetime.fromtimestamp(members["retainedUntilMs"] / 1000, UTC),
    )


def parse_validation_report(members: Mapping[str, Any]) -> ValidationReport:
    violations, warnings = parse_violations(members, "violations"), parse_violations(members, "warnings")
    return ValidationReport(members["name"], violations, members["truncated"], warnings)


def parse_document_version(members: Mapping[str, Any]) -> DocumentVersion:
    return DocumentVersion(
        type=members["type"],
        name=members["name"],
        version=int(members["version"]),
        modified=datetime.fromtimestamp(members["modifiedMs"] / 1000, UTC),
        size=members["bytes"],
        content_hash=members["contentHash"],
        media_type=members.get("mediaType"),
        expired=members.get("expired", False),
        label=members.get("label"),
        author=_parse_author(members.get("author")),
    )


def _parse_change_event(members: Mapping[str, Any]) -> ChangeEvent:
    text = members["content"].encode() if "content" in members else None
    return ChangeEvent(
        **vars(parse_document_version(members)),
        cursor=members["cursor"],
        ends_commit=members["endsCommit"],
        format=members.get("format"),
        content=base64.b64decode(members["contentBase64"]) if "contentBase64" in members else text,
        metadata=members.get("metadata"),
        content_omitted=members.get("contentOmitted", False),
        filter_error=members.get("filterError"),
    )


def parse_change_page(members: Mapping[str, Any]) -> ChangePage:
    events = [_parse_change_event(event) for event in members["events"]]
    return ChangePage(events, members["cursor"], int(members["completeTimestamp"]), members["lagMs"], members["more"])


def parse_index(members: Mapping[str, Any]) -> Index:
    enforced = members.get("enforced", False)
    return Index(members["name"], members["definition"], members["state"], members.get("failure"), enforced)


def parse_item(members: Mapping[str, Any]) -> Item:
    return Item(members["kind"], members["text"], members.get("document"), members.get("types"))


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
        warnings=parse_violations(members, "warnings"),
        hints=tuple(
            Hint(hint["code"], hint["message"], hint["help"], hint["line"], hint["column"])
            for hint in members.get("hints", ())
        ),
    )
