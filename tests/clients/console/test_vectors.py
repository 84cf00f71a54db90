"""Vector indexes, and the plan and profile of a search."""

from playwright.sync_api import Page, expect

from console.actions import button, items, load, put, results, tab, visit, write
from harness import Cluster, wait_until


def test_a_vector_index_is_created_and_used(page: Page, cluster: Cluster, container: str) -> None:
    chunks = {f"{n}.xml": f"<chunk n='{n}'><embedding>{n} 1</embedding></chunk>" for n in range(20)}
    load(page, cluster.url(), container, chunks)
    visit(page, cluster.url(), "documents", container=container)
    button(page, "Indexes").click()
    page.get_by_role("dialog").get_by_label("Name", exact=True).fill("embedding")
    page.get_by_label("Definition").fill("embedding")
    dimensions = page.get_by_label("Vector dimensions")
    for invalid in ("0", "1.5", "4097"):
        dimensions.fill(invalid)
        expect(dimensions.and_(page.locator(":invalid"))).to_be_visible()
    dimensions.fill("2")
    page.get_by_label("Scope").select_option(label="Unique")
    button(page, "Create index").click()
    expect(page.get_by_role("alert")).to_contain_text("global or unique")
    page.get_by_label("Scope").select_option(label="Local")
    button(page, "Create index").click()
    expect(page.get_by_role("row", name="embedding as vector(2)")).to_contain_text("complete")
    button(page.get_by_role("dialog"), "Close").click()

    visit(page, cluster.url(), "query")
    write(
        page,
        f"""declare variable $q external;
(for $c in collection("{container}")/chunk order by dbxml:similarity($c/embedding, $q) descending
return string($c/@n))[position() le 2]""",
    )
    page.get_by_label("$q").fill("[0, 1]")
    button(page, "Run").click()
    expect(items(page)).to_have_text(["0", "1"])
    tab(page, "Plan").click()
    expect(results(page)).to_contain_text("order by embedding as vector: uses index embedding")
    tab(page, "Profile").click()
    expect(results(page).locator("tbody tr").first).to_contain_text("the index embedding")

    put(page, cluster.url(), container, "short.xml", "<chunk><embedding>1</embedding></chunk>")
    # The count follows a write with a delay, and the dialog reads it once.
    wait_until(lambda: '"unfit":1' in cluster.cli("index", "ls", container, "--json"), "the count")
    visit(page, cluster.url(), "documents", container=container)
    button(page, "Indexes").click()
    expect(page.get_by_role("row", name="embedding as vector(2)")).to_contain_text("1 invalid vector")
