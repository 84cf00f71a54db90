"""Streams, uploads and cancellation, where the blocking and the asyncio client differ."""

import asyncio
import io
from collections.abc import Callable
from pathlib import Path

import pytest

import phoenixmldb
from harness import Cluster, ScriptedNodes, wait_until
from phoenixmldb import AsyncClient, Client, Content
from phoenixmldb._asyncio_transport import AsyncioTransport
from phoenixmldb._http import Exchange
from phoenixmldb._retry import ConnectTimeout

LARGE = b"<a>" + b"x" * (3 << 20) + b"</a>"


class Pipe:
    """A file that cannot seek."""

    def __init__(self, content: bytes) -> None:
        self.read: Callable[[int], bytes] = io.BytesIO(content).read


class Blocking:
    def put(self, nodes: list[str], content: Content) -> None:
        with Client(nodes, discovery=False) as db:
            db.container("c").put("a.xml", content)

    def read(self, nodes: list[str]) -> bytes:
        with Client(nodes) as db, db.container("c").open("a.xml") as document:
            return document.read()

    def stream(self, nodes: list[str], received: list[object]) -> None:
        with Client(nodes) as db, db.stream("1") as items:
            received.extend(items)


class Asyncio:
    def put(self, nodes: list[str], content: Content) -> None:
        async def run() -> None:
            async with AsyncClient(nodes, discovery=False) as db:
                await db.container("c").put("a.xml", content)

        asyncio.run(run())

    def read(self, nodes: list[str]) -> bytes:
        async def run() -> bytes:
            async with AsyncClient(nodes) as db, db.container("c").open("a.xml") as document:
                return await document.read(1) + b"".join([chunk async for chunk in document])

        return asyncio.run(run())

    def stream(self, nodes: list[str], received: list[object]) -> None:
        async def run() -> None:
            async with AsyncClient(nodes) as db, db.stream("1") as items:
                async for item in items:
                    received.append(item)

        asyncio.run(run())


Api = Blocking | Asyncio
both_apis = pytest.mark.parametrize("api", [Blocking(), Asyncio()], ids=["blocking", "asyncio"])


@both_apis
def test_a_file_is_rewound_for_a_retry(api: Api, tmp_path: Path) -> None:
    (tmp_path / "a.xml").write_bytes(LARGE)
    with ScriptedNodes({"put": ["drop", "ok"]}) as nodes:
        api.put(nodes.addresses, tmp_path / "a.xml")
    assert [received.request.body == LARGE for received in nodes.received] == [True, True]


@both_apis
def test_a_pipe_is_not_sent_again(api: Api) -> None:
    with ScriptedNodes({"put": ["drop", "ok"]}) as nodes, pytest.raises(phoenixmldb.OutcomeUnknown):
        api.put(nodes.addresses, Pipe(LARGE))
    assert [received.request.body == LARGE for received in nodes.received] == [True]


@both_apis
def test_a_document_that_is_cut_off_raises(api: Api) -> None:
    with ScriptedNodes({"get": ["ok", "cut"]}) as nodes:
        assert api.read(nodes.addresses) == b"<a/>"
        with pytest.raises(phoenixmldb.Unavailable, match=r"(?s)incomplete.*read the document again"):
            api.read(nodes.addresses)


@both_apis
@pytest.mark.parametrize("ending", ["no-summary", "late SHARD_UNAVAILABLE"])
def test_a_stream_is_retried_only_before_its_first_item(api: Api, ending: str) -> None:
    received: list[object] = []
    with ScriptedNodes({"query": ["cut", ending, "ok"]}) as nodes, pytest.raises(phoenixmldb.Unavailable):
        api.stream(nodes.addresses, received)
    assert (received, len(nodes.received)) == ([1], 2)


def test_a_document_stream_may_outlast_the_timeout() -> None:
    with ScriptedNodes({"get": ["trickle"]}) as nodes, Client(nodes.addresses, timeout=1) as db:
        document = db.container("c").open("a.xml")
        with document:
            assert document.read() == b"<a/>"


def test_a_long_name_is_routed_to_its_leader() -> None:
    with ScriptedNodes({}) as nodes, Client(nodes.addresses) as db:
        nodes.shards = [(0, 2**64 - 1, 1)]
        for _ in range(4):
            db.container("c").get("a" * 500)
    assert [received.node for received in nodes.received[1:]] == [1] * 3


def test_a_restarting_node_behind_a_load_balancer_uses_up_no_retries() -> None:
    script = {"query": ["FORMING", "FORMING", "ok"]}
    with ScriptedNodes(script) as nodes, Client(f"http://{nodes.addresses[0]}", max_retries=1) as db:
        assert db.query("1").one() == 1


def test_a_transaction_with_a_cancelled_write_cannot_commit() -> None:
    async def run(nodes: ScriptedNodes) -> None:
        async with AsyncClient(nodes.addresses) as db, db.transaction() as transaction:
            write = asyncio.create_task(transaction.put("c", "a.xml", "<a/>"))
            await asyncio.to_thread(wait_until, lambda: len(nodes.received) == 2, "the write")
            write.cancel()
            await asyncio.wait([write])

    with ScriptedNodes({"put": ["hang"]}) as nodes, pytest.raises(phoenixmldb.TransactionAborted):
        asyncio.run(run(nodes))
    assert [received.route for received in nodes.received] == ["begin", "put", "rollback"]


def test_a_cancelled_task_rolls_back_and_leaves_the_client_usable() -> None:
    async def run(nodes: ScriptedNodes) -> None:
        async with AsyncClient(nodes.addresses[0], discovery=False) as db:
            update = asyncio.create_task(db.run_transaction(lambda transaction: transaction.update("()")))
            await asyncio.to_thread(wait_until, lambda: len(nodes.received) == 2, "the update")
            update.cancel()
            with pytest.raises(asyncio.CancelledError):
                await update
            await db.container("c").put("a.xml", "<a/>")
        assert asyncio.all_tasks() == {asyncio.current_task()}

    with ScriptedNodes({"update": ["hang"]}) as nodes:
        asyncio.run(run(nodes))
    assert [received.route for received in nodes.received] == ["begin", "update", "rollback", "put"]


def test_a_stale_result_becomes_a_table_only_on_request() -> None:
    with ScriptedNodes({"query": ["minority"]}) as nodes, Client(nodes.addresses) as db:
        result = db.query("1")
        assert repr(result) == "<Result ['1'] (stale)>"
        for convert in (result.to_pandas, result.to_arrow):
            with pytest.raises(phoenixmldb.Unavailable, match="stale"):
                convert()
        assert db.query("1", consistency="stale").to_pandas()["value"].tolist() == [1]


def test_an_update_passes_its_isolation_and_timeout_to_the_server() -> None:
    with ScriptedNodes({}) as nodes, Client(nodes.addresses) as db:
        db.update("()", isolation="snapshot", timeout=5)
    (update,) = nodes.received
    assert update.request.target == "/v1/update?timeout=5000ms&replayable=true"
    assert b'"isolation": "snapshot"' in update.request.body


def test_an_asyncio_client_serves_many_tasks_on_successive_loops(shared_cluster: Cluster, container_name: str) -> None:
    db = AsyncClient(shared_cluster.endpoints)
    names = [f"{number:03}.xml" for number in range(300)]

    async def load() -> None:
        container = await db.create_container(container_name)
        assert await container.put_many((name, f"<a>{name}</a>") for name in names) == []

    async def read() -> list[str]:
        async with db:
            documents = await asyncio.gather(*map(db.container(container_name).get, names))
        return [document.xml().text for document in documents]

    asyncio.run(load())
    assert asyncio.run(read()) == names


def test_the_blocking_client_works_inside_an_event_loop() -> None:
    """Notebooks run their cells in one."""

    async def cell(nodes: ScriptedNodes) -> list[int]:
        with Client(nodes.addresses) as db:
            return list(db.query("1"))

    with ScriptedNodes({"query": ["drop", "ok"]}) as nodes:
        assert asyncio.run(cell(nodes)) == [1]


def test_the_connect_timeout_grows_while_connections_time_out(monkeypatch: pytest.MonkeyPatch) -> None:
    timeouts = []

    async def connect_slowly(_: object, exchange: Exchange) -> None:
        timeouts.append(exchange.connect_timeout_s)
        raise ConnectTimeout

    monkeypatch.setattr(AsyncioTransport, "send", connect_slowly)
    with ScriptedNodes({}) as nodes, pytest.raises(phoenixmldb.Unavailable):
        asyncio.run(AsyncClient(nodes.addresses).query("1"))
    assert timeouts == [1, 2, 4, 4]
