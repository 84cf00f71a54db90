"""The Python client of PhoenixmlDb Cluster. Start with `Client`, or with `AsyncClient` for asyncio."""

from ._blocking import ChangeFeed, Client, Container, DocumentReader, ResultStream, Transaction
from ._changes import AsyncChangeFeed, WatchOptions
from ._client import AsyncClient
from ._container import AsyncContainer
from ._content import Content
from ._documents import AsyncDocumentReader, ReadOptions
from ._options import ClientOptions
from ._queries import AsyncResultStream, QueryOptions, UpdateOptions
from ._result import Result
from ._transaction import AsyncTransaction, TransactionOptions
from .errors import (
    AlreadyExists,
    ContainerNotFound,
    DeadlineExceeded,
    DocumentNotFound,
    InvalidArgument,
    InvalidDocument,
    NotFound,
    OutcomeUnknown,
    PermissionDenied,
    PhoenixmlError,
    QueryError,
    TimestampTooOld,
    TooLarge,
    TransactionAborted,
    TransactionConflict,
    Unauthenticated,
    Unavailable,
    VersionConflict,
)
from .models import (
    ChangeEvent,
    ChangePage,
    ContainerInfo,
    Document,
    DocumentInfo,
    DocumentVersion,
    Index,
    Item,
    RejectedDocument,
    Summary,
)

__all__ = [
    "AlreadyExists",
    "AsyncChangeFeed",
    "AsyncClient",
    "AsyncContainer",
    "AsyncDocumentReader",
    "AsyncResultStream",
    "AsyncTransaction",
    "ChangeEvent",
    "ChangeFeed",
    "ChangePage",
    "Client",
    "ClientOptions",
    "Container",
    "ContainerInfo",
    "ContainerNotFound",
    "Content",
    "DeadlineExceeded",
    "Document",
    "DocumentInfo",
    "DocumentNotFound",
    "DocumentReader",
    "DocumentVersion",
    "Index",
    "InvalidArgument",
    "InvalidDocument",
    "Item",
    "NotFound",
    "OutcomeUnknown",
    "PermissionDenied",
    "PhoenixmlError",
    "QueryError",
    "QueryOptions",
    "ReadOptions",
    "RejectedDocument",
    "Result",
    "ResultStream",
    "Summary",
    "TimestampTooOld",
    "TooLarge",
    "Transaction",
    "TransactionAborted",
    "TransactionConflict",
    "TransactionOptions",
    "Unauthenticated",
    "Unavailable",
    "UpdateOptions",
    "VersionConflict",
    "WatchOptions",
]
