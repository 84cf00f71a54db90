"""The example application in docs/samples/edition, as an anonymous visitor of a secured cluster uses it."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from console.actions import button
from harness import Cluster

EDITION = Path(__file__).parents[3] / "docs" / "samples" / "edition"

# Chromium resolves every name below localhost to loopback.
APP_HOST = "app.localhost"


@pytest.fixture(scope="module")
def site() -> Iterator[str]:
    """The address of the edition, deployed as the manual describes."""
    with Cluster(secured=True, shards=2, server_arguments=["--http-app-hosts", APP_HOST]) as cluster:
        cluster.cli("role", "set", "edition", "query:edition-*", "put:edition-notes")
        cluster.cli("deploy", str(EDITION))
        yield f"https://{APP_HOST}:{cluster.nodes[0].port}/edition/"


def titles(page: Page) -> Locator:
    return page.get_by_role("region", name="Results").get_by_role("heading", level=3)


def search(page: Page, text: str) -> None:
    page.get_by_label("Search the fables").fill(text)
    page.keyboard.press("Enter")


def status(page: Page, url: str) -> int:
    response = page.goto(url)
    assert response is not None
    return response.status


def assert_styles_and_images_are_loaded(page: Page) -> None:
    expect(page.locator("body")).to_have_css("background-color", "rgb(250, 246, 236)")
    page.wait_for_load_state()
    assert page.locator("img.plate").count() > 0
    assert page.evaluate("[...document.images].filter((image) => !image.naturalWidth).map((image) => image.src)") == []


def test_a_visitor_searches_narrows_and_reads_without_javascript(browser: Browser, site: str) -> None:
    with browser.new_context(ignore_https_errors=True, java_script_enabled=False) as context:
        page = context.new_page()
        page.goto(site)
        expect(page.get_by_role("heading", name="24 fables")).to_be_visible()
        page.get_by_role("link", name="Page 4").click()
        expect(titles(page).last).to_have_text("The Dog and the Hare")

        search(page, "dog")
        expect(titles(page).last).to_have_text("The Hares and the Frogs")

        # The plural needs stemming, and the open quote a lenient search.
        search(page, '"cheeses')
        expect(titles(page)).to_have_text(["The Fox and the Crow", "The Town Mouse and the Country Mouse"])
        expect(page.locator("mark").first).to_have_text("cheese")

        page.get_by_role("navigation", name="Filters").get_by_role("link", name="Mouse 1").click()
        expect(titles(page)).to_have_text(["The Town Mouse and the Country Mouse"])
        titles(page).get_by_role("link").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("The Town Mouse and the Country Mouse")
        expect(page.locator("article mark")).to_have_text(["cheese"])


def test_a_hit_in_the_title_ranks_above_hits_in_the_text(page: Page, site: str) -> None:
    # By its text alone, this fable would be the first.
    page.goto(f"{site}?q=wolf")
    expect(titles(page)).to_have_count(5)
    expect(titles(page).last).to_contain_text("Share")


def test_an_unfinished_word_is_completed_without_javascript(browser: Browser, site: str) -> None:
    with browser.new_context(ignore_https_errors=True, java_script_enabled=False) as context:
        page = context.new_page()
        page.goto(site)
        search(page, "crow chee")
        page.get_by_role("list", name="Suggestions").get_by_role("link", name="crow cheese").click()
        expect(titles(page)).to_have_text(["The Fox and the Crow"])


def test_suggestions_follow_the_typing_and_their_markup_stays_text(page: Page, site: str) -> None:
    page.goto(site)
    markup = '"><img src=fox onerror=alert(1)> '
    page.get_by_label("Search the fables").fill(markup + "Tort")
    expect(page.locator("datalist > *")).to_have_text([markup + "tortoise"])
    page.get_by_label("Search the fables").fill("t")
    expect(page.locator("datalist > *")).to_have_count(0)

    # This markup has only words of the fable, so its completion has a hit and becomes a link.
    search(page, "<hare> tort")
    expect(page.get_by_role("list", name="Suggestions").get_by_role("link")).to_have_text(["<hare> tortoise"])


def test_styles_and_images_load_from_static_files_and_a_container(page: Page, site: str) -> None:
    for path in ("", "fables/fox-and-crow"):
        page.goto(site + path)
        assert_styles_and_images_are_loaded(page)


def test_a_note_is_validated_and_its_markup_stays_text(page: Page, site: str) -> None:
    page.goto(f"{site}fables/sick-lion")
    field = page.get_by_label("Your note")
    field.fill("   ")
    button(page, "Add note").click()
    expect(page.get_by_role("alert")).to_have_text("Please write a few words first.")

    markup = '</textarea><script>alert(1)</script> <b>Tracks</b> & "sand"'
    too_long = markup + "!" * 500
    # Unlike typing, assigning the value ignores maxlength.
    field.evaluate("(field, text) => { field.value = text; }", too_long)
    button(page, "Add note").click()
    expect(page.get_by_role("alert")).to_contain_text("Please shorten it to 500")
    expect(field).to_have_value(too_long)

    # HTML cannot contain this control character, so storing it would break the page for everyone.
    field.fill(markup + "\x81")
    button(page, "Add note").click()
    expect(page).to_have_url(f"{site}fables/sick-lion#notes")
    page.reload()
    expect(page.locator(".note p:first-child")).to_have_text([markup])
    expect(page.locator(".note")).to_contain_text("A reader")


def test_errors_have_a_page_and_keep_their_status(page: Page, site: str) -> None:
    for path, expected, heading in (
        ("no/such/page", 404, "Page not found"),
        ("fables/unicorn", 404, "Page not found"),
        ("?page=last", 400, "That did not work"),
    ):
        assert status(page, site + path) == expected
        expect(page.get_by_role("heading", level=1)).to_have_text(heading)
        assert_styles_and_images_are_loaded(page)


def test_the_api_returns_json(page: Page, site: str) -> None:
    response = page.goto(f"{site}api/fables?q=cheese&animal=Crow")
    assert response is not None
    found = response.json()
    assert (found["total"], found["fables"][0]["themes"]) == (1, ["Cunning", "Pride"])
    assert status(page, f"{site}api/fables/unicorn") == 404


def test_nothing_overflows_on_a_phone(page: Page, site: str) -> None:
    page.set_viewport_size({"width": 390, "height": 844})
    long_word = "w" * 150
    page.goto(f"{site}fables/town-mouse")
    page.get_by_label("Your note").fill(long_word)
    button(page, "Add note").click()
    expect(page.locator(".note")).to_contain_text(long_word)
    for path in ("", "?q=river&theme=Power", f"?q={long_word}", "fables/town-mouse", "no/such/page"):
        page.goto(site + path)
        assert page.evaluate("document.documentElement.scrollWidth") <= 390, path
