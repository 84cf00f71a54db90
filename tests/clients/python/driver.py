"""The driver of the Python clients, for the protocol in tests/clients/README.md: driver.py [--asyncio]"""

import asyncio
import json
import sys
import traceback
from collections.abc import Callable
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


def token_source(tokens: list[str]) -> Callable[[], str]:
    def next_token() -> str:
        if not tokens:
            raise RuntimeError("no tokens are left")
        return tokens.pop(0)

    return next_token


def bulk_entries(request: Message) -> list[tuple[str, str, None, None, str | None]]:
    return [(it["name"], it["content"], None, None, it.get("label")) for it in request["documents"]]


def stamp(version: phoenixmldb.DocumentInfo | phoenixmldb.DocumentVersion) -> list[str]:
    author = version.author
    return [version.label or "", author.id if author else "", (author and author.name) or ""]


def identity(caller: phoenixmldb.Caller) -> Message:
    return {"user": caller.user, "name": caller.name or "", "groups": caller.groups}


def if_version(request: Message) -> int | None:
    return 0 if request.get("createOnly") else int(request["ifVersion"]) if "ifVersion" in request else None


def put_options(request: Message) -> Message:
    return {"if_version": if_version(request), "label": request.get("label")}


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
        if request["op"] == "connect":
            nodes, options = connection_arguments(request)
            if "tokens" in request:
                options["token_callback"] = token_source(request["tokens"])
            self.client = phoenixmldb.Client(nodes, **options)
            return {}
        if "token" not in request:
            return self.execute(self.client, request)
        with self.client.with_token(request["token"]) as view:
            return self.execute(view, request)

    def execute(self, client: phoenixmldb.Client, request: Message) -> Message:
        match request:
            case {"op": "whoami"}:
                return identity(client.who_am_i())
            case {"op": "addLabels", "container": container, "labels": labels}:
                return {"labels": (client.update_container(container, add_labels=labels)).labels}
            case {"op": "setLabel", "container": container, "name": name}:
                client.container(container).set_label(name, request.get("label"))
            case {"op": "putMany", "container": container}:
                client.container(container).put_many(bulk_entries(request))
            case {"op": "info", "container": container, "name": name}:
                return {"stamp": stamp(client.container(container).info(name))}
            case {"op": "history", "container": container, "name": name}:
                return {"stamps": [stamp(version) for version in client.container(container).history(name)]}
            case {"op": "changes", "container": container, "since": since}:
                feed = client.container(container).watch(since=int(since))
                return {"stamp": stamp(next(feed))}
            case {"op": "createContainer", "container": container}:
                client.create_container(container, if_not_exists=True)
            case {"op": "put", "container": container, "name": name, "content": content}:
                stored = client.container(container).put(name, content, **put_options(request))
                return {"version": str(stored.version)}
            case {"op": "get", "container": container, "name": name}:
                document = client.container(container).get(name, **read_options(request))
                return described(document)
            case {"op": "delete", "container": container, "name": name}:
                client.container(container).delete(name)
            case {"op": "query", "query": query}:
                result = client.query(query, **query_options(request))
                return {"items": result.texts(), "stale": is_stale(result.summary)}
            case {"op": "csv", "query": query}:
                client.query_csv(query)
            case {"op": "stream", "query": query}:
                with client.stream(query) as items:
                    list(items)
            case {"op": "exists", "container": container, "name": name}:
                client.container(container).exists(name)
            case {"op": "open", "container": container, "name": name}:
                with client.container(container).open(name):
                    pass
            case {"op": "list", "container": container}:
                next(client.container(container).list(), None)
            case {"op": "revert", "container": container, "name": name, "version": version}:
                client.container(container).revert(name, int(version), if_version=if_version(request))
            case {"op": "expire", "container": container, "afterMs": after_ms}:
                confirm = request.get("confirm", False)
                info = client.update_container(container, expire_after=after_ms * MS, confirm=confirm)
                return {"afterMs": info.expire_after and info.expire_after // MS}
            case {"op": "update", "query": query}:
                return {"items": client.update(query, **isolation(request)).texts()}
            case {"op": "patch", "container": container, "name": name, "content": content}:
                patched = client.container(container).patch(name, content, if_version=if_version(request))
                return {"version": str(patched.version)}
            case {"op": "transaction", "steps": steps, "form": "manual"}:
                with client.transaction(**transaction_options(request)) as transaction:
                    self.run_steps(transaction, steps)
            case {"op": "transaction", "steps": steps, "form": "other callback"}:
                client.run_transaction(
                    lambda transaction: self.run_steps(transaction, steps), **transaction_options(request)
                )
            case {"op": "transaction", "steps": steps}:
                client.run_transaction(
                    lambda transaction: self.run_steps(transaction, steps), **transaction_options(request)
                )
            case {"op": "deploy", "folder": folder}:
                deployment = client.deploy(folder, name=request.get("name"))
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
                    transaction.put(container, name, content, **put_options(step))
                case {"op": "patch", "container": container, "name": name, "content": content}:
                    transaction.patch(container, name, content)
                case {"op": "setLabel", "container": container, "name": name}:
                    transaction.set_label(container, name, step.get("label"))
                case _:
                    transaction.update(step["query"])


class AsyncioDriver:
    client: phoenixmldb.AsyncClient

    async def run(self, request: Message) -> Message:
        if request["op"] == "connect":
            nodes, options = connection_arguments(request)
            if "tokens" in request:
                next_token = token_source(request["tokens"])
                options["token_callback"] = lambda: asyncio.to_thread(next_token)
            self.client = phoenixmldb.AsyncClient(nodes, **options)
            return {}
        if "token" not in request:
            return await self.execute(self.client, request)
        async with self.client.with_token(request["token"]) as view:
            return await self.execute(view, request)

    async def execute(self, client: phoenixmldb.AsyncClient, request: Message) -> Message:
        match request:
            case {"op": "whoami"}:
                return identity(await client.who_am_i())
            case {"op": "addLabels", "container": container, "labels": labels}:
                return {"labels": (await client.update_container(container, add_labels=labels)).labels}
            case {"op": "setLabel", "container": container, "name": name}:
                await client.container(container).set_label(name, request.get("label"))
            case {"op": "putMany", "container": container}:
                await client.container(container).put_many(bulk_entries(request))
            case {"op": "info", "container": container, "name": name}:
                return {"stamp": stamp(await client.container(container).info(name))}
            case {"op": "history", "container": container, "name": name}:
                return {"stamps": [stamp(version) async for version in client.container(container).history(name)]}
            case {"op": "changes", "container": container, "since": since}:
                feed = await client.container(container).watch(since=int(since))
                return {"stamp": stamp(await anext(feed))}
            case {"op": "createContainer", "container": container}:
                await client.create_container(container, if_not_exists=True)
            case {"op": "put", "container": container, "name": name, "content": content}:
                stored = await client.container(container).put(name, content, **put_options(request))
                return {"version": str(stored.version)}
            case {"op": "get", "container": container, "name": name}:
                document = await client.container(container).get(name, **read_options(request))
                return described(document)
            case {"op": "delete", "container": container, "name": name}:
                await client.container(container).delete(name)
            case {"op": "query", "query": query}:
                result = await client.query(query, **query_options(request))
                return {"items": result.texts(), "stale": is_stale(result.summary)}
            case {"op": "csv", "query": query}:
                await client.query_csv(query)
            case {"op": "stream", "query": query}:
                async with client.stream(query) as items:
                    async for _ in items:
                        pass
            case {"op": "exists", "container": container, "name": name}:
                await client.container(container).exists(name)
            case {"op": "open", "container": container, "name": name}:
                async with client.container(container).open(name):
                    pass
            case {"op": "list", "container": container}:
                await anext(client.container(container).list(), None)
            case {"op": "revert", "container": container, "name": name, "version": version}:
                await client.container(container).revert(name, int(version), if_version=if_version(request))
            case {"op": "expire", "container": container, "afterMs": after_ms}:
                confirm = request.get("confirm", False)
                info = await client.update_container(container, expire_after=after_ms * MS, confirm=confirm)
                return {"afterMs": info.expire_after and info.expire_after // MS}
            case {"op": "update", "query": query}:
                return {"items": (await client.update(query, **isolation(request))).texts()}
            case {"op": "patch", "container": container, "name": name, "content": content}:
                patched = await client.container(container).patch(name, content, if_version=if_version(request))
                return {"version": str(patched.version)}
            case {"op": "transaction", "steps": steps, "form": "manual"}:
                async with client.transaction(**transaction_options(request)) as transaction:
                    await self.run_steps(transaction, steps)
            case {"op": "transaction", "steps": steps, "form": "other callback"}:
                await client.run_transaction(
                    lambda transaction: self.run_steps(transaction, steps), **transaction_options(request)
                )
            case {"op": "transaction", "steps": steps}:
                await client.run_transaction(
                    lambda transaction: self.run_steps(transaction, steps), **transaction_options(request)
                )
            case {"op": "deploy", "folder": folder}:
                deployment = await client.deploy(folder, name=request.get("name"))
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
                    await transaction.put(container, name, content, **put_options(step))
                case {"op": "patch", "container": container, "name": name, "content": content}:
                    await transaction.patch(container, name, content)
                case {"op": "setLabel", "container": container, "name": name}:
                    await transaction.set_label(container, name, step.get("label"))
                case _:
                    await transaction.update(step["query"])


async def reply(driver: BlockingDriver | AsyncioDriver, request: Message) -> None:
    try:
        outcome = await driver.run(request)
    except phoenixmldb.PhoenixmlError as error:
        reason = f" [token: {error.metadata['token']}]" if "token" in error.metadata else ""
        cause = f" [cause: {error.__cause__}]" if error.__cause__ else ""
        outcome = {"error": {"code": error.code, "message": f"{error}{reason}{cause}"}}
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
