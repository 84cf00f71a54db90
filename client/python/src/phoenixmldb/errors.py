"""The exceptions that the client raises for failed calls."""

import warnings
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any


class PhoenixmlError(Exception):
    """A call failed. Codes without a class of their own raise this class.

    Attributes:
        code: A stable error code, such as ``DOCUMENT_NOT_FOUND``.
        message: What happened.
        help: What to do next; may be empty.
        metadata: Details for programs, such as ``line`` or ``shard``.
        retry: The server's advice: ``never``, ``after``, ``elsewhere``, ``transaction`` or ``ask``.
        retry_after: The delay that the server asks for, in seconds.
    """

    def __init__(
        self,
        code: str,
        message: str,
        help: str = "",
        metadata: Mapping[str, str] | None = None,
        retry: str = "never",
        retry_after: float = 0.0,
    ) -> None:
        # Unpickling calls the constructor with these arguments, and then restores the attributes.
        super().__init__(code, message)
        self.code = code
        self.message = message
        self.help = help
        self.metadata = dict(metadata or {})
        self.retry = retry
        self.retry_after = retry_after

    def __str__(self) -> str:
        return f"{self.code}: {self.message}" + (f"\nnext: {self.help}" if self.help else "")


class InvalidArgument(PhoenixmlError):
    """A name, option or variable is invalid."""


class InvalidDocument(PhoenixmlError):
    """The document is not well-formed, or does not have exactly one shard key."""


@dataclass(frozen=True)
class Violation:
    """One place where a document does not satisfy a schema."""

    document: str
    """``container/name``."""
    path: str
    line: int | None
    code: str
    reason: str

    def __str__(self) -> str:
        return f"{self.document}: {self.path}" + (f" (line {self.line})" if self.line else "") + f": {self.reason}"


class SchemaViolation(InvalidDocument):
    """The document does not satisfy a schema of its container. ``violations`` has up to 20 places."""

    violations: tuple[Violation, ...] = ()


class UniqueViolation(PhoenixmlError):
    """Another document has the same value in a unique index. Nothing was stored, and a retry would fail again."""


@dataclass(frozen=True)
class RejectedDocument:
    """A document that a bulk load did not store."""

    name: str
    error: PhoenixmlError


class DocumentsRejected(PhoenixmlError):
    """A bulk load has run to its end, but has not stored every document.

    Attributes:
        stored: The number of documents that were stored.
        rejected: The others, each with its error.
    """

    stored: int = 0
    rejected: tuple[RejectedDocument, ...] = ()


class SchemaWarning(UserWarning):
    """A schema warning from a call whose result has no ``warnings``. Its argument is the `Violation`."""


class TooLarge(PhoenixmlError):
    """A document, request or transaction exceeds its size limit."""


class NotFound(PhoenixmlError):
    """The base class of errors about something that does not exist."""


class ContainerNotFound(NotFound):
    """The container does not exist, or the user has no permission on it."""


class DocumentNotFound(NotFound):
    """The document does not exist."""


class AlreadyExists(PhoenixmlError):
    """The container, document or index exists, and the call was only allowed to create it."""


class VersionConflict(PhoenixmlError):
    """The document's version differs from ``if_version``."""


class TimestampTooOld(PhoenixmlError):
    """The version, timestamp or cursor is older than the retained history."""


class Unauthenticated(PhoenixmlError):
    """The credentials are missing or invalid, or the token callback has failed.

    For a rejected token, ``metadata["token"]`` is the reason, such as ``expired``.
    """


class PermissionDenied(PhoenixmlError):
    """The user lacks a permission."""


class QueryError(PhoenixmlError):
    """The query is invalid, failed at run time, or exceeded a limit."""

    @property
    def xquery_code(self) -> str | None:
        """The W3C error code, such as ``XPST0003``."""
        return self.metadata.get("xquery_code")

    @property
    def file(self) -> str | None:
        """In a deployment, the file with the error, relative to the folder."""
        return self.metadata.get("file")

    @property
    def line(self) -> int | None:
        """The line of the error in the query, counted from 1."""
        return int(self.metadata["line"]) if "line" in self.metadata else None

    @property
    def column(self) -> int | None:
        """The column of the error in the query, counted from 1."""
        return int(self.metadata["column"]) if "column" in self.metadata else None


class TransactionAborted(PhoenixmlError):
    """The transaction changed nothing and has ended. Run it again from the start."""


class TransactionConflict(TransactionAborted):
    """A concurrent write committed first."""


class Unavailable(PhoenixmlError):
    """No node could serve the call, even after retries. A write was not applied."""


class DeadlineExceeded(PhoenixmlError):
    """The call timed out. A write was not applied."""


class OutcomeUnknown(PhoenixmlError):
    """A write or commit may or may not have been applied. Read the data before you repeat it."""


_CLASSES: dict[str, type[PhoenixmlError]] = {
    "CONTAINER_EXISTS": AlreadyExists,
    "CONTAINER_NOT_FOUND": ContainerNotFound,
    "DEADLINE_EXCEEDED": DeadlineExceeded,
    "DOCUMENT_EXISTS": AlreadyExists,
    "DOCUMENT_NOT_FOUND": DocumentNotFound,
    "INDEX_EXISTS": AlreadyExists,
    "INDEX_NOT_FOUND": NotFound,
    "INVALID_ARGUMENT": InvalidArgument,
    "MALFORMED_DOCUMENT": InvalidDocument,
    "OUTCOME_UNKNOWN": OutcomeUnknown,
    "PERMISSION_DENIED": PermissionDenied,
    "QUERY_DYNAMIC": QueryError,
    "QUERY_KILLED": QueryError,
    "QUERY_LIMIT": QueryError,
    "QUERY_STATIC": QueryError,
    "SCHEMA_VIOLATION": SchemaViolation,
    "SHARD_KEY_AMBIGUOUS": InvalidDocument,
    "SHARD_KEY_MISSING": InvalidDocument,
    "TIMESTAMP_TOO_OLD": TimestampTooOld,
    "TOO_LARGE": TooLarge,
    "TOO_MANY_RESULTS": QueryError,
    "TXN_ABORTED": TransactionAborted,
    "TXN_CONFLICT": TransactionConflict,
    "TXN_NOT_FOUND": NotFound,
    "TXN_TIMEOUT": TransactionAborted,
    "UNAUTHENTICATED": Unauthenticated,
    "UNIQUE_VIOLATION": UniqueViolation,
    "VERSION_CONFLICT": VersionConflict,
}


def from_problem(problem: Mapping[str, Any]) -> PhoenixmlError:
    """Converts an RFC 9457 problem document of the HTTP API to an exception."""
    if problem.get("metadata", {}).get("needs") == "update":
        # The server's text refers to HTTP routes.
        problem = {**problem, "detail": "this query updates documents", "help": "run it with update()"}
    is_role_changing = problem["code"] == "STANDBY" and problem.get("metadata", {}).get("changing") == "true"
    retry = "after" if is_role_changing else problem.get("retry", "never")
    default = Unavailable if retry in ("after", "elsewhere") else PhoenixmlError
    error = _CLASSES.get(problem["code"], default)(
        problem["code"],
        problem.get("detail", ""),
        problem.get("help", ""),
        problem.get("metadata"),
        retry,
        problem.get("retryAfterMs", 0) / 1000,
    )
    if isinstance(error, SchemaViolation):
        error.violations = parse_violations(problem, "violations")
    return error


def parse_violations(members: Mapping[str, Any], name: str) -> tuple[Violation, ...]:
    return tuple(
        Violation(it["document"], it["path"], it.get("line"), it["code"], it["reason"]) for it in members.get(name, ())
    )


def warn_of(violations: Iterable[Violation]) -> None:
    for violation in violations:
        warnings.warn(SchemaWarning(violation), stacklevel=2)
