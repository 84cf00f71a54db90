"""The Structure tab of a container, and completions that follow the path."""

import json

import pytest
from playwright.sync_api import Locator, Page, expect

from console.actions import HOSTILE, HOSTILE_SHOWN, editor, items, put, visit, write
from harness import Cluster

PLANET = """<system xmlns="urn:s"><name>s{0}</name><planet kind="{1}"><mass>{2}</mass><moon/></planet></system>"""


@pytest.fixture
def systems(page: Page, cluster: Cluster, container: str) -> str:
    for number, (kind, mass) in enumerate([("gas", 300), ("gas", 90), ("r&quot;ck", 1), ("ice", "")]):
        put(page, cluster.url(), container, f"{number}.xml", PLANET.format(number, kind, mass))
    return container


def open_structure(page: Page, cluster: Cluster, container: str) -> Locator:
    visit(page, cluster.url(), "documents", container=container)
    page.get_by_role("tab", name="Structure").click()
    return page.get_by_role("region", name="Structure")


def test_paths_values_and_bars_link_to_queries(page: Page, cluster: Cluster, systems: str) -> None:
    structure = open_structure(page, cluster, systems)
    expect(structure).to_contain_text("6 paths in 4 documents")
    expect(structure.get_by_role("row").filter(has_text="mass")).to_contain_text(["empty 1"])
    for link, found in [("ns1:mass", 4), ("gas", 2), ('r"ck', 1), ("300 to below 350", 1)]:
        open_structure(page, cluster, systems).get_by_role("link", name=link).click()
        expect(editor(page)).to_contain_text("subsequence")
        page.keyboard.press("ControlOrMeta+Enter")
        expect(items(page)).to_have_count(found)


def test_json_values_of_any_type_link_to_their_documents(page: Page, cluster: Cluster, container: str) -> None:
    for number, maker in enumerate(["acme", "acme", {"name": "acme"}, ["acme"]]):
        put(page, cluster.url(), container, f"{number}.json", json.dumps({"active": number == 0, "maker": maker}))
    for link, found in [("false", 3), ("acme", 2)]:
        open_structure(page, cluster, container).get_by_role("link", name=link).first.click()
        expect(editor(page)).to_contain_text("subsequence")
        page.keyboard.press("ControlOrMeta+Enter")
        expect(items(page)).to_have_count(found)


def test_paths_are_filtered_and_values_stay_text(page: Page, cluster: Cluster, container: str) -> None:
    structure = open_structure(page, cluster, container)
    expect(structure).to_contain_text("There are no XML or JSON documents here.")
    put(page, cluster.url(), container, "a.json", json.dumps({"note": HOSTILE, "by": {f"k{n}": n for n in range(300)}}))
    structure.get_by_role("button", name="Refresh").click()
    expect(structure.get_by_role("row").filter(has_text="note")).to_contain_text(HOSTILE_SHOWN[:10])
    structure.get_by_label("Filter paths").fill("by/")
    expect(structure.get_by_role("row")).to_contain_text(["Path", "/map/by/*"])
    expect(structure.get_by_role("row")).to_have_count(2)
    expect(structure).to_contain_text("~ marks an estimate")


def test_recursive_prose_is_described_by_name(page: Page, cluster: Cluster, container: str) -> None:
    def nested(depth: int) -> str:
        return "".join(f"<{name}>{nested(depth - 1)}</{name}>" for name in ("sec", "list", "p")) if depth else ""

    put(page, cluster.url(), container, "a.xml", f"<article><title>On Emma</title>{nested(5)}</article>")
    structure = open_structure(page, cluster, container)
    expect(structure).to_contain_text("5 names on 365 paths in 1 document")
    expect(structure.locator(".path-step")).to_have_text(["article", "title", "sec", "list", "p"])
    expect(structure.locator(".path-parents")).to_contain_text(["and 1 more"] * 3)

    structure.get_by_label("Rows").select_option("By path")
    structure.get_by_label("Below the path").fill("/article/p/p/p/p")
    page.keyboard.press("Enter")
    expect(structure.locator(".path-step")).to_have_text(["p", "sec", "list", "p"])

    open_structure(page, cluster, container).get_by_role("link", name="On Emma").click()
    expect(editor(page)).to_contain_text('[.//title = "On Emma"]')
    page.keyboard.press("ControlOrMeta+Enter")
    expect(items(page)).to_have_count(1)


def test_completions_follow_the_path(page: Page, cluster: Cluster, systems: str) -> None:
    visit(page, cluster.url(), "query")
    for typed, offered in [
        ("{}/*:system/", ["*:name", "*:planet"]),
        ("{}//*:planet[@kind = 'a]']/", ["*:mass", "*:moon"]),
        ("for $p in {}/*/*:planet return $p/../", ["*:name", "*:planet"]),
        ("{}//*:planet[*:mass > 1 and @kind = '", ["gas", "ice", 'r"ck']),
        ("for $a in $a return {}/*:unknown/m", ["*:mass", "*:moon"]),
    ]:
        write(page, typed.format(f'collection("{systems}")'))
        page.keyboard.press("Control+Space")
        expect(page.locator(".CodeMirror-hint")).to_have_text(offered)
        page.keyboard.press("Escape")
