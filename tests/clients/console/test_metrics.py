"""The Metrics screen."""

import re
from typing import Any

from playwright.sync_api import Locator, Page, expect

from console.actions import HOSTILE, HOSTILE_SHOWN, put, region, tab, visit
from harness import Cluster, wait_until

INTERVAL_MS = 5000
SOME = re.compile(r"^(?!0$)\d")


def figures(page: Page, chart: str) -> Locator:
    return region(page, chart).locator("li strong")


def samples(page: Page, url: str) -> list[dict[str, Any]]:
    recorded: list[dict[str, Any]] = page.request.get(f"{url}/v1/metrics-history").json()["samples"]
    return recorded


def quiet_hour() -> list[dict[str, Any]]:
    local = {"succeeded": 50, "serverErrors": 0, "clientErrors": 0, "p50Us": 1000, "p99Us": 2000, "maxUs": 5000}
    cluster = {"nodes": 3, "healthyNodes": 3, "unhealthyNodes": [], "unavailableShards": 0, "leaderChanges": 0}
    load = {"readsPerS": 10, "writesPerS": 20, "queriesPerS": 30, "readP99Ms": 1, "writeP99Ms": 2}
    return [
        {"timeMs": 1_700_000_000_000 + number * INTERVAL_MS, "cluster": cluster | load, "local": dict(local)}
        for number in range(720)
    ]


def show(page: Page, cluster: Cluster, recorded: list[dict[str, Any]], node: str = "node1") -> None:
    history = {"node": node, "intervalMs": INTERVAL_MS, "samples": recorded}
    page.route("**/v1/metrics-history", lambda route: route.fulfill(json=history))
    visit(page, cluster.url(), "metrics")


def test_a_failover_is_visible_in_a_console_that_is_opened_afterwards(
    page: Page, cluster: Cluster, container: str
) -> None:
    victim = cluster.nodes[0]
    survivor = cluster.url(1)

    def latest() -> dict[str, Any]:
        return next((sample.get("cluster", {}) for sample in reversed(samples(page, survivor))), {})

    def has_recorded_writes() -> bool:
        put(page, cluster.url(0), container, "a.xml", "<a/>")
        return bool(latest().get("writesPerS")) and latest().get("healthyNodes") == len(cluster.nodes)

    # An earlier test may have left the victim without a shard to lead.
    cluster.cli("transfer-leadership", "--shard", "0", "--to", victim.name, "--pin", "30s")
    # The survivor's history must be noticeably longer than that of the restarted victim.
    earlier = max(len(samples(page, survivor)), 3)
    wait_until(lambda: has_recorded_writes() and len(samples(page, survivor)) > earlier + 1, "a sample with writes")
    assert page.request.get(f"{survivor}/v1/containers/{container}/documents/missing.xml").status == 404
    earlier = len(samples(page, survivor))
    victim.kill()
    try:
        wait_until(lambda: {"name": victim.name, "state": "down"} in latest().get("unhealthyNodes", []), "its sample")
    finally:
        victim.start()
    cluster.wait_healthy()
    wait_until(
        lambda: any(sample.get("cluster", {}).get("leaderChanges") for sample in samples(page, survivor)[earlier:]),
        "a recorded leader change",
    )

    visit(page, cluster.url(0), "metrics")
    page.get_by_role("link", name="Open the longer history of").wait_for()
    visit(page, survivor, "metrics")
    expect(region(page, "Incidents")).to_contain_text(f"{victim.name} was down for about")
    expect(figures(page, "Healthy nodes")).to_have_text(re.compile("^[012]$"))
    expect(figures(page, "Leader changes")).to_have_text(SOME)
    expect(figures(page, "Requests per second").nth(1)).to_have_text(SOME)
    expect(figures(page, "Errors on node2").nth(1)).to_have_text(SOME)


def test_the_period_and_the_cursor_select_what_the_legends_show(page: Page, cluster: Cluster) -> None:
    recorded = quiet_hour()
    for sample in recorded[:12]:
        sample["cluster"] |= {"healthyNodes": 2, "unhealthyNodes": [{"name": "node3", "state": "down"}]}
        sample["local"] |= {"serverErrors": 2, "maxUs": 2_000_000}
    del recorded[12]["cluster"]
    show(page, cluster, recorded)
    errors = figures(page, "Errors on node1")
    expect(region(page, "Incidents").locator(".grow", has_text="for about")).to_have_text(
        ["node1 could not reach the control leader for about 5 s", "node3 was down for about 60 s"]
    )
    expect(errors).to_have_text(["24", "0"])
    expect(figures(page, "Latency on node1")).to_have_text(["1 ms", "2 ms", "2 s"])
    # The sample without a view of the cluster is a gap, and not a zero.
    expect(figures(page, "Healthy nodes")).to_have_text("2")
    expect(region(page, "Healthy nodes").locator(".line")).to_have_attribute("d", re.compile("^M[^M]+M[^M]+$"))

    region(page, "Requests per second").locator(".plot-frame").hover(position={"x": 1, "y": 50})
    expect(errors).to_have_text(["2", "0"])
    region(page, "Healthy nodes").press("End")
    expect(errors).to_have_text(["0", "0"])
    expect(figures(page, "Healthy nodes")).to_have_text("3")

    tab(page, "15 minutes").click()
    expect(region(page, "Incidents")).to_contain_text("No incidents")
    expect(figures(page, "Latency on node1")).to_have_text(["1 ms", "2 ms", "5 ms"])


def test_names_stay_text_and_a_flapping_node_is_abbreviated(page: Page, cluster: Cluster) -> None:
    recorded = quiet_hour()
    for sample in recorded[::2]:
        sample["cluster"] |= {"healthyNodes": 2, "unhealthyNodes": [{"name": HOSTILE, "state": "suspect"}]}
    show(page, cluster, recorded, node=HOSTILE)
    expect(region(page, "Incidents").get_by_text(f"{HOSTILE_SHOWN} was suspect")).to_have_count(50)
    expect(region(page, "Incidents")).to_contain_text("310 earlier incidents omitted")
    expect(page.get_by_role("heading", name=f"Errors on {HOSTILE_SHOWN}")).to_be_visible()
    expect(page.locator("#injected")).to_have_count(0)


def test_the_screen_follows_a_node_from_its_start_to_its_failure(page: Page, cluster: Cluster) -> None:
    page.clock.install()
    recorded: list[dict[str, Any]] = []
    show(page, cluster, recorded)
    expect(page.get_by_text("No samples yet")).to_be_visible()
    recorded += quiet_hour()[:2]
    del recorded[0]["cluster"]
    page.clock.fast_forward(INTERVAL_MS)
    expect(figures(page, "Requests per second")).to_have_text(["10", "20", "30"])
    expect(region(page, "Incidents")).to_contain_text("No incidents")
    page.route("**/v1/metrics-history", lambda route: route.abort())
    page.clock.fast_forward(INTERVAL_MS)
    expect(page.get_by_role("alert")).to_contain_text("UNREACHABLE")
    expect(region(page, "Requests per second")).to_be_visible()
