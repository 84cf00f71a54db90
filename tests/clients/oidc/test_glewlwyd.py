"""Sign-in against a real provider. Anna is in the newsroom, which may read embargoed articles; Bob is not."""

import json
import re
import ssl
import subprocess
import tomllib
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from console.actions import button, items, run, visit
from harness import Cluster, Glewlwyd, free_ports, wait_until
from harness.cluster import binary

USERS = {"anna": ["staff", "newsroom"], "bob": ["staff"]}
ARTICLES = 'sort(collection("articles")/* ! name())'


@contextmanager
def cluster_for(provider: Glewlwyd, nodes: int = 1) -> Iterator[Cluster]:
    with Cluster(nodes, secured=True, shards=1) as cluster:
        cluster.cli("container", "create", "articles")
        cluster.cli("container", "set", "articles", "--add-label", "embargo")
        cluster.cli("query", 'dbxml:put("articles/public.xml", <public/>)')
        cluster.cli("query", 'dbxml:put("articles/draft.xml", <draft/>, map { "label": "embargo" })')
        cluster.cli("role", "set", "editor", "get,query:articles@embargo")
        cluster.cli("oidc", "add", "corp", *provider.options)
        cluster.cli("oidc", "map", "corp", "staff", "--role", "reader")
        cluster.cli("oidc", "map", "corp", "newsroom", "--role", "editor")
        yield cluster


def sign_in_at_provider(page: Page, user: str) -> None:
    page.get_by_role("textbox", name="Login").fill(user)
    page.get_by_role("textbox", name="Password").fill(Glewlwyd.password)
    page.keyboard.press("Enter")
    for group in USERS[user]:
        page.get_by_role("checkbox", name=group).check()
    page.get_by_role("button", name="Grant access").click()
    expect(page.get_by_role("heading", name="Connection to PhoenixmlDb")).to_be_visible()
    page.get_by_role("button", name="Continue").click()


def articles(cluster: Cluster, token: str, node: int = 0) -> list[str]:
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    request = urllib.request.Request(f"{cluster.url(node)}/v1/query", json.dumps({"query": ARTICLES}).encode(), headers)
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}),
        urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=cluster.ca)),
    )
    try:
        with opener.open(request, timeout=60) as response:
            return [item["text"] for item in json.load(response)["items"]]
    except urllib.error.HTTPError as error:
        with error:
            raise PermissionError(json.load(error)["detail"]) from None


def test_the_console_signs_in_and_refreshes(page: Page) -> None:
    with Glewlwyd(USERS, lifetime_s=4) as provider, cluster_for(provider) as cluster:
        provider.allow_redirect(f"{cluster.url()}/ui/")
        visit(page, cluster.url(), "query")
        button(page, "Sign in with corp").click()
        sign_in_at_provider(page, "anna")
        expect(page.get_by_role("banner")).to_contain_text("Anna")
        assert page.url == f"{cluster.url()}/ui/#query"
        # The provider accepts each refresh token once.
        for _ in range(2):
            with page.expect_response(f"{provider.issuer}/token") as refresh:
                pass
            assert refresh.value.ok
        run(page, ARTICLES)
        expect(items(page)).to_have_text(["draft", "public"])


@pytest.mark.parametrize(
    ("flow", "user", "visible"), [("browser", "anna", ["draft", "public"]), ("device", "bob", ["public"])]
)
def test_the_cli_signs_in_and_refreshes(page: Page, tmp_path: Path, flow: str, user: str, visible: list[str]) -> None:
    # A token with this lifetime is due for a refresh at once.
    with Glewlwyd(USERS, lifetime_s=4) as provider, cluster_for(provider) as cluster:
        (port,) = free_ports(1)
        provider.allow_redirect(f"http://127.0.0.1:{port}/callback")
        opened, messages, contexts = tmp_path / "opened", tmp_path / "messages", tmp_path / "contexts.toml"
        opener = tmp_path / "browser"
        opener.write_text(f'#!/bin/sh\necho "$1" > {opened}\n')
        opener.chmod(0o700)
        cli = str(binary("phoenixmldb-cluster"))
        environment = {"PHOENIXMLDB_CONTEXTS": str(contexts), "BROWSER": str(opener)}
        command = [cli, "login", "--oidc", "--endpoint", cluster.endpoints, "--tls-ca", str(cluster.ca)]
        command += ["--device"] if flow == "device" else ["--callback-port", str(port)]
        with messages.open("w") as output:
            login = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

        def printed_url() -> str | None:
            assert login.poll() is None, messages.read_text()
            found = re.search(rf"({re.escape(provider.issuer)}/\S+)\s", messages.read_text())
            return found[1] if found else None

        try:
            url = wait_until(printed_url, "the URL of the login page")
            if flow == "browser":
                wait_until(lambda: opened.exists() and opened.read_text().strip() == url, "the browser to be opened")
            page.goto(url)
            sign_in_at_provider(page, user)
            assert login.wait(60) == 0, messages.read_text()
        finally:
            login.kill()
            login.wait()
        assert user.title() in messages.read_text()

        secret = Path(tomllib.loads(contexts.read_text())["contexts"]["default"]["secret_file"])
        for _ in range(2):
            before = secret.read_text()
            done = subprocess.run(
                [cli, "query", ARTICLES], env=environment, capture_output=True, text=True, check=False
            )
            assert done.stdout.split() == visible, done.stderr
            assert secret.read_text() != before, done.stderr


def test_tokens_work_through_a_key_rotation_and_an_outage(tmp_path: Path) -> None:
    with Glewlwyd(USERS) as provider, cluster_for(provider, nodes=3) as cluster:
        old = provider.token("anna")
        assert articles(cluster, old) == ["draft", "public"]

        provider.rotate()
        anna, bob = provider.token("anna"), provider.token("bob")
        for node in range(3):
            assert articles(cluster, anna, node) == ["draft", "public"]
        with pytest.raises(PermissionError, match="which provider corp does not publish"):
            articles(cluster, old)

        # No node has seen Bob's token, and the restarted one has only what the cluster has stored.
        provider.stop()
        cluster.nodes[2].kill()
        cluster.nodes[2].start()
        cluster.wait_healthy()
        # This makes the node try to fetch the keys, which must not lose those that it has.
        with pytest.raises(PermissionError, match="does not publish"):
            articles(cluster, old, 2)
        for node in range(3):
            assert articles(cluster, bob, node) == ["public"]
        (tmp_path / "token").write_text(bob)
        assert "Bob" in cluster.cli("oidc", "check", "corp", "--token-file", str(tmp_path / "token"))

        provider.start()
        assert articles(cluster, provider.token("bob")) == ["public"]
