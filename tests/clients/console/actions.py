"""What a user does in the console."""

import json
from urllib.parse import quote, urlencode

from playwright.sync_api import Locator, Page, expect

# Markup, the escape sequence of a terminal, and a character that reverses the text after it.
HOSTILE = "<img id=injected src=x onerror=alert(1)>\x1b[2J\u202e"
HOSTILE_SHOWN = r"<img id=injected src=x onerror=alert(1)>\u{1b}[2J\u{202e}"


def visit(page: Page, url: str, screen: str, **parameters: str) -> None:
    page.goto(f"{url}/ui/#{screen}{'?' if parameters else ''}{urlencode(parameters)}")


def button(within: Page | Locator, name: str) -> Locator:
    return within.get_by_role("button", name=name, exact=True)


def tab(within: Page | Locator, name: str) -> Locator:
    return within.get_by_role("tab", name=name, exact=True)


def region(page: Page, name: str) -> Locator:
    return page.get_by_role("region", name=name, exact=True)


def editor(page: Page) -> Locator:
    return page.locator(".CodeMirror-code")


def write(page: Page, text: str) -> None:
    """Replaces the text of the editor, as pasting does."""
    page.locator(".CodeMirror textarea").focus()
    page.keyboard.press("ControlOrMeta+a")
    page.keyboard.insert_text(text)
    expect(editor(page)).to_contain_text(text.splitlines()[-1])


def run(page: Page, query: str) -> None:
    write(page, query)
    page.keyboard.press("ControlOrMeta+Enter")


def results(page: Page) -> Locator:
    return page.get_by_role("region", name="Results")


def items(page: Page) -> Locator:
    return results(page).locator(".item pre")


def put(page: Page, url: str, container: str, name: str, content: str) -> None:
    """Stores a document as another client would."""
    response = page.request.put(f"{url}/v1/containers/{container}/documents/{quote(name)}", data=content.encode())
    assert response.ok, response.text()


def load(page: Page, url: str, container: str, documents: dict[str, str]) -> None:
    """Stores many documents in one request."""
    lines = [json.dumps({"name": name, "content": content}) for name, content in documents.items()]
    response = page.request.post(
        f"{url}/v1/containers/{container}/documents",
        data="\n".join(lines).encode(),
        headers={"Content-Type": "application/x-ndjson"},
    )
    assert response.json()["stored"] == len(documents), response.text()
