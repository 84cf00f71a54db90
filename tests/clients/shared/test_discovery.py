"""Discovery, and how a client stays with the cluster of its seeds, against scripted nodes."""

from collections.abc import Iterator

import pytest

from harness import Driver, DriverError, ScriptedNodes, wait_until

DOCUMENT = {"container": "c", "name": "a.xml"}


@pytest.fixture
def nodes() -> Iterator[ScriptedNodes]:
    with ScriptedNodes({}) as nodes:
        yield nodes


def callees(driver: Driver, nodes: ScriptedNodes) -> set[int]:
    """Makes two rounds of writes, and returns the nodes that executed them."""
    nodes.received.clear()
    for _ in range(2 * len(nodes.addresses)):
        driver.call("put", **DOCUMENT, content="<a/>")
    return {received.node for received in nodes.received}


def wait_for_callees(driver: Driver, nodes: ScriptedNodes, expected: set[int]) -> None:
    def is_settled() -> bool:
        called = callees(driver, nodes)
        assert called <= expected
        return called == expected

    wait_until(is_settled, f"requests to the nodes {expected}", timeout_s=20)


def nodes_with_credentials(nodes: ScriptedNodes) -> set[int]:
    return {seen.node for seen in nodes.seen if "authorization" in seen.request.headers}


@pytest.mark.parametrize("login", ["", ";ApiKey=pxk_1"])
def test_a_client_discovers_other_nodes(driver: Driver, nodes: ScriptedNodes, login: str) -> None:
    nodes.requires_login = bool(login)
    driver.call("connect", connection=f"Host={nodes.addresses[0]}{login}")
    wait_for_callees(driver, nodes, {0, 1, 2})
    assert {received.request.headers.get("phoenixml-cluster") for received in nodes.received[1:]} == {"ours"}


def test_a_failed_discovery_is_repeated(driver: Driver) -> None:
    with ScriptedNodes({"topology": ["CONTROL_UNAVAILABLE", "status 502", "ok"]}) as nodes:
        driver.call("connect", connection=f"Host={nodes.addresses[0]}")
        wait_for_callees(driver, nodes, {0, 1, 2})


def test_a_seed_on_the_minority_side_leads_to_the_majority(driver: Driver) -> None:
    with ScriptedNodes({"put": ["NO_QUORUM answering=a silent=b,c", "ok"]}) as nodes:
        driver.call("connect", connection=f"Host={nodes.addresses[0]}")
        driver.call("put", **DOCUMENT, content="<a/>")
    assert nodes.received[-1].node != 0


def test_an_address_in_another_cluster_gets_no_request_and_no_credentials(driver: Driver, nodes: ScriptedNodes) -> None:
    nodes.incarnations[1] = "theirs"
    driver.call("connect", connection=f"Host={nodes.addresses[0]};ApiKey=pxk_1", maxRetries=0)
    wait_for_callees(driver, nodes, {0, 2})
    assert nodes_with_credentials(nodes) == {0, 2}


def test_an_address_that_names_no_cluster_gets_no_credentials(driver: Driver, nodes: ScriptedNodes) -> None:
    nodes.incarnations[1] = ""
    driver.call("connect", connection=f"Host={nodes.addresses[0]};ApiKey=pxk_1", maxRetries=0)
    wait_for_callees(driver, nodes, {0, 2})
    assert nodes_with_credentials(nodes) == {0, 2}
    assert {seen.route for seen in nodes.seen if seen.node == 1} == {"health"}


def test_a_named_leader_is_verified_too(driver: Driver) -> None:
    with ScriptedNodes({"put": ["NOT_LEADER leader_address=1", "ok"]}) as nodes:
        nodes.advertised = nodes.addresses[:1]
        nodes.incarnations[1] = "theirs"
        driver.call("connect", connection=f"Host={nodes.addresses[0]}")
        assert callees(driver, nodes) == {0}


@pytest.mark.parametrize("seeds", [1, 2])
def test_a_node_that_moves_to_another_cluster_is_left(driver: Driver, nodes: ScriptedNodes, seeds: int) -> None:
    driver.call("connect", connection=f"Host={','.join(nodes.addresses[:seeds])}", maxRetries=0)
    wait_for_callees(driver, nodes, {0, 1, 2})
    nodes.incarnations[1] = "theirs"
    wait_for_callees(driver, nodes, {0, 2})


def test_an_outage_does_not_move_a_client_to_the_cluster_of_one_seed(driver: Driver, nodes: ScriptedNodes) -> None:
    nodes.advertised = nodes.addresses[:2]
    driver.call("connect", connection=f"Host={','.join(nodes.advertised)}")
    wait_for_callees(driver, nodes, {0, 1})
    nodes.incarnations[1] = "theirs"
    nodes.stop(0)
    with pytest.raises(DriverError, match="another cluster"):
        callees(driver, nodes)
    assert nodes.received == []


@pytest.mark.parametrize("seeds", [1, 2])
def test_a_client_follows_its_seeds_to_a_new_cluster(driver: Driver, nodes: ScriptedNodes, seeds: int) -> None:
    driver.call("connect", connection=f"Host={','.join(nodes.addresses[:seeds])}", maxRetries=0)
    wait_for_callees(driver, nodes, {0, 1, 2})
    nodes.incarnations[:seeds] = ["restored"] * seeds
    nodes.advertised = nodes.addresses[:seeds]
    wait_until(lambda: callees(driver, nodes) == set(range(seeds)), "requests to the new cluster only", timeout_s=20)
    assert {received.request.headers["phoenixml-cluster"] for received in nodes.received} == {"restored"}
