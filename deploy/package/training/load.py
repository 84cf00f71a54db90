"""Concurrent clients that repeat an operation for a given time, and retry as the server advises."""

import asyncio
import json
import random
import ssl
import time
from collections.abc import Awaitable, Callable, Sequence

import aiohttp
import grpc

from client import Client, Connection, RetryableError
from harness import Cluster

PATIENCE_SECONDS = 180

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
            await asyncio.sleep(error.delay_s + random.uniform(0, 0.02))


async def run(cluster: Cluster, key: str, operations: Sequence[Operation], concurrency: int, seconds: float) -> None:
    """Gives each operation an equal share of the time, so that slow ones do not crowd out fast ones."""
    login = {"authorization": f"Bearer {key}"} if key else {}
    web = aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(ssl=ssl.create_default_context(cafile=cluster.ca) if cluster.secured else True),
        headers=login,
        skip_auto_headers=["Accept-Encoding", "Content-Type"],
    )
    options = [("grpc.enable_http_proxy", 0)]
    channels = {
        node.name: grpc.aio.secure_channel(node.address, grpc.ssl_channel_credentials(cluster.ca.read_bytes()), options)
        if cluster.secured
        else grpc.aio.insecure_channel(node.address, options)
        for node in cluster.nodes
    }
    connections = {name: Connection(channel, login) for name, channel in channels.items()}
    homes = [number % len(cluster.nodes) for number in range(concurrency)]
    clients = [Client(web, cluster.url(home), connections[cluster.nodes[home].name]) for home in homes]

    async def find_leaders(client: Client) -> None:
        shards = json.loads(await client.http("GET", "/v1/topology"))["shards"]
        client.leaders = {shard["id"]: connections[shard["leader"]] for shard in shards if shard["leader"]}

    try:
        async with asyncio.TaskGroup() as group:
            receivers = [group.create_task(connection.receive()) for connection in connections.values()]
            for operation in (find_leaders, *operations):
                deadline = time.monotonic() + (0 if operation is find_leaders else seconds / len(operations))
                async with asyncio.timeout_at(deadline + 2 * PATIENCE_SECONDS):
                    await asyncio.gather(*(_repeat(operation, client, deadline) for client in clients))
            for receiver in receivers:
                receiver.cancel()
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
    finally:
        await asyncio.gather(web.close(), *(channel.close() for channel in channels.values()))
