"""A client whose seeds name a primary and its standby, against scripted nodes and two real clusters."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import Cluster, Driver, DriverError, ScriptedNodes, wait_until

DOCUMENT = {"container": "c", "name": "a.xml"}
EAST, WEST = 0, 1


def site(*, standby: bool = False, takeovers: int = 0, promoted_ms: int = 0) -> dict[str, object]:
    return {"lineage": "east", "standby": standby, "takeovers": takeovers, "promotedMs": promoted_ms}


@pytest.fixture
def nodes() -> Iterator[ScriptedNodes]:
    with ScriptedNodes({}) as nodes:
        nodes.incarnations[:2] = ["east", "west"]
        nodes.sites = {EAST: site(), WEST: site(standby=True)}
        yield nodes


def connect(driver: Driver, nodes: ScriptedNodes, *seeds: int) -> None:
    driver.call("connect", connection=f"Host={','.join(nodes.addresses[seed] for seed in seeds)}", discovery=False)


def writer(driver: Driver, nodes: ScriptedNodes) -> int:
    """Writes a document, and returns the node that executed the write."""
    driver.call("put", **DOCUMENT, content="<a/>")
    return nodes.received[-1].node


@pytest.mark.parametrize("seeds", [(EAST, WEST), (WEST, EAST)])
def test_a_client_follows_the_primary_there_and_back(
    driver: Driver, nodes: ScriptedNodes, seeds: tuple[int, int]
) -> None:
    connect(driver, nodes, *seeds)
    for takeovers, primary in enumerate((EAST, WEST, EAST)):
        nodes.sites = {node: site(standby=node != primary, takeovers=takeovers) for node in seeds}
        assert [writer(driver, nodes) for _ in range(3)] == [primary] * 3


def test_a_client_finds_the_promoted_standby_of_a_lost_primary(driver: Driver, nodes: ScriptedNodes) -> None:
    # A write on an idle connection to the lost node would be in doubt.
    nodes.keeps_connections = False
    connect(driver, nodes, EAST, WEST)
    assert [writer(driver, nodes) for _ in range(3)] == [EAST] * 3
    nodes.stop(EAST)
    nodes.sites[WEST] = site(takeovers=1, promoted_ms=5)
    assert writer(driver, nodes) == WEST


@pytest.mark.parametrize("other", [site(takeovers=1), site(takeovers=3) | {"lineage": "other"}])
def test_a_client_turns_to_no_replaced_or_unrelated_primary(
    driver: Driver, nodes: ScriptedNodes, other: dict[str, object]
) -> None:
    nodes.sites[EAST] = site(takeovers=2)
    connect(driver, nodes, EAST, WEST)
    assert writer(driver, nodes) == EAST
    nodes.sites = {EAST: site(standby=True, takeovers=2), WEST: other}
    with pytest.raises(DriverError, match="STANDBY"):
        writer(driver, nodes)


@pytest.mark.parametrize("promoted", [False, True])
@pytest.mark.parametrize("balanced", [False, True])
def test_a_write_in_doubt_is_repeated_after_a_switchover_but_not_after_a_promotion(
    driver: Driver, nodes: ScriptedNodes, balanced: bool, promoted: bool
) -> None:
    nodes.script["put"] = ["ok", "held", "ok"]
    connect(driver, nodes, *([EAST] if balanced else [EAST, WEST]))
    assert writer(driver, nodes) == EAST
    with ThreadPoolExecutor() as pool:
        write = pool.submit(writer, driver, nodes)
        wait_until(lambda: len(nodes.received) == 2, "the second write")
        # Behind a load balancer, the same address leads to the new primary.
        primary = EAST if balanced else WEST
        nodes.sites[EAST] = site(standby=True, takeovers=1)
        nodes.sites[primary] = site(takeovers=1, promoted_ms=5 if promoted else 0)
        nodes.incarnations[primary] = "west"
        nodes.release.set()
        if promoted:
            with pytest.raises(DriverError, match="OUTCOME_UNKNOWN"):
                write.result()
        else:
            assert write.result() == primary
    assert len(nodes.received) == (2 if promoted else 3)


def test_a_switchover_between_real_clusters(driver: Driver, sites: tuple[Cluster, Cluster]) -> None:
    east, west = sites
    driver.call("connect", connection=f"Host={east.endpoints},{west.endpoints}")
    driver.call("createContainer", container="c")
    driver.call("put", **DOCUMENT, content="<n>1</n>")

    east.cli("standby", "switchover")
    driver.call("transaction", steps=[{"op": "add", **DOCUMENT, "amount": 1}])
    driver.call("put", container="c", name="b.xml", content="<b/>")
    assert not driver.call("get", **DOCUMENT)["stale"]
    assert west.cli("get", "c", "a.xml").strip() == "<n>2</n>"

    west.cli("standby", "switchover")
    driver.call("put", **DOCUMENT, content="<n>3</n>")
    assert east.cli("get", "c", "a.xml").strip() == "<n>3</n>"


def test_a_client_of_a_real_standby_only_reads(driver: Driver, sites: tuple[Cluster, Cluster]) -> None:
    east, west = sites
    driver.call("connect", connection=east.connection_string)
    driver.call("createContainer", container="c")
    driver.call("put", **DOCUMENT, content="<a/>")
    wait_until(lambda: west.run_cli("get", "c", "a.xml").returncode == 0, "the document on the standby")

    driver.call("connect", connection=west.connection_string)
    document = driver.call("get", **DOCUMENT)
    assert (document["content"], document["stale"]) == ("<a/>", True)
    result = driver.call("query", query="count(collection('c'))")
    assert (result["items"], result["stale"]) == (["1"], True)
    with pytest.raises(DriverError, match="DOCUMENT_NOT_FOUND"):
        driver.call("get", container="c", name="missing.xml")
    with pytest.raises(DriverError, match="STANDBY"):
        driver.call("get", **DOCUMENT, strong=True)
    with pytest.raises(DriverError, match=f"STANDBY.*{east.endpoints}"):
        driver.call("put", **DOCUMENT, content="<b/>")
    with pytest.raises(DriverError, match="STANDBY"):
        driver.call("transaction", steps=[{"op": "add", **DOCUMENT, "amount": 1}])
