"""The Cluster screen."""

import re

from playwright.sync_api import Page, expect

from console.actions import button, editor, items, region, results, run, visit
from harness import Cluster, wait_until


def test_a_failover_is_visible_without_a_reload(page: Page, cluster: Cluster) -> None:
    victim = cluster.nodes[0]
    shard_map = page.get_by_role("region", name="Shard map")
    card = page.get_by_role("article", name=victim.name)
    health = page.locator(".health .badge")
    visit(page, cluster.url(0), "cluster")
    expect(shard_map.get_by_role("img", name=f"{victim.name}: leader").first).to_be_visible()

    victim.kill()
    try:
        expect(page.get_by_text(f"{victim.address} is not responding")).to_be_visible()
        page.get_by_role("link", name="Open on node2").click()
        expect(card.locator(".badge")).to_have_text("down")
        expect(shard_map.get_by_role("img", name=f"{victim.name}: down")).to_have_count(4)
        expect(shard_map.get_by_role("img", name=re.compile("node[23]: leader"))).to_have_count(4)
        expect(health).to_have_text("degraded")
        expect(page.get_by_role("region", name="Events")).to_contain_text(re.compile(f"{victim.name} [^.]*down"))

        page.get_by_role("link", name="Query", exact=True).click()
        run(page, 'count(collection("orders"))')
        expect(items(page)).to_have_text(["8"])
        page.get_by_role("link", name="Cluster", exact=True).click()
    finally:
        victim.start()
    expect(card.locator(".badge")).to_have_text("healthy")
    expect(health).to_have_text("healthy")


def test_a_minority_shows_marked_data_and_offers_no_edit_or_export(page: Page, cluster: Cluster) -> None:
    def status(consistency: str) -> int:
        return page.request.get(f"{cluster.url()}/v1/containers/orders/documents?consistency={consistency}").status

    others = cluster.nodes[1:]
    stale_count = ("query", 'count(collection("orders"))', "--consistency", "stale")
    wait_until(lambda: cluster.cli(*stale_count, "--endpoint", cluster.nodes[0].address).strip() == "8", "all orders")
    try:
        for node in others:
            node.kill()
        wait_until(lambda: status("strong") == 503, "the loss of the quorum")

        visit(page, cluster.url(), "documents", container="orders", name="o1.xml")
        listing, document = region(page, "Documents"), region(page, "Document")
        expect(listing).to_contain_text("Stale read")
        expect(listing.get_by_role("link", name="o2.xml")).to_be_visible()
        expect(listing.get_by_role("checkbox")).to_have_count(0)
        expect(document).to_contain_text("Stale read")
        expect(editor(page)).to_contain_text("<order")
        for name in ("Save", "Download", "Move or copy", "Delete"):
            expect(button(document, name)).to_be_hidden()
        listing.get_by_label("Sort order").select_option("size")
        expect(listing).to_contain_text("8 XML or JSON documents")
        expect(listing).to_contain_text("Stale read")

        page.get_by_role("link", name="Query", exact=True).click()
        run(page, 'count(collection("orders"))')
        expect(items(page)).to_have_text(["8"])
        expect(results(page)).to_contain_text("Stale read")
        for name in ("CSV", "Download the result", "Copy the result"):
            expect(button(results(page), name)).to_be_hidden()
    finally:
        for node in others:
            node.start()
        cluster.wait_healthy()


def test_the_last_state_is_shown_if_polls_already_fail(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "query")
    expect(page.locator(".health .badge")).to_have_text("healthy")
    page.route("**/v1/cluster", lambda route: route.abort())
    page.get_by_role("link", name="Cluster", exact=True).click()
    expect(page.get_by_text("This is the state as of")).to_be_visible()
    expect(page.get_by_role("article")).to_have_count(3)


def test_an_untrusted_host_is_told_how_to_be_admitted(page: Page) -> None:
    with Cluster(1, shards=1, server_arguments=["--trusted-proxies", "127.0.0.1"]) as own:
        own.cli("allow", "10.1.0.0/16")
        page.set_extra_http_headers({"X-Forwarded-For": "10.0.0.7"})
        page.goto(f"{own.url()}/ui/#cluster")
        expect(page.get_by_role("alert")).to_contain_text("On a node, run: phoenixmldb-cluster allow 10.0.0.7")
        own.cli("allow", "10.0.0.7")
        button(page, "Retry").click()
        expect(region(page, "Trusted hosts")).to_contain_text("Loopback, members, 10.0.0.7, 10.1.0.0/16")

        own.cli("allow", "--undo", "10.0.0.7")
        own.add_user("anna", "admin", own.password)
        page.reload()
        expect(page.get_by_role("main")).to_contain_text("on a node, run: phoenixmldb-cluster allow 10.0.0.7")
