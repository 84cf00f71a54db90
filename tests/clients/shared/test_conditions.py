"""Version 0 means that a document must not exist. No document has the entity tag "0", so a client never sends it."""

from typing import Any

import pytest

from harness import Cluster, Driver, DriverError, ScriptedNodes
from harness.http_server import Request, Response

MISSING = {"container": "c", "name": "a.xml", "content": "<a/>", "ifVersion": "0"}
CREATIONS: dict[str, dict[str, Any]] = {
    "put": MISSING,
    "revert": {**MISSING, "version": "7"},
    "transaction": {"steps": [{"op": "put", **MISSING}]},
}


class NodesWithHistory(ScriptedNodes):
    """The revert of a deleted document looks up the label of its deletion."""

    def _perform(self, answer: str, node: int, route: str, request: Request) -> Response | None:
        if "/history/" in request.target:
            return Response(200, {"Content-Type": "application/json"}, b'{"versions": [], "more": false}')
        return super()._perform(answer, node, route, request)


@pytest.mark.parametrize("op", CREATIONS)
def test_every_attempt_to_create_has_the_standard_condition(driver: Driver, op: str) -> None:
    with NodesWithHistory({"put": ["drop", "ok"]}) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}")
        driver.call(op, **CREATIONS[op])
    puts = [received.request.headers for received in nodes.received if received.route == "put"]
    assert [(headers.get("if-match"), headers.get("if-none-match")) for headers in puts] == [(None, "*")] * 2


def test_a_patch_of_version_0_is_not_sent(driver: Driver) -> None:
    # A node ignores If-None-Match here, so the patch would be unconditional.
    with ScriptedNodes({}) as nodes:
        driver.call("connect", connection=f"Host={nodes.addresses[0]}")
        with pytest.raises(DriverError, match="version 0"):
            driver.call("patch", **(MISSING | {"content": "{}"}))
    assert nodes.received == []


@pytest.mark.parametrize("op", ["put", "transaction"])
def test_version_0_only_creates(driver: Driver, shared_cluster: Cluster, container_name: str, op: str) -> None:
    def create(content: str) -> None:
        put = MISSING | {"container": container_name, "content": content}
        driver.call(op, **(put if op == "put" else {"steps": [{"op": "put", **put}]}))

    driver.call("connect", connection=shared_cluster.connection_string)
    driver.call("createContainer", container=container_name)
    create("<first/>")
    # Each client documents one of these.
    with pytest.raises(DriverError, match=r"^(DOCUMENT_EXISTS|VERSION_CONFLICT)"):
        create("<second/>")
    assert driver.call("get", container=container_name, name="a.xml")["content"] == "<first/>"
