"""Writes are serializable, and settings delete no data, unless the caller chooses otherwise."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import Cluster, Driver, DriverError, ScriptedNodes
from harness.scripted import option

REFUSAL = "REFUSED error_class=CONFIRMATION_REQUIRED"


@pytest.mark.parametrize("op", ["update", "transaction"])
def test_concurrent_invoices_get_different_numbers(
    driver: Driver, shared_cluster: Cluster, container_name: str, op: str
) -> None:
    numbers = f"collection('{container_name}')/n/xs:integer(.)"

    def store(invoice: int) -> None:
        update = {"query": f"dbxml:put('{container_name}/{invoice}.xml', <n>{{ max((0, {numbers})) + 1 }}</n>)"}
        driver.call(op, **(update if op == "update" else {"steps": [{"op": "update", **update}]}))

    driver.call("connect", connection=shared_cluster.connection_string)
    driver.call("createContainer", container=container_name)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(store, range(12)))
    assert driver.call("query", query=f"sort({numbers})")["items"] == [str(number) for number in range(1, 13)]


@pytest.mark.parametrize(("snapshot", "expected"), [(False, "serializable"), (True, "snapshot")])
def test_the_isolation_is_always_named(driver: Driver, snapshot: bool, expected: str) -> None:
    # The update takes one request, and then a transaction.
    with ScriptedNodes({"update": ["omitted 0", "ok"]}) as nodes:
        driver.call("connect", connection=f"Host={nodes.addresses[0]}")
        driver.call("update", query="()", snapshot=snapshot)
        driver.call("transaction", steps=[], snapshot=snapshot)
    beginnings = [nodes.received[0], *(received for received in nodes.received if received.route == "begin")]
    assert [option(received.request, "isolation") for received in beginnings] == [expected] * 3


def test_a_setting_that_deletes_data_fails_unless_it_is_confirmed(driver: Driver) -> None:
    with ScriptedNodes({"container": [REFUSAL, REFUSAL, "ok"]}) as nodes:
        driver.call("connect", connection=f"Host={nodes.addresses[0]}")
        with pytest.raises(DriverError, match=r"^REFUSED"):
            driver.call("expire", container="c", afterMs=1000)
        driver.call("expire", container="c", afterMs=1000, confirm=True)
    assert [option(received.request, "confirm") for received in nodes.received] == [None, None, "true"]


def test_a_confirmed_setting_is_applied(driver: Driver, shared_cluster: Cluster, container_name: str) -> None:
    driver.call("connect", connection=shared_cluster.connection_string)
    driver.call("createContainer", container=container_name)
    driver.call("put", container=container_name, name="a.xml", content="<a/>")
    assert driver.call("expire", container=container_name, afterMs=1000, confirm=True)["afterMs"] == 1000
