"""Concurrent clients that repeat an operation for a given time, and retry as the server advises."""

import asyncio
import json
import os
import random
import re
import ssl
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from wire import Channel, Message, decode

from harness import Cluster

PATIENCE_SECONDS = 180
ABORTED, UNAVAILABLE = 10, 14


class RetryableError(RuntimeError):
    def __init__(self, message: str, delay: float) -> None:
        super().__init__(message)
        self.delay = delay


@dataclass
class Client:
    """One sequential user, with its own HTTP connection and a share in the gRPC connections."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    headers: dict[str, str]
    channel: Channel
    leaders: dict[int, Channel] = field(default_factory=dict)
    session: bytes = field(default_factory=lambda: os.urandom(16))
    sequence: int = 0

    def write_id(self) -> Message:
        self.sequence += 1
        return {1: self.session, 2: self.sequence, 3: self.sequence}

    async def rpc(self, method: int, request: Message, shard: int = -1) -> dict[int, Any]:
        """Makes a multiplexed call, like the Rust client on the shard's leader if that is known."""
        response = await self.leaders.get(shard, self.channel).multiplexed(method, request)
        if 2 in response:
            return decode(response[2])
        status = decode(response[3])
        advice = re.search(rb"google\.rpc\.RetryInfo\x12(.)(.*)", status.get(3, b""), re.DOTALL)
        if advice or status[1] in (ABORTED, UNAVAILABLE):
            delay = decode(decode(advice[2][: ord(advice[1])])[1]) if advice else {}
            raise RetryableError(status[2].decode(), delay.get(1, 0) + delay.get(2, 0) / 1e9)
        raise RuntimeError(status[2].decode())

    async def http(self, method: str, path: str, body: object = b"", **headers: str) -> bytes:
        """Sends bytes as they are, and any other body as JSON."""
        if not isinstance(body, bytes):
            body, headers = json.dumps(body).encode(), {"content_type": "application/json"} | headers
        headers = {"host": "127.0.0.1", "content_length": str(len(body))} | self.headers | headers
        lines = "".join(f"{name.replace('_', '-')}: {value}\r\n" for name, value in headers.items())
        self.writer.write(f"{method} {path} HTTP/1.1\r\n{lines}\r\n".encode() + body)
        head = await self.reader.readuntil(b"\r\n\r\n")
        length = re.search(rb"\ncontent-length: (\d+)", head)
        content = await self.reader.readexactly(int(length[1]) if length else 0)
        more = b"\ntransfer-encoding: chunked" in head
        while more:
            size = int(await self.reader.readuntil(b"\r\n"), 16)
            content += (await self.reader.readexactly(size + 2))[:-2]
            more = size > 0
        if int(head[9:12]) < 400:
            return content
        message = f"{method} {path}: {content.decode(errors='replace')}"
        problem = json.loads(content) if b"problem+json" in head else {}
        if problem.get("retry", "never") != "never" or b"\nretry-after:" in head:
            raise RetryableError(message, problem.get("retryAfterMs", 0 if problem else 1000) / 1000)
        raise RuntimeError(message)


Operation = Callable[[Client], Awaitable[object]]


async def _repeat(operation: Operation, client: Client, deadline: float) -> None:
    """Succeeds at least once, however slow the server is."""
    while True:
        try:
            await operation(client)
            if time.monotonic() >= deadline:
                return
        except RetryableError as error:
            if time.monotonic() > deadline + PATIENCE_SECONDS:
                raise
            await asyncio.sleep(error.delay + random.uniform(0, 0.02))


async def run(cluster: Cluster, key: str, operations: Sequence[Operation], concurrency: int, seconds: float) -> None:
    """Gives each operation an equal share of the time, so that slow ones do not crowd out fast ones."""
    login = {"authorization": f"Bearer {key}"} if key else {}
    writers = []

    async def connect(port: int, protocol: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        tls = ssl.create_default_context(cafile=cluster.ca) if cluster.secured else None
        if tls:
            tls.set_alpn_protocols([protocol])
        reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=tls)
        writers.append(writer)
        return reader, writer

    headers = {":scheme": "https" if cluster.secured else "http", ":authority": "127.0.0.1", **login}
    channels = {node.name: Channel(*await connect(node.port, "h2"), headers) for node in cluster.nodes}
    homes = (cluster.nodes * concurrency)[:concurrency]
    clients = [Client(*await connect(node.port, "http/1.1"), login, channels[node.name]) for node in homes]

    async def find_leaders(client: Client) -> None:
        shards = json.loads(await client.http("GET", "/v1/topology"))["shards"]
        client.leaders = {shard["id"]: channels[shard["leader"]] for shard in shards if shard["leader"]}

    try:
        async with asyncio.TaskGroup() as group:
            receivers = [group.create_task(channel.receive()) for channel in channels.values()]
            for operation in (find_leaders, *operations):
                deadline = time.monotonic() + (0 if operation is find_leaders else seconds / len(operations))
                async with asyncio.timeout_at(deadline + 2 * PATIENCE_SECONDS):
                    await asyncio.gather(*(_repeat(operation, client, deadline) for client in clients))
            for receiver in receivers:
                receiver.cancel()
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
    finally:
        for writer in writers:
            writer.transport.abort()
