"""Compact and co-located containers, and global and unique indexes."""

import re

from playwright.sync_api import Locator, Page, expect

from console.actions import button, put, visit, write
from harness import Cluster

USER = "<user><email>a</email></user>"
MARKUP = "<img src=x onerror=alert(1)>"


def create_index(page: Page, name: str, definition: str, scope: str) -> None:
    page.get_by_role("dialog").get_by_label("Name", exact=True).fill(name)
    page.get_by_label("Definition").fill(definition)
    page.get_by_label("Scope").select_option(label=scope)
    button(page, "Create index").click()


def test_a_placement_is_chosen_and_shown(page: Page, cluster: Cluster) -> None:
    def row(name: str) -> Locator:
        return page.get_by_role("row").filter(has=page.get_by_role("link", name=name, exact=True))

    def open_dialog(name: str) -> None:
        expect(row("orders")).to_contain_text("Spread")
        button(page, "New container").click()
        page.get_by_label("Name", exact=True).fill(name)

    def create() -> None:
        button(page, "Create").click()
        page.get_by_role("link", name="Containers", exact=True).click()

    compact = page.get_by_label("Compact")
    visit(page, cluster.url(), "documents")
    open_dialog("countries")
    compact.check()
    create()

    open_dialog("cities")
    compact.check()
    page.get_by_label("Co-locate with").select_option("orders")
    expect(compact).not_to_be_checked()
    page.get_by_label("Co-locate with").select_option("countries")
    expect(compact).to_be_checked()
    expect(compact).to_be_disabled()
    create()
    expect(row("cities").get_by_role("cell").filter(has_text="Compact")).to_contain_text("with countries")
    expect(row("countries").get_by_role("cell").filter(has_text="Compact")).to_contain_text("with cities")

    open_dialog("towns")
    page.get_by_label("Co-locate with").select_option("cities")
    cluster.cli("container", "delete", "cities", "--yes")
    button(page, "Create").click()
    expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("CONTAINER_NOT_FOUND")


def test_a_unique_index_rejects_an_edit(page: Page, cluster: Cluster, container: str) -> None:
    put(page, cluster.url(), container, "a.xml", USER)
    put(page, cluster.url(), container, "b.xml", "<user/>")
    visit(page, cluster.url(), "documents", container=container, name="b.xml")
    button(page, "Indexes").click()
    create_index(page, "emails", "email,", "Unique")
    expect(page.get_by_role("alert")).to_contain_text("incomplete")
    create_index(page, "words", "email as text", "Global")
    expect(page.get_by_role("alert")).to_contain_text("cannot be global or unique")
    create_index(page, "user/email", "user/email", "Unique")
    expect(page.get_by_role("row", name="user/email unique")).to_contain_text("complete")
    button(page, "Drop user/email").click()
    expect(page.get_by_role("dialog", name="Drop this index?")).to_contain_text("no longer be rejected")
    button(page, "Cancel").click()
    button(page.get_by_role("dialog", name="Indexes of"), "Close").click()

    write(page, USER)
    button(page, "Save").click()
    expect(page.get_by_role("alert")).to_contain_text("UNIQUE_VIOLATION")
    assert cluster.cli("get", container, "b.xml").strip() == "<user/>"


def test_a_failed_build_names_its_documents(page: Page, cluster: Cluster, container: str) -> None:
    for number in (1, 2):
        put(page, cluster.url(), container, f"user{number}.xml", USER)
    visit(page, cluster.url(), "documents", container=container)
    button(page, "Indexes").click()
    create_index(page, "emails", "email", "Unique")
    expect(page.get_by_role("row", name="emails")).to_contain_text("failed")
    expect(page.get_by_role("alert")).to_contain_text(re.compile(r"user[12]\.xml"))
    button(page, "Drop emails").click()
    button(page, "Drop index").click()
    expect(page.get_by_role("alert")).to_have_count(0)


def test_markup_in_a_failure_stays_text(page: Page, cluster: Cluster) -> None:
    index = {"name": "emails", "definition": "emails: email unique", "state": "failed", "failure": MARKUP}
    page.route("**/v1/containers/orders/indexes", lambda route: route.fulfill(json={"indexes": [index]}))
    visit(page, cluster.url(), "documents", container="orders")
    button(page, "Indexes").click()
    expect(page.get_by_role("alert")).to_contain_text(MARKUP)
