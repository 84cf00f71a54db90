"""The Query screen."""

import json
import subprocess
import sys
from pathlib import Path

from playwright.sync_api import Page, expect

from console.actions import button, editor, items, put, results, run, tab, visit, write
from harness import Cluster

LARGE_ORDERS = 'for $o in collection("orders")/order[total > 1000] return <large>{$o/@id, $o/total}</large>'
ENDLESS = "count(for $i in 1 to 1000000, $j in 1 to 1000000 where $i * $j mod 7 = 9 return 1)"


def test_a_result_can_be_downloaded_as_csv(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "query")
    run(page, LARGE_ORDERS)
    with page.expect_download() as download:
        button(page, "CSV").click()
    assert download.value.path().read_text(encoding="utf-8") == "\ufeffid,total\no2,1480.00\no5,1196.00\n"


def test_csv_has_the_rows_beyond_the_display_limit(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "query")
    run(page, "1 to 12000")
    with page.expect_download() as download:
        button(page, "CSV").click()
    assert download.value.path().read_text(encoding="utf-8-sig").split() == [str(n) for n in range(1, 12001)]


def test_namespace_declarations_are_not_columns(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "query")
    run(page, '<a xmlns="urn:a" xmlns:b="urn:b" xmlnsx="1"><b:id>7</b:id></a>')
    tab(page, "Table").click()
    expect(results(page).get_by_role("columnheader")).to_have_text(["#", "@xmlnsx", "b:id"])


def test_a_result_appears_as_text_tree_table_plan_and_profile(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "query")
    run(page, LARGE_ORDERS)
    expect(items(page)).to_contain_text(["1480.00", "1196.00"])
    expect(results(page).get_by_role("status")).to_contain_text("2 items")

    tab(page, "Tree").click()
    expect(results(page).locator(".tree-leaf")).to_have_text(["@ido2", "total1480.00"])
    tab(page, "Table").click()
    expect(results(page).get_by_role("columnheader")).to_have_text(["#", "@id", "total"])
    expect(results(page).get_by_role("cell")).to_have_text(["1", "o2", "1480.00", "2", "o5", "1196.00"])
    tab(page, "Plan").click()
    expect(results(page)).to_contain_text(cluster.cli("query", "--explain", LARGE_ORDERS).splitlines()[0])
    tab(page, "Profile").click()
    expect(results(page).locator("tbody tr")).to_have_count(4)

    tab(page, "Table").click()
    run(page, 'map { "exact": 9007199254740993 }')
    expect(results(page).get_by_role("cell")).to_have_text(["1", "9007199254740993"])

    tab(page, "Text").click()
    run(page, "1 to 5000")
    expect(results(page)).to_contain_text("Only the first 1,000 items")
    button(page, "Show more").click()
    expect(items(page)).to_have_count(200)


def test_errors_are_shown_where_they_occur(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "query")
    write(page, 'for $x in 1 to 3\nreturn ("😀😀😀", $x, $missing)')
    expect(page.locator(".error-underline")).to_have_text("$missing")
    expect(page.locator(".static-check")).to_contain_text("Line 2")

    page.keyboard.press("ControlOrMeta+Enter")
    expect(page.locator(".error-inline")).to_contain_text("$missing is not declared")
    expect(results(page).get_by_role("alert")).to_contain_text("XPST0008")

    # CodeMirror's own XQuery mode never returns from this text.
    write(page, '1 + $"')
    expect(page.locator(".static-check")).to_contain_text("Line 1")

    run(page, "1 + 1")
    expect(items(page)).to_have_text(["2"])
    expect(page.locator(".error-underline, .error-inline")).to_have_count(0)


def test_an_update_runs_only_after_confirmation(page: Page, cluster: Cluster, container: str) -> None:
    put(page, cluster.url(), container, "n.xml", "<n>1</n>")
    visit(page, cluster.url(), "query")
    run(page, f'let $n := doc("{container}/n.xml")/n return replace value of node $n with $n + 1')
    button(page.get_by_role("dialog"), "Cancel").click()
    expect(results(page)).to_contain_text("cancelled")

    button(page, "Run").click()
    button(page, "Run update").click()
    expect(results(page)).to_contain_text("1 document changed")
    assert cluster.cli("get", container, "n.xml").strip() == "<n>2</n>"


def test_tabs_variables_history_and_theme_survive_a_reload(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "query")
    run(page, '"first"')
    expect(items(page)).to_have_text(["first"])
    button(page, "New query").click()
    write(page, "declare variable $n as xs:integer* external; sum($n)")
    page.get_by_label("$n").fill("20, 22")
    button(page, "Switch to the dark theme").click()

    page.reload()
    expect(page.locator("html")).to_have_css("color-scheme", "dark")
    page.get_by_label("$n").press("Enter")
    expect(items(page)).to_have_text(["42"])
    button(page, "Close Query 1").click()
    button(page, "History").click()
    page.get_by_role("dialog").get_by_role("button", name='"first"').click()
    expect(editor(page)).to_contain_text('"first"')


def test_a_running_query_can_be_cancelled_or_killed(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "query")
    running = page.get_by_role("region", name="Running queries")
    run(page, ENDLESS)
    page.get_by_role("link", name="Cluster", exact=True).click()
    button(running, "Kill").click()
    button(page, "Kill query").click()
    page.get_by_role("link", name="Query", exact=True).click()
    expect(results(page).get_by_role("alert")).to_contain_text("QUERY_KILLED")

    button(page, "Run").click()
    # Closing the connection is what stops the query on the server.
    with page.expect_event("requestfailed", lambda request: request.url.endswith("/v1/query")):
        button(page, "Cancel").click()
    expect(results(page)).to_contain_text("cancelled")


def test_copied_curl_and_python_code_gives_the_same_result(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "query")
    write(page, "declare variable $n as xs:decimal external;\n" + r'''concat('it''s \n $HOME """', $n * 2)''')
    page.get_by_label("$n").fill("1.25")
    button(page, "Copy as").click()
    for language, interpreter in [("curl", "sh"), ("Python", sys.executable)]:
        tab(page, language).click()
        code = page.get_by_role("dialog").locator("pre").inner_text()
        output = subprocess.run([interpreter, "-c", code], capture_output=True, text=True, check=True).stdout
        assert output == 'it\'s \\n $HOME """2.5\n'


def test_copied_java_code_passes_each_type_of_variable(page: Page, cluster: Cluster, tmp_path: Path) -> None:
    variables = {
        "xs:decimal": "1.25",
        "xs:integer*": "1, 12345678901234567890",
        "xs:double": "-INF",
        "xs:dateTime": "2026-01-02T03:04:05Z",
        "element()": '<a xmlns="urn:a">\\u0041</a>',
        "map(*)": '{"a": [1.5, null, {"b": "\\n"}]}',
    }
    prolog = "".join(f"declare variable $v{number} as {kind} external;\n" for number, kind in enumerate(variables))
    visit(page, cluster.url(), "query")
    write(page, prolog + "'''\\u0022 \"\"\" \n', $v0, $v1, $v2, $v3, string($v4), serialize($v5, map{'method':'json'})")
    for number, value in enumerate(variables.values()):
        page.get_by_label(f"$v{number}").fill(value)
    button(page, "Copy as").click()
    tab(page, "curl").click()
    expected = subprocess.check_output(["sh", "-c", page.get_by_role("dialog").locator("pre").inner_text()], text=True)
    assert "12345678901234567890" in expected
    tab(page, "Java").click()
    program = tmp_path / "Main.java"
    program.write_text(page.get_by_role("dialog").locator("pre").inner_text())
    jar = subprocess.check_output([Path(__file__).parents[3] / "client/java/build.sh", tmp_path], text=True).strip()
    assert subprocess.check_output(["java", "-cp", jar, program], text=True) == expected


def test_the_table_shows_the_elements_of_a_map_by_their_text(page: Page, cluster: Cluster) -> None:
    cells = results(page).get_by_role("cell")
    visit(page, cluster.url(), "query")
    values = '<mass unit="kg">1.5</mass>, <mass/>, "<a>x</a></b>", "<a>&amp;#x110000;</a>"'
    run(page, f'({values}) ! map {{ "mass": . }}')
    tab(page, "Table").click()
    expect(cells).to_have_text(["1", "1.5", "2", "", "3", "<a>x</a></b>", "4", "&#x110000;"])
    button(page, "Show the markup").click()
    expect(cells.nth(1)).to_have_text('<mass unit="kg">1.5</mass>')


def test_the_keyboard_reaches_the_results_from_the_editor(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "query")
    expect(button(page, "Large orders Filter and sort XML documents")).to_be_visible()
    page.keyboard.type('count(collection("cus')
    page.keyboard.press("Control+Space")
    expect(editor(page)).to_contain_text('count(collection("customers"))')
    page.keyboard.press("ControlOrMeta+Enter")
    expect(items(page)).to_have_text(["3"])

    for key in ["Escape", "Tab", "Tab", "ArrowRight", "ArrowRight"]:
        page.keyboard.press(key)
    expect(tab(page, "Table")).to_be_focused()
    expect(results(page).get_by_role("cell")).to_have_text(["1", "3"])
    page.keyboard.press("?")
    expect(page.get_by_role("dialog")).to_contain_text("Run the query")


def test_stored_json_is_shown_as_json_unless_xml_is_chosen(page: Page, cluster: Cluster, container: str) -> None:
    put(page, cluster.url(), container, "e.json", '{"id": 89445001021983048201, "name": "a<b"}')
    visit(page, cluster.url(), "query")
    run(page, f'collection("{container}")')
    expect(results(page).locator(".cm-number")).to_have_text("89445001021983048201")
    assert json.loads(items(page).inner_text()) == {"id": 89445001021983048201, "name": "a<b"}
    tab(page, "Table").click()
    expect(results(page).get_by_role("cell")).to_have_text(["1", "89445001021983048201", "a<b"])
    with page.expect_download() as download:
        button(page, "CSV").click()
    assert download.value.path().read_text(encoding="utf-8-sig") == "id,name\n89445001021983048201,a<b\n"

    button(page, "Copy as").click()
    for language, interpreter in [("curl", "sh"), ("Python", sys.executable)]:
        tab(page, language).click()
        code = page.get_by_role("dialog").locator("pre").inner_text()
        output = subprocess.run([interpreter, "-c", code], capture_output=True, text=True, check=True).stdout
        assert json.loads(output)["id"] == 89445001021983048201
    page.keyboard.press("Escape")

    tab(page, "Text").click()
    button(page, "Options").click()
    page.get_by_label("Show stored JSON in its XML view").check()
    button(page, "Apply").click()
    button(page, "Run").click()
    expect(items(page)).to_contain_text('<id type="number">89445001021983048201</id>')


def test_the_timeout_is_an_option_that_errors_refer_to(page: Page, cluster: Cluster) -> None:
    visit(page, cluster.url(), "query")
    button(page, "Options").click()
    page.get_by_label("Timeout").select_option("1 second")
    button(page, "Apply").click()
    with page.expect_request(lambda request: request.url.endswith("/v1/query?timeout=1s")):
        run(page, ENDLESS)
    expect(results(page).get_by_role("alert")).to_contain_text("Raise the timeout under Options")

    run(page, "collection()")
    expect(results(page).get_by_role("alert")).to_contain_text("choose a default container under Options")


def test_element_names_are_completed_and_a_namespace_is_hinted(page: Page, cluster: Cluster, container: str) -> None:
    put(page, cluster.url(), container, "l.xml", '<TEI xmlns="urn:tei"><persName key="k">Theo</persName></TEI>')
    visit(page, cluster.url(), "query")
    functions = [(f", {name[:-2]}", name) for name in ("web:redirect", "ft:words", "dbxml:similarity", "dbxml:vector")]
    for start, completed in [("//pers", "//*:persName"), ("//@k", "//@key"), *functions]:
        write(page, f'collection("{container}"){start}')
        page.keyboard.press("Control+Space")
        expect(editor(page)).to_contain_text(completed)

    run(page, f'collection("{container}")//persName/string()')
    button(results(page), "Declare the namespace").click()
    page.keyboard.press("ControlOrMeta+Enter")
    expect(items(page)).to_have_text(["Theo"])
