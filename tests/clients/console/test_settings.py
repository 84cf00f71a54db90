"""The settings of a container, and the warnings of its schemas."""

import json
from typing import Any

import pytest
from playwright.sync_api import Locator, Page, expect

from console.actions import HOSTILE, HOSTILE_SHOWN, button, put, results, run, tab, visit, write
from harness import Cluster

DAY_MS = 86_400_000
SCHEMA = """<xs:schema xmlns:xs="http://www.w3.org/2001/XMLSchema"><xs:element name="n" type="xs:{}"/></xs:schema>"""


@pytest.fixture
def settings(page: Page, cluster: Cluster, container: str) -> str:
    """The URL of a container that holds an XML Schema for integers, but does not use it yet."""
    put(page, cluster.url(), container, "n.xsd", SCHEMA.format("integer"))
    return f"{cluster.url()}/v1/containers/{container}"


def change(page: Page, url: str, **members: Any) -> None:
    response = page.request.patch(url, data=members)
    assert response.ok, response.text()


def open_settings(page: Page, cluster: Cluster, container: str) -> Locator:
    visit(page, cluster.url(), "documents", container=container)
    button(page, "Settings").click()
    return page.get_by_role("dialog", name=f"Settings of {container}")


def add_namespace(dialog: Locator, prefix: str, uri: str) -> None:
    button(dialog, "Add a namespace").click()
    dialog.get_by_label("Prefix").last.fill(prefix)
    dialog.get_by_label("Namespace URI").last.fill(uri)


def save(dialog: Locator) -> None:
    button(dialog, "Save settings").click()
    expect(dialog).to_have_count(0)


def test_settings_are_set_shown_and_removed(page: Page, cluster: Cluster, container: str, settings: str) -> None:
    dialog = open_settings(page, cluster, container)
    dialog.get_by_label("History", exact=True).fill("1.5")
    dialog.get_by_label("XML Schema").fill(f"{container}/n.xsd")
    dialog.get_by_label("Invalid documents").select_option("warn")
    dialog.get_by_label("Duplicate IDs").check()
    add_namespace(dialog, "__proto__", "urn:<b>")
    save(dialog)
    expected = {
        "historyMs": 1.5 * DAY_MS,
        "xmlSchema": f"{container}/n.xsd",
        "validationMode": "warn",
        "ignoredChecks": ["duplicate-id"],
        "namespaces": {"__proto__": "urn:<b>"},
    }
    assert page.request.get(settings).json().items() >= expected.items()

    dialog = open_settings(page, cluster, container)
    expect(dialog.get_by_label("History", exact=True)).to_have_value("36")
    expect(dialog.get_by_label("Unit of history")).to_have_value("3600000")
    expect(dialog.get_by_label("Namespace URI")).to_have_value("urn:<b>")
    dialog.get_by_label("XML Schema").clear()
    dialog.get_by_label("Duplicate IDs").uncheck()
    button(dialog, "Remove the namespace").click()
    save(dialog)
    assert not page.request.get(settings).json().keys() & {"xmlSchema", "ignoredChecks", "namespaces"}


def test_a_save_changes_only_what_was_edited(page: Page, cluster: Cluster, container: str, settings: str) -> None:
    def frozen_schema() -> str:
        return str(page.request.get(f"{settings}/schemas").json()["schemaSources"])

    change(page, settings, xmlSchema=f"{container}/n.xsd", validationMode="warn")
    put(page, cluster.url(), container, "n.xsd", SCHEMA.format("date"))
    dialog = open_settings(page, cluster, container)
    dialog.get_by_label("Invalid documents").select_option("strict")
    change(page, settings, historyMs=DAY_MS)
    save(dialog)
    assert page.request.get(settings).json().items() >= {"historyMs": DAY_MS, "validationMode": "strict"}.items()
    assert "xs:integer" in frozen_schema()

    dialog = open_settings(page, cluster, container)
    dialog.get_by_label("Read the schemas again").check()
    save(dialog)
    assert "xs:date" in frozen_schema()


def test_settings_that_delete_data_need_confirmation(
    page: Page, cluster: Cluster, container: str, settings: str
) -> None:
    change(page, settings, historyMs=7 * DAY_MS)
    visit(page, cluster.url(), "documents")
    button(page, f"Settings of {container}").click()
    page.get_by_label("Expiry", exact=True).fill("5")
    page.get_by_label("Unit of expiry").select_option(label="minutes")
    button(page, "Save settings").click()
    question = page.get_by_role("dialog", name="Delete data")
    expect(question).to_contain_text("This change deletes 1 existing document")
    button(question, "Cancel").click()
    expect(question).to_have_count(0)
    assert "expireAfterMs" not in page.request.get(settings).json()

    button(page, "Save settings").click()
    button(question, "Save and delete").click()
    expect(page.get_by_role("row", name=container)).to_contain_text("after 5 min")


def test_rejected_settings_are_explained(page: Page, cluster: Cluster, container: str, settings: str) -> None:
    before = page.request.get(settings).json()
    dialog = open_settings(page, cluster, container)
    for label, value, reason in [
        ("History", "1e30", "100 years"),
        ("JSON Schema", "<img id=injected>/a.json", "<img id=injected>"),
    ]:
        dialog.get_by_label(label, exact=True).fill(value)
        button(dialog, "Save settings").click()
        expect(dialog.get_by_role("alert")).to_contain_text(reason)
        dialog.get_by_label(label, exact=True).clear()
    for uri in ["urn:a", "urn:b"]:
        add_namespace(dialog, "t", uri)
    button(dialog, "Save settings").click()
    expect(dialog.get_by_role("alert")).to_contain_text('two namespaces have the prefix "t"')
    expect(page.locator("#injected")).to_have_count(0)
    assert page.request.get(settings).json().keys() == before.keys()


def test_every_kind_of_write_shows_its_warnings(page: Page, cluster: Cluster, container: str, settings: str) -> None:
    change(page, settings, xmlSchema=f"{container}/n.xsd", validationMode="warn")
    put(page, cluster.url(), container, "a.xml", "<n>1</n>")
    warning = page.locator(".notice.warn")
    visit(page, cluster.url(), "documents", container=container, name="a.xml")
    write(page, "<n>many</n>")
    button(page, "Save").click()
    expect(warning).to_contain_text("Saved, with 1 schema warning")
    expect(warning.get_by_role("listitem")).to_contain_text("many")
    expect(page.locator(".toast")).to_have_count(0)

    write(page, "<n>2</n>")
    button(page, "Save").click()
    expect(page.locator(".toast")).to_have_text("Saved")
    expect(warning).to_have_count(0)

    tab(page, "History").click()
    button(page, "Restore").first.click()
    button(page, "Restore version").click()
    expect(warning).to_contain_text("Restored, with 1 schema warning")

    button(page, "Move or copy").click()
    page.get_by_label("New name").fill("b.xml")
    button(page, "Apply").click()
    expect(warning).to_contain_text("Moved, with 1 schema warning")

    button(page, "Upload").click()
    dialog = page.get_by_role("dialog")
    files = {"valid.xml": b"<n>3</n>", "invalid.xml": b"<n>few</n>"}
    dialog.locator("input[type=file]").first.set_input_files(
        [{"name": name, "mimeType": "application/xml", "buffer": content} for name, content in files.items()]
    )
    button(dialog, "Upload").click()
    expect(dialog).to_contain_text("2 documents stored, 1 with schema warnings")
    expect(dialog.get_by_role("listitem")).to_contain_text(f"{container}/invalid.xml")
    page.keyboard.press("Escape")

    visit(page, cluster.url(), "query")
    run(page, f'for $n in 1 to 30 return dbxml:put("{container}/" || $n || ".xml", <n>some</n>)')
    button(page, "Run update").click()
    expect(results(page)).to_contain_text("30 documents changed, with at least 20 schema warnings")


def test_violations_quote_stored_values_as_text(page: Page, cluster: Cluster, container: str, settings: str) -> None:
    put(page, cluster.url(), container, "s.json", '{"additionalProperties": {"type": "integer"}}')
    change(page, settings, jsonSchema=f"{container}/s.json")
    violations = page.get_by_role("list", name="Schema violations").get_by_role("listitem")
    visit(page, cluster.url(), "documents", container=container, new="1")
    page.get_by_label("Document name").fill("a.json")
    write(page, json.dumps({HOSTILE: "one", "b": "two"}))
    for mode, outcome in [("strict", "SCHEMA_VIOLATION"), ("warn", "Saved, with 2 schema warnings")]:
        change(page, settings, validationMode=mode)
        button(page, "Save").click()
        expect(page.get_by_text(outcome)).to_be_visible()
        expect(violations).to_have_count(2)
        # The server replaces the escape character.
        expect(violations.filter(has_text=HOSTILE_SHOWN.replace(r"\u{1b}", " "))).to_have_count(1)
        expect(page.locator("#injected")).to_have_count(0)


@pytest.mark.parametrize("width", [1400, 800])
def test_container_names_are_not_broken(page: Page, cluster: Cluster, width: int) -> None:
    name = f"inscriptions-{width}"
    indexes = [f"teiHeader/fileDesc/sourceDesc/msDesc/history/origin/origDate/@{end}" for end in ["from", "to", "at"]]
    assert page.request.put(f"{cluster.url()}/v1/containers/{name}", data={"indexes": indexes}).ok
    page.set_viewport_size({"width": width, "height": 800})
    visit(page, cluster.url(), "documents")
    link = page.get_by_role("link", name=name, exact=True)
    assert link.evaluate("link => link.offsetHeight < 2 * parseFloat(getComputedStyle(link).fontSize)")
    assert page.locator(".table-scroll").evaluate("table => table.scrollWidth <= table.clientWidth")
    link.click()
    assert page.get_by_role("navigation", name="Folder").evaluate("path => path.scrollWidth <= path.clientWidth")
