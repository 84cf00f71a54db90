"""Queries, updates and transactions go first to the leader of the home that the server has reported."""

import contextlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from harness import Driver, DriverError, ScriptedNodes, wait_until

HASH_MAX = 2**64 - 1
LOW, HIGH = "0", str(HASH_MAX)
ANY_NODE = {0, 1, 2}
HOMES_MAX = 1024

DOCUMENT = {"container": "c", "name": "a"}
PUT = {"op": "put", **DOCUMENT, "content": "{}"}
QUERIES = ["query", "csv", "stream", "update"]
FORMS = ["callback", "other callback", "manual"]


@pytest.fixture
def nodes(driver: Driver) -> Iterator[ScriptedNodes]:
    """Node 1 leads the home LOW, and node 2 the home HIGH. The driver is connected, and knows that."""
    with ScriptedNodes({}) as nodes:
        nodes.shards = [(0, 2**63 - 1, 1), (2**63, HASH_MAX, 2)]
        connect(driver, nodes)
        yield nodes


def connect(driver: Driver, nodes: ScriptedNodes, **options: object) -> None:
    driver.call("connect", connection=f"Host={','.join(nodes.addresses)}", **options)
    wait_until(lambda: len(callees(driver, nodes, "get", **DOCUMENT)) == 1, "the topology", timeout_s=30)


def call(driver: Driver, op: str, **arguments: Any) -> None:
    driver.call(op, **{"query": "1", "steps": [PUT], **arguments})


def callees(driver: Driver, nodes: ScriptedNodes, op: str, **arguments: Any) -> set[int]:
    """Makes as many calls as there are nodes, and returns the nodes that received them."""
    nodes.received.clear()
    for _ in nodes.addresses:
        call(driver, op, **arguments)
    return {received.node for received in nodes.received}


def teach(driver: Driver, nodes: ScriptedNodes, home: object, op: str, **arguments: Any) -> None:
    nodes.home = home
    call(driver, op, **arguments)


def fifth_parts(nodes: ScriptedNodes) -> list[str]:
    ids = [received.request.headers.get("phoenixml-write-id") for received in nodes.received]
    return [".".join(write_id.split(".")[4:]) for write_id in ids if write_id]


@pytest.mark.parametrize("op", [*QUERIES, "transaction"])
def test_the_only_shard_needs_no_home(driver: Driver, nodes: ScriptedNodes, op: str) -> None:
    nodes.shards = [(0, HASH_MAX, 1)]
    connect(driver, nodes)
    assert callees(driver, nodes, op) == {1}
    assert not any(fifth_parts(nodes))
    assert callees(driver, nodes, "query", stale=True) == ANY_NODE


def test_the_last_known_leader_is_not_taken_for_the_only_one(driver: Driver, nodes: ScriptedNodes) -> None:
    teach(driver, nodes, HIGH, "query")
    nodes.script["query"] = ["SHUTTING_DOWN", "ok"]
    teach(driver, nodes, None, "query")
    assert callees(driver, nodes, "query") == ANY_NODE


@pytest.mark.parametrize("op", [*QUERIES, "transaction"])
def test_a_home_is_learned_replaced_and_forgotten(driver: Driver, nodes: ScriptedNodes, op: str) -> None:
    assert callees(driver, nodes, op) == ANY_NODE
    for home, expected in [(LOW, {1}), (HIGH, {2}), (None, ANY_NODE)]:
        teach(driver, nodes, home, op)
        assert callees(driver, nodes, op) == expected, home


@pytest.mark.parametrize("other", [{"query": "2"}, {"container": "c"}, {"shardKey": "k"}])
def test_a_home_belongs_to_a_text_a_container_and_a_shard_key(
    driver: Driver, nodes: ScriptedNodes, other: dict[str, str]
) -> None:
    teach(driver, nodes, LOW, "query")
    teach(driver, nodes, HIGH, "query", **other)
    assert callees(driver, nodes, "query", **other) == {2}
    nodes.home = LOW
    assert callees(driver, nodes, "query") == {1}


@pytest.mark.parametrize(
    "home", [5, "", "-1", "+1", " 1", "1.2", "1_0", "\u0661", str(2**64), "9" * 5000, {}], ids=type
)
def test_a_malformed_home_is_ignored(driver: Driver, nodes: ScriptedNodes, home: object) -> None:
    nodes.home = home
    for op in ("transaction", "update"):
        assert callees(driver, nodes, op) == ANY_NODE
        assert not any(fifth_parts(nodes))


def test_a_stale_read_neither_uses_nor_teaches_a_home(driver: Driver, nodes: ScriptedNodes) -> None:
    teach(driver, nodes, LOW, "query")
    nodes.home = HIGH
    assert callees(driver, nodes, "query", stale=True) == ANY_NODE
    nodes.home = LOW
    assert callees(driver, nodes, "query") == {1}


def test_a_read_that_falls_back_to_a_stale_one_teaches_no_home(driver: Driver, nodes: ScriptedNodes) -> None:
    nodes.script["query"] = ["minority"]
    teach(driver, nodes, HIGH, "query")
    nodes.received.clear()
    call(driver, "update")
    assert fifth_parts(nodes) == [""]


def test_a_statement_in_a_transaction_neither_uses_nor_teaches_a_home(driver: Driver, nodes: ScriptedNodes) -> None:
    steps = [{"op": "update", "query": "1"}]
    teach(driver, nodes, LOW, "update")
    teach(driver, nodes, HIGH, "transaction", steps=steps)
    assert callees(driver, nodes, "transaction", steps=steps) == {2}
    assert not any(fifth_parts(nodes))
    nodes.home = LOW
    assert callees(driver, nodes, "update") == {1}


@pytest.mark.parametrize("home", [None, LOW, HIGH])
def test_all_attempts_of_an_update_name_the_same_home(driver: Driver, nodes: ScriptedNodes, home: str | None) -> None:
    teach(driver, nodes, home, "update")
    nodes.received.clear()
    nodes.script["update"] = ["held", "TXN_CONFLICT", "ok"]
    with ThreadPoolExecutor() as pool:
        update = pool.submit(call, driver, "update")
        wait_until(lambda: nodes.received, "the first attempt")
        teach(driver, nodes, "7", "query")
        nodes.release.set()
        update.result()
    call(driver, "update")
    assert fifth_parts(nodes) == [home or ""] * 3 + ["7"]


def test_an_update_without_retries_begins_its_transaction_at_its_home(driver: Driver, nodes: ScriptedNodes) -> None:
    connect(driver, nodes, maxRetries=0)
    teach(driver, nodes, LOW, "update")
    teach(driver, nodes, HIGH, "update", query="2")
    nodes.home = LOW
    assert callees(driver, nodes, "update") == {1}
    assert not any(fifth_parts(nodes))


@pytest.mark.parametrize(("op", "route"), [("query", "query"), ("update", "update"), ("transaction", "begin")])
def test_a_leader_that_turns_a_request_away_is_forgotten(
    driver: Driver, nodes: ScriptedNodes, op: str, route: str
) -> None:
    teach(driver, nodes, LOW, op)
    nodes.script[route] = ["NOT_LEADER", "ok"]
    call(driver, op)
    assert callees(driver, nodes, op) == ANY_NODE


def test_a_client_without_discovery_routes_among_its_seeds(driver: Driver, nodes: ScriptedNodes) -> None:
    driver.call("connect", connection=f"Host={','.join(nodes.addresses)}", discovery=False)
    nodes.seen.clear()
    assert callees(driver, nodes, "query") == ANY_NODE
    assert [seen.route for seen in nodes.seen].count("topology") == 1
    nodes.home = HIGH
    wait_until(lambda: callees(driver, nodes, "query") == {2}, "queries at the leader", timeout_s=30)


def test_the_homes_of_another_cluster_are_dropped(driver: Driver, nodes: ScriptedNodes) -> None:
    teach(driver, nodes, LOW, "update")
    nodes.incarnations = ["restored"] * 3
    with contextlib.suppress(DriverError):
        call(driver, "get", **DOCUMENT)
    nodes.received.clear()
    call(driver, "update")
    assert fifth_parts(nodes) == [""]


def test_the_oldest_home_is_evicted(driver: Driver, nodes: ScriptedNodes) -> None:
    for number in range(HOMES_MAX + 1):
        teach(driver, nodes, LOW, "query", query=str(number))
    nodes.received.clear()
    call(driver, "update", query="1")
    call(driver, "update", query="0")
    assert fifth_parts(nodes) == [LOW, ""]


@pytest.mark.parametrize("form", FORMS)
def test_each_callback_has_its_own_home(driver: Driver, nodes: ScriptedNodes, form: str) -> None:
    teach(driver, nodes, LOW, "transaction", form=form)
    for other in set(FORMS) - {form}:
        teach(driver, nodes, HIGH, "transaction", form=other)
    nodes.home = LOW
    assert callees(driver, nodes, "transaction", form=form) == {1}


@pytest.mark.parametrize("form", ["callback", "manual"])
def test_each_shard_key_of_a_transaction_has_its_own_home(driver: Driver, nodes: ScriptedNodes, form: str) -> None:
    teach(driver, nodes, LOW, "transaction", form=form, shardKey="north")
    teach(driver, nodes, HIGH, "transaction", form=form, shardKey="south")
    teach(driver, nodes, None, "transaction", form=form)
    for key, home, leader in [("north", LOW, 1), ("south", HIGH, 2)]:
        nodes.home = home
        assert callees(driver, nodes, "transaction", form=form, shardKey=key) == {leader}
        assert not any(key in repr(received.request) for received in nodes.received)


def test_a_transaction_that_wrote_nothing_keeps_the_home(driver: Driver, nodes: ScriptedNodes) -> None:
    teach(driver, nodes, LOW, "transaction")
    nodes.script["commit"] = ["empty"]
    assert callees(driver, nodes, "transaction", steps=[]) == {1}


def test_a_retry_after_a_conflict_stays_on_its_node(driver: Driver, nodes: ScriptedNodes) -> None:
    teach(driver, nodes, LOW, "transaction")
    nodes.received.clear()
    nodes.script["commit"] = ["held TXN_CONFLICT", "ok"]
    with ThreadPoolExecutor() as pool:
        conflicting = pool.submit(call, driver, "transaction")
        wait_until(lambda: nodes.script["commit"] == ["ok"], "the first commit")
        teach(driver, nodes, HIGH, "transaction")
        nodes.release.set()
        conflicting.result()
    call(driver, "transaction")
    assert [received.node for received in nodes.received if received.route == "begin"] == [1, 1, 1, 2]
