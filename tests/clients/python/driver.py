"""The driver of the Python clients, for the protocol in tests/clients/README.md: driver.py [--asyncio]"""

import asyncio
import json
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any

import phoenixmldb

Message = dict[str, Any]

MS = timedelta(milliseconds=1)


def connection_arguments(request: Message) -> tuple[str, phoenixmldb.ClientOptions]:
    options: phoenixmldb.ClientOptions = {}
    if "discovery" in request:
        options["discovery"] = request["discovery"]
    if "timeoutMs" in request:
        options["timeout"] = request["timeoutMs"] / 1000
    if "maxRetries" in request:
        options["max_retries"] = request["maxRetries"]
    return request.get("url") or request["connection"], options


def if_version(request: Message) -> int | None:
    return 0 if request.get("createOnly") else int(request["ifVersion"]) if "ifVersion" in request else None


def read_options(request: Message) -> phoenixmldb.ReadOptions:
    if request.get("stale"):
        return {"consistency": "stale"}
    return {"consistency": "strong"} if request.get("strong") else {}


def query_options(request: Message) -> Message:
    return {**read_options(request), "container": request.get("container"), "shard_key": request.get("shardKey")}


def isolation(request: Message) -> Message:
    return {"isolation": "snapshot"} if request.get("snapshot") else {}


def transaction_options(request: Message) -> Message:
    return {**isolation(request), "shard_key": request.get("shardKey")}


def is_stale(read: phoenixmldb.Document | phoenixmldb.Summary) -> bool:
    return read.stale_ms is not None


def described(document: phoenixmldb.Document) -> Message:
    version = str(document.version)
    return {"content": document.text, "format": document.format, "version": version, "stale": is_stale(document)}


def added(document: phoenixmldb.Document, amount: int) -> str:
    return f"<n>{int(document.xml().text) + amount}</n>"


class BlockingDriver:
    client: phoenixmldb.Client

    async def run(self, request: Message) -> Message:
        return await asyncio.to_thread(self.run_in_thread, request)

    def run_in_thread(self, request: Message) -> Message:
        match request:
            case {"op": "connect"}:
                nodes, options = connection_arguments(request)
                self.client = phoenixmldb.Client(nodes, **options)
            case {"op": "createContainer", "container": container}:
                self.client.create_container(container, if_not_exists=True)
            case {"op": "put", "container": container, "name": name, "content": content}:
                stored = self.client.container(container).put(name, content, if_version=if_version(request))
                return {"version": str(stored.version)}
            case {"op": "get", "container": container, "name": name}:
                document = self.client.container(container).get(name, **read_options(request))
                return described(document)
            case {"op": "delete", "container": container, "name": name}:
                self.client.container(container).delete(name)
            case {"op": "query", "query": query}:
                result = self.client.query(query, **query_options(request))
                return {"items": result.texts(), "stale": is_stale(result.summary)}
            case {"op": "csv", "query": query}:
                self.client.query_csv(query)
            case {"op": "stream", "query": query}:
                with self.client.stream(query) as items:
                    list(items)
            case {"op": "exists", "container": container, "name": name}:
                self.client.container(container).exists(name)
            case {"op": "open", "container": container, "name": name}:
                with self.client.container(container).open(name):
                    pass
            case {"op": "list", "container": container}:
                next(self.client.container(container).list(), None)
            case {"op": "revert", "container": container, "name": name, "version": version}:
                self.client.container(container).revert(name, int(version), if_version=if_version(request))
            case {"op": "expire", "container": container, "afterMs": after_ms}:
                confirm = request.get("confirm", False)
                info = self.client.update_container(container, expire_after=after_ms * MS, confirm=confirm)
                return {"afterMs": info.expire_after and info.expire_after // MS}
            case {"op": "update", "query": query}:
                return {"items": self.client.update(query, **isolation(request)).texts()}
            case {"op": "patch", "container": container, "name": name, "content": content}:
                patched = self.client.container(container).patch(name, content, if_version=if_version(request))
                return {"version": str(patched.version)}
            case {"op": "transaction", "steps": steps, "form": "manual"}:
                with self.client.transaction(**transaction_options(request)) as transaction:
                    self.run_steps(transaction, steps)
            case {"op": "transaction", "steps": steps, "form": "other callback"}:
                self.client.run_transaction(
                    lambda transaction: self.run_steps(transaction, steps), **transaction_options(request)
                )
            case {"op": "transaction", "steps": steps}:
                self.client.run_transaction(
                    lambda transaction: self.run_steps(transaction, steps), **transaction_options(request)
                )
            case {"op": "deploy", "folder": folder}:
                deployment = self.client.deploy(folder, name=request.get("name"))
                return {"application": deployment.application, "skipped": list(deployment.skipped)}
            case _:
                raise ValueError(request)
        return {}

    def run_steps(self, transaction: phoenixmldb.Transaction, steps: list[Message]) -> None:
        for step in steps:
            match step:
                case {"op": "add", "container": container, "name": name, "amount": amount}:
                    transaction.put(container, name, added(transaction.get(container, name), amount))
                case {"op": "put", "container": container, "name": name, "content": content}:
                    transaction.put(container, name, content, if_version=if_version(step))
                case {"op": "patch", "container": container, "name": name, "content": content}:
                    transaction.patch(container, name, content)
                case _:
                    transaction.update(step["query"])


class AsyncioDriver:
    client: phoenixmldb.AsyncClient

    async def run(self, request: Message) -> Message:
        match request:
            case {"op": "connect"}:
                nodes, options = connection_arguments(request)
                self.client = phoenixmldb.AsyncClient(nodes, **options)
            case {"op": "createContainer", "container": container}:
                await self.client.create_container(container, if_not_exists=True)
            case {"op": "put", "container": container, "name": name, "content": content}:
                stored = await self.client.container(container).put(name, content, if_version=if_version(request))
                return {"version": str(stored.version)}
            case {"op": "get", "container": container, "name": name}:
                document = await self.client.container(container).get(name, **read_options(request))
                return described(document)
            case {"op": "delete", "container": container, "name": name}:
                await self.client.container(container).delete(name)
            case {"op": "query", "query": query}:
                result = await self.client.query(query, **query_options(request))
                return {"items": result.texts(), "stale": is_stale(result.summary)}
            case {"op": "csv", "query": query}:
                await self.client.query_csv(query)
            case {"op": "stream", "query": query}:
                async with self.client.stream(query) as items:
                    async for _ in items:
                        pass
            case {"op": "exists", "container": container, "name": name}:
                await self.client.container(container).exists(name)
            case {"op": "open", "container": container, "name": name}:
                async with self.client.container(container).open(name):
                    pass
            case {"op": "list", "container": container}:
                await anext(self.client.container(container).list(), None)
            case {"op": "revert", "container": container, "name": name, "version": version}:
                await self.client.container(container).revert(name, int(version), if_version=if_version(request))
            case {"op": "expire", "container": container, "afterMs": after_ms}:
                confirm = request.get("confirm", False)
                info = await self.client.update_container(container, expire_after=after_ms * MS, confirm=confirm)
                return {"afterMs": info.expire_after and info.expire_after // MS}
            case {"op": "update", "query": query}:
                return {"items": (await self.client.update(query, **isolation(request))).texts()}
            case {"op": "patch", "container": container, "name": name, "content": content}:
                patched = await self.client.container(container).patch(name, content, if_version=if_version(request))
                return {"version": str(patched.version)}
            case {"op": "transaction", "steps": steps, "form": "manual"}:
                async with self.client.transaction(**transaction_options(request)) as transaction:
                    await self.run_steps(transaction, steps)
            case {"op": "transaction", "steps": steps, "form": "other callback"}:
                await self.client.run_transaction(
                    lambda transaction: self.run_steps(transaction, steps), **transaction_options(request)
                )
            case {"op": "transaction", "steps": steps}:
                await self.client.run_transaction(
                    lambda transaction: self.run_steps(transaction, steps), **transaction_options(request)
                )
            case {"op": "deploy", "folder": folder}:
                deployment = await self.client.deploy(folder, name=request.get("name"))
                return {"application": deployment.application, "skipped": list(deployment.skipped)}
            case _:
                raise ValueError(request)
        return {}

    async def run_steps(self, transaction: phoenixmldb.AsyncTransaction, steps: list[Message]) -> None:
        for step in steps:
            match step:
                case {"op": "add", "container": container, "name": name, "amount": amount}:
                    await transaction.put(container, name, added(await transaction.get(container, name), amount))
                case {"op": "put", "container": container, "name": name, "content": content}:
                    await transaction.put(container, name, content, if_version=if_version(step))
                case {"op": "patch", "container": container, "name": name, "content": content}:
                    await transaction.patch(container, name, content)
                case _:
                    await transaction.update(step["query"])


async def reply(driver: BlockingDriver | AsyncioDriver, request: Message) -> None:
    try:
        outcome = await driver.run(request)
    except phoenixmldb.PhoenixmlError as error:
        outcome = {"error": {"code": error.code, "message": str(error)}}
    except Exception:
        outcome = {"error": {"code": "UNEXPECTED_EXCEPTION", "message": traceback.format_exc()}}
    print(json.dumps({"id": request["id"], **outcome}), flush=True)


async def main() -> None:
    # The default size depends on the number of cores, and could serialize the harness's concurrent calls.
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(32))
    driver = AsyncioDriver() if "--asyncio" in sys.argv else BlockingDriver()
    async with asyncio.TaskGroup() as tasks:
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.create_task(reply(driver, json.loads(line)))


asyncio.run(main())
