"""A request whose response is lost takes effect exactly once."""

from collections.abc import Iterator

import pytest

from harness import Cluster, Driver, LossyProxy


@pytest.fixture
def proxy(shared_cluster: Cluster, driver: Driver, container_name: str) -> Iterator[LossyProxy]:
    """A proxy to which the driver is connected. The container holds `n.xml`, a counter at 0."""
    with LossyProxy(shared_cluster.nodes[0].address) as proxy:
        driver.call("connect", url=proxy.url)
        driver.call("createContainer", container=container_name)
        driver.call("put", container=container_name, name="n.xml", content="<n>0</n>")
        yield proxy


def increment(container: str) -> str:
    return f"let $n := doc('{container}/n.xml')/n return replace value of node $n with xs:integer($n) + 1"


def counter(driver: Driver, container: str) -> str:
    return str(driver.call("get", container=container, name="n.xml")["content"])


def test_a_retried_put_does_not_overwrite_a_later_write(
    driver: Driver, proxy: LossyProxy, shared_cluster: Cluster, container_name: str
) -> None:
    proxy.lose_response("^PUT", afterwards=lambda: shared_cluster.cli("query", increment(container_name)))
    driver.call("put", container=container_name, name="n.xml", content="<n>10</n>")
    assert counter(driver, container_name) == "<n>11</n>"


def test_a_retried_conditional_put_reports_its_own_success(
    driver: Driver, proxy: LossyProxy, container_name: str
) -> None:
    loss = proxy.lose_response("^PUT")
    stored = driver.call("put", container=container_name, name="new.xml", content="<new/>", createOnly=True)
    assert loss.has_happened
    assert driver.call("get", container=container_name, name="new.xml")["version"] == stored["version"]


def test_a_retried_delete_reports_its_own_success(driver: Driver, proxy: LossyProxy, container_name: str) -> None:
    loss = proxy.lose_response("^DELETE")
    driver.call("delete", container=container_name, name="n.xml")
    assert loss.has_happened
    assert driver.call("query", query=f"count(collection('{container_name}'))")["items"] == ["0"]


@pytest.mark.parametrize("request_line", [r"^POST /v1/transactions(\?|$)", "^POST /v1/update", "/commit"])
def test_a_transaction_applies_once(driver: Driver, proxy: LossyProxy, container_name: str, request_line: str) -> None:
    loss = proxy.lose_response(request_line)
    driver.call("transaction", steps=[{"op": "update", "query": increment(container_name)}])
    assert loss.has_happened
    assert counter(driver, container_name) == "<n>1</n>"


def test_a_retried_update_applies_once_and_returns_its_result(
    driver: Driver, proxy: LossyProxy, container_name: str
) -> None:
    loss = proxy.lose_response("^POST /v1/update")
    query = f"string(doc('{container_name}/n.xml')), {increment(container_name)}"
    assert driver.call("update", query=query)["items"] == ["0"]
    assert loss.has_happened
    assert counter(driver, container_name) == "<n>1</n>"


@pytest.mark.parametrize(
    "code", ["DEADLINE_EXCEEDED", "FORMING", "NO_QUORUM", "OVERLOADED", "SHUTTING_DOWN", "TXN_ABORTED", "TXN_CONFLICT"]
)
def test_an_update_that_a_proxy_repeats_applies_once(
    driver: Driver, proxy: LossyProxy, container_name: str, code: str
) -> None:
    loss = proxy.repeat("^POST /v1/update", code)
    query = f"string(doc('{container_name}/n.xml')), {increment(container_name)}"
    assert driver.call("update", query=query)["items"] == ["0"]
    assert loss.has_happened
    assert counter(driver, container_name) == "<n>1</n>"


LONG_TEXT = "string-join((1 to 7000) ! '0123456789')"


def test_an_update_whose_long_result_is_lost_applies_once(
    driver: Driver, proxy: LossyProxy, container_name: str
) -> None:
    loss = proxy.lose_response("^POST /v1/update")
    assert driver.call("update", query=f"{LONG_TEXT}, {increment(container_name)}")["items"] == ["0123456789" * 7000]
    assert loss.has_happened
    assert counter(driver, container_name) == "<n>1</n>"


def test_a_long_result_is_computed_again_if_nothing_was_changed(driver: Driver, proxy: LossyProxy) -> None:
    loss = proxy.lose_response("^POST /v1/update")
    assert driver.call("update", query=LONG_TEXT)["items"] == ["0123456789" * 7000]
    assert loss.has_happened


def test_a_retried_patch_does_not_overwrite_a_later_write(
    driver: Driver, proxy: LossyProxy, container_name: str
) -> None:
    document = {"container": container_name, "name": "a.json"}
    version = driver.call("put", **document, content='{"n":1}')["version"]
    proxy.lose_response("^PATCH", afterwards=lambda: driver.call("put", **document, content='{"n":3}'))
    patched = driver.call("patch", **document, content='{"n":2}', ifVersion=version)
    latest = driver.call("get", **document)
    assert latest["content"] == '{"n":3}'
    assert int(version) < int(patched["version"]) < int(latest["version"])


@pytest.mark.parametrize("is_executed", [True, False])
def test_a_commit_is_settled_when_every_attempt_is_lost(
    driver: Driver, proxy: LossyProxy, container_name: str, is_executed: bool
) -> None:
    driver.call("connect", url=proxy.url, maxRetries=1)
    losses = [(proxy.lose_response if is_executed else proxy.lose_request)("/commit") for _ in range(2)]
    driver.call("transaction", steps=[{"op": "add", "container": container_name, "name": "n.xml", "amount": 1}])
    assert losses[0].has_happened
    assert counter(driver, container_name) == "<n>1</n>"


@pytest.mark.parametrize("op", ["transaction", "update"])
def test_a_commit_survives_the_death_of_its_node_before_the_response(
    driver: Driver, proxy: LossyProxy, disrupted_cluster: Cluster, container_name: str, op: str
) -> None:
    def kill_the_coordinator() -> None:
        disrupted_cluster.nodes[0].kill()
        proxy.node_address = disrupted_cluster.nodes[1].address

    loss = proxy.lose_response("^POST /v1/update" if op == "update" else "/commit", afterwards=kill_the_coordinator)
    update = {"query": increment(container_name)}
    driver.call(op, **(update if op == "update" else {"steps": [{"op": "update", **update}]}))
    assert loss.has_happened
    assert counter(driver, container_name) == "<n>1</n>"
