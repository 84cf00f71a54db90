"""Retry decisions and write IDs, against scripted nodes."""

import json
import re
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from harness import Driver, DriverError, ScriptedNodes, free_ports, wait_until
from harness.http_server import Request

CASES = tomllib.loads(Path(__file__).with_name("retries.toml").read_text())

DOCUMENT = {"container": "c", "name": "a.xml"}
ARGUMENTS: dict[str, dict[str, Any]] = {
    "get": DOCUMENT,
    "put": {**DOCUMENT, "content": "<a/>"},
    "patch": {**DOCUMENT, "content": "{}"},
    "query": {"query": "1"},
    "update": {"query": "delete node doc('c/a.xml')"},
    "transaction": {"steps": [{"op": "put", **DOCUMENT, "content": "<a/>"}]},
    "updating transaction": {"steps": [{"op": "update", "query": "delete node doc('c/a.xml')"}]},
    "patching transaction": {"steps": [{"op": "patch", **DOCUMENT, "content": "{}"}]},
}


def outcome_of(driver: Driver, op: str) -> str:
    try:
        driver.call(op.split()[-1], **ARGUMENTS[op])
    except DriverError as error:
        return error.code
    return "ok"


def write_ids(requests: list[Request]) -> list[list[str]]:
    headers = [request.headers["phoenixml-write-id"] for request in requests]
    assert all(re.fullmatch(r"[0-9a-fA-F]{32}(\.\d+){3}", header) for header in headers)
    return [header.split(".") for header in headers]


@pytest.mark.parametrize("name", CASES)
def test_decision(driver: Driver, name: str) -> None:
    case = CASES[name]
    with ScriptedNodes(case["answers"]) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}", **case.get("options", {}))
        assert outcome_of(driver, case["op"]) == case["outcome"]

    routes = [received.route for received in nodes.received]
    expected = case.get("requests", {})
    assert {route: routes.count(route) for route in expected} == expected, routes

    visited = [(received.node - nodes.received[0].node) % 3 for received in nodes.received]
    if case.get("nodes") == "distinct":
        assert len(set(visited)) == len(visited)
    elif "nodes" in case:
        assert visited == case["nodes"]

    requests = [received.request for received in nodes.received if received.route in ("put", "patch", "update")]
    if writes := [request for request in requests if "transaction=" not in request.target]:
        assert len({(session, sequence) for session, sequence, _, _ in write_ids(writes)}) == 1
        (body,) = {request.body for request in writes}
        assert case["op"] == "update" or body.decode() == ARGUMENTS[case["op"]]["content"]


@pytest.mark.parametrize("op", ["query", "put"])
def test_overload_is_retried_no_sooner_than_the_server_asks(driver: Driver, op: str) -> None:
    with ScriptedNodes({op: ["OVERLOADED retry_after_ms=800", "ok"]}) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}")
        assert outcome_of(driver, op) == "ok"
    first, second = (received.arrived_s for received in nodes.received if received.route == op)
    assert second - first >= 0.79


def test_a_transaction_begins_again_no_sooner_than_the_server_asks(driver: Driver) -> None:
    # The delay exceeds the deadline of the put, which therefore fails at once.
    with ScriptedNodes({"put": ["OVERLOADED retry_after_ms=1500", "ok"]}) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}", timeoutMs=1400)
        assert outcome_of(driver, "transaction") == "ok"
    first, second = (received.arrived_s for received in nodes.received if received.route == "begin")
    assert second - first >= 1.49


@pytest.mark.parametrize("op", ["transaction", "update"])
def test_a_retry_names_its_predecessor_only_after_a_conflict(driver: Driver, op: str) -> None:
    script = {
        "update": ["omitted 0", "ok"],
        "begin": [f"id t{number}@node1" for number in range(1, 5)],
        "commit": ["TXN_CONFLICT", "TXN_CONFLICT", "TXN_ABORTED", "ok"],
    }
    with ScriptedNodes(script) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}")
        assert outcome_of(driver, op) == "ok"
    begins = [received for received in nodes.received if received.route == "begin"]
    bodies = [json.loads(begin.request.body) for begin in begins]
    assert all(body["willRetry"] for body in bodies)
    assert [body.get("retryOf") for body in bodies] == [None, "t1@node1", "t2@node1", None]
    assert begins[0].node == begins[1].node == begins[2].node


def test_a_write_that_was_never_sent_is_not_in_doubt(driver: Driver) -> None:
    (closed_port,) = free_ports(1)
    driver.call("connect", connection=f"Host=127.0.0.1:{closed_port}", maxRetries=1)
    assert outcome_of(driver, "put") == "UNREACHABLE"


@pytest.mark.parametrize("op", ["put", "patch", "update"])
def test_a_lost_quorum_behind_a_load_balancer_leaves_a_write_in_doubt(driver: Driver, op: str) -> None:
    with ScriptedNodes({op: ["NO_QUORUM answering=a silent=b,c"]}) as nodes:
        driver.call("connect", url=f"http://{nodes.addresses[0]}", maxRetries=1)
        with pytest.raises(DriverError, match="OUTCOME_UNKNOWN"):
            driver.call(op, **ARGUMENTS[op])


def test_a_write_in_flight_is_not_acknowledged_by_later_ones(driver: Driver) -> None:
    with ThreadPoolExecutor() as pool, ScriptedNodes({"put": ["ok", "hang", "ok"]}) as nodes:
        driver.call("connect", connection=f"Host={nodes.addresses[0]}", discovery=False, maxRetries=0)
        driver.call("put", **ARGUMENTS["put"])
        pool.submit(outcome_of, driver, "put")
        wait_until(lambda: len(nodes.received) == 2, "the second write")
        driver.call("put", **ARGUMENTS["put"])
    ids = write_ids([received.request for received in nodes.received])
    numbers = [(int(sequence), int(acknowledged_below)) for _, sequence, acknowledged_below, _ in ids]
    assert numbers == [(1, 1), (2, 2), (3, 2)]


def test_a_node_that_is_down_does_not_end_the_wait_for_one_that_starts(driver: Driver) -> None:
    with ScriptedNodes({"put": [*["FORMING"] * 6, "ok"]}) as nodes:
        nodes.stop(1)
        driver.call("connect", connection=f"Host={','.join(nodes.addresses[:2])}", maxRetries=1)
        assert outcome_of(driver, "put") == "ok"


def test_a_write_is_not_handed_to_the_frozen_peers_of_a_minority(driver: Driver) -> None:
    with ScriptedNodes({"put": ["NO_QUORUM answering=a silent=b,c"]}) as nodes:
        driver.call("connect", connection=f"Host={','.join(nodes.addresses)}", discovery=False)
        for _ in nodes.addresses:
            driver.call("get", **DOCUMENT)
        # Nodes take turns, so the first one is next.
        minority = nodes.received[0].node
        nodes.frozen = {0, 1, 2} - {minority}
        assert outcome_of(driver, "put") == "NO_QUORUM"
    assert {received.node for received in nodes.received if received.route == "put"} == {minority}


def test_a_client_never_bypasses_a_load_balancer(driver: Driver) -> None:
    with ScriptedNodes({"get": ["ok", "NOT_LEADER leader_address=1", "ok"]}) as nodes:
        driver.call("connect", url=f"http://{nodes.addresses[0]}")
        for _ in range(4):
            driver.call("get", **DOCUMENT)
    assert {received.node for received in nodes.received} == {0}
