"""The Modules and API screens."""

import subprocess

from playwright.sync_api import Page, expect

from console.actions import button, visit, write
from harness import Cluster

ENDPOINT = """import module namespace shop = "urn:shop";
declare variable $net as xs:decimal external;
<gross>{shop:with-tax($net)}</gross>"""


def test_an_endpoint_that_imports_a_module_is_stored_and_called(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "modules")
    button(page, "New module").click()
    button(page, "Save").click()
    expect(page.get_by_role("link", name="urn:shop")).to_be_visible()

    button(page, "New endpoint").click()
    page.get_by_label("Endpoint name").fill("gross")
    write(page, "1 + $unknown")
    button(page, "Save").click()
    expect(page.locator(".error-inline")).to_contain_text("$unknown")
    write(page, ENDPOINT)
    page.keyboard.press("ControlOrMeta+s")

    call = page.get_by_role("form", name="Call the endpoint")
    call.get_by_label("$net").fill("100")
    button(call, "Send").click()
    expect(call).to_contain_text("<gross>120</gross>")

    button(page, "Delete").click()
    button(page, "Delete endpoint").click()
    expect(page.get_by_role("link", name="gross")).to_be_hidden()


def test_the_reference_describes_every_operation(page: Page, cluster: Cluster) -> None:
    paths = page.request.get(f"{cluster.url()}/v1/openapi.json").json()["paths"]
    visit(page, cluster.url(), "api")
    operations = page.locator(".operation")
    count = sum(len(item) for item in paths.values())
    expect(operations).to_have_count(count)
    operations.evaluate_all("operations => operations.forEach(operation => operation.open = true)")
    expect(page.get_by_role("heading", name="Responses")).to_have_count(count)

    page.get_by_label("Search operations").fill("post /v1/query")
    operations.get_by_text("Run a read-only query").click()
    command = operations.locator("pre").inner_text()
    assert '"text":"8"' in subprocess.run(["sh", "-c", command], capture_output=True, text=True, check=True).stdout
