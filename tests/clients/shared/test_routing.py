"""A request for one document goes first to the leader of its shard."""

import contextlib
import json
from collections.abc import Iterator

import pytest

from harness import Cluster, Driver, LossyProxy, ScriptedNodes, wait_until

DOCUMENT = {"container": "c", "name": "a"}
HASH_MAX = 2**64 - 1
TWO_SHARDS_AT_NODE_1 = [(0, 0, 1), (1, HASH_MAX, 1)]

# The hashes of the container "c" and `name_for(length)`, from the PyPI package xxhash. They cover each branch of XXH3.
HASHES = {
    3: 0x3BC93B66BCB0D1C8,
    4: 0x29374477F7BA740D,
    7: 0x4C44CBDA6981FB7A,
    8: 0x4844D0A8280E9734,
    9: 0x6F9E52EE2DE96691,
    15: 0xA4115FBD6D6A36A9,
    16: 0x436FE722836581A9,
    17: 0xF4839C3F941B31F0,
    32: 0x0960391F84E69A0A,
    33: 0xDCACC5AE42C27D1B,
    64: 0x4DED514966F22201,
    65: 0xB4E587060754AC8C,
    96: 0xDE7B3FE6DAC4898F,
    97: 0x980997E493F3308C,
    128: 0xC75450FA2D0D2120,
    129: 0xE4D5DFD2150BEE36,
    143: 0x3F03D315B1B70F53,
    144: 0x065FC02FD4F6B3B8,
    239: 0x1B9A6AB05AF2E008,
    240: 0x361828D060F54993,
}

# The hash of the container "c" and the empty name, from the same package.
EMPTY_NAME_HASH = 0x4ED00DCF6D58E981
COMPACT_KEY_MASK = 2**40 - 1


def name_for(length: int) -> str:
    """A name for which this many bytes are hashed."""
    return "a" if length == 3 else ("é" + "".join(map(str, range(200))))[: length - 3]


@pytest.fixture
def nodes() -> Iterator[ScriptedNodes]:
    with ScriptedNodes({}) as nodes:
        nodes.shards = TWO_SHARDS_AT_NODE_1
        yield nodes


def connect(driver: Driver, nodes: ScriptedNodes, **options: object) -> None:
    """Connects to all nodes, and waits until the client uses the topology."""
    driver.call("connect", connection=f"Host={','.join(nodes.addresses)}", **options)
    wait_for_callees(driver, nodes, {1})


def callees(driver: Driver, nodes: ScriptedNodes, op: str = "get", **arguments: object) -> set[int]:
    """Makes as many calls as there are nodes, and returns the nodes that received them."""
    nodes.received.clear()
    for _ in nodes.addresses:
        driver.call(op, **(DOCUMENT | arguments))
    return {received.node for received in nodes.received}


def wait_for_callees(driver: Driver, nodes: ScriptedNodes, expected: set[int]) -> None:
    wait_until(lambda: callees(driver, nodes) == expected, f"requests to the nodes {expected}", timeout_s=30)


@pytest.mark.parametrize("discovery", [True, False])
def test_requests_for_one_document_go_to_the_leader(driver: Driver, nodes: ScriptedNodes, discovery: bool) -> None:
    connect(driver, nodes, discovery=discovery)
    for op in ("get", "put", "patch", "delete"):
        assert callees(driver, nodes, op, content="{}") == {1}, op
    assert callees(driver, nodes, "query", query="1") == {0, 1, 2}
    assert callees(driver, nodes, stale=True) == {0, 1, 2}
    assert [seen.route for seen in nodes.seen].count("topology") == 1


def test_a_transaction_stays_on_its_node(driver: Driver, nodes: ScriptedNodes) -> None:
    connect(driver, nodes)
    assert callees(driver, nodes, "transaction", steps=[{"op": "put", **DOCUMENT, "content": "{}"}]) == {0, 1, 2}
    begins, puts = ([it.node for it in nodes.received if it.route == route] for route in ("begin", "put"))
    assert puts == begins


def test_a_name_is_hashed_as_by_the_server(driver: Driver, nodes: ScriptedNodes) -> None:
    nodes.shards = [(hashed, hashed, 1) for hashed in HASHES.values()]
    nodes.original_names = {"renamed": "c"}
    connect(driver, nodes)
    assert [length for length in HASHES if callees(driver, nodes, name=name_for(length)) != {1}] == []
    assert callees(driver, nodes, container="renamed") == {1}
    assert callees(driver, nodes, container="other") == {0, 1, 2}
    assert callees(driver, nodes, name=name_for(241)) == {0, 1, 2}


def test_a_name_in_a_compact_container_is_hashed_as_by_the_server(driver: Driver, nodes: ScriptedNodes) -> None:
    compact = [EMPTY_NAME_HASH & ~COMPACT_KEY_MASK | hashed & COMPACT_KEY_MASK for hashed in HASHES.values()]
    nodes.shards = [(hashed, hashed, 1) for hashed in compact] + [(HASHES[3], HASHES[3], 2)]
    nodes.original_names = {"colocated": "c", "spread": "c"}
    nodes.compact_containers = ["c", "colocated"]
    connect(driver, nodes)
    assert [length for length in HASHES if callees(driver, nodes, name=name_for(length)) != {1}] == []
    assert callees(driver, nodes, container="colocated") == {1}
    assert callees(driver, nodes, container="spread") == {2}
    assert callees(driver, nodes, name=name_for(241)) == {0, 1, 2}


def test_a_discovered_leader_is_used(driver: Driver, nodes: ScriptedNodes) -> None:
    driver.call("connect", connection=f"Host={nodes.addresses[0]}")
    wait_for_callees(driver, nodes, {1})


def test_without_discovery_a_leader_outside_the_seeds_is_never_called(driver: Driver, nodes: ScriptedNodes) -> None:
    driver.call("connect", connection=f"Host={nodes.addresses[0]},{nodes.addresses[2]}", discovery=False)
    for _ in range(3):
        assert callees(driver, nodes) == {0, 2}
    assert "topology" in [seen.route for seen in nodes.seen]
    assert 1 not in {seen.node for seen in nodes.seen}


def test_a_client_with_one_url_does_not_ask_for_leaders(driver: Driver, nodes: ScriptedNodes) -> None:
    driver.call("connect", url=f"http://{nodes.addresses[0]}")
    callees(driver, nodes)
    assert {(seen.node, seen.route) for seen in nodes.seen} == {(0, "get")}


def test_a_leader_in_another_cluster_gets_no_request(driver: Driver, nodes: ScriptedNodes) -> None:
    nodes.incarnations[1] = "theirs"
    driver.call("connect", connection=f"Host={nodes.addresses[0]}", maxRetries=0)
    wait_for_callees(driver, nodes, {0, 2})
    assert callees(driver, nodes) == {0, 2}
    assert {seen.route for seen in nodes.seen if seen.node == 1} == {"health"}


def test_a_new_leader_is_learned_without_a_failure(driver: Driver, nodes: ScriptedNodes) -> None:
    connect(driver, nodes)
    nodes.shards = [(0, HASH_MAX, 2)]
    wait_for_callees(driver, nodes, {2})
    routes = [seen.route for seen in nodes.seen]
    assert routes.count("topology") == 2
    assert routes.count("get") >= 100


def test_a_leader_that_is_down_costs_no_retry(driver: Driver, nodes: ScriptedNodes) -> None:
    # A request on a pooled connection might have arrived, which would make its repetition a retry.
    nodes.keeps_connections = False
    connect(driver, nodes, maxRetries=0)
    nodes.stop(1)
    assert callees(driver, nodes, "put", content="{}") == {0, 2}


@pytest.mark.parametrize("code", ["SHUTTING_DOWN", "NOT_LEADER", "NO_QUORUM", "FORMING"])
def test_a_leader_that_turns_a_request_away_costs_no_retry_and_is_forgotten(driver: Driver, code: str) -> None:
    with ScriptedNodes({"put": [code, "ok"]}) as nodes:
        nodes.shards = [(0, HASH_MAX, 1)]
        connect(driver, nodes, maxRetries=0)
        driver.call("put", **DOCUMENT, content="{}")
        assert [received.node == 1 for received in nodes.received if received.route == "put"] == [True, False]
        assert callees(driver, nodes) == {0, 1, 2}


@pytest.mark.parametrize("placement", ["spread", "compact", "colocated"])
def test_the_documents_of_a_renamed_container_are_read_at_their_real_leaders(
    driver: Driver, shared_cluster: Cluster, container_name: str, placement: str
) -> None:
    names = [f"o{number}.xml" for number in range(12)]
    renamed = f"{container_name}-renamed"
    driver.call("connect", connection=shared_cluster.connection_string)
    options = ["--compact"] if placement == "compact" else []
    if placement == "colocated":
        driver.call("createContainer", container=f"{container_name}-first")
        options = ["--colocate-with", f"{container_name}-first"]
    shared_cluster.cli("container", "create", container_name, *options)
    for name in names:
        driver.call("put", container=container_name, name=name, content="<a/>")
    shared_cluster.cli("container", "rename", container_name, renamed)

    with contextlib.ExitStack() as stack:
        proxies = {node.name: stack.enter_context(LossyProxy(node.address)) for node in shared_cluster.nodes}
        for proxy in proxies.values():
            proxy.aliases = {other.node_address: other.address for other in proxies.values()}

        def is_read_at_its_leader(name: str) -> bool:
            driver.call("get", container=renamed, name=name)
            leader = json.loads(shared_cluster.cli("locate", renamed, name, "--json"))["leader"]
            return leader in proxies and any(f"/{name}" in request.target for request in proxies[leader].requests)

        # Leaders can still move after the faults of other tests.
        def all_are_read_at_their_leaders() -> bool:
            shared_cluster.wait_healthy()
            driver.call("connect", connection=f"Host={','.join(proxy.address for proxy in proxies.values())}")
            driver.call("query", query="1")
            for proxy in proxies.values():
                proxy.requests.clear()
            return all(map(is_read_at_its_leader, names))

        wait_until(all_are_read_at_their_leaders, "reads at the leaders", timeout_s=60)
