"""The Cluster screen with 100 nodes and 4,096 shards, whose status is derived from that of the real cluster."""

from typing import Any

import pytest
from playwright.sync_api import Locator, Page, expect

from console.actions import button, region, visit
from harness import Cluster

NODES = 100
SHARDS = 4096
DOWN = ("node97", "node98")
MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture
def status(page: Page, cluster: Cluster) -> dict[str, Any]:
    """What the page receives at each poll. A test can change it."""
    status: dict[str, Any] = page.request.get(f"{cluster.url()}/v1/cluster").json()
    node, shard = status["nodes"][0], status["shards"][0]
    names = [f"node{number}" for number in range(NODES)]

    def make_node(number: int, name: str) -> dict[str, Any]:
        state = {"state": "down", "reason": MARKUP} if name in DOWN else {"state": "healthy"}
        return node | {"name": name, "zone": f"zone{number % 3}", "controlRole": "", **state}

    def make_shard(number: int) -> dict[str, Any]:
        members = [names[(number + offset) % NODES] for offset in range(3)]
        replicas = [shard["replicas"][0] | {"node": name, "role": "follower", "state": "healthy"} for name in members]
        state = ["ok", "under-replicated", "unavailable"][sum(name in DOWN for name in members)]
        return shard | {"id": number, "leader": members[0], "replicas": replicas, "state": state}

    warnings = [{"severity": "warning", "what": f"{name} is low on disk", "next": "add space"} for name in names[:40]]
    status |= {
        "health": "unavailable",
        "nodes": [make_node(number, name) for number, name in enumerate(names)],
        "shards": [make_shard(number) for number in range(SHARDS)],
        "attention": [*warnings, {"severity": "critical", "what": "80 shards are unavailable", "next": "start node97"}],
        "moves": [{"shard": number, "from": "node1", "to": "node50", "percent": 10} for number in range(60)],
    }
    page.route("**/v1/cluster", lambda route: route.fulfill(json=status))
    visit(page, cluster.url(), "cluster")
    return status


def first_column(table: Locator) -> Locator:
    return table.locator("tbody td:first-child")


@pytest.mark.usefixtures("status")
def test_problems_come_first_and_the_rest_is_summarized(page: Page) -> None:
    nodes, shards = region(page, "Nodes"), region(page, "Shards")
    expect(nodes.locator(".summary .badge")).to_have_text(["2 down", "98 healthy"])
    expect(nodes).to_contain_text("Zone zone1: 32 of 33 healthy")
    expect(first_column(nodes)).to_have_text([*DOWN, *(f"node{number}" for number in range(8))])
    expect(nodes.get_by_role("row", name="node97")).to_contain_text(MARKUP)
    expect(shards.locator(".summary .badge")).to_have_text(["80 unavailable", "81 under-replicated", "3,935 ok"])
    expect(shards.locator("tbody tr").first.locator(".badge")).to_have_text(
        ["unavailable", "node96", "node97: down", "node98: down"]
    )
    expect(page.get_by_role("status").filter(has_text="Moving 60 replicas")).to_contain_text("And 55 more")
    expect(page.locator(".notice-title").first).to_have_text("80 shards are unavailable")
    assert page.locator("*").count() < 2000

    warnings = page.get_by_text("is low on disk")
    expect(warnings).to_have_count(4)
    button(page, "Show all 41 problems").click()
    expect(warnings).to_have_count(40)
    page.keyboard.press("Enter")
    expect(warnings).to_have_count(4)


def test_the_filter_and_the_page_survive_an_update(page: Page, status: dict[str, Any]) -> None:
    shards = region(page, "Shards")
    search = shards.get_by_role("textbox")
    search.fill("4095")
    expect(first_column(shards)).to_have_text(["4095"])
    search.fill("[")
    expect(shards).to_contain_text("Nothing matches the filter")
    search.fill(" Node5 ")
    button(shards, "Next").click()
    expect(shards).to_contain_text("11–20 of 123")  # noqa: RUF001 (the page has an en dash)

    status["shards"][5]["state"] = "inconsistent"
    expect(shards.locator(".summary")).to_contain_text("1 inconsistent")
    expect(first_column(shards).first).to_have_text("304")
    expect(button(shards, "Next")).to_be_focused()

    # The current page no longer exists.
    del status["shards"][100:]
    expect(first_column(shards)).to_have_text(["5", "3", "4"])
    expect(button(shards, "Next")).to_be_disabled()


def test_a_few_nodes_keep_their_cards_beside_a_table_of_many_shards(page: Page, status: dict[str, Any]) -> None:
    expect(first_column(region(page, "Nodes"))).to_have_count(10)
    del status["nodes"][3:]
    expect(page.get_by_role("article")).to_have_count(3)
    expect(region(page, "Shards")).to_contain_text("of 4,096")
    del status["shards"][4:]
    expect(region(page, "Shard map")).to_be_visible()
    expect(region(page, "Shards")).to_be_hidden()


@pytest.mark.usefixtures("status")
def test_only_a_few_other_nodes_are_offered(page: Page) -> None:
    expect(region(page, "Shards")).to_be_visible()
    page.route("**/v1/cluster", lambda route: route.abort())
    expect(page.get_by_role("link", name="Open on")).to_have_count(5)
