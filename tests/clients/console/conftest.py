"""All tests share a browser and a three-node cluster. Each gets a fresh page, which must stay free of errors."""

import os
import shutil
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import Browser, Dialog, Page, Route, expect, sync_playwright

from harness import Cluster

SAMPLES = Path(__file__).parents[3] / "docs" / "samples"
SOURCES = Path(__file__).parents[3] / "dataplane" / "http" / "ui"

# Only a failing test waits this long.
TIMEOUT_MS = 60_000

REPORT_VIOLATIONS = """
addEventListener("securitypolicyviolation", (event) =>
  reportViolation(`${event.violatedDirective} blocked ${event.blockedURI} in ${event.sourceFile}:${event.lineNumber}`));
"""


@pytest.fixture(scope="session")
def cluster() -> Iterator[Cluster]:
    with Cluster(3) as cluster:
        for container in ("orders", "customers"):
            cluster.cli("container", "create", container)
            cluster.cli("import", container, str(SAMPLES / container))
        yield cluster


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        yield browser
        browser.close()


def serve_from_checkout(route: Route) -> None:
    route.fulfill(path=SOURCES / urlsplit(route.request.url).path.removeprefix("/ui/"))


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    faults: list[str] = []

    def on_dialog(dialog: Dialog) -> None:
        if dialog.type != "beforeunload":
            faults.append(f"a script opened a dialog: {dialog.message}")
        dialog.accept()

    # A secured test cluster has its own certificate authority.
    context = browser.new_context(ignore_https_errors=True, reduced_motion="reduce")
    context.set_default_timeout(TIMEOUT_MS)
    context.expose_function("reportViolation", lambda text: faults.append(f"content security policy: {text}"))
    context.add_init_script(REPORT_VIOLATIONS)
    if os.environ.get("PHOENIXMLDB_CONSOLE_SOURCES") == "1":
        context.route("**/ui/**/*.{js,css}", serve_from_checkout)
    page = context.new_page()
    page.on("pageerror", lambda error: faults.append(f"uncaught: {error.stack or error.message}"))
    page.on("dialog", on_dialog)
    yield page
    # A round trip delivers the reports that are still queued.
    page.evaluate("0")
    context.close()
    assert faults == []


@pytest.fixture
def container(cluster: Cluster, request: pytest.FixtureRequest) -> str:
    """An empty container that belongs to this test."""
    name: str = request.node.originalname
    cluster.cli("container", "create", name)
    return name
