"""The Top queries screen."""

import re

from playwright.sync_api import Page, expect

from console.actions import HOSTILE, HOSTILE_SHOWN, button, editor, region, visit
from harness import Cluster


def test_shapes_are_ranked_and_open_in_the_editor(page: Page) -> None:
    with Cluster(1) as cluster:
        visit(page, cluster.url(), "top-queries")
        expect(page.get_by_text("No queries yet")).to_be_visible()
        for query in ["1 + 2", "3 + 4", "5 + 6", "7 idiv 0"]:
            page.request.post(f"{cluster.url()}/v1/query", data={"query": query})
        shapes = region(page, "Query shapes").locator("tbody code")
        page.get_by_label("Sort by").select_option("Errors")
        expect(shapes).to_have_text(["? idiv ?", "? + ?"])
        page.get_by_label("Sort by").select_option("Calls")
        expect(shapes).to_have_text(["? + ?", "? idiv ?"])

        button(page, "? + ?").press("Enter")
        expect(page.get_by_role("dialog").locator("dt:text-is('Calls') + dd")).to_have_text("3")
        button(page, "Open in the editor").click()
        expect(editor(page)).to_contain_text("? + ?")

        prolog = "declare variable $a := 1; declare variable $b := 2;"
        page.request.post(f"{cluster.url()}/v1/query", data={"query": f"{prolog} $a * $b"})
        visit(page, cluster.url(), "top-queries")
        expect(shapes.filter(has_text="declare")).to_have_text(f"$a * $b (: {re.sub('[12]', '?', prolog)} :)")


def test_shards_per_commit_and_contention_advice_are_shown(page: Page, cluster: Cluster) -> None:
    url = f"{cluster.url()}/v1/query-statistics"
    page.request.post(f"{cluster.url()}/v1/query", data={"query": "1"})
    statistics = page.request.get(url).json()
    contended = {"commits": 4, "committedShards": 12, "contentionAdvice": "its commits conflict"}
    statistics["shapes"] = [statistics["shapes"][0] | contended]
    page.route(f"{url}?*", lambda route: route.fulfill(json=statistics))
    visit(page, cluster.url(), "top-queries")
    region(page, "Query shapes").get_by_text("advice", exact=True).click()
    expect(page.get_by_role("dialog").locator("dt:text-is('Shards per commit') + dd")).to_have_text("3")
    expect(page.get_by_role("dialog")).to_contain_text("Its commits conflict")


def test_what_other_users_have_written_stays_text(page: Page, cluster: Cluster) -> None:
    url = f"{cluster.url()}/v1/query-statistics"
    page.request.post(f"{cluster.url()}/v1/query", data={"query": "1"})
    statistics = page.request.get(url).json()
    shape = statistics["shapes"][0]
    statistics |= {
        "shapes": [shape | {"endpoint": "", "shape": HOSTILE, "advice": HOSTILE}, shape | {"endpoint": HOSTILE}],
        "totalShapes": 300,
        "contendedDocuments": [{"container": "orders", "name": name, "conflicts": 7} for name in [HOSTILE, ""]],
        "missingNodes": ["node3"],
    }
    page.route(f"{url}?*", lambda route: route.fulfill(json=statistics))
    visit(page, cluster.url(), "top-queries")
    shapes = region(page, "Query shapes")
    expect(shapes.locator("tbody code")).to_have_text([HOSTILE_SHOWN, HOSTILE_SHOWN])
    expect(shapes).to_contain_text("The first 2 of 300 shapes")
    expect(page.get_by_text("No statistics from node3")).to_be_visible()
    expect(region(page, "Contended documents").get_by_role("cell")).to_have_text(
        [f"orders/{HOSTILE_SHOWN}", "7", "A document of orders", "7"]
    )
    shapes.locator("tbody code").first.click()
    expect(page.get_by_role("dialog").locator("pre")).to_have_text(HOSTILE_SHOWN)
    expect(page.get_by_role("dialog").get_by_role("status")).to_contain_text(HOSTILE_SHOWN)
    expect(page.locator("#injected")).to_have_count(0)
