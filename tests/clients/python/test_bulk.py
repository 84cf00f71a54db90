"""Bulk loads that do not store every document, and other members that only a prepared response can show."""

import asyncio
import contextlib
import json
import pickle
from collections.abc import Iterator

import pytest

from harness import Cluster
from harness.http_server import Response, Server
from phoenixmldb import AsyncClient, Client, Container, DocumentsRejected, PhoenixmlError

REJECTION = {"line": 1, "name": "bad", "code": "MALFORMED_DOCUMENT", "detail": "not closed"}


@contextlib.contextmanager
def answered_with(status: int, body: dict[str, object]) -> Iterator[Container]:
    media_type = "application/json" if status == 200 else "application/problem+json"
    server = Server(lambda _: Response(status, {"Content-Type": media_type}, json.dumps(body).encode()))
    with contextlib.closing(server), Client(f"http://{server.address}") as db:
        yield db.container("c")


def test_the_error_follows_the_last_batch(shared_cluster: Cluster, container_name: str) -> None:
    async def load() -> tuple[DocumentsRejected, int | None]:
        async with AsyncClient(shared_cluster.endpoints) as db:
            container = await db.create_container(container_name)
            with pytest.raises(DocumentsRejected) as raised:
                await container.put_many((str(n), "<a/>" if n % 1000 == 999 else "<a>") for n in range(6000))
            return raised.value, (await db.query(f"count(collection('{container_name}'))")).one()

    error, count = asyncio.run(load())
    assert (error.stored, count, len(error.rejected)) == (6, 6, 5994)
    copied = pickle.loads(pickle.dumps(error))
    assert (copied.stored, copied.rejected[-1].name) == (6, "5998")


@pytest.mark.parametrize(("status", "code"), [(200, {}), (422, {"code": "DOCUMENTS_REJECTED"})])
def test_rejections_of_any_length_raise_with_old_and_new_servers(status: int, code: dict[str, object]) -> None:
    errors = [REJECTION | {"help": "x" * 2000}] * 1000
    body = code | {"stored": 1, "failed": 1000, "errors": errors}
    with answered_with(status, body) as container, pytest.raises(DocumentsRejected) as raised:
        container.put_many({"bad": "<a>"})
    assert (raised.value.stored, len(raised.value.rejected)) == (1, 1000)


def test_another_problem_ends_the_load() -> None:
    problem: dict[str, object] = {"code": "WRITE_ID_REUSED", "stored": 0, "errors": [REJECTION]}
    with answered_with(422, problem) as container, pytest.raises(PhoenixmlError, match="WRITE_ID_REUSED"):
        container.put_many({"bad": "<a>"})


def test_a_failed_unique_index_says_whether_it_is_enforced() -> None:
    index = {"name": "i", "definition": "a unique", "state": "failed"}
    with answered_with(200, {"indexes": [index | {"enforced": True}, index]}) as container:
        assert [it.enforced for it in container.indexes()] == [True, False]
