"""The tokens of an identity provider, and documents that only some of its users may see."""

import base64
import http.client
import json
import ssl
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from typing import Any

import pytest

from harness import Cluster, Driver, DriverError, Provider, ScriptedNodes, wait_until

DOCUMENT = {"container": "c", "name": "a.xml", "content": "<a/>"}


def administer(cluster: Cluster, method: str, path: str, body: object) -> None:
    login = base64.b64encode(f"{cluster.user}:{cluster.password}".encode()).decode()
    context = ssl.create_default_context(cafile=cluster.ca)
    with closing(http.client.HTTPSConnection(cluster.nodes[0].address, context=context, timeout=60)) as connection:
        headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}
        connection.request(method, f"/v1/{path}", json.dumps(body), headers)
        response = connection.getresponse()
        assert response.status == 200, response.read()


@pytest.fixture(scope="module")
def provider(secured_cluster: Cluster) -> Iterator[Provider]:
    put = partial(administer, secured_cluster, "PUT")
    with Provider() as provider:
        put("roles/editor", {"grants": ["get,query,put,delete:test*", "get,query,put,delete:test*@embargo"]})
        put("providers/corp", {"issuer": provider.issuer, "audience": provider.audience})
        put("providers/corp/groups/newsroom", {"roles": ["editor"]})
        put("providers/corp/groups/public", {"roles": ["reader"]})
        yield provider


def credentials(nodes: ScriptedNodes) -> list[str | None]:
    return [received.request.headers.get("authorization") for received in nodes.received]


def test_an_embargo_from_draft_to_withdrawal(
    driver: Driver, secured_cluster: Cluster, provider: Provider, container_name: str
) -> None:
    # The connections have the administrator's certificate, which a view must not benefit from either.
    pem = secured_cluster.directory / f"{container_name}.pem"
    secured_cluster.cli("key", "certificate", secured_cluster.user, "--to", str(pem))
    tls = f"TlsCa={secured_cluster.ca};TlsCertificate={pem};TlsKey={pem}"
    driver.call("connect", connection=f"Host={secured_cluster.endpoints};{tls}")
    article: dict[str, Any] = {"container": container_name, "name": "a.xml"}
    anna, ben = provider.token("anna", ["newsroom"], name="Anna"), provider.token("ben", ["public"])
    editor: Callable[..., Any] = partial(driver.call, token=anna, **article)
    reader: Callable[..., Any] = partial(driver.call, token=ben, **article)
    embargoed, published = ["embargo", "corp:anna", "Anna"], ["", "corp:anna", "Anna"]

    def public() -> Any:
        return reader("query", query="sort(collection()/*/name())")["items"]

    driver.call("createContainer", container=container_name)
    assert driver.call("addLabels", container=container_name, labels=["Embargo"])["labels"] == ["embargo"]
    draft = editor("put", content="<draft/>", label="embargo")["version"]
    final = editor("put", content="<final/>")["version"]
    documents = [
        {"name": "b.xml", "content": "<small/>", "label": "embargo"},
        {"name": "c.xml", "content": f"<streamed>{'x' * 2**20}</streamed>", "label": "embargo"},
        {"name": "d.xml", "content": "<news/>"},
    ]
    editor("putMany", documents=documents)
    editor("transaction", steps=[{"op": "put", **article, "name": "e.xml", "content": "<e/>", "label": "embargo"}])
    assert editor("info")["stamp"] == editor("changes", since=draft)["stamp"] == embargoed
    assert public() == ["news"]
    with pytest.raises(DriverError, match=r"^DOCUMENT_NOT_FOUND"):
        reader("get")
    with pytest.raises(DriverError, match="is not a label"):
        editor("put", content="<final/>", label="")

    editor("transaction", steps=[{"op": "setLabel", **article}])
    editor("put", name="e.xml", content="<e/>", label="-")
    editor("putMany", documents=[documents[0] | {"label": "-"}])
    assert public() == ["e", "final", "news", "small"]
    assert editor("history")["stamps"] == [published, embargoed, embargoed]
    assert reader("history")["stamps"] == [["", "", ""]]

    # A revert neither brings back an old label nor drops the current one, even after a deletion.
    editor("revert", version=final, ifVersion=editor("get")["version"])
    assert editor("info")["stamp"] == published
    unlabeled = reader("get")["version"]
    # This much metadata is reverted with a batch.
    administer(secured_cluster, "PATCH", f"containers/{container_name}/metadata/a.xml", {"notes": "x" * 13_000})
    annotated = reader("get")["version"]
    editor("setLabel", label="embargo")
    for version in (unlabeled, annotated):
        editor("revert", version=version, ifVersion=editor("get")["version"])
        assert editor("info")["stamp"] == embargoed
        editor("delete")
        editor("revert", version=version, ifVersion="0")
        assert editor("info")["stamp"] == embargoed
    assert public() == ["e", "news", "small"]
    assert driver.call("whoami")["user"] == secured_cluster.user


def test_each_call_has_the_current_token(driver: Driver, secured_cluster: Cluster, provider: Provider) -> None:
    anna, ben = provider.token("anna", ["newsroom", "chess"], name="Anna"), provider.token("ben", ["public"])
    expired = provider.token("anna", ["newsroom"], exp=1)
    connection = f"Host={secured_cluster.endpoints};TlsCa={secured_cluster.ca}"
    driver.call("connect", connection=connection, tokens=[anna, expired, ben])
    caller = driver.call("whoami")
    assert (caller["user"], caller["name"], caller["groups"]) == ("corp:anna", "Anna", ["newsroom"])
    with pytest.raises(DriverError, match=r"(?s)^UNAUTHENTICATED.*\[token: expired]") as raised:
        driver.call("whoami")
    assert expired not in raised.value.message
    assert driver.call("whoami", token=anna)["user"] == "corp:anna"
    assert driver.call("whoami")["user"] == "corp:ben"
    with pytest.raises(DriverError, match=r"(?s)^UNAUTHENTICATED.*\[cause: no tokens are left]"):
        driver.call("whoami")


def test_a_retry_asks_for_a_token_and_stays_in_doubt_without_one(driver: Driver) -> None:
    with ScriptedNodes({"put": ["drop", "ok", "drop"]}) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}", tokens=["a", "b\n", "c"])
        driver.call("put", **DOCUMENT)
        with pytest.raises(DriverError, match=r"(?s)^OUTCOME_UNKNOWN.*\[cause: no tokens are left]"):
            driver.call("put", **DOCUMENT)
    assert credentials(nodes) == ["Bearer a", "Bearer b", "Bearer c"]


def test_a_view_never_sends_the_credentials_of_its_client(driver: Driver) -> None:
    with ScriptedNodes({"commit": ["drop", "ok"], "put": ["ok", "PERMISSION_DENIED"]}) as nodes:
        driver.call("connect", connection=f"Host={nodes.addresses[0]};ApiKey=pxk_1")
        transact = partial(driver.call, "transaction", steps=[{"op": "put", **DOCUMENT}], token="t")
        transact()
        with pytest.raises(DriverError, match=r"^PERMISSION_DENIED"):
            transact()
        wait_until(lambda: any(seen.route == "topology" for seen in nodes.seen), "discovery")
    sent = {(seen.route, seen.request.headers.get("authorization")) for seen in nodes.seen if seen.route != "health"}
    assert sent == {(route, "Bearer t") for route in ("topology", "begin", "put", "commit", "rollback")}


@pytest.mark.parametrize("token", ["", "s3cret\r\nX-Other: 1", "s3crét"])
def test_a_token_that_no_header_can_carry_is_neither_sent_nor_shown(driver: Driver, token: str) -> None:
    with ScriptedNodes({}) as nodes:
        driver.call("connect", connection=f"Host={nodes.addresses[0]}", tokens=[token])
        for view in ({}, {"token": token}):
            with pytest.raises(DriverError, match="printable ASCII") as raised:
                driver.call("put", **DOCUMENT, **view)
            assert "s3cr" not in raised.value.message
    assert nodes.seen == []


@pytest.mark.parametrize(("callback", "view"), [({"tokens": ["t"]}, {}), ({}, {"token": "t"})])
def test_a_token_is_not_sent_unencrypted(driver: Driver, callback: dict[str, Any], view: dict[str, Any]) -> None:
    def connect_and_put(address: str) -> None:
        driver.call("connect", connection=f"Host={address}", **callback)
        driver.call("put", **DOCUMENT, **view)

    with ScriptedNodes({}) as nodes, pytest.raises(DriverError, match=r"not encrypted|unencrypted"):
        # This address reaches the node, but does not count as loopback.
        connect_and_put(nodes.addresses[0].replace("127.0.0.1", "0.0.0.0"))
    assert nodes.seen == []


def test_labels_that_a_node_has_ignored_are_an_error(driver: Driver) -> None:
    with ScriptedNodes({}) as nodes:
        driver.call("connect", connection=f"Host={nodes.addresses[0]}")
        with pytest.raises(DriverError, match=r"^UNSUPPORTED"):
            driver.call("addLabels", container="c", labels=["embargo"])
