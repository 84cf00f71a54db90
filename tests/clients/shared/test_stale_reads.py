"""A read is stale only if no reachable node has a quorum, and only if its result says so."""

from typing import Any

import pytest

from harness import Cluster, Driver, DriverError, ScriptedNodes, wait_until
from harness.scripted import option

DOCUMENT = {"container": "c", "name": "a.xml"}
MARKED: dict[str, dict[str, Any]] = {"get": DOCUMENT, "query": {"query": "1"}}
UNMARKED: dict[str, dict[str, Any]] = {
    "exists": DOCUMENT,
    "open": DOCUMENT,
    "revert": {**DOCUMENT, "version": "7", "ifVersion": "8"},
    "list": {"container": "c"},
    "csv": {"query": "1"},
    "stream": {"query": "1"},
}
MINORITY = {route: ["minority"] for route in ("get", "metadata", "documents", "query")}


def consistencies(nodes: ScriptedNodes) -> list[object]:
    return [option(received.request, "consistency") for received in nodes.received]


@pytest.mark.parametrize("op", MARKED)
@pytest.mark.parametrize("retries", [0, 3])
def test_a_node_with_a_quorum_is_preferred_to_a_stale_read(driver: Driver, op: str, retries: int) -> None:
    with ScriptedNodes({op: ["minority", "minority", "ok"]}) as nodes:
        # The other two nodes are discovered.
        driver.call("connect", connection=f"Host={nodes.addresses[0]}", maxRetries=retries)
        assert not driver.call(op, **MARKED[op])["stale"]
    assert consistencies(nodes) == ["strong"] * 3
    assert len({received.node for received in nodes.received}) == 3


@pytest.mark.parametrize("op", MARKED)
def test_a_marked_read_falls_back_after_every_node(driver: Driver, op: str) -> None:
    with ScriptedNodes(MINORITY) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}")
        assert driver.call(op, **MARKED[op])["stale"]
    assert consistencies(nodes) == ["strong", "strong", "strong", "stale"]
    assert len({received.node for received in nodes.received[:3]}) == 3


def test_a_query_falls_back_if_no_node_reaches_the_timestamp_oracle(driver: Driver) -> None:
    with ScriptedNodes({"query": ["CLOCK_UNAVAILABLE"] * 3 + ["minority"]}) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}")
        assert driver.call("query", query="1")["stale"]
    assert consistencies(nodes) == ["strong", "strong", "strong", "stale"]


def test_unreachable_nodes_do_not_prevent_the_fallback(driver: Driver) -> None:
    with ScriptedNodes(MINORITY) as nodes:
        nodes.stop(0)
        nodes.frozen = {2}
        driver.call("connect", connection=f"Host={nodes.addresses[1]}")
        assert driver.call("get", **DOCUMENT)["stale"]
    assert consistencies(nodes) == ["strong", "stale"]


@pytest.mark.parametrize("wait", ["SHARD_UNAVAILABLE", "OVERLOADED"])
def test_a_node_that_will_serve_soon_is_waited_for(driver: Driver, wait: str) -> None:
    with ScriptedNodes({"get": ["minority", wait, "minority", "ok"]}) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}")
        assert not driver.call("get", **DOCUMENT)["stale"]


@pytest.mark.parametrize(("answers", "is_stale"), [(["minority", "minority", "ok"], False), (["minority"], True)])
def test_a_load_balancer_gets_the_chance_to_choose_another_node(
    driver: Driver, answers: list[str], is_stale: bool
) -> None:
    with ScriptedNodes({"get": answers}) as nodes:
        driver.call("connect", url=f"http://{nodes.addresses[0]}")
        assert driver.call("get", **DOCUMENT)["stale"] == is_stale


def test_a_document_that_the_minority_lacks_is_not_reported_as_missing(driver: Driver) -> None:
    with ScriptedNodes({"get": [*["minority"] * 3, "DOCUMENT_NOT_FOUND"]}) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}")
        with pytest.raises(DriverError, match=r"^NO_QUORUM"):
            driver.call("get", **DOCUMENT)
    assert consistencies(nodes)[-1] == "stale"


@pytest.mark.parametrize("op", [*UNMARKED, *MARKED])
def test_an_unmarked_or_strong_read_never_falls_back(driver: Driver, op: str) -> None:
    with ScriptedNodes(MINORITY) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}", maxRetries=0)
        with pytest.raises(DriverError, match=r"^NO_QUORUM"):
            driver.call(op, **(UNMARKED.get(op) or {**MARKED[op], "strong": True}))
    assert consistencies(nodes) == ["strong"] * 3


def test_a_real_minority_stays_readable_and_says_so(
    driver: Driver, disrupted_cluster: Cluster, container_name: str
) -> None:
    document = {"container": container_name, "name": "a.xml"}
    driver.call("connect", connection=disrupted_cluster.connection_string)
    driver.call("createContainer", container=container_name)
    driver.call("put", **document, content="<a/>")
    survivor, *others = disrupted_cluster.nodes
    count = f"count(collection('{container_name}'))"
    stale_count = ("query", count, "--consistency", "stale", "--endpoint", survivor.address)
    wait_until(lambda: disrupted_cluster.run_cli(*stale_count).stdout.strip() == "1", "a stale read of the document")
    for node in others:
        node.kill()

    wait_until(lambda: driver.call("get", **document)["stale"], "the end of the survivor's leases")
    counted = driver.call("query", query=count)
    assert (counted["items"], counted["stale"]) == (["1"], True)
    for op, arguments in [("exists", document), ("update", {"query": f"delete node doc('{container_name}/a.xml')"})]:
        with pytest.raises(DriverError, match=r"^NO_QUORUM"):
            driver.call(op, **arguments)
