"""Signing in with an identity provider, managing access, and labels."""

import json
from collections.abc import Iterator

import pytest
from playwright.sync_api import Locator, Page, expect

from console.actions import HOSTILE, HOSTILE_SHOWN, button, editor, items, region, run, tab, visit, write
from harness import Cluster, Provider


@pytest.fixture(scope="module")
def secured() -> Iterator[Cluster]:
    with Cluster(1, secured=True, shards=1) as cluster:
        cluster.cli("container", "create", "articles")
        cluster.cli("container", "set", "articles", "--add-label", "embargo")
        cluster.cli("query", 'dbxml:put("articles/public.xml", <public/>)')
        cluster.cli("query", 'dbxml:put("articles/draft.xml", <draft/>, map { "label": "embargo" })')
        cluster.cli("role", "set", "author", "get,query,container:articles", "get,query,put:articles@embargo")
        yield cluster


@pytest.fixture
def provider() -> Iterator[Provider]:
    with Provider() as provider:
        yield provider


def trust(cluster: Cluster, name: str, provider: Provider, *options: str) -> None:
    cluster.cli("oidc", "add", name, "--issuer", provider.issuer, "--client-id", provider.client_id, *options)
    cluster.cli("oidc", "map", name, "newsroom", "--role", "author")
    provider.groups = ["newsroom"]


def sign_in_as_administrator(page: Page, cluster: Cluster) -> None:
    page.get_by_label("User", exact=True).fill(cluster.user)
    page.get_by_label("Password", exact=True).fill(cluster.password)
    page.keyboard.press("Enter")
    expect(page.get_by_role("banner")).to_contain_text(cluster.user)


def row(page: Page, text: str) -> Locator:
    return page.get_by_role("row").filter(has=page.get_by_role("cell", name=text, exact=True))


def test_a_token_is_refreshed_and_edits_survive_its_expiry(page: Page, secured: Cluster, provider: Provider) -> None:
    trust(secured, "corp", provider, "--audience", provider.audience, "--login-parameter", "prompt=login")
    page.clock.install()
    visit(page, secured.url(), "documents", container="articles", name="draft.xml")
    wanted = page.url
    button(page, "Sign in with corp").click()
    expect(editor(page)).to_contain_text("<draft/>")
    expect(page.get_by_role("banner")).to_contain_text("Anna")
    expect(page.get_by_role("link", name="Access")).to_have_count(0)
    assert page.url == wanted
    assert {"prompt": "login", "redirect_uri": f"{secured.url()}/ui/"}.items() <= provider.authorizations[0].items()
    assert "eyJ" not in json.dumps(page.context.storage_state())
    assert page.evaluate("sessionStorage.length") == 0

    # The refresh yields a token that has already expired, and no further one.
    write(page, "<draft>edited</draft>")
    provider.lifetime_s, provider.issues_refresh_tokens = -120, False
    with page.expect_response(f"{provider.issuer}/token") as refresh:
        page.clock.fast_forward("50:00")
    refresh.value.finished()
    button(page, "Save").click()
    dialog = page.get_by_role("dialog", name="Sign in")
    expect(dialog.get_by_role("alert")).to_contain_text("the token expired")
    expect(dialog).not_to_contain_text("phoenixmldb-cluster")
    provider.lifetime_s = 3600
    button(dialog, "Sign in with corp").click()
    expect(dialog).to_have_count(0)
    button(page, "Save").click()
    expect(page.get_by_text("Saved", exact=True)).to_be_visible()
    expect(region(page, "Document")).to_contain_text("by Anna")
    assert secured.cli("query", 'doc("articles/draft.xml") ! (string(), dbxml:label(.))').split() == [
        "edited",
        "embargo",
    ]

    # The grant to put covers only the label, and the settings need all labels.
    page.get_by_role("link", name="public.xml").click()
    expect(editor(page)).to_contain_text("<public/>")
    expect(button(page, "Save")).to_have_count(0)
    button(page, "New document").click()
    expect(region(page, "Document").locator(".badge:visible")).to_have_text(["embargo"])
    button(page, "Settings").click()
    expect(page.get_by_text("needs the grant container:articles@*")).to_be_visible()
    page.keyboard.press("Escape")
    button(page, "Sign out").click()
    expect(button(page, "Sign in with corp")).to_be_visible()


def test_a_failed_sign_in_is_explained(page: Page, secured: Cluster, provider: Provider) -> None:
    trust(secured, "guests", provider, "--id-tokens")
    alert = page.get_by_role("dialog").get_by_role("alert")
    page.goto(f"{secured.url()}/ui/?code=1&state=2")
    expect(alert).to_contain_text("does not belong to a sign-in that was started in this tab")
    provider.user = None
    button(page, "Sign in with guests").click()
    expect(alert).to_contain_text("access_denied: The account is locked.")
    assert provider.token_requests == []
    provider.user, provider.groups = "bob", ["sales"]
    button(page, "Sign in with guests").click()
    expect(alert).to_contain_text("no role is mapped to guests:bob")
    expect(alert).to_contain_text("on the Access screen")
    provider.groups = ["newsroom"]
    button(page, "Sign in with guests").click()
    run(page, "dbxml:user()")
    expect(items(page)).to_have_text(["guests:bob"])

    page.add_init_script("Object.defineProperty(window, 'isSecureContext', { value: false })")
    page.reload()
    expect(page.get_by_role("dialog")).to_contain_text("open the console over HTTPS or on localhost")
    expect(button(page, "Sign in with guests")).to_have_count(0)


def test_an_administrator_manages_access(page: Page, secured: Cluster, provider: Provider) -> None:
    dialog = page.get_by_role("dialog")
    visit(page, secured.url(), "access", view="roles")
    sign_in_as_administrator(page, secured)
    button(page, "New role").click()
    dialog.get_by_label("Name").fill("reviewer")
    dialog.get_by_label("Grants").fill("get:articles\nquery, get:articles@embargo")
    button(dialog, "Save role").click()
    expect(row(page, "reviewer").locator(".chip")).to_contain_text(["get,query:articles@embargo"])

    tab(page, "Users").click()
    button(page, "New user").click()
    dialog.get_by_label("Name").fill("rita")
    dialog.get_by_label("reviewer").check()
    button(dialog, "Add user").click()
    button(page, "Edit user rita").click()
    dialog.get_by_label("monitor").check()
    button(dialog, "Save user").click()
    expect(row(page, "rita").locator(".chip")).to_have_text(["monitor", "reviewer"])

    tab(page, "API keys").click()
    button(page, "New API key").click()
    dialog.get_by_label("User").select_option("rita")
    button(dialog, "Create key").click()
    key = dialog.locator("pre").inner_text()
    page.keyboard.press("Escape")
    whoami, headers = f"{secured.url()}/v1/whoami", {"Authorization": f"Bearer {key}"}
    assert page.request.get(whoami, headers=headers).json()["user"] == "rita"
    row(page, "rita").get_by_role("button", name="Remove key").click()
    expect(page.locator("body")).not_to_contain_text(key)
    button(dialog, "Remove").click()
    expect(page.get_by_text("No API keys")).to_be_visible()
    assert page.request.get(whoami, headers=headers).status == 401

    tab(page, "Providers").click()
    button(page, "New provider").click()
    for label, value in {"Name": "staff", "Issuer": provider.issuer, "Audience": provider.audience}.items():
        dialog.get_by_label(label, exact=True).fill(value)
    button(dialog, "Save provider").click()
    button(region(page, "staff"), "Map a group").click()
    dialog.get_by_label("Group").fill("/staff/News Room")
    dialog.get_by_label("reviewer").check()
    button(dialog, "Save group").click()
    expect(row(page, "/staff/News Room")).to_contain_text("reviewer")
    button(page, "Check a token").click()
    name = HOSTILE.replace("\x1b", "")
    for claims, verdict in [
        ({"aud": "other"}, 'the audience "other"'),
        ({"name": name}, HOSTILE_SHOWN.replace(r"\u{1b}", "")),
    ]:
        dialog.get_by_role("textbox").fill(provider.token("u7", ["/staff/News Room"], **claims))
        button(dialog, "Check").click()
        expect(dialog.locator(".notice")).to_contain_text(verdict)
    expect(dialog.locator(".notice")).to_contain_text("staff:u7")


def test_a_label_changes_only_when_the_user_chooses_it(page: Page, secured: Cluster) -> None:
    def labels() -> list[str]:
        query = 'sort(collection("papers") ! concat(dbxml:metadata(., "dbxml:name"), "=", dbxml:label(.)))'
        return secured.cli("query", query).split()

    def save() -> None:
        button(page, "Save").click()
        expect(page.get_by_text("unsaved", exact=True)).to_be_hidden()

    def restore() -> None:
        button(page, "Restore").last.click()
        expect(page.get_by_role("dialog")).to_contain_text("keeps its current label, legal")
        button(page, "Restore version").click()
        expect(editor(page)).to_contain_text("<first/>")

    secured.cli("container", "create", "papers")
    secured.cli("query", 'dbxml:put("papers/a.xml", <first/>)')
    visit(page, secured.url(), "documents", container="papers", name="a.xml")
    sign_in_as_administrator(page, secured)
    button(page, "Settings").click()
    page.get_by_label("Add labels").fill("embargo, legal")
    button(page, "Save settings").click()
    label = region(page, "Document").get_by_label("Label", exact=True)
    label.select_option("legal")
    write(page, "<second/>")
    save()
    expect(page.get_by_role("link", name="a.xml")).to_contain_text("legal")
    tab(page, "History").click()
    expect(page.get_by_role("row", name="current")).to_contain_text("adminlegal")
    restore()
    tab(page, "Metadata").click()
    expect(page.get_by_label("Key", exact=True)).to_have_count(0)
    assert labels() == ["a.xml=legal"]

    secured.cli("query", 'dbxml:delete("papers/a.xml")')
    button(page, "Upload").click()
    page.get_by_role("dialog").get_by_label("Label").select_option("embargo")
    page.locator("input[type=file]").first.set_input_files({"name": "b.xml", "mimeType": "text/xml", "buffer": b"<b/>"})
    button(page.get_by_role("dialog"), "Upload").click()
    expect(page.get_by_text("1 document stored")).to_be_visible()
    page.keyboard.press("Escape")
    visit(page, secured.url(), "documents", container="papers", folder="other/", name="a.xml")
    restore()
    assert labels() == ["a.xml=legal", "b.xml=embargo"]

    label.select_option("No label")
    save()
    assert labels() == ["a.xml=", "b.xml=embargo"]
    secured.cli("query", 'dbxml:set-label("papers/a.xml", "embargo")')
    write(page, "<third/>")
    button(page, "Save").click()
    button(page, "Overwrite").click()
    expect(label).to_have_value("embargo")
    button(page, "Move or copy").click()
    page.get_by_label("New name").fill("c.xml")
    button(page, "Apply").click()
    expect(page.get_by_role("link", name="c.xml")).to_contain_text("embargo")
    page.get_by_label("Sort order").select_option("size")
    expect(page.get_by_text("2 XML or JSON documents")).to_be_visible()
    expect(region(page, "Documents").locator(".badge")).to_have_text(["embargo", "embargo"])
