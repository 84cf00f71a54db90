"""Query requests, and their complete or streamed results."""

import functools
import json
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from typing import TYPE_CHECKING, Any, Self, TypeAlias, TypedDict

from . import _limits as limits
from ._homes import query_kind
from ._http import Request, Response, json_object
from ._options import checked_timeout
from ._result import Result
from ._retry import ConnectionFailure, Effect, unreachable
from ._values import encode_variables, plain
from .errors import PhoenixmlError, from_problem
from .models import Consistency, Item, Summary, parse_item, parse_summary

if TYPE_CHECKING:
    import pyarrow  # type: ignore[import-untyped]

    from ._arrow import ColumnTypes

Variables: TypeAlias = Mapping[str, object]

JSON = "application/json"

# Fragments of CSV in NDJSON, which unlike plain CSV can end with an error.
_FRAMED_CSV = "application/vnd.phoenixmldb.csv+ndjson"


class UpdateOptions(TypedDict, total=False):
    """The keyword arguments of every query."""

    container: str
    """The default container of ``collection()`` and ``doc()``."""
    shard_key: str
    """In containers that have a shard key, see only the documents with this one."""
    limit: int
    """Return at most this many items."""
    offset: int
    max_results: int
    """Without ``limit``, fail if the result has more items."""
    timeout: float
    """Overrides the client's timeout, in seconds."""
    json_nodes: bool
    """Return stored JSON as ``dict``, ``list`` and typed scalars instead of XML elements."""
    hints: bool
    """Look for probable mistakes: fill ``summary.hints``, and add advice to errors."""


class QueryOptions(UpdateOptions, total=False):
    """The keyword arguments of a read-only query outside a transaction."""

    consistency: Consistency
    """By default, a read is strong. Only ``query`` falls back to a stale one, if no reachable node has a quorum."""
    at: int | None
    """Read the snapshot with this timestamp."""
    allow_partial: bool
    """Skip unreachable shards, and list them in the summary."""


_MEMBERS = {
    "shard_key": "shardKey",
    "max_results": "maxResults",
    "allow_partial": "allowPartial",
    "json_nodes": "jsonNodes",
}


def _advise_tuple(variables: Variables, error: PhoenixmlError) -> str | None:
    for name, value in variables.items():
        if f"${name.removeprefix('$')} does not match the type" in error.message and isinstance(plain(value), list):
            return f"a list is an XQuery array; for a sequence, pass {name!r} as a tuple"
    return None


def query_request(
    route: str,
    query: str,
    variables: Variables | None,
    options: Mapping[str, Any],
    accept: str = JSON,
    defaults: Mapping[str, object] | None = None,
    *,
    may_fall_back: bool = False,
) -> Request:
    if unknown := sorted(options.keys() - QueryOptions.__optional_keys__):
        raise TypeError(f"unknown option {unknown[0]!r}; pass the values of external variables as a dict")
    members = {_MEMBERS.get(name, name): value for name, value in options.items() if value is not None}
    timeout_s = members.pop("timeout", None)
    consistency = members.pop("consistency", None)
    if "at" in members:
        members["at"] = str(members["at"])
    if variables:
        members["variables"] = encode_variables(variables)
    return Request(
        "POST",
        f"/v1/{route}",
        Effect.UNREPEATABLE if route == "update" else Effect.READ,
        {"consistency": consistency},
        headers={"Content-Type": JSON, "Accept": accept, "Prefer": "value-types, short-summary"},
        body=json.dumps({"query": query, **(defaults or {}), **members}).encode(),
        timeout_s=None if timeout_s is None else checked_timeout("timeout", timeout_s),
        advise=functools.partial(_advise_tuple, variables or {}),
        default_consistency="auto" if may_fall_back else "strong" if route == "query" else None,
        kind=None if route == "explain" else query_kind(query, options.get("container"), options.get("shard_key")),
    )


def csv_request(
    query: str,
    variables: Variables | None,
    options: Mapping[str, Any],
    delimiter: str | None,
    escape_formulas: bool | None,
) -> Request:
    request = query_request("query", query, variables, options, accept=_FRAMED_CSV)
    escapes = None if escape_formulas is None else "true" if escape_formulas else "false"
    return request.with_parameters(method="csv", fieldDelimiter=delimiter, escapeFormulas=escapes)


async def receive_result(response: Response) -> Result:
    members = await response.json()
    if "error" in members:
        raise from_problem(members["error"])
    if "summary" not in members:
        raise ConnectionFailure("the result ended without its summary")
    response.learn_home(members["summary"])
    return Result([parse_item(item) for item in members["items"]], parse_summary(members["summary"]))


async def receive_csv(response: Response) -> str:
    """An incomplete body is a connection failure, so a partial result is never returned."""
    lines = ResultLines(response)
    fragments = []
    while "summary" not in (line := await lines.take()):
        fragments.append(line.get("text", ""))
    # Reaching the end of the body lets the connection be reused.
    await response.read()
    return "".join(fragments)


class ResultLines:
    """The lines of an NDJSON result."""

    def __init__(self, response: Response) -> None:
        self.response = response
        self._lines: deque[bytes] = deque()
        self._partial: list[bytes] = []

    @classmethod
    async def receive(cls, response: Response) -> Self:
        """Looks at the first line, so that a query that fails before its first item can be retried."""
        lines = cls(response)
        await lines.peek()
        return lines

    async def peek(self) -> dict[str, Any]:
        while not self._lines:
            chunk = await self.response.read_chunk()
            if not chunk:
                raise ConnectionFailure("the result ended without its summary")
            *complete, rest = chunk.split(b"\n")
            if complete:
                complete[0] = b"".join([*self._partial, complete[0]])
                self._partial.clear()
                self._lines.extend(complete)
            self._partial.append(rest)
        line = json_object(self._lines[0])
        if "error" in line:
            raise from_problem(line["error"])
        return line

    async def take(self) -> dict[str, Any]:
        line = await self.peek()
        self._lines.popleft()
        if "summary" in line:
            self.response.learn_home(line["summary"])
        return line


class AsyncResultStream:
    """An asynchronous context manager that iterates over a result as it arrives. Leaving it cancels the query.

    Attributes:
        summary: How the query was executed; None until the last item has been read.
    """

    def __init__(self, start: Callable[[], Awaitable[ResultLines]]) -> None:
        self._start = start
        self._lines: ResultLines | None = None
        self.summary: Summary | None = None

    async def __aenter__(self) -> Self:
        self.summary = None
        self._lines = await self._start()
        return self

    async def __aexit__(self, *_: object) -> None:
        if (lines := self._lines) is not None:
            self._lines = None
            lines.response.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Any:
        if (item := await self._next_item()) is None:
            raise StopAsyncIteration
        return item.value

    async def arrow_batches(
        self, types: "ColumnTypes | None" = None, *, batch_rows: int = limits.ARROW_BATCH_ROWS_DEFAULT
    ) -> AsyncGenerator["pyarrow.RecordBatch", None]:
        """Yields the remaining items as typed rows, like `Result.to_arrow`, but holds only one batch in memory.

        A batch ends after ``batch_rows`` rows or about 4 MiB. The first one fixes the schema, and a later row that does
        not fit raises ValueError. An empty result has one empty batch.
        """
        from . import _arrow

        builder = _arrow.BatchBuilder(types, batch_rows, is_stream=True)
        while (item := await self._next_item()) is not None:
            builder.add(item)
            if builder.is_full:
                yield builder.take()
        if builder.has_batch:
            yield builder.take()

    async def _next_item(self) -> Item | None:
        if self.summary is not None:
            return None
        if self._lines is None:
            raise RuntimeError("a result stream must be read inside its with block")
        try:
            line = await self._lines.take()
            if "summary" not in line:
                return parse_item(line)
            # Reaching the end of the body lets the connection be reused.
            await self._lines.response.read()
        except ConnectionFailure as failure:
            message = f"the result from {self._lines.response.node} is incomplete: {failure}"
            raise unreachable(message, "run the query again") from failure
        self.summary = parse_summary(line["summary"])
        return None
