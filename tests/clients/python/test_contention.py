"""Locking reads, and retries that wait for contended documents."""

import asyncio
import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

import phoenixmldb
from harness import Cluster, ScriptedNodes
from phoenixmldb import AsyncClient, AsyncTransaction, Client, Container, Transaction

WRITERS = 4
INCREMENTS = 20


@pytest.fixture
def db(shared_cluster: Cluster) -> Iterator[Client]:
    with Client(shared_cluster.endpoints) as client:
        yield client


@pytest.fixture
def counters(db: Client, container_name: str) -> Container:
    container = db.create_container(container_name)
    container.put("n.json", {"n": 0})
    return container


def test_concurrent_threads_lose_no_increment(db: Client, counters: Container) -> None:
    def increment(transaction: Transaction) -> None:
        number = transaction.get(counters.name, "n.json", for_update=True).json()["n"]
        transaction.put(counters.name, "n.json", {"n": number + 1})

    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(lambda _: db.run_transaction(increment), range(INCREMENTS)))
    assert counters.get("n.json").json() == {"n": INCREMENTS}


def test_concurrent_tasks_lose_no_increment(shared_cluster: Cluster, counters: Container) -> None:
    async def increment(transaction: AsyncTransaction) -> None:
        number = (await transaction.get(counters.name, "n.json", for_update=True)).json()["n"]
        await transaction.put(counters.name, "n.json", {"n": number + 1})

    async def main() -> None:
        async with AsyncClient(shared_cluster.endpoints) as db:
            await asyncio.gather(*(db.run_transaction(increment) for _ in range(INCREMENTS)))

    asyncio.run(main())
    assert counters.get("n.json").json() == {"n": INCREMENTS}


@pytest.mark.parametrize("name", ["n.json", "missing.json"])
def test_the_second_locking_read_conflicts(db: Client, counters: Container, name: str) -> None:
    with db.transaction() as first, db.transaction() as second:
        first.get(counters.name, "n.json", for_update=True)
        with pytest.raises(phoenixmldb.DocumentNotFound):
            first.get(counters.name, "missing.json", for_update=True)
        with pytest.raises(phoenixmldb.TransactionConflict):
            second.get(counters.name, name, for_update=True)
        with pytest.raises(phoenixmldb.TransactionConflict):
            second.commit()
        first.put(counters.name, name, {"n": 1})
    assert counters.get(name).json() == {"n": 1}


def test_a_locking_read_of_a_changed_document_conflicts(db: Client, counters: Container) -> None:
    with db.transaction() as transaction:
        counters.put("n.json", {"n": 1})
        with pytest.raises(phoenixmldb.TransactionConflict):
            transaction.get(counters.name, "n.json", for_update=True)
        transaction.rollback()


def test_a_read_only_transaction_cannot_lock(db: Client, counters: Container) -> None:
    with db.transaction(read_only=True) as transaction, pytest.raises(phoenixmldb.PhoenixmlError, match="read-only"):
        transaction.get(counters.name, "n.json", for_update=True)


def test_a_transaction_without_retries_announces_none() -> None:
    with ScriptedNodes({}) as nodes, Client(nodes.addresses[0]) as db:
        db.run_transaction(lambda _: None, max_retries=0)
        with db.transaction():
            pass
    bodies = [json.loads(received.request.body) for received in nodes.received if received.route == "begin"]
    assert bodies == [{"isolation": "serializable", "readOnly": False}] * 2
