"""The Documents screen."""

import json

from playwright.sync_api import FilePayload, Page, expect

from console.actions import button, editor, load, put, tab, visit, write
from harness import Cluster


def test_a_document_is_created_edited_and_deleted(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "documents")
    button(page, "New container").click()
    page.get_by_label("Name", exact=True).fill("notes")
    page.keyboard.press("Enter")
    button(page, "New document").click()
    page.get_by_label("Document name").fill("2026/first.xml")
    write(page, "<note>\n<to>Zoë</from>\n</note>")
    button(page, "Save").click()
    expect(page.locator(".error-inline")).to_be_visible()
    expect(page.get_by_role("alert")).to_contain_text("line 2")

    write(page, "<note>Zoë</note>")
    button(page, "Save").click()
    expect(page.get_by_role("link", name="first.xml")).to_be_visible()

    page.reload()
    expect(editor(page)).to_contain_text("<note>Zoë</note>")
    write(page, "<note>edited</note>")
    tab(page, "Metadata").click()
    button(page, "Add key").click()
    page.get_by_label("Key", exact=True).fill("author")
    page.get_by_label("Value").fill("Zoë 😀")
    button(page, "Save").click()
    expect(page.get_by_text("unsaved")).to_be_hidden()
    stored = 'let $d := doc("notes/2026/first.xml") return ($d, dbxml:metadata($d, "author"))'
    assert cluster.cli("query", stored).splitlines() == ["<note>edited</note>", "Zoë 😀"]

    page.get_by_label("Value").fill("Max")
    button(page, "Save").click()
    expect(page.get_by_text("unsaved")).to_be_hidden()
    assert cluster.cli("query", stored).splitlines() == ["<note>edited</note>", "Max"]

    beyond_any_header = "long " * 10_000
    page.get_by_label("Value").fill(beyond_any_header)
    tab(page, "Content").click()
    write(page, "<note>again</note>")
    button(page, "Save").click()
    expect(page.get_by_text("unsaved")).to_be_hidden()
    assert cluster.cli("query", stored).splitlines() == ["<note>again</note>", beyond_any_header]
    page.reload()
    tab(page, "Metadata").click()
    expect(page.get_by_label("Value")).to_have_value(beyond_any_header)
    button(page, "Remove key").click()
    button(page, "Save").click()
    expect(page.get_by_text("unsaved")).to_be_hidden()
    expect(page.get_by_role("heading", name="2026/first.xml")).to_be_visible()

    button(page, "Delete").click()
    button(page, "Delete document").click()
    expect(page.get_by_text("No documents")).to_be_visible()

    page.get_by_role("link", name="Containers").click()
    button(page, "Delete notes").click()
    page.get_by_label("Type its name to confirm").fill("notes")
    page.keyboard.press("Enter")
    expect(page.get_by_role("link", name="notes")).to_be_hidden()
    assert "notes" not in cluster.cli("container", "ls", "-q").split()


def test_edits_are_never_lost_silently(page: Page, cluster: Cluster, container: str) -> None:
    put(page, cluster.url(), container, "d.json", '{"by": "first", "n": 1.10}')
    visit(page, cluster.url(), "documents", container=container, name="d.json")
    expect(editor(page).locator(".CodeMirror-line")).to_have_text(["{", '"by": "first",', '"n": 1.10', "}"])
    write(page, '{"by": "console"}')

    page.get_by_role("link", name="Cluster", exact=True).click()
    button(page.get_by_role("dialog", name="Discard unsaved changes?"), "Cancel").click()
    expect(editor(page)).to_contain_text("console")

    put(page, cluster.url(1), container, "d.json", '{"by": "colleague"}')
    button(page, "Save").click()
    expect(page.get_by_role("alert")).to_contain_text("Changed or deleted since you opened it")
    assert json.loads(cluster.cli("get", container, "d.json")) == {"by": "colleague"}

    button(page, "Overwrite").click()
    expect(page.get_by_text("unsaved", exact=True)).to_be_hidden()
    assert json.loads(cluster.cli("get", container, "d.json")) == {"by": "console"}


def test_an_upload_keeps_encodings_and_reports_each_rejection(page: Page, cluster: Cluster, container: str) -> None:
    put(page, cluster.url(), container, "taken.xml", "<original/>")
    contents = {
        "utf16.xml": "<a>café</a>".encode("utf-16"),
        "latin1.xml": '<?xml version="1.0" encoding="ISO-8859-1"?>\r\n<a>café</a>'.encode("latin-1"),
        "bom.json": '{"a": "café"}'.encode("utf-8-sig"),
        "large.xml": b"<large>" + b"<i>0123456789</i>" * 130_000 + b"</large>",
        "broken.xml": b"<a>",
        "taken.xml": b"<replacement/>",
    }
    visit(page, cluster.url(), "documents", container=container)
    button(page, "Upload").click()
    dialog = page.get_by_role("dialog")
    with page.expect_file_chooser() as chooser:
        button(dialog, "Choose files").click()
    chooser.value.set_files(
        [FilePayload(name=name, mimeType="text/plain", buffer=data) for name, data in contents.items()]
    )
    button(dialog, "Upload").click()
    expect(dialog.get_by_role("alert")).to_contain_text("4 documents stored, 2 rejected")
    assert sorted(dialog.locator(".rejections strong").all_inner_texts()) == ["broken.xml", "taken.xml"]
    assert cluster.cli("query", f'collection("{container}")//a/string()').split() == ["café"] * 3
    assert cluster.cli("get", container, "taken.xml").strip() == "<original/>"

    page.keyboard.press("Escape")
    page.get_by_role("link", name="large.xml").click()
    expect(page.get_by_text("Read-only: documents of up to 2 MiB")).to_be_visible()
    with page.expect_download() as download:
        button(page, "Download").click()
    assert download.value.path().read_bytes().strip() == contents["large.xml"]


def test_long_lists_are_paged_and_indexes_are_managed(page: Page, cluster: Cluster, container: str) -> None:
    load(page, cluster.url(), container, {f"d{number:03}.xml": f"<n>{number}</n>" for number in range(120)})
    visit(page, cluster.url(), "documents", container=container)
    entries = page.get_by_role("region", name="Documents").get_by_role("link")
    button(page, "Show more").click()
    expect(entries).to_have_count(120)
    page.get_by_label("Filter by name prefix").fill("d11")
    expect(entries).to_have_count(10)

    button(page, "Indexes").click()
    page.get_by_label("Name", exact=True).fill("numbers")
    page.get_by_label("Definition").fill("n as number")
    button(page, "Create index").click()
    expect(page.get_by_role("row", name="numbers")).to_contain_text("complete")
    button(page, "Drop numbers").click()
    button(page, "Drop index").click()
    expect(page.get_by_text("This container has no indexes")).to_be_visible()


def test_an_edit_keeps_the_remembered_media_type(page: Page, cluster: Cluster, container: str) -> None:
    url = f"{cluster.url()}/v1/containers/{container}/documents/place"
    assert page.request.put(url, data=b'{"type": "Point"}', headers={"Content-Type": "application/geo+json"}).ok
    visit(page, cluster.url(), "documents", container=container, name="place")
    expect(editor(page)).to_contain_text('"type": "Point"')
    write(page, '{"type": "Polygon"}')
    button(page, "Save").click()
    expect(page.get_by_text("Saved", exact=True)).to_be_visible()
    stored = page.request.get(url)
    assert stored.json() == {"type": "Polygon"}
    assert stored.headers["content-type"].startswith("application/geo+json")


def test_an_edit_keeps_the_digits_of_json_numbers(page: Page, cluster: Cluster, container: str) -> None:
    numbers = '"amount":12345678901234567.89,"id":89445001021983048201'
    put(page, cluster.url(), container, "a.json", f"{{{numbers}}}")
    visit(page, cluster.url(), "documents", container=container, name="a.json")
    expect(editor(page)).to_contain_text("12345678901234567.89")
    page.locator(".CodeMirror textarea").focus()
    page.keyboard.press("ControlOrMeta+Home")
    page.keyboard.press("ArrowRight")
    page.keyboard.insert_text('"new":1,')
    button(page, "Format").click()
    button(page, "Save").click()
    expect(page.get_by_text("Saved", exact=True)).to_be_visible()
    stored = page.request.get(f"{cluster.url()}/v1/containers/{container}/documents/a.json").text()
    assert stored == f'{{"new":1,{numbers}}}'
