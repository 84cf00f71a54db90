"""The Python client of PhoenixmlDb Cluster. Start with `Client`, or with `AsyncClient` for asyncio."""

from ._blocking import Client, Container, DocumentReader, ResultStream, Transaction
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
    TooLarge,
    TransactionAborted,
    TransactionConflict,
    Unauthenticated,
    Unavailable,
    VersionConflict,
)
from .models import ContainerInfo, Document, DocumentInfo, Index, Item, RejectedDocument, Summary

__all__ = [
    "AlreadyExists",
    "AsyncClient",
    "AsyncContainer",
    "AsyncDocumentReader",
    "AsyncResultStream",
    "AsyncTransaction",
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
    "TooLarge",
    "Transaction",
    "TransactionAborted",
    "TransactionConflict",
    "TransactionOptions",
    "Unauthenticated",
    "Unavailable",
    "UpdateOptions",
    "VersionConflict",
]
