"""The blocking API. Each class wraps its asyncio counterpart, which here runs on the blocking transport."""

import copy
import functools
import inspect
import io
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Concatenate, Generic, ParamSpec, Self, TypeVar, Unpack

from . import _limits as limits
from ._blocking_transport import BlockingTransport, run_blocking
from ._changes import AsyncChangeFeed, WatchOptions
from ._client import AsyncClient
from ._container import AsyncContainer
from ._documents import AsyncDocumentReader, ReadOptions
from ._homes import callback_kind
from ._options import ClientOptions
from ._queries import AsyncResultStream, QueryOptions, Variables
from ._rules import ContainerRules
from ._transaction import AsyncTransaction, TransactionOptions
from .models import ChangeEvent, ChangePage, Consistency, DocumentInfo, DocumentVersion, Summary, ValidationReport

if TYPE_CHECKING:
    import pyarrow  # type: ignore[import-untyped]
    from _typeshed import WriteableBuffer

    from ._arrow import ColumnTypes

Inner = TypeVar("Inner")
P = ParamSpec("P")
T = TypeVar("T")


class _Wrapper(Generic[Inner]):
    def __init__(self, inner: Inner) -> None:
        self._inner = inner


def _blocking(
    method: Callable[Concatenate[Inner, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[_Wrapper[Inner], P], T]:
    """Returns a blocking method with the signature and the documentation of a coroutine method."""

    @functools.wraps(method, assigned=("__name__", "__doc__"))
    def call(self: _Wrapper[Inner], /, *arguments: P.args, **options: P.kwargs) -> T:
        return run_blocking(method(self._inner, *arguments, **options))

    return call


def _iterate(listing: AsyncGenerator[T, None]) -> Iterator[T]:
    try:
        while True:
            yield run_blocking(listing.__anext__())
    except StopAsyncIteration:
        return
    finally:
        run_blocking(listing.aclose())


class ChangeFeed(_Wrapper[AsyncChangeFeed]):
    """An endless iterator over the changes of a container, for one consumer. It needs no closing."""

    next_page = _blocking(AsyncChangeFeed.next_page)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> ChangeEvent:
        return run_blocking(self._inner.__anext__())

    @property
    def cursor(self) -> str | None:
        """Resumes the feed after everything that it has returned. It can be None until the first event or page."""
        return self._inner.cursor

    def pages(self) -> Iterator[ChangePage]:
        """Yields `next_page` without end."""
        while True:
            yield self.next_page()


class ResultStream(_Wrapper[AsyncResultStream]):
    """A context manager that iterates over a result as it arrives. Leaving it cancels the query."""

    def __enter__(self) -> Self:
        run_blocking(self._inner.__aenter__())
        return self

    def __exit__(self, *_: object) -> None:
        run_blocking(self._inner.__aexit__())

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Any:
        try:
            return run_blocking(self._inner.__anext__())
        except StopAsyncIteration:
            raise StopIteration from None

    def arrow_batches(
        self, types: "ColumnTypes | None" = None, *, batch_rows: int = limits.ARROW_BATCH_ROWS_DEFAULT
    ) -> "pyarrow.RecordBatchReader":
        """Returns the remaining items as typed rows, like `Result.to_arrow`, but holds only one batch in memory.

        A batch ends after ``batch_rows`` rows or about 4 MiB. This call reads the first one, which fixes the schema.
        Read the others inside the with block; a row that does not fit raises ValueError.
        """
        from . import _arrow

        return _arrow.reader(_iterate(self._inner.arrow_batches(types, batch_rows=batch_rows)))

    @property
    def summary(self) -> Summary | None:
        """How the query was executed; None until the last item has been read."""
        return self._inner.summary


class _RawDocument(io.RawIOBase):
    def __init__(self, reader: AsyncDocumentReader) -> None:
        self._reader = reader

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: "WriteableBuffer", /) -> int:
        view = memoryview(buffer)
        chunk = run_blocking(self._reader.read_some(len(view)))
        view[: len(chunk)] = chunk
        return len(chunk)

    def readall(self) -> bytes:
        return run_blocking(self._reader.read())

    def close(self) -> None:
        super().close()
        run_blocking(self._reader.__aexit__())


class DocumentReader(io.BufferedReader):
    """A binary file that reads a document as it arrives.

    Attributes:
        info: The version that is being read.
    """

    def __init__(self, reader: AsyncDocumentReader) -> None:
        super().__init__(_RawDocument(reader))
        self.info = reader.info


class Container(_Wrapper[AsyncContainer]):
    """A handle on a container, from `Client.container` or `Client.create_container`."""

    describe = _blocking(AsyncContainer.describe)
    put = _blocking(AsyncContainer.put)
    patch = _blocking(AsyncContainer.patch)
    put_many = _blocking(AsyncContainer.put_many)
    get = _blocking(AsyncContainer.get)
    info = _blocking(AsyncContainer.info)
    exists = _blocking(AsyncContainer.exists)
    delete = _blocking(AsyncContainer.delete)
    revert = _blocking(AsyncContainer.revert)
    get_metadata = _blocking(AsyncContainer.get_metadata)
    set_metadata = _blocking(AsyncContainer.set_metadata)
    set_label = _blocking(AsyncContainer.set_label)
    structure = _blocking(AsyncContainer.structure)
    indexes = _blocking(AsyncContainer.indexes)
    create_index = _blocking(AsyncContainer.create_index)
    delete_index = _blocking(AsyncContainer.delete_index)

    def __repr__(self) -> str:
        return f"<Container {self.name!r}>"

    @property
    def name(self) -> str:
        return self._inner.name

    def open(self, name: str, **options: Unpack[ReadOptions]) -> DocumentReader:
        """Returns a binary file that reads a document in constant memory."""
        return DocumentReader(run_blocking(self._inner.open(name, **options).__aenter__()))

    def list(
        self, prefix: str = "", *, consistency: Consistency | None = None, at: int | None = None
    ) -> Iterator[DocumentInfo]:
        """Yields the documents whose names start with the prefix, in name order and from one snapshot."""
        return _iterate(self._inner.list(prefix, consistency=consistency, at=at))

    def watch(self, **options: Unpack[WatchOptions]) -> ChangeFeed:
        """Opens the change feed. Its start is fixed when this call returns.

        From then on, the feed waits out failures of nodes and shards, and raises only errors that a retry cannot fix.
        """
        return ChangeFeed(run_blocking(self._inner.watch(**options)))

    def validate(self, prefix: str = "") -> Iterator[ValidationReport]:
        """Checks the stored documents against the container's schemas, and yields those with findings."""
        return _iterate(self._inner.validate(prefix))

    def history(self, name: str) -> Iterator[DocumentVersion]:
        """Yields the retained versions of a document, including deletions, newest first."""
        return _iterate(self._inner.history(name))


class Transaction(_Wrapper[AsyncTransaction]):
    """A context manager that begins a transaction, and commits it unless the block raises.

    A transaction reads one snapshot and sees its own writes.
    """

    commit = _blocking(AsyncTransaction.commit)
    rollback = _blocking(AsyncTransaction.rollback)
    get = _blocking(AsyncTransaction.get)
    put = _blocking(AsyncTransaction.put)
    patch = _blocking(AsyncTransaction.patch)
    delete = _blocking(AsyncTransaction.delete)
    get_metadata = _blocking(AsyncTransaction.get_metadata)
    set_metadata = _blocking(AsyncTransaction.set_metadata)
    set_label = _blocking(AsyncTransaction.set_label)
    query = _blocking(AsyncTransaction.query)
    update = _blocking(AsyncTransaction.update)

    def __enter__(self) -> Self:
        run_blocking(self._inner.__aenter__())
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        run_blocking(self._inner.__aexit__(error_type))

    @property
    def id(self) -> str:
        """The ID that ``phoenixmldb-cluster txn show`` accepts."""
        return self._inner.id

    @property
    def commit_timestamp(self) -> int | None:
        """The version of the documents that the transaction wrote; None until it has committed."""
        return self._inner.commit_timestamp


class _BlockingCore(AsyncClient):
    _transport = BlockingTransport


class Client(_Wrapper[AsyncClient]):
    """A blocking client for a cluster. It connects on the first call. Threads can share it, and it survives ``fork``.

    Args:
        nodes: Comma-separated ``host:port`` addresses or a list of them, the URL of a load balancer, or a connection
            string. By default, the client uses the environment variables and the current context of the CLI.
        options: See `ClientOptions`.

    Raises:
        ValueError: An address or option is invalid.
    """

    close = _blocking(AsyncClient.close)
    who_am_i = _blocking(AsyncClient.who_am_i)
    containers = _blocking(AsyncClient.containers)
    update_container = _blocking(AsyncClient.update_container)
    rename_container = _blocking(AsyncClient.rename_container)
    delete_container = _blocking(AsyncClient.delete_container)
    deleted_containers = _blocking(AsyncClient.deleted_containers)
    undelete_container = _blocking(AsyncClient.undelete_container)
    query = _blocking(AsyncClient.query)
    query_csv = _blocking(AsyncClient.query_csv)
    explain = _blocking(AsyncClient.explain)
    update = _blocking(AsyncClient.update)
    copy_document = _blocking(AsyncClient.copy_document)
    move_document = _blocking(AsyncClient.move_document)
    deploy = _blocking(AsyncClient.deploy)
    undeploy = _blocking(AsyncClient.undeploy)
    list_applications = _blocking(AsyncClient.list_applications)
    list_endpoints = _blocking(AsyncClient.list_endpoints)
    get_endpoint = _blocking(AsyncClient.get_endpoint)
    put_endpoint = _blocking(AsyncClient.put_endpoint)
    delete_endpoint = _blocking(AsyncClient.delete_endpoint)
    list_modules = _blocking(AsyncClient.list_modules)
    get_module = _blocking(AsyncClient.get_module)
    put_module = _blocking(AsyncClient.put_module)
    delete_module = _blocking(AsyncClient.delete_module)

    def __init__(self, nodes: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        if inspect.iscoroutinefunction(options.get("token_callback")):
            raise TypeError("Client cannot call a coroutine function for its token; use AsyncClient")
        super().__init__(_BlockingCore(nodes, **options))

    def __repr__(self) -> str:
        return f"<Client {','.join(self.nodes)}>"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def nodes(self) -> list[str]:
        """The addresses of the configured nodes, followed by the discovered ones."""
        return self._inner.nodes

    def with_token(self, token: str) -> Self:
        """Returns a view that shares this client's connections, and makes all of its calls with the given token.

        Raises:
            ValueError: The token cannot be sent in a header, or the connection is not encrypted.
        """
        view = copy.copy(self)
        view._inner = self._inner.with_token(token)
        return view

    def container(self, name: str) -> Container:
        """Returns a handle on a container, without checking that it exists."""
        return Container(self._inner.container(name))

    def create_container(
        self,
        name: str,
        *,
        shard_key_path: str | None = None,
        preserve_whitespace: bool = True,
        indexes: Sequence[str] = (),
        compact: bool = False,
        colocate_with: str | None = None,
        if_not_exists: bool = False,
        **rules: Unpack[ContainerRules],
    ) -> Container:
        """Creates a container. Raises AlreadyExists unless ``if_not_exists`` is set and the options are equal.

        A ``compact`` container starts on one shard, and spreads as it grows. ``colocate_with`` names an existing
        container; equal shard keys of the two are always on one shard. Neither option can be changed later.
        """
        creation = self._inner.create_container(
            name,
            shard_key_path=shard_key_path,
            preserve_whitespace=preserve_whitespace,
            indexes=indexes,
            compact=compact,
            colocate_with=colocate_with,
            if_not_exists=if_not_exists,
            **rules,
        )
        return Container(run_blocking(creation))

    def stream(self, query: str, variables: Variables | None = None, **options: Unpack[QueryOptions]) -> ResultStream:
        """Returns a context manager that iterates over the result of a read-only query as it arrives."""
        return ResultStream(self._inner.stream(query, variables, **options))

    def transaction(self, **options: Unpack[TransactionOptions]) -> Transaction:
        """Returns a context manager that commits at the end of its block, or rolls back if the block raises."""
        return Transaction(self._inner.transaction(**options))

    def run_transaction(
        self,
        work: Callable[[Transaction], T],
        *,
        max_retries: int = limits.CONFLICT_RETRIES_DEFAULT,
        **options: Unpack[TransactionOptions],
    ) -> T:
        """Calls ``work`` in a transaction, commits, and returns its result.

        After a conflict (up to ``max_retries`` times) or the loss of a node, ``work`` runs again in a new transaction,
        so it must have no other side effects. A retry waits for its turn at the contended documents.
        """
        if inspect.iscoroutinefunction(work):
            raise TypeError("Client cannot run a coroutine function; use AsyncClient")

        async def call(transaction: AsyncTransaction) -> T:
            return work(Transaction(transaction))

        return run_blocking(self._inner._run_transaction(call, callback_kind(work), max_retries, options))
