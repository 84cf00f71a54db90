"""The change feed, history and container settings."""

import asyncio
import contextlib
import json
from collections.abc import Iterator
from datetime import timedelta
from itertools import islice

import pytest

import phoenixmldb
from harness import Cluster
from harness.http_server import Request, Response, Server
from phoenixmldb import AsyncClient, Client


@pytest.fixture
def db(shared_cluster: Cluster) -> Iterator[Client]:
    with Client(shared_cluster.endpoints) as client:
        yield client


def test_a_feed_delivers_each_change_once_and_resumes(db: Client, container_name: str) -> None:
    container = db.create_container(container_name)
    feed = container.watch(content=True)
    start = feed.cursor
    first = container.put("a.xml", "<a>é</a>", metadata={"by": "Zoë"})
    container.put("b.png", b"\xff", media_type="image/png")
    container.put("c.json", {"n": 1})
    db.move_document(container_name, "a.xml", "d.xml")
    events = xml, binary, mapping, source, destination = list(islice(feed, 5))
    assert (xml.version, xml.xml().text, xml.metadata) == (first.version, "é", {"by": "Zoë"})
    assert (binary.content, binary.media_type, mapping.json()) == (b"\xff", "image/png", {"n": 1})
    assert (source.type, source.version, source.ends_commit) == ("delete", destination.version, False)
    with pytest.raises(ValueError, match="no content"):
        source.xml()

    again = container.watch(after=start, content=True)
    assert next(again) == xml
    assert next(container.watch(after=again.cursor)).name == "b.png"
    assert list(islice((event for page in again.pages() for event in page.events), 4)) == events[1:]
    assert list(islice(container.watch(since=first.version, page_size=1, content=True), 4)) == events[1:]
    assert next(container.watch(since=first.modified, prefix="d")).name == "d.xml"
    assert [event.type for event in islice(container.watch(after=start, where="/a"), 3)] == ["put", "delete", "put"]
    assert next(container.watch(after=start, where="xs:integer(/a) = 1")).filter_error

    for cursor in ("", "nonsense"):
        with pytest.raises(phoenixmldb.InvalidArgument):
            container.watch(after=cursor)
    with pytest.raises(phoenixmldb.QueryError):
        container.watch(where="1 +")
    with pytest.raises(ValueError, match="wait"):
        container.watch(wait=0)
    with pytest.raises(TypeError, match="cursor"):
        container.watch(cursor=start)  # type: ignore[call-arg]
    db.delete_container(container_name)
    with pytest.raises(phoenixmldb.ContainerNotFound):
        next(feed)


def test_a_cancelled_wait_loses_nothing_and_expiry_is_a_delete(shared_cluster: Cluster, container_name: str) -> None:
    async def main() -> None:
        async with AsyncClient(shared_cluster.endpoints) as db, asyncio.timeout(60):
            container = await db.create_container(container_name)
            feed = await container.watch()
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(anext(feed), 0.05)
            await container.put("a.xml", "<a/>")
            await db.update_container(container_name, expire_after=timedelta(seconds=1), confirm=True)
            assert [(await anext(feed)).type for _ in range(2)] == ["put", "delete"]
            await db.delete_container(container_name)

    asyncio.run(main())


def test_a_feed_waits_out_outages_and_ends_on_other_errors() -> None:
    def page(cursor: str) -> Response:
        members = {"events": [], "cursor": cursor, "completeTimestamp": "1", "lagMs": 0, "more": False}
        return Response(200, body=json.dumps(members).encode())

    def problem(status: int, code: str, retry: str = "never") -> Response:
        body = json.dumps({"code": code, "retry": retry}).encode()
        return Response(status, {"Content-Type": "application/problem+json"}, body)

    outage = [None, problem(503, "NO_QUORUM", "elsewhere"), problem(504, "DEADLINE_EXCEEDED")]
    script = iter([page("one"), *outage, page("two"), problem(410, "TIMESTAMP_TOO_OLD"), page("three"), None])
    targets = []

    def answer(request: Request) -> Response | None:
        if request.target == "/health":
            return Response(200)
        targets.append(request.target)
        return next(script)

    with contextlib.closing(Server(answer)) as node, Client(f"http://{node.address}", max_retries=0) as db:
        feed = db.container("c").watch()
        with pytest.raises(phoenixmldb.TimestampTooOld):
            next(feed)
        assert feed.cursor == "two"
        assert "wait=0ms" in targets[0]
        assert sum("after=one" in target for target in targets) == 4
        with pytest.raises(phoenixmldb.Unavailable):
            next(db.container("c").watch(outage_timeout=0))


def test_the_feed_of_a_removed_user_ends(secured_cluster: Cluster, container_name: str) -> None:
    secured_cluster.cli("container", "create", container_name)
    secured_cluster.add_user("consumer", "reader", "a long enough password")
    key = secured_cluster.create_key("consumer")
    with Client(secured_cluster.endpoints, tls_ca=secured_cluster.ca, api_key=key) as db:
        feed = db.container(container_name).watch(wait=0.1)
        secured_cluster.cli("user", "rm", "consumer", "--yes")
        with pytest.raises(phoenixmldb.Unauthenticated):
            list(islice(feed.pages(), 300))


def test_a_revert_restores_content_metadata_and_media_type(db: Client, container_name: str) -> None:
    container = db.create_container(container_name)
    db.update_container(container_name, history=timedelta(days=90), expire_after=timedelta(days=1))
    info = db.update_container(container_name, expire_after=timedelta(0))
    assert (info.history, info.expire_after) == (timedelta(days=90), None)
    with pytest.raises(ValueError, match="one second"):
        db.update_container(container_name, history=timedelta(microseconds=1))

    name = "a b/é"
    container.put(name, '<?xml version="1.0" encoding="ISO-8859-1"?><a>é</a>'.encode("latin-1"))
    container.put(name, '{"n": 1.10}', metadata={"by": "Zoë"})
    container.put(name, b"<\xff", media_type="application/xml")
    container.set_metadata(name, {"beyond any header": "x" * 20_000})
    container.delete(name)
    deletion, *versions = container.history(name)
    assert (deletion.type, len(versions)) == ("delete", 4)
    for version in (entry.version for entry in versions):
        old = container.get(name, at=version)
        new = container.get(name, at=container.revert(name, version))
        assert (new.content, new.metadata, new.media_type) == (old.content, old.metadata, old.media_type)
        with pytest.raises(phoenixmldb.VersionConflict):
            container.revert(name, version, if_version=version)
    with pytest.raises(phoenixmldb.DocumentNotFound):
        container.revert(name, deletion.version)
    assert list(container.history("unknown")) == []
