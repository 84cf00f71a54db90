"""The versions of a document."""

from playwright.sync_api import Page, expect

from console.actions import button, editor, put, tab, visit
from harness import Cluster

DIFFERENCE = """async ([before, after]) => {
  const { difference } = await import("./documents/difference.js");
  return [...difference(before, after).at(-1).querySelectorAll("ins, del")].map((it) => it.tagName + it.textContent);
}"""


def test_versions_are_compared_and_restored(page: Page, cluster: Cluster, container: str) -> None:
    api = f"{cluster.url()}/v1/containers/{container}"
    assert page.request.patch(api, data={"historyMs": 90 * 86_400_000}).ok
    for total in (1, 2):
        put(page, cluster.url(), container, "o.xml", f"<order>{'<item/>' * 20}<total>{total}</total></order>")
    visit(page, cluster.url(), "documents")
    expect(page.get_by_role("row", name=container)).to_contain_text("90 days")

    visit(page, cluster.url(), "documents", container=container, name="o.xml")
    tab(page, "History").click()
    expect(page.get_by_role("deletion")).to_have_text("<total>1</total>")
    expect(page.get_by_role("insertion")).to_have_text("<total>2</total>")
    expect(page.get_by_text("18 unchanged lines")).to_be_visible()
    button(page, "Restore").click()
    button(page, "Restore version").click()
    expect(editor(page)).to_contain_text("<total>1</total>")

    metadata = {"beyond any header": "x" * 20_000}
    assert page.request.put(f"{api}/metadata/o.xml", data=metadata).ok
    assert page.request.delete(f"{api}/documents/o.xml").ok
    visit(page, cluster.url(), "documents", container=container)
    button(page, "Recover").click()
    page.get_by_label("Name", exact=True).fill("o.xml")
    page.keyboard.press("Enter")
    button(page, "Restore").first.click()
    button(page, "Restore version").click()
    expect(editor(page)).to_contain_text("<total>1</total>")
    assert page.request.get(f"{api}/metadata/o.xml").json() == metadata

    assert page.evaluate(DIFFERENCE, ["<a/><b/><c/>", "<b/><c/><d/>"]) == ["DEL<a/>", "INS<d/>"]
    assert page.evaluate(DIFFERENCE, ["<a/>" * 50_000, "<b/>" * 50_000]) == ["DEL<a/>"] * 100
