"""The console on a primary and on its standby."""

from playwright.sync_api import Page, expect

from console.actions import button, editor, items, put, region, results, run, visit
from harness import Cluster, wait_until


def test_a_standby_is_readable_and_names_its_primary(page: Page, sites: tuple[Cluster, Cluster]) -> None:
    east, west = sites
    east.cli("container", "create", "c")
    put(page, east.url(), "c", "a.xml", "<order/>")
    wait_until(lambda: west.run_cli("get", "c", "a.xml").returncode == 0, "the document on the standby")
    replication = page.get_by_role("status").filter(has_text="Replication:")

    visit(page, east.url(), "cluster")
    expect(replication).to_contain_text(f"Primary. The standby is cluster west at {west.endpoints}")
    expect(page.locator(".health")).not_to_contain_text("standby")

    visit(page, west.url(), "cluster")
    expect(replication).to_contain_text(f"Read-only standby. The primary is cluster east at {east.endpoints}")
    expect(replication).to_contain_text("Replication: following, ")
    expect(page.locator(".health")).to_contain_text("read-only standby")

    visit(page, west.url(), "documents", container="c", name="a.xml")
    listing, document = region(page, "Documents"), region(page, "Document")
    expect(listing.get_by_role("link", name="a.xml")).to_be_visible()
    expect(editor(page)).to_contain_text("<order")
    expect(document).to_contain_text(f"standby of the primary at {east.endpoints}, so the document is read-only")
    expect(button(document, "Save")).to_be_hidden()
    listing.get_by_label("Sort order").select_option("size")
    expect(listing).to_contain_text("1 XML or JSON document")

    page.get_by_role("link", name="Query", exact=True).click()
    run(page, 'count(collection("c"))')
    expect(items(page)).to_have_text(["1"])
    expect(results(page)).to_contain_text("Stale read")
