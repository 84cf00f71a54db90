"""Undeletion, purges and expiry, through the client and through plain HTTP."""

import json
from collections.abc import Iterator
from contextlib import closing
from datetime import timedelta
from http.client import HTTPConnection
from typing import Any

import pytest

import phoenixmldb
from harness import Cluster, wait_until
from phoenixmldb import Client, Container, DeletedContainer


@pytest.fixture
def db(shared_cluster: Cluster) -> Iterator[Client]:
    with Client(shared_cluster.endpoints) as client:
        yield client


@pytest.fixture
def orders(db: Client, container_name: str) -> Container:
    container = db.create_container(container_name)
    container.put("a", "<a/>")
    return container


def send(db: Client, method: str, path: str, body: object = None) -> Any:
    headers = {"Content-Type": "application/json", "Idempotency-Key": "same"}
    with closing(HTTPConnection(db.nodes[0], timeout=60)) as connection:
        connection.request(method, f"/v1/{path}", None if body is None else json.dumps(body), headers)
        return json.load(connection.getresponse())


def retained(db: Client, name: str) -> list[DeletedContainer]:
    return [deleted for deleted in db.deleted_containers() if deleted.name == name]


def has_content(container: Container, name: str) -> bool:
    return any(version.type == "put" for version in container.history(name))


def test_containers_of_one_name_are_undeleted_separately(db: Client, orders: Container) -> None:
    db.delete_container(orders.name)
    db.create_container(orders.name).put("a", "<second/>")
    db.delete_container(orders.name)
    first, second = retained(db, orders.name)
    assert first.created <= first.deleted < first.retained_until
    for _ in range(2):
        db.undelete_container(first)
    assert orders.get("a").text == "<a/>"
    with pytest.raises(phoenixmldb.AlreadyExists):
        db.undelete_container(second)
    with pytest.raises(phoenixmldb.InvalidArgument):
        db.undelete_container(second, "")
    with pytest.raises(TypeError, match="deleted_containers"):
        db.undelete_container(orders.name)  # type: ignore[arg-type]
    db.undelete_container(second, f"{orders.name}-2")
    assert db.container(f"{orders.name}-2").get("a").text == "<second/>"
    assert not retained(db, orders.name)


@pytest.mark.parametrize("exists", [True, False])
def test_a_purged_container_cannot_be_undeleted(db: Client, orders: Container, exists: bool) -> None:
    db.delete_container(orders.name)
    (deleted,) = retained(db, orders.name)
    if exists:
        db.create_container(orders.name)
    assert db.delete_container(orders.name, purge=True) == exists
    assert not retained(db, orders.name)
    with pytest.raises(phoenixmldb.ContainerNotFound):
        db.undelete_container(deleted)
    with pytest.raises(phoenixmldb.ContainerNotFound):
        db.delete_container(orders.name, purge=True)
    assert not db.delete_container(orders.name, purge=True, if_exists=True)


@pytest.mark.parametrize("exists", [True, False])
def test_a_purge_erases_the_versions_of_one_document(orders: Container, exists: bool) -> None:
    orders.put("ab", "<kept/>")
    orders.delete("ab")
    with pytest.raises(phoenixmldb.VersionConflict):
        orders.delete("a", purge=True, if_version=1)
    if not exists:
        orders.delete("a")
    assert has_content(orders, "a")
    assert orders.delete("a", purge=True) == exists
    assert not has_content(orders, "a")
    assert has_content(orders, "ab")
    with pytest.raises(phoenixmldb.DocumentNotFound):
        orders.delete("typo", purge=True)
    assert not orders.delete("typo", purge=True, if_exists=True)


def test_a_retried_purge_gets_the_same_response(db: Client, orders: Container) -> None:
    for path in [f"containers/{orders.name}/documents/a", f"containers/{orders.name}"]:
        first, second = (send(db, "DELETE", f"{path}?purge=true") for _ in range(2))
        assert first["deleted"]
        assert first == second


def test_an_invalid_request_changes_nothing(db: Client, orders: Container) -> None:
    for target in ["?purge=maybe", "/documents/a?purge=maybe", "/documents/a?purge=true&transaction=1"]:
        problem = send(db, "DELETE", f"containers/{orders.name}{target}")
        assert problem["status"] == 400
        assert "purge" in problem["detail"]
    assert orders.exists("a")
    send(db, "DELETE", f"containers/{orders.name}?purge=false")
    (deleted,) = retained(db, orders.name)
    for wrong_id, status in [(orders.name, 400), (-1, 400), (2**64, 400), (2**64 - 1, 404)]:
        assert send(db, "POST", f"deleted-containers/{wrong_id}/undelete", {"name": "b"})["status"] == status
    for body in [None, {}, {"name": 1}, {"name": "a/b"}, {"name": "b", "other": 1}]:
        assert send(db, "POST", f"deleted-containers/{deleted.id}/undelete", body)["status"] == 400
    assert retained(db, orders.name) == [deleted]


def test_a_denied_purge_deletes_nothing(secured_cluster: Cluster, container_name: str) -> None:
    cluster = secured_cluster
    cluster.cli("container", "create", container_name)
    cluster.cli("role", "set", "deleter", *(f"{action}:{container_name}" for action in ["get", "put", "delete"]))
    cluster.add_user("deleter", "deleter", cluster.password)
    with Client(cluster.endpoints, user="deleter", password=cluster.password, tls_ca=cluster.ca) as db:
        orders = db.container(container_name)
        orders.put("a", "<a/>")
        with pytest.raises(phoenixmldb.PermissionDenied, match="needs container"):
            orders.delete("a", purge=True)
        assert orders.exists("a")


def test_only_a_delete_by_expiry_is_marked(db: Client, orders: Container) -> None:
    orders.put("b", "<b/>")
    feed = orders.watch()
    orders.delete("b")
    db.update_container(orders.name, expire_after=timedelta(seconds=1), confirm=True)
    wait_until(lambda: not orders.exists("a"), "the expiry")
    assert [(event.name, event.expired) for event in [next(feed), next(feed)]] == [("b", False), ("a", True)]
    assert [version.expired for version in orders.history("a")] == [True, False]
