"""Stored text stays text, and credentials stay in memory."""

import json
from urllib.parse import quote

from playwright.sync_api import Page, expect

from console.actions import button, editor, items, put, results, run, tab, visit
from harness import Cluster

MARKUP = "<img id='injected' src='x' onerror='alert(1)'/>"
XHTML = f'<html xmlns="http://www.w3.org/1999/xhtml"><script>alert(1)</script>{MARKUP}</html>'
# A document name cannot contain angle brackets.
NAME = '" onfocus="alert(1)" \'&amp;/{{7}} & name=x + é.xml'


def test_hostile_names_metadata_and_content_are_rendered_as_text(page: Page, cluster: Cluster, container: str) -> None:
    injected = page.locator("#injected, [onfocus], main script")
    put(page, cluster.url(), container, NAME, XHTML)
    metadata = f"{cluster.url()}/v1/containers/{container}/metadata/{quote(NAME)}"
    assert page.request.put(metadata, data={"__proto__": MARKUP}).ok

    visit(page, cluster.url(), "documents", container=container)
    for segment in NAME.split("/"):
        page.get_by_role("link", name=segment).click()
    expect(page.get_by_role("heading", name=NAME)).to_be_visible()
    expect(editor(page)).to_contain_text("<script>alert(1)</script>")
    expect(injected).to_have_count(0)
    tab(page, "Metadata").click()
    expect(page.get_by_label("Key", exact=True)).to_have_value("__proto__")
    expect(page.get_by_label("Value")).to_have_value(MARKUP)

    visit(page, cluster.url(), "query")
    run(page, f'collection("{container}"), "{MARKUP}", map {{ "{MARKUP}": "{MARKUP}" }}')
    for view in ["Text", "Tree", "Table"]:
        tab(page, view).click()
        expect(results(page).get_by_role("tabpanel")).to_contain_text(MARKUP)
        expect(injected).to_have_count(0)
    run(page, f'error(xs:QName("local:e"), "{MARKUP}")')
    expect(results(page).get_by_role("alert")).to_contain_text(MARKUP)
    expect(injected).to_have_count(0)

    visit(page, cluster.url(), "documents", container=MARKUP, name="..")
    expect(page.get_by_role("navigation", name="Folder")).to_contain_text(MARKUP)
    expect(page.get_by_text('".." is not a valid name')).to_be_visible()
    expect(injected).to_have_count(0)


def test_the_console_is_served_under_a_strict_policy(page: Page, cluster: Cluster) -> None:
    response = page.goto(f"{cluster.url()}/ui")
    assert response is not None
    policy = response.headers["content-security-policy"]
    assert "default-src 'none'" in policy
    assert "require-trusted-types-for 'script'" in policy
    assert "unsafe" not in policy
    expect(page).to_have_title("Query · PhoenixmlDb")


def test_signing_in_to_an_empty_secured_database(page: Page) -> None:
    with Cluster(1, secured=True) as cluster:
        cluster.add_user("rita", "reader", "a password for rita")
        visit(page, cluster.url(), "query")
        dialog = page.get_by_role("dialog")
        dialog.get_by_label("User").fill(cluster.user)
        dialog.get_by_label("Password", exact=True).fill("not the password")
        page.keyboard.press("Enter")
        expect(dialog.get_by_role("alert")).to_contain_text("UNAUTHENTICATED")
        expect(dialog.get_by_role("alert")).to_contain_text("Check the user name and password")
        dialog.get_by_label("Password", exact=True).fill(cluster.password)
        page.keyboard.press("Enter")

        button(page, "Load sample data").click()
        examples = ["Large orders", "Revenue by", "Sales by", "Customers in credit", "Search items", "Orders of a"]
        for example in examples:
            page.get_by_role("button", name=example).click()
            expect(items(page).first).to_be_visible()
            expect(results(page).get_by_role("alert")).to_have_count(0)
            button(page, "New query").click()
        page.get_by_role("button", name="Ship an order").click()
        button(page, "Run update").click()
        expect(results(page)).to_contain_text("1 document changed")
        stored = json.dumps(page.context.storage_state())
        assert cluster.password not in stored
        assert "Basic " not in stored

        assert "orders" in stored
        button(page, "Sign out").click()
        tab(dialog, "API key").click()
        assert "orders" not in json.dumps(page.context.storage_state())
        dialog.get_by_label("API key").fill(cluster.create_key("rita"))
        page.keyboard.press("Enter")
        expect(page.get_by_role("banner")).to_contain_text("rita")
        run(page, 'count(collection("orders"))')
        expect(items(page)).to_have_text(["60"])
        for screen in ["Cluster", "Metrics", "Top queries"]:
            page.get_by_role("link", name=screen, exact=True).click()
            expect(page.get_by_role("heading", level=1)).to_have_text(screen)
            expect(page.get_by_role("alert")).to_contain_text("PERMISSION_DENIED")


def test_a_limited_user_is_offered_only_what_the_grants_allow(page: Page) -> None:
    letters = "letters-" + "x" * 100
    with Cluster(1, secured=True) as cluster:
        for container in ["drafts", letters]:
            cluster.cli("container", "create", container)
        cluster.cli("query", f'dbxml:put("{letters}/l.xml", <letter/>)')
        cluster.cli("role", "set", "editor", "get,query:letters*", "*:drafts")
        cluster.add_user("rita", "editor", "a password for rita")
        visit(page, cluster.url(), "query")
        page.get_by_label("User").fill("rita")
        page.get_by_label("Password", exact=True).fill("a password for rita")
        page.keyboard.press("Enter")
        example = page.get_by_role("button", name=f"Read ten documents of {letters}")
        assert example.evaluate("card => card.scrollWidth <= card.clientWidth")

        page.get_by_role("link", name="Documents", exact=True).click()
        expect(button(page, "Delete drafts")).to_be_visible()
        for name in [f"Rename {letters}", f"Delete {letters}"]:
            expect(button(page, name)).to_have_count(0)
        page.get_by_role("link", name=letters).click()
        page.get_by_role("link", name="l.xml").click()
        expect(editor(page)).to_contain_text("<letter/>")
        for name in ["New document", "Upload", "Save", "Delete", "Move or copy", "Format"]:
            expect(button(page, name)).to_have_count(0)
        button(page, "Settings").click()
        expect(page.get_by_label("Expiry", exact=True)).to_be_disabled()
        expect(button(page, "Save settings")).to_have_count(0)
        page.keyboard.press("Escape")

        page.get_by_role("link", name="Modules", exact=True).click()
        expect(page.get_by_text("needs the grant get:xquery-modules")).to_be_visible()
        expect(page.get_by_text("None yet")).to_have_count(0)
        expect(button(page, "New endpoint")).to_have_count(0)
